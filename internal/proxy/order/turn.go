package order

import (
	"slices"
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

func (s *Statement) conflictsWith(other *Statement) bool {
	return (!s.Commutes || !other.Commutes) &&
		slices.ContainsFunc(s.Tables, func(table statement.Name) bool { return slices.Contains(other.Tables, table) })
}

// Turn is the place of a statement among those of the running claims. The order decides which row
// SKIP LOCKED finds, and whether a gap lock blocks an INSERT.
//
// Only statements that lock rows of the same table wait for each other. Safety never depends on the
// order, so it is given up when time runs short.
type Turn struct {
	Statement
	ticket *Ticket
	done   chan struct{}
	once   sync.Once
}

// Join returns a turn for each statement of the claim. Together they wait for the given time at
// most. The caller must call Done for each turn, even if the replay fails.
func (t *Ticket) Join(statements []Statement, waitBudget time.Duration) []*Turn {
	turns := make([]*Turn, len(statements))
	for i, s := range statements {
		turns[i] = &Turn{Statement: s, ticket: t, done: make(chan struct{})}
	}
	t.waitBudget = waitBudget
	t.join.Do(func() {
		t.turns = slices.DeleteFunc(slices.Clone(turns), func(x *Turn) bool { return len(x.Tables) == 0 })
		close(t.joined)
	})
	return turns
}

// Wait returns when the statement may run.
func (t *Turn) Wait() {
	if len(t.Tables) == 0 {
		return
	}
	own, q := t.ticket, t.ticket.queue
	q.mu.Lock()
	rivals := slices.Clone(q.running)
	q.mu.Unlock()
	for _, rival := range rivals {
		if rival == own || rival.Began.IsZero() || !rival.Began.Before(t.Ended) || !own.await(rival.joined) {
			continue
		}
		earlier, _ := slices.BinarySearchFunc(rival.turns, t.Ended, func(x *Turn, at time.Time) int { return x.Ended.Compare(at) })
		for _, x := range slices.Backward(rival.turns[:earlier]) {
			if isClosed(x.done) || (x.conflictsWith(&t.Statement) && own.await(x.done)) { // so are all before it
				break
			}
		}
	}
}

// await reports whether the channel was closed in time.
func (t *Ticket) await(event <-chan struct{}) bool {
	if !isClosed(event) && t.waitBudget > 0 {
		began := time.Now()
		select {
		case <-event:
		case <-time.After(t.waitBudget):
		}
		t.waitBudget -= time.Since(began)
	}
	return isClosed(event)
}

func isClosed(event <-chan struct{}) bool {
	select {
	case <-event:
		return true
	default:
		return false
	}
}

// Done lets the later statements run. It can be called repeatedly.
func (t *Turn) Done() { t.once.Do(func() { close(t.done) }) }
