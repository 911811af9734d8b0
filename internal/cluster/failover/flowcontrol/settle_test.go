package flowcontrol

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// mysqld commits a group of transactions only when all of them are acknowledged. A consistency
// check pauses new log entries. If the pause begins in the middle of a group, commits must not
// stall.
func TestPausingCommitsDoesNotStallGroupCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := New(t.Context(), Options{Log: new(proposals)})
		var acknowledged atomic.Int32
		send := func() {
			if err := in.Propose(nil, func(paxos.Instance, error) { acknowledged.Add(1) }); err != nil {
				t.Error(err)
			}
		}
		send()
		polls := 0
		began := time.Now()
		err := in.PauseAndDrain(t.Context(), func(context.Context) (bool, error) {
			if polls++; polls == 1 {
				go send() // the group's second transaction arrives after commits are paused
			}
			return acknowledged.Load() == 2, nil
		})
		if n := acknowledged.Load(); err != nil || n != 2 {
			t.Fatalf("%d of 2 are acknowledged, %v", n, err)
		}
		if d := time.Since(began); d > 100*time.Millisecond {
			t.Errorf("the group was held up for %v", d)
		}
		shut := make(chan bool)
		go func() { send(); close(shut) }()
		synctest.Wait()
		select {
		case <-shut:
			t.Error("a value got in")
		default:
		}
		in.Resume()
		<-shut
	})
}

// Commits resume if PauseAndDrain fails, for example because mysqld never finishes committing the
// transactions that are already in the replicated log.
func TestCommitsResumeAfterFailedPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := New(t.Context(), Options{Log: new(proposals)})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		never := func(context.Context) (bool, error) { return false, nil }
		if err := in.PauseAndDrain(ctx, never); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v", err)
		}
		broken := errors.New("no answer")
		if err := in.PauseAndDrain(t.Context(), func(context.Context) (bool, error) { return false, broken }); !errors.Is(err, broken) {
			t.Errorf("%v", err)
		}
		done := false
		if err := in.Propose(nil, func(paxos.Instance, error) { done = true }); err != nil || !done {
			t.Error("it stays shut", err)
		}
	})
}
