package replicator

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A transaction that ends at or before the barrier's position passes, even if it is in an older
// binary log file. A later transaction waits until the barrier advances or opens. Buffered
// transactions are flushed before the wait.
func TestTransactionsPastStopPositionWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b barrier
		var flushed, passed atomic.Int32
		pass := func(file string, position uint64) {
			go func() {
				if b.wait(t.Context(), binlogPos{file: file, position: position}, func() error { flushed.Add(1); return nil }) == nil {
					passed.Add(1)
				}
			}()
			synctest.Wait()
		}
		want := func(when string, p, f int32) {
			t.Helper()
			synctest.Wait()
			if passed, flushed := passed.Load(), flushed.Load(); passed != p || flushed != f {
				t.Errorf("%s: %d passed, %d flushes; want %d and %d", when, passed, flushed, p, f)
			}
		}
		pass("old.000009", 100)
		want("open", 1, 0)
		b.set(true, binlogPos{})
		pass("old.000009", 200)
		want("shut", 1, 1)
		b.set(true, binlogPos{file: "old.000010", position: 500})
		want("moved on", 2, 1)
		pass("old.000010", 500)
		want("at the place", 3, 1)
		pass("old.000010", 501)
		pass("old.1000000", 4)
		want("behind the place", 3, 3)
		b.set(false, binlogPos{})
		want("lifted", 5, 3)
	})
}

// The wait ends with an error if the context is canceled, or if buffered transactions cannot be
// flushed.
func TestWaitAtStopPositionEndsOnCancellationOrFlushError(t *testing.T) {
	var b barrier
	b.set(true, binlogPos{})
	why := errors.New("why")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(why)
	if err := b.wait(ctx, binlogPos{file: "old.000001", position: 4}, func() error { return nil }); !errors.Is(err, why) {
		t.Errorf("canceled stream: %v", err)
	}
	if err := b.wait(t.Context(), binlogPos{file: "old.000001", position: 4}, func() error { return why }); !errors.Is(err, why) {
		t.Errorf("failed flush: %v", err)
	}
}
