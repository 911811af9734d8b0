package replication

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// computation is an SQL script whose result depends on something that MySQL does not write to the
// binary log, such as the physical row order or default_week_format.
type computation struct {
	name       string
	statements []string // a statement that begins with "?" runs as a prepared statement
	query      string
}

func series(n int) string {
	return fmt.Sprintf("WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < %d)", n)
}

// shuffled returns statements that create a table and run a large UPDATE on it. After that UPDATE,
// followers store the rows in a different order than the master.
func shuffled(rows int, then ...string) []string {
	return append([]string{
		"SET cte_max_recursion_depth = 100000",
		"CREATE TABLE t (`e``mail` VARCHAR(60) UNIQUE, n INT, j JSON, e ENUM('😀', '🙂') CHARACTER SET utf8mb4, g INT AS (n * 2), note TEXT, KEY (n))",
		"INSERT INTO t (`e``mail`, n, j, e, note) " + series(rows) +
			" SELECT CONCAT('user', i), i, JSON_OBJECT('a', i / 2), 1 + i % 2, REPEAT('x', 200) FROM s",
		"UPDATE t SET n = -n WHERE n % 2 = 1",
	}, then...)
}

const (
	addKey   = "ALTER TABLE t ADD id INT AUTO_INCREMENT PRIMARY KEY FIRST"
	numbered = "SELECT id, n, j, e + 0, g FROM t ORDER BY id"
	later    = "BEGIN; INSERT INTO first VALUES (1); " // this prefix keeps MySQL from logging the time zone of the statement that follows
)

