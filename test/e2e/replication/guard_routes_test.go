package replication

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// guardedCase is a sequence of statements that a guard must judge, whichever way it reaches the
// server.
type guardedCase struct {
	name string
	// tables is run once, after the routines have been created. rows is run before each route.
	tables, rows []string
	// begin lists the statements with which the session opens a transaction around the route.
	begin      []string
	statements []string
	harmless   bool   // the statements must be accepted
	query      string // must have the same result on all members
}

const (
	salesTable  = "CREATE TABLE sales (id SERIAL, at TIMESTAMP, day DATE AS (DATE(at)) STORED)"
	sell        = "INSERT INTO sales (at) VALUES ('2027-01-02 03:00:00')"
	salesQuery  = "SELECT COUNT(*), GROUP_CONCAT(day ORDER BY id) FROM sales"
	saveZone    = "SET @saved = @@time_zone"
	eastZone    = "SET time_zone = '+08:00'"
	restoreZone = "SET time_zone = @saved"

	readingsTable = "CREATE TABLE readings (n INT, j JSON)"
	addTwins      = "INSERT INTO readings VALUES (0, JSON_ARRAY(1.5)), (0, JSON_ARRAY(1.5e0))"
	readingsQuery = "SELECT COUNT(*), GROUP_CONCAT(n, j, JSON_TYPE(j->'$[0]') ORDER BY n, JSON_TYPE(j->'$[0]')) FROM readings"

	columnsQuery = `SELECT COUNT(*), GROUP_CONCAT(table_name, column_name, column_type ORDER BY table_name, column_name)
		FROM information_schema.columns WHERE table_schema = DATABASE()`
)

var (
	hasWritten = []string{"START TRANSACTION", "INSERT INTO first VALUES (1)"}
	withTwins  = []string{"DELETE FROM readings", addTwins}
	family     = []string{"CREATE TABLE parent (id INT PRIMARY KEY, n INT)",
		"CREATE TABLE child (p INT, n INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE)"}
	familyRows = []string{"DELETE FROM parent", "INSERT INTO parent VALUES (1, 0)", "INSERT INTO child VALUES (1, 0)"}
)

// pinnedCase writes to a table whose expression depends on a variable, with another value of that
// variable.
func pinnedCase(variable, value, expression string) guardedCase {
	return guardedCase{
		name: variable, tables: []string{"CREATE TABLE t (id SERIAL, d DATE, v VARCHAR(99) AS (" + expression + ") STORED)"},
		rows:       []string{"FLUSH LOCAL TABLES t"},
		statements: []string{"SET " + variable + " = " + value, "INSERT INTO t (d) VALUES ('2021-01-01')", "SET " + variable + " = DEFAULT"},
		query:      "SELECT COUNT(*), GROUP_CONCAT(v ORDER BY id) FROM t",
	}
}

