package tail

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestServerUsesSchedBatchOnlyUnderHeavyWriteLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var saturated, batch atomic.Bool
		tail := New(nil, nil, Options{Saturated: saturated.Load, UseBatchPolicy: func() (func() error, error) {
			if batch.Swap(true) {
				t.Error("the policy is set twice")
			}
			return func() error { batch.Store(false); return nil }, nil
		}})
		ctx, cancel := context.WithCancel(t.Context())
		go tail.adaptPolicy(ctx)
		for i, step := range []struct {
			writers         int32 // 0 if nothing commits
			saturated, want bool
		}{
			{500, false, false}, {batchWriters - 1, true, false}, {batchWriters, true, true}, {500, true, true}, {normalWriters, false, true},
			{normalWriters - 1, true, false}, {64, true, true}, {0, true, false}, {64, true, true},
			{64, false, true}, {64, false, true}, {64, false, true}, {64, false, false}, {64, true, true},
		} {
			saturated.Store(step.saturated)
			if step.writers > 0 {
				tail.writers.Store(step.writers)
			}
			time.Sleep(policyEvery)
			synctest.Wait()
			if batch.Load() != step.want {
				t.Fatalf("step %d, %+v: batch policy: %v", i, step, batch.Load())
			}
		}
		cancel()
		synctest.Wait()
		if batch.Load() {
			t.Error("the policy is not restored when the tail ends")
		}
	})
}
