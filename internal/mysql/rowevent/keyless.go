package rowevent

import (
	"encoding/binary"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// maxPending limits the memory for buffered row changes, in bytes. When the limit is reached,
	// the rewriter writes the buffered changes without waiting for the end of the statement. This
	// costs the replica one more table scan. The limit also bounds the size of the events that the
	// rewriter writes.
	maxPending = 48 << 20
	// maxCollected is the size of the largest event that is buffered for rewriting. Larger events
	// pass through unchanged.
	maxCollected = 16 << 20
	// largeEvent is a size threshold in bytes. If a row event is at least this large, its statement
	// is assumed to have many more events. The value is half the default of
	// binlog_row_event_max_size.
	largeEvent = 4 << 10
	// maxScans is the number of small row events on one table that a statement may have before the
	// rewriter starts to merge them. Each unmerged event costs the replica a table scan. A
	// statement can have many small events, because triggers and multiple-table statements log each
	// row in a separate event.
	maxScans = 3
	// maxBatches is the maximum number of events into which a small UPDATE event is split to
	// preserve the order of its rows. Each event costs the replica a table scan.
	maxBatches = 8
	// exactUpdates is the first MySQL version known to have the fix for bug 101828. Without the
	// fix, a replica applies an UPDATE event to any row whose CRC-32 matches a before image. That
	// checksum omits the lengths of strings, so ('ab', 'c') matches ('a', 'bc'). DELETE events are
	// not affected.
	exactUpdates = 90704
	// maxKnownMaps limits the cache of table maps, in bytes. At the limit it is emptied.
	maxKnownMaps = 1 << 20
)

// KeylessRewriter rewrites a stream of events so that a replica needs only one table scan for each
// statement on a table without a primary key. Without rewriting, the replica scans the table, or a
// range of an index, once for each UPDATE or DELETE event. A row event holds only 8 KiB by default,
// so a large statement would cause many scans.
//
// The changes of a statement are replaced by their net effect: one event that deletes rows,
// followed by events that insert rows. A replica gets the same result with any index and in any row
// order, because the table first shrinks to the rows that the statement leaves unchanged, and then
// grows to its final rows.
//
// Merging the changes into larger UPDATE events would be incorrect, for two reasons. A replica
// updates rows in the order of its scan, which can violate a unique key on nullable columns. It
// also updates a row twice if the row's new values equal another before image in the event.
//
// Small statements keep their UPDATE events, so that the replica keeps the master's row order: a
// reinserted row would move to the end of the table. The updates of a small statement become
// deletions and insertions only if the replica could update the wrong row (see exactUpdates) or
// would need many scans. Partial JSON updates always keep their UPDATE events, as do changes whose
// foreign key cascades the replica must execute itself. An UPDATE event that is kept is split
// wherever a row depends on an earlier row. A table's events pass through unchanged if its table
// map lacks full metadata or has an FTS_DOC_ID column.
//
// KeylessRewriter also corrects the row events of foreign key cascades, as RewriteCascades does,
// but for transactions of any size.
type KeylessRewriter struct {
	out      func([]byte) error
	inexact  bool // the replica's MySQL version predates exactUpdates, so it may update the wrong row
	expander expander
	cascades cascadeRewriter
	split    binlog.Splitter
	header   binlog.Header // header of the current event
	buffered bool          // the current event is being buffered for rewriting
	event    binlog.Event

	known tableTraits

	// The current statement.
	tables     map[uint64]*netChange // net change of each table without a key, by table ID
	referenced bool
	maps       int          // number of table maps in the statement
	pending    []*netChange // the tables that have collected changes
	store      imageStore
	limit      int // memory limit for collected changes; equals maxPending except in tests
}

// NewKeylessRewriter returns a rewriter, which the caller must close. The rewriter passes its
// output to the given function, in chunks of any size. A chunk is valid only during the call. The
// parameter release is the replica's MySQL version, such as "8.4.2".
func NewKeylessRewriter(out func([]byte) error, release string) *KeylessRewriter {
	k := &KeylessRewriter{out: out, tables: map[uint64]*netChange{}, limit: maxPending}
	k.inexact = sqltext.ParseVersion(release) < exactUpdates
	k.expander.out = k.cascades.write
	k.cascades.out = func(b []byte) error { return k.split.Split(b, k.head, k.body) }
	return k
}

// Write rewrites the next chunk of the stream, which may end in the middle of an event. Compressed
// transactions are written uncompressed. All buffered output is written at the end of each
// statement.
func (k *KeylessRewriter) Write(b []byte) error { return k.expander.write(b) }

// Inside reports whether the stream is in the middle of an event.
func (k *KeylessRewriter) Inside() bool { return k.expander.split.Inside() }

// Close releases the resources used for decompression.
func (k *KeylessRewriter) Close() { k.expander.payload.close() }

