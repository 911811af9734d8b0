package undo

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	// maxPasses limits how often a partial undo repeats its writes because of further conflicts.
	// Each level of foreign keys can take two passes.
	maxPasses = 64
	// maxDeadlocks limits how often an undo starts over as the victim of a deadlock. InnoDB rolls
	// back the smaller transaction, so an undo normally loses only while it has done little.
	maxDeadlocks = 20
)

// revert reverts all changes and leaves the transaction open.
func (u *undo) revert(ctx context.Context) (api.UndoResult, error) {
	for deadlocks := 0; ; deadlocks++ {
		res, err := u.revertInTransaction(ctx)
		if !wire.HasCode(err, wire.CodeDeadlock) || deadlocks == maxDeadlocks {
			return res, err
		}
	}
}

// revertInTransaction starts a transaction, and reverts all changes in it. That normally takes one
// pass. Between passes, it rolls back to a savepoint, which keeps the row locks. Other sessions
// therefore cannot cause further conflicts in the rows that the first pass has examined.
func (u *undo) revertInTransaction(ctx context.Context) (api.UndoResult, error) {
	if err := u.begin(ctx); err != nil {
		return api.UndoResult{}, err
	}
	conflicted := false
	for range maxPasses {
		p := &pass{undo: u, conflicted: conflicted, reverted: stack{spool: u.log.spool}}
		p.report.listAll = u.partial
		if again, err := p.attempt(ctx); err != nil || !again {
			return p.report.result(), err
		}
		conflicted = p.conflicted
		if err := table.Exec(ctx, u.conn, "ROLLBACK TO pass"); err != nil {
			return api.UndoResult{}, err
		}
	}
	return api.UndoResult{}, refuse("resolve the conflicts first", "a partial undo is not possible: skipping rows keeps causing further conflicts")
}

// attempt runs the pass, and reports whether it must be repeated.
func (p *pass) attempt(ctx context.Context) (again bool, err error) {
	if err := p.revertAll(ctx); err != nil {
		return false, err
	}
	o, err := p.outcome()
	if v := o.verdict(p.partial); err != nil || v != accept {
		return v == repeat, err
	}
	if p.partial {
		return p.blockViolations(ctx)
	}
	return false, checkForeignKeys(ctx, p.conn, p.foreignKeys)
}

// begin starts the transaction, and blocks DDL on the target tables.
func (u *undo) begin(ctx context.Context) error {
	if err := table.Exec(ctx, u.conn, "ROLLBACK", "SET autocommit = 0", "START TRANSACTION"); err != nil {
		return err
	}
	if err := u.lockTables(ctx, "FOR UPDATE"); err != nil {
		return err
	}
	if err := u.log.read(ctx, u.log); err != nil { // read the newest log entries, to find DDL that ran before the tables were locked
		return err
	}
	// InnoDB has joined the transaction by now. Otherwise a rollback to the savepoint would release
	// all of its locks.
	return table.Exec(ctx, u.conn, "SAVEPOINT pass")
}

// outcome summarizes a pass.
type outcome struct {
	conflicts bool
	// outdated is set if the pass has reverted a change that has turned out to conflict. For example,
	// changes are reverted from last to first, so an earlier change of a row can conflict after a later
	// one is written.
	outdated bool
	// markedComplete is set if the last marker that the pass has written calls the undo complete.
	markedComplete bool
}

// verdict is what happens to the writes of a pass.
type verdict int

const (
	accept verdict = iota // they can be committed
	reject                // they are rolled back, and the conflicts are reported
	repeat                // they are rolled back and repeated without the conflicting rows
)

func (o outcome) verdict(partial bool) verdict {
	switch {
	case o.conflicts && !partial:
		return reject
	case o.outdated, o.conflicts && o.markedComplete:
		return repeat
	}
	return accept
}
