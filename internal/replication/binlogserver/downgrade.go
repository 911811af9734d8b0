package binlogserver

import (
	"encoding/binary"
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
	versionSchemaKeys     = 80016 // the ENCRYPTION option of a database
	versionAtomicCreate   = 80021 // CREATE TABLE ... START TRANSACTION
	versionLoggedCascades = 90600
)

const (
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

// downgrader is the edit that converts transactions for the former source: the server that the
// cluster was migrated from, which now replicates from the cluster. The conversions are:
//
//   - All events get the cluster's server ID. A replica silently skips events with its own ID, and a
//     member may have the same ID as the former source.
//   - If the former source does not use GTIDs, the transactions become anonymous.
//   - For a server before 9.6, foreign keys are disabled. That server would otherwise repeat the
//     cascades that are already logged as rows.
//   - The cluster's internal changes become empty transactions and ignorable events.
//   - DDL on an object that the import has excluded is replaced with stopStatement.
//   - A server without a keyring gets no encryption; see FormerSource.removeEncryption.
//   - Statements are converted by FormerSource.convert.
//
// Anything else is passed on unchanged, and stops the replica if it cannot be applied.
type downgrader struct {
	to       *FormerSource
	serverID uint32

	events  int      // number of events started in the current transaction
	ignored []uint64 // IDs of the cluster's internal tables in this transaction, whose rows are ignored
}

// wants implements edit. If the migration to the cluster (phxsql import) excluded some tables or
// databases, every statement must be checked for those objects. Query events are then buffered
// whole, up to max_allowed_packet.
func (d *downgrader) wants(h binlog.Header) int {
	if h.Type.IsGTID() {
		d.events, d.ignored = 0, d.ignored[:0]
	}
	d.events++
	switch {
	case h.Type == binlog.Query && d.to.Migrated != nil:
		return int(h.Size)
	case h.Type == binlog.Query, h.Type == binlog.TableMap, h.Type == binlog.GTID:
		return maxEdited
	}
	return binlog.HeaderSize + rowsHead
}

// apply implements edit.
func (d *downgrader) apply(h binlog.Header, event []byte) []byte {
	if h.Type == binlog.Query && len(event) == int(h.Size) {
		if instead, replaced := d.statement(h, event); replaced {
			return instead
		}
	}
	d.convertHead(h.Type, withoutSum(h, event))
	return nil
}

// statement converts the SQL text of a whole query event, in place, for the server that the cluster
// was migrated from. If that server must not execute the statement, this method returns the events
// that replace it.
func (d *downgrader) statement(h binlog.Header, event []byte) (instead []byte, replaced bool) {
	q, ok := queryevent.Parse(event)
	if !ok || q.Text == "BEGIN" || !binlog.Verify(event) {
		return nil, false
	}
	h.ServerID = d.serverID
	if d.events == 2 && d.to.isHousekeeping(q) {
		return queryevent.AppendNoOp(nil, h)
	}
	if d.to.changesExcluded(q) {
		return queryevent.AppendSubstitute(nil, h, stopStatement+strings.Join(strings.Fields(q.Text), " ")), true
	}
	if d.events == 2 && d.to.onlyEncrypts(q) {
		return queryevent.AppendNoOp(nil, h)
	}
	text := event[len(event)-binlog.ChecksumSize-len(q.Text):][:len(q.Text)]
	d.to.convert(q, text)
	d.to.removeEncryption(q, text)
	return nil, false
}

// convertHead converts the header and the fixed fields at the beginning of an event, in place, so
// that the server that the cluster was migrated from can apply the event.
func (d *downgrader) convertHead(kind binlog.Type, event []byte) {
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
	switch kind {
	case binlog.GTID:
		if !d.to.GTIDs && len(body) >= gtidSize {
			event[typeAt] = byte(binlog.AnonymousGTID)
			clear(body[1:gtidSize])
		}
		return
	case binlog.Query:
		queryevent.MapCollations(event, d.to.collation)
		if d.to.NoKeyring {
			queryevent.ClearDefaultEncryption(event)
		}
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
