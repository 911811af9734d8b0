package undo

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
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

// action is a step (the inverse of one row change), together with the decision to apply or skip it.
type action struct {
	*step
	expected, restored row    // the row images step.from and step.to, converted for comparison
	fromKey, toKey     string // the keys of step.from and step.to; "" for a nil image

	conflict      string
	skipped       bool
	before, after row // the stored row before and after the action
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
		k.skip(&actions[0], reason)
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
	all := k.definition.HasStoredGenerated()
	columns := k.stored(func(i int) bool {
		return all || k.searched[i] || slices.ContainsFunc(batch, func(s *step) bool { return s.changed[i] })
	})
	actions := make([]action, len(batch))
	for i, s := range batch {
		from, to := k.rowOf(s.from, columns), k.rowOf(s.to, columns)
		actions[i] = action{step: s, expected: from, restored: to, fromKey: k.keyOf(from), toKey: k.keyOf(to)}
	}
	rows, err := k.lockRows(ctx, actions, columns)
	var edits []edit
	for i := 0; i < len(actions) && err == nil; i++ {
		err = k.decide(&actions[i], rows, &edits)
	}
	return actions, edits, err
}

func (k keyed) keyOf(r row) string {
	if r == nil {
		return ""
	}
	return strings.Join(r.pick(k.key), ",")
}

// lockRows returns the stored rows that have one of the actions' keys.
func (k keyed) lockRows(ctx context.Context, actions []action, columns []int) (map[string]row, error) {
	rows := map[string]row{"": nil}
	var names, keys []string
	for _, i := range k.key {
		names = append(names, k.columns[i].Name)
	}
	for i := range actions {
		for _, key := range []string{actions[i].fromKey, actions[i].toKey} {
			if _, seen := rows[key]; !seen {
				rows[key], keys = nil, append(keys, key)
			}
		}
	}
	filter := table.Filter{Where: matching(names, keys) + " FOR UPDATE", Index: k.keyName}
	if err := k.read(ctx, k.conn, columns, filter, func(r row) { rows[k.keyOf(r)] = r }); err != nil {
		return nil, fmt.Errorf("lock rows of %v: %w", k.name, err)
	}
	return rows, nil
}

// decide determines whether one row change can be reverted. The map holds the table's current rows
// by key. If the change can be reverted, decide appends the inverse change to the edits, and
// applies it to the map. Otherwise decide marks the action as skipped.
func (k keyed) decide(a *action, rows map[string]row, edits *[]edit) error {
	found, key := a.from, a.fromKey
	if rows[key] == nil {
		found, key = a.to, a.toKey
	}
	a.before = rows[key]
	a.conflict = k.conflict(a, rows)
	if reason := k.skipReason(a, key); reason != "" {
		k.skip(a, reason)
		return nil
	}
	switch {
	case a.before == nil && a.to == nil:
	case a.before == nil:
		if err := k.checkInsert(a.step); err != nil {
			return err
		}
		a.after = a.restored
		*edits = append(*edits, edit{after: a.to, result: a.to})
	case a.to == nil:
		*edits = append(*edits, edit{before: k.keyImage(found)})
	default:
		*edits = append(*edits, k.update(a, found))
	}
	delete(rows, key)
	rows[a.toKey] = a.after
	return nil
}

// conflict describes how the current row differs from the row that the logged change produced. It
// returns "" if the two rows are equal.
func (k keyed) conflict(a *action, rows map[string]row) string {
	switch {
	case a.superseded && a.before != nil:
		return ""
	case a.from != nil && rows[a.fromKey] == nil:
		return "the row was deleted or has another key"
	case a.toKey != a.fromKey && rows[a.toKey] != nil:
		return "another row has this key"
	case a.from == nil:
		return ""
	}
	var names []string
	for i, changed := range a.changed {
		switch {
		case !changed || k.columns[i].Generated || a.before[i] == a.expected[i] || k.keepsTimestamp(a, i):
		case a.from[i].State == rowevent.Diff:
			return "column " + k.columns[i].Name + " cannot be compared: the log has only a partial JSON update"
		default:
			names = append(names, k.columns[i].Name)
		}
	}
	if names == nil {
		return ""
	}
	return "the row was changed later, in column " + strings.Join(names, ", column ")
}

// skipReason returns the reason to skip an action, or "" if the action can be applied. The last
// argument is the current key of the action's row.
func (k keyed) skipReason(a *action, key string) string {
	if reason := k.excluded.reason(k.name, a.fromKey, a.toKey); reason != "" {
		return reason
	}
	if a.conflict != "" && (!k.overwrite || (a.from != nil && a.before != nil && key != a.fromKey)) {
		return a.conflict // skip the row even if overwriting was requested, because the row under the old key may be an unrelated row
	}
	for i, searched := range k.searched {
		if searched && k.columns[i].Generated && a.before != nil && a.to != nil && k.keepsLaterChanges(a) {
			return "the row has changed since, and the key column " + k.columns[i].Name + " is generated"
		}
	}
	return ""
}

func (k keyed) skip(a *action, reason string) {
	a.conflict, a.skipped = reason, true
	k.conflicted = true
	k.excluded.add(reason, k.name, a.fromKey, a.toKey)
}

// keepsTimestamp reports whether column i is an ON UPDATE CURRENT_TIMESTAMP column that the undo
// must leave at its current value. For example, the UPDATE that is being reverted changed a price,
// which also set the timestamp. A later UPDATE of another column set the timestamp again. The undo
// then reverts only the price, and reports no conflict.
//
// The result is false if the reverted UPDATE changed only such timestamps and generated columns.
// That UPDATE must have assigned the timestamp explicitly.
func (k keyed) keepsTimestamp(a *action, i int) bool {
	if !k.columns[i].OnUpdate || a.from == nil || a.to == nil || a.before[i] == a.expected[i] {
		return false
	}
	for other, changed := range a.changed {
		if changed && !k.columns[other].OnUpdate && !k.columns[other].Generated {
			return true
		}
	}
	return false
}

// reverts reports whether the action, which must be an update, restores the old value of column i.
func (k keyed) reverts(a *action, i int) bool {
	return a.changed[i] && (a.conflict != "" || !k.keepsTimestamp(a, i))
}

// keepsLaterChanges reports whether the row will still differ from its logged before-image after
// the undo. This happens if a later transaction has changed columns that the undo does not write.
func (k keyed) keepsLaterChanges(a *action) bool {
	for i := range k.columns {
		if !k.columns[i].Generated && !k.reverts(a, i) && a.before[i] != a.restored[i] {
			return true
		}
	}
	return false
}

// update returns the row update that sets the changed columns back to their old values. It also
// stores the resulting row in a.after. The last argument is a row image that has the row's current
// key.
func (k keyed) update(a *action, found rowevent.Image) edit {
	e := edit{before: k.keyImage(found), after: k.keyImage(a.to)}
	if !k.keepsLaterChanges(a) {
		e.result = a.to
	}
	a.after = slices.Clone(a.before)
	for i := range k.columns {
		if k.reverts(a, i) {
			e.after[i], a.after[i] = a.to[i], a.restored[i]
		}
	}
	return e
}

func (t *target) keyImage(full rowevent.Image) rowevent.Image {
	image := t.blank(full)
	for _, i := range t.key {
		image[i] = full[i]
	}
	return image
}
