package undo

import (
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Limits of a batch for a table with a key.
const (
	keyedRows  = 250
	keyedBytes = 2 << 20
)

// keyed reverts the changes of a table with a unique key. For each batch, it locks and reads the
// affected rows, checks each change against an in-memory copy of those rows, and writes the result
// with one statement.
type keyed struct {
	*pass
	*target
}

func (k keyed) revert(ctx context.Context) error {
	var batch []*step
	var deleted deletions
	size := 0
	err := k.changes.each(func(record []byte) (err error) {
		if len(batch) == keyedRows || size+len(record) > min(keyedBytes, k.maxEvents/2) {
			if err := k.revertBatch(ctx, batch); err != nil {
				return err
			}
			batch, size = nil, 0
		}
		s, err := k.step(record)
		if err == nil && len(k.references) > 0 {
			deleted.mark(s, k.key)
		}
		batch, size = append(batch, s), size+len(record)
		return err
	})
	if err != nil {
		return err
	}
	return k.revertBatch(ctx, batch)
}

func (k keyed) revertBatch(ctx context.Context, batch []*step) error {
	if len(batch) == 0 {
		return nil
	}
	actions, edits, err := k.plan(ctx, batch)
	if err == nil {
		err = k.write(ctx, k.target, edits)
	}
	reason := violation(err)
	switch {
	case reason != "" && len(batch) > 1: // a row violates a constraint, and nothing was written; bisect the batch to find that row
		if err := k.revertBatch(ctx, batch[:len(batch)/2]); err != nil {
			return err
		}
		return k.revertBatch(ctx, batch[len(batch)/2:])
	case reason != "":
		k.violations++
		k.conflicted = true
		k.rules().skip(&actions[0], reason)
	case err != nil:
		return err
	}
	for i := range actions {
		if err := k.recordAction(k.target, &actions[i]); err != nil {
			return err
		}
	}
	return nil
}

// plan decides whether to apply or skip each step of a batch, and returns the resulting edits.
func (k keyed) plan(ctx context.Context, batch []*step) ([]action, []edit, error) {
	actions, columns := k.actions(batch)
	rows, err := k.lockRows(ctx, actions, columns)
	if err == nil {
		err = k.later.catchUp(ctx)
	}
	if err != nil {
		return actions, nil, err
	}
	edits, err := k.rules().decideAll(actions, rows)
	k.conflicted = k.conflicted || slices.ContainsFunc(actions, func(a action) bool { return a.skipped })
	return actions, edits, err
}

func (k keyed) rules() rowRules {
	return rowRules{target: k.target, overwrite: k.overwrite, excluded: k.excluded, comparesReferences: !k.overwrite && !k.merge && !k.withoutCascades}
}

// lockRows returns the stored rows that have one of the actions' keys.
func (k keyed) lockRows(ctx context.Context, actions []action, columns []int) (map[string]row, error) {
	rows := map[string]row{"": nil}
	var keys []string
	for i := range actions {
		for _, key := range []string{actions[i].fromKey, actions[i].toKey} {
			if _, seen := rows[key]; !seen {
				rows[key], keys = nil, append(keys, key)
			}
		}
	}
	filter := table.Filter{Where: matching(k.identityNames, keys) + " FOR UPDATE", Index: k.keyName}
	if err := k.read(ctx, k.conn, columns, filter, func(r row) { rows[k.keyOf(r)] = r }); err != nil {
		return nil, fmt.Errorf("lock rows of %v: %w", k.name, err)
	}
	return rows, nil
}
