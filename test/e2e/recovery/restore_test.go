package recovery

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func awaitValue(t *testing.T, c *drill.Cluster, n *drill.Node, query, want string) {
	t.Helper()
	if err := drill.Eventually(fixture.Timeout(t, 3*time.Minute), func() error { return fixture.CheckValue(c, n, query, want) }); err != nil {
		t.Fatal(err)
	}
}

// This test restores an archive that PhxSQL wrote at Git commit a22f06f, with MySQL 9.7. The
// archive's full backup holds row 1 of shop.t. The archived log inserts three more rows: row 2 in
// an ordinary transaction, row 3 in a committed XA transaction, and row 4 in an XA transaction that
// is named 'open' and is still prepared. The log also creates a scheduled event that deletes row
// 100 every second.
func TestArchiveFromEarlierReleaseIsRestorable(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	if !fixture.Engine.Version.AtLeast(9, 7) {
		t.Skip(testenv.OtherSuite + "the archive needs MySQL 9.7")
	}
	const from, rows = "testdata/archive-a22f06f", "SELECT GROUP_CONCAT(id ORDER BY id) FROM shop.t"
	c, out := fixture.RestoreAlone(t, from, from+"/backup.key", "reader", "reader")
	if !strings.Contains(out, "events (1) are paused") || !strings.Contains(out, "XA transactions (1)") {
		t.Errorf("restore printed:\n%s", out)
	}
	ctx, node := fixture.Timeout(t, 3*time.Minute), c.Nodes[0]
	if out, err := c.Run(ctx, "backup", "check", "--from", from, "--key-file", from+"/backup.key"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	awaitValue(t, c, node, rows, "1,2,3")
	if err := c.Exec(ctx, "XA COMMIT 'open'", "INSERT INTO shop.t VALUES (100)"); err != nil {
		t.Fatal(err)
	}
	err := drill.Eventually(ctx, func() error {
		if out, err := c.Run(ctx, "status", "--exit-code"); err != nil || !strings.Contains(out, "engine.run_events") {
			return errors.New("the status is unhealthy, or does not mention the paused events:\n" + out)
		}
		return fixture.CheckValue(c, node, "SELECT @@event_scheduler", "OFF")
	})
	if err != nil {
		t.Fatal(err)
	}
	awaitValue(t, c, node, rows, "1,2,3,4,100")
	if _, err := c.Run(ctx, "config", "set", "engine.run_events", "true"); err != nil {
		t.Fatal(err)
	}
	awaitValue(t, c, node, rows, "1,2,3,4")
}

// restoreRepaired checks that repairing a member's rows triggers a new full backup. It also checks
// that a restore reproduces two special cases. The first is DDL that depends on session variables
// which MySQL does not log. The second is a prepared XA transaction that spans several log entries.
// The restored cluster must repeat no run of a scheduled event.
func restoreRepaired(t *testing.T, s *fixture.Backup) {
	t.Helper()
	ctx := fixture.Timeout(t, 5*time.Minute)
	err := s.Cluster.Exec(ctx, "CREATE DATABASE weeks", "CREATE TABLE weeks.t (d DATE PRIMARY KEY)",
		"CREATE TABLE weeks.large (id INT PRIMARY KEY, b LONGBLOB)",
		"INSERT INTO weeks.t VALUES ('2026-07-01')")
	if err != nil {
		t.Fatal(err)
	}
	follower := s.Cluster.Nodes[fixture.Master(t, s.Cluster, ctx).ID%len(s.Cluster.Nodes)]
	awaitValue(t, s.Cluster, follower, "SELECT COUNT(*) FROM weeks.t", "1")
	fixture.ExecUnlogged(t, ctx, follower, "DELETE FROM weeks.t")
	if err := drill.Eventually(ctx, func() error {
		_, err := fixture.AuditNow(t, s.Cluster, ctx)
		return errors.Join(err, fixture.CheckValue(s.Cluster, follower, "SELECT COUNT(*) FROM weeks.t", "1"))
	}); err != nil {
		t.Fatal(err)
	}
	before := s.At
	s.At = time.Now()
	s.Await(t)
	events := fixture.PlantEvents(t, fixture.OpenAs(t, s.Cluster.Nodes[0].RW, s.Cluster.User, s.Cluster.Password), "ev", "CURRENT_USER")
	fixture.MustRun(t, ctx, s.Cluster, "config", "set", "engine.run_events", "false")
	err = s.Cluster.Exec(ctx, "CREATE TABLE weeks.due (id INT PRIMARY KEY AUTO_INCREMENT)",
		"SET default_week_format = 3", "ALTER TABLE weeks.t ADD w INT DEFAULT (WEEK(d))",
		"XA START 'x'", "INSERT INTO weeks.large VALUES (1, REPEAT('x', 2500000))", "XA END 'x'", "XA PREPARE 'x'")
	if err != nil {
		t.Fatal(err)
	}
	// This event is due after the last restored commit, so it must run.
	fixture.NoError(t, s.Cluster.Exec(ctx, "CREATE EVENT weeks.due ON SCHEDULE AT NOW() + INTERVAL 5 SECOND DO INSERT INTO weeks.due VALUES ()"))
	s.At = time.Now()
	s.Await(t)
	list, err := api.ListBackups.Call(ctx, s.Cluster.API())
	if err != nil {
		t.Fatal(err)
	}
	if b := list.Clusters[0]; b.FullBackups < 2 || before.Before(b.Ranges[0].From) || before.After(b.Ranges[0].To) {
		t.Errorf("want a range around %v and a full backup after the repair, got %+v", before, b)
	}
	c, _ := fixture.RestoreAlone(t, s.Target, s.Key, s.Cluster.User, s.Cluster.Password)
	awaitValue(t, c, c.Nodes[0], "SELECT execute_at < NOW() FROM information_schema.events WHERE event_name = 'due'", "1")
	if err := c.Exec(ctx, "XA COMMIT 'x'"); err != nil {
		t.Fatal(err)
	}
	awaitValue(t, c, c.Nodes[0], "SELECT CONCAT(w, ' ', LENGTH(b)) FROM weeks.t, weeks.large", "27 2500000")
	fixture.MustRun(t, ctx, c, "config", "set", "engine.run_events", "true")
	awaitValue(t, c, c.Nodes[0], "SELECT COUNT(*) FROM weeks.due", "1")
	events.Check(fixture.OpenAs(t, c.Nodes[0].RW, c.User, c.Password))
	if err := c.Nodes[0].KillAll(); err != nil {
		t.Error(err)
	}
}

// The master and the followers store a prepared XA transaction differently. A prepared transaction
// must nevertheless survive a full backup and a restore. A follower that joins the restored cluster
// must also get the transaction, and commit it on XA COMMIT.
func TestPreparedXASurvivesRestoreAndJoin(t *testing.T) {
	testenv.OnlyLong(t)
	old, ctx := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease}), fixture.Timeout(t, 10*time.Minute)
	err := old.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY)",
		"XA START 'x'", "INSERT INTO d.t VALUES (1)", "XA END 'x'", "XA PREPARE 'x'")
	if err != nil {
		t.Fatal(err)
	}
	s := fixture.EnableBackups(t, old, t.TempDir())
	s.Await(t)
	c, _ := fixture.RestoreAlone(t, s.Target, s.Key, old.User, old.Password)
	token, err := c.Run(ctx, "token", "create")
	if err != nil {
		t.Fatal(err)
	}
	n, err := c.Add(2)
	if err == nil {
		err = n.Join(token)
	}
	if err != nil {
		t.Fatal(err)
	}
	awaitValue(t, c, n, "SELECT COUNT(*) FROM d.t", "0")
	if err := c.Exec(ctx, "XA COMMIT 'x'"); err != nil {
		t.Fatal(err)
	}
	awaitValue(t, c, n, "SELECT COUNT(*) FROM d.t", "1")
}

// TestRestoreDrill runs a short sample of the drill that 'make restore-drill' runs.
func TestRestoreDrill(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	out, err := exec.CommandContext(fixture.Timeout(t, 15*time.Minute), fixture.Program, "drill", "--loopback", "--random-seed", fmt.Sprint(testenv.Seed(t, 1)),
		"--faults", "2", "--faults-of", "kill-master,kill-follower", "--workloads", "set,bank,xa,ddl", "--rate", "100", "--restores", "3",
		"--dir", filepath.Join(fixture.TempDir(t), "report")).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "3 points in time restored") {
		t.Errorf("%v\n%s", err, out)
	}
}
