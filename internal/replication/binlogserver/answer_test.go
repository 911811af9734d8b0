package binlogserver

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func scriptOf(text string) *sqltext.Script { return rewrite.ScriptOf(text, sqltext.Mode{}) }

// answerOf runs a command and returns the rows of its result set.
func answerOf(t *testing.T, s *Server, caps uint32, command string) (rows []string, refused *wire.Error) {
	t.Helper()
	executed, _ := s.o.Executed(t.Context())
	x := &session{grants: reads, caps: caps, executed: executed.String()}
	if !s.Handles(command[0], nil, scriptOf(command[1:])) {
		t.Fatalf("%q is not answered", command)
	}
	if err := s.Answer(t.Context(), x, command[0], []byte(command)[1:], scriptOf(command[1:])); err != nil {
		t.Fatal(err)
	}
	all := packets(t, x.Bytes())
	if e, ok := wire.ParseError(all[0]); ok {
		return nil, e
	}
	c := wire.Cursor{Rest: all[0]}
	columns := int(c.Lenenc())
	if caps&wire.CapOptionalMetadata != 0 && c.U8() != 1 {
		t.Fatal("no metadata flag after the column count")
	}
	all = all[1+columns:]
	if caps&wire.CapDeprecateEOF == 0 {
		if !wire.IsEOF(all[0]) {
			t.Fatalf("no EOF after %d columns", columns)
		}
		all = all[1:]
	}
	for i, p := range all {
		if p[0] == wire.MarkEOF {
			if i != len(all)-1 {
				t.Fatal("something follows the end")
			}
			return rows, nil
		}
		c := wire.Cursor{Rest: p}
		var fields []string
		for range columns {
			f, _ := c.Field()
			fields = append(fields, string(f))
		}
		if c.Bad || len(c.Rest) > 0 {
			t.Fatalf("row %d is malformed: %q", i, p)
		}
		rows = append(rows, strings.Join(fields, "|"))
	}
	t.Fatal("the answer has no end")
	return nil, nil
}

func TestBinlogStatementsAreAnsweredFromClusterLog(t *testing.T) {
	s := newTestServer(t, busyLog())
	for _, caps := range []uint32{0, wire.CapDeprecateEOF, wire.CapDeprecateEOF | wire.CapOptionalMetadata} {
		logs, _ := answerOf(t, s, caps, "\x03-- a comment\nSHOW /*!50000 BINARY */ LOGS; # another")
		if len(logs) != 3 || !strings.HasPrefix(logs[0], "binlog.000001|") || !strings.HasSuffix(logs[2], "|No") {
			t.Errorf("SHOW BINARY LOGS gives %q", logs)
		}
		status, _ := answerOf(t, s, caps, "\x03/* a tool of some name, version 1.2 */ show /* from a tool */ master\n status ; ")
		last, _, _ := strings.Cut(strings.TrimSuffix(logs[2], "|No"), "\n")
		if want := last + "|||" + s.o.Journal.Binlog().Executed.String(); len(status) != 1 || status[0] != want {
			t.Errorf("SHOW MASTER STATUS gives %q, want %q", status, want)
		}
		if port, _ := answerOf(t, s, caps, "\x03select @@global.port"); len(port) != 1 || port[0] != "3306" {
			t.Errorf("the port is %v", port)
		}
		first, _ := answerOf(t, s, caps, "\x03show binlog events limit 1")
		if len(first) != 1 || !strings.HasPrefix(first[0], "binlog.000001|4|Format_desc|") {
			t.Errorf("the first event is %q", first)
		}
		events, _ := answerOf(t, s, caps, "\x03SHOW BINLOG EVENTS IN 'binlog.000002' LIMIT 1, 3")
		if len(events) != 3 || !strings.HasPrefix(events[0], "binlog.000002|127|Previous_gtids|4242|") ||
			!strings.Contains(events[1], "|Gtid|1|") || !strings.HasSuffix(events[1], "GTID_NEXT= 'aa000000-0000-0000-0000-000000000002:7'") {
			t.Errorf("SHOW BINLOG EVENTS gives %q", events)
		}
	}
	if grants, _ := answerOf(t, s, 0, "\x03show /* gh-ost */ grants for current_user()"); len(grants) != 1 ||
		grants[0] != "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO `cdc`@`%`" {
		t.Errorf("SHOW GRANTS gives %q", grants)
	}
	for _, c := range []struct {
		command string
		code    uint16
	}{
		{"\x16SHOW BINARY LOG STATUS", wire.CodeCannotPrepare},
		{"\x03SHOW BINARY LOGS; DROP TABLE x", wire.CodeSyntax},
		{"\x03SHOW BINLOG EVENTS LIMIT x", wire.CodeSyntax},
		{"\x03SHOW BINLOG EVENTS IN 'binlog.000099'", wire.CodeCommandFailed},
	} {
		if _, e := answerOf(t, s, 0, c.command); e == nil || e.Code != c.code {
			t.Errorf("%q gives %v, want %d", c.command, e, c.code)
		}
	}
	for _, other := range []string{
		"\x03SELECT 1", "\x03SHOW BINLOG", "\x03SHOW TABLES", "\x03", "\x0e", "\x03SELECT @@global.gtid_executed", "\x03sh",
		"\x16SHOW GRANTS", "\x03SHOW GRANTS; SELECT 1", "\x03SHOW VARIABLES LIKE 'sql_mode'", "\x03SELECT '@@server_id'",
		"\x03SELECT CONNECTION_ID(), @@GLOBAL.server_uuid", "\x03KILL IF(@@GLOBAL.server_uuid = 'a', 1, 0)",
		"\x03SET @@GLOBAL.gtid_purged = ''", "\x03CREATE PROCEDURE p() BEGIN DO 1; SELECT @@server_id; END", "\x03" + `DO 'a\', @@server_id, \'b'`,
		"\x03" + `DO 'a\', @@server_id -- '`,
	} {
		if s.Handles(other[0], nil, scriptOf(other[1:])) {
			t.Errorf("%q is taken", other)
		}
	}
	const inString = `SELECT '\', '@@server_id', ', @@server_id'`
	if s.Handles(wire.ComQuery, nil, rewrite.ScriptOf(inString, sqltext.Mode{NoBackslashEscapes: true})) {
		t.Errorf("%q is taken", inString)
	}
}

