package upstream

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// TestBarrierHoldsWhatIsBehindIt: what ends at its place passes, also in an older file; what is behind
// it waits until the barrier moves on or is lifted, and what was gathered before goes on its way.
func TestBarrierHoldsWhatIsBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b barrier
		var flushed, passed atomic.Int32
		pass := func(file string, position uint64) {
			go func() {
				if b.pass(t.Context(), place{file: file, position: position}, func() error { flushed.Add(1); return nil }) == nil {
					passed.Add(1)
				}
			}()
			synctest.Wait()
		}
		want := func(when string, p, f int32) {
			t.Helper()
			synctest.Wait()
			if passed, flushed := passed.Load(), flushed.Load(); passed != p || flushed != f {
				t.Errorf("%s: %d have passed, and %d times it was flushed; want %d and %d", when, passed, flushed, p, f)
			}
		}
		pass("old.000009", 100)
		want("open", 1, 0)
		b.set(true, place{})
		pass("old.000009", 200)
		want("shut", 1, 1)
		b.set(true, place{file: "old.000010", position: 500})
		want("moved on", 2, 1)
		pass("old.000010", 500)
		want("at the place", 3, 1)
		pass("old.000010", 501)
		pass("old.1000000", 4)
		want("behind the place", 3, 3)
		b.set(false, place{})
		want("lifted", 5, 3)
	})
}

func TestBarrierEndsWithTheReading(t *testing.T) {
	var b barrier
	b.set(true, place{})
	why := errors.New("why")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(why)
	if err := b.pass(ctx, place{file: "old.000001", position: 4}, func() error { return nil }); !errors.Is(err, why) {
		t.Errorf("a reading that has ended: %v", err)
	}
	if err := b.pass(t.Context(), place{file: "old.000001", position: 4}, func() error { return why }); !errors.Is(err, why) {
		t.Errorf("what was gathered cannot go: %v", err)
	}
}
