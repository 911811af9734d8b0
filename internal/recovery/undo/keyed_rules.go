package undo

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
)

// rowRules decides which changes of a table with a unique key are reverted, and which conflict with
// later changes. It does no I/O: the caller supplies the current rows, and writes the edits.
type rowRules struct {
	*target
	overwrite bool
	excluded  exclusions // receives the keys of each skipped row
	// comparesReferences makes a difference in any foreign key column a conflict. Cascades can change
	// these columns without a row event.
	comparesReferences bool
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

// actions returns an undecided action for each step of a batch, and the columns whose current
// values the decisions need.
func (t *target) actions(batch []*step) (actions []action, columns []int) {
	all := t.definition.HasStoredGenerated()
	columns = t.stored(func(i int) bool {
		return all || t.searched[i] || slices.ContainsFunc(batch, func(s *step) bool { return s.changed[i] })
	})
	actions = make([]action, len(batch))
	for i, s := range batch {
		from, to := t.rowOf(s.from, columns), t.rowOf(s.to, columns)
		actions[i] = action{step: s, expected: from, restored: to, fromKey: t.keyOf(from), toKey: t.keyOf(to)}
	}
	return actions, columns
}

func (t *target) keyOf(r row) string {
	if r == nil {
		return ""
	}
	return strings.Join(r.pick(t.key), ",")
}

// decideAll decides the actions, which must be in reverse log order, and returns the edits to
// write. The map holds the current rows by key, and is updated to the state after the edits.
func (r rowRules) decideAll(actions []action, rows map[string]row) ([]edit, error) {
	var edits []edit
	for i := range actions {
		if err := r.decide(&actions[i], rows, &edits); err != nil {
			return nil, err
		}
	}
	return edits, nil
}

// decide determines whether one row change can be reverted. The map holds the table's current rows
// by key. If the change can be reverted, decide appends the inverse change to the edits, and
// applies it to the map. Otherwise decide marks the action as skipped.
func (r rowRules) decide(a *action, rows map[string]row, edits *[]edit) error {
	found, key := a.from, a.fromKey
	if rows[key] == nil {
		found, key = a.to, a.toKey
	}
	a.before = rows[key]
	a.conflict = r.conflict(a, rows)
	if reason := r.skipReason(a, key); reason != "" {
		r.skip(a, reason)
		return nil
	}
	var e edit
	switch {
	case a.before == nil && a.to == nil:
	case a.before == nil:
		if err := r.checkInsert(a.step); err != nil {
			return err
		}
		a.after = a.restored
		e = edit{after: a.to, result: a.to}
	case a.to == nil:
		e = edit{before: r.keyImage(found)}
	default:
		e = r.update(a, found)
	}
	if reason := r.dependency(a); reason != "" {
		r.skip(a, reason)
		return nil
	}
	if e.before != nil || e.after != nil {
		*edits = append(*edits, e)
	}
	delete(rows, key)
	rows[a.toKey] = a.after
	return nil
}

// conflict describes how the current row differs from the row that the logged change produced. It
// returns "" if the two rows are equal.
func (r rowRules) conflict(a *action, rows map[string]row) string {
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
		compared := changed || (r.comparesReferences && r.searched[i] && a.expected[i] != "")
		switch {
		case !compared || r.columns[i].Generated || a.before[i] == a.expected[i] || r.keepsTimestamp(a, i):
		case a.from[i].State == rowevent.Diff:
			return "column " + r.columns[i].Name + " cannot be compared: the log has only a partial JSON update"
		default:
			names = append(names, r.columns[i].Name)
		}
	}
	if names == nil {
		return ""
	}
	return changedLater(names)
}

// skipReason returns the reason to skip an action, or "" if the action can be applied. The last
// argument is the current key of the action's row.
func (r rowRules) skipReason(a *action, key string) string {
	if reason := r.excluded.reason(r.name, a.fromKey, a.toKey); reason != "" {
		return reason
	}
	if a.conflict != "" && (!r.overwrite || (a.from != nil && a.before != nil && key != a.fromKey)) {
		return a.conflict // skip the row even if overwriting was requested, because the row under the old key may be an unrelated row
	}
	for i, searched := range r.searched {
		if searched && r.columns[i].Generated && a.before != nil && a.to != nil && r.keepsLaterChanges(a) {
			return "the row has changed since, and the key column " + r.columns[i].Name + " is generated"
		}
	}
	return ""
}

func (r rowRules) skip(a *action, reason string) {
	a.conflict, a.skipped = reason, true
	r.excluded.add(reason, r.name, a.fromKey, a.toKey)
	r.blockChildren(a)
}

// keepsTimestamp reports whether column i is an ON UPDATE CURRENT_TIMESTAMP column that the undo
// must leave at its current value. For example, the UPDATE that is being reverted changed a price,
// which also set the timestamp. A later UPDATE of another column set the timestamp again. The undo
// then reverts only the price, and reports no conflict.
//
// The result is false if the reverted UPDATE changed only such timestamps and generated columns.
// That UPDATE must have assigned the timestamp explicitly.
func (r rowRules) keepsTimestamp(a *action, i int) bool {
	if !r.columns[i].OnUpdate || a.from == nil || a.to == nil || a.before[i] == a.expected[i] {
		return false
	}
	for other, changed := range a.changed {
		if changed && !r.columns[other].OnUpdate && !r.columns[other].Generated {
			return true
		}
	}
	return false
}

// reverts reports whether the action, which must be an update, restores the old value of column i.
func (r rowRules) reverts(a *action, i int) bool {
	return a.changed[i] && (a.conflict != "" || !r.keepsTimestamp(a, i))
}

// keepsLaterChanges reports whether the row will still differ from its logged before-image after
// the undo. This happens if a later transaction has changed columns that the undo does not write.
func (r rowRules) keepsLaterChanges(a *action) bool {
	for i := range r.columns {
		if !r.columns[i].Generated && !r.reverts(a, i) && a.before[i] != a.restored[i] {
			return true
		}
	}
	return false
}

// update returns the row update that sets the changed columns back to their old values. It also
// stores the resulting row in a.after. The last argument is a row image that has the row's current
// key.
func (r rowRules) update(a *action, found rowevent.Image) edit {
	e := edit{before: r.keyImage(found), after: r.keyImage(a.to)}
	if !r.keepsLaterChanges(a) {
		e.result = a.to
	}
	a.after = slices.Clone(a.before)
	for i := range r.columns {
		if r.reverts(a, i) {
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
