package recovery

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The test changes server options once before the full backup, and twice afterward. A restore must
// replay each transaction with the options that the master had at the time. The restored cluster
// must therefore return the same query results as both members of the original cluster.
func TestRestoreReplaysTransactionsWithOriginalServerOptions(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	old, ctx := fixture.StartWithTimeZones(t, drill.Options{Nodes: 2, Extra: fixture.LongLease}), fixture.Timeout(t, 10*time.Minute)
	switchover := func() {
		fixture.MustRun(t, ctx, old, "switchover")
		fixture.NoError(t, old.WaitServing(ctx))
	}
	convert := func(name string) {
		fixture.NoError(t, old.Exec(ctx, "CREATE TABLE d."+name+" (at DATETIME PRIMARY KEY)", "INSERT INTO d."+name+" VALUES ('2020-07-01 12:00')",
			"ALTER TABLE d."+name+" MODIFY at TIMESTAMP"))
	}
	fixture.MustRun(t, ctx, old, "config", "set", "engine.time_zone", "America/New_York", "mysqld.innodb_ft_min_token_size", "2",
		"mysqld.collation_server", "latin1_german2_ci", "mysqld.character_set_server", "latin1",
		"mysqld.lc_time_names", "de_DE", "mysqld.default_time_zone", "+02:00",
		"backup.verify", "0s", // after a restart, a test restore would need a second full backup
		"audit.enabled", "false") // a repair would hide a difference
	switchover()
	fixture.NoError(t, old.Exec(ctx, "SET GLOBAL collation_server = DEFAULT, lc_time_names = DEFAULT, time_zone = DEFAULT"))
	fixture.NoError(t, fixture.CheckValue(old, fixture.Master(t, old, ctx),
		"SELECT CONCAT_WS(' ', @@GLOBAL.collation_server, @@GLOBAL.lc_time_names, @@GLOBAL.time_zone)",
		"utf8mb4_0900_ai_ci en_US SYSTEM")) // MySQL's defaults, not the values that the server was started with
	fixture.NoError(t, old.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.words (w TEXT, FULLTEXT (w))", "INSERT INTO d.words VALUES ('go home')"))
	// The follower restarts its server for the first transaction with the new options. If backups began before
	// that, the master would be elected as the backup sender, and both members could take a full backup.
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		return fixture.CheckValue(old, fixture.SomeFollower(t, old), "SELECT w FROM d.words", "go home")
	}))
	fixture.NoError(t, old.WaitServing(ctx))
	s := fixture.EnableBackups(t, old, t.TempDir())
	s.Await(t)
	convert("first")
	fixture.MustRun(t, ctx, old, "config", "set", "engine.time_zone", "Asia/Shanghai", "mysqld.innodb_default_row_format", "compact")
	follower := fixture.SomeFollower(t, old)
	fixture.NoError(t, follower.Stop(ctx))
	fixture.NoError(t, follower.Start()) // the restarted follower must keep the old time zone until the master changes
	fixture.NoError(t, old.WaitServing(ctx))
	convert("pending") // the new row format is in effect, but the new time zone applies only after a switchover
	switchover()
	convert("last")
	fixture.AwaitTimeZones(t, old) // the restarts may have interrupted the loading of the time zone tables
	fixture.NoError(t, old.Exec(ctx, "SET GLOBAL time_zone = 'Europe/Paris'", "INSERT INTO d.words VALUES ('go away')", "SET GLOBAL time_zone = DEFAULT"))
	s.At = time.Now()
	s.Await(t)

	const query = `SELECT CONCAT_WS(' ', UNIX_TIMESTAMP(f.at), UNIX_TIMESTAMP(p.at), UNIX_TIMESTAMP(l.at),
		(SELECT COUNT(*) FROM d.words WHERE MATCH (w) AGAINST ('go')),
		(SELECT GROUP_CONCAT(row_format ORDER BY table_name) FROM information_schema.tables WHERE table_schema = 'd' AND table_name <> 'words'))
		FROM d.first f, d.pending p, d.last l`
	const want = "1593619200 1593619200 1593576000 2 Dynamic,Compact,Compact"
	for _, n := range old.Nodes {
		fixture.NoError(t, drill.Eventually(fixture.Timeout(t, time.Minute), func() error { return fixture.CheckValue(old, n, query, want) }))
		self, err := n.Self(ctx)
		fixture.NoError(t, err)
		if self.Backup != nil && self.Backup.FullBackups > 1 {
			t.Fatalf("%d full backups, so the restore would not replay the changes", self.Backup.FullBackups)
		}
	}
	restored, _ := fixture.RestoreAlone(t, s.Target, s.Key, old.User, old.Password)
	fixture.NoError(t, fixture.CheckValue(restored, restored.Nodes[0], query, want))
}
