package rowevent

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	// maxPending limits the memory of the collected changes, in bytes. At the limit they are written,
	// which costs the replica one more scan. It also bounds the size of the events written.
	maxPending = 48 << 20
	// maxCollected limits the events that are collected. A larger one passes unchanged.
	maxCollected = 16 << 20
	// largeEvent is the size from which an event is assumed to be the first of many: half the default
	// of binlog_row_event_max_size.
	largeEvent = 4 << 10
	// maxScans is the number of small events of one table that a statement may pass unchanged.
	// Triggers and multiple-table statements log each row in an event of its own.
	maxScans = 3
	// maxBatches is the number of events into which a small UPDATE event is split at most, to keep the
	// order of the rows. Each costs a scan.
	maxBatches = 8
	// exactUpdates is the first version known to have the fix for MySQL bug 101828. Without it, a
	// replica applies an UPDATE event to any row with the CRC-32 of a before image. That checksum
	// omits the lengths of strings, so ('ab', 'c') matches ('a', 'bc'). DELETE events are exact.
	exactUpdates = 90704
	// maxKnownMaps limits the cache of table maps, in bytes. At the limit it is emptied.
	maxKnownMaps = 1 << 20

	// mapReferenced is set in the table maps of a statement that may change a table to which a
	// foreign key refers.
	mapReferenced = 0x02
)

// KeylessRewriter rewrites a stream of events so that a replica applies a statement on a table without
// a primary key with one scan. MySQL scans such a table, or a range of an index, for each UPDATE and
// DELETE event, and an event holds only 8 KiB.
//
// The changes of a statement are replaced by their net effect: one event that deletes rows, followed
// by insertions. Larger UPDATE events would not be exact. A replica applies their rows in the order of
// its scan, which can violate a unique key on nullable columns, and it updates a row again if the
// result equals another before image. The net effect is independent of indexes and of order: the table
// shrinks to the rows that it has both before and after the changes, and then grows to its final rows.
//
// A reinserted row moves to the end of the table, so small statements keep their UPDATE events, unless
// the replica is older than exactUpdates. So do partial JSON updates, and changes that the replica must
// cascade itself. These events are split where a row depends on an earlier one. Tables whose map lacks
// full metadata or has an FTS_DOC_ID pass unchanged.
//
// The stream is also corrected like the result of RewriteCascades, whatever the size of a transaction.
type KeylessRewriter struct {
	out      func([]byte) error
	inexact  bool // the replica is older than exactUpdates
	expander expander
	cascades cascadeRewriter
	split    binlog.Splitter
	header   binlog.Header // of the current event
	buffered bool          // the current event is gathered in event
	event    binlog.Event

	known tableTraits

	// The current statement.
	tables     map[uint64]*netChange // of its tables without a key
	referenced bool
	maps       int          // the number of all its tables
	pending    []*netChange // those that have collected changes
	store      imageStore
	limit      int // maxPending, except in tests
}

// NewKeylessRewriter returns a rewriter that passes its output to out, in parts of any size that are
// valid only during the call. Release is that of the replica, such as "8.4.2". The caller must close it.
func NewKeylessRewriter(out func([]byte) error, release string) *KeylessRewriter {
	k := &KeylessRewriter{out: out, tables: map[uint64]*netChange{}, limit: maxPending}
	k.inexact = sqltext.ParseVersion(release) < exactUpdates
	k.expander.out = k.cascades.write
	k.cascades.out = func(b []byte) error { return k.split.Split(b, k.head, k.body) }
	return k
}

// Write rewrites the next part of the stream, which may end anywhere. Compressed transactions are
// written uncompressed. Nothing is held back after the last event of a statement.
func (k *KeylessRewriter) Write(b []byte) error { return k.expander.write(b) }

// Inside reports whether the stream is in the middle of an event.
func (k *KeylessRewriter) Inside() bool { return k.expander.split.Inside() }

// Close releases the resources used for decompression.
func (k *KeylessRewriter) Close() { k.expander.payload.close() }

// MayRewrite reports false if the events of an uncompressed transaction need not be passed to Write.
func (k *KeylessRewriter) MayRewrite(events []byte) bool {
	keyless := false
	for event, err := range binlog.Events(events) {
		switch {
		case err != nil:
			return true
		case event.Type() == binlog.TableMap && !keyless:
			_, _, t := k.readMap(event)
			keyless = t != nil
		case keyless && event.Type().IsRows() && event.Type() != binlog.WriteRows:
			return true
		}
	}
	return false
}

func (k *KeylessRewriter) head(h binlog.Header, head []byte) error {
	k.buffered = h.Size > binlog.HeaderSize && h.Size <= maxCollected &&
		(h.Type == binlog.TableMap || h.Type.IsRows() && len(k.tables) > 0)
	if !k.buffered || h.Type == binlog.TableMap {
		if err := k.flush(false); err != nil {
			return err
		}
	}
	if !h.Type.IsRows() && (h.Type != binlog.TableMap || k.header.Type != binlog.TableMap) { // the statement is over
		clear(k.tables)
		k.referenced, k.maps = false, 0
		k.store.reset(storeBlock)
		if cap(k.event) > 1<<20 {
			k.event = nil
		}
	}
	if k.header = h; !k.buffered {
		return k.out(head)
	}
	k.event = append(slices.Grow(k.event[:0], int(h.Size)), head...)
	return nil
}

