package proxy

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// otherValues has a second value for the variables that accept no number.
var otherValues = map[string]string{
	"time_zone": "'+07:45'", "default_tmp_storage_engine": "MEMORY", "default_storage_engine": "MEMORY",
	"default_collation_for_utf8mb4": "utf8mb4_general_ci", "innodb_ft_user_stopword_table": "'t/stopwords'", "max_execution_time": "600000",
}

// unvaried lists the variables that the test leaves alone.
var unvaried = []string{
	"session_track_schema", "session_track_system_variables", "session_track_transaction_info", // they belong to the proxy
	"collation_database",                                                       // it follows the default schema
	"default_table_encryption",                                                 // another value needs a privilege
	"external_table_storage_engine", "external_table_secondary_storage_engine", // a cluster has no external tables
	"parser_max_mem_size", // the global value limits that of a session
	"rbr_exec_mode",       // the server accepts no other global value
}

func rowsOf(t *testing.T, conn *sql.Conn, query string) [][]string {
	t.Helper()
	rows, err := table.Strings(context.Background(), conn, query)
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return rows
}

func connOf(t *testing.T, db *sql.DB) *sql.Conn {
	t.Helper()
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// settableVariables asks the server for the variables with both scopes that an account can set, and that are not
// deprecated.
func settableVariables(t *testing.T, conn *sql.Conn) (names []string) {
	for _, row := range rowsOf(t, conn, "SHOW GLOBAL VARIABLES") {
		name := row[0]
		if slices.Contains(unvaried, name) {
			continue
		}
		if _, err := conn.ExecContext(t.Context(), "SET SESSION "+name+" = @@SESSION."+name); err != nil {
			continue
		}
		rowsOf(t, conn, "DO @@"+name)
		if len(rowsOf(t, conn, "SHOW WARNINGS")) == 0 {
			names = append(names, name)
		}
	}
	return names
}

// changeEveryGlobal gives each variable another global value.
func changeEveryGlobal(t *testing.T, root *sql.Conn, names []string) (undo func()) {
	for _, name := range names {
		rowsOf(t, root, "SET @"+name+" = @@GLOBAL."+name)
	}
	undo = func() {
		for _, name := range names {
			rowsOf(t, root, "SET GLOBAL "+name+" = @"+name)
		}
		globalChanges.Add(1)
	}
	t.Cleanup(undo)
	for _, name := range names {
		changes := func(value string) bool {
			_, err := root.ExecContext(t.Context(), "SET GLOBAL "+name+" = "+value)
			return err == nil && rowsOf(t, root, "SELECT @@GLOBAL."+name+" <=> @"+name)[0][0] == "0"
		}
		if !slices.ContainsFunc([]string{otherValues[name], "@" + name + " * 2", "@" + name + " DIV 2", "8", "1", "0"}, changes) {
			t.Errorf("otherValues needs a value for %s", name)
		}
	}
	globalChanges.Add(1)
	return undo
}

func sessionValues(c *testClient, names []string) map[string]string {
	values := map[string]string{}
	for _, name := range names {
		values[name] = c.query("SELECT CAST(@@SESSION." + name + " AS BINARY)")
	}
	return values
}

// awaitDefaults waits until the proxy has recorded the defaults of its unused sessions.
func awaitDefaults(t *testing.T, n *node) {
	testenv.Eventually(t, "the defaults of all sessions", func() bool {
		return !slices.ContainsFunc(n.Proxy.rw.all(), func(s *session) bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return !s.dispatcher.ready() || s.dispatcher.state.LacksDefaults()
		})
	})
}

// Each session through the proxy must keep the same values as its twin, which is connected directly to the server.
func TestSessionKeepsItsDefaults(t *testing.T) {
	t.Run("at the master", func(t *testing.T) { testDefaults(t, 0) })
	t.Run("at another node", func(t *testing.T) { testDefaults(t, 2) })
}

