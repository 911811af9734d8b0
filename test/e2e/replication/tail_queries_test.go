package replication

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/verify/determinism"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// tailQueries counts the executions of the statements with which the tail examines a transaction.
const tailQueries = "SELECT COALESCE(SUM(COUNT_STAR), 0) FROM performance_schema.events_statements_summary_by_digest WHERE DIGEST_TEXT RLIKE " +
	"'^SELECT .*FROM .performance_schema. . .variables_by_thread|^SHOW CREATE TABLE .quiet|^SELECT SUM . .?count.? . , MIN'"

// zonedRow inserts a row whose generated column depends on the time zone, which MySQL does not log.
const zonedRow = "INSERT INTO zoned (at) VALUES ('2026-01-02 01:00')"

var zonedTransaction = []string{"BEGIN", "INSERT INTO first VALUES (1)", zonedRow, "COMMIT"}

// queriesOfTail checks that transactions commit without a query of the tail, unless the time zone of
// their session is in doubt. In either case, all members must compute the same values.
func queriesOfTail(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	db, err := c.Open(c.Nodes[0].RW, "")
	execAll(t, ctx, sessionOn(t, ctx, db, err, "quiet"),
		"CREATE TABLE zoned (id SERIAL, at TIMESTAMP, h INT AS (HOUR(at)) STORED, CHECK (HOUR(at) = 1))",
		"CREATE TABLE parent (id INT PRIMARY KEY, title TEXT, FULLTEXT (title))", "CREATE TABLE later (at TIMESTAMP, pad LONGBLOB)",
		"CREATE TABLE child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES parent (id) ON DELETE CASCADE)",
		"CREATE PROCEDURE run(statement TEXT) BEGIN SET @s = statement; PREPARE s FROM @s; EXECUTE s; END")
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
		{"an expression", local, []string{"SET @z = '+05:00'", "SET time_zone = @z"}, 1},
		{"dynamic SQL", forwarded, []string{"SET time_zone = '+01:00'", "CALL run(CONCAT('SET time_', 'zone = ''+06:00'''))"}, 1},
		{"an unreported SET", local, []string{"SET time_zone = '+01:00'", "SET session_track_system_variables = '', time_zone = '+07:00'"}, zonedRounds},
		{"SET within a text", local, []string{"SET time_zone = '+09:00'; " + later + zonedRow + "; COMMIT; SET time_zone = '+10:00'"}, 2},
		{"SET within a text of 16 MiB", forwarded, []string{
			"SET time_zone = '+11:00'; " + later + zonedRow + "; COMMIT; DO /*" + strings.Repeat(" ", 16<<20) + "*/ 1"}, 1},
		// The tail reads the variables of the DDL, and the new definition of only that table.
		{"DDL", local, []string{"SET time_zone = '-02:00'", "ALTER TABLE later ADD h INT AS (HOUR(at)) STORED",
			later + "INSERT INTO later (at) VALUES ('2026-01-02 01:00'); COMMIT"}, 2},
		// The tail reads the variables of CREATE TABLE, the definition, and the variables of each zoned commit.
		{"a trigger", local, []string{"CREATE TABLE sets (n INT)", "CREATE TRIGGER sets AFTER INSERT ON sets FOR EACH ROW SET time_zone = '+12:00'",
			"INSERT INTO sets VALUES (1)"}, 2 + zonedRounds},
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
	server := fixture.OpenSocket(t, m)
	defer server.Close()
	db, err := c.Open(addr, "quiet", multiStatements)
	fixture.NoError(t, err)
	defer db.Close()
	conn, err := db.Conn(ctx)
	fixture.NoError(t, err)
	defer conn.Close()
	before := countOf(t, ctx, server, tailQueries)
	execAll(t, ctx, conn, statements...)
	for range zonedRounds {
		execAll(t, ctx, conn, zonedTransaction...)
	}
	return countOf(t, ctx, server, tailQueries) - before
}

func countOf(t *testing.T, ctx context.Context, db *sql.DB, query string) (n int) {
	t.Helper()
	fixture.NoError(t, db.QueryRowContext(ctx, query).Scan(&n))
	return n
}
