package replicator

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// These binary log event types have no constant in package binlog.
const (
	intVar       binlog.Type = 5
	appendBlock  binlog.Type = 9
	deleteFile   binlog.Type = 11
	random       binlog.Type = 13
	userVar      binlog.Type = 14
	beginLoad    binlog.Type = 17
	executeLoad  binlog.Type = 18
	writeRowsV1  binlog.Type = 23
	updateRowsV1 binlog.Type = 24
	deleteRowsV1 binlog.Type = 25
	incident     binlog.Type = 26
	viewChange   binlog.Type = 37
)

// ErrUnusableBinlog means that replication cannot continue from the source's binary log, so a new
// initial copy is needed.
var ErrUnusableBinlog = errors.New("the source's binary log cannot be replicated")

// transaction is a source transaction that is being assembled from its events.
type transaction struct {
	tagged   []byte             // the GTID event, if the GTID has a tag
	tx       binlog.Transaction // the parsed GTID event; the transaction number is 0 if the source has no GTIDs
	serverID uint32
	at       time.Time // commit time on the source

	logGTID     gtid.GTID // the GTID to use in the cluster's log; zero if the log already has the transaction
	skip        bool      // true if the operator chose to skip the transaction
	replacement string    // the statement that the operator supplied as a replacement, in UTF-8

	open     bool // true if the transaction started with BEGIN or an XA statement
	ended    bool
	complete bool             // true once all events have been read
	changes  int              // number of statements and row events that change replicated objects
	tableDDL *ddl.Statement   // the statement, if rows must be compared again after it
	written  []schema.Pattern // the tables that the transaction's row events refer to
	named    []schema.Pattern // the objects that the transaction's statements refer to
	context  bool             // true if an event that sets session state for the next statement was omitted
	maps     tableMaps
	omitted  [2]string        // a statement that was omitted, and why
	refused  *api.FollowPause // why members cannot apply the transaction; nil if they can

	// The field soleEvent is a query event that replaces the whole body; see replaceBody.
	soleEvent []byte
	ifNotSole *api.FollowPause // the refusal that applies if the transaction has any other change

	// The field harmless is true if the statement is a FLUSH that does not reload the accounts, or
	// DDL on objects that are not replicated.
	harmless bool

	// The field lastInsertID is true if an Intvar event gave a value of LAST_INSERT_ID() for the
	// next statement. Intvar events are not replicated. Unlike events with other session state,
	// such an event does not prove that the statement uses the value. The source also logs the
	// event if another session reads performance_schema.variables_by_thread while the statement
	// runs.
	lastInsertID bool

	body spool
}

// refuse marks the transaction as one that members cannot apply, because of the statement q. The
// transaction then stays out of the cluster's log, and the import pauses. If refuse is called
// again, the first reason is kept.
func (t *transaction) refuse(q query, reason string) {
	if t.refused == nil {
		t.refused = pauseAt(q, reason)
	}
}

// replaceBody makes members apply one query event, derived from the statement q, in place of the
// whole transaction. For example, BEGIN; TRUNCATE TABLE t; COMMIT becomes TRUNCATE TABLE t. If the
// transaction has any other change, addChange refuses it with the given reason.
func (t *transaction) replaceBody(q query, event []byte, reason string) {
	t.soleEvent, t.ifNotSole = event, cmp.Or(t.ifNotSole, pauseAt(q, reason))
}

// addChange counts a statement or row event that members must apply.
func (t *transaction) addChange() {
	if t.changes++; t.changes > 1 {
		t.refused = cmp.Or(t.refused, t.ifNotSole)
	}
}

