package flowcontrol

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// executor is a fake log with one member that applies it at a fixed rate.
type executor struct {
	speed float64 // bytes per second

	mu      sync.Mutex
	backlog float64
	at      time.Time     // when backlog was last updated
	last    time.Time     // when the last value arrived
	longest time.Duration // the longest interval between two values
}

func (e *executor) Propose(data []byte, done func(paxos.Instance, error)) error {
	e.mu.Lock()
	now := time.Now()
	e.behind(now)
	e.backlog += float64(len(data))
	if !e.last.IsZero() {
		e.longest = max(e.longest, now.Sub(e.last))
	}
	e.last = now
	e.mu.Unlock()
	done(1, nil)
	return nil
}

// behind returns how long the member needs to apply its backlog. mu is held.
func (e *executor) behind(now time.Time) time.Duration {
	e.backlog, e.at = max(0, e.backlog-e.speed*now.Sub(e.at).Seconds()), now
	return time.Duration(e.backlog / e.speed * float64(time.Second))
}

// executed blocks until the member has applied everything that is in the log now.
func (e *executor) executed(ctx context.Context) error {
	e.mu.Lock()
	d := e.behind(time.Now())
	e.mu.Unlock()
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// approached lets clients write at a given rate for a while, then runs AwaitCatchUp with a timeout.
func approached(t *testing.T, write, execute float64, limit time.Duration) (near bool, took, behind, longest time.Duration) {
	e := &executor{speed: execute, at: time.Now()}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	in := New(ctx, Options{Log: e, Peers: peers.NewTable(), Serves: func() bool { return true }, MaxLag: func() time.Duration { return 0 }})
	wg.Go(func() { in.Run(ctx) })
	wg.Go(func() {
		const value = 2000
		for ctx.Err() == nil {
			_ = in.Propose(make([]byte, value), func(paxos.Instance, error) {})
			time.Sleep(time.Duration(value / write * float64(time.Second)))
		}
	})
	time.Sleep(2 * time.Second)
	e.mu.Lock()
	e.longest = 0
	e.mu.Unlock()
	began := time.Now()
	until, stop := context.WithTimeout(ctx, limit)
	defer stop()
	near = in.AwaitCatchUp(until, e.executed)
	took = time.Since(began)
	e.mu.Lock()
	behind, longest = e.behind(time.Now()), e.longest
	e.mu.Unlock()
	if in.flow.pace.rate.Load() != 0 {
		t.Error("commits are still throttled")
	}
	return near, took, behind, longest
}

// The target of a switchover needs only a few times its initial lag to catch up, even if clients
// try to write much faster than it can apply. Clients continue to write meanwhile.
func TestSwitchoverTargetCatchesUpUnderLoad(t *testing.T) {
	const execute = 1e6
	for _, write := range []float64{0.5e6, 1.1e6, 1.5e6, 2.5e6} {
		synctest.Test(t, func(t *testing.T) {
			lacked := time.Duration(max(0, write/execute-1) * float64(2*time.Second))
			near, took, behind, longest := approached(t, write, execute, time.Minute)
			if !near || behind > 2*approachNear || took > 4*lacked+approachNear || longest > maxDelay {
				t.Errorf("writes %.1f times what is executed: near %v after %v, %v behind, %v without a commit", write/execute, near, took, behind, longest)
			}
		})
	}
}

// If the wait for a switchover's target times out, the switchover may usually continue.
// AwaitCatchUp returns false only if the target has not even applied the backlog that it had at the
// start.
func TestSwitchoverTargetMustApplyInitialBacklogInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if near, took, _, _ := approached(t, 2e6, 1e6, time.Second); near || took != time.Second {
			t.Errorf("near %v after %v", near, took)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		if near, took, _, _ := approached(t, 2e6, 1e6, 2500*time.Millisecond); !near || took != 2500*time.Millisecond {
			t.Errorf("near %v after %v", near, took)
		}
	})
}

// A delayed transaction proceeds as soon as AwaitCatchUp returns. Later transactions are still
// subject to the regular rate limit.
func TestCommitsResumeAfterSwitchoverTargetCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &executor{speed: 1e6, at: time.Now()}
		in := New(t.Context(), Options{Log: e, Peers: peers.NewTable(), Serves: func() bool { return true }})
		propose := func() time.Duration {
			began := time.Now()
			_ = in.Propose(make([]byte, 1<<20), func(paxos.Instance, error) {})
			return time.Since(began)
		}
		const near = 30 * time.Millisecond
		took := make(chan time.Duration, 1)
		in.AwaitCatchUp(t.Context(), func(context.Context) error {
			go func() { took <- propose() }()
			time.Sleep(near)
			return context.Canceled
		})
		if d := <-took; d != near {
			t.Errorf("a transaction waited for %v, the member was near after %v", d, near)
		}
		in.flow.rate.Store(minRate)
		if d := propose(); d < near {
			t.Errorf("a later one waited for %v only", d)
		}
	})
}
