package freshness

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// growingLog is a log whose position is the number of milliseconds since its start.
type growingLog struct {
	start       time.Time
	partitioned atomic.Bool
}

func (l *growingLog) positionAt(t time.Time) paxos.Instance {
	return paxos.Instance(max(0, t.Sub(l.start).Milliseconds()))
}

func (l *growingLog) ReadIndex(ctx context.Context) (paxos.Instance, error) {
	if l.partitioned.Load() {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return l.positionAt(time.Now()), nil
}

func TestMonitorNeverUnderstatesStaleness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &growingLog{start: time.Now()}
		var lag atomic.Int64
		m := NewMonitor(log, func() paxos.Instance { return log.positionAt(time.Now().Add(-time.Duration(lag.Load()))) })
		go m.Run(t.Context())
		expect := func(state string, after, lowest, highest time.Duration) {
			t.Helper()
			<-time.After(after)
			synctest.Wait()
			if got := m.Staleness(); got < lowest || got > highest {
				t.Errorf("%s: the staleness is %v, want %v to %v", state, got, lowest, highest)
			}
		}
		expect("before the first sample", 0, Unknown, Unknown)
		lag.Store(int64(7 * time.Second))
		expect("a server that never catches up", time.Minute, 7*time.Second, 7*time.Second+2*sampleEvery)
		lag.Store(0)
		expect("a current server", time.Second, 0, sampleEvery)
		log.partitioned.Store(true)
		expect("a partitioned node", time.Minute, time.Minute, time.Minute+sampleEvery)
		lag.Store(int64(time.Hour))
		expect("a server that has lost transactions", 0, Unknown, Unknown)
		lag.Store(0)
		log.partitioned.Store(false)
		expect("after the partition", 2*roundTimeout, 0, sampleEvery)
	})
}
