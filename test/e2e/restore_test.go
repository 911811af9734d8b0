package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
)

// restoreAlone restores the latest state of an archive into a separate cluster, and starts it.
func restoreAlone(t *testing.T, from, key, user, password string) (c *drill.Cluster, output string) {
	t.Helper()
	c, err := drill.New(drill.Options{Dir: tempDirKeptOnFailure(t), Program: program, Nodes: 1, Extra: longLease})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	c.User, c.Password = user, password
	ctx := timeout(t, 5*time.Minute)
	if output, err = c.Run(ctx, "restore", "--from", from, "--key", key, "--latest", "--config", c.Nodes[0].Config()); err == nil {
		err = c.Nodes[0].Start()
	}
	if err == nil {
		_, err = c.Master(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c, output
}

func awaitValue(t *testing.T, c *drill.Cluster, n *drill.Node, query, want string) {
	t.Helper()
	if err := drill.Eventually(timeout(t, 3*time.Minute), func() error { return checkValue(c, n, query, want) }); err != nil {
		t.Fatal(err)
	}
}

// The archive was written by commit a22f06f with MySQL 9.7. Its full backup holds row 1 of shop.t. Its
// log adds row 2, row 3 in a committed XA transaction, row 4 in the prepared XA transaction 'open',
// and an event that deletes row 100 every second.
func TestArchiveOfEarlierReleaseRestores(t *testing.T) {
	t.Parallel()
	if !engine.Version.AtLeast(9, 7) {
		t.Skip("the archive needs MySQL 9.7")
	}
	const from, rows = "testdata/archive-a22f06f", "SELECT GROUP_CONCAT(id ORDER BY id) FROM shop.t"
	c, out := restoreAlone(t, from, from+"/backup.key", "reader", "reader")
	if !strings.Contains(out, "events (1) are paused") || !strings.Contains(out, "XA transactions (1)") {
		t.Errorf("restore printed:\n%s", out)
	}
	ctx, node := timeout(t, 3*time.Minute), c.Nodes[0]
	if out, err := c.Run(ctx, "backup", "check", "--from", from, "--key", from+"/backup.key"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	awaitValue(t, c, node, rows, "1,2,3")
	if err := c.Exec(ctx, "XA COMMIT 'open'", "INSERT INTO shop.t VALUES (100)"); err != nil {
		t.Fatal(err)
	}
	err := drill.Eventually(ctx, func() error {
		if out, _ := c.Run(ctx, "status"); !strings.Contains(out, "engine.run_events") {
			return errors.New("the status does not mention the paused events:\n" + out)
		}
		return checkValue(c, node, "SELECT @@event_scheduler", "OFF")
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

// restoreRepaired checks that a repair starts a new full backup, and that a restore reproduces DDL with
// unlogged session variables and a prepared XA transaction of several chunks.
func (s *backupFixture) restoreRepaired(t *testing.T) {
	t.Helper()
	ctx := timeout(t, 5*time.Minute)
	err := s.c.Exec(ctx, "CREATE DATABASE weeks", "CREATE TABLE weeks.t (d DATE PRIMARY KEY)", "CREATE TABLE weeks.large (id INT PRIMARY KEY, b LONGBLOB)",
		"INSERT INTO weeks.t VALUES ('2026-07-01')")
	if err != nil {
		t.Fatal(err)
	}
	follower := s.c.Nodes[master(t, s.c, ctx).ID%len(s.c.Nodes)]
	awaitValue(t, s.c, follower, "SELECT COUNT(*) FROM weeks.t", "1")
	execUnlogged(t, ctx, follower, "DELETE FROM weeks.t")
	if err := drill.Eventually(ctx, func() error {
		_, err := auditNow(t, s.c, ctx)
		return errors.Join(err, checkValue(s.c, follower, "SELECT COUNT(*) FROM weeks.t", "1"))
	}); err != nil {
		t.Fatal(err)
	}
	before := s.at
	s.at = time.Now()
	s.await(t)
	err = s.c.Exec(ctx, "SET default_week_format = 3", "ALTER TABLE weeks.t ADD w INT DEFAULT (WEEK(d))",
		"XA START 'x'", "INSERT INTO weeks.large VALUES (1, REPEAT('x', 2500000))", "XA END 'x'", "XA PREPARE 'x'")
	if err != nil {
		t.Fatal(err)
	}
	s.at = time.Now()
	s.await(t)
	list, err := s.c.API().Backups(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if b := list.Clusters[0]; b.Copies < 2 || before.Before(b.Ranges[0].From) || before.After(b.Ranges[0].To) {
		t.Errorf("want a range around %v and a full backup after the repair, got %+v", before, b)
	}
	c, _ := restoreAlone(t, s.target, s.key, s.c.User, s.c.Password)
	if err := c.Exec(ctx, "XA COMMIT 'x'"); err != nil {
		t.Fatal(err)
	}
	awaitValue(t, c, c.Nodes[0], "SELECT CONCAT(w, ' ', LENGTH(b)) FROM weeks.t, weeks.large", "27 2500000")
	if err := c.Nodes[0].KillAll(); err != nil {
		t.Error(err)
	}
}

// A master's own prepared transactions are stored differently from a follower's. They survive a
// full backup and a restore, and reach a member that joins the restored cluster.
func TestPreparedXASurvivesRestoreAndJoin(t *testing.T) {
	testenv.OnlyLong(t)
	old, ctx := start(t, drill.Options{Nodes: 1, Extra: longLease}), timeout(t, 10*time.Minute)
	err := old.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY)",
		"XA START 'x'", "INSERT INTO d.t VALUES (1)", "XA END 'x'", "XA PREPARE 'x'")
	if err != nil {
		t.Fatal(err)
	}
	s := enableBackups(t, old, t.TempDir())
	s.await(t)
	c, _ := restoreAlone(t, s.target, s.key, old.User, old.Password)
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

// TestRestoreDrill is a sample of 'make restore-drill'.
func TestRestoreDrill(t *testing.T) {
	testenv.OnlyLong(t)
	t.Parallel()
	out, err := exec.CommandContext(timeout(t, 15*time.Minute), program, "drill", "--loopback", "--seed", fmt.Sprint(testenv.Seed(t, 1)),
		"--faults", "2", "--faults-of", "kill-master,kill-follower", "--workloads", "set,bank,xa,ddl", "--rate", "100", "--restores", "3",
		"--dir", filepath.Join(tempDirKeptOnFailure(t), "report")).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "3 points in time restored") {
		t.Errorf("%v\n%s", err, out)
	}
}
