package limit

import (
	"slices"
	"sync"
	"time"
)

// A rule that only counts lets every statement run at once, and simulates what its limits would have done.
// In the simulation, a statement begins when it gets a permit, and takes as long as it really did.

// maxSimulatedQueue limits the simulated queue. Further statements count as refused.
const maxSimulatedQueue = 10_000

// forecast is the simulated state of a rule's permits.
type forecast struct {
	mu    sync.Mutex
	busy  int         // the permits in use
	ends  []time.Time // when those permits become free whose statements have really ended, in ascending order
	queue []*ticket
}

// ticket is a statement in the simulation. The forecast's mu guards it.
type ticket struct {
	arrived, deadline time.Time
	began             time.Time     // zero unless the statement has got a permit
	took              time.Duration // valid if ended is set
	notBefore         time.Time     // the end of the statement's wait for the rate
	queued, ended     bool
}

// Client is what the rules remember about a session. Its zero value is ready for use. It is not safe for
// concurrent use.
type Client struct {
	last map[*Active]*ticket
}

// maxTickets limits Client.last, which also has entries for removed rules. At the limit, all are forgotten.
const maxTickets = 128

// predict counts what the rule would do with a statement. It returns nil if the statement would not ask for a
// permit now.
func (a *Active) predict(c *Client) *ticket {
	f := &a.forecast
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	a.advance(now)
	// A client whose last statement would still be waiting would have sent this one later.
	if last := c.last[a]; last != nil && (last.queued || last.notBefore.After(now)) {
		a.Delayed.Add(1)
		return nil
	}
	delay, err := a.reserve()
	if err != nil {
		a.Refused.Add(1)
		return nil
	}
	if c.last == nil || len(c.last) == maxTickets {
		c.last = map[*Active]*ticket{}
	}
	t := &ticket{arrived: now, deadline: now.Add(max(a.Wait, minWait)), notBefore: now.Add(delay)}
	c.last[a] = t
	switch {
	case a.Concurrency > 0 && f.busy >= a.Concurrency && len(f.queue) == maxSimulatedQueue:
		a.Refused.Add(1)
	case a.Concurrency > 0 && f.busy >= a.Concurrency:
		t.queued, f.queue = true, append(f.queue, t)
	case a.Concurrency > 0:
		f.begin(t, now)
		fallthrough
	default:
		if delay > 0 {
			a.Delayed.Add(1)
		}
	}
	return t
}

// finish records that a statement has really ended.
func (a *Active) finish(t *ticket) {
	f := &a.forecast
	f.mu.Lock()
	defer f.mu.Unlock()
	t.took, t.ended = time.Since(t.arrived), true
	if !t.began.IsZero() {
		f.scheduleEnd(t)
	}
}

func (f *forecast) begin(t *ticket, at time.Time) {
	f.busy++
	t.began = at
	if t.ended {
		f.scheduleEnd(t)
	}
}

func (f *forecast) scheduleEnd(t *ticket) {
	end := t.began.Add(t.took)
	i, _ := slices.BinarySearchFunc(f.ends, end, time.Time.Compare)
	f.ends = slices.Insert(f.ends, i, end)
}

// advance runs the simulation up to a time. The caller holds the forecast's mu.
func (a *Active) advance(now time.Time) {
	f := &a.forecast
	for len(f.ends) > 0 && !f.ends[0].After(now) {
		free := f.ends[0]
		f.ends, f.busy = f.ends[1:], f.busy-1
		a.expire(free)
		if len(f.queue) > 0 {
			a.Delayed.Add(1)
			f.begin(f.dequeue(), free)
		}
	}
	a.expire(now)
}

// expire refuses the statements that would have stopped waiting before a time.
func (a *Active) expire(now time.Time) {
	for f := &a.forecast; len(f.queue) > 0 && f.queue[0].deadline.Before(now); f.dequeue() {
		a.Refused.Add(1)
	}
}

func (f *forecast) dequeue() *ticket {
	t := f.queue[0]
	t.queued, f.queue = false, f.queue[1:]
	return t
}
