package rowevent

import (
	"bytes"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Value is one column of a row.
type Value struct {
	Column string
	// Text is the value as a client reads it, in UTF-8. Bytes and geometry are 0x and hex digits.
	// Times of TIMESTAMP columns are UTC.
	Text string
	// Null says that it is NULL; Text is empty.
	Null bool
	// Partial says that the log has only what has changed in a JSON value; Text is empty.
	Partial bool

	raw []byte // as the log has it; nil for NULL
}

// Row is an image of a row: the columns that the log has of it, in the table's order.
type Row []Value

// Change is what happened to one row. Before is nil for one that was inserted, After for one that
// was deleted.
type Change struct {
	Schema, Table string
	Before, After Row
	// Whole says that the images have all columns. Servers before log whole rows wrote only the
	// key and what has changed.
	Whole bool
	// Named says that the names of the columns are known; they are @1, @2 and so on if not.
	Named bool
	// Key are the columns of the primary key, if it is known.
	Key []string
	// Alone says that foreign keys may have changed further rows that are not in the log: servers
	// before 9.6 do not log what ON DELETE CASCADE and its like have done.
	Alone bool

	table         *table
	before, after []byte // the images as they stand in the log, NULLs first
}

// image says which columns a row event has.
type image []byte

func (m image) has(i int) bool { return m[i/8]&(1<<(i%8)) != 0 }

// parseRows calls f for each row of an event. The body begins
//
//	+--------------+-----------+--------------------+-------+--------------------+---------+
//	| table id u48 | flags u16 | size of extra data | extra | number of columns, | columns |
//	|              |           | u16, itself too    | data  | packed             | bitmap  |
//	+--------------+-----------+--------------------+-------+--------------------+---------+
//
// and with a second bitmap for what comes after an update. Each image is a bitmap of NULLs and the
// values; a partial one has before it what is partial.
func parseRows(kind binlog.Type, body []byte, tables map[uint64]*table, f func(Change) error) error {
	c := wire.Cursor{Rest: bytes.Clone(body)} // changes keep parts of it
	t := tables[readTableID(&c)]
	if t == nil {
		return fmt.Errorf("parse rows: no table map stands before them: %w", binlog.ErrMalformed)
	}
	flags := c.U16()
	c.Bytes(int(c.U16()) - 2)
	n := c.Lenenc()
	if n != uint64(len(t.columns)) {
		return fmt.Errorf("parse rows of %s.%s: %d columns, the table has %d: %w", t.schema, t.name, n, len(t.columns), binlog.ErrMalformed)
	}
	size := (len(t.columns) + 7) / 8
	first := image(c.Bytes(size))
	second := first
	if kind == binlog.UpdateRows || kind == binlog.PartialUpdateRows {
		second = c.Bytes(size)
	}
	for !c.Bad && len(c.Rest) > 0 {
		rest := len(c.Rest)
		ch := Change{Schema: t.schema, Table: t.name, Whole: t.whole(first) && t.whole(second), Named: t.named, Key: t.keyNames(), table: t, Alone: flags&(rowsNoForeignKeys|rowsCascades) == 0}
		if kind != binlog.WriteRows {
			ch.Before, ch.before = t.row(&c, first, false)
		}
		if kind != binlog.DeleteRows {
			ch.After, ch.after = t.row(&c, second, kind == binlog.PartialUpdateRows)
		}
		if c.Bad || len(c.Rest) == rest {
			break
		}
		if err := f(ch); err != nil {
			return err
		}
	}
	if c.Bad || len(c.Rest) > 0 {
		return fmt.Errorf("parse rows of %s.%s: they are cut short: %w", t.schema, t.name, binlog.ErrMalformed)
	}
	return nil
}

func (t *table) keyNames() []string {
	var names []string
	for _, i := range t.key {
		names = append(names, t.columns[i].name)
	}
	return names
}

func (t *table) whole(m image) bool {
	for i := range t.columns {
		if m == nil || !m.has(i) {
			return false
		}
	}
	return true
}

// row reads an image.
func (t *table) row(c *wire.Cursor, m image, partial bool) (Row, []byte) {
	diffs := t.diffs(c, partial)
	all := c.Rest
	n := 0
	for i := range t.columns {
		if m.has(i) {
			n++
		}
	}
	nulls := image(c.Bytes((n + 7) / 8))
	if c.Bad {
		return nil, nil
	}
	row := make(Row, 0, n)
	for i := range t.columns {
		if !m.has(i) {
			continue
		}
		col := &t.columns[i]
		v := Value{Column: col.name}
		switch {
		case nulls.has(len(row)):
			v.Null = true
		case diffs[i]:
			v.Partial = true
			col.value(c)
		default:
			if v.raw = col.value(c); !c.Bad {
				v.Text = col.format(v.raw)
			}
		}
		if c.Bad {
			return nil, nil
		}
		row = append(row, v)
	}
	return row, all[:len(all)-len(c.Rest)]
}

// diffs reads which JSON columns have only their changes in the image.
func (t *table) diffs(c *wire.Cursor, partial bool) map[int]bool {
	if !partial || c.Lenenc()&1 == 0 {
		return nil
	}
	var columns []int
	for i := range t.columns {
		if t.columns[i].kind == typeJSON {
			columns = append(columns, i)
		}
	}
	bits := image(c.Bytes((len(columns) + 7) / 8))
	if c.Bad {
		return nil
	}
	diffs := map[int]bool{}
	for n, i := range columns {
		diffs[i] = bits.has(n)
	}
	return diffs
}
