package replication

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/verify/determinism"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var inspections = regexp.MustCompile(`(?m)^phxsql_commit_inspections_total (\d+)$`)

// zonedRow inserts a row whose generated column depends on the time zone, which MySQL does not log.
const zonedRow = "INSERT INTO zoned (at) VALUES ('2026-01-02 01:00')"

var zonedTransaction = []string{"BEGIN", "INSERT INTO first VALUES (1)", zonedRow, "COMMIT"}

const runProcedure = "CREATE PROCEDURE run(statement TEXT) BEGIN SET @s = statement; PREPARE s FROM @s; EXECUTE s; END"

// mixedDDL is what schema migrations do. It leaves no objects.
var mixedDDL = []string{
	"SET default_week_format = 3", "CREATE TABLE a (id INT PRIMARY KEY, day DATE)", "INSERT INTO a VALUES (1, '2021-01-01')",
	"ALTER TABLE a ADD w INT DEFAULT (WEEK(day))", "UPDATE a SET id = 2", "CREATE INDEX i ON a (w)", "DROP INDEX i ON a", "OPTIMIZE TABLE a",
	"SET foreign_key_checks = 0; CREATE TABLE b LIKE a; INSERT INTO b TABLE a; ALTER TABLE b ADD title TEXT", "CREATE TABLE c SELECT * FROM a",
	"CREATE FULLTEXT INDEX words ON b (title)", "UPDATE b SET title = 'x'", "ALTER TABLE c ADD CHECK (id > 0)", "DELETE FROM c",
	"CREATE TABLE d (n INT)", "INSERT INTO d VALUES (1), (2)", "ALTER TABLE d ADD id SERIAL",
	"CREATE VIEW v AS SELECT id FROM a", "GRANT SELECT ON v TO quiet", "TRUNCATE b", "RENAME TABLE a TO e", "UPDATE e SET w = 0",
	"DROP VIEW v", "DROP TABLE b, c, d, e",
}

