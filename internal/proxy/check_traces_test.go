package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

var tracesSchema = []string{
	"CREATE DATABASE t",
	"CREATE USER app@localhost",
	"CREATE ROLE author",
	"GRANT ALL ON t.* TO app@localhost",
	"GRANT author TO app@localhost",
	"CREATE TABLE t.marker (n INT PRIMARY KEY)",
	"INSERT INTO t.marker VALUES (0)",
	"CREATE TABLE t.other (id INT PRIMARY KEY)",
	"CREATE TABLE t.parent (id INT PRIMARY KEY, n INT)",
	"CREATE TABLE t.child (id INT, p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)",
	"CREATE TABLE t.wide (e ENUM('😀'))",
	"CREATE VIEW t.shown AS SELECT 1",
	"CREATE PROCEDURE t.existing() DO 0",
}

// fails marks a statement that must fail.
const fails = " -- fails"

// transactionStates are the statements that precede a check.
var transactionStates = []struct {
	statements string
	open       bool // they leave a transaction open
}{
	{"DO 0", false},
	{"SET autocommit = 0", false},
	{"SET autocommit = 0, completion_type = CHAIN", false},
	{"SET autocommit = 0, completion_type = 'RELEASE'", false},
	{"SET autocommit = 0; SAVEPOINT p", false},
	{"SET autocommit = 0; DELETE FROM missing" + fails, false},
	{"SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED", false},
	{"SET autocommit = 0; SET TRANSACTION ISOLATION LEVEL READ COMMITTED", false},
	{"SET autocommit = 0; SET TRANSACTION READ ONLY", false},
	{"SET autocommit = 0; LOCK TABLES marker READ, parent WRITE, child WRITE, wide READ; COMMIT", false},
	{"BEGIN", true},
	{"BEGIN; SAVEPOINT p; REPLACE INTO other VALUES (1)", true},
	{"SET autocommit = 0; REPLACE INTO other VALUES (1)", true},
	{"SET TRANSACTION ISOLATION LEVEL READ COMMITTED; BEGIN", true},
	{"XA START 'x'", true},
}

// checkedStatements cause each kind of query that the proxy runs in a client's session before a command.
var checkedStatements = []struct {
	before, text string
	// reads lists what the check must read even inside a transaction, which then keeps its locks. Only with "dictionary"
	// can the transaction also keep a snapshot.
	reads string
}{
	{text: "UPDATE parent JOIN child ON p = parent.id SET n = 1"},
	{text: "DELETE parent, child FROM parent JOIN child"},
	{text: "UPDATE mysql.user SET plugin = ''"},
	{text: "CREATE TABLE child (p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)", reads: "dictionary"},
	{text: "CREATE TRIGGER g BEFORE DELETE ON child FOR EACH ROW DELETE FROM parent WHERE id = OLD.p", reads: "dictionary"},
	{text: "CREATE PROCEDURE existing() DO 0", reads: "dictionary"},
	{text: "CREATE TABLE copied SELECT * FROM wide", reads: "dictionary"},
	{text: "PREPARE s FROM 'CREATE TABLE copied SELECT * FROM parent'", reads: "dictionary"},
	{text: "CREATE TABLE other LIKE parent"},
	{before: "SET NAMES latin1", text: "PREPARE s FROM 'ALTER VIEW shown AS SELECT 2'", reads: "dictionary"},
	{before: "SET @q = 'DO 1'", text: "PREPARE s FROM @q"},
	{text: "PREPARE s FROM 'SET sql_log_bin = 1'"},
	{text: "GRANT SELECT ON `t%`.* TO author"},
}

