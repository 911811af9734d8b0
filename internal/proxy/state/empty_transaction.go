package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// An empty transaction has no snapshot, lock, change or savepoint. Its characteristics are its whole state, so it
// migrates like a session without a transaction, and needs no replay.

// work says what the open transaction has done. The values are in increasing order.
type work uint8

const (
	noWork work = iota
	// calledOnly means that procedures have run without using a table. Only the catalog shows whether they can set
	// a savepoint; see transaction.mayHaveSavepoint.
	calledOnly
	someWork
)

// newTransaction is the tracker's report for an explicit transaction that has just begun.
const newTransaction = "T_______"

var wordFrom, wordTable = statement.NameOf("from"), statement.NameOf("table")

// empty reports whether the open transaction can begin again on another server.
func (t *transaction) empty() bool {
	return t.work != someWork && t.active() && t.explicit() && !strings.Contains(t.characteristics, "SNAPSHOT") &&
		!t.aborted && !t.redefined && !t.untracked
}

// HasEmptyTransaction reports whether the session has an open transaction that has done nothing. After a CALL, the
// result is final only when CheckPrograms or Review has run.
func (s *Session) HasEmptyTransaction() bool { return s.tx.empty() }

// recordWork follows an executed statement, whose result has been absorbed.
func (c *Command) recordWork(st *statement.Statement, result outcome) {
	s, t := c.session, &c.session.tx
	switch {
	case result != succeeded, s.trackers.overridden:
		t.work = someWork
	case !t.active():
		t.work = noWork
	case st.Begins, st.Kind == statement.Commit, st.Kind == statement.Rollback:
		t.work = noWork
		t.replayed = false
	case s.trackers.pending, !s.held.untouched, c.mayNameTable():
		t.work = someWork
	case st.Kind == statement.Call:
		t.work = max(t.work, calledOnly)
	case st.Kind != statement.Select && st.Kind != statement.Set && st.Schema == "":
		t.work = someWork
	}
}

// mayNameTable complements the tracker, whose report the proxy's own use of the same table can have consumed.
func (c *Command) mayNameTable() bool {
	return slices.Contains(c.Analysis.Names, wordFrom) || slices.Contains(c.Analysis.Names, wordTable)
}
