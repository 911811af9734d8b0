package limit

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// These errors are the results of Active.Acquire.
var (
	ErrRate        = errors.New("the rate limit is exceeded")
	ErrConcurrency = errors.New("the concurrency limit is exceeded")
	ErrCanceled    = errors.New("the wait was canceled")
)

// minWait is the lower bound on Rule.Wait for a concurrency limit: a statement may wait this long
// for a permit even if its rule allows no wait. A node that forwards a session gives the permit
// back to the master only after the client has received the response. Without minWait, the next
// statement could be refused because a finished statement still holds the permit.
const minWait = 20 * time.Millisecond

// gate admits the statements of one rule, in the order of their arrival.
type gate struct {
	mu      sync.Mutex
	limit   int // 0 admits everything
	running int
	queue   []chan struct{} // limited by the number of sessions
	// due is a point in time that enforces the rule's rate. Each admitted statement advances due by
	// 1/Rate seconds, and a statement must wait if due is too far in the future; see
	// Active.reserve.
	due time.Time
}

func (g *gate) setLimit(r Rule) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limit = r.Concurrency
	if r.CountOnly {
		g.limit = 0
	}
	g.admitQueued()
}

// admitQueued admits as many waiting statements as the limit allows. The caller holds mu.
func (g *gate) admitQueued() {
	for len(g.queue) > 0 && (g.limit == 0 || g.running < g.limit) {
		close(g.queue[0])
		g.queue, g.running = g.queue[1:], g.running+1
	}
}

// Running returns the number of statements that hold a permit, and of those that wait for one.
// It also brings the counters of a rule that only counts up to date.
func (a *Active) Running() (running, waiting int) {
	a.forecast.mu.Lock()
	a.advance(time.Now())
	a.forecast.mu.Unlock()
	a.gate.mu.Lock()
	defer a.gate.mu.Unlock()
	return a.gate.running, len(a.gate.queue)
}

// Permit is the right of one statement to run under a rule. The zero value belongs to no rule.
type Permit struct {
	rule   *Active
	ticket *ticket // set if the rule only counts
}

// Of reports whether the permit counts toward the concurrency of a rule, in any of the rule's versions.
func (p Permit) Of(a *Active) bool { return p.rule != nil && p.rule.gate == a.gate }

// Acquire waits until the rule allows a statement of a client to begin, for at most Rule.Wait. It calls beforeWait
// before it blocks, and returns ErrCanceled if ctx ends the wait. The caller must release the permit when the statement ends.
func (a *Active) Acquire(ctx context.Context, c *Client, beforeWait func()) (Permit, error) {
	if a.CountOnly {
		p := a.Occupy()
		p.ticket = a.predict(c)
		return p, nil
	}
	if err := a.await(ctx, beforeWait); err != nil || a.Concurrency == 0 {
		return Permit{}, err
	}
	return Permit{rule: a}, nil
}

// Occupy returns a permit for a statement that runs regardless of the limits.
func (a *Active) Occupy() Permit {
	if a.Concurrency == 0 {
		return Permit{}
	}
	a.gate.mu.Lock()
	defer a.gate.mu.Unlock()
	a.gate.running++
	return Permit{rule: a}
}

func (a *Active) await(ctx context.Context, beforeWait func()) error {
	deadline := time.Now().Add(max(a.Wait, minWait))
	delay, err := a.reserve()
	if delay > 0 && errors.Is(wait(ctx, nil, time.Now().Add(delay), beforeWait), ErrCanceled) {
		a.gate.mu.Lock()
		defer a.gate.mu.Unlock()
		a.gate.due = a.gate.due.Add(-a.interval())
		return ErrCanceled
	}
	queued := false
	if err == nil && a.Concurrency > 0 {
		queued, err = a.enter(ctx, deadline, beforeWait)
	}
	switch {
	case errors.Is(err, ErrCanceled):
	case err != nil:
		a.Refused.Add(1)
	case delay > 0 || queued:
		a.Delayed.Add(1)
	}
	return err
}

func (r *Rule) interval() time.Duration { return time.Duration(float64(time.Second) / r.Rate) }

// reserve returns how long a statement must wait so that the rule's rate is not exceeded. It allows
// a burst of as many statements as the rate permits in one second.
func (a *Active) reserve() (time.Duration, error) {
	if a.Rate == 0 {
		return 0, nil
	}
	g := a.gate
	now := time.Now()
	interval := a.interval()
	g.mu.Lock()
	defer g.mu.Unlock()
	burst := max(time.Second, interval)
	if latest := now.Add(burst + a.Wait); g.due.After(latest) { // an earlier version of the rule had a lower rate
		g.due = now
	}
	if g.due.Before(now) {
		g.due = now
	}
	delay := g.due.Add(interval - burst).Sub(now)
	if delay > a.Wait {
		return 0, ErrRate
	}
	g.due = g.due.Add(interval)
	return delay, nil
}

// enter takes one of the rule's permits, and reports whether it had to wait for one.
func (a *Active) enter(ctx context.Context, deadline time.Time, beforeWait func()) (queued bool, err error) {
	g, admitted := a.gate, make(chan struct{})
	g.mu.Lock()
	queued = g.running >= a.Concurrency
	g.queue = append(g.queue, admitted)
	g.admitQueued()
	g.mu.Unlock()
	if err = wait(ctx, admitted, deadline, beforeWait); err == nil {
		return queued, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.Index(g.queue, admitted); i >= 0 {
		g.queue = slices.Delete(g.queue, i, i+1)
	} else {
		g.running--
		g.admitQueued()
	}
	return queued, err
}

// Release returns the permit of a statement that has ended.
func (p Permit) Release() {
	a := p.rule
	if a == nil {
		return
	}
	if p.ticket != nil {
		a.finish(p.ticket)
	}
	a.gate.mu.Lock()
	defer a.gate.mu.Unlock()
	a.gate.running--
	a.gate.admitQueued()
}

// wait blocks until the channel admitted is closed, and then returns nil. It returns ErrConcurrency
// if the deadline passes first.
func wait(ctx context.Context, admitted <-chan struct{}, deadline time.Time, beforeWait func()) error {
	select {
	case <-admitted:
		return nil
	default:
	}
	beforeWait()
	select {
	case <-admitted:
		return nil
	case <-time.After(time.Until(deadline)):
		return ErrConcurrency
	case <-ctx.Done():
		return ErrCanceled
	}
}
