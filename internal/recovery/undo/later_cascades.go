package undo

import (
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/sql/schema"
)

// A cascade from a more distant table can change the parents of the selected rows. The log then
// shows that this is possible, but not which rows are affected.

// watchAncestors finds the tables whose changes can cascade to a parent table of the targets.
func (l *laterChanges) watchAncestors(keys []schema.ForeignKey) {
	l.keys = keys
	queue := slices.Collect(maps.Keys(l.children))
	for n := 0; n < len(queue); n++ {
		for _, k := range keys {
			if k.Child == queue[n] && k.Acts() {
				l.ancestors[k.Parent] = &parentChange{table: k.Parent}
				queue = appendNew(queue, k.Parent)
			}
		}
	}
}

// followCascades records the unlogged changes that a later change may have caused.
func (l *laterChanges) followCascades(change parentChange) {
	for _, effect := range findCascades(l.keys, []parentChange{change}).effects {
		for _, child := range l.children[effect.table] {
			l.unknownParentRows(child, effect)
		}
	}
}

// unknownParentRows records a change of parent rows whose keys are not in the log.
func (l *laterChanges) unknownParentRows(child *reference, change parentChange) {
	child.parentsDeleted = child.parentsDeleted || change.deleted
	if child.doubt == "" && change.updatesAny(child.other().names) {
		child.doubt = "the log cannot tell whether " + l.current.String() + " has changed the key of its parent row in " + change.table.String()
		child.doubtsAll = child.constraint.cascades && !l.merge
		l.newDoubts = true
	}
}
