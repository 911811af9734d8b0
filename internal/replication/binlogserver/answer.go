package binlogserver

import (
	"bufio"
	"context"
	"encoding/binary"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// statement handles a SQL statement about the binary log.
func (s *Server) statement(ctx context.Context, x Session, st statement, text string) error {
	switch st.kind {
	case statementEvents:
		return s.showEvents(ctx, x, st.rest)
	case statementGrants:
		return showGrants(x, text)
	}
	if st.kind == statementStandby {
		return s.standby(ctx, x, st.rest)
	}
	if len(st.rest) > 0 {
		return refusal(wire.CodeSyntax, stateDenied, "phxsql: this statement must stand alone, without %q", st.rest[0].Text)
	}
	switch st.kind {
	case statementPort: // return the port that the client connected to, because gh-ost compares the result with its configured port
		return writeResultSet(x, []column{{st.column, typeBigint}}, [][]string{{strconv.Itoa(int(x.Port()))}})
	case statementGTIDMode:
		return s.showGTIDMode(x, st.column)
	case statementSnapshot:
		// The client asks for the binary log position of its snapshot, which is a Percona Server
		// feature. Return no rows, as MySQL does. Percona Server would return a position in its
		// local binary log, which is not valid in the cluster's binary log.
		return writeResultSet(x, []column{{"Variable_name", typeText}, {"Value", typeText}}, nil)
	case statementSupersede:
		return s.supersede(ctx, x)
	case statementCountTools:
		return writeResultSet(x, []column{{st.column, typeBigint}}, [][]string{{strconv.Itoa(s.o.CountTools())}})
	case statementCutover:
		return s.showCutover(x, st.column)
	case statementReplicas, statementSlaveHosts:
		return s.showReplicas(ctx, x, st.kind == statementSlaveHosts)
	}
	if _, _, err := x.Query("SHOW BINARY LOG STATUS"); err != nil { // ignore the result; the statement only makes mysqld check the client's privileges
		return err
	}
	var logs, status [][]string
	if len(s.o.Journal.Binlog().Files) > 0 {
		r, err := s.findExecutedPosition(ctx, x)
		if err != nil {
			return err
		}
		if st.kind == statementLogs {
			logs = fileRows(filesThrough(s.o.History.Binlog().Files, r.at))
		}
		status = [][]string{{journal.FileName(r.at.File), strconv.FormatUint(r.at.Pos, 10), "", "", r.executed.String()}}
	}
	if st.kind == statementLogs {
		return writeResultSet(x, []column{{"Log_name", typeText}, {"File_size", typeBigint}, {"Encrypted", typeText}}, logs)
	}
	return writeResultSet(x, []column{
		{"File", typeText}, {"Position", typeBigint}, {"Binlog_Do_DB", typeText}, {"Binlog_Ignore_DB", typeText}, {"Executed_Gtid_Set", typeText},
	}, status)
}

// fileRows returns the rows of SHOW BINARY LOGS.
func fileRows(files []journal.File) (rows [][]string) {
	for _, f := range files {
		rows = append(rows, []string{journal.FileName(f.Number), strconv.FormatUint(f.Size, 10), "No"})
	}
	return rows
}

// showReplicas answers SHOW REPLICAS. It lists the clients that are reading the binary log from
// any member, except those whose dump stops at the end of the log.
func (s *Server) showReplicas(ctx context.Context, x Session, old bool) error {
	if err := mayRead(x); err != nil {
		return err
	}
	columns := []column{{"Server_Id", typeInt}, {"Host", typeText}, {"Port", typeInt}, {"Source_Id", typeInt}, {"Replica_UUID", typeText}}
	if old {
		columns = []column{{"Server_id", typeInt}, {"Host", typeText}, {"Port", typeInt}, {"Master_id", typeInt}, {"Slave_UUID", typeText}}
	}
	readers := s.Readers()
	if s.o.OtherReaders != nil {
		readers = append(readers, s.o.OtherReaders(ctx)...)
	}
	var rows [][]string
	for _, r := range readers {
		if !r.NonBlocking {
			rows = append(rows, []string{strconv.FormatUint(uint64(r.ServerID), 10), "", "0", strconv.FormatUint(uint64(s.o.ServerID), 10), r.Name})
		}
	}
	return writeResultSet(x, columns, rows)
}

// showGrants answers SHOW GRANTS. When an account is granted RELOAD or REPLICATION SLAVE, the
// cluster substitutes narrower privileges. The result shows the original privilege names, because
// tools check for them.
func showGrants(x Session, text string) error {
	return x.Amend(text, rewrite.DisplayGrants, rewrite.ShownGrantWarning)
}

type column struct {
	name string
	kind byte
}

// The types of columns (enum_field_types).
const (
	typeInt    = 0x03
	typeBigint = 0x08
	typeText   = 0xfd
)

// resultSet streams the rows of a result set to the client.
type resultSet struct {
	x   Session
	w   *bufio.Writer
	seq byte
	b   []byte
}

// newResultSet writes the header of a result set:
//
//	number of columns | for each: a definition | EOF, unless CLIENT_DEPRECATE_EOF is set
func newResultSet(x Session, columns []column) *resultSet {
	t := &resultSet{x: x, w: bufio.NewWriter(x), seq: 1}
	count := wire.AppendLenenc(nil, uint64(len(columns)))
	if x.Capabilities()&wire.CapOptionalMetadata != 0 {
		count = append(count, 1) // this flag says that column definitions follow
	}
	t.packet(count)
	for _, c := range columns {
		t.packet(appendColumn(nil, c))
	}
	if x.Capabilities()&wire.CapDeprecateEOF == 0 {
		t.packet(appendEOF(nil, x.Status()))
	}
	return t
}

// appendColumn appends a definition: catalog, schema, table, original table, name, original name,
// the length of what follows, character set u16, length u32, type u8, flags u16, decimals u8, 0 u16.
func appendColumn(b []byte, c column) []byte {
	const binary63 = 63
	for _, text := range []string{"def", "", "", "", c.name, ""} {
		b = wire.AppendString(b, text)
	}
	charset := uint16(wire.CharsetUTF8MB4)
	size := uint32(1 << 20)
	if c.kind != typeText {
		charset = binary63
		size = 20
	}
	b = binary.LittleEndian.AppendUint16(append(b, 12), charset)
	b = binary.LittleEndian.AppendUint32(b, size)
	return append(b, c.kind, 0, 0, 0, 0, 0)
}

func appendEOF(b []byte, status uint16) []byte {
	return binary.LittleEndian.AppendUint16(append(b, wire.MarkEOF, 0, 0), status)
}

// packet writes one packet. Write errors are reported by end.
func (t *resultSet) packet(payload []byte) {
	t.b = wire.AppendPacket(t.b[:0], t.seq, payload)
	t.seq++
	_, _ = t.w.Write(t.b)
}

func (t *resultSet) row(fields []string) {
	var b []byte
	for _, f := range fields {
		b = wire.AppendString(b, f)
	}
	t.packet(b)
}

// end terminates the result set with an EOF packet, or with an OK packet that has the EOF header.
func (t *resultSet) end() error {
	if t.x.Capabilities()&wire.CapDeprecateEOF == 0 {
		t.packet(appendEOF(nil, t.x.Status()))
	} else {
		t.packet(append(binary.LittleEndian.AppendUint16([]byte{wire.MarkEOF, 0, 0}, t.x.Status()), 0, 0))
	}
	return t.w.Flush()
}

func writeResultSet(x Session, columns []column, rows [][]string) error {
	t := newResultSet(x, columns)
	for _, r := range rows {
		t.row(r)
	}
	return t.end()
}

func writeOK(x Session) error {
	b := binary.LittleEndian.AppendUint16([]byte{wire.MarkOK, 0, 0}, x.Status())
	_, err := x.Write(wire.AppendPacket(nil, 1, append(b, 0, 0)))
	return err
}
