package binlogserver

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// infoSize is the length of the event prefix that SHOW BINLOG EVENTS examines.
const infoSize = 2048

// errStop ends a scan of the log early.
var errStop = errors.New("stop scanning")

// Errors of SHOW BINLOG EVENTS, with the texts of MySQL.
var (
	errNoSuchFile  = errors.New("Could not find target log") //nolint:staticcheck // tools look for this text
	errWrongOffset = errors.New("Wrong offset or I/O error") //nolint:staticcheck // tools look for this text
)

// listing writes the rows of SHOW BINLOG EVENTS.
type listing struct {
	t        *resultSet
	serverID uint32
	applied  *gtid.Set // the listing ends before the first transaction that the local server lacks
	sel      selection
	number   uint64 // the file to list; 0 means the file of the first transaction
	next     uint64 // the following file, once it is known
	pos      uint64
	correct  *rowevent.Corrector // applies the same corrections and edits as a dump does
	split    binlog.Splitter
	head     binlog.Header
	at       uint64 // position of the current event
	body     []byte // prefix of the current event's body
}

// showEvents lists the events of one file.
func (s *Server) showEvents(ctx context.Context, x Session, words sqltext.Tokens) error {
	sel, ok := parseSelection(words)
	if !ok {
		return refusal(wire.CodeSyntax, stateDenied,
			"You have an error in your SQL syntax: SHOW BINLOG EVENTS [IN 'file'] [FROM position] [LIMIT [offset,] count]")
	}
	if err := mayRead(x); err != nil {
		return err
	}
	var number uint64 // 0 selects the first available file
	r := request{file: sel.file, pos: uint64(binlog.MagicSize)}
	from, err := s.o.History.ReadAfter(ctx, s.o.History.Binlog().Purged)
	if sel.file != "" {
		from, err = s.find(ctx, &r)
		if refused, ok := errors.AsType[*wire.Error](err); ok && refused.Code == wire.CodeCannotSendBinlog {
			err = errNoSuchFile
		}
		number = r.from.File
	}
	var applied *gtid.Set
	if err == nil {
		applied, err = s.o.Executed(ctx)
	}
	if err != nil {
		return refusal(wire.CodeCommandFailed, stateGeneral, "Error when executing command SHOW BINLOG EVENTS: %v", err)
	}
	l := &listing{serverID: s.o.ServerID, applied: applied, sel: sel, number: number, t: newResultSet(x, []column{
		{"Log_name", typeText}, {"Pos", typeBigint}, {"Event_type", typeText}, {"Server_id", typeBigint}, {"End_log_pos", typeBigint}, {"Info", typeText},
	})}
	l.correct = presentation{agent: s.o.Agent}.chain(func(b []byte) error { return l.split.Split(b, l.begin, l.more) })
	if f := from.Files(); f.Number == l.number || (l.number == 0 && f.End == f.Start()) {
		err = l.File(f)
	}
	if err == nil {
		err = from.Read(ctx, l)
	}
	if err != nil && !errors.Is(err, errStop) {
		err = refusal(wire.CodeCommandFailed, stateGeneral, "Error when executing command SHOW BINLOG EVENTS: %v", err)
		return &midResponseError{l.t.seq, errors.Join(err, l.t.w.Flush())}
	}
	return l.t.end()
}

// File implements journal.Visitor. It lists the header events of a file, or the event that ends it.
func (l *listing) File(f journal.Files) error {
	switch {
	case f.Number < l.number:
		return nil
	case l.number == 0:
		l.number = f.Number
	case f.Number > l.number:
		l.next = f.Number
		if f.End == f.Start() {
			return l.close()
		}
		return nil
	}
	l.pos = uint64(binlog.MagicSize)
	return l.Events(journal.FileHead(nil, "", l.serverID, time.Time{}, f.Previous))
}

// close lists the event that ends the file.
func (l *listing) close() error {
	return errors.Join(l.Events(closingEvent(l.next, l.serverID, time.Time{}, l.pos)), errStop)
}

// Transaction implements journal.Visitor.
func (l *listing) Transaction(t *entry.Txn, at journal.Position) (bool, error) {
	if !l.applied.Contains(t.GTID) {
		return false, errStop
	}
	if l.next != 0 {
		return false, l.close()
	}
	if l.number == 0 { // the start of the file has been trimmed
		l.number = at.File
	}
	l.pos = at.Pos
	return at.File == l.number, nil
}