// queriesOfTail checks that transactions commit without a query of the tail, unless the command
// itself may change its session's variables. In either case, all members must compute the same values.
func queriesOfTail(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	db, err := c.Open(c.Nodes[0].RW, "")
	execAll(t, ctx, sessionOn(t, ctx, db, err, "quiet"),
		"CREATE TABLE zoned (id SERIAL, at TIMESTAMP, h INT AS (HOUR(at)) STORED, CHECK (HOUR(at) = 1))",
		"CREATE TABLE parent (id INT PRIMARY KEY, title TEXT, FULLTEXT (title))", "CREATE TABLE later (at TIMESTAMP, pad LONGBLOB)",
		"CREATE TABLE child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES parent (id) ON DELETE CASCADE)",
		"CREATE PROCEDURE stores() "+zonedRow, "CREATE USER quiet")
	dynamic, err := table.Records[map[string]string](ctx, db, "SELECT CONCAT(routine_schema, '.', routine_name) AS name "+
		"FROM information_schema.routines WHERE routine_schema NOT IN ('mysql', 'sys') AND routine_definition LIKE '%EXECUTE%'")
	fixture.NoError(t, err)
	for _, p := range dynamic { // other tests have left them
		fixture.NoError(t, c.Exec(ctx, "DROP PROCEDURE "+p["name"]))
	}
	m := surveyedMaster(t, ctx, c)
	local, forwarded := m.RW, fixture.OtherNode(c, m).RW
	for _, step := range []struct {
		name, addr string
		before     []string // statements before the zoned transactions, in a new session
		queries    int
	}{
		{"the default zone", local, nil, 0},
		{"the default zone, forwarded", forwarded, nil, 0},
		{"SET", local, []string{"SET time_zone = '+08:00'"}, 0},
		{"SET twice, forwarded", forwarded, []string{"SET time_zone = '+08:00'", "SET NAMES utf8mb4, time_zone = '-03:00'"}, 0},
		{"cascades and FULLTEXT", local, []string{
			"INSERT INTO parent VALUES (1, 'a')", "INSERT INTO child VALUES (1, 1)", "UPDATE parent SET title = 'b'", "DELETE FROM parent"}, 0},
		{"a large transaction", local, []string{"INSERT INTO later (pad) VALUES (REPEAT('x', 2000000))"}, 0},
		{"a procedure", forwarded, []string{"SET time_zone = '+04:00'", "BEGIN", "INSERT INTO first VALUES (1)", "CALL stores()", "COMMIT",
			later + "CALL stores(); COMMIT"}, 0},
		{"an expression", local, []string{"SET @z = '+05:00'", "SET time_zone = @z"}, 0},
		{"EXECUTE", forwarded, []string{"SET @s = CONCAT('SET time_', 'zone = ''+03:00''')", "PREPARE s FROM @s", "EXECUTE s"}, 0},
		{"a procedure of MySQL", local, []string{"CALL sys.execute_prepared_stmt(CONCAT('SET time_', 'zone = ''+02:00'''))"}, 0},
		{"DDL", local, mixedDDL, 0},
		{"DDL, forwarded", forwarded, mixedDDL, 0},
		{"DDL that adds an expression", local, []string{"SET time_zone = '-02:00'", "ALTER TABLE later ADD h INT AS (HOUR(at)) STORED",
			later + "INSERT INTO later (at) VALUES ('2026-01-02 01:00'); COMMIT"}, 0},
		{"dynamic SQL", forwarded, []string{runProcedure, "SET time_zone = '+01:00'", "CALL run(CONCAT('SET time_', 'zone = ''+06:00'''))"}, 0},
		{"a commit within dynamic SQL", local, []string{"CALL run(CONCAT('SET time_', 'zone = ''-06:00''')); " + later + zonedRow + "; COMMIT"}, 1},
		{"SET before DDL within a text", local, []string{"SET max_sort_length = 100; ALTER TABLE first FORCE"}, 1},
		{"DDL in dynamic SQL", local, []string{"CALL run('ALTER TABLE first FORCE')"}, 1},
		{"an unreported SET", local, []string{"SET time_zone = '+01:00'", "SET session_track_system_variables = '', time_zone = '+07:00'"}, zonedRounds},
		{"SET within a text", local, []string{"SET time_zone = '+09:00'; " + later + zonedRow + "; COMMIT; SET time_zone = '+10:00'"}, 1},
		{"SET within a text of 16 MiB", forwarded, []string{
			"SET time_zone = '+11:00'; " + later + zonedRow + "; COMMIT; DO /*" + strings.Repeat(" ", 16<<20) + "*/ 1"}, 1},
		{"a trigger", local, []string{"CREATE TABLE sets (n INT)", "CREATE TRIGGER sets AFTER INSERT ON sets FOR EACH ROW SET time_zone = '+12:00'",
			"INSERT INTO sets VALUES (1)"}, zonedRounds},
	} {
		if got := countTailQueries(t, ctx, c, m, step.addr, step.before); got != step.queries {
			t.Errorf("%s: the tail has run %d queries, want %d", step.name, got, step.queries)
		}
	}
	membersAgree(t, ctx, c, db, "quiet", "SELECT id, h FROM zoned UNION ALL SELECT 0, h FROM later ORDER BY 1, 2")
	execAll(t, ctx, sessionOn(t, ctx, db, nil, "quiet"), "DROP TRIGGER sets")
}

// surveyedMaster makes another node the master, and waits until it has read the definitions.
func surveyedMaster(t *testing.T, ctx context.Context, c *drill.Cluster) *drill.Node {
	t.Helper()
	m := fixture.OtherNode(c, fixture.Master(t, c, ctx))
	surveys := func() int {
		log, _ := os.ReadFile(m.LogFile)
		return strings.Count(string(log), determinism.SurveyMessage)
	}
	before := surveys()
	fixture.MustRun(t, ctx, c, "switchover", "--to", fmt.Sprint(m.ID))
	countTailQueries(t, ctx, c, m, m.RW, nil)
	testenv.Eventually(t, "the master has read the definitions", func() bool { return surveys() > before })
	return m
}

const zonedRounds = 3

// countTailQueries runs statements and then zonedRounds zoned transactions in a new session. It
// returns the number of the tail's queries in that time.
func countTailQueries(t *testing.T, ctx context.Context, c *drill.Cluster, m *drill.Node, addr string, statements []string) int {
	t.Helper()
	db, err := c.Open(addr, "quiet", multiStatements)
	fixture.NoError(t, err)
	defer db.Close()
	conn, err := db.Conn(ctx)
	fixture.NoError(t, err)
	defer conn.Close()
	before := inspectionsOf(t, m)
	execAll(t, ctx, conn, statements...)
	for range zonedRounds {
		execAll(t, ctx, conn, zonedTransaction...)
	}
	return inspectionsOf(t, m) - before
}

func inspectionsOf(t *testing.T, n *drill.Node) int {
	t.Helper()
	match := inspections.FindSubmatch(fixture.Metrics(t, n))
	if match == nil {
		t.Fatalf("node %d lacks the metric %v", n.ID, inspections)
	}
	count, err := strconv.Atoi(string(match[1]))
	fixture.NoError(t, err)
	return count
}