// SHOW BINARY LOG STATUS reports the position that the local mysqld has executed, not the end of
// the log. A client that copies the tables of a lagging member can then replicate from that
// position without missing a transaction.
func TestShowBinaryLogStatusReportsExecutedPosition(t *testing.T) {
	s := newTestServer(t, busyLog())
	have := &gtid.Set{}
	for g := range s.o.Journal.Binlog().Executed.All() {
		x := &session{grants: reads, executed: have.String()}
		if err := s.Answer(t.Context(), x, wire.ComQuery, nil, scriptOf("SHOW BINARY LOG STATUS")); err != nil {
			t.Fatal(err)
		}
		row := wire.Cursor{Rest: packets(t, x.Bytes())[7]}
		file := string(row.LenencBytes())
		pos, err := strconv.ParseUint(string(row.LenencBytes()), 10, 32)
		if err != nil {
			t.Fatal(err)
		}
		rest, err := received(t, s, dumpCommand(file, uint32(pos), flagNonBlock, 1))
		if err != nil {
			t.Fatalf("after %v, at %s:%d: %v", have, file, pos, err)
		}
		first := slices.IndexFunc(rest, func(line string) bool { return strings.Contains(line, "000000-") })
		if first < 0 || !strings.HasSuffix(rest[first], " "+g.String()) {
			t.Fatalf("after %v, at %s:%d: got %q, want %v", have, file, pos, rest[:min(3, len(rest))], g)
		}
		have.Add(g)
	}
}

// The query for Percona Server's snapshot position must return no rows. Percona's mysqldump then
// falls back to locking the tables and using SHOW BINARY LOG STATUS.
func TestQueryForPerconaSnapshotReturnsNoRows(t *testing.T) {
	s := newTestServer(t, busyLog())
	for _, text := range []string{"SHOW STATUS LIKE 'binlog_snapshot_%'", `show session status like "Binlog\_snapshot\_file";`} {
		if rows, refused := answerOf(t, s, 0, "\x03"+text); len(rows) > 0 || refused != nil {
			t.Errorf("%s: %q, %v", text, rows, refused)
		}
	}
	for _, text := range []string{"SHOW STATUS LIKE 'Binlog_snapshot_gtid_executed'", "SHOW STATUS LIKE", "SHOW TABLE STATUS LIKE 'binlog_snapshot_%'"} {
		if s.Handles(wire.ComQuery, nil, scriptOf(text)) {
			t.Errorf("%s does not reach the server", text)
		}
	}
}

// mysqld would answer these statements later, with a position in its own binary log.
func TestIndirectReadsOfPositionAreRefused(t *testing.T) {
	s := newTestServer(t, busyLog())
	for _, text := range []string{
		"CREATE PROCEDURE p() BEGIN DO 1; SHOW BINARY LOG STATUS; END",
		"SET @q = 'show binary logs'; PREPARE s FROM @q; EXECUTE s",
	} {
		if _, e := answerOf(t, s, 0, "\x03"+text); e == nil || e.Code != wire.CodeNotSupported {
			t.Errorf("%s gives %v", text, e)
		}
	}
	for _, text := range []string{"CREATE TABLE t (a INT COMMENT 'SHOW BINARY LOGS')", "SET @q = 'SHOW BINARY LOGS'", "CREATE PROCEDURE p() SHOW TABLES"} {
		if s.Handles(wire.ComQuery, nil, scriptOf(text)) {
			t.Errorf("%s does not reach the server", text)
		}
	}
}
