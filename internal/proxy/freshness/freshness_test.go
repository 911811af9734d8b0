package freshness

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// world is a log and a server whose answers take a while.
type world struct {
	mu         sync.Mutex
	index      paxos.Instance
	asked, set int
	pid        int
	err        error
}

func (w *world) ReadIndex(context.Context) (paxos.Instance, error) {
	time.Sleep(10 * time.Millisecond) // of a synctest bubble
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asked++
	return w.index, w.err
}

func (w *world) WaitThrough(context.Context, paxos.Instance) error { return nil }

func (w *world) Through() paxos.Instance {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.index
}

func (w *world) Executed() *gtid.Set { return &gtid.Set{} }

func (w *world) AwaitExecuted(context.Context, string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.set++
	return nil
}

func (w *world) PID() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pid
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// TestReadsShareQuestions: many reads cost few questions, and none takes an answer to a question that
// was sent before it began.
func TestReadsShareQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{index: 5, pid: 1}
		r := New(w, w, w)
		var all sync.WaitGroup
		read := func(lag time.Duration) {
			if err := r.Wait(t.Context(), lag); err != nil {
				t.Error(err)
			}
		}
		all.Go(func() { read(0) })
		synctest.Wait() // its question is on the way
		for range 50 {
			all.Go(func() { read(0) })
		}
		all.Wait()
		expect := func(when string, asked, set int) {
			t.Helper()
			if w.asked != asked || w.set != set {
				t.Errorf("%s: %d questions to the master and %d to the server, want %d and %d", when, w.asked, w.set, asked, set)
			}
		}
		expect("51 reads", 2, 1)
		read(time.Second)
		expect("an old answer will do", 2, 1)
		time.Sleep(time.Second)
		read(time.Second)
		expect("it is too old", 3, 1)
		w.change(func() { w.index = 6 })
		read(0)
		expect("the log goes on", 4, 2)
		w.change(func() { w.pid = 2 })
		read(time.Second)
		expect("another process may have forgotten", 5, 3)
	})
}

func TestNoFreshDataIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{err: errors.New("closed"), pid: 1}
		r := New(w, w, w)
		if err := r.Wait(t.Context(), time.Minute); !errors.Is(err, w.err) {
			t.Errorf("the log is closed: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := r.Wait(ctx, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("no answer in time: %v", err)
		}
		time.Sleep(time.Second) // the last round ends
	})
}
