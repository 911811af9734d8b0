package journal

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// The length of a query event's fixed part, and the types of its status variables.
const (
	queryFixed      = 13
	statusCharset   = 4
	statusTimeZone  = 5
	statusCatalog   = 6
	statusInvoker   = 11
	statusDatabases = 12
	statusXID       = 17
)

// statusOf encodes the status variables of a query event: a catalog, the client's collation, and
// some variables that the parser skips. If effective is true, it also adds an XID. MySQL logs an
// XID only for DDL that has had an effect.
func statusOf(collation uint16, effective bool) []byte {
	b := []byte{0, 1, 2, 3, 4, statusCatalog, 3, 's', 't', 'd', statusCharset}
	b = binary.LittleEndian.AppendUint16(b, collation)
	b = append(b, 0, 0, 0, 0, statusTimeZone, 3, 'U', 'T', 'C', statusInvoker, 1, 'u', 2, 'h', 'h', statusDatabases, 2, 'a', 0, 'b', 'c', 0)
	if effective {
		b = append(b, statusXID, 1, 2, 3, 4, 5, 6, 7, 8)
	}
	return b
}

// ddl returns the events of a transaction that consists of one statement.
func ddl(g gtid.GTID, schema, sql string, status []byte) []byte {
	now := time.Unix(1e9, 0)
	b := binlog.AppendGTID(nil, binlog.Transaction{GTID: g, Length: 200}, 1, now, 0)
	body := make([]byte, queryFixed)
	body[8] = byte(len(schema))
	binary.LittleEndian.PutUint16(body[11:], uint16(len(status)))
	body = append(body, status...)
	body = append(append(append(body, schema...), 0), sql...)
	return binlog.AppendEvent(b, binlog.Header{Timestamp: 1e9, Type: binlog.Query, ServerID: 1}, body, 0)
}

// logged is a statement in a test's log.
type logged struct {
	sql    string
	noop   bool // the statement had no effect
	latin1 bool
}

// logOf returns a journal whose log has the given statements, one per value, numbered from 1.
func logOf(t *testing.T, list []logged) *Journal {
	t.Helper()
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	for i, s := range list {
		collation := uint16(255)
		if s.latin1 {
			collation = 8
		}
		g := memlog.GTID(int64(i + 1))
		events := ddl(g, "d", s.sql, statusOf(collation, !s.noop))
		l.Add(&entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1, Txns: []entry.Txn{{GTID: g, Size: uint64(len(events))}}, Events: events})
	}
	return New(l, Base{}, quiet())
}

// Dropped must find the routines that a server has dropped. A server that crashes during DROP
// PROCEDURE or DROP LIBRARY can keep the grants on the routine, because it removes them in a
// separate, unlogged step. Accounts could then call a new routine of that name without
// authorization.
func TestDroppedRoutinesAreFoundInLog(t *testing.T) {
	has := func(sql ...string) (list []logged) {
		for _, s := range sql {
			list = append(list, logged{sql: s})
		}
		return list
	}
	p := []queryevent.Routine{{Type: queryevent.Procedure, Schema: "d", Name: "p"}}
	for _, c := range []struct {
		name string
		list []logged
		have string // the transaction numbers in the server's executed GTID set
		want []queryevent.Routine
	}{
		{"dropped", has("CREATE PROCEDURE p()", "GRANT EXECUTE ON PROCEDURE p TO u", "DROP PROCEDURE p", "CREATE TABLE t (a INT)"), "1-4", p},
		{"of another schema", has("DROP FUNCTION IF EXISTS e.f"), "1", []queryevent.Routine{{Type: queryevent.Function, Schema: "e", Name: "f"}}},
		{"not executed", has("CREATE PROCEDURE p()", "DROP PROCEDURE p"), "1", nil},
		{"earlier GTID is missing", has("DROP PROCEDURE p", "DROP PROCEDURE q"), "2",
			[]queryevent.Routine{{Type: queryevent.Procedure, Schema: "d", Name: "q"}}},
		{"recreated", has("DROP PROCEDURE p", "CREATE PROCEDURE d.P()", "DROP DATABASE d"), "1-3", nil},
		{"a library", has("CREATE LIBRARY IF NOT EXISTS p LANGUAGE JAVASCRIPT AS 'x'", "DROP LIBRARY p"), "1-2",
			[]queryevent.Routine{{Type: queryevent.Library, Schema: "d", Name: "p"}}},
		{"a library is recreated", has("DROP LIBRARY p", "CREATE LIBRARY p LANGUAGE JAVASCRIPT AS 'x'"), "1-2", nil},
		{"a function is made", has("DROP PROCEDURE p", "CREATE FUNCTION p() RETURNS INT RETURN 1"), "1-2", p},
		{"recreated, not executed", has("DROP PROCEDURE p", "CREATE PROCEDURE p()"), "1", p},
		{"without effect", []logged{{sql: "DROP PROCEDURE IF EXISTS p", noop: true}}, "1", nil},
		{"another character set", []logged{{sql: "DROP PROCEDURE p", latin1: true}}, "1", p},
		{"name cannot be converted", []logged{{sql: "DROP PROCEDURE p"}, {sql: "CREATE PROCEDURE ö()", latin1: true}}, "1-2", nil},
		{"UTF-8", has("DROP PROCEDURE ö"), "1", []queryevent.Routine{{Type: queryevent.Procedure, Schema: "d", Name: "ö"}}},
		{"a statement that cannot be read", has("DROP PROCEDURE p", "CREATE DEFINER"), "1-2", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			u := memlog.GTID(1).Source.UUID.String()
			got, err := logOf(t, c.list).Dropped(t.Context(), memlog.Set(t, u+":"+c.have))
			if err != nil || !slices.Equal(got, c.want) {
				t.Errorf("%v, %v, want %v", got, err, c.want)
			}
		})
	}
}

