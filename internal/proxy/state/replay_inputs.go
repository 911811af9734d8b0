package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A write stores the same rows again only if its inputs are the same. Locks guarantee that for most of them. For the
// others, the replicated log must show that their rows have not changed.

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

// Changes is the log's record of changed rows and routines.
type Changes interface {
	// FirstChanged returns the index of a read whose rows may have changed since, or -1.
	FirstChanged(reads []statement.PastRead) int
	// Since returns a function that reports whether reads can show a change between a log position and this call. It
	// returns nil if there is none.
	Since(after uint64) func(*statement.SnapshotReads) bool
}

// CheckInputs returns ReplayChanged unless each write would store the same rows again. The record of changes must
// cover the old master's whole epoch. The interrupted command can be nil.
func (r *Replay) CheckInputs(changes Changes, interrupted *Command, programs Programs) error {
	var inputs pastReads
	for i := range r.steps {
		p := &r.steps[i]
		rows, after, logged := r.unlockedInputs(p)
		if !logged {
			return r.blame(p, ReplayChanged)
		}
		inputs.add(p, after, rows...)
		inputs.add(p, p.position, p.procedures...)
		if p.upsert != nil && !r.isolation.locksGaps() { // Run decides, when it has the table's definition
			p.upsert.tableChanged = r.isolation != readCommitted || !unchanged(changes, p.access.Named, p.position)
		}
	}
	if p := inputs.firstChanged(changes); p != nil {
		return r.blame(p, ReplayChanged)
	}
	// The lost response may have been the error of a deadlock, which has given the transaction's locks to a rival.
	received := max(r.transcript.log.Chosen, r.transcript.log.Received)
	if interrupted != nil && r.mayWait(interrupted, programs) && !unchanged(changes, r.lockedTables(), received) {
		return ReplayChanged
	}
	return nil
}

// pastReads collects reads of several steps, so that the log is searched only once.
type pastReads struct {
	reads []statement.PastRead
	steps []*plannedStep // for each read
}

func (all *pastReads) add(p *plannedStep, after uint64, rows ...statement.Rows) {
	for _, r := range rows {
		all.reads = append(all.reads, statement.PastRead{Rows: r, After: after})
		all.steps = append(all.steps, p)
	}
}

// firstChanged returns a step whose rows may have changed, or nil.
func (all *pastReads) firstChanged(changes Changes) *plannedStep {
	if i := changes.FirstChanged(all.reads); i >= 0 {
		return all.steps[i]
	}
	return nil
}

// unchanged reports whether no row of the tables has changed after a log position.
func unchanged(changes Changes, tables []statement.Rows, after uint64) bool {
	reads := make([]statement.PastRead, len(tables))
	for i, t := range tables {
		reads[i] = statement.PastRead{Rows: statement.Rows{Object: t.Object}, After: after}
	}
	return changes.FirstChanged(reads) < 0
}

// unlockedInputs returns the rows that a step may have stored data from without locking them, and
// the log position of that data. The last result is false if the log cannot show a change of the
// inputs.
func (r *Replay) unlockedInputs(p *plannedStep) (rows []statement.Rows, position uint64, logged bool) {
	if !p.stores || p.failed {
		return nil, 0, true
	}
	rows = p.access.Unlocked
	if !r.isolation.locksGaps() {
		rows = slices.Concat(rows, p.access.NeedGaps)
	}
	position, logged = r.inputPosition(p)
	return rows, position, (logged || len(rows) == 0) && (r.isolation.locksGaps() || !p.access.Ignores)
}

// inputPosition returns the log position up to which a step has certainly seen all transactions.
// The second result is false if it may also have seen changes that the log does not have.
func (r *Replay) inputPosition(p *plannedStep) (position uint64, logged bool) {
	if r.isolation.locksGaps() { // any earlier step may have taken the snapshot
		return r.steps[0].position, true
	}
	return p.position, r.isolation == readCommitted
}

// checkLimit treats the rows of a write with LIMIT as unlocked inputs. That is not necessary if the
// write selects its row by a unique key, because its LIMIT then has no choice.
func (r *Replay) checkLimit(p *plannedStep, read func(statement.Table) (sqltext.Tokens, error), temporary temporaryDefinitions) error {
	if len(p.access.Limited) == 0 || p.failed || temporary[p.changed] != nil {
		return nil
	}
	if where := p.access.Limited[0].Where; where != nil {
		if definition, err := read(p.changed); err != nil || statement.SelectsOneRow(definition, where) {
			return err
		}
	}
	position, logged := r.inputPosition(p)
	if !logged {
		return ReplayChanged
	}
	r.unverified.add(p, position, p.access.Limited...)
	return nil
}

// checkLog is called after the steps have run, for the reads that only the definitions of their
// tables have revealed.
func (r *Replay) checkLog(claim Claim) error {
	if len(r.unverified.reads) == 0 {
		return nil
	}
	if err := claim.CatchUp(); err != nil { // the recovery phase does not hold back the server's own events
		return ReplayLate
	}
	if p := r.unverified.firstChanged(claim.Changes); p != nil {
		return r.blame(p, ReplayChanged)
	}
	return nil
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
func (r *Replay) lockedTables() (tables []statement.Rows) {
	for i := range r.steps {
		switch p := &r.steps[i]; {
		case p.insert != nil:
			tables = append(tables, p.access.NeedGaps...)
		case r.locks(p):
			tables = append(tables, p.access.Named...)
		}
	}
	return tables
}

func (r *Replay) locks(p *plannedStep) bool { return p.access.Locks || r.isolation.locksReads() }
