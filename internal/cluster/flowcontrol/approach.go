package flowcontrol

import (
	"context"
	"sync/atomic"
	"time"
)

// approachNear is how long a member that is near needs for what it lacks: hardly longer than it
// takes to ask it.
const approachNear = 20 * time.Millisecond

// Approach lets a member catch up while clients write on, so that they do not have to wait for
// that when writes stop: until it is near, half as much is let in as it executes. As long as its
// speed is not known, that is a quarter of what came in before. Executed returns when the member has
// executed what the log holds at the time of the call.
//
// Approach returns when the member is near or cannot be asked, or when ctx ends. It reports
// false if the member has not even executed what the log held at the beginning.
func (in *Intake) Approach(ctx context.Context, executed func(context.Context) error) bool {
	defer in.flow.pace.begin()()
	speed := float64(in.inflow.rate.Load()) / 2 // bytes per second
	// What it had executed when it answered last.
	var last struct {
		bytes int64
		at    time.Time
	}
	for {
		in.flow.pace.rate.Store(max(flowLeast, int64(speed/2)))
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

// pace is a limit for a time. Who is held up when it ends goes on at once.
type pace struct {
	rate atomic.Int64                  // bytes per second; 0: none
	end  atomic.Pointer[chan struct{}] // closed when it ends; nil: there is none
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

// over is closed when the limit ends; nil if there is none.
func (p *pace) over() <-chan struct{} {
	if c := p.end.Load(); c != nil {
		return *c
	}
	return nil
}

// inflow is how much comes in.
type inflow struct {
	bytes atomic.Int64 // so far
	rate  atomic.Int64 // in a second, lately

	// Of the last turn; they belong to who calls it.
	counted int64
	at      time.Time
}

// turn measures the rate since the turn before.
func (f *inflow) turn(now time.Time) {
	n := f.bytes.Load()
	if passed := now.Sub(f.at); !f.at.IsZero() && passed > 0 {
		f.rate.Store(int64(float64(n-f.counted) / passed.Seconds()))
	}
	f.counted, f.at = n, now
}
