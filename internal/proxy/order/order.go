// Package order decides when the sessions of one node claim their named locks and transactions on a
// new master.
//
// Only a few claims run at a time. If all of them shared a machine that cannot finish them within
// the recovery phase, almost none would finish. Those that run together replay their statements in
// the original order; see Turn.
package order

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// The window is the number of claims that run at a time. It grows while that does not slow them
// down, which is the case if they wait for a distant master or for a slow login.
const (
	minWindow = 16
	maxWindow = 256
)

// Claim describes what a session has to claim. The zero value follows all others.
type Claim struct {
	Locks bool      // the session loses its connection if it is late, and not only a transaction
	Began time.Time // of the transaction's first statement; zero if there is none
}

func (c Claim) rank() int {
	switch {
	case c.Locks:
		return 0
	case !c.Began.IsZero():
		return 1
	}
	return 2
}

func (c Claim) compare(other Claim) int {
	return cmp.Or(cmp.Compare(c.rank(), other.rank()), c.Began.Compare(other.Began))
}

// Queue admits claims. The zero value is ready for concurrent use.
type Queue struct {
	mu      sync.Mutex
	waiting []*Ticket // in the order of admission
	running []*Ticket
	growth  int           // of the window
	fastest time.Duration // see Ticket.Restored
}

// Ticket is a session's place in a Queue.
type Ticket struct {
	Claim
	queue *Queue

	// The queue's mu guards these two fields.
	admitted chan struct{}
	left     bool

	joined     chan struct{} // closed when turns is final
	join       sync.Once
	turns      []*Turn       // only those that lock rows
	waitBudget time.Duration // the remaining time that the turns may wait
}

// Enter returns a new ticket. Await must follow, and Leave at the end.
func (q *Queue) Enter(c Claim) *Ticket {
	return &Ticket{Claim: c, queue: q, joined: make(chan struct{})}
}

// Await returns a channel that is closed when the claim may run. If it is already running, it
// first gives way to a waiting claim that precedes it.
func (t *Ticket) Await() <-chan struct{} {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.left {
		return t.joined // it is closed
	}
	q.remove(t)
	at, _ := slices.BinarySearchFunc(q.waiting, t.Claim, func(x *Ticket, c Claim) int { return cmp.Or(x.compare(c), -1) })
	if len(q.waiting) > 0 && t.admitted != nil && q.waiting[0].compare(t.Claim) == 0 {
		at = 0
	}
	t.admitted = make(chan struct{})
	q.waiting = slices.Insert(q.waiting, at, t)
	q.admit()
	return t.admitted
}

// Restored reports how long the claim's login and the restoration of its session have taken.
func (t *Ticket) Restored(took time.Duration) {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	q.fastest = min(cmp.Or(q.fastest, took), took)
	if took <= q.fastest*3/2 && minWindow+q.growth < maxWindow {
		q.growth++
		q.admit()
	}
}

// Leave ends the claim.
func (t *Ticket) Leave() {
	t.join.Do(func() { close(t.joined) })
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	t.left = true
	q.remove(t)
	q.admit()
	if len(q.running) == 0 {
		q.waiting, q.running = nil, nil
		q.growth, q.fastest = 0, 0
	}
}

// remove and admit need the queue's mu.
func (q *Queue) remove(t *Ticket) {
	if i := slices.Index(q.running, t); i >= 0 {
		q.running = slices.Delete(q.running, i, i+1)
	} else if i := slices.Index(q.waiting, t); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
}

func (q *Queue) admit() {
	for len(q.waiting) > 0 && len(q.running) < minWindow+q.growth {
		t := q.waiting[0]
		q.waiting, q.running = q.waiting[1:], append(q.running, t)
		close(t.admitted)
	}
}
