package replicator

import (
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// Table map and row events both begin with a table ID (u48) and flags (u16).
const (
	rowsPrefix   = 8
	endsRowsFlag = 1 // STMT_END_F, on the last row event of a statement
)

// tableMaps holds the table map events of the statement whose row events are being read.
type tableMaps struct {
	events   []byte          // the table map events of replicated tables
	written  bool            // true if the table map events have already been written for the next row event
	excluded map[uint64]bool // the tables that are not replicated, by table ID
}

// tableMap processes a table map event.
func (r *eventReader) tableMap(h binlog.Header, head []byte) error {
	event, err := r.readWhole(h, head)
	if err != nil {
		return err
	}
	mapped, ok := rowevent.ReadMapHead(event)
	if !ok {
		return fmt.Errorf("read table map: %w", binlog.ErrMalformed)
	}
	name := table.Name{Schema: string(mapped.Schema), Name: string(mapped.Name)}
	m := &r.txn.maps
	if !isSystem(r.filter, name.Schema) && r.filter.Table(name.Schema, name.Name) && !slices.Contains(r.stale, name) {
		r.protect(query{}, name.Schema, name.Name)
		if n := schema.Pattern(name); !slices.Contains(r.txn.written, n) {
			r.txn.written = append(r.txn.written, n)
		}
		if !r.trusted && r.mayBeParent(event, name) {
			rowevent.MarkReferenced(event)
		}
		m.events = append(m.events, event...)
		return nil
	}
	if m.excluded == nil {
		m.excluded = map[uint64]bool{}
	}
	m.excluded[mapped.ID] = true
	return nil
}

// rows processes a row event, and omits it if its table is not replicated.
//
// The last row event of a statement must carry the flag STMT_END_F, but the source's last row event
// may be omitted. Events are copied as they arrive, so it is unknown whether a kept event will turn
// out to be the last one. If a statement involves any table that is not replicated, every kept
// event therefore gets STMT_END_F, and is preceded by its own copy of the table map events.
func (r *eventReader) rows(h binlog.Header, head []byte) error {
	prefix := make([]byte, rowsPrefix)
	if n, err := r.size(h); err != nil || n < rowsPrefix {
		return fmt.Errorf("read %v of %d bytes: %w", h.Type, h.Size, binlog.ErrMalformed)
	}
	if _, err := io.ReadFull(r.input(), prefix); err != nil {
		return fmt.Errorf("read event: %w", err)
	}
	t := r.txn
	m := t.maps
	t.maps.written = len(m.excluded) == 0
	if prefix[6]&endsRowsFlag != 0 {
		t.maps = tableMaps{events: m.events[:0]}
	}
	if m.excluded[rowevent.TableID(prefix)] {
		return r.copyEvent(io.Discard, h, append(head, prefix...), 0)
	}
	t.addChange()
	if !m.written {
		if _, err := t.body.Write(m.events); err != nil {
			return err
		}
	}
	var flags byte
	if len(m.excluded) > 0 {
		flags = endsRowsFlag
	}
	return r.copyEvent(&t.body, h, append(head, prefix...), flags)
}

// payload decompresses a compressed transaction, and processes its events like uncompressed events.
func (r *eventReader) payload(h binlog.Header, head []byte) error {
	n, err := r.size(h)
	if err != nil || r.unpacked != nil {
		return fmt.Errorf("read %v of %d bytes: %w", h.Type, h.Size, binlog.ErrMalformed)
	}
	events, sum := spool{dir: r.dir}, crc32.NewIEEE()
	defer events.reset()
	_, _ = sum.Write(head) // never fails
	var payloads binlog.Decompressor
	defer payloads.Close()
	unpacked, err := payloads.Open(io.TeeReader(&r.p, sum), int64(n))
	if err == nil {
		_, err = io.Copy(&events, unpacked)
	}
	if err != nil {
		return fmt.Errorf("read compressed transaction: %w", err)
	}
	if err := r.verify(h, sum.Sum32()); err != nil {
		return err
	}
	inner := *r
	inner.unpacked = events.content()
	defer func() { r.parents = inner.parents }()
	for inner.checksum = false; !r.txn.ended; {
		h, head, err := inner.header()
		if err == nil {
			err = inner.examine(h, head)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
