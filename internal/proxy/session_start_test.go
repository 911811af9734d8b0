package proxy

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// globalChanges counts the tests' changes of the shared server's global variables, as the agent does.
var globalChanges atomic.Uint64

func testGeneration() uint64 { return globalChanges.Load() + 1 }

// scriptConnection does what a script without a connection pool does.
func scriptConnection(t *testing.T, n *nodes, member int) *testClient {
	c := n.logIn(t, n.all[member].rw, 0)
	c.expectOK(1, wire.ComQuery, "SET NAMES utf8mb4")
	c.query("SELECT 1")
	return c
}

// loggedQueries returns the statements that the server has received in a client's session.
func loggedQueries(t *testing.T, n *nodes, c *testClient) (texts []string) {
	conn := connOf(t, n.DB)
	defer conn.Close()
	for _, row := range rowsOf(t, conn, fmt.Sprint("SELECT argument FROM mysql.general_log WHERE command_type = 'Query' AND thread_id = ", c.id)) {
		texts = append(texts, row[0])
	}
	return texts
}

func TestLoginAddsOneShortStatement(t *testing.T) {
	const enables = "SET session_track_schema = (@@innodb_table_locks >= 0), session_track_transaction_info = CHARACTERISTICS, " +
		"session_track_system_variables = '*'"
	n := startNodes(t)
	countStatements(t, "")
	isShort := func() bool {
		return slices.Equal(loggedQueries(t, n, scriptConnection(t, n, 0)), []string{enables, "SET NAMES utf8mb4", "SELECT 1"})
	}
	expect := func(when string, want ...bool) {
		t.Helper()
		for i, short := range want {
			if isShort() != short {
				t.Errorf("%s, login %d: want only the short statement: %v", when, i, short)
			}
		}
	}
	expect("at first", false, true, true)
	n.exec(t, "SET GLOBAL init_connect = 'DO 1'")
	defer n.exec(t, "SET GLOBAL init_connect = DEFAULT")
	expect("with init_connect", false, false, false)
	n.exec(t, "SET GLOBAL init_connect = DEFAULT")
	expect("without it", false, true, true)
}

// The server confirms the defaults again, in case that somebody has bypassed the agent.
func TestKnownDefaultsExpire(t *testing.T) {
	n := startNodes(t, func(o *Options) { o.ConfirmInterval = 1 })
	countStatements(t, "")
	scriptConnection(t, n, 0)
	if texts := loggedQueries(t, n, scriptConnection(t, n, 0)); !strings.Contains(texts[0], "SHA2(") {
		t.Errorf("the server has received %q", texts)
	}
}

func TestSessionKeepsTheEffectsOfInitConnect(t *testing.T) {
	n := startNodes(t)
	const read = "SELECT @@div_precision_increment"
	n.exec(t, "SET GLOBAL init_connect = 'SET div_precision_increment = CONNECTION_ID() % 30'")
	defer n.exec(t, "SET GLOBAL init_connect = DEFAULT")
	before := map[*testClient]string{}
	for range 4 {
		c := scriptConnection(t, n, 0)
		before[c] = c.query(read)
	}
	n.loseMaster()
	n.route()
	for c, want := range before {
		if got := c.query(read); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A variable of InnoDB can change between a login or reset and the statement that makes the session copy it.
func TestDefaultsThatChangeDuringTheLogin(t *testing.T) {
	const read = "SELECT CONCAT(@@innodb_lock_wait_timeout, @@innodb_table_locks, @@div_precision_increment)"
	const change = "SET GLOBAL innodb_lock_wait_timeout = 7, innodb_table_locks = OFF, div_precision_increment = 9"
	const undo = "SET GLOBAL innodb_lock_wait_timeout = DEFAULT, innodb_table_locks = DEFAULT, div_precision_increment = DEFAULT"
	s := realMysqld(t)
	var calls atomic.Int64 // the change follows the call of Options.Generation that counts this down to 0
	n := startNodes(t, func(o *Options) {
		o.Generation = func() uint64 {
			generation := testGeneration()
			if calls.Add(-1) == 0 {
				s.exec(t, change)
			}
			return generation
		}
	})
	defer s.exec(t, undo)
	before := map[*testClient]string{}
	logIn := func(*testClient) *testClient {
		c := &testClient{tb: t, conn: dial(t, n.all[0].rw), noDatabase: true}
		c.logIn("sha2", "sha2")
		return c
	}
	reset := func(c *testClient) *testClient {
		c.expectOK(1, wire.ComReset, "")
		return c
	}
	for _, start := range []func(*testClient) *testClient{logIn, reset} {
		for call := range int64(3) {
			c := start(scriptConnection(t, n, 0))
			c.query("SELECT 1")
			calls.Store(call + 1)
			c = start(c)
			before[c] = c.query(read)
			c.query("SELECT 1")
			s.exec(t, undo)
		}
	}
	n.loseMaster()
	n.route()
	for c, want := range before {
		if got := c.query(read); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The response to the proxy's statement must not be taken for that of a command that the client sends at once.
func TestFirstCommandFollowsPostedStatement(t *testing.T) {
	n := startNodes(t)
	var clients sync.WaitGroup
	for name, first := range map[string]func(*testClient){
		"ping":        func(c *testClient) { c.expectOK(1, wire.ComPing, "") },
		"reset":       func(c *testClient) { c.expectOK(1, wire.ComReset, "") },
		"change user": func(c *testClient) { c.changeUser("sha2", "sha2") },
		"no response": func(c *testClient) { write(t, c.conn, command(wire.ComStmtClose, "\x01\x00\x00\x00")) },
	} {
		scriptConnection(t, n, 0)
		clients.Go(func() {
			for range 25 {
				c := n.logIn(t, n.all[0].rw, 0)
				first(c)
				if got := c.query("SELECT 'own'"); got != "\x03own" {
					t.Errorf("after %s: got %q", name, got)
				}
			}
		})
	}
	clients.Wait()
}

// A session whose trackers the server has refused gets the server's errors, and does not migrate.
func TestRefusalOfPostedStatement(t *testing.T) {
	n := startNodes(t)
	n.exec(t, "CREATE USER metered@localhost IDENTIFIED BY 'metered' WITH MAX_QUERIES_PER_HOUR 1")
	defer n.exec(t, "DROP USER metered@localhost")
	n.exec(t, "GRANT ALL ON t.* TO metered@localhost")
	scriptConnection(t, n, 0)
	var c *testClient
	for range 2 {
		c = n.dialWith(t, 0, testClient{}, "metered", "metered")
		write(t, c.conn, command(wire.ComQuery, "DO 1"))
		if _, p := readPacket(t, c.conn); errorOf(t, p) != 1226 { // ER_USER_LIMIT_REACHED
			t.Fatalf("got %q", p)
		}
	}
	n.loseMaster()
	n.route()
	if _, p := readPacket(t, c.conn); !strings.Contains(string(p), "session tracking could not be enabled") {
		t.Errorf("got %q", p)
	}
}