var computations = []computation{
	{"AUTO_INCREMENT", shuffled(200, addKey, "UPDATE t SET n = 0 WHERE id = 2", "DELETE FROM t WHERE id = 100"), numbered},
	{"AUTO_INCREMENT of several chunks", shuffled(fixture.Size(8000, 100_000), addKey), numbered},
	{"AUTO_INCREMENT by a prepared statement", shuffled(200, "?"+addKey), numbered},
	{"AUTO_INCREMENT in one text", []string{strings.Join(shuffled(200, "ALTER TABLE t ORDER BY e", addKey), "; ")}, numbered},
	{"AUTO_INCREMENT by EXECUTE", shuffled(200, "SELECT CONCAT('ALTER TABLE ', 't', ' ADD id SERIAL') INTO @s", "PREPARE s FROM @s", "EXECUTE s"), numbered},
	{"AUTO_INCREMENT by a hidden copy", shuffled(200, "SET old_alter_table = ON, auto_increment_increment = 3",
		"SET @s = '"+addKey+"'", "PREPARE s FROM @s", "EXECUTE s"), numbered},
	{"AUTO_INCREMENT by a procedure", shuffled(200, "CREATE PROCEDURE p() BEGIN DO 1; "+addKey+"; END", "CALL p()"), numbered},
	{"AUTO_INCREMENT by dynamic SQL in a procedure", shuffled(200,
		"CREATE PROCEDURE p(name TEXT) BEGIN SET @s = CONCAT('ALTER TABLE ', name, ' ADD id SERIAL'); PREPARE s FROM @s; EXECUTE s; END", "CALL p('t')"),
		numbered},
	{"AUTO_INCREMENT for zeros", shuffled(200, "ALTER TABLE t ADD id INT NOT NULL", "ALTER TABLE t MODIFY id INT AUTO_INCREMENT, ADD KEY (id)"), numbered},
	{"AUTO_INCREMENT with triggers and a child", shuffled(200,
		"CREATE TABLE child (mail VARCHAR(60), FOREIGN KEY (mail) REFERENCES t (`e``mail`) ON DELETE CASCADE)", "INSERT INTO child VALUES ('user7')",
		"CREATE TRIGGER d BEFORE DELETE ON t FOR EACH ROW INSERT INTO first VALUES (OLD.n)", addKey),
		"SELECT id, n, mail, (SELECT COUNT(*) FROM first) FROM t, child ORDER BY id"},
	{"AUTO_INCREMENT in a locked empty table",
		[]string{"CREATE TABLE t (n INT)", "DELETE FROM t", "LOCK TABLES t WRITE", addKey, "INSERT INTO t (n) VALUES (5)", "UNLOCK TABLES"},
		"SELECT * FROM t"},
	{"AUTO_INCREMENT from the counter", []string{
		"CREATE TABLE t (a INT AUTO_INCREMENT PRIMARY KEY)", "INSERT INTO t VALUES (), ()", "BEGIN", "INSERT INTO t VALUES (), (), ()", "ROLLBACK",
		"ALTER TABLE t MODIFY a INT, ADD id INT AUTO_INCREMENT UNIQUE"}, "SELECT * FROM t ORDER BY a"},
	{"defaults", []string{
		"CREATE TABLE t (id INT PRIMARY KEY, d DATE)", "INSERT INTO t VALUES (1, '2026-07-01')",
		"SET default_week_format = 3, div_precision_increment = 12",
		"ALTER TABLE t ADD w INT DEFAULT (WEEK(d)), ADD q DOUBLE DEFAULT (id / 3)",
		"SET default_week_format = DEFAULT", "ALTER TABLE t ADD w0 INT DEFAULT (WEEK(d))"}, "SELECT w, q, w0 FROM t"},
	{"views", []string{
		"CREATE TABLE t (d DATE)", "INSERT INTO t VALUES ('2021-01-01')", "SET default_week_format = 3", "CREATE VIEW v AS SELECT WEEK(d) w FROM t",
		"SET default_week_format = 4", "CREATE VIEW u AS SELECT 1 w0", "SET default_week_format = 7", "ALTER VIEW u AS SELECT WEEK(d) w0 FROM t"},
		"SELECT w, w0 FROM v, u"},
	{"a table from a query", []string{
		"SET time_zone = '+08:00', innodb_ft_enable_stopword = OFF",
		"CREATE TABLE t (h INT AS (HOUR(at)) STORED, at TIMESTAMP, title TEXT, FULLTEXT (title) WITH PARSER ngram) " +
			"SELECT TIMESTAMP'2026-01-02 01:00:00' at, 'java' title"},
		"SELECT h FROM t WHERE MATCH (title) AGAINST ('ja' IN BOOLEAN MODE)"},
	{"stopwords", []string{
		"CREATE TABLE t (id INT PRIMARY KEY, title TEXT)", "INSERT INTO t VALUES (1, 'java')", "SET innodb_ft_enable_stopword = OFF",
		"CREATE FULLTEXT INDEX words ON t (title) WITH PARSER ngram", "INSERT INTO t VALUES (2, 'more java')"},
		"SELECT id FROM t WHERE MATCH (title) AGAINST ('java' IN BOOLEAN MODE) ORDER BY id"},
	{"time zones", []string{
		"CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP, pad MEDIUMTEXT, day DATE AS (DATE(at)) STORED, KEY by_hour ((HOUR(at))))",
		"CREATE TABLE u (id INT PRIMARY KEY, at TIMESTAMP, CHECK (HOUR(at) = 1))",
		"SET time_zone = '+08:00'", later + "INSERT INTO t (id, at) VALUES (1, '2026-01-02 01:00'); COMMIT",
		later + "INSERT INTO t (id, at, pad) VALUES (2, '2026-01-02 01:00', REPEAT('x', 3000000)); COMMIT",
		"SET time_zone = '-03:00'", later + "INSERT INTO u VALUES (1, '2026-01-02 01:00'); COMMIT",
		"SET time_zone = DEFAULT", later + "INSERT INTO t (id, at) VALUES (3, '2026-01-02 01:00'); COMMIT"},
		"SELECT id, day, (SELECT COUNT(*) FROM u) FROM t WHERE id IN (SELECT /*+ NO_SEMIJOIN() */ id FROM t FORCE INDEX (by_hour) WHERE HOUR(at) = 1) " +
			"OR id < 0 ORDER BY id"},
	{"time zones without a key", []string{
		"CREATE TABLE t (k INT, at TIMESTAMP, h INT AS (HOUR(at)) STORED, v INT AS (h + 1), j JSON, KEY (v))",
		"SET time_zone = '+08:00'", "INSERT INTO t (k, at) VALUES (1, '2026-01-01 10:00'), (2, '2026-01-01 11:00'), (3, NULL), (4, '2026-01-01 12:00')",
		"SET time_zone = '-09:30'", "DELETE FROM t WHERE k = 2", "UPDATE t SET j = '1' WHERE k = 1",
		"ALTER TABLE t ADD id INT AUTO_INCREMENT PRIMARY KEY, ORDER BY k"},
		"SELECT id, k, h, j FROM t ORDER BY id"},
	{"a time zone that changes in a transaction", []string{
		"CREATE TABLE u (at TIMESTAMP)", "CREATE TABLE t (at TIMESTAMP, h INT AS (HOUR(at)) STORED)",
		"SET time_zone = '+08:00'", "BEGIN", "INSERT INTO u VALUES ('2026-01-01 10:00')", "SET time_zone = '+02:00'",
		"INSERT INTO t (at) VALUES ('2026-01-01 10:00')", "SET time_zone = '+02:00'", "COMMIT"}, "SELECT h FROM t"},
	{"an index built in a time zone", []string{
		"CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP, day DATE AS (DATE(at)))",
		"SET time_zone = '+08:00'", "INSERT INTO t (id, at) VALUES (1, '2026-01-02 01:00')",
		"SET time_zone = '-05:00'", "CREATE INDEX day ON t (day)"}, "SELECT day FROM t FORCE INDEX (day)"},
}

