package flowcontrol

import (
	"context"
	"sync/atomic"
	"time"
)

// approachNear is the threshold at which the target of a switchover counts as caught up: it has
// applied its backlog in at most this time. The value is barely more than a network round trip.
const approachNear = 20 * time.Millisecond

// AwaitCatchUp throttles writes so that the target of a switchover can catch up while clients
// continue to write. This shortens the time for which the switchover later stops writes. Writes are
// limited to half of the target's apply rate. Until that rate is known, they are limited to a
// quarter of the write rate before the call.
//
// The parameter "executed" is a callback that AwaitCatchUp calls repeatedly. Each call must block
// until the target has applied everything that was in the replicated log when the call began.
//
// AwaitCatchUp returns when the target has caught up or is unreachable, or when ctx is canceled. It
// returns false if ctx ended before the target had applied its initial backlog.
func (in *Throttle) AwaitCatchUp(ctx context.Context, executed func(context.Context) error) bool {
	defer in.flow.pace.begin()()
	speed := float64(in.inflow.rate.Load()) / 2 // bytes per second
	// The time of the target's last response, and the number of bytes that it had applied by then.
	var last struct {
		bytes int64
		at    time.Time
	}
	for {
		in.flow.pace.rate.Store(max(minRate, int64(speed/2)))
		began, bytes := time.Now(), in.inflow.bytes.Load()
		if err := executed(ctx); err != nil {
			return !last.at.IsZero() || ctx.Err() == nil
		}
		now := time.Now()
		if now.Sub(began) <= approachNear {
			return true
		}
		if !last.at.IsZero() {
			speed = float64(bytes-last.bytes) / now.Sub(last.at).Seconds()
		}
		last.bytes, last.at = bytes, now
	}
}

// pace is a temporary limit on the write rate, used while the target of a switchover catches up.
// When the limit ends, the transactions that it is delaying proceed immediately.
type pace struct {
	rate atomic.Int64                  // bytes per second; 0 means no limit
	end  atomic.Pointer[chan struct{}] // closed when the limit ends; nil if no limit is active
}

func (p *pace) begin() (end func()) {
	c := make(chan struct{})
	p.end.Store(&c)
	return func() {
		p.rate.Store(0)
		p.end.Store(nil)
		close(c)
	}
}

// over returns a channel that is closed when the temporary rate limit is lifted, or nil if no such
// limit is in effect.
func (p *pace) over() <-chan struct{} {
	if c := p.end.Load(); c != nil {
		return *c
	}
	return nil
}

// inflow measures the incoming write rate.
type inflow struct {
	bytes atomic.Int64 // total bytes received
	rate  atomic.Int64 // recent bytes per second

	// The previous sample. Only the caller of sample accesses these fields.
	counted int64
	at      time.Time
}

// sample measures the rate since the previous call.
func (f *inflow) sample(now time.Time) {
	n := f.bytes.Load()
	if passed := now.Sub(f.at); !f.at.IsZero() && passed > 0 {
		f.rate.Store(int64(float64(n-f.counted) / passed.Seconds()))
	}
	f.counted, f.at = n, now
}
