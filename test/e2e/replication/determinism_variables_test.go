package replication

import (
	"database/sql"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// variablesBehindGrant commits statements while a GRANT holds the ACL cache lock. That lock keeps
// the master's agent from reading the session variables on which the statements depend. The
// followers must nevertheless compute the same values as the master.
func variablesBehindGrant(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	m := fixture.Master(t, c, ctx)
	followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *drill.Node) bool { return n == m })
	db, err := c.Open(m.RW, "")
	monitor := sessionOn(t, ctx, db, err, "behind")
	execAll(t, ctx, monitor, "CREATE USER latecomer", "CREATE PROCEDURE weeks() SET default_week_format = 4",
		"CREATE PROCEDURE restores() BEGIN SET default_week_format = 3; ALTER TABLE restored ADD w INT DEFAULT (WEEK(day)); "+
			"SET default_week_format = DEFAULT; END",
		"CREATE TABLE restored (day DATE PRIMARY KEY)", "CREATE TABLE zoned (at TIMESTAMP, day DATE AS (DATE(at)) STORED)")
	session := func(n *drill.Node, statements ...string) *sql.Conn { // unlike sessionOn, it runs no DDL, at which the master would read the variables
		db, err := c.Open(n.RW, "behind", multiStatements)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		conn, err := db.Conn(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		execAll(t, ctx, conn, statements...)
		return conn
	}
	var running sync.WaitGroup
	start := func(conn *sql.Conn, statement string) {
		running.Go(func() {
			if _, err := conn.ExecContext(ctx, statement); err != nil {
				t.Errorf("%s: %v", statement, err)
			}
		})
	}
	defer running.Wait()
	showing := func(column, text string) int { // SHOW PROCESSLIST does not need the ACL cache lock
		list, _ := table.Records[map[string]string](ctx, monitor, "SHOW FULL PROCESSLIST")
		return len(slices.DeleteFunc(list, func(s map[string]string) bool { return !strings.Contains(s[column], text) }))
	}
	await := func(count int, column, text string) {
		testenv.Eventually(t, fmt.Sprintf("%d sessions show %q", count, text), func() bool { return showing(column, text) >= count })
	}

	const alter = "ALTER TABLE %s ADD w INT DEFAULT (WEEK(day))"
	alters := map[string]*sql.Conn{
		"local": session(m, "SET default_week_format = 3"), "forwarded": session(followers[0], "SET default_week_format = 3"),
		"called": session(followers[1], "CALL weeks()"), "batched": session(followers[0]), "earlier": session(m),
		"ahead": session(m, "SET session_track_system_variables = '', default_week_format = 3"),
	}
	execAll(t, ctx, monitor, "SET GLOBAL default_week_format = 2") // a session keeps the global value that it got at its login
	alters["later"] = session(m)
	execAll(t, ctx, monitor, "SET GLOBAL default_week_format = 1")
	defer monitor.ExecContext(ctx, "SET GLOBAL default_week_format = DEFAULT")
	for name := range alters {
		execAll(t, ctx, monitor, "CREATE TABLE "+name+" (day DATE PRIMARY KEY)", "INSERT INTO "+name+" VALUES ('2021-01-01'), ('2020-01-01')")
	}
	grantor, reader := session(m), session(m, "BEGIN")
	writer := session(m, "SET time_zone = '+14:00'", later+"INSERT INTO zoned (at) VALUES ('2026-01-02 01:00')")
	defer reader.ExecContext(ctx, "ROLLBACK")
	for name, conn := range alters { // each ALTER TABLE copies its table, and then waits for the reader
		execAll(t, ctx, reader, "SELECT * FROM "+name)
		// The master reads the variables in advance only if the command does not mention them.
		before, special := map[string]string{"batched": "SET default_week_format = 7; ", "ahead": ""}[name]
		if !special {
			before = "DO @@default_week_format; "
		}
		start(conn, before+fmt.Sprintf(alter, name))
	}
	execAll(t, ctx, reader, "SELECT * FROM restored")
	start(session(m), "CALL restores()")
	await(len(alters)+1, "state", "Waiting for table metadata lock")

	func() { // without followers, the GRANT keeps its lock
		for _, n := range followers {
			if err := n.Pause(); err != nil {
				t.Fatal(err)
			}
			defer n.Resume()
		}
		start(grantor, "GRANT SELECT ON behind.* TO latecomer")
		await(1, "state", "Waiting for semi-sync ACK")
		start(writer, "COMMIT")
		execAll(t, ctx, reader, "ROLLBACK")
		await(len(alters)+2, "state", "waiting for handler commit")
		// The lock must outlast the agent's first attempts to read the variables. An agent without an idle connection makes no
		// visible attempt, because the lock also blocks its login.
		blocked := time.Now()
		testenv.Eventually(t, "the agent is at its fourth attempt, or has been blocked for a second", func() bool {
			return showing("info", "MAX_EXECUTION_TIME(400)") > 0 || time.Since(blocked) > time.Second
		})
	}()
	running.Wait()
	for _, name := range append(slices.Collect(maps.Keys(alters)), "zoned") {
		membersAgree(t, ctx, c, db, "behind", fmt.Sprintf("SELECT '%[1]s', t.* FROM %[1]s t ORDER BY day", name))
	}
	testenv.Eventually(t, "the table that the procedure has altered is compared", func() bool {
		log, _ := os.ReadFile(m.LogFile)
		return slices.ContainsFunc(strings.Split(string(log), "\n"), func(line string) bool {
			return strings.Contains(line, "the tables will be compared") && strings.Contains(line, "restored")
		})
	})
}

