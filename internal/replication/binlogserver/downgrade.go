package binlogserver

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
)

// These are the first MySQL versions that have each feature.
const (
	versionUCA9           = 80000 // the utf8mb4_0900 collations
	versionRoles          = 80000
	versionAtomicCreate   = 80021 // CREATE TABLE ... START TRANSACTION
	versionLoggedCascades = 90600
)

const (
	// maxEdited limits how many bytes of a query event or table map event are buffered for
	// conversion. The text of a longer statement is passed on unchanged. The limit does not apply
	// to query events if the migration to the cluster (phxsql import) excluded some tables or
	// databases. Every statement must then be checked for those objects, so query events are
	// buffered whole, up to max_allowed_packet.
	maxEdited = 1 << 20
	// rowsHead is the size of the table ID (u48) and the flags (u16) at the start of table map and
	// row events.
	rowsHead = 8

	rowsNoForeignKeys = 0x02 // flag of a row event: foreign keys are neither checked nor cascaded
	rowsCascades      = 0x10 // flag of a row event: cascaded changes are logged as separate events

	flagIgnorable = 0x80 // flag of an event that a replica need not understand
)

// stopStatement replaces DDL that must not run on the server that the cluster was migrated from. It
// calls a procedure that does not exist, so replication stops with an error. The original DDL is
// appended as a comment. The replacement must be valid SQL, so that the operator can skip it: MySQL
// 5.7 parses a transaction even when it skips that transaction by GTID.
const stopStatement = "CALL phxsql.excluded_from_import # "

// downgrader converts a stream of transactions for the former source: the server that the cluster
// was migrated from, which now replicates from the cluster. Every transaction keeps its size, so
// binary log positions stay valid. If an event's checksum is invalid before the conversion, it is
// still invalid afterward. The conversions are:
//
//   - All events get the cluster's server ID. A replica silently skips events with its own ID, and a
//     member may have the same ID as the former source.
//   - If the former source does not use GTIDs, the transactions become anonymous.
//   - For a server before 9.6, foreign keys are disabled. That server would otherwise repeat the
//     cascades that are already logged as rows.
//   - The cluster's internal changes become empty transactions and ignorable events.
//   - DDL on an object that the import has excluded is replaced with stopStatement.
//   - Statements are converted by FormerSource.convert.
//
// Anything else is passed on unchanged, and stops the replica if it cannot be applied.
type downgrader struct {
	to       *FormerSource
	serverID uint32
	emit     func([]byte) error

	split    binlog.Splitter
	header   binlog.Header
	buffered []byte // the beginning of the event, collected for conversion
	want     int    // number of bytes to collect in the buffered field; 0 once those bytes have been sent
	// These fields are two running checksums of the current event. The field logged covers the
	// original bytes, and the field sent covers the converted bytes.
	logged, sent uint32

	events  int      // number of events started in the current transaction
	ignored []uint64 // IDs of the cluster's internal tables in this transaction, whose rows are ignored
}

// write converts the next bytes of the stream. The slice b may end in the middle of an event.
func (d *downgrader) write(b []byte) error { return d.split.Split(b, d.begin, d.body) }

func (d *downgrader) begin(h binlog.Header, head []byte) error {
	if h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return fmt.Errorf("event of %d bytes: %w", h.Size, binlog.ErrMalformed)
	}
	if h.Type.IsGTID() {
		d.events, d.ignored = 0, d.ignored[:0]
	}
	d.events++
	d.header = h
	d.buffered = append(d.buffered[:0], head...)
	d.want = binlog.HeaderSize + rowsHead
	if h.Type == binlog.Query || h.Type == binlog.TableMap || h.Type == binlog.GTID {
		d.want = maxEdited
	}
	if int(h.Size) <= d.want+binlog.ChecksumSize || (h.Type == binlog.Query && d.to.Migrated != nil) {
		d.want = int(h.Size)
	}
	return nil
}

