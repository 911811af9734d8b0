package drill

import (
	"testing"
	"testing/synctest"
	"time"
)

// startIdle calls Registers.idle in a goroutine, for a port whose last response was at the given
// time. The channel receives the resulting operation.
func startIdle(t *testing.T, lastResponse time.Duration) (*Registers, <-chan registerOp) {
	r := &Registers{clientGroup: newClientGroup(t.Context()), random: Env{}.random("registers"), begun: time.Now(),
		lastResponse: map[string]int64{"one": int64(lastResponse)}, acked: ackedWrite{began: int64(lastResponse)}}
	got := make(chan registerOp, 1)
	r.wg.Go(func() { got <- r.idle("one") })
	t.Cleanup(r.Stop)
	return r, got
}

// longSilent is a time for a port's last response, relative to the start of the test. It is so long
// ago that the port already counts as unresponsive.
const longSilent = -2 * silentFor

func TestIdleClientWaitsBeforeUsingUnresponsivePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, got := startIdle(t, longSilent)
		<-got
		if d := time.Since(r.begun); d < idleLimit || d > idleLimit+idlePause+2*idlePoll {
			t.Errorf("it used the port after %v", d)
		}
	})
}

func TestIdleClientUsesResponsivePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, got := startIdle(t, time.Hour)
		<-got
		if d := time.Since(r.begun); d > idlePause+2*idlePoll {
			t.Errorf("it used the port after %v", d)
		}
		if r.staleReadProbes != 0 {
			t.Error("the operation was counted as a stale read probe")
		}
	})
}

func TestIdleClientProbesDeposedMasterForStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, got := startIdle(t, longSilent)
		time.Sleep(3 * time.Second) // synctest's fake clock
		r.mu.Lock()
		r.acked = ackedWrite{key: 4, began: r.now()}
		r.mu.Unlock()
		op := <-got
		if d := time.Since(r.begun); d < 3*time.Second || d > 3*time.Second+idlePoll+idleSpread {
			t.Errorf("it used the port after %v", d)
		}
		if op != (registerOp{key: 4}) || r.staleReadProbes != 1 {
			t.Errorf("got %+v, %d stale read probes", op, r.staleReadProbes)
		}
	})
}