func multiStatements(c *mysql.Config) { c.MultiStatements = true }

// sessionOn creates a schema and returns a session that uses it. The session is closed at the end
// of the test.
func sessionOn(t *testing.T, ctx context.Context, db *sql.DB, err error, schema string) *sql.Conn {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	execAll(t, ctx, conn, "CREATE DATABASE IF NOT EXISTS "+schema, "USE "+schema, "CREATE TABLE IF NOT EXISTS first (n INT)")
	return conn
}

func (c computation) run(t *testing.T, ctx context.Context, conn *sql.Conn) {
	t.Helper()
	for _, s := range c.statements {
		text, prepared := strings.CutPrefix(s, "?")
		if !prepared {
			execAll(t, ctx, conn, s)
			continue
		}
		statement, err := conn.PrepareContext(ctx, text)
		if err == nil {
			_, err = statement.ExecContext(ctx)
		}
		if err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
}

// queryResult returns the result of a query in a new session.
func queryResult(ctx context.Context, db *sql.DB, schema, query string) (string, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := conn.ExecContext(ctx, "USE "+schema); err != nil {
		return "", err
	}
	rows, err := conn.QueryContext(ctx, query)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	columns, _ := rows.Columns()
	var text strings.Builder
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new(sql.NullString)
		}
		if err := rows.Scan(values...); err != nil {
			return "", err
		}
		for _, v := range values {
			fmt.Fprint(&text, *v.(*sql.NullString))
		}
	}
	return text.String(), rows.Err()
}

// checkResultOnMembers checks the result of a query on each member, once that member has applied
// the log.
func checkResultOnMembers(t *testing.T, ctx context.Context, c *drill.Cluster, schema, query, want string) {
	t.Helper()
	for _, n := range c.Nodes {
		db, err := c.Open(n.RO, "", func(c *mysql.Config) { c.Params = map[string]string{"@phxsql_reads": "'fresh'"} })
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		var got string
		if err := drill.Eventually(ctx, func() (err error) { got, err = queryResult(ctx, db, schema, query); return err }); err != nil {
			t.Fatalf("node %d: %v\n%s", n.ID, err, n.LogTail())
		}
		if got != want || got == "" {
			t.Errorf("node %d returns %.300s, want %.300s", n.ID, got, want)
		}
	}
}

