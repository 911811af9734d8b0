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

// fakeNode implements Log, Journal and Server. Its ReadIndex has a delay.
type fakeNode struct {
	mu                         sync.Mutex
	index                      paxos.Instance
	readIndexCalls, awaitCalls int
	pid                        int
	err                        error
}

func (w *fakeNode) ReadIndex(context.Context) (paxos.Instance, error) {
	time.Sleep(10 * time.Millisecond) // fake time in a synctest bubble
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readIndexCalls++
	return w.index, w.err
}

func (w *fakeNode) WaitThrough(context.Context, paxos.Instance) error { return nil }

func (w *fakeNode) Through() paxos.Instance {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.index
}

func (w *fakeNode) Executed() *gtid.Set { return &gtid.Set{} }

func (w *fakeNode) AwaitSet(context.Context, *gtid.Set) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.awaitCalls++
	return nil
}

func (w *fakeNode) PID() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pid
}

func (w *fakeNode) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// Concurrent reads share ReadIndex requests, but a read never uses a request that was sent before
// the read began.
func TestReadIndexIsSharedByConcurrentReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNode{index: 5, pid: 1}
		r := New(w, w, w)
		var all sync.WaitGroup
		read := func(lag time.Duration) {
			if err := r.Wait(t.Context(), lag); err != nil {
				t.Error(err)
			}
		}
		all.Go(func() { read(0) })
		synctest.Wait() // wait until the first read's request is in flight
		for range 50 {
			all.Go(func() { read(0) })
		}
		all.Wait()
		expect := func(when string, asked, set int) {
			t.Helper()
			if w.readIndexCalls != asked || w.awaitCalls != set {
				t.Errorf("%s: %d requests to the master and %d to the server, want %d and %d", when, w.readIndexCalls, w.awaitCalls, asked, set)
			}
		}
		expect("51 reads", 2, 1)
		read(time.Second)
		expect("within the allowed lag", 2, 1)
		time.Sleep(time.Second)
		read(time.Second)
		expect("beyond the allowed lag", 3, 1)
		w.change(func() { w.index = 6 })
		read(0)
		expect("after new log entries", 4, 2)
		w.change(func() { w.pid = 2 })
		read(time.Second)
		expect("after a server restart", 5, 3)
	})
}

func TestFreshReadFailsOnLogErrorOrTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNode{err: errors.New("closed"), pid: 1}
		r := New(w, w, w)
		if err := r.Wait(t.Context(), time.Minute); !errors.Is(err, w.err) {
			t.Errorf("the log is closed: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := r.Wait(ctx, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("timeout: %v", err)
		}
		time.Sleep(time.Second) // let the last round end
	})
}