// The proxy's checks must leave a session as a stock server would. For a refused statement, that server gets one that
// fails and does nothing else.
func TestChecksLeaveTransactionAsStockServerDoes(t *testing.T) {
	s, n := startTracesServer(t, nil)
	for _, state := range transactionStates {
		for _, c := range checkedStatements {
			before := strings.Split(strings.TrimPrefix(c.before+"; "+state.statements, "; "), "; ")
			got, err := s.traces(t, "tcp", n.rw, before, c.text)
			stock := c.text
			if err != nil && strings.Contains(err.Error(), "phxsql") {
				stock = fmt.Sprintf("SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = %d", got.code)
			}
			want, _ := s.traces(t, "unix", s.Socket, before, stock)
			if state.open && c.reads != "" && want.status&wire.StatusInTransaction != 0 {
				got.locks, want.locks = withoutLocksOf(c.reads, got.locks), withoutLocksOf(c.reads, want.locks)
				got.snapshot = got.snapshot && c.reads != "dictionary"
			}
			if got != want {
				t.Errorf("%s; %s\n got: %+v\nwant: %+v", state.statements, c.text, got, want)
			}
		}
	}
}

// tableGuard reads a table for each ALTER TABLE, and then refuses it.
type tableGuard struct{}

func (tableGuard) Checks(script *sqltext.Script, _ *GuardedSession) bool {
	return script.Statements[0].Verb.Is("alter")
}

func (tableGuard) Admit(_ context.Context, c *GuardedCommand) (func(), error) {
	if _, err := c.ReadTable("SELECT 1 FROM parent LIMIT 1"); err != nil {
		return nil, err
	}
	return nil, &wire.Error{Code: wire.CodeNotSupported, State: "42000", Message: "refused"}
}

func TestGuardThatReadsTableNeitherOpensNorEndsTransaction(t *testing.T) {
	s, n := startTracesServer(t, tableGuard{})
	for _, c := range []struct {
		before []string
		want   uint16
	}{
		{[]string{"SET autocommit = 0, completion_type = CHAIN"}, 0},
		{[]string{"SET autocommit = 0", "INSERT INTO other VALUES (1), (1)" + fails}, wire.StatusInTransaction},
	} {
		got, _ := s.traces(t, "tcp", n.rw, c.before, "ALTER TABLE parent FORCE")
		if got.code != wire.CodeNotSupported || got.status != c.want || (got.locks == "") != (c.want == 0) {
			t.Errorf("%q: %+v, want the status %d", c.before, got, c.want)
		}
	}
}

// Without autocommit, DDL is outside a transaction although its check reads INFORMATION_SCHEMA.
func TestCheckedDDLIsRepeatedAfterFailover(t *testing.T) {
	const create = "CREATE TABLE cascading (p BIGINT, FOREIGN KEY (p) REFERENCES k (id) ON DELETE CASCADE)"
	l := startFailoverFixture(t)
	defer l.exec(t, "DROP TABLE IF EXISTS t.cascading")
	l.run(t, "SET autocommit = 0")
	lock, err := l.DB.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Rollback()
	if _, err := lock.Exec("SELECT 1 FROM t.k LIMIT 0"); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, err := l.conn.ExecContext(t.Context(), create)
		done <- err
	}()
	l.awaitRunning(t, create)
	var first string
	if err := l.DB.QueryRow("SELECT id FROM information_schema.processlist WHERE info = '" + create + "'").Scan(&first); err != nil {
		t.Fatal(err)
	}
	l.loseMaster()
	_, _ = l.DB.Exec("KILL " + first) // both masters share a server, which may have ended that connection already
	testenv.Eventually(t, "the first attempt has ended", func() bool {
		return errors.Is(l.DB.QueryRow("SELECT id FROM information_schema.processlist WHERE id = "+first).Scan(new(string)), sql.ErrNoRows)
	})
	if err := errors.Join(lock.Rollback(), <-done); err != nil {
		t.Error(err)
	}
}

// tracesServer is a server with the Performance Schema, which shows a session's transaction and metadata locks.
type tracesServer struct{ *mysqltest.Server }

