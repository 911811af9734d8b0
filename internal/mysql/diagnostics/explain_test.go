package diagnostics

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// explained is a test server with client statements for Explain to examine. All of its stored
// functions call d.mark, which changes a global variable. The change reveals that a function was
// executed, even after a rollback or in a read-only transaction.
type explained struct {
	*mysqltest.Server
	sessions Queries
	clients  *sql.DB
}

func startExplained(t *testing.T) explained {
	s := mysqltest.Start(t, mysqltest.Options{Args: []string{"--performance-schema=ON", "--log-bin-trust-function-creators"}})
	s.Exec(t, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, n INT, note VARCHAR(50), KEY (n), FULLTEXT (note))",
		"INSERT INTO d.t WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 500) SELECT i, i, 'secret' FROM r",
		"ANALYZE TABLE d.t", "CREATE TABLE d.other (id INT) ENGINE=MyISAM",
		"CREATE FUNCTION d.mark() RETURNS INT DETERMINISTIC SQL SECURITY INVOKER BEGIN SET GLOBAL max_connect_errors = 4242; RETURN 1; END",
		"CREATE FUNCTION d.count(x INT) RETURNS INT DETERMINISTIC RETURN d.mark()",
		"CREATE VIEW d.calling AS SELECT * FROM d.t WHERE id = d.mark()",
		"CREATE VIEW d.summing AS SELECT SUM(LENGTH(note)) total FROM d.t")
	open := func(params string) *sql.DB {
		db, err := s.Open(params)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		return db
	}
	return explained{s, Queries{sqladmin.SessionsOf(open("interpolateParams=true"))}, open("multiStatements=true")}
}

// client returns a session in the database d.
func (e explained) client(t *testing.T, statements ...string) *sql.Conn {
	t.Helper()
	conn, err := e.clients.Conn(t.Context())
	if err == nil {
		err = table.Exec(t.Context(), conn, append([]string{"USE d"}, statements...)...)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// Wait until the server has recorded the session's last statement. The next subtest could
		// otherwise mistake that statement for its own.
		conn.PingContext(context.Background())
		reconnect.Discard(conn)
	})
	return conn
}

// sample runs a client's statement, rolls it back, and returns what the server has recorded.
func (e explained) sample(t *testing.T, setting, text string, args ...any) Sample {
	t.Helper()
	conn := e.client(t, "DO 1; "+setting, "BEGIN")
	if err := conn.PingContext(t.Context()); err != nil { // the server records a statement after it has responded
		t.Fatal(err)
	}
	e.Exec(t, "TRUNCATE performance_schema.events_statements_summary_by_digest")
	if _, err := conn.ExecContext(t.Context(), text, args...); errors.Join(err, conn.PingContext(t.Context())) != nil {
		t.Fatal(err)
	}
	var digest string
	err := e.DB.QueryRow(`SELECT digest FROM performance_schema.events_statements_summary_by_digest
		WHERE schema_name = 'd' ORDER BY first_seen LIMIT 1`).Scan(&digest)
	if args != nil && errors.Is(err, sql.ErrNoRows) { // MySQL 8 has no digests of prepared statements
		return Sample{}
	}
	x, sampleErr := e.sessions.Sample(t.Context(), "d", digest)
	if err := errors.Join(err, sampleErr, table.Exec(t.Context(), conn, "ROLLBACK", "SET GLOBAL max_connect_errors = 100")); err != nil {
		t.Fatal(err)
	}
	return x
}

// executes reports whether f calls d.mark, scans d.t or changes it.
func (e explained) executes(t *testing.T, f func()) bool {
	t.Helper()
	read := func() (marked bool, fetched, changed int) {
		err := e.DB.QueryRow(`SELECT @@max_connect_errors = 4242, count_fetch, count_write FROM performance_schema.table_io_waits_summary_by_table
			WHERE object_schema = 'd' AND object_name = 't'`).Scan(&marked, &fetched, &changed)
		if err != nil {
			t.Fatal(err)
		}
		return marked, fetched, changed
	}
	_, fetchedBefore, changedBefore := read()
	f()
	marked, fetched, changed := read()
	return marked || fetched > fetchedBefore+2 || changed > changedBefore
}