const thirds = "CREATE TABLE q (a INT PRIMARY KEY, b DOUBLE AS (a / 3) STORED)"

func variableSetAfterPrepare(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE prepared", "USE prepared", thirds, "INSERT INTO q (a) VALUES (100)"))
	for _, n := range c.Nodes {
		db, err := c.Open(n.RW, "")
		conn := sessionOn(t, ctx, db, err, "prepared")
		insert, err := conn.PrepareContext(ctx, "INSERT INTO q (a) VALUES (?)")
		fixture.NoError(t, err)
		defer insert.Close()
		execAll(t, ctx, conn, "FLUSH LOCAL TABLES", "SET div_precision_increment = 12")
		_, err = insert.ExecContext(ctx, n.ID)
		expectRefusal(t, fmt.Sprint("INSERT on node ", n.ID), err, "prepared.q")
	}
	fixture.NoError(t, c.Exec(ctx, "DROP DATABASE prepared"))
}

func variableAndDynamicSQL(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE dynamic", "USE dynamic", thirds))
	const insert = "'INSERT INTO q (a) VALUES (1)'"
	for _, n := range c.Nodes {
		db, err := c.Open(n.RW, "", multiStatements)
		conn := sessionOn(t, ctx, db, err, "dynamic")
		execAll(t, ctx, conn, "SET @s = "+insert, "PREPARE literal FROM "+insert, "PREPARE variable FROM @s", "PREPARE reused FROM "+insert,
			"PREPARE harmless FROM 'SELECT * FROM first'", "SET div_precision_increment = 12")
		_, err = conn.ExecContext(ctx, "DO missing; PREPARE literal FROM 'DO 1'")
		expectRefusal(t, "a command that fails before its PREPARE", err, "missing")
		for _, statement := range []string{"PREPARE s FROM " + insert, "PREPARE s FROM @s", "EXECUTE literal", "EXECUTE variable", "USE sys; EXECUTE reused"} {
			_, err = conn.ExecContext(ctx, statement)
			expectRefusal(t, fmt.Sprint(statement, " on node ", n.ID), err, "dynamic.q")
		}
		execAll(t, ctx, conn, "EXECUTE harmless", "PREPARE reused FROM 'DO 1'", "EXECUTE reused", "PREPARE batch FROM 'DO 1'; EXECUTE batch",
			"SET div_precision_increment = DEFAULT", "EXECUTE literal", "DELETE FROM q", "EXECUTE variable", "DELETE FROM q")
	}
	fixture.NoError(t, c.Exec(ctx, "DROP DATABASE dynamic"))
}

