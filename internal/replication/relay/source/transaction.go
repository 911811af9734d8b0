package source

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// maxAssembled is the size in bytes of the largest transaction that a dump holds in memory. Of a larger
// one, it examines only the beginning, and streams the rest.
const maxAssembled = 16 << 20

// transaction is a transaction of the log, whether it is stored in one value or in chunks.
type transaction struct {
	*entry.Txn
	// events holds all events if rest is nil, and otherwise the beginning, which can end within an
	// event. It may share memory with the log, and must not be modified.
	events []byte
	rest   *journal.Chunks
	cursor *journal.Cursor // set if the log has the transaction in chunks
	stored []byte          // the transaction as it is stored, if it is not in chunks

	// The dump sets these fields when it prepares the replica.
	statement bool // the transaction consists of one statement, such as DDL
	xa        bool // the transaction may be part of an XA transaction
}

// eachMissing calls f for each transaction that ends in the log value v, and that the replica lacks. v
// must be the value that the cursor has returned last. The transaction is valid only during the call.
func eachMissing(cursor *journal.Cursor, v *entry.Value, f func(*transaction) error) error {
	if v.Kind == entry.Chunk {
		if cursor.Pass(v.Txns[0].GTID) {
			return nil
		}
		t := transaction{Txn: &v.Txns[0], rest: cursor.Chunks(), cursor: cursor}
		var err error
		if t.events, err = t.rest.Next(); err != nil {
			return err
		}
		return f(&t)
	}
	var t transaction
	events := v.Events
	for i := range v.Txns {
		size := v.Txns[i].Size
		t = transaction{Txn: &v.Txns[i], events: events[:size], stored: events[:size]}
		events = events[size:]
		if cursor.Pass(t.GTID) {
			continue
		}
		if err := f(&t); err != nil {
			return err
		}
	}
	return nil
}

// open returns a reader of all events, as the log has them.
func (t *transaction) open() io.Reader {
	if t.cursor != nil {
		return t.cursor.Chunks()
	}
	return bytes.NewReader(t.stored)
}

// complete reports whether t.events holds the whole transaction.
func (t *transaction) complete() bool { return t.rest == nil }

func (t *transaction) isStatement() bool { return queryevent.IsStatement(t.events) }

func (t *transaction) isEmpty() bool { return t.complete() && queryevent.IsEmpty(t.events) }

// assemble completes t.events, unless the transaction is too large.
func (t *transaction) assemble() error {
	if t.complete() || t.Size > maxAssembled {
		return nil
	}
	all := make([]byte, t.Size)
	if _, err := io.ReadFull(t.rest, all[copy(all, t.events):]); err != nil {
		return fmt.Errorf("assemble transaction: %w", err)
	}
	t.events, t.rest = all, nil
	return nil
}

// replaceWithEmpty leaves only the GTID of the transaction.
func (t *transaction) replaceWithEmpty() error {
	empty, err := queryevent.EmptyReplacement(t.events, time.Now())
	if err != nil {
		return fmt.Errorf("build empty transaction: %w", err)
	}
	t.events, t.rest = empty, nil
	return nil
}

// eachRemaining calls f for each chunk that follows t.events.
func (t *transaction) eachRemaining(f func([]byte) error) error {
	for !t.complete() {
		chunk, err := t.rest.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = f(chunk)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
