package undo

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// laterChanges finds the changes that other transactions have made to rows after a selected
// transaction. Comparing values cannot replace it, because a row can return to an earlier value.
type laterChanges struct {
	logCursor
	selection
	merge    bool // see api.UndoRequest
	targets  map[table.Name]*target
	children map[table.Name][]*reference // the foreign keys of the targets, by parent table
	watched  watchList
	excluded exclusions // receives the changed rows of tables with a key

	keys      []schema.ForeignKey
	ancestors map[table.Name]*parentChange // the later changes with unlogged cascades; see watchAncestors
	newDoubts bool                         // the latest catchUp has found that more rows may have changed

	last          gtid.GTID // the latest selected transaction
	transaction   uint32    // its number; see step.transaction
	sinceSelected gtid.Set  // the transactions after it
}

// watchLaterChanges reads the later changes that the log has so far. It does so before any row is
// locked, so that little remains to be read afterward.
func (u *undo) watchLaterChanges(ctx context.Context, s selection) (err error) {
	if u.overwrite || len(u.log.targets) == 0 {
		return nil
	}
	if u.later, err = newLaterChanges(s, u.log.targets, u.excluded, u.merge); err != nil {
		return err
	}
	u.later.watchAncestors(u.allKeys)
	if u.later.reader, err = u.openLog(s.pending); err != nil {
		return err
	}
	if err := u.later.catchUp(ctx); err != nil {
		return err
	}
	return u.later.require(s.pending)
}

func newLaterChanges(s selection, targets []*target, excluded exclusions, merge bool) (*laterChanges, error) {
	l := &laterChanges{selection: s, merge: merge, excluded: excluded, targets: map[table.Name]*target{}, children: map[table.Name][]*reference{}}
	l.ancestors = map[table.Name]*parentChange{}
	l.filter = func(t *rowevent.Table) bool {
		name := table.Name{Schema: t.Schema, Name: t.Name}
		return l.targets[name] != nil || l.children[name] != nil || l.ancestors[name] != nil
	}
	for _, t := range targets {
		l.targets[t.name] = t
		for _, r := range t.references {
			if !r.isParent() {
				parent := r.other().table
				l.children[parent] = append(l.children[parent], r)
			}
		}
		if err := l.watched.addTable(t, merge); err != nil {
			return nil, err
		}
	}
	l.watched.sort()
	return l, nil
}

// catchUp reads to the end of the log. A transaction is in the log before it releases its locks, so
// all changes of the rows that the undo has locked are then known. It does nothing if l is nil.
func (l *laterChanges) catchUp(ctx context.Context) error {
	if l == nil {
		return nil
	}
	l.newDoubts = false
	err := l.read(ctx, l)
	if errors.Is(err, rowevent.ErrTooLarge) {
		return l.cannotTell(rowevent.ErrTooLarge.Error())
	}
	return err
}

func (l *laterChanges) cannotTell(reason string) error {
	return refuse("--overwrite reverts the rows regardless of later changes",
		"the log cannot tell whether the later transaction %s has changed the same rows: %s", l.current, reason)
}

// Begin implements rowevent.Handler. It skips a transaction that was rolled back or reverted. It
// also skips the undo that reverted it, unless a selected transaction lies between the two.
func (l *laterChanges) Begin(time.Time) bool {
	if l.pending.Contains(l.current) {
		return true
	}
	l.sinceSelected.Add(l.current)
	if reverted := l.undos[l.current]; reverted != nil && l.sinceSelected.ContainsSet(reverted) {
		return false
	}
	return l.transaction > 0 && !l.void.Contains(l.current)
}

// Annotation implements rowevent.Handler.
func (l *laterChanges) Annotation(string) error { return nil }

// WantsRows implements rowevent.Handler.
func (l *laterChanges) WantsRows() bool { return l.current != l.last }

// Statement implements rowevent.Handler.
func (l *laterChanges) Statement(schema, text string) error {
	statement := rowsearch.ParseStatement(schema, text)
	for name := range l.targets {
		if statement.EffectOn(name.Schema, name.Name).Written {
			return l.cannotTell("its change of " + name.String() + " was logged as a statement")
		}
	}
	for name, children := range l.children {
		if statement.EffectOn(name.Schema, name.Name).Written {
			for _, child := range children {
				l.unknownParentRows(child, anyChange(name))
			}
		}
	}
	for name := range l.ancestors {
		if statement.EffectOn(name.Schema, name.Name).Written {
			l.followCascades(anyChange(name))
		}
	}
	return nil
}

// Row implements rowevent.Handler.
func (l *laterChanges) Row(c *rowevent.RawChange) error {
	if l.current == l.last {
		return nil
	}
	if l.pending.Contains(l.current) {
		l.last, l.sinceSelected = l.current, gtid.Set{}
		l.transaction++
		return nil
	}
	if len(l.excluded) > 2*maxConflicts { // a conflict excludes at most two keys
		return needsRestore("too many rows conflict: more than %d were changed later", maxConflicts)
	}
	name := table.Name{Schema: c.Table.Schema, Name: c.Table.Name}
	for _, child := range l.children[name] {
		l.parentRow(child, c)
	}
	if change := l.ancestors[name]; change != nil && c.UnloggedCascades && change.add(c) {
		l.followCascades(*change)
	}
	t := l.targets[name]
	if t == nil {
		return nil
	}
	before, after, known := t.project(c, t.identity, t.identityNames)
	switch {
	case !known:
		return l.cannotTell("it was logged without the values that identify a row of " + name.String())
	case t.key == nil:
		l.keylessRow(t, before, after)
	default:
		l.keyedRow(t, c, t.keyOf(before), t.keyOf(after))
	}
	return nil
}
