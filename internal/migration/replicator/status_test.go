package replicator

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// A member learns of a pause from the log, possibly before the leader announces its new status. The
// member must report the pause even though the announced status is older.
func TestMemberReportsImportPauseBeforeLeaderAnnouncesIt(t *testing.T) {
	announced := api.FollowStatus{Leading: true, Connected: true}
	for age, minLag := range map[time.Duration]time.Duration{time.Minute: time.Minute, -time.Hour: time.Millisecond} {
		at := time.Now().Add(-age)
		s := withPause(announced, &api.FollowPause{Committed: at, Since: at})
		if s.Paused == nil || s.Connected || time.Duration(s.Lag) < minLag || s.Problem == nil || s.Problem.Name != problem.ImportPaused {
			t.Errorf("paused for %v: %+v", age, s)
		}
		if s = withPause(s, nil); s.Paused != nil || s.Problem != nil {
			t.Errorf("resumed after %v: %+v", age, s)
		}
	}
}

// If the required binary log files are purged, the source still accepts each new connection, and
// reports the error only afterward. The reported replication lag must keep growing despite these
// connections.
func TestLagKeepsGrowingAfterPermanentError(t *testing.T) {
	var p progress
	r := &stream{feed: &feed{}}
	p.setError(ErrPurged)
	p.setConnected()
	p.recordPosition(r)
	if p.unreachableSince.IsZero() {
		t.Error("a new connection resets the lag")
	}
	r.recordLag(0, true)
	p.recordPosition(r)
	if !p.unreachableSince.IsZero() {
		t.Error("a heartbeat does not reset the lag")
	}
}
