package drill

import (
	"context"
	"sync"
	"time"
)

// DefaultRate is the default number of operations per second, summed over all clients of a drill.
// At this rate, three healthy nodes, their servers and the clients use about half a CPU core. The
// machine is thus not overloaded, and a drill measures only the effect of its faults.
const DefaultRate = 120

// pacer is a rate limiter shared by all clients. A nil pacer imposes no limit. It is safe for
// concurrent use.
type pacer struct {
	every time.Duration

	mu   sync.Mutex
	next time.Time // when the next operation may begin
}

// newPacer returns a pacer for rate evenly spaced operations per second, or nil if rate is 0.
func newPacer(rate int) *pacer {
	if rate <= 0 {
		return nil
	}
	return &pacer{every: time.Second / time.Duration(rate)}
}

// wait blocks until the caller may start its next operation. Callers proceed in FIFO order. An idle
// period does not allow a burst of operations later.
func (p *pacer) wait(ctx context.Context) {
	if p == nil {
		return
	}
	wait(ctx, time.Until(p.turn(time.Now())))
}

func (p *pacer) turn(now time.Time) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := p.next
	if at.Before(now) {
		at = now
	}
	p.next = at.Add(p.every)
	return at
}