// begin processes the event with which a transaction begins.
func (r *eventReader) begin(h binlog.Header, head []byte) error {
	event, err := r.readWhole(h, head)
	if err != nil {
		return err
	}
	t := r.txn
	t.body.reset()
	*t = transaction{body: t.body, serverID: h.ServerID, at: time.Unix(int64(h.Timestamp), 0)}
	if h.Type == binlog.GTIDTagged {
		t.tagged = event
		t.tx, err = binlog.ParseGTID(event)
	} else {
		t.tx, err = binlog.ParseOldGTID(event)
	}
	if at, err := binlog.CommitTime(event); err == nil && at.Unix() > 0 {
		t.at = at
	}
	return err
}

// examine processes one event of the current transaction. It keeps, translates or omits the event,
// or refuses the whole transaction.
func (r *eventReader) examine(h binlog.Header, head []byte) error {
	t := r.txn
	switch h.Type {
	case binlog.Query:
		return r.statement(h, head)
	case binlog.TableMap:
		return r.tableMap(h, head)
	case binlog.WriteRows, binlog.UpdateRows, binlog.DeleteRows, binlog.PartialUpdateRows:
		return r.rows(h, head)
	case binlog.TransactionPayload:
		return r.payload(h, head)
	case binlog.XID, binlog.XAPrepare:
		t.ended = true
		return r.copyEvent(&t.body, h, head, 0)
	case binlog.RowsQuery:
		if r.filter.Empty() { // keep the event only if there is no filter, because the statement text can contain values of excluded tables
			return r.copyEvent(&t.body, h, head, 0)
		}
	case intVar:
		event, err := r.readWhole(h, head)
		if err != nil {
			return err
		}
		const lastInsertID = 1 // the first byte of the body names the variable
		if event[binlog.HeaderSize] == lastInsertID {
			t.lastInsertID = true
		} else {
			t.context = true
		}
		return nil
	case random, userVar:
		t.context = true
	case beginLoad, appendBlock, deleteFile, executeLoad:
		t.refuse(query{}, statementFormat)
	case writeRowsV1, updateRowsV1, deleteRowsV1:
		t.refuse(query{}, "the source logged version 1 row events; turn off log_bin_use_v1_row_events")
	case incident:
		return fmt.Errorf("%w: an incident event reports that changes are missing from it", ErrUnusableBinlog)
	case viewChange: // written by Group Replication
	default:
		if h.Flags&binlog.FlagIgnorable == 0 {
			t.refuse(query{}, fmt.Sprintf("the transaction has an unsupported event: %v", h.Type))
		}
	}
	return r.copyEvent(io.Discard, h, head, 0)
}

// finish completes a transaction that has been read from the source, and returns the events that
// must precede its body in the log. If nothing is left for the members to apply, the transaction
// becomes an empty transaction with the same GTID. If isolated is true, the GTID event tells the
// members not to apply the transaction in parallel with earlier ones.
func (t *transaction) finish(isolated bool) ([]byte, error) {
	empty := t.skip || t.changes == 0
	if empty || t.soleEvent != nil {
		t.body.reset()
	}
	if !empty {
		if _, err := t.body.Write(t.soleEvent); err != nil {
			return nil, err
		}
	}
	head := t.tagged // keep the source's GTID event; its length field may be wrong now, but replicas find the end of a transaction from its events
	if t.logGTID.Tag == "" {
		tx := t.tx
		tx.GTID = t.logGTID
		if isolated || t.soleEvent != nil {
			tx.LastCommitted, tx.SequenceNumber = 0, 0
		}
		head = gtidEvent(tx, t.serverID, t.at, t.body.size)
	}
	if empty {
		return queryevent.EmptyReplacement(head, t.at)
	}
	return head, nil
}

// gtidEvent encodes the GTID event that begins a transaction. The last argument is the total size
// of the transaction's other events.
func gtidEvent(tx binlog.Transaction, serverID uint32, at time.Time, size uint64) []byte {
	for tx.Length = size; ; {
		head := binlog.AppendGTID(nil, tx, serverID, at, 0)
		if tx.Length == uint64(len(head))+size {
			return head
		}
		tx.Length = uint64(len(head)) + size
	}
}