func TestExplainExecutesNoPartOfStatement(t *testing.T) {
	testenv.OnlyFull(t)
	e := startExplained(t)
	refused := func(t *testing.T, x Sample, reason string) {
		t.Helper()
		var err error
		if e.executes(t, func() { _, err = e.sessions.Explain(t.Context(), x) }) {
			t.Error("it was executed")
		}
		if why, ok := errors.AsType[Unexplainable](err); !ok || !strings.Contains(string(why), reason) || strings.Contains(string(why), "secret") {
			t.Errorf("%s: got %v, want a refusal with %q", x.Text, err, reason)
		}
	}

	// First verify the test's premises: a call of d.mark is detected, and a plain EXPLAIN really
	// does execute parts of the statements below.
	if conn := e.client(t); !e.executes(t, func() { conn.ExecContext(t.Context(), "DO mark()"); conn.PingContext(t.Context()) }) {
		t.Fatal("a call of d.mark leaves no trace")
	}
	for text, reason := range map[string]string{
		"SELECT * FROM t WHERE id = (SELECT SUM(LENGTH(note)) FROM t)": "subquery",
		"SELECT * FROM (SELECT SUM(LENGTH(note)) FROM t) x":            "subquery",
		"WITH x AS (SELECT SUM(LENGTH(note)) FROM t) SELECT * FROM x":  "subquery",
		"SELECT * FROM summing": "the view `d`.`summing`",
	} {
		t.Run(text, func(t *testing.T) {
			refused(t, e.sample(t, "", text), reason)
			if conn := e.client(t); !e.executes(t, func() { conn.ExecContext(t.Context(), "EXPLAIN "+text) }) {
				t.Error("a plain EXPLAIN does not execute it")
			}
		})
	}
	for _, c := range []struct{ setting, text, reason string }{
		{"", "SELECT * FROM t WHERE id = mark()", "calls mark()"},
		{"", "UPDATE t SET n = 0 WHERE id = mark()", "calls mark()"},
		{"", "SELECT * FROM t WHERE id = d.`count`(1)", "calls count()"},
		{"", "SELECT * FROM t WHERE id = count (1)", "stored function"},
		{"", "SELECT * FROM t WHERE id = 1 /*!80000 + mark() */", "executable comment"},
		{"", "SELECT * FROM calling", "which EXPLAIN might execute"},
		{"", "SELECT * FROM t WHERE id = SLEEP(0)", "calls SLEEP()"},
		{"", "SELECT * FROM t WHERE id = GET_LOCK('secret', 0)", "calls GET_LOCK()"},
		{"", "SELECT * FROM t WHERE id = BENCHMARK(1, 1)", "calls BENCHMARK()"},
		{"", "SELECT * FROM t WHERE MATCH (note) AGAINST ('secret')", "calls MATCH()"},
		{"", "SELECT * FROM t WHERE id = (@x := 1)", "variable"},
		{"", "SELECT n INTO @x FROM t WHERE id = 1", "INTO"},
		{"", "SELECT /*+ SET_VAR(lock_wait_timeout = 600) */ * FROM t", "optimizer hint"},
		{"", "EXPLAIN ANALYZE SELECT mark() FROM t", "only SELECT"},
		{"", "INSERT INTO t VALUES (0, 0, 'secret')", "only SELECT"},
		{"", "SELECT * FROM mysql.user", "not an InnoDB table of the application"},
		{"", "SELECT * FROM other", "not an InnoDB table of the application"},
		{"", "SELECT * FROM t WHERE id = 1" + strings.Repeat(" ", 1100) + "OR n = 2", "truncated"},
		{"", "SELECT * FROM t WHERE note = HEX(HEX('a'))", "calls HEX"},
		{"", "SELECT * FROM t WHERE note = " + strings.Repeat("JSON_ARRAY(CONCAT(", 6) + "'a'" + strings.Repeat("))", 6), "nested too deeply"},
		{"SET sql_mode = ANSI_QUOTES", `SELECT * FROM t WHERE "n" = 1`, "sql_mode"},
		{"SET sql_mode = PIPES_AS_CONCAT", "SELECT * FROM t WHERE note = 'a' || 'b'", "sql_mode"},
		{"SET sql_mode = NO_BACKSLASH_ESCAPES", `SELECT * FROM t WHERE note = '\' OR note = ' OR id = secret() -- '`, "calls a function"},
		{"SET sql_mode = NO_BACKSLASH_ESCAPES", `SELECT * FROM t WHERE note = '\' OR note = ' OR id = 1 -- '`, "sql_mode"},
	} {
		t.Run(c.text[:min(len(c.text), 70)], func(t *testing.T) { refused(t, e.sample(t, c.setting, c.text), c.reason) })
	}
	t.Run("several statements", func(t *testing.T) {
		x := e.sample(t, "", "SELECT * FROM t")
		x.Text += "; SELECT mark()"
		refused(t, x, "several statements")
	})

	// The following statements can be explained. A client locks all rows during each call, so
	// Explain would block if it did a locking read.
	for _, c := range []struct{ setting, text, access string }{
		{"", "SELECT * FROM t WHERE note = 'secret' /* ; mark() */ ORDER BY LOWER(note) -- (", "t ALL "},
		{"", "SELECT /*+ MAX_EXECUTION_TIME(9000) */ SQL_CALC_FOUND_ROWS COUNT(*) FROM d.t WHERE n IN (1, 2);", "t range n"},
		{"", "SELECT * FROM t WHERE id = 7 FOR UPDATE", "t const PRIMARY"},
		{"", "SELECT * FROM t a JOIN t b ON b.id = a.n WHERE a.id < 3 LOCK IN SHARE MODE", "a range PRIMARY, b eq_ref PRIMARY"},
		{"", "SELECT id FROM t WHERE n = 1 UNION ALL SELECT id FROM t WHERE id = 2", "t ref n, t const PRIMARY"},
		{"", "SELECT * FROM t WHERE n = 1; SELECT mark()", "t ref n"},
		{"", "UPDATE IGNORE t SET note = 'secret', n = n + 1 WHERE n = 3 LIMIT 1", "t ref n"},
		{"", "UPDATE t SET note = 'secret'", "t ALL "},
		{"", "DELETE FROM t WHERE id = 3", "t const PRIMARY"},
		{"SET NAMES gbk", "SELECT * FROM t WHERE n = 1 AND note = '\xbf\x5c' AND note <> ' OR id = mark() -- '", "t ref n"},
	} {
		t.Run(c.text, func(t *testing.T) {
			x := e.sample(t, c.setting, c.text)
			holder := e.client(t, "BEGIN", "SELECT * FROM t FOR UPDATE")
			defer holder.ExecContext(t.Context(), "ROLLBACK")
			var plan Plan
			var err error
			if e.executes(t, func() { plan, err = e.sessions.Explain(t.Context(), x) }) {
				t.Error("it was executed")
			}
			var access []string
			for _, r := range plan.Rows {
				access = append(access, r.Table+" "+r.Type+" "+r.Key)
			}
			if err != nil || strings.Join(access, ", ") != c.access || plan.AsSelect == strings.HasPrefix(c.text, "SELECT") ||
				strings.Contains(fmt.Sprint(plan), "secret") {
				t.Errorf("%s: got %+v, %v; want %s", x.Text, plan, err, c.access)
			}
		})
	}

	t.Run("hypergraph optimizer", func(t *testing.T) {
		x, conn := e.sample(t, "", "SELECT * FROM t WHERE n = 1"), e.client(t)
		if _, err := conn.ExecContext(t.Context(), "SET GLOBAL optimizer_switch = 'hypergraph_optimizer=on'"); err != nil {
			return // MySQL 8.4 lacks it
		}
		defer conn.ExecContext(t.Context(), "SET GLOBAL optimizer_switch = DEFAULT")
		plan, err := e.sessions.Explain(t.Context(), x)
		if err != nil || len(plan.Rows) != 1 || plan.Rows[0].Key != "n" || !strings.HasSuffix(plan.Rows[0].Extra, classicPlan) {
			t.Errorf("got %+v, %v", plan, err)
		}
	})
	t.Run("prepared statement", func(t *testing.T) {
		if x := e.sample(t, "", "SELECT * FROM t WHERE n = ?", 1); x.Text != "" {
			refused(t, x, "prepared statement")
		}
	})
	t.Run("histogram", func(t *testing.T) {
		x := e.sample(t, "", "SELECT * FROM t")
		l, err := e.sessions.Latency(t.Context(), "d", x.Digest)
		if err != nil {
			t.Fatal(err)
		}
		if i := slices.Index(l[:], 1); i < 1 || x.Seconds > LatencyBound(i) || x.Seconds < LatencyBound(i-1) {
			t.Errorf("%g s count as %v", x.Seconds, l)
		}
	})
	t.Run("metadata lock", func(t *testing.T) {
		x := e.sample(t, "", "SELECT * FROM t")
		defer e.client(t, "LOCK TABLES t WRITE").ExecContext(t.Context(), "UNLOCK TABLES")
		refused(t, x, "metadata lock")
	})
	t.Run("a checked table cannot be replaced", func(t *testing.T) {
		conn := e.client(t, "START TRANSACTION READ ONLY")
		defer conn.ExecContext(context.Background(), "ROLLBACK")
		if err := lockBaseTables(t.Context(), conn, "EXPLAIN ", "SELECT * FROM t"); err != nil {
			t.Fatal(err)
		}
		_, err := e.client(t, "SET lock_wait_timeout = 1").ExecContext(t.Context(), "RENAME TABLE t TO old, calling TO t")
		if !wire.HasCode(err, wire.CodeLockWaitTimeout) {
			t.Errorf("RENAME TABLE: %v", err)
		}
	})
	t.Run("read-only server without the lock instrument", func(t *testing.T) {
		x := e.sample(t, "", "DELETE FROM t")
		e.Exec(t, "SET GLOBAL super_read_only = ON")
		if _, err := e.sessions.Explain(t.Context(), x); err != nil {
			t.Error(err)
		}
		e.Exec(t, "UPDATE performance_schema.setup_instruments SET enabled = 'NO' WHERE name = 'wait/lock/metadata/sql/mdl'")
		refused(t, x, "does not show metadata locks")
	})
}
