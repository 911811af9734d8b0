package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// An empty transaction has no snapshot, lock, change or savepoint. Its characteristics are its whole state, so it
// migrates like a session without a transaction, and needs no replay.

// work says what the open transaction has done. The values are in increasing order.
type work uint8

const (
	noWork work = iota
	// calledOnly means that stored routines may have run, but no table was reported. Only the catalog shows whether
	// they can set a savepoint or disable the tracker; see transaction.mayHaveSavepoint.
	calledOnly
	someWork
)

// newTransaction is the tracker's report for an explicit transaction that has just begun.
const newTransaction = "T_______"

var wordFrom, wordTable = statement.NameOf("from"), statement.NameOf("table")

// empty reports whether the open transaction can begin again on another server.
func (t *transaction) empty() bool {
	return t.work != someWork && t.active() && t.explicit() && !strings.Contains(t.characteristics, "SNAPSHOT") &&
		!t.lossPending && !t.redefined && !t.untracked
}

// HasEmptyTransaction reports whether the session has an open transaction that has done nothing. After a stored
// routine, the result is final only when CheckPrograms or Review has run.
func (s *Session) HasEmptyTransaction() bool { return s.tx.empty() }

// tracked follows a report of the transaction's state.
func (t *transaction) tracked(flags []byte, byCall bool) {
	switch {
	case byCall && string(flags) == newTransaction:
		t.work = calledOnly
	case !slices.Contains(flags, 'T'): // the tracker can lose an open transaction; see resources.unconfirmed
		t.work = someWork
	}
}

// Chains reports whether the command is a COMMIT that begins an empty transaction with known characteristics.
func (c *Command) Chains() bool {
	if c.Analysis.Kind() != statement.Commit {
		return false
	}
	t := sqltext.Tokenize(c.Text, c.Mode)
	completion, _ := c.session.Variable("completion_type")
	option := func(word string, byDefault bool) bool {
		if at := t.Find(1, word); at > 0 {
			return !t.Is(at-1, "no")
		}
		return byDefault
	}
	next := c.session.tx.chained()
	return len(t) > 0 && completion != "" && option("chain", completion == "CHAIN") && !option("release", completion == "RELEASE") && next.empty()
}

// chained returns the state after COMMIT AND CHAIN.
func (t *transaction) chained() transaction {
	next := transaction{status: t.status & sessionStatus, characteristics: t.characteristics, redefined: t.redefined, untracked: t.untracked}
	if !t.explicit() {
		next.characteristics += "START TRANSACTION;"
	}
	return next
}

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
	case s.trackers.pending, !s.held.untouched, st.Effects&statement.ReadsData != 0 && c.mayNameTable():
		t.work = someWork
	case st.Kind != statement.Select && st.Kind != statement.Set && st.Kind != statement.Call && st.Schema == "":
		t.work = someWork
	case st.Effects&statement.ReadsData != 0 && st.Schema == "":
		t.work = max(t.work, calledOnly)
	}
}

// mayNameTable complements the tracker, whose report the proxy's own use of the same table can have consumed.
func (c *Command) mayNameTable() bool {
	return slices.Contains(c.Analysis.Names, wordFrom) || slices.Contains(c.Analysis.Names, wordTable)
}