func (d *downgrader) body(b []byte) error {
	left := int(d.split.Left())
	if d.want > 0 {
		n := min(len(b), d.want-len(d.buffered))
		if d.buffered = append(d.buffered, b[:n]...); len(d.buffered) < d.want {
			return nil
		}
		d.want = 0
		b = b[n:]
		left = left - n
		if err := d.emit(d.convertBuffered()); err != nil {
			return err
		}
	}
	n := min(len(b), max(left-binlog.ChecksumSize, 0))
	d.logged, d.sent = crc32.Update(d.logged, crc32.IEEETable, b[:n]), crc32.Update(d.sent, crc32.IEEETable, b[:n])
	if err := d.emit(b[:n]); err != nil || n == len(b) {
		return err
	}
	return d.emit(d.correct(slices.Clone(b[n:]), binlog.ChecksumSize-(left-n)))
}

// correct changes an event's original checksum into the checksum of the converted event. The
// checksum can arrive in parts: b is the part that starts at the given byte offset.
func (d *downgrader) correct(b []byte, offset int) []byte {
	for i := range b {
		b[i] ^= byte((d.logged ^ d.sent) >> (8 * (offset + i)))
	}
	return b
}

// convertBuffered converts the buffered part of the event, which may be the whole event, and
// returns the result.
func (d *downgrader) convertBuffered() []byte {
	event, whole := d.buffered, len(d.buffered) == int(d.header.Size)
	data := event
	if whole {
		data = event[:len(event)-binlog.ChecksumSize]
	}
	d.logged = crc32.ChecksumIEEE(data)
	if whole && d.header.Type == binlog.Query {
		if instead, replaced := d.statement(event); replaced {
			return instead
		}
	}
	d.edit(data)
	d.sent = crc32.ChecksumIEEE(data)
	d.correct(event[len(data):], 0)
	return event
}

// statement converts the SQL text of a whole query event, in place, for the server that the cluster
// was migrated from. If that server must not execute the statement, this method returns the events
// that replace it.
func (d *downgrader) statement(event []byte) (instead []byte, replaced bool) {
	q, ok := queryevent.Parse(event)
	if !ok || q.Text == "BEGIN" || !binlog.Verify(event) {
		return nil, false
	}
	h := d.header
	h.ServerID = d.serverID
	if d.events == 2 && d.to.isHousekeeping(q) {
		return queryevent.AppendNoOp(nil, h)
	}
	if d.to.changesExcluded(q) {
		return queryevent.AppendSubstitute(nil, h, stopStatement+strings.Join(strings.Fields(q.Text), " ")), true
	}
	d.to.convert(q, event[len(event)-binlog.ChecksumSize-len(q.Text):][:len(q.Text)])
	return nil, false
}

// edit converts the header and the fixed fields at the beginning of an event, in place, so that the
// server that the cluster was migrated from can apply the event.
func (d *downgrader) edit(event []byte) {
	const (
		typeAt   = 4
		serverAt = 5
		flagsAt  = 17
		gtidSize = 1 + 16 + 8
	)
	binary.LittleEndian.PutUint32(event[serverAt:], d.serverID)
	body := event[binlog.HeaderSize:]
	if len(body) < rowsHead {
		return
	}
	switch d.header.Type {
	case binlog.GTID:
		if !d.to.GTIDs && len(body) >= gtidSize {
			event[typeAt] = byte(binlog.AnonymousGTID)
			clear(body[1:gtidSize])
		}
		return
	case binlog.Query:
		queryevent.MapCollations(event, d.to.collation)
		return
	case binlog.TableMap:
		if name := body[rowsHead:]; len(name) > 0 && len(name) > int(name[0]) && d.to.isInternalSchema(string(name[1:1+int(name[0])])) {
			d.ignored = append(d.ignored, rowevent.TableID(body))
		}
	case binlog.WriteRows, binlog.UpdateRows, binlog.DeleteRows, binlog.PartialUpdateRows:
		if flags := &body[rowsHead-2]; *flags&rowsCascades != 0 && d.to.Version < versionLoggedCascades {
			*flags = *flags&^rowsCascades | rowsNoForeignKeys
		}
	default:
		return
	}
	if slices.Contains(d.ignored, rowevent.TableID(body)) {
		event[typeAt] = byte(binlog.Ignorable)
		event[flagsAt] |= flagIgnorable
	}
}