var guardedCases = []guardedCase{
	{name: "a zone that is restored in a transaction", tables: []string{salesTable}, begin: hasWritten,
		statements: []string{saveZone, eastZone, sell, restoreZone}, query: salesQuery},
	{name: "two zones in a transaction", tables: []string{salesTable}, begin: []string{"START TRANSACTION", sell},
		statements: []string{eastZone, sell}, query: salesQuery},
	{name: "a zone in a hint", tables: []string{salesTable}, begin: hasWritten,
		statements: []string{strings.Replace(sell, "INTO", "/*+ SET_VAR(time_zone = '+08:00') */ INTO", 1)}, query: salesQuery},
	{name: "a zone and a view", tables: []string{salesTable, "CREATE VIEW shown AS SELECT at FROM sales"}, begin: hasWritten,
		statements: []string{saveZone, eastZone, strings.Replace(sell, "sales", "shown", 1), restoreZone}, query: salesQuery},
	{name: "a zone that stays", harmless: true, tables: []string{salesTable}, begin: []string{"START TRANSACTION", "INSERT INTO first VALUES (HOUR(NOW()))"},
		statements: []string{eastZone, sell}, query: salesQuery},
	{name: "a zone for another table", harmless: true, tables: []string{salesTable, "CREATE TABLE visits (id SERIAL, at TIMESTAMP)"}, begin: hasWritten,
		statements: []string{saveZone, eastZone, "INSERT INTO visits (at) VALUES ('2027-01-02 03:00:00')", restoreZone, sell}, query: salesQuery},
	{name: "a zone from the start", harmless: true, tables: []string{salesTable}, begin: slices.Concat([]string{eastZone}, hasWritten),
		statements: []string{sell}, query: salesQuery},
	pinnedCase("div_precision_increment", "20", "CAST(DAY(d) / 3 AS DECIMAL(30, 20))"),
	pinnedCase("lc_time_names", "'de_DE'", "MONTHNAME(d)"),
	pinnedCase("default_week_format", "3", "EXTRACT(WEEK FROM d)"),
	pinnedCase("block_encryption_mode", "'aes-256-ecb'", "HEX(AES_ENCRYPT(d, 'key'))"),
	{name: "a precision for another table", harmless: true, tables: []string{thirds, "CREATE TABLE t (id SERIAL, v DOUBLE)"},
		statements: []string{"SET div_precision_increment = 20", "INSERT INTO t (v) VALUES (1 / 3)", "SET div_precision_increment = DEFAULT"},
		query:      "SELECT SUM(v) FROM t"},
	{name: "a default that differs", tables: []string{"CREATE TABLE jobs (id INT PRIMARY KEY)", "INSERT INTO jobs VALUES (1)"},
		statements: []string{"ALTER TABLE jobs ADD session BIGINT DEFAULT (CONNECTION_ID())"}, query: "SELECT * FROM jobs"},
	{name: "a copy of wide members", tables: []string{"CREATE TABLE votes (id INT PRIMARY KEY, vote ENUM('👍', '👎'))", "INSERT INTO votes VALUES (1, 2)"},
		statements: []string{"CREATE TABLE copied (PRIMARY KEY (id)) SELECT * FROM votes"}, query: columnsQuery},
	{name: "a copy with an inexact default", query: columnsQuery + " AND column_default IS NOT NULL",
		statements: []string{"CREATE TABLE copied (v FLOAT DEFAULT 1.234567) SELECT 1 AS n"}},
	{name: "a tablespace file", tables: []string{"CREATE TABLE jobs (id INT PRIMARY KEY)"},
		statements: []string{"ALTER TABLE jobs DISCARD TABLESPACE"}, query: "SELECT COUNT(*) FROM jobs"},
	{name: "a subject with an apostrophe", statements: []string{"CREATE USER certified REQUIRE SUBJECT 'O''Brien'"},
		query: "SELECT COUNT(*) FROM mysql.user WHERE user = 'certified'"},
	{name: "a foreign key that closes a cycle", tables: []string{family[0], "CREATE TABLE child (p INT, n INT)",
		"CREATE TRIGGER prunes BEFORE DELETE ON child FOR EACH ROW DELETE FROM parent WHERE id = OLD.p"}, rows: familyRows,
		statements: []string{"ALTER TABLE child ADD FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE", "DELETE FROM child"},
		query:      "SELECT COUNT(*) FROM information_schema.referential_constraints WHERE constraint_schema = DATABASE()"},
	{name: "a migration", harmless: true, tables: []string{"CREATE TABLE jobs (id INT PRIMARY KEY, s ENUM('a'))", "INSERT INTO jobs VALUES (1, 'a')"},
		statements: []string{"CREATE TABLE copied (PRIMARY KEY (id)) SELECT * FROM jobs", "ALTER TABLE copied ADD n INT DEFAULT (1 + 1)", "DROP TABLE copied"},
		query:      columnsQuery},
	{name: "a join with a cascade", tables: family, rows: familyRows,
		statements: []string{"UPDATE parent, child SET parent.id = 2, child.n = 2"}, query: "SELECT * FROM child"},
	{name: "a join without a cascade", harmless: true, tables: family, rows: familyRows,
		statements: []string{"UPDATE parent, child SET parent.n = 2, child.n = 2"}, query: "SELECT * FROM child"},
	{name: "one of two twins is deleted", tables: []string{readingsTable}, rows: withTwins,
		statements: []string{"DELETE FROM readings ORDER BY JSON_TYPE(j->'$[0]') DESC LIMIT 1"}, query: readingsQuery},
	{name: "one of two twins in a large table is deleted", tables: []string{readingsTable},
		rows:       append(slices.Clone(withTwins), "INSERT INTO readings SELECT i + 1, '[]' FROM ("+fixture.Sequence(6)+") s"),
		statements: []string{"DELETE FROM readings WHERE JSON_TYPE(j->'$[0]') = 'DOUBLE'"}, query: readingsQuery + " WHERE n = 0"},
	{name: "one of two twins is updated", tables: []string{readingsTable},
		rows:       []string{"DELETE FROM readings", "INSERT INTO readings VALUES (0, '[1]'), (0, '[1.0]')"},
		statements: []string{"UPDATE readings SET n = 1 WHERE j->>'$[0]' LIKE '%.%'"}, query: readingsQuery},
	{name: "both twins are changed", harmless: true, tables: []string{readingsTable}, rows: withTwins,
		statements: []string{"UPDATE readings SET n = 1 WHERE n = 0"}, query: readingsQuery},
	{name: "duplicates without twins", harmless: true, tables: []string{readingsTable},
		rows:       []string{"INSERT INTO readings VALUES (0, JSON_ARRAY(1.5)), (0, JSON_ARRAY(1.5)), (0, JSON_ARRAY(2.5e0)), (1, JSON_ARRAY(1.5e0))"},
		statements: []string{"DELETE FROM readings WHERE j->'$[0]' = 1.5 AND n = 0 LIMIT 1"}, query: readingsQuery},
}