// Every member must compute the same values as a single server, without needing a repair.
// Consistency checks are off, so no repair can hide a difference.
func TestMembersComputeSameValuesAsStandaloneServer(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	stock := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: fixture.Engine}})
	shared := fixture.Share(t, drill.Options{Split: true, Extra: fixture.LongLease + "[audit]\nenabled = false\n"})
	for i, computation := range computations {
		shared.Run(computation.name, func(t *testing.T, c *drill.Cluster) {
			ctx, schema := fixture.Timeout(t, 2*time.Minute), fmt.Sprint("computed", i)
			db, err := stock.Open("multiStatements=true")
			conn := sessionOn(t, ctx, db, err, schema)
			// Use one read thread, because parallel reads make the AUTO_INCREMENT values vary between runs.
			execAll(t, ctx, conn, "SET innodb_parallel_read_threads = 1")
			computation.run(t, ctx, conn)
			want, err := queryResult(ctx, db, schema, computation.query)
			if err != nil {
				t.Fatal(err)
			}
			m := fixture.Master(t, c, ctx)
			db, err = c.Open(c.Nodes[i%len(c.Nodes)].RW, "", multiStatements) // rotate through the nodes, to cover both forwarded and local sessions
			computation.run(t, ctx, sessionOn(t, ctx, db, err, schema))
			checkResultOnMembers(t, ctx, c, schema, computation.query, want)
			if fixture.Master(t, c, ctx) != m {
				t.Errorf("the master has changed\n%s", m.LogTail())
			}
		})
	}
	shared.Run("AUTO_INCREMENT under writes", autoIncrementUnderWrites)
	shared.Run("queries of the tail", queriesOfTail)
	shared.Run("time zones beside account statements", timeZonesDuringGrants)
	shared.Run("variables behind an account statement", variablesBehindGrant)
	// The next five subtests need a cluster in which no table depends on div_precision_increment.
	shared.Run("a variable set after a prepare", variableSetAfterPrepare)
	shared.Run("a variable and dynamic SQL", variableAndDynamicSQL)
	shared.Run("a variable on the splitting port", variableOnSplittingPort)
	shared.Run("a virtual column that is used later", virtualColumnUsedLater)
	shared.Run("a changed global variable", changedGlobalVariable)
	shared.Run("refusals", refusedComputations)
	shared.Run("stopword tables", stopwordTables)
	shared.Run("rows that FULLTEXT indexes omit", omittedFullTextRows)
	shared.Run("deadlocks in cascades", deadlocksInCascades)
}

