package placement

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
)

func TestBudgetOfSwitchoversForLowDiskSpace(t *testing.T) {
	now := time.Now()
	history := []events.Event{
		{Kind: events.MasterEnded, Node: 3, Epoch: 3, At: now, Reason: "planned switchover"},
		{Kind: events.MasterStarted, Node: 1, Epoch: 4, At: now},
		{Kind: events.MasterEnded, Node: 1, Epoch: 4, At: now, Reason: "disk_low: the disk has only 5MiB free"},
		{Kind: events.MasterStarted, Node: 2, Epoch: 5, At: now},
	}
	if leftLowDisk(history[:3], now) {
		t.Error("a planned or a failed switchover counts")
	}
	if !leftLowDisk(history, now.Add(time.Minute)) {
		t.Error("the role may move again after a minute")
	}
	if leftLowDisk(history, now.Add(lowDiskInterval)) {
		t.Error("the role may never move again")
	}
}
