package backup

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// Under constant write load, the archive never catches up with the master. The latest restorable
// time must advance nevertheless.
func TestLaggingArchiveReportsLatestRestorableTime(t *testing.T) {
	var m progressSamples
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	for s := 1; s <= 10*maxProgressSamples; s++ {
		m.add(archive.Progress{Through: paxos.Instance(100 * s), At: at(s)})
		got, ok := m.reached(paxos.Instance(max(0, 100*s-250))) // the archive lags three seconds behind the master
		if want := s - 3; ok != (want > 0) || (ok && (!got.At.Equal(at(want)) || got.Through != paxos.Instance(100*want))) {
			t.Fatalf("after %d seconds: got %+v, %v", s, got, ok)
		}
	}
	// Simulate a long outage of the target: samples accumulate, but the queue must stay bounded.
	for s := range 3 * maxProgressSamples {
		m.add(archive.Progress{Through: paxos.Instance(1e9 + s), At: at(1e6 + s)})
	}
	if len(m.list) > maxProgressSamples {
		t.Errorf("there are %d samples", len(m.list))
	}
	if got, ok := m.reached(2e9); !ok || !got.At.Equal(at(1e6+3*maxProgressSamples-1)) {
		t.Errorf("got %+v, %v", got, ok)
	}
	// In an idle cluster, successive samples have the same log position but later times. Once that
	// position is archived, the result must be the latest of these times.
	m.add(archive.Progress{Through: 3e9, At: at(2e6)})
	m.add(archive.Progress{Through: 3e9, At: at(2e6 + 9)})
	if got, ok := m.reached(3e9); !ok || !got.At.Equal(at(2e6+9)) || len(m.list) != 0 {
		t.Errorf("got %+v, %v", got, ok)
	}
}
