package retry

import (
	"context"
	"iter"
	"time"
)

// Every returns an iterator that yields once per period until ctx ends. Ticks come at period
// boundaries, which are the wall-clock times that are multiples of the period. Periodic tasks thus
// fire together, and an idle process wakes up less often. Ticks that are missed because of slow
// work are dropped.
func Every(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		t := NewTicker(period)
		defer t.Stop()
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
				return
			case now := <-t.C:
				t.Again()
				if !yield(now) {
					return
				}
			}
		}
	}
}

// Ticker ticks at the wall-clock times that are multiples of its period. It is for select loops
// that also wait on other channels; other loops can use Every. Call Again after each receive from
// C.
//
// A time.Ticker would keep its initial offset, so several tickers with the same period would each
// wake the process at a slightly different time.
type Ticker struct {
	*time.Timer

	period time.Duration
}

// NewTicker returns a Ticker that first ticks at the next period boundary.
func NewTicker(period time.Duration) Ticker { return Ticker{time.NewTimer(UntilTick(period)), period} }

// Again schedules a tick at the next period boundary.
func (t Ticker) Again() { t.Reset(UntilTick(t.period)) }

// early is a divisor: UntilTick skips the next period boundary if it is at most period/early away.
// A timer can fire slightly before its boundary, because the monotonic clock and the wall clock
// drift apart. Without the skip, the same boundary would then cause a second tick.
const early = 16

// UntilTick returns the time until the next period boundary. Boundaries are at multiples of the period,
// so a timer with this duration fires together with the ticks of Every.
func UntilTick(period time.Duration) time.Duration {
	now := time.Now()
	left := now.Truncate(period).Add(period).Sub(now)
	if left <= period/early {
		left += period
	}
	return left
}
