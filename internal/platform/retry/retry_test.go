package retry

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsAfterDurationOrWithContext(t *testing.T) {
	for name, c := range map[string]struct {
		sleep, timeout, want time.Duration
		err                  error
	}{
		"elapses":       {time.Second, time.Hour, time.Second, nil},
		"interrupted":   {time.Hour, time.Second, time.Second, context.DeadlineExceeded},
		"already done":  {time.Hour, 0, 0, context.DeadlineExceeded},
		"negative":      {-time.Second, time.Hour, 0, nil},
		"zero and done": {0, 0, 0, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			start := time.Now()
			if err := Sleep(ctx, c.sleep); !errors.Is(err, c.err) || time.Since(start) != c.want {
				t.Errorf("%s: got %v after %v, want %v after %v", name, err, time.Since(start), c.err, c.want)
			}
		})
	}
}

func TestBackoffDoublesUpToMaxAndResets(t *testing.T) {
	b := Backoff{Min: 20, Max: 161}
	for range 2 {
		for i, want := range []time.Duration{20, 40, 80, 160, 161, 161} {
			if got := b.Next(); got != want || b.Delay(i) != want {
				t.Errorf("attempt %d: Next is %v, Delay is %v, want %v", i, got, b.Delay(i), want)
			}
		}
		b.Reset()
	}
}

func TestBackoffDelayDoesNotOverflow(t *testing.T) {
	b := Backoff{Min: time.Second, Max: math.MaxInt64}
	for attempt, want := range map[int]time.Duration{-1: b.Min, 34: b.Max, 64: b.Max, math.MaxInt: b.Max} {
		if got := b.Delay(attempt); got != want {
			t.Errorf("attempt %d: got %v, want %v", attempt, got, want)
		}
	}
}