func startTracesServer(t *testing.T, guard Guard) (tracesServer, *node) {
	testenv.NotShort(t)
	s := mysqltest.Start(t, mysqltest.Options{Args: []string{"--performance-schema=ON", "--skip-log-bin"}})
	s.Exec(t, tracesSchema...)
	opt := testOptions(s.Socket)
	opt.Guard = guard
	(&realServer{socket: s.Socket}).withTracking(t, &opt)
	n := startNode(t, opt)
	n.SetRoute(Local())
	return tracesServer{s}, n
}

// sessionTraces is what a statement has left in its session.
type sessionTraces struct {
	code, status uint16
	locks        string // the metadata locks in the client's schema
	snapshot     bool   // the next read misses a row that was committed after the statement
	transaction  string // the characteristics of that read's transaction
	savepoint    bool
}

// traces runs a statement in a new session, and also returns its error.
func (s tracesServer) traces(t *testing.T, network, addr string, before []string, text string) (traces sessionTraces, failure error) {
	t.Helper()
	c := logInAsApp(t, network, addr)
	defer c.NetConn().Close()
	id, err := c.QueryRow("SELECT PS_CURRENT_THREAD_ID()")
	if err != nil {
		t.Fatal(err)
	}
	for _, statement := range before {
		if err := c.Exec(statement); (err != nil) != strings.HasSuffix(statement, fails) {
			t.Fatalf("%s: %v", statement, err)
		}
	}
	failure = c.Exec(text)
	traces.code = codeOfClientError(failure)
	traces.status = pingStatus(t, c)
	traces.locks = s.value(t, "SELECT COALESCE(GROUP_CONCAT(DISTINCT object_name, ':', lock_type ORDER BY object_name, lock_type), '') "+
		"FROM performance_schema.metadata_locks WHERE object_schema = 't' AND owner_thread_id = "+id[0])
	if !strings.Contains(traces.locks, "marker") {
		s.Exec(t, "UPDATE t.marker SET n = n + 1")
	}
	seen, err := c.QueryRow("SELECT n FROM marker")
	if err != nil {
		t.Fatalf("%q, %s: %v", before, text, err)
	}
	traces.snapshot = seen[0] != s.value(t, "SELECT n FROM t.marker")
	traces.transaction = s.value(t, "SELECT CONCAT(isolation_level, ', ', access_mode) "+
		"FROM performance_schema.events_transactions_current WHERE thread_id = "+id[0])
	traces.savepoint = c.Exec("RELEASE SAVEPOINT p") == nil
	if err := c.Do([]byte{wire.ComReset}); err != nil { // it releases the locks before the next session begins
		t.Fatal(err)
	}
	return traces, failure
}

func (s tracesServer) value(t *testing.T, query string) (value string) {
	t.Helper()
	if err := s.DB.QueryRow(query).Scan(&value); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return value
}

// codeOfClientError returns the code of the server's error, or 0.
func codeOfClientError(err error) uint16 {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	}
	return 0
}

func withoutLocksOf(table, locks string) (rest string) {
	for lock := range strings.SplitSeq(locks, ",") {
		if !strings.HasPrefix(lock, table+":") {
			rest += lock
		}
	}
	return rest
}

func logInAsApp(t *testing.T, network, addr string) *client.Conn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), network, addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := client.New(conn, client.Options{})
	if err := c.Handshake(client.Config{User: "app", Collation: wire.CharsetUTF8MB4}); err != nil {
		t.Fatal(err)
	}
	mustExec(t, c, "USE t")
	return c
}

func mustExec(t *testing.T, c *client.Conn, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if err := c.Exec(statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
}

// pingStatus returns the status flags that describe the transaction.
func pingStatus(t *testing.T, c *client.Conn) uint16 {
	t.Helper()
	if err := c.Send([]byte{wire.ComPing}); err != nil {
		t.Fatal(err)
	}
	r, err := c.ReadResult(nil)
	if err != nil {
		t.Fatal(err)
	}
	return r.Status & (wire.StatusInTransaction | wire.StatusReadOnlyTransaction | wire.StatusAutocommit)
}
