package undo

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// TestUndo runs on a plain MySQL server, whose binary log serves as the replicated log. A replica
// of that server applies the events that each undo writes to the binary log, which verifies those
// events.
func TestUndo(t *testing.T) {
	testenv.OnlyFull(t)
	s := startServers(t, loggedCascades)
	for _, sc := range slices.Concat(conflictScenarios, logScenarios, foreignKeyScenarios, schemaScenarios) {
		t.Run(sc.name, func(t *testing.T) { sc.run(s.fixture(t)) })
	}
	t.Run("repeated", func(t *testing.T) { testRepeated(s.fixture(t)) })
	t.Run("repeated partial", func(t *testing.T) { testRepeatedPartial(s.fixture(t)) })
	t.Run("one pass", func(t *testing.T) { testOnePass(s.fixture(t)) })
	t.Run("late conflict", func(t *testing.T) { testLateConflict(s.fixture(t)) })
	t.Run("deadlock", func(t *testing.T) { testDeadlock(s.fixture(t)) })
	t.Run("change during the undo", func(t *testing.T) { testChangeDuringUndo(s.fixture(t)) })
	t.Run("undone later change", func(t *testing.T) { testUndoneLaterChange(s.fixture(t)) })
	t.Run("linear", func(t *testing.T) { testLinear(s.fixture(t)) })
	t.Run("histories", func(t *testing.T) { testHistories(t, s) })
	t.Run("generated", func(t *testing.T) {
		s.replica.Kill() // stop the replica, because MySQL does not correctly replicate generated columns that depend on the session
		t.Run("cycle", func(t *testing.T) { testCycle(s.fixture(t)) })
		t.Run("JSON length", func(t *testing.T) { testGenerated(s.fixture(t), tablegen.Generate(1543)) })
		tablegen.Run(t, 70, func(t *testing.T, g *tablegen.Table) { testGenerated(s.fixture(t), g) })
	})
}

// TestUndoWithNativeForeignKeys runs on servers that do not log cascades, which is a cluster's
// default.
func TestUndoWithNativeForeignKeys(t *testing.T) {
	testenv.OnlyFull(t)
	s := startServers(t, nativeForeignKeys)
	for _, sc := range foreignKeyScenarios {
		t.Run(sc.name, func(t *testing.T) { sc.run(s.fixture(t)) })
	}
	for _, sc := range unloggedCascadeScenarios {
		t.Run(sc.name, func(t *testing.T) { sc.run(s.fixture(t)) })
	}
	t.Run("dependent rows", func(t *testing.T) { testDependentRows(s.fixture(t)) })
	t.Run("refused before locking", func(t *testing.T) { testRefusedBeforeLocking(s.fixture(t)) })
}

// These options select whether MySQL 9.6 and later log the changes that foreign keys make.
const (
	loggedCascades    = "--loose-innodb-native-foreign-keys=OFF"
	nativeForeignKeys = "--loose-innodb-native-foreign-keys=ON"
)

type servers struct{ source, replica *mysqltest.Server }

// startServers starts a server and its replica, both with the given option.
func startServers(t *testing.T, option string) servers {
	start := func(id string) *mysqltest.Server {
		return mysqltest.Start(t, mysqltest.Options{TCP: true, Params: "multiStatements=true&interpolateParams=true", Args: []string{
			"--server-id=" + id, "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--binlog-row-metadata=FULL", "--default-time-zone=+08:00", option,
		}})
	}
	s := servers{start("1"), start("2")}
	host, port, _ := net.SplitHostPort(s.source.Addr)
	s.replica.Exec(t,
		"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '"+host+"', SOURCE_PORT = "+port+", SOURCE_USER = 'root', SOURCE_AUTO_POSITION = 1", "START REPLICA")
	return s
}

// fixture is a session in the empty schema "test".
type fixture struct {
	*testing.T
	servers
	conn *sql.Conn
	log  binlogFile
}

func (s servers) fixture(t *testing.T) *fixture {
	f := &fixture{T: t, servers: s, conn: connect(t, s.source)}
	f.exec("DROP DATABASE IF EXISTS test; CREATE DATABASE test; USE test; FLUSH BINARY LOGS")
	var file, unused string
	if err := f.conn.QueryRowContext(t.Context(), "SHOW BINARY LOG STATUS").Scan(&file, &f.log.offset, &unused, &unused, &unused); err != nil {
		t.Fatal(err)
	}
	f.log.path = filepath.Join(s.source.DataDir, file)
	return f
}

func connect(t *testing.T, s *mysqltest.Server) *sql.Conn {
	conn, err := s.DB.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { discard(conn) })
	return conn
}

func discard(conn *sql.Conn) { conn.Raw(func(any) error { return driver.ErrBadConn }) }

