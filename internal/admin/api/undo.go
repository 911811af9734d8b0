package api

import (
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// UndoRequest selects the transactions to revert.
type UndoRequest struct {
	// GTIDs is a GTID set in MySQL's notation.
	GTIDs string `json:"gtids"`
	// Commit applies the undo. If Commit is false, the result is only a preview. If rows conflict
	// and Partial is not set, applying the undo fails with the error undo_conflict.
	Commit bool `json:"commit,omitempty"`
	// Overwrite restores the old values even in rows that later transactions have changed.
	Overwrite bool `json:"overwrite,omitempty"`
	// Partial makes the undo skip conflicting rows, and revert the remaining rows.
	Partial bool `json:"partial,omitempty"`
	// Merge also reverts rows in which later transactions have changed only other columns.
	Merge bool `json:"merge,omitempty"`
	// WithoutCascades accepts that the undo does not revert the changes that ON DELETE actions of
	// foreign keys have made, if the server has not logged them.
	WithoutCascades bool `json:"without_cascades,omitempty"`
	// By identifies the caller for the action log.
	By string `json:"by,omitempty"`
}

// UndoResult describes an undo or its preview.
type UndoResult struct {
	Committed bool `json:"committed"`
	// Rows is the number of row changes that are reverted. Changed is the number of conflicts: row
	// changes whose row a later transaction has modified again.
	Rows    int `json:"rows"`
	Changed int `json:"changed"`
	// AlreadyReverted is the set of selected transactions that an earlier undo has reverted.
	AlreadyReverted string `json:"already_reverted,omitempty"`
	// Recomputed lists the tables whose stored generated columns may not get their original values
	// back. That happens only with UndoRequest.Overwrite.
	Recomputed []string `json:"recomputed,omitempty"`
	// Omitted lists the tables that foreign keys may have changed without logging the changes, which
	// are therefore not reverted. OmittedHint says how to restore them. Both are set only with
	// UndoRequest.WithoutCascades.
	Omitted     []string `json:"omitted,omitempty"`
	OmittedHint string   `json:"omitted_hint,omitempty"`
	// Steps is a sample of the row changes: the first few that conflict, followed by the first few
	// that are reverted.
	Steps []UndoStep `json:"steps"`
	// MoreSkipped lists the conflicts of a partial undo that are not in Steps, up to 2 MiB.
	MoreSkipped []UndoSkipped `json:"more_skipped,omitempty"`
}

// UndoSkipped lists rows of a table that an undo skips for the same reason.
type UndoSkipped struct {
	Table  string `json:"table"`
	Reason string `json:"reason"`
	// Columns are the columns of the table's key, or all columns if it has none.
	Columns []string `json:"columns"`
	// Rows has the values of these columns for each skipped row change. A value is nil for NULL.
	Rows [][]*string `json:"rows"`
}

// UndoStep is the inverse of one row change.
type UndoStep struct {
	// Change is the change that reverts the row. Its Before field is the row as the undone
	// transaction left it, and its After field is the original row.
	Change LogChange `json:"change"`
	// Key is the list of columns that identify the row, if the table has a key.
	Key  []string `json:"key,omitempty"`
	Done bool     `json:"done"`
	// Changed describes the conflict, if there is one.
	Changed string `json:"changed,omitempty"`
}

// UndoConflictHint lists the ways to resolve a conflict.
const UndoConflictHint = "add the later transactions to the undo, discard their changes with --overwrite, or skip these rows with --partial; " +
	"--merge keeps later changes of other columns"

func (r *UndoRequest) check() error {
	if set, err := gtid.ParseSet(r.GTIDs); err != nil || set.Empty() {
		return badGTIDs(r.GTIDs)
	}
	return checkBy(r.By)
}

func (r *UndoRequest) logAttrs() []any {
	return []any{telemetry.KeyGTIDs, r.GTIDs, telemetry.KeyUser, r.By, telemetry.KeyAction, r.action()}
}

func (r *UndoRequest) action() string {
	switch {
	case !r.Commit:
		return "show"
	case r.Overwrite:
		return "overwrite"
	case r.Partial:
		return "partial"
	}
	return "commit"
}
