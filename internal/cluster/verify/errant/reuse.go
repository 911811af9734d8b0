package errant

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// Suppose that a former master's disk is reverted to a snapshot. The server then lacks the
// transactions that it wrote after the snapshot, and considers their GTIDs unused. If a client runs
// FLUSH STATUS before replication has restored those transactions, the statement gets the first of
// these GTIDs. Replication then skips the log's transaction with that GTID, without an error.
//
// Package mysqld prevents this after a crash, by giving the server a new UUID. A snapshot of a
// running server looks like a crash, so it is safe too. A snapshot of a stopped server looks like a
// normal shutdown, so the UUID stays the same. This file detects the reuse in that case.

// ErrReused means that an errant transaction has the GTID of a different transaction in the log.
var ErrReused = errors.New("a statement on the read-only server has reused the GTID of a transaction in the log, which replication therefore skips")

// reuseWatch tracks the GTIDs that the server assigns between its start and its first promotion. A
// server is promoted only when it has executed the whole log, so it cannot reuse a GTID afterward.
type reuseWatch struct {
	examined *gtid.Set // GTIDs whose origin is known; nil while the server is not being watched
	assigned *gtid.Set // GTIDs of errant transactions that the log does not have yet
}

// started begins watching a server that has just started with the given GTID set.
func (w *reuseWatch) started(executed *gtid.Set) {
	w.examined = executed.Clone()
	w.assigned = w.assigned.Intersect(executed)
}

// Promoted tells the Keeper that the server is becoming the master. Call CheckReuse first.
func (e *Keeper) Promoted() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reuse = reuseWatch{assigned: &gtid.Set{}}
}

// CheckReuse returns ErrReused if the server has given an errant transaction a GTID that belongs to
// a different, non-empty transaction in the replicated log. It reports each GTID once. The argument
// is the server's current gtid_executed.
func (e *Keeper) CheckReuse(ctx context.Context, executed *gtid.Set) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	w := &e.reuse
	if w.examined == nil {
		return nil
	}
	if added := e.own(executed.Minus(w.examined)); !added.Empty() {
		// The server does not write replicated transactions to its binary log. Any transaction
		// found there was therefore executed locally, and is errant.
		found, err := e.o.Binlog.FindHarmless(ctx, added, queryevent.ChangesNothing)
		if err != nil {
			return fmt.Errorf("look for errant transactions: %w", err)
		}
		w.examined.Union(added)
		w.assigned.Union(found)
	}
	if w.assigned.Empty() {
		return nil
	}
	logged := w.assigned.Intersect(e.o.Journal.Executed())
	w.assigned.Subtract(logged)
	if reused := e.o.Journal.NonEmpty(e.own(logged)); !reused.Empty() {
		return fmt.Errorf("%w: %s", ErrReused, reused.Abbreviated())
	}
	return nil
}

// own returns the GTIDs in a set that have the local server's UUID.
func (e *Keeper) own(set *gtid.Set) *gtid.Set {
	own := &gtid.Set{}
	for source, intervals := range set.Sources() {
		if source.UUID == e.o.Server() {
			for _, in := range intervals {
				own.AddInterval(source, in)
			}
		}
	}
	return own
}
