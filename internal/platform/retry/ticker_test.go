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

// Tasks with different phases keep their period, and share a limited number of wake-ups.
func TestSpreadTasksDoNotFireTogether(t *testing.T) {
	SpreadPhases()
	defer processPhase.Store(nil)
	synctest.Test(t, func(t *testing.T) {
		instants := map[int]bool{}
		for range 1000 {
			began, ticker := time.Now(), NewTicker(time.Second)
			first := <-ticker.C
			ticker.Again()
			second := <-ticker.C
			if first.Sub(began) > time.Second+time.Second/early || second.Sub(first) != time.Second {
				t.Fatalf("ticks after %v and %v", first.Sub(began), second.Sub(began))
			}
			instants[first.Nanosecond()] = true
			due := second.Add(NewPhase().Below(time.Second).UntilTick(time.Minute))
			if due.Second() != 0 {
				t.Fatalf("a task for the first second of a minute is due at %v", due)
			}
		}
		if len(instants) != int(time.Second/phaseStep) {
			t.Errorf("the tasks fire at %d instants of a second", len(instants))
		}
	})
}

// Without SpreadPhases, tickers that start at different times tick at the same instants.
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
