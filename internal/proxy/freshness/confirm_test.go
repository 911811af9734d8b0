package freshness

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestConcurrentReadsShareOneRequestToMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var chosen, requests, confirmed atomic.Uint64
		commit := make(chan struct{})
		c := &Confirmer{Chosen: chosen.Load, Ask: func(_ context.Context, through uint64) (Confirmation, error) {
			requests.Add(1)
			<-commit
			return Confirmation{Through: through}, nil
		}}
		read := func(position uint64) {
			chosen.Store(position)
			for range 10 {
				go func() {
					if through, err := c.Confirm(t.Context(), 1); err == nil && through == position {
						confirmed.Add(1)
					}
				}()
			}
		}
		expect := func(wantRequests, wantConfirmed uint64) {
			t.Helper()
			synctest.Wait()
			if requests.Load() != wantRequests || confirmed.Load() != wantConfirmed {
				t.Fatalf("%d requests and %d confirmed reads, want %d and %d", requests.Load(), confirmed.Load(), wantRequests, wantConfirmed)
			}
		}
		read(5)
		expect(1, 0)
		read(6) // the pending request does not cover these reads
		expect(1, 0)
		commit <- struct{}{}
		expect(2, 10)
		commit <- struct{}{}
		expect(2, 20)
		read(6)
		expect(2, 30)
	})
}

// Confirm fails while a session on the master holds write locks from LOCK TABLES. After the locks
// are released, Confirm still fails for a read that began before the release.
func TestMasterCommitCheckFailsDuringTableLocks(t *testing.T) {
	lockedUntil := uint64(math.MaxUint64)
	c := &Confirmer{Chosen: func() uint64 { return 9 }, Ask: func(_ context.Context, through uint64) (Confirmation, error) {
		return Confirmation{Through: through, LockedUntil: lockedUntil}, nil
	}}
	if _, err := c.Confirm(t.Context(), 9); !errors.Is(err, ErrLocked) {
		t.Errorf("during the lock: %v", err)
	}
	lockedUntil = 8
	if _, err := c.Confirm(t.Context(), 7); !errors.Is(err, ErrLocked) {
		t.Errorf("a read that began before the release: %v", err)
	}
	if _, err := c.Confirm(t.Context(), 8); err != nil {
		t.Errorf("after the release: %v", err)
	}
}