// concurrently runs each script repeatedly in its own session, until stop is called or the script
// has run 2000 times.
func concurrently(t *testing.T, ctx context.Context, c *drill.Cluster, schema string, scripts ...string) (stop func()) {
	t.Helper()
	running, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, script := range scripts {
		db, err := c.Open(c.Nodes[0].RW, "", multiStatements)
		conn := sessionOn(t, ctx, db, err, schema)
		wg.Go(func() {
			for i := 0; i < 2000 && running.Err() == nil; i++ {
				if _, err := conn.ExecContext(ctx, script); err != nil {
					t.Errorf("%s: %v", script, err)
					return
				}
			}
		})
	}
	stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func membersAgree(t *testing.T, ctx context.Context, c *drill.Cluster, db *sql.DB, schema, query string) {
	t.Helper()
	want, err := queryResult(ctx, db, schema, query)
	if err != nil {
		t.Fatal(err)
	}
	checkResultOnMembers(t, ctx, c, schema, query, want)
}

// autoIncrementUnderWrites adds an AUTO_INCREMENT column to a table while transactions write to it.
// The transactions overlap, so their commit order differs from the order in which they inserted
// their rows.
func autoIncrementUnderWrites(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	db, err := c.Open(c.Nodes[1].RW, "")
	conn := sessionOn(t, ctx, db, err, "busy")
	execAll(t, ctx, conn, "CREATE TABLE t (u BIGINT UNSIGNED)")
	const insert = "INSERT INTO t (u) VALUES (UUID_SHORT()); "
	stop := concurrently(t, ctx, c, "busy", "BEGIN; "+insert+"DO SLEEP(0.02); "+insert+"COMMIT", insert+"DO SLEEP(0.005)")
	testenv.Eventually(t, "the table has rows", func() bool { return queryIsTrue(ctx, conn, "SELECT COUNT(*) > 50 FROM t") })
	execAll(t, ctx, conn, addKey)
	stop()
	membersAgree(t, ctx, c, db, "busy", "SELECT * FROM t ORDER BY id")
}

// timeZonesDuringGrants commits rows whose values depend on the time zone, while another session
// runs GRANT and REVOKE. The two sessions must not deadlock. The risk is that the agent queries
// mysqld before it acknowledges such a commit. A GRANT that commits next holds its locks until the
// agent acknowledges it too. If those locks blocked the agent's query, neither commit could finish.
func timeZonesDuringGrants(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	m := fixture.Master(t, c, ctx)
	db, err := c.Open(m.RW, "", multiStatements)
	conn := sessionOn(t, ctx, db, err, "granted")
	write := later + "INSERT INTO t (at) VALUES ('2026-01-02 01:00'); COMMIT"
	execAll(t, ctx, conn, "CREATE USER grantee", "CREATE TABLE t (id SERIAL, at TIMESTAMP, day DATE AS (DATE(at)) STORED)", "SET time_zone = '+08:00'", write)
	stop := concurrently(t, ctx, c, "granted", "GRANT SELECT ON granted.* TO grantee; REVOKE SELECT ON granted.* FROM grantee")
	for range 100 {
		execAll(t, ctx, conn, write)
	}
	stop()
	membersAgree(t, ctx, c, db, "granted", "SELECT day, COUNT(*) FROM t GROUP BY day")
	if fixture.Master(t, c, ctx) != m {
		t.Errorf("the master has changed\n%s", m.LogTail())
	}
}

// expectRefusal checks that a statement has failed for the given reason.
func expectRefusal(t *testing.T, statement string, err error, reason string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("%s: got %v, want an error about %q", statement, err, reason)
	}
}