// loginFlags has the capabilities that change a session's defaults.
var loginFlags = map[string]uint32{"ignoring spaces": 1 << 8, "interactive": 1 << 10}

func testDefaults(t *testing.T, member int) {
	n := startNodes(t)
	own, root := n.all[member], connOf(t, n.DB)
	rowsOf(t, root, "CREATE TABLE t.stopwords (value VARCHAR(30))")
	t.Cleanup(func() { rowsOf(t, root, "DROP TABLE t.stopwords") })
	direct := naiveRelay(t, n.socket)
	names := settableVariables(t, connOf(t, openDB(t, direct, "blank", nil)))
	if len(names) < 90 {
		t.Fatalf("too few variables: %s", strings.Join(names, " "))
	}
	twins := map[string][]*testClient{}
	logIn := func(kinds ...string) {
		for _, kind := range kinds {
			for _, addr := range []string{own.rw, direct} {
				c := &testClient{tb: t, conn: dial(t, addr), caps: loginFlags[strings.TrimSuffix(kind, " again")]}
				c.logIn("sha2", "sha2")
				twins[kind] = append(twins[kind], c)
			}
			awaitDefaults(t, own)
		}
	}
	compare := func(after string) {
		for kind, pair := range twins {
			got, want := sessionValues(pair[0], names), sessionValues(pair[1], names)
			maps.DeleteFunc(got, func(name, value string) bool { return want[name] == value })
			if len(got) > 0 {
				t.Errorf("after %s, the session %q has %d wrong values: %q", after, kind, len(got), got)
			}
		}
	}

	logIn("early", "reset", "reset again", "changed user", "changed user again")
	logIn("ignoring spaces", "ignoring spaces again", "interactive", "interactive again")
	compare("the login")
	logIn("unused")
	undo := changeEveryGlobal(t, root, names)
	logIn("late", "late again")
	for _, again := range []string{"", " again"} { // the master knows the defaults of the second session from the first
		for i := range 2 {
			twins["reset"+again][i].expectOK(1, wire.ComReset, "")
			twins["changed user"+again][i].changeUser("sha2", "sha2")
		}
		awaitDefaults(t, own)
	}
	n.master = 1
	n.route()
	n.all[0].Cut("this node is no longer the master")
	compare("a failover")
	undo()
	n.switchOver(t)
	compare("a switchover")
}

// mentionGuard counts the statements that mention div_precision_increment.
type mentionGuard struct{ mentions atomic.Int64 }

func (*mentionGuard) Checks(s *sqltext.Script, _ *GuardedSession) bool {
	return strings.Contains(s.Text, "div_precision_increment")
}

func (g *mentionGuard) Admit(context.Context, *GuardedCommand) (done func(), err error) {
	g.mentions.Add(1)
	return nil, nil
}

// The Guard checks every statement of a session that has assigned certain variables. It must learn of a default
// that differs from the global value, but of no other.
func TestGuardSeesOnlyDefaultsThatDiffer(t *testing.T) {
	var guard mentionGuard
	n := startNodes(t, func(o *Options) { o.Guard = &guard })
	var clients []*testClient
	for _, own := range []*node{n.all[1], n.all[1], n.all[2]} {
		c := &testClient{tb: t, conn: dial(t, own.rw)}
		c.logIn("sha2", "sha2")
		c.query("SELECT 1")
		clients = append(clients, c)
	}
	move := func(want int) {
		t.Helper()
		n.switchOver(t)
		for _, c := range clients {
			c.query("SELECT 1")
		}
		if got := guard.mentions.Load(); got != int64(want) {
			t.Errorf("the guard has seen %d statements, want %d", got, want)
		}
	}
	move(0)
	n.exec(t, "SET GLOBAL div_precision_increment = 2")
	defer n.exec(t, "SET GLOBAL div_precision_increment = DEFAULT")
	move(len(clients))
}
