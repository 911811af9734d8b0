package replication

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// histogramsQuery describes all histograms, except for the times of their updates.
const histogramsQuery = `SELECT IFNULL(GROUP_CONCAT(column_name, ' ', CRC32(JSON_REMOVE(histogram, '$."last-updated"')) ORDER BY column_name), '')
	FROM information_schema.column_statistics`

// The oracle is the master's server. The table is small, so that every server samples all of its rows.
func TestFollowersAndRestoresHaveHistograms(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 5*time.Minute)
	backup := fixture.EnableBackups(t, c, t.TempDir())
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.`ordré` (id INT PRIMARY KEY, a INT, b VARCHAR(9), `ç` INT, d INT)",
		"INSERT INTO shop.`ordré` WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500) SELECT i, i > 10, i % 7, i, i % 3 FROM n"))
	backup.RecordPoint(t)
	backup.Await(t)
	checkHistogramStatements(t, ctx, c)

	// The master updates a histogram with AUTO UPDATE, without a statement in the log.
	master := fixture.Master(t, c, ctx)
	want := valueOn(t, ctx, master, histogramsQuery)
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO shop.`ordré` (id, a) SELECT id + 2000, 9 FROM shop.`ordré`"))
	testenv.Eventually(t, "the master updates the histogram", func() bool { return valueOn(t, ctx, master, histogramsQuery) != want })
	want = valueOn(t, ctx, master, histogramsQuery)
	backup.RecordPoint(t)
	backup.Await(t)
	backup.Restore(t, 9, func(t *testing.T, _ *fixture.Backup, n *drill.Node) {
		fixture.NoError(t, fixture.CheckValue(c, n, histogramsQuery, want))
	})
	awaitOnAll(t, ctx, c, histogramsQuery, want)

	// This must follow the restore. After the switchover, the follower takes another full backup,
	// which could otherwise hold the histograms that this check changes behind the log.
	checkHistogramsAreMendedOrReported(t, ctx, c, want)
}

// checkHistogramStatements requires that a follower has a statement's effects as soon as it has its GTID.
func checkHistogramStatements(t *testing.T, ctx context.Context, c *drill.Cluster) {
	const state = "SELECT CONCAT_WS(' ', (" + histogramsQuery + "), (SELECT table_rows FROM information_schema.tables WHERE table_schema = 'shop'))"
	const data = `{"buckets": [[1, 0.25], [2, 1.0]], "data-type": "int", "null-values": 0.0, "collation-id": 8, "sampling-rate": 1.0, "auto-update": false,
		"last-updated": "2026-01-01 00:00:00.000000", "histogram-type": "singleton", "number-of-buckets-specified": 4}`
	for _, statements := range [][]string{
		{"ANALYZE TABLE shop.`ordré`", "ANALYZE TABLE shop.`ordré` UPDATE HISTOGRAM ON b, id, missing"},
		{"USE shop", "SET NAMES latin1", "SET sql_mode = ANSI_QUOTES", "/* comment */ analyze table \"ordr\xe9\" update histogram on \"\xe7\" with 5 buckets"},
		{"ANALYZE TABLE shop.`ordré` UPDATE HISTOGRAM ON d USING DATA '" + data + "'"},
		{"switchover"}, // the former master has cached table_rows
		{"INSERT INTO shop.`ordré` (id, a) SELECT id + 500, 2 FROM shop.`ordré` LIMIT 10", "ANALYZE TABLE shop.`ordré`"},
		{"ANALYZE TABLE shop.`ordré` DROP HISTOGRAM ON b", "ANALYZE TABLE shop.`ordré` UPDATE HISTOGRAM ON a AUTO UPDATE"},
		{"INSERT INTO shop.`ordré` (id, a) SELECT id + 600, 3 FROM shop.`ordré` LIMIT 10", "ANALYZE TABLE shop.`ordré`"},
	} {
		if statements[0] == "switchover" {
			fixture.MustRun(t, ctx, c, "switchover")
			continue
		}
		master := fixture.Master(t, c, ctx)
		db, err := c.Open(master.RW, "")
		fixture.NoError(t, err)
		db.SetMaxOpenConns(1)
		for _, q := range statements {
			_, err := db.ExecContext(ctx, q)
			fixture.NoError(t, err)
		}
		fixture.NoError(t, db.Close())
		want, executed := valueOn(t, ctx, master, state), valueOn(t, ctx, master, "SELECT @@gtid_executed")
		for _, n := range c.Nodes {
			valueOn(t, ctx, n, "SELECT WAIT_FOR_EXECUTED_GTID_SET('"+executed+"')")
			if got := valueOn(t, ctx, n, state); got != want {
				t.Fatalf("after %q, node %d has %q, and the master %q", statements, n.ID, got, want)
			}
		}
	}
}

// checkHistogramsAreMendedOrReported gives a follower the histograms that an earlier release can have left.
func checkHistogramsAreMendedOrReported(t *testing.T, ctx context.Context, c *drill.Cluster, want string) {
	follower := fixture.SomeFollower(t, c)
	fixture.ExecUnlogged(t, ctx, follower, "ANALYZE TABLE shop.`ordré` DROP HISTOGRAM ON `ç`", "ANALYZE TABLE shop.`ordré` UPDATE HISTOGRAM ON b, d")
	fixture.NoError(t, c.Exec(ctx, "ANALYZE TABLE mysql.db")) // starts a comparison at once
	awaitOnAll(t, ctx, c, histogramsQuery+" WHERE column_name <> 'b'", want)
	res, err := fixture.AuditNow(t, c, ctx)
	if err != nil || len(res.Diverged) != 0 || len(res.Advice) != 1 || !strings.HasSuffix(res.Advice[0], ": histogram on shop.ordré.b") {
		t.Fatalf("only a follower has a histogram, and the check reports %+v, %v", res, err)
	}
	fixture.NoError(t, c.Exec(ctx, "ANALYZE TABLE shop.`ordré` DROP HISTOGRAM ON b"))
	if res, err := fixture.AuditNow(t, c, ctx); err != nil || len(res.Diverged)+len(res.Advice)+len(res.Skipped) != 0 {
		t.Fatalf("the histograms are equal, and the check reports %+v, %v", res, err)
	}
	testenv.Eventually(t, "the follower is read-only", func() bool { return valueOn(t, ctx, follower, "SELECT @@super_read_only") == "1" })
}

func valueOn(t *testing.T, ctx context.Context, n *drill.Node, query string) (value string) {
	t.Helper()
	db := fixture.OpenSocket(t, n)
	defer db.Close()
	fixture.NoError(t, db.QueryRowContext(ctx, query).Scan(&value))
	return value
}

func awaitOnAll(t *testing.T, ctx context.Context, c *drill.Cluster, query, want string) {
	t.Helper()
	for _, n := range c.Nodes {
		fixture.NoError(t, drill.Eventually(ctx, func() error { return fixture.CheckValue(c, n, query, want) }))
	}
}
