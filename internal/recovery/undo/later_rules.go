package undo

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
)

// keyedRow excludes the selected rows that a later change concerns. The strings are the row's keys
// before and after that change.
func (l *laterChanges) keyedRow(t *target, c *rowevent.RawChange, before, after string) {
	exclude := func(key, reason string) {
		if l.excluded.reason(t.name, key) == "" && l.watched.has(rowHash(t.name, key), l.transaction) {
			l.excluded.add(reason, t.name, key)
		}
	}
	if before != after {
		exclude(before, "the row was deleted or got another key later")
		exclude(after, "another row got this key later")
		return
	}
	if !l.watched.has(rowHash(t.name, before), l.transaction) {
		return
	}
	var names []string
	for n, cell := range c.After {
		if cell.State == rowevent.Absent || cell.Equal(c.Before[n]) || isEmptyDiff(cell) {
			continue
		}
		name := c.Table.Columns[n].Name
		if i := t.index(name); (i < 0 || !t.columns[i].Virtual) && l.overlaps(t, before, i) {
			names = append(names, name)
		}
	}
	if names != nil {
		exclude(before, changedLater(names))
	}
}

// overlaps reports whether a later update of column i conflicts with the selected changes of a row.
func (l *laterChanges) overlaps(t *target, key string, i int) bool {
	return !l.merge || l.watched.has(cellHash(t, key, wholeRow), l.transaction) || l.watched.has(cellHash(t, key, i), l.transaction)
}

func changedLater(columns []string) string {
	return "the row was changed later, in column " + strings.Join(columns, ", column ")
}

// keylessRow updates target.laterCopies.
func (l *laterChanges) keylessRow(t *target, before, after row) {
	if slices.Equal(before, after) {
		return
	}
	if h := before.hash(); t.laterCopies[h] > 0 {
		t.laterCopies[h]--
	}
	if after != nil && l.watched.has(t.identityHash(after), l.transaction) {
		t.laterCopies[after.hash()]++
	}
}

// parentRow records that a later change has removed a parent key to which selected rows refer. If
// the key exists again, it may belong to an unrelated row.
func (l *laterChanges) parentRow(child *reference, c *rowevent.RawChange) {
	if c.Before == nil && !child.parentsDeleted {
		return
	}
	k := child.constraint
	before, after, known := child.target.project(c, child.columns, k.parent.names)
	if !known {
		change := parentChange{table: k.parent.table}
		change.add(c)
		l.unknownParentRows(child, change)
		return
	}
	removed, added := child.tuple(before), child.tuple(after)
	if removed == added {
		return
	}
	if child.parentsDeleted { // a key can be added only if it was missing
		l.blockParentKey(child, added)
	}
	if l.blockParentKey(child, removed) && c.UnloggedCascades && k.cascades && !l.merge && !child.cascaded[removed] {
		child.cascaded[removed] = true
		l.newDoubts = true
	}
}

// blockParentKey reports whether selected rows refer to a key, and keeps them from returning to it.
func (l *laterChanges) blockParentKey(child *reference, tuple string) bool {
	if tuple == "" || !l.watched.has(child.hash(tuple), l.transaction) {
		return false
	}
	child.block(tuple, "its parent row in "+child.other().table.String()+" was deleted or got another key later")
	return true
}

// project returns the values that the named columns have before and after a logged change, as
// values of the given columns of t. It reports false if the log lacks one, or if it does not fit.
func (t *target) project(c *rowevent.RawChange, columns []int, names []string) (before, after row, known bool) {
	images := [2]rowevent.Image{t.blank(c.Before), t.blank(c.After)}
	for n, i := range columns {
		at := slices.IndexFunc(c.Table.Columns, func(logged rowevent.Column) bool { return strings.EqualFold(logged.Name, names[n]) })
		if at < 0 {
			return nil, nil, false
		}
		var cell rowevent.Cell
		for side, logged := range [2]rowevent.Image{c.Before, c.After} {
			if logged == nil {
				continue
			}
			if logged[at].State != rowevent.Absent && !isEmptyDiff(logged[at]) { // otherwise an update has kept the value
				cell = logged[at]
			}
			converted, err := t.encoding.Columns[i].Convert(&c.Table.Columns[at], cell, t.charsets)
			if (err != nil && cell.State != rowevent.Null) || cell.State == rowevent.Absent || cell.State == rowevent.Diff {
				return nil, nil, false
			}
			images[side][i] = converted
		}
	}
	return t.rowOf(images[0], columns), t.rowOf(images[1], columns), true
}