func (k *KeylessRewriter) body(b []byte) error {
	if !k.buffered {
		return k.out(b)
	}
	if k.event = append(k.event, b...); len(k.event) < int(k.header.Size) {
		return nil
	}
	if k.header.Type != binlog.TableMap {
		return k.rows()
	}
	id, flags, t := k.readMap(k.event)
	k.maps++
	if k.referenced = k.referenced || flags&mapReferenced != 0; t != nil {
		k.tables[id] = &netChange{id: id, table: t, store: &k.store}
	}
	return k.out(k.event)
}

// readMap reads a table map. It returns the table only if that is known to have no primary key.
// The server reports a unique key on whole NOT NULL columns as the primary key.
func (k *KeylessRewriter) readMap(event binlog.Event) (id uint64, flags uint16, keyless *Table) {
	if len(event) < rowsHeadEnd+binlog.ChecksumSize {
		return 0, 0, nil
	}
	if t := k.known.of(event); t.table != nil && t.table.Named && t.table.key == nil && !t.documentID {
		keyless = t.table
	}
	c := wire.Cursor{Rest: event.Body()}
	return readTableID(&c), c.U16(), keyless
}

// isDocumentID recognizes the column of a full-text index whose values InnoDB accepts only once.
func isDocumentID(c Column) bool { return c.Name == "FTS_DOC_ID" }

// rows collects the current row event, or passes it on.
func (k *KeylessRewriter) rows() error {
	r, ok := readRowsHead(k.event)
	n, end := k.tables[r.table], r.flags&rowsEnd != 0
	// InnoDB decides from a statement's first event whether to check foreign keys, and a reinserted
	// row may have no parent. Such a statement has no cascades.
	if ok && k.maps > 1 && !k.referenced && r.flags&rowsNoForeignKeys == 0 && binlog.Verify(k.event) {
		r.flags |= rowsNoForeignKeys
		setFlags(k.event, r.flags)
	}
	// Whether the order of this event among those of other tables is irrelevant to foreign keys.
	unordered := !k.referenced || r.flags&rowsNoForeignKeys != 0
	if ok && n != nil && (unordered || r.flags&rowsCascades != 0) && k.collect(n, r) {
		if end || k.store.size >= k.limit {
			return k.flush(end)
		}
		return nil
	}
	if !ok || end || !unordered || n != nil && len(n.rows) > 0 || k.store.size >= k.limit {
		if err := k.flush(false); err != nil {
			return err
		}
	}
	if ok && n != nil && isUpdate(k.header.Type) {
		return k.update(n, r)
	}
	return k.out(k.event)
}

// update passes on the current UPDATE event, as one event for each batch of independent rows.
func (k *KeylessRewriter) update(n *netChange, r rowsHead) error {
	kind, body := k.header.Type, k.event.Body()
	sizes, _ := n.batches(kind, body)
	if len(sizes) < 2 || !binlog.Verify(k.event) { // the replica reports any damage
		return k.out(k.event)
	}
	n.scans += len(sizes) - 1
	prefix := n.table.rowsPrefix(kind, body)
	rows := body[len(prefix):]
	for _, size := range sizes {
		flags := r.flags
		if size < len(rows) {
			flags &^= rowsEnd
		}
		if err := k.out(rowsEvent(k.header, flags, slices.Concat(prefix, rows[:size]))); err != nil {
			return err
		}
		rows = rows[size:]
	}
	return nil
}

// collect adds the current event to the net change of its table, if that is useful and possible.
func (k *KeylessRewriter) collect(n *netChange, r rowsHead) bool {
	kind, body := k.header.Type, k.event.Body()
	first := len(n.rows) == 0
	if first {
		if kind == binlog.WriteRows {
			return false
		}
		n.scans++
		// A later event could mistake a result of this one for a row that differs only in a JSON
		// type.
		many := r.flags&rowsEnd == 0 && (len(k.event) >= largeEvent || n.scans > maxScans || isUpdate(kind) && n.table.hasJSON())
		if !many && (kind == binlog.DeleteRows || k.updatesInPlace(n, body)) {
			return false
		}
	}
	if !binlog.Verify(k.event) || !n.add(kind, body) { // the replica reports any damage
		return false
	}
	if n.header, n.flags = k.header, r.flags; first {
		k.pending = append(k.pending, n)
	}
	return true
}

// updatesInPlace reports whether the replica can apply the current UPDATE event exactly, in a few scans.
func (k *KeylessRewriter) updatesInPlace(n *netChange, body []byte) bool {
	if k.inexact {
		return false
	}
	sizes, ambiguous := n.batches(k.header.Type, body)
	return len(sizes) <= maxBatches && !ambiguous
}

// flush writes the collected changes. End reports that they conclude the statement.
func (k *KeylessRewriter) flush(end bool) error {
	if k.store.size == 0 {
		return nil
	}
	for i, n := range k.pending {
		if err := n.flush(k.out, end && i == len(k.pending)-1); err != nil {
			return err
		}
	}
	k.pending = nil
	k.store.reset(k.limit)
	return nil
}