func variableOnSplittingPort(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE split", "USE split", thirds, "INSERT INTO q (a) VALUES (1), (2)"))
	m := fixture.Master(t, c, ctx)
	master := fixture.OpenSocket(t, m)
	defer master.Close()
	db, err := c.Open(m.Split, "split")
	fixture.NoError(t, err)
	defer db.Close()
	conn, err := db.Conn(ctx)
	fixture.NoError(t, err)
	defer conn.Close()
	const query = "SELECT b FROM q ORDER BY b"
	sortedOnMaster := func() (rows int) {
		const sorted = "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Sort_rows'"
		fixture.NoError(t, master.QueryRowContext(ctx, sorted).Scan(&rows))
		return rows
	}
	testenv.Eventually(t, "a follower runs the query", func() bool {
		before := sortedOnMaster()
		execAll(t, ctx, conn, query)
		return sortedOnMaster() == before
	})
	execAll(t, ctx, conn, "SET div_precision_increment = 12")
	_, err = conn.ExecContext(ctx, query)
	expectRefusal(t, query, err, "split.q")
	fixture.NoError(t, c.Exec(ctx, "DROP DATABASE split"))
}

func virtualColumnUsedLater(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	db, err := c.Open(fixture.Master(t, c, ctx).RW, "")
	conn := sessionOn(t, ctx, db, err, "used")
	for _, ddl := range []string{"CREATE INDEX i ON t (v)", "ALTER TABLE t ADD CHECK (v > 0)", "ALTER TABLE t ADD s DOUBLE AS (v) STORED"} {
		execAll(t, ctx, conn, "CREATE TABLE t (a INT, v DOUBLE AS (a / 3))", "SET div_precision_increment = 12", "SELECT * FROM t")
		fixture.NoError(t, c.Exec(ctx, "USE used", ddl))
		_, err = conn.ExecContext(ctx, "INSERT INTO t (a) VALUES (1)")
		expectRefusal(t, "INSERT after "+ddl, err, "used.t")
		execAll(t, ctx, conn, "SET div_precision_increment = DEFAULT", "DROP TABLE t")
	}

	// Unlike other DDL, CREATE TABLE ... SELECT is logged as a transaction with rows.
	execAll(t, ctx, conn, "CREATE TABLE t (a INT)", "SET div_precision_increment = 12", "INSERT INTO t VALUES (1)")
	fixture.NoError(t, c.Exec(ctx, "CREATE TABLE used.filled (a INT, v DOUBLE AS (a / 3), KEY (v)) SELECT 1 AS a"))
	_, err = conn.ExecContext(ctx, "INSERT INTO filled (a) VALUES (1)")
	expectRefusal(t, "INSERT after CREATE TABLE ... SELECT", err, "used.filled")
	fixture.NoError(t, c.Exec(ctx, "DROP DATABASE used"))
}

// changedGlobalVariable changes div_precision_increment for the cluster, and at once creates a table
// that depends on it.
func changedGlobalVariable(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	var earlier []*sql.Conn
	for _, n := range c.Nodes {
		db, err := c.Open(n.RW, "")
		earlier = append(earlier, sessionOn(t, ctx, db, err, "changed"))
	}
	db, err := c.Open(fixture.Master(t, c, ctx).RW, "")
	conn := sessionOn(t, ctx, db, err, "changed")
	execAll(t, ctx, conn, "SET GLOBAL div_precision_increment = 12", "SET div_precision_increment = DEFAULT", thirds)
	for i := range 32 { // new sessions, because each of the server's 16 table caches serves some connection IDs
		fixture.NoError(t, c.Exec(ctx, fmt.Sprintf("INSERT INTO changed.q (a) VALUES (%d)", 3*i+1)))
	}
	checkResultOnMembers(t, ctx, c, "changed", "SELECT COUNT(*) FROM q WHERE ABS(b - a / 3e0) < 1e-11", "{32 true}")
	for i, conn := range earlier {
		_, err := conn.ExecContext(ctx, fmt.Sprintf("INSERT INTO q (a) VALUES (%d)", 3*i+2))
		expectRefusal(t, "INSERT in an earlier session", err, "div_precision_increment must have")
	}
	for _, change := range []string{"SET GLOBAL div_precision_increment = 8", "SET GLOBAL div_precision_increment = DEFAULT"} {
		_, err := conn.ExecContext(ctx, change)
		expectRefusal(t, change, err, "while changed.q has expressions")
	}
	execAll(t, ctx, conn, "SET GLOBAL div_precision_increment = 12", "DROP DATABASE changed", "SET GLOBAL div_precision_increment = DEFAULT")
}