// MayRewrite is a quick check of an uncompressed transaction. If it returns false, Write would
// leave the events unchanged, so the caller need not pass them through the rewriter.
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
		(h.Type == binlog.TableMap || (h.Type.IsRows() && len(k.tables) > 0))
	if !k.buffered || h.Type == binlog.TableMap {
		if err := k.flush(false); err != nil {
			return err
		}
	}
	// This event is not part of the previous statement, so reset the statement's state.
	if !h.Type.IsRows() && (h.Type != binlog.TableMap || k.header.Type != binlog.TableMap) {
		clear(k.tables)
		k.referenced, k.maps = false, 0
		k.store.reset(storeBlock)
		if cap(k.event) > 1<<20 {
			k.event = nil
		}
	}
	k.header = h
	if !k.buffered {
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
	k.referenced = k.referenced || flags&mapReferenced != 0
	if t != nil {
		k.tables[id] = &netChange{id: id, table: t, store: &k.store}
	}
	return k.out(k.event)
}

// readMap parses a table map, and returns its table ID and flags. It also returns the table if the
// table's changes may be rewritten: the table has no primary key and no FTS_DOC_ID column, and the
// map has full metadata. A unique key counts as a primary key if the server reports it as one,
// which the server does only if the key's columns are NOT NULL and are indexed in full.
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

// isDocumentID reports whether c is the document ID column of a FULLTEXT index. The rows of a table
// with this column cannot be reinserted, because InnoDB never accepts the same ID twice.
func isDocumentID(c Column) bool { return c.Name == "FTS_DOC_ID" }

// rows handles the current row event. The event is either buffered, to be merged with the
// statement's other changes to the same table, or written to the output.
func (k *KeylessRewriter) rows() error {
	r, ok := readRowsHead(k.event)
	n, end := k.tables[r.table], r.flags&rowsEnd != 0
	// Disable foreign key checks. The rewriter deletes and reinserts rows, and the checks would
	// reject a reinserted row that has no parent row. InnoDB takes the setting from a statement's
	// first event, so the checks must be disabled in all events of the statement. Disabling the
	// checks also disables cascades. That is safe here, because the statement changes no parent
	// table.
	if ok && k.maps > 1 && !k.referenced && r.flags&rowsNoForeignKeys == 0 && binlog.Verify(k.event) {
		r.flags |= rowsNoForeignKeys
		binary.LittleEndian.PutUint16(k.event[rowsFlagsAt:], r.flags)
		k.event.UpdateChecksum()
	}
	// The variable unordered is true if this event may be reordered relative to the events of other
	// tables. That is safe if no foreign key is involved: either the statement changes no parent
	// table, or foreign key checks are off.
	unordered := !k.referenced || r.flags&rowsNoForeignKeys != 0
	if ok && n != nil && (unordered || r.flags&rowsCascades != 0) && k.collect(n, r) {
		if end || k.store.size >= k.limit {
			return k.flush(end)
		}
		return nil
	}
	if !ok || end || !unordered || (n != nil && len(n.rows) > 0) || k.store.size >= k.limit {
		if err := k.flush(false); err != nil {
			return err
		}
	}
	if ok && n != nil && isUpdate(k.header.Type) {
		return k.update(n, r)
	}
	return k.out(k.event)
}

// update writes the current UPDATE event to the output, split into one event for each batch of
// independent rows.
func (k *KeylessRewriter) update(n *netChange, r rowsHead) error {
	kind, body := k.header.Type, k.event.Body()
	sizes, _ := n.batches(kind, body)
	if len(sizes) < 2 || !binlog.Verify(k.event) { // pass a corrupt event on unchanged, so that the replica reports the error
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

// collect buffers the current event, to merge it with the statement's other changes to the same
// table (see netChange). It reports false if the event cannot be merged, or if merging would not
// help the replica.
func (k *KeylessRewriter) collect(n *netChange, r rowsHead) bool {
	kind, body := k.header.Type, k.event.Body()
	first := len(n.rows) == 0
	if first {
		if kind == binlog.WriteRows {
			return false
		}
		n.scans++
		// Merge even a small UPDATE event if the table has JSON columns and the statement has more
		// events. A replica treats two rows as equal if they differ only in the type of a JSON
		// value, such as DECIMAL 1.5 and DOUBLE 1.5. If the events stayed separate, a later event
		// could therefore match a row that this event has already updated.
		many := r.flags&rowsEnd == 0 && (len(k.event) >= largeEvent || n.scans > maxScans || (isUpdate(kind) && n.table.hasJSON()))
		if !many && (kind == binlog.DeleteRows || k.updatesInPlace(n, body)) {
			return false
		}
	}
	if !binlog.Verify(k.event) || !n.add(kind, body) { // pass a corrupt event on unchanged, so that the replica reports the error
		return false
	}
	n.header, n.flags = k.header, r.flags
	if first {
		k.pending = append(k.pending, n)
	}
	return true
}

// updatesInPlace reports whether the rows of the current UPDATE event can be sent as updates,
// instead of being converted to deletions and insertions. This requires that the replica cannot
// update a wrong row, and that it needs at most maxBatches table scans.
func (k *KeylessRewriter) updatesInPlace(n *netChange, body []byte) bool {
	if k.inexact {
		return false
	}
	sizes, ambiguous := n.batches(k.header.Type, body)
	return len(sizes) <= maxBatches && !ambiguous
}

// flush writes the row changes that the rewriter has buffered. The parameter end is true if they
// are the last changes of the statement.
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