func refusedComputations(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	db, err := c.Open(c.Nodes[1].RW, "", multiStatements)
	conn := sessionOn(t, ctx, db, err, "refused")
	refused := func(statement, reason string) {
		t.Helper()
		_, err := conn.ExecContext(ctx, statement)
		expectRefusal(t, statement, err, reason)
	}
	execAll(t, ctx, conn, shuffled(200, "LOCK TABLES t WRITE")...)
	refused(addKey, "UNLOCK TABLES")
	execAll(t, ctx, conn, "UNLOCK TABLES", "SET div_precision_increment = 9")
	const divides = "CREATE TABLE q (a INT, b DOUBLE AS (a / 3) STORED, d DATE, m TEXT AS (DATE_FORMAT(d, '%M')) STORED)"
	refused(divides, "div_precision_increment must have")
	execAll(t, ctx, conn, "PREPARE hidden FROM 'CREATE TABLE h (a INT, b DOUBLE AS (a / 3) STORED)'")
	refused("EXECUTE hidden", "div_precision_increment must have")
	execAll(t, ctx, conn, "CREATE PROCEDURE migrates() BEGIN IF TRUE THEN ALTER TABLE t ADD third DOUBLE AS (n / 3) STORED; END IF; END")
	refused("CALL migrates()", "the table that it defines has expressions")
	const checks = "CREATE TABLE k (a INT CHECK (a / 3 > 0.33333))"
	refused(checks, "div_precision_increment must have")
	if err := c.Exec(ctx, "USE refused", divides, checks, "CREATE VIEW v AS SELECT b FROM q"); err != nil {
		t.Fatal(err)
	}
	refused("INSERT INTO q (a) VALUES (1)", "refused.q")
	refused("INSERT INTO k VALUES (1)", "refused.k")
	refused("SELECT * FROM v", "refused.q")
	execAll(t, ctx, conn, "CREATE DATABASE unrelated", "CREATE TABLE unrelated.q (a INT)", "USE unrelated", "SELECT a AS v FROM q")
	refused("SELECT * FROM q, refused.v", "refused.q")
	execAll(t, ctx, conn, "SET insert_id = 50")
	refused("ALTER TABLE q ADD id SERIAL", "insert_id")
	execAll(t, ctx, conn, "CREATE TABLE consumes (id SERIAL)", "INSERT INTO consumes VALUES ()", "USE refused", "DROP DATABASE unrelated")
	execAll(t, ctx, conn, "SELECT COUNT(*) / 3 FROM t", "SET div_precision_increment = 4", "INSERT INTO q (a) VALUES (1)")
	refused("SELECT /*+ SET_VAR(div_precision_increment = 9) */ * FROM q", "refused.q")
	const extracts = "CREATE TABLE weeks (d DATE, w INT AS (EXTRACT(WEEK FROM d)) STORED)"
	execAll(t, ctx, conn, extracts, "SET default_week_format = 3", "SELECT EXTRACT(WEEK FROM NOW()) FROM q")
	refused("INSERT INTO weeks (d) VALUES ('2021-01-01')", "default_week_format must have")
	execAll(t, ctx, conn, "SET default_week_format = DEFAULT", "INSERT INTO weeks (d) VALUES ('2021-01-01')", "DROP TABLE weeks")
	reader, err := c.Open(c.Nodes[2].RO, "", func(c *mysql.Config) {
		c.Params = map[string]string{"@phxsql_reads": "'fresh'", "lc_time_names": "'de_DE'"}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if _, err := queryResult(ctx, reader, "refused", "SELECT * FROM q"); err == nil || !strings.Contains(err.Error(), "lc_time_names must have") {
		t.Errorf("a reader has opened the table with its own locale: %v", err)
	}

	// Test a race. A session with its own value of lc_time_names sends an INSERT. The proxy allows
	// the INSERT, because the table does not depend on that variable yet. While the INSERT waits
	// for a table lock, an ALTER TABLE adds a generated column that does depend on lc_time_names.
	// The INSERT must be interrupted.
	execAll(t, ctx, conn, "CREATE TABLE late (d DATE)")
	pool, err := c.Open(c.Nodes[0].RW, "refused", func(c *mysql.Config) { c.Params = map[string]string{"lc_time_names": "'de_DE'"} })
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	execAll(t, ctx, conn, "LOCK TABLES late WRITE")
	inserted := make(chan error)
	go func() {
		_, err := pool.ExecContext(ctx, "INSERT INTO late (d) VALUES ('2026-01-01')")
		inserted <- err
	}()
	testenv.Eventually(t, "the INSERT waits", func() bool {
		return conn.QueryRowContext(ctx,
			"SELECT 1 FROM information_schema.processlist WHERE info LIKE 'INSERT INTO late%' AND state LIKE 'Waiting%'").Scan(new(int)) == nil
	})
	execAll(t, ctx, conn, "ALTER TABLE late ADD m TEXT AS (MONTHNAME(d)) STORED", "UNLOCK TABLES")
	if err := <-inserted; !wire.HasCode(err, 1317) {
		t.Errorf("a statement with its own locale was not interrupted: %v", err)
	}

	execAll(t, ctx, conn, "CREATE TABLE z (at TIMESTAMP, h INT AS (HOUR(at)) STORED)", "BEGIN", "INSERT INTO z (at) VALUES (NOW())")
	refused("SET time_zone = '+08:00'", "commit first")
	execAll(t, ctx, conn, "COMMIT")

	// Hide the statement in a procedure's hexadecimal literal, so that the proxy cannot recognize it.
	// The statement must then be rolled back at commit time.
	m := fixture.Master(t, c, ctx)
	computed := fmt.Sprintf("SET @s = CONVERT(X'%x' USING utf8mb4)", addKey)
	execAll(t, ctx, conn, "CREATE PROCEDURE hides() BEGIN "+computed+"; PREPARE s FROM @s; EXECUTE s; END")
	refused("CALL hides()", "as a separate statement")
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	checkResultOnMembers(t, ctx, c, "refused",
		"SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'refused' AND column_name = 'id'", "{0 true}")
	if why, err := c.Run(ctx, "why", "--addr", m.Admin); err != nil || !strings.Contains(why, "as a separate statement") {
		t.Errorf("the history gives no remedy: %v\n%s", err, why)
	}
	conn = sessionOn(t, ctx, db, nil, "nested")
	execAll(t, ctx, conn, "DROP DATABASE refused") // while its tables exist, the proxy refuses dynamic SQL that it cannot read
	execAll(t, ctx, conn, "CREATE TABLE t (a INT)", "INSERT INTO t VALUES (1)", "CREATE PROCEDURE adds() ALTER TABLE t ADD b DOUBLE AS (a / 3) STORED",
		"CREATE PROCEDURE calls() CALL adds()", "SET div_precision_increment = 9")
	refused("CALL calls()", "phxsql: div_precision_increment must have")
	execAll(t, ctx, conn, "SET div_precision_increment = DEFAULT",
		fmt.Sprintf("CREATE PROCEDURE hides() BEGIN SET @s = CONVERT(X'%x' USING utf8mb4); PREPARE s FROM @s; EXECUTE s; END",
			"ALTER TABLE t ADD b DOUBLE AS (a / 3) STORED"), "SET div_precision_increment = 9")
	refused("CALL hides()", "rolled back: div_precision_increment must have")
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	checkResultOnMembers(t, ctx, c, "nested", "SELECT * FROM t", "{1 true}")

	// The proxy refuses a write to a grant table if it recognizes the statement. If the statement
	// is hidden from the proxy, the write must be rolled back at commit time.
	const escalate = "UPDATE mysql.user SET Super_priv = 'Y' WHERE user = 'root'"
	conn = sessionOn(t, ctx, db, nil, "hidden")
	execAll(t, ctx, conn, "CREATE PROCEDURE run(s TEXT) BEGIN SET @s = s; PREPARE s FROM @s; EXECUTE s; END")
	refused(`CALL run("`+escalate+`")`, "command denied")
	m = fixture.Master(t, c, ctx)
	refused(fmt.Sprintf("CALL run(CONVERT(X'%x' USING utf8mb4))", escalate), "command denied")
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	if why, err := c.Run(ctx, "why", "--addr", m.Admin); err != nil || !strings.Contains(why, "command denied") {
		t.Errorf("the history shows no refusal at commit time: %v\n%s", err, why)
	}
	checkResultOnMembers(t, ctx, c, "hidden", "SELECT COUNT(*) FROM mysql.user WHERE user = 'root' AND Super_priv = 'Y'", "{0 true}")

	// Insert a false GTID directly into mysql.gtid_executed. MySQL does not log such a write, so it
	// never reaches the followers. The master must delete the row again.
	const invented = "3e11fa47-71ca-11e1-9e33-c80aa9429562"
	conn = sessionOn(t, ctx, db, nil, "unlogged")
	execAll(t, ctx, conn, fmt.Sprintf("CALL hidden.run(CONVERT(X'%x' USING utf8mb4))",
		"INSERT INTO mysql.gtid_executed (source_uuid, gtid_tag, interval_start, interval_end) VALUES ('"+invented+"', '', 1, 1)"))
	testenv.Eventually(t, "the invented GTID is removed", func() bool {
		var n int
		return conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM mysql.gtid_executed WHERE source_uuid = ?", invented).Scan(&n) == nil && n == 0
	})
}
