package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// A write stores the same rows again only if its inputs are the same. Locks guarantee that for most of them. For the
// others, the replicated log must show that their tables have not changed.

// isolation is a value of transaction_isolation, or empty if it is not known.
type isolation string

const (
	readUncommitted isolation = "READ-UNCOMMITTED"
	readCommitted   isolation = "READ-COMMITTED"
	repeatableRead  isolation = "REPEATABLE-READ"
	serializable    isolation = "SERIALIZABLE"
)

// isolation returns the level of the open transaction.
func (s *Session) isolation() isolation {
	for _, text := range s.tx.statements() {
		if _, level, own := strings.Cut(text, "ISOLATION LEVEL "); own {
			return isolation(strings.ReplaceAll(level, " ", "-"))
		}
	}
	if level, known := s.Variable("transaction_isolation"); known {
		return isolation(level)
	}
	return ""
}

func (i isolation) locksGaps() bool  { return i == repeatableRead || i == serializable }
func (i isolation) locksReads() bool { return i == serializable || i == "" }

// Changes is the log's record of changed tables and routines.
type Changes interface {
	// ObjectsUnchanged reports whether none of the objects has changed after a log position.
	ObjectsUnchanged(objects []statement.Object, after uint64) bool
	// Since returns a function that reports whether reads can show a change between a log position and this call. It
	// returns nil if there is none.
	Since(after uint64) func(*statement.SnapshotReads) bool
}

// CheckInputs returns ReplayChanged unless each write would store the same rows again. The record of changes must
// cover the old master's whole epoch. The interrupted command can be nil.
func (r *Replay) CheckInputs(changes Changes, interrupted *Command, programs Programs) error {
	unchanged := func(names []statement.Object, after uint64) bool {
		return len(names) == 0 || changes.ObjectsUnchanged(names, after)
	}
	for i := range r.steps {
		p := &r.steps[i]
		names, after, logged := r.unlockedInputs(p)
		if !logged || !unchanged(names, after) || !unchanged(p.procedures, p.position) {
			return r.blame(p, ReplayChanged)
		}
		if p.upsert != nil && !r.isolation.locksGaps() { // Run decides, when it has the table's definition
			p.upsert.tableChanged = r.isolation != readCommitted || !unchanged(p.access.Named, p.position)
		}
	}
	// The lost response may have been the error of a deadlock, which has given the transaction's locks to a rival.
	received := max(r.transcript.log.Chosen, r.transcript.log.Received)
	if interrupted != nil && r.mayWait(interrupted, programs) && !unchanged(r.lockedTables(), received) {
		return ReplayChanged
	}
	return nil
}

// unlockedInputs returns the tables that a step may have stored data from without locking them, and the log
// position of that data. The last result is false if the log cannot show a change of the inputs.
func (r *Replay) unlockedInputs(p *plannedStep) (names []statement.Object, position uint64, logged bool) {
	switch {
	case !p.stores || p.failed:
		return nil, 0, true
	case r.isolation.locksGaps(): // any earlier step may have taken the snapshot
		return p.access.Unlocked, r.steps[0].position, true
	}
	names = slices.Concat(p.access.Unlocked, p.access.NeedGaps)
	return names, p.position, !p.access.Ignores && (r.isolation == readCommitted || len(names) == 0)
}

// mayWait reports whether a command can wait for a row lock, or otherwise release the transaction's locks.
func (r *Replay) mayWait(c *Command, programs Programs) bool {
	works := func(s statement.Statement) bool { return s.Kind != statement.Commit && !s.Begins }
	switch kind := c.Analysis.Kind(); {
	case c.Code() != wire.ComQuery && c.Code() != wire.ComStmtExecute, !slices.ContainsFunc(c.Analysis.Statements, works), kind == statement.Show:
		return false
	case kind != statement.Select, r.isolation.locksReads():
		return true
	case c.classify() == classLock: // a deadlock of named locks ends only the statement
		return false
	}
	var p plannedStep
	return !c.plan(&p, programs) || p.access.Locks
}

// lockedTables includes the tables in which the steps have locked existing rows. A rival's use of a new row's key
// shows in the response.
func (r *Replay) lockedTables() (names []statement.Object) {
	for i := range r.steps {
		switch p := &r.steps[i]; {
		case p.insert != nil:
			names = append(names, p.access.NeedGaps...)
		case r.locks(p):
			names = append(names, p.access.Named...)
		}
	}
	return names
}

func (r *Replay) locks(p *plannedStep) bool { return p.access.Locks || r.isolation.locksReads() }
