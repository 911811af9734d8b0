package rowevent

import (
	"hash/maphash"
	"math/big"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// MayCascade reports whether a transaction consists of a single statement in which MySQL may have
// executed a foreign key action, such as ON DELETE CASCADE. The parameter events holds the events
// after BEGIN, and "whole" is false if the rest of the transaction is missing. The callback
// "recursive" must report whether a table has a self-referencing foreign key.
func MayCascade(events []byte, whole bool, recursive func(MapHead) bool) bool {
	var target MapHead // the first table
	maps := 0
	referenced := false
	others := false
	changes := false
	deletes := !whole
	ended := false
	for event := range binlog.LeadingEvents(events) {
		kind := event.Type()
		if m, ok := ReadMapHead(event); ok {
			maps++
			if ended {
				return false
			} else if maps == 1 {
				target = m
			}
			referenced = referenced || event[rowsFlagsAt]&mapReferenced != 0
		} else if r, ok := readRowsHead(event); ok {
			if r.flags&rowsCascades == 0 {
				return false
			}
			others, ended = others || r.table != target.ID, r.flags&rowsEnd != 0
			changes, deletes = changes || kind != binlog.WriteRows, deletes || kind == binlog.DeleteRows
		} else if kind == binlog.XAPrepare {
			return false
		}
	}
	return referenced && ((others && changes) || (maps > 1 && !whole) || (deletes && recursive(target)))
}

// maxWritten limits the number of rows in Writes.written, which remembers the rows whose text
// columns the transaction has written. Beyond this limit, Writes assumes that the text of every row
// was written.
const maxWritten = 1 << 20

// Writes infers from a transaction's row events how InnoDB has executed the changes: how many undo
// log records it needed, and which rows it may have left out of FULLTEXT indexes.
type Writes struct {
	// UndoRecords is a lower bound on the number of undo log records that the changes needed.
	UndoRecords int
	// Unindexed holds the tables whose FULLTEXT indexes may lack a row. A row can be missing if the
	// transaction writes the row's text, and then changes the row's primary key to a value that
	// sorts earlier. The key change leaves two records: a deleted one with the old key, and one
	// with the new key. At the commit, InnoDB finds the deleted record first, and does not index
	// the row.
	Unindexed []*Table
	// Moved is like Unindexed, but includes changes of the key in both directions.
	Moved []*Table

	describe func(*Table) (fullText, descending bool)
	written  map[uint64]bool // rows whose text was written, by hash of table ID and primary key
	expander expander
	cascades cascadeRewriter // omits deletions that are logged twice
	decoder  *Decoder
}

// NewWrites returns a Writes, which the caller must close. The callback must report whether a table
// has a FULLTEXT index, and whether the table's primary key may be in descending order.
func NewWrites(describe func(*Table) (fullText, descending bool)) *Writes {
	w := &Writes{describe: describe, written: map[uint64]bool{}}
	w.decoder = NewDecoder(writesHandler{w})
	w.expander.out, w.cascades.out = w.cascades.write, w.decoder.Write
	return w
}

// Write takes the next chunk of the events that follow the GTID event. A chunk may end in the
// middle of an event.
func (w *Writes) Write(b []byte) error { return w.expander.write(b) }

// Close releases the resources used for decompression.
func (w *Writes) Close() { w.expander.payload.close() }

type writesHandler struct{ *Writes }

func (writesHandler) Begin(time.Time) bool        { return true }
func (writesHandler) Statement(_, _ string) error { return nil }
func (writesHandler) Annotation(string) error     { return nil }
func (writesHandler) WantsRows() bool             { return true }

func (w writesHandler) Row(c *RawChange) error {
	w.UndoRecords++
	moved := c.changedKeyPart()
	if moved >= 0 && !c.Table.prefixKey { // when the primary key changes, InnoDB deletes the old record and inserts a new record
		w.UndoRecords++
	}
	if c.After == nil || c.Table.key == nil {
		return nil
	}
	fullText, descending := w.describe(c.Table)
	if !fullText {
		return nil
	}
	key, _ := c.Table.rowKey(c.After, c.Before)
	written := c.Before == nil || c.changesText()
	if !written && moved >= 0 {
		old, _ := c.Table.rowKey(c.Before, nil)
		written = w.written[maphash.String(rowSeed, old)] || len(w.written) == maxWritten
		backward := descending || !c.Table.Columns[moved].increases(c.Before[moved], c.After[moved])
		same := func(t *Table) bool { return t.Signature == c.Table.Signature }
		if written && !slices.ContainsFunc(w.Moved, same) {
			w.Moved = append(w.Moved, c.Table)
		}
		if written && backward && !slices.ContainsFunc(w.Unindexed, same) {
			w.Unindexed = append(w.Unindexed, c.Table)
		}
	}
	if written && len(w.written) < maxWritten {
		w.written[maphash.String(rowSeed, key)] = true
	}
	return nil
}

// changes reports whether an update has changed a column. If the column is only in the after image,
// it is assumed to have changed.
func (c *RawChange) changes(column int) bool {
	return c.Before != nil && c.After != nil && c.After[column].State != Absent && !c.After[column].Equal(c.Before[column])
}

// changedKeyPart returns the first column of the primary key that an update has changed, or -1.
func (c *RawChange) changedKeyPart() int {
	if i := slices.IndexFunc(c.Table.key, c.changes); i >= 0 {
		return c.Table.key[i]
	}
	return -1
}

func (c *RawChange) changesText() bool {
	for i := range c.Table.Columns {
		if c.Table.Columns[i].text() && c.changes(i) && !slices.Contains(c.Table.key, i) {
			return true
		}
	}
	return false
}

// increases reports whether an integer column's value has increased between two cells. It is false
// for all other column types.
func (col *Column) increases(before, after Cell) bool {
	if !col.isInteger() {
		return false
	}
	a, _ := new(big.Int).SetString(col.integer(before.Bytes), 10)
	b, _ := new(big.Int).SetString(col.integer(after.Bytes), 10)
	return a.Cmp(b) < 0
}