// route is a way to run statements.
type route struct {
	name string
	// define returns the statements that create the route's programs, and run those that use them.
	// A statement that begins with a question mark is prepared with the binary protocol.
	define, run func(statements []string) []string
	detached    bool // the statements run in another session, which ends by writing to the table ended
}

func block(statements ...string) string { return "BEGIN " + strings.Join(statements, "; ") + "; END" }

func fixed(statements ...string) func([]string) []string {
	return func([]string) []string { return statements }
}

func each(formats ...string) func([]string) []string {
	return func(statements []string) (all []string) {
		for _, s := range statements {
			for _, format := range formats {
				all = append(all, strings.NewReplacer("{text}", s, "{string}", sqltext.Text(s), "{verb}", sqltext.Text(s[:3]), "{rest}", sqltext.Text(s[3:])).
					Replace(format))
			}
		}
		return all
	}
}

func program(head string, tail ...string) func([]string) []string {
	return func(statements []string) []string { return []string{head + block(slices.Concat(statements, tail)...)} }
}

var routes = []route{
	{name: "direct", define: fixed(), run: each("{text}")},
	{name: "one text", define: fixed(), run: func(statements []string) []string { return []string{strings.Join(statements, "; ")} }},
	{name: "PREPARE", define: fixed(), run: each("PREPARE s FROM {string}", "EXECUTE s")},
	{name: "PREPARE from a variable", define: fixed(), run: each("SET @text = {string}", "PREPARE s FROM @text", "EXECUTE s")},
	{name: "binary protocol", define: fixed(), run: each("?{text}")},
	{name: "procedure", define: program("CREATE PROCEDURE plain() "), run: fixed("CALL plain()")},
	{name: "nested procedure", run: fixed("?CALL outermost(1)"), define: func(statements []string) []string {
		return []string{"CREATE PROCEDURE outermost(n INT) " + block("WHILE n > 0 DO CALL innermost; SET n = n - 1; END WHILE"),
			"CREATE PROCEDURE innermost() " + block("IF NOW() > 0 THEN "+block(statements...)+"; END IF")}
	}},
	{name: "dynamic SQL", run: fixed("CALL dynamic()"), define: func(statements []string) []string {
		return program("CREATE PROCEDURE dynamic() ")(each("SET @text = CONCAT({verb}, {rest})", "PREPARE s FROM @text", "EXECUTE s")(statements))
	}},
	{name: "argument", run: each("CALL executes({string})"),
		define: fixed("CREATE PROCEDURE executes(argument TEXT) " + block("SET @text = argument", "PREPARE s FROM @text", "EXECUTE s"))},
	{name: "function", define: program("CREATE FUNCTION f() RETURNS INT DETERMINISTIC ", "RETURN 1"), run: fixed("SELECT f()")},
	{name: "trigger", define: program("CREATE TRIGGER fired AFTER INSERT ON fires FOR EACH ROW "), run: fixed("INSERT INTO fires VALUES (1)")},
	{name: "event", detached: true, define: fixed(), run: program("CREATE EVENT e ON SCHEDULE AT CURRENT_TIMESTAMP DO ", "INSERT INTO ended VALUES (1)")},
}

