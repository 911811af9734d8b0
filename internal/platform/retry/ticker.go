package retry

import (
	"context"
	"iter"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// Phase is the offset of a periodic task's ticks from the wall-clock times that are multiples of its period.
// Tasks that fire together would occupy the CPUs for tens of milliseconds, and delay statements for as long.
type Phase time.Duration

const (
	// The phases within a process differ by multiples of phaseStep, so that an idle process wakes up for
	// several small tasks at a time.
	phaseStep = 50 * time.Millisecond
	maxPhase  = time.Hour
)

// processPhase is the part that all phases of this process share, or nil before SpreadPhases.
var processPhase atomic.Pointer[time.Duration]

// SpreadPhases makes the results of NewPhase random. Until then they are zero, so that tests and
// simulations are deterministic.
func SpreadPhases() { processPhase.Store(new(rand.N(phaseStep))) }

// NewPhase returns the phase for a new task.
func NewPhase() Phase {
	shared := processPhase.Load()
	if shared == nil {
		return 0
	}
	return Phase(*shared + rand.N(maxPhase).Truncate(phaseStep))
}

// Below returns a phase that is less than limit, for a task that must run early in its period.
func (p Phase) Below(limit time.Duration) Phase { return p % Phase(limit) }

// early is a divisor: UntilTick skips the next tick if it is at most period/early away. A timer can fire
// slightly before its time, because the monotonic clock and the wall clock drift apart. Without the skip,
// it would then fire twice.
const early = 16

// UntilTick returns the time until the next tick of a task with the given period.
func (p Phase) UntilTick(period time.Duration) time.Duration {
	now := time.Now().Add(-time.Duration(p))
	left := now.Truncate(period).Add(period).Sub(now)
	if left <= period/early {
		left += period
	}
	return left
}

// Every is Phase.Every for a new phase.
func Every(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return NewPhase().Every(ctx, period)
}

// Every returns an iterator that yields once per period until ctx ends. Ticks that are missed because of
// slow work are dropped.
func (p Phase) Every(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		t := p.newTicker(period)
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

// Ticker ticks like Every. It is for select loops that also wait on other channels. Call Again after each
// receive from C.
type Ticker struct {
	*time.Timer

	phase  Phase
	period time.Duration
}

// NewTicker returns a Ticker with a new phase.
func NewTicker(period time.Duration) Ticker { return NewPhase().newTicker(period) }

func (p Phase) newTicker(period time.Duration) Ticker {
	return Ticker{time.NewTimer(p.UntilTick(period)), p, period}
}

// Again schedules the next tick.
func (t Ticker) Again() { t.Reset(t.phase.UntilTick(t.period)) }
