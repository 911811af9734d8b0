package mysqld

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// A server must not be killed during a crash recovery that takes longer than the start timeout. The
// recovery would start over each time and never finish.
func TestLongRecoveryDoesNotTimeOutWhileProgressing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		const recovery = 3 * time.Hour
		sample := func() resourceUsage { // uses half a CPU at first, and then is idle except for timers
			busy := min(time.Since(began), recovery)
			return resourceUsage{busy: busy/2 + time.Since(began)/200}
		}
		ctx, cancel := withProgressTimeout(t.Context(), 10*time.Minute, sample)
		defer cancel()
		<-ctx.Done()
		if took := time.Since(began); took < recovery+9*time.Minute || took > recovery+12*time.Minute {
			t.Errorf("given up after %v", took)
		}
		if !errors.Is(context.Cause(ctx), ErrNoProgress) {
			t.Errorf("the reason is %v", context.Cause(ctx))
		}
	})
}

func TestReadingFileCountsAsProgress(t *testing.T) {
	before := usageOf(os.Getpid())
	if _, err := os.ReadFile("/proc/self/exe"); err != nil {
		t.Fatal(err)
	}
	if after := usageOf(os.Getpid()); !after.progressed(before, time.Second) {
		t.Errorf("%+v, then %+v", before, after)
	}
}
