package undo

import (
	"cmp"
	"errors"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// layout is the definition that a table had when some of its changes were logged.
type layout struct {
	logged            *rowevent.Table
	removed, modified []string // removed lists the columns that later DDL has dropped or renamed; modified lists the redefined columns

	// These two slices have one element per logged column. position[n] is the index of logged
	// column n in the current table definition, or -1 if the undo does not write that column. If it
	// is -1, lost[n] is the reason, such as "was dropped or renamed". The reason is nil for a
	// generated column, which the server computes.
	position []int
	lost     []error
}

// match maps the logged columns to the table's current columns by name.
func (l *layout) match(t *target) {
	for _, c := range l.logged.Columns {
		named := func(written string) bool { return ddl.MayName(written, c.Name) }
		removed, modified := slices.ContainsFunc(l.removed, named), slices.ContainsFunc(l.modified, named) || t.replacedBy != ""
		var lost error
		i := t.index(c.Name)
		switch {
		case i >= 0 && (t.columns[i].Virtual || (t.columns[i].Generated && (removed || modified))):
			i = -1
		case i < 0 || removed:
			i, lost = -1, t.schemaChanged(c.Name, errors.New("was dropped or renamed"))
		case modified && t.encoding.Columns[i].HasUnloggedLimits() && t.columns[i].Type != "float" && t.columns[i].Type != "double":
			i, lost = -1, t.schemaChanged(c.Name, errors.New("was redefined"))
		}
		l.position, l.lost = append(l.position, i), append(l.lost, lost)
	}
}

func (t *target) schemaChanged(column string, how error) error {
	return needsRestore("the columns of %v have changed since the transaction: %s %w", t.name, sqltext.Name(column), how)
}

// step is the inverse of a logged row change, encoded for the table's current definition.
type step struct {
	// step.from is the row after the logged change, and step.to is the row before that change. The
	// step replaces step.from with step.to. If step.from is nil, the step inserts a row. If step.to
	// is nil, the step deletes a row.
	from, to rowevent.Image
	// changed is true for each column that the logged change wrote.
	changed []bool
	// lost, if not nil, explains why a logged column is missing from step.from and step.to, for
	// example because later DDL has dropped the column. This is allowed only if the logged change
	// did not modify that column. Otherwise the undo is refused.
	lost error
	// transaction is a number that all steps of one transaction share.
	transaction uint64
	// superseded is set if the row was deleted later in the same transaction. The stored row may
	// then differ from step.from without a conflict, because a foreign key cascade can cause such a
	// difference; see the type deletions.
	superseded bool
}

// step decodes a spooled record. It refuses a change whose values the table can no longer hold.
func (t *target) step(record []byte) (*step, error) {
	c := wire.Cursor{Rest: record}
	transaction := c.Lenenc()
	l := t.layouts[c.Lenenc()]
	before := readImage(&c)
	after := readImage(&c)
	s := &step{transaction: transaction, from: t.blank(after), to: t.blank(before), changed: make([]bool, len(t.columns))}
	for old, i := range l.position {
		changed := before == nil || after == nil || (!before[old].Equal(after[old]) && !isEmptyDiff(after[old]))
		err := l.lost[old]
		if i >= 0 {
			s.changed[i] = changed
			if !changed {
				after[old] = before[old]
			}
			err = cmp.Or(t.convert(l, old, before, s.to), t.convert(l, old, after, s.from))
		}
		if err != nil && (changed || t.key == nil || slices.Contains(t.key, i)) {
			return nil, err
		}
		s.lost = cmp.Or(s.lost, err)
	}
	return s, nil
}

func isEmptyDiff(c rowevent.Cell) bool { return c.State == rowevent.Diff && len(c.Bytes) == 0 }

// blank returns an empty row image, with one cell for each of the table's current columns. It
// returns nil if its argument is nil, so that a missing before-image or after-image stays missing.
func (t *target) blank(like rowevent.Image) rowevent.Image {
	if like == nil {
		return nil
	}
	return make(rowevent.Image, len(t.columns))
}

// convert copies one column from a logged row image into a row image for the current table
// definition. The integer argument is the column's index in the logged image.
func (t *target) convert(l *layout, old int, logged, current rowevent.Image) error {
	if logged == nil {
		return nil
	}
	i := l.position[old]
	cell, err := t.encoding.Columns[i].Convert(&l.logged.Columns[old], logged[old], t.charsets)
	if err != nil {
		return t.schemaChanged(t.columns[i].Name, err)
	}
	current[i] = cell
	return nil
}

// checkInsert verifies that a deleted row can be inserted again. Every column added since the
// deletion must have a constant default.
func (t *target) checkInsert(s *step) error {
	if s.lost != nil {
		return s.lost
	}
	for i, cell := range s.to {
		switch c := &t.columns[i]; {
		case cell.State != rowevent.Absent:
		case t.searched[i] && (c.HasDefault || c.Generated):
			return t.schemaChanged(c.Name, errors.New("was added and belongs to a foreign key"))
		case !c.Generated && (c.AutoIncrement || c.Expression != "" || (!c.Nullable && !c.HasDefault)):
			return t.schemaChanged(c.Name, errors.New("was added and has no constant default"))
		}
	}
	return nil
}
