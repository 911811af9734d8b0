package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// execBypassingAgent runs statements in one session on a node's mysqld, through its Unix socket and
// with the agent's account. It first disables semi-sync and super_read_only, so that nothing blocks
// the commits.
func execBypassingAgent(t *testing.T, n *drill.Node, statements ...string) {
	t.Helper()
	db := fixture.OpenSocket(t, n)
	defer db.Close()
	ctx := fixture.Timeout(t, time.Minute)
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, s := range append([]string{"SET GLOBAL rpl_semi_sync_source_enabled = OFF", "SET GLOBAL super_read_only = OFF"}, statements...) {
		if _, err := conn.ExecContext(ctx, s); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
}

func loseFiles(data string) error {
	return errors.Join(os.Remove(filepath.Join(data, "phxsql.json")), os.Remove(filepath.Join(data, "mysql.ibd")), os.RemoveAll(filepath.Join(data, "drill")))
}

// TestDamagedMemberIsRebuilt checks that a member is rebuilt automatically after an errant
// transaction, and after its system tablespace is overwritten. The long suite also covers a lost
// row, lost files and a lost data directory.
func TestDamagedMemberIsRebuilt(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 4*time.Minute)
	w := fixture.Load(t, c)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	a := fixture.OtherNode(c, master)
	b := fixture.OtherNode(c, master, a)
	if err := c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, v INT)", "INSERT INTO d.t VALUES (1, 1), (2, 2)"); err != nil {
		t.Fatal(err)
	}

	execBypassingAgent(t, a, "CREATE DATABASE only_here")
	fixture.RestartWithDamage(t, b, fixture.OverwriteSystemTablespace)
	fixture.AwaitRebuilt(t, "an errant transaction", a, 1)
	fixture.AwaitRebuilt(t, "ibdata1 overwritten", b, 1)
	old := filepath.Join(a.Dir(), "mysqld", "data.old", "only_here")
	if _, err := os.Stat(old); err != nil {
		t.Errorf("the errant data of node %d was not preserved: %v", a.ID, err)
	}
	awaitRemoved(t, ctx, filepath.Join(b.Dir(), "mysqld", "data.old"))
	fixture.AwaitServing(t, c)
	if testenv.Long() {
		damagedAgain(t, ctx, c, a, b)
	}
	fixture.VerifyWorkload(t, c, w)
}

// TestBothFollowersAreRebuilt makes both followers need a rebuild at the same time. Only the master
// has good data, so both followers must clone the master instead of waiting for each other.
func TestBothFollowersAreRebuilt(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 4*time.Minute)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, v INT)", "INSERT INTO d.t VALUES (1, 1), (2, 2)"); err != nil {
		t.Fatal(err)
	}
	fixture.RequireConverged(t, c)
	a := fixture.OtherNode(c, master)
	b := fixture.OtherNode(c, master, a)
	for _, n := range []*drill.Node{a, b} {
		execBypassingAgent(t, n, "SET sql_log_bin = OFF", "DELETE FROM d.t WHERE id = 1")
	}
	if err := c.Exec(ctx, "UPDATE d.t SET v = 10 WHERE id = 1"); err != nil {
		t.Fatal(err)
	}
	err = drill.Eventually(fixture.Timeout(t, 20*time.Second), func() error {
		for _, n := range []*drill.Node{a, b} {
			if text, err := os.ReadFile(n.Log()); err == nil && strings.Contains(string(text), `"clone started"`) {
				return nil
			}
		}
		return errors.New("no copy has begun")
	})
	if err != nil {
		t.Errorf("%v\n%s", err, a.LogTail())
	}
	fixture.AwaitRebuilt(t, "one of two followers", a, 1)
	fixture.AwaitRebuilt(t, "the other one", b, 1)
	fixture.RequireConverged(t, c)
	rebuildInReadOnlyMode(t, ctx, c, b, a)
}

// rebuildInReadOnlyMode tests a rebuild from a donor that has a harmless errant transaction, a
// FLUSH STATUS. The cluster is in read-only mode, so it cannot add that GTID to the replicated log
// yet. The recipient must accept the GTID with the clone, and the master must get it once read-only
// mode ends. The recipient must have been rebuilt exactly once before the call.
func rebuildInReadOnlyMode(t *testing.T, ctx context.Context, c *drill.Cluster, donor, recipient *drill.Node) {
	t.Helper()
	fixture.MustRun(t, ctx, c, "read-only", "on")
	flushed := strings.TrimSpace(fixture.MySQLClient(t, ctx, c, donor.RO, "FLUSH STATUS; SELECT @@GLOBAL.gtid_executed;"))
	has := func(n *drill.Node) bool {
		return strings.TrimSpace(fixture.MySQLClient(t, ctx, c, n.RO, "SELECT GTID_SUBSET('"+flushed+"', @@GLOBAL.gtid_executed);")) == "1"
	}
	master, err := c.Master(ctx)
	fixture.NoError(t, err)
	execBypassingAgent(t, recipient, "CREATE DATABASE only_here")
	fixture.AwaitRebuilt(t, "the donor has run FLUSH STATUS", recipient, 2)
	fixture.AwaitServing(t, c)
	if !has(recipient) || has(master) {
		t.Fatalf("want %s on the recipient, and not on the master", flushed)
	}
	fixture.NoError(t, donor.KillAll()) // only the recipient is left to report the GTID
	fixture.MustRun(t, ctx, c, "read-only", "off")
	testenv.Eventually(t, "the master to get the errant GTID", func() bool { return has(master) })
}

// damagedAgain checks that members are rebuilt after three more kinds of damage: a deleted row that
// does not show in the GTID set, missing data files, and a missing data directory.
func damagedAgain(t *testing.T, ctx context.Context, c *drill.Cluster, a, b *drill.Node) {
	t.Helper()
	execBypassingAgent(t, a, "SET sql_log_bin = OFF", "DELETE FROM d.t WHERE id = 1")
	if err := c.Exec(ctx, "UPDATE d.t SET v = 10 WHERE id = 1"); err != nil {
		t.Fatal(err)
	}
	fixture.RestartWithDamage(t, b, loseFiles)
	fixture.AwaitRebuilt(t, "a row lost", a, 2)
	fixture.AwaitRebuilt(t, "files lost", b, 2)
	fixture.WipeData(t, b)
	fixture.AwaitRebuilt(t, "all data lost, and the log is complete", b, 3)
}

// awaitRemoved waits until a directory has been removed.
func awaitRemoved(t *testing.T, ctx context.Context, path string) {
	t.Helper()
	err := drill.Eventually(ctx, func() error {
		if _, err := os.Stat(path); err == nil {
			return fmt.Errorf("%s is still there", path)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
