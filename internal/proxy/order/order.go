// Package order lets the sessions of one node replay their statements in the order in which those have first run.
// The order decides which row SKIP LOCKED finds, and whether a gap lock blocks an INSERT.
//
// Only statements that lock rows of the same table wait for each other. Safety never depends on the order, so it is
// given up when time runs short.
package order

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Statement is a recorded statement.
type Statement struct {
	Ended  time.Time
	Tables []statement.Name // those in which it locks rows
	// Commutes marks an INSERT whose keys are fixed. Two of these can run in any order.
	Commutes bool
}

// Queue orders the statements of one recovery phase. It is safe for concurrent use.
type Queue struct {
	complete, abandoned chan struct{}
	stall               time.Duration
	stalled             *time.Timer

	mu     sync.Mutex
	joined map[any]bool
	tables map[statement.Name][]*Turn
}

// Turn is the place of a statement in a Queue.
type Turn struct {
	Statement
	queue *Queue
	done  chan struct{}
	once  sync.Once
}

// New returns a queue that gives up the order after the time limit, or if no session advances for the time stall.
func New(limit, stall time.Duration) *Queue {
	q := &Queue{
		complete: make(chan struct{}), abandoned: make(chan struct{}), stall: stall,
		joined: map[any]bool{}, tables: map[statement.Name][]*Turn{},
	}
	abandon := sync.OnceFunc(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.joined, q.tables = nil, nil
		close(q.abandoned)
	})
	time.AfterFunc(limit, abandon)
	q.stalled = time.AfterFunc(stall, abandon)
	return q
}

// Join adds the statements of a session. It must call Done for each turn, even if it fails.
func (q *Queue) Join(session any, statements []Statement) []*Turn {
	q.stalled.Reset(q.stall)
	turns := make([]*Turn, len(statements))
	for i, s := range statements {
		turns[i] = &Turn{Statement: s, queue: q, done: make(chan struct{})}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.joined == nil {
		return turns
	}
	q.joined[session] = true
	for _, t := range turns {
		for _, table := range t.Tables {
			q.tables[table] = append(q.tables[table], t)
		}
	}
	return turns
}

// Awaits reports whether the session has not joined yet, and the order still holds.
func (q *Queue) Awaits(session any) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.joined != nil && !q.joined[session]
}

// Start must be called once, when all sessions have joined.
func (q *Queue) Start() { close(q.complete) }

// Wait returns when the statement may run.
func (t *Turn) Wait() {
	q := t.queue
	for _, table := range t.Tables {
		q.await(q.complete)
		q.mu.Lock()
		rivals := q.tables[table]
		q.mu.Unlock()
		for _, rival := range rivals {
			if rival.Ended.Before(t.Ended) && (!rival.Commutes || !t.Commutes) {
				q.await(rival.done)
			}
		}
	}
}

func (q *Queue) await(event <-chan struct{}) {
	select {
	case <-event:
	case <-q.abandoned:
	}
}

// Done lets the later statements run. It can be called repeatedly.
func (t *Turn) Done() {
	t.once.Do(func() {
		t.queue.stalled.Reset(t.queue.stall)
		close(t.done)
	})
}
