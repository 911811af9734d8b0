package drill

import (
	"context"
	"sync"
	"time"
)

// DefaultRate is the total number of operations per second that the clients of a drill start. At
// this rate, three healthy nodes, their servers and the clients use about half a CPU core, so a
// drill measures the effect of the faults rather than the machine's capacity.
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

// wait blocks until the caller's time slot, in FIFO order. Unused slots do not accumulate.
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
