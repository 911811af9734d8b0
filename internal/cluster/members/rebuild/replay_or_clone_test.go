package rebuild

import (
	"strings"
	"testing"
	"time"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

// The log is replayed unless that takes much longer than a clone.
func TestReplayIsChosenUnlessCloneIsMuchFaster(t *testing.T) {
	for _, c := range []struct {
		way  choice
		copy bool
	}{
		{choice{log: 0, replay: 8 * mib, data: 200 * mib, rate: 100 * mib}, false},
		{choice{log: 200 * mib, replay: 8 * mib, data: 200 * mib, rate: 100 * mib}, false},
		{choice{log: 8 * gib, replay: 8 * mib, data: 10 * gib, rate: 100 * mib}, true},
		{choice{log: 8 * gib, replay: 8 * mib, data: 100 * gib, rate: 100 * mib}, false},
		{choice{log: 8 * gib, replay: 80 * mib, data: 10 * gib, rate: 100 * mib}, false},
		{choice{log: gib, replay: 8 * mib, data: 200 * mib, rate: 100 * mib}, true},
		{choice{log: gib, replay: 8 * mib, data: 200 * mib, rate: 0}, false},
	} {
		if got := c.way.cloneIsFaster(); got != c.copy {
			t.Errorf("%s: clone is faster: %v", c.way, got)
		}
	}
}

// The assumed replay rate is used until the rate has been measured. The measurement also works when
// the log grows faster than it is applied.
func TestReplayRateIsMeasured(t *testing.T) {
	var w replayProgress
	now := time.Now()
	o := offer{Bytes: 200 * mib, Rate: 100 * mib}
	if !w.note(1, 2*gib, 7, now) {
		t.Fatal("cloning is not considered")
	}
	if c, shorter := w.choose(o, 8*mib); !shorter || c.replay != 8*mib {
		t.Errorf("chose %v, a copy %v", c, shorter)
	}
	if w.note(1, 2*gib-100*mib, 7+100*mib, now.Add(time.Second)) {
		t.Error("cloning is reconsidered too early")
	}
	if s := w.status(nil); s.Phase != copyExecuting || s.Bytes != 100*mib || s.Total != 2*gib || s.Rate != 0 || !strings.Contains(s.Reason, "2GiB of log") {
		t.Errorf("status %+v", *s)
	}
	if !w.note(1, gib, 7+gib, now.Add(reevaluateInterval)) {
		t.Error("cloning is not reconsidered")
	}
	if c, shorter := w.choose(o, 8*mib); shorter || c.replay < 100*mib {
		t.Errorf("chose %v, a copy %v", c, shorter)
	}
	if s := w.status(nil); s.Rate < 100*mib || s.Remaining <= 0 {
		t.Errorf("status %+v", *s)
	}
	w.note(2, 5, 0, now.Add(reevaluateInterval))
	if w.status(nil).Total != 5 {
		t.Error("a new data generation did not reset the progress")
	}
	w.note(3, 90*mib, 0, now)
	if !w.note(3, 150*mib, 4*mib, now.Add(reevaluateInterval)) {
		t.Error("cloning is not considered")
	}
	if c, shorter := w.choose(o, 8*mib); !shorter || c.replay > mib {
		t.Errorf("growing backlog: chose %v, a copy %v", c, shorter)
	}
	w.reset()
	if w.status(nil) != nil {
		t.Error("status is not nil after reset")
	}
}