// tryAll runs statements until one fails.
func tryAll(ctx context.Context, conn *sql.Conn, statements ...string) error {
	for _, s := range statements {
		var err error
		if text, binary := strings.CutPrefix(s, "?"); binary {
			var prepared *sql.Stmt
			if prepared, err = conn.PrepareContext(ctx, text); err == nil {
				_, err = prepared.ExecContext(ctx)
				_ = prepared.Close()
			}
		} else {
			_, err = conn.ExecContext(ctx, s)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// Each guarded statement is refused, or leaves all members equal, whichever way it runs.
// Consistency checks are off, so that no repair can hide a difference.
func TestGuardsApplyOnEveryRoute(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	shared := fixture.Share(t, drill.Options{Extra: fixture.LongLease + "[audit]\nenabled = false\n"})
	for i, guarded := range guardedCases {
		shared.Run(guarded.name, func(t *testing.T, c *drill.Cluster) { guarded.tryRoutes(t, c, i) })
	}
	shared.Run("narrow refusals", narrowRefusals)
	shared.Run("names in other character sets", guardsReadEachCharset)
	shared.Run("hazards that cannot be refused", doubtedTablesAreRepaired)
	shared.Run("statements that no proxy can read", loggedStatementsAreRefused)
}

// sessionIn returns a new session at UTC in an existing schema.
func sessionIn(t *testing.T, ctx context.Context, c *drill.Cluster, n *drill.Node, schema string) *sql.Conn {
	t.Helper()
	db, err := c.Open(n.RW, schema, multiStatements, func(c *mysql.Config) { c.Params = map[string]string{"time_zone": "'+00:00'"} })
	fixture.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	conn, err := db.Conn(ctx)
	fixture.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func (g guardedCase) tryRoutes(t *testing.T, c *drill.Cluster, number int) {
	const commitInFunction = 1422
	ctx, schema := fixture.Timeout(t, 2*time.Minute), fmt.Sprint("guarded", number)
	m := fixture.Master(t, c, ctx)
	db, err := c.Open(m.RW, "")
	setup := sessionOn(t, ctx, db, err, schema)
	execAll(t, ctx, setup, "CREATE TABLE fires (n INT)", "CREATE TABLE ended (n INT)")
	possible := slices.DeleteFunc(slices.Clone(routes), func(r route) bool {
		err := tryAll(ctx, setup, r.define(g.statements)...)
		if err != nil && !wire.HasCode(err, commitInFunction) {
			t.Fatal(err)
		}
		return err != nil
	})
	execAll(t, ctx, setup, g.tables...)
	var refused []string
	for i, r := range possible {
		execAll(t, ctx, setup, g.rows...)
		conn := sessionIn(t, ctx, c, c.Nodes[(number+i)%len(c.Nodes)], schema)
		statements := slices.Concat(g.begin, r.run(g.statements), []string{"COMMIT"})
		if r.detached {
			statements = r.run(slices.Concat(g.begin, g.statements, []string{"COMMIT"}))
		}
		switch err := tryAll(ctx, conn, statements...); {
		case err == nil && r.detached:
			testenv.Eventually(t, "the event has ended", func() bool { return queryIsTrue(ctx, setup, "SELECT COUNT(*) FROM ended") })
		case err == nil:
		case g.harmless || !wire.HasCode(err, wire.CodeNotSupported):
			t.Errorf("%s: %v", r.name, err)
		default:
			refused = append(refused, r.name)
		}
		execAll(t, ctx, conn, "ROLLBACK")
		membersAgree(t, ctx, c, db, schema, g.query)
		if t.Failed() {
			t.Fatalf("after the route %q", r.name)
		}
	}
	t.Logf("%d routes; refused: %q", len(possible), refused)
	execAll(t, ctx, setup, "DROP DATABASE "+schema)
	if fixture.Master(t, c, ctx) != m {
		t.Errorf("the master has changed\n%s", m.LogTail())
	}
}

// narrowRefusals checks programs that resemble hazardous ones.
func narrowRefusals(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	db, err := c.Open(c.Nodes[0].RW, "")
	sessionOn(t, ctx, db, err, "narrow")
	conn := sessionIn(t, ctx, c, c.Nodes[1], "narrow")
	const xid = "'a', 'b', 4294967295"
	const declare = "DECLARE saved TEXT DEFAULT @@session.time_zone"
	execAll(t, ctx, conn, salesTable, thirds,
		"CREATE PROCEDURE sells() "+block(declare, eastZone, sell, "SET time_zone = saved"),
		"CREATE PROCEDURE commits() "+block(declare, "DECLARE EXIT HANDLER FOR SQLEXCEPTION "+block("ROLLBACK", "SET time_zone = saved"),
			eastZone, "START TRANSACTION", sell, "IF ROW_COUNT() > 0 THEN COMMIT; ELSE ROLLBACK; END IF", "SET time_zone = saved"),
		"CREATE PROCEDURE reports() "+block(declare, eastZone, "SELECT COUNT(*) INTO @n FROM sales", "SET time_zone = saved"),
		"CREATE PROCEDURE shadows(time_zone TEXT) "+block(sell, eastZone, sell),
		"CREATE PROCEDURE leaves() SET div_precision_increment = 9",
		"CALL sells()", "CALL commits()", "BEGIN", sell, "CALL reports()", "CALL shadows('')", "COMMIT",
		strings.Replace(sell, "INTO", "/*+ SET_VAR(time_zone = '+08:00') */ INTO", 1),
		eastZone, "BEGIN", sell, "CALL sells()", "COMMIT",
		"CREATE PROCEDURE migrates() ALTER TABLE first ADD c INT DEFAULT (CONNECTION_ID())")
	execAll(t, ctx, conn, "CREATE PROCEDURE prepares() "+block("XA START "+xid, "XA END "+xid, "XA PREPARE "+xid))
	expectRefusal(t, "an XA transaction", tryAll(ctx, conn, "CALL prepares()"), "format ID")
	expectRefusal(t, "a migration", tryAll(ctx, conn, "CALL migrates()"), "in the procedure migrates, a new column")
	execAll(t, ctx, conn, "DROP PROCEDURE migrates", "CREATE PROCEDURE migrates() ALTER TABLE first ADD c INT", "CALL migrates()", "CALL leaves()")
	expectRefusal(t, "a variable that a procedure has left", tryAll(ctx, conn, "INSERT INTO q (a) VALUES (1)"), "narrow.q")
	guardFollowsDefinitions(t, ctx, conn)
	membersAgree(t, ctx, c, db, "narrow", salesQuery)
	fixture.NoError(t, c.Exec(ctx, "DROP DATABASE narrow"))
}

// guardFollowsDefinitions uses names before DDL makes them hazardous, so that the guard has cached
// them as harmless.
func guardFollowsDefinitions(t *testing.T, ctx context.Context, conn *sql.Conn) {
	refused := func(what, name string) {
		t.Helper()
		expectRefusal(t, what, tryAll(ctx, conn, "DELETE FROM "+name+" LIMIT 1"), "differ only in a JSON type")
	}
	execAll(t, ctx, conn, readingsTable, addTwins, "CREATE VIEW numbers AS SELECT n FROM readings")
	refused("a view that hides the JSON column", "numbers")
	_ = tryAll(ctx, conn, "DELETE FROM copied LIMIT 1") // it does not exist yet
	execAll(t, ctx, conn, "CREATE TABLE copied SELECT * FROM readings")
	refused("a table from CREATE TABLE ... SELECT", "copied")
	execAll(t, ctx, conn, "CREATE VIEW everything AS SELECT * FROM readings", "DROP TABLE readings")
	_ = tryAll(ctx, conn, "DELETE FROM everything LIMIT 1") // the view is invalid
	execAll(t, ctx, conn, readingsTable, addTwins)
	refused("a view whose table was created again", "everything")
}

// doubtedTablesAreRepaired checks events that are older than their procedure or table, and twins
// that a procedure inserts itself.
func doubtedTablesAreRepaired(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.MustRun(t, ctx, c, "config", "set", "audit.enabled", "true")
	db, err := c.Open(fixture.Master(t, c, ctx).RW, "")
	conn := sessionOn(t, ctx, db, err, "doubted")
	execAll(t, ctx, conn, "SET time_zone = '+00:00'", salesTable, readingsTable,
		"CREATE EVENT e ON SCHEDULE EVERY 1 SECOND DO "+block("DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0",
			"IF NOT EXISTS (SELECT 1 FROM sales) THEN START TRANSACTION; INSERT INTO first VALUES (1); CALL sells(); COMMIT; END IF"),
		"CREATE PROCEDURE sells() "+block(saveZone, "SET time_zone = CONCAT('+0', 8, ':00')", sell, restoreZone),
		"CREATE PROCEDURE prunes() "+block(addTwins, "DELETE FROM readings ORDER BY JSON_TYPE(j->'$[0]') DESC LIMIT 1"), "CALL prunes()")
	testenv.Eventually(t, "the event has run", func() bool { return queryIsTrue(ctx, conn, "SELECT COUNT(*) FROM sales") })
	execAll(t, ctx, conn, "CREATE EVENT divides ON SCHEDULE EVERY 1 SECOND DO "+
		block("DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0", "SET div_precision_increment = 12", "INSERT INTO q (a) VALUES (1)"), thirds)
	testenv.Eventually(t, "the second event has run", func() bool { return queryIsTrue(ctx, conn, "SELECT COUNT(*) FROM q") })
	before, err := queryResult(ctx, db, "doubted", "SELECT b FROM q")
	fixture.NoError(t, err)
	const query = "SELECT (SELECT MIN(day) FROM sales), JSON_TYPE(j->'$[0]') FROM readings"
	fixture.MustRun(t, ctx, c, "switchover")
	checkResultOnMembers(t, ctx, c, "doubted", query, "{2027-01-02 true}{DECIMAL true}")
	checkResultOnMembers(t, ctx, c, "doubted", "SELECT b FROM q", before)
	fixture.NoError(t, c.Exec(ctx, "DROP DATABASE doubted"))
}

// loggedStatementsAreRefused runs dynamic SQL that is read from a table. Its refusal restarts the
// master's server.
func loggedStatementsAreRefused(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 4*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE logged", "USE logged", "CREATE TABLE texts (id INT PRIMARY KEY, q TEXT, vote ENUM('👍', '👎'))",
		"INSERT INTO texts VALUES (1, 'ALTER TABLE texts ADD c INT DEFAULT (CONNECTION_ID())', 1), (2, 'CREATE TABLE copied SELECT * FROM texts', 2)",
		"CREATE PROCEDURE executes(n INT) "+block("SELECT q INTO @text FROM texts WHERE id = n", "PREPARE s FROM @text", "EXECUTE s")))
	for _, call := range []string{"CALL executes(1)", "CALL executes(2)"} {
		expectRefusal(t, call, tryAll(ctx, sessionIn(t, ctx, c, fixture.Master(t, c, ctx), "logged"), call), "the statement is rolled back")
		fixture.NoError(t, c.WaitHealthy(ctx))
	}
	checkResultOnMembers(t, ctx, c, "logged", "SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'logged'", "{3 true}")
}