// Committed implements journal.Visitor.
func (l *listing) Committed(*entry.Txn) error { return nil }

// Events implements journal.Visitor. It lists the events in the next part of a transaction.
func (l *listing) Events(b []byte) error { return l.correct.Write(b) }

func (l *listing) begin(h binlog.Header, _ []byte) error {
	l.head = h
	l.at = l.pos
	l.body = l.body[:0]
	if l.pos += uint64(h.Size); l.at < l.sel.from && l.sel.from < l.pos {
		return errWrongOffset
	}
	return nil
}

func (l *listing) more(b []byte) error {
	if free := infoSize - len(l.body); free > 0 {
		l.body = append(l.body, b[:min(free, len(b))]...)
	}
	if int(l.split.Left()) > len(b) || l.at < l.sel.from {
		return nil
	}
	if l.sel.skip > 0 {
		l.sel.skip--
		return nil
	}
	if l.sel.limit == 0 {
		return errStop
	}
	l.sel.limit--
	if end := int(l.head.Size) - binlog.HeaderSize - binlog.ChecksumSize; end >= 0 && len(l.body) > end {
		l.body = l.body[:end]
	}
	l.t.row([]string{
		journal.FileName(l.number), strconv.FormatUint(l.at, 10), eventName(l.head.Type), strconv.FormatUint(uint64(l.head.ServerID), 10),
		strconv.FormatUint(l.pos, 10), l.info(),
	})
	return nil
}

// eventNames are the event type names that MySQL shows.
var eventNames = map[binlog.Type]string{
	binlog.Query: "Query", binlog.Rotate: "Rotate", binlog.FormatDescription: "Format_desc", binlog.XID: "Xid",
	5: "Intvar", 13: "RAND", 14: "User var", binlog.TableMap: "Table_map", binlog.RowsQuery: "Rows_query",
	binlog.WriteRows: "Write_rows", binlog.UpdateRows: "Update_rows", binlog.DeleteRows: "Delete_rows",
	binlog.GTID: "Gtid", binlog.PreviousGTIDs: "Previous_gtids", binlog.XAPrepare: "XA_prepare", binlog.PartialUpdateRows: "Update_rows_partial",
	binlog.TransactionPayload: "Transaction_payload", binlog.GTIDTagged: "Gtid_tagged", binlog.Ignorable: "Ignorable",
}

func eventName(t binlog.Type) string {
	if name := eventNames[t]; name != "" {
		return name
	}
	return fmt.Sprintf("Unknown (%d)", t)
}

// info returns the Info column for the event, as MySQL does.
func (l *listing) info() string {
	b, le := l.body, binary.LittleEndian
	switch l.head.Type {
	case binlog.PreviousGTIDs:
		if set, err := gtid.DecodeSet(b); err == nil {
			return set.String()
		}
	case binlog.GTID, binlog.GTIDTagged:
		event := binlog.AppendEvent(nil, l.head, b, 0)
		if t, err := binlog.ParseGTID(event); err == nil {
			return "SET @@SESSION.GTID_NEXT= '" + t.GTID.String() + "'"
		}
	case binlog.Rotate:
		return journal.FileName(l.next) + ";pos=4"
	case binlog.XID:
		if len(b) >= 8 {
			return fmt.Sprintf("COMMIT /* xid=%d */", le.Uint64(b))
		}
	case binlog.Query:
		return queryInfo(b)
	case binlog.TableMap:
		if m, ok := rowevent.ReadMapHead(binlog.AppendEvent(nil, l.head, b, 0)); ok {
			return fmt.Sprintf("table_id: %d (%s.%s)", m.ID, m.Schema, m.Name)
		}
	case binlog.WriteRows, binlog.UpdateRows, binlog.DeleteRows, binlog.PartialUpdateRows:
		if len(b) >= 8 {
			return fmt.Sprintf("table_id: %d", rowevent.TableID(b))
		}
	}
	return ""
}

// queryInfo returns the statement, prefixed with its default schema.
func queryInfo(b []byte) string {
	schema, text := queryevent.SplitBody(b)
	if len(schema) == 0 || string(text) == "BEGIN" || string(text) == "COMMIT" {
		return string(text)
	}
	return "use `" + string(schema) + "`; " + string(text)
}
