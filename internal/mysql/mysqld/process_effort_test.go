package mysqld

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// A recovery of more than ten minutes was killed, and began again from the start: no number
// of tries could end it.
func TestRecoveryMayTakeLongWhileItWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		const recovery = 3 * time.Hour
		look := func() effort { // half a processor, then only timers
			busy := min(time.Since(began), recovery)
			return effort{busy: busy/2 + time.Since(began)/200}
		}
		ctx, cancel := whileWorking(t.Context(), 10*time.Minute, look)
		defer cancel()
		<-ctx.Done()
		if took := time.Since(began); took < recovery+9*time.Minute || took > recovery+12*time.Minute {
			t.Errorf("given up after %v", took)
		}
		if !errors.Is(context.Cause(ctx), errStandsStill) {
			t.Errorf("the reason is %v", context.Cause(ctx))
		}
	})
}

func TestEffortOfAProcessGrows(t *testing.T) {
	before := effortOf(os.Getpid())
	if _, err := os.ReadFile("/proc/self/exe"); err != nil {
		t.Fatal(err)
	}
	if after := effortOf(os.Getpid()); !after.worked(before, time.Second) {
		t.Errorf("%+v, then %+v", before, after)
	}
}
