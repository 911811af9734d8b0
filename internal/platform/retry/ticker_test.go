package retry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestTickerFiresOncePerPeriodUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		began, n := time.Now(), 0
		for now := range Every(ctx, time.Second) {
			n++
			if want := time.Duration(n) * time.Second; now.Sub(began) != want {
				t.Errorf("tick %d after %v", n, now.Sub(began))
			}
			if n == 3 {
				cancel()
			}
		}
		if n != 3 || time.Since(began) != 3*time.Second {
			t.Errorf("%d ticks in %v", n, time.Since(began))
		}
	})
}

// Tickers that start at different times tick at the same instants.
func TestTickersWithSamePeriodTickTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		for _, late := range []time.Duration{0, 130 * time.Millisecond, 500 * time.Millisecond} {
			time.Sleep(late)
			n := 0
			for at := range Every(t.Context(), 250*time.Millisecond) {
				if d := at.Sub(began); d%(250*time.Millisecond) != 0 {
					t.Errorf("a tick comes after %v", d)
				}
				if n++; n == 3 {
					break
				}
			}
		}
	})
}