// exec executes statements and returns their GTIDs.
func (f *fixture) exec(statements ...string) string {
	f.Helper()
	before := f.value("SELECT @@gtid_executed")
	tablegen.Exec(f, f.conn, statements...)
	return f.since(before)
}

// logsCascades reports whether the server logs the changes that foreign keys make.
func (f *fixture) logsCascades() bool {
	return f.value("SELECT 0 /*!90600 + 1 - @@innodb_native_foreign_keys */") == "1"
}

func (f *fixture) since(gtids string) string {
	return f.value("SELECT GTID_SUBTRACT(@@gtid_executed, '" + gtids + "')")
}

func (f *fixture) value(query string) string {
	f.Helper()
	return f.valueOn(f.conn, query)
}

func (f *fixture) valueOn(conn *sql.Conn, query string) string {
	f.Helper()
	var v sql.NullString
	if err := conn.QueryRowContext(f.Context(), query).Scan(&v); err != nil {
		f.Fatalf("%s: %v", query, err)
	}
	return v.String
}

// replicated waits until the replica has caught up, and returns a session on the replica.
func (f *fixture) replicated() *sql.Conn {
	f.Helper()
	conn := connect(f.T, f.replica)
	if f.valueOn(conn, "SELECT WAIT_FOR_EXECUTED_GTID_SET('"+f.since("")+"', 30)") != "0" {
		f.Fatal("the replica does not catch up")
	}
	tablegen.Exec(f, conn, "USE test")
	return conn
}

// expect checks the result of a query on the source server and on its replica.
func (f *fixture) expect(query, want string) {
	f.Helper()
	if got, replica := f.value(query), f.valueOn(f.replicated(), query); got != want || replica != want {
		f.Fatalf("%s: got %q, on the replica %q, want %q", query, got, replica, want)
	}
}

func (f *fixture) environment() environment {
	return environment{
		conn: connect(f.T, f.source), scratch: connect(f.T, f.source),
		spoolDir: f.source.Dir, serverVersion: f.value("SELECT VERSION()"), serverID: 1,
		writable: func(_ context.Context, f func() error) error { return f() },
		backups:  func(context.Context) Backups { return testBackups },
		openLog:  func(*gtid.Set) (logReader, error) { return new(f.log), nil },
	}
}

// undo runs an undo request. It returns the result, and the GTID of the transaction that the undo
// has committed, if any. It fails the test if the undo commits more than one transaction.
func (f *fixture) undo(req api.UndoRequest) (res api.UndoResult, committed string, err error) {
	f.Helper()
	before, env := f.since(""), f.environment()
	res, err = run(f.Context(), env, req)
	discard(env.conn)
	discard(env.scratch)
	committed = f.since(before)
	if _, several := gtid.Parse(committed); committed != "" && (several != nil || !res.Committed) {
		f.Fatalf("the undo logged %s; committed: %v, error: %v", committed, res.Committed, err)
	}
	return res, committed, err
}

// revert undoes transactions, and fails the test if the undo finds a conflict.
func (f *fixture) revert(gtids string) string {
	f.Helper()
	res, committed, err := f.undo(api.UndoRequest{GTIDs: gtids, Commit: true})
	if err != nil || !res.Committed {
		f.Fatalf("undo %s: %v; conflicts: %q", gtids, err, summarize(res.Steps))
	}
	return committed
}

// binlogFile is a logReader for a binary log file and the files that follow it.
type binlogFile struct {
	path   string
	offset int64
}

func (l *binlogFile) Read(_ context.Context, v journal.Visitor) error {
	paths, err := filepath.Glob(strings.TrimSuffix(l.path, filepath.Ext(l.path)) + ".[0-9]*")
	for _, path := range paths {
		if err != nil || path < l.path {
			continue
		}
		if path > l.path {
			*l = binlogFile{path, 4} // skip the magic number
		}
		err = l.readFile(v)
	}
	return err
}

func (l *binlogFile) readFile(v journal.Visitor) error {
	file, err := os.Open(l.path)
	if err != nil {
		return err
	}
	defer file.Close()
	b, err := io.ReadAll(io.NewSectionReader(file, l.offset, math.MaxInt32))
	for err == nil && len(b) >= binlog.HeaderSize {
		h, _ := binlog.ParseHeader(b)
		if int(h.Size) > len(b) {
			break // the server is still writing this event
		}
		if h.Type == binlog.GTID {
			t, _ := binlog.ParseGTID(b[:h.Size])
			v.Transaction(&entry.Txn{GTID: t.GTID}, journal.Position{})
		}
		err, b = v.Events(b[:h.Size]), b[h.Size:]
		l.offset += int64(h.Size)
	}
	return err
}