func TestScanForDroppedRoutinesFailsIfLogIsIncomplete(t *testing.T) {
	j := logOf(t, []logged{{sql: "DROP PROCEDURE p"}})
	if got, err := j.Dropped(t.Context(), memlog.Set(t, memlog.GTID(1).Source.UUID.String()+":1-2")); err == nil {
		t.Errorf("%v of a log that lacks what the server has", got)
	}
}

// Dropped also finds a DROP statement that is split into chunks.
func TestDroppedRoutinesAreFoundInChunkedStatements(t *testing.T) {
	l := memlog.New(t)
	l.Add(&entry.Value{Kind: entry.Epoch, Epoch: 1, Node: 1})
	add := func(g gtid.GTID, sql string) {
		events := ddl(g, "d", sql, statusOf(255, true))
		txn := []entry.Txn{{GTID: g, Size: uint64(len(events))}}
		for at := 0; at < len(events); at += 100 {
			end := min(at+100, len(events))
			l.Add(&entry.Value{Kind: entry.Chunk, Epoch: 1, Node: 1, Txns: txn, Offset: uint64(at), Last: end == len(events), Events: events[at:end]})
		}
	}
	long := string(make([]byte, 2*maxRoutineHead))
	add(memlog.GTID(1), "DROP PROCEDURE p")
	add(memlog.GTID(2), "DROP PROCEDURE q")
	add(memlog.GTID(3), "CREATE PROCEDURE p() /*"+long+"*/ SELECT 1")
	j := New(l, Base{}, quiet())
	got, err := j.Dropped(t.Context(), memlog.Set(t, memlog.GTID(1).Source.UUID.String()+":1-3"))
	if want := []queryevent.Routine{{Type: queryevent.Procedure, Schema: "d", Name: "q"}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v, want %v", got, err, want)
	}
}

// The scan for dropped routines starts a given number of bytes before the server's position. If
// that part of the log has been trimmed, the scan starts at the oldest retained checkpoint.
func TestScanForDroppedRoutinesSkipsTrimmedLog(t *testing.T) {
	j := New(memlog.New(t), Base{}, quiet())
	j.index.list = nil
	for i := range 10 {
		j.index.add(checkpoint{next: instanceOf(i), executed: memlog.Set(t, firstOf(i)), bytes: uint64(100 * i)})
	}
	for _, c := range []struct {
		have, want int
		bytes      uint64
		trimmed    int
	}{{9, 6, 300, 0}, {9, 0, 1e6, 0}, {4, 2, 150, 0}, {9, 8, 1e6, 8}, {0, 0, 50, 0}} {
		j.log.(*memlog.Log).Trim(instanceOf(c.trimmed))
		if got := j.checkpointBefore(memlog.Set(t, firstOf(c.have)), c.bytes); got.next != instanceOf(c.want) {
			t.Errorf("%+v: from %d", c, got.next)
		}
	}
}

func instanceOf(i int) paxos.Instance { return paxos.Instance(1 + 10*i) }

// firstOf returns the GTID set of the first i transactions, as text.
func firstOf(i int) string {
	if i == 0 {
		return ""
	}
	return fmt.Sprintf("%v:1-%d", memlog.GTID(1).Source.UUID, i)
}

func FuzzRoutineOf(f *testing.F) {
	f.Add(ddl(memlog.GTID(1), "d", "DROP PROCEDURE p", statusOf(255, true)))
	f.Add(ddl(memlog.GTID(1), "d", "CREATE PROCEDURE p() SELECT 1", statusOf(8, false)))
	f.Fuzz(func(t *testing.T, events []byte) {
		r, change := queryevent.RoutineOf(events)
		if (change == queryevent.RoutineDropped || change == queryevent.RoutineCreated) && r.Name == "" {
			t.Errorf("%d of no routine", change)
		}
	})
}
