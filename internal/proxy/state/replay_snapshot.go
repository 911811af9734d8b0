package state

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// No server can take a snapshot in the past, so a replay moves that of a REPEATABLE READ
// transaction. Equal responses show that the move has not affected the earlier reads, but say
// nothing about later ones. For example, a report reads the accounts, a payment commits, the master
// changes, and the report then sums the payments. So the transaction keeps the list of the tables
// that have changed between its two snapshots, and is lost at a statement that may read a changed
// row.

// movedSnapshot stands for the commits that a replayed transaction's snapshot has gained.
type movedSnapshot struct {
	showsIn func(*statement.SnapshotReads) bool // see Changes.Since
	level   isolation
}

// usesSnapshot removes the reads that do not use the transaction's snapshot at this level, and
// reports whether any remain. Under SERIALIZABLE, all reads lock except those of the dictionary.
func (i isolation) usesSnapshot(reads *statement.SnapshotReads) bool {
	if i == serializable {
		reads.Tables = nil
	}
	return i != readCommitted && i != readUncommitted && reads.Any()
}

// noteSnapshot is called after the steps have run. The transaction's next statement takes a
// snapshot if no step has, as it would have on the old master.
func (r *Replay) noteSnapshot(claim Claim) error {
	first := slices.IndexFunc(r.steps, func(p plannedStep) bool { return r.isolation.usesSnapshot(&p.snapshot) })
	if first < 0 {
		return nil
	}
	if err := claim.CatchUp(); err != nil { // the recovery phase does not hold back the server's own events
		return ReplayLate
	}
	if showsIn := claim.Changes.Since(r.steps[first].position); showsIn != nil {
		r.session.tx.moved = &movedSnapshot{showsIn, r.isolation}
	}
	return nil
}

// HasMovedSnapshot reports whether ReadsLaterCommit can be true.
func (s *Session) HasMovedSnapshot() bool { return s.tx.moved != nil }

// ReadsLaterCommit reports whether the command may see a commit that followed the first read of
// its replayed transaction. It must then get the error RolledBack. It can wait for the catalog.
func (c *Command) ReadsLaterCommit(programs Programs) bool {
	moved := c.session.tx.moved
	if code := c.Code(); moved == nil || (code != wire.ComQuery && code != wire.ComStmtExecute) || len(c.Analysis.Statements) == 0 {
		return false
	}
	reads, known := c.snapshotReads(programs)
	return !known || (moved.level.usesSnapshot(&reads) && moved.showsIn(&reads))
}

// snapshotReads combines the command's statements, up to the end of the open transaction, with
// the programs that they may use. The second result is false if it may run an unknown text.
func (c *Command) snapshotReads(programs Programs) (reads statement.SnapshotReads, known bool) {
	statements, text, mode := c.executedStatements()
	script := rewrite.ScriptOf(text, mode)
	if len(script.Statements) != len(statements) {
		return reads, false
	}
	usesPrograms := false
	bindings, schemas := c.bindings(), c.Schemas()
	if p := c.prepared; p != nil && p.settings != nil { // it keeps the default schema of its preparation
		schemas = []string{p.settings.schema}
	}
	for i := range statements {
		st, outline := &statements[i], syntax.Of(&script.Statements[i])
		if st.Kind == statement.Commit || st.Kind == statement.Rollback || st.Begins {
			break
		}
		if st.Kind == statement.Execute || st.Kind == statement.Compound {
			return reads, false
		}
		own := statement.SnapshotReadsOf(outline, bindings)
		for _, schema := range schemas {
			reads.Add(&own, schema)
		}
		use := st.TransactionUse(outline.Tokens, statement.NeedsMaster, true) // as if each function were a stored one
		usesPrograms = usesPrograms || (use != statement.UsesSession && use != statement.ChecksSession) || st.Lock != nil
	}
	if !usesPrograms {
		return reads, true
	}
	indirect := c.AwaitIndirect(programs) // a view or a function can be newer than the replay
	inputs, _ := c.inputs(programs)
	addSnapshotReads(&reads, usedInputs(inputs, c.runsPrograms()))
	return reads, indirect&statement.RunsDynamicSQL == 0
}

// addSnapshotReads adds the reads of stored programs.
func addSnapshotReads(reads *statement.SnapshotReads, inputs []*statement.Inputs) {
	for _, in := range inputs {
		if in.Stored {
			reads.Add(&in.Access.Snapshot, in.Schema)
			reads.AnySchema = reads.AnySchema || in.Schema == ""
		}
	}
}
