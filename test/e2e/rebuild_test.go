package e2e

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
)

// execBypassingAgent runs statements in one session on a node's mysqld, through its Unix socket and
// with the agent's account. It first disables semi-sync and super_read_only, so that nothing blocks
// the commits.
func execBypassingAgent(t *testing.T, n *drill.Node, statements ...string) {
	t.Helper()
	db := openSocket(t, n)
	defer db.Close()
	ctx := timeout(t, time.Minute)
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

// restartWithDamage kills a node, damages its MySQL data directory, and restarts it.
func restartWithDamage(t *testing.T, n *drill.Node, damage func(data string) error) {
	t.Helper()
	if err := errors.Join(n.KillAll(), damage(filepath.Join(n.Dir(), "mysqld", "data")), n.Start()); err != nil {
		t.Fatal(err)
	}
}

func overwriteSystemTablespace(data string) error {
	return os.WriteFile(filepath.Join(data, "ibdata1"), []byte(strings.Repeat("damaged.", 2<<20)), 0o640)
}

func loseFiles(data string) error {
	return errors.Join(os.Remove(filepath.Join(data, "phxsql.json")), os.Remove(filepath.Join(data, "mysql.ibd")), os.RemoveAll(filepath.Join(data, "drill")))
}

// awaitRebuilt waits until a node has completed the given number of rebuilds.
func awaitRebuilt(t *testing.T, what string, n *drill.Node, times int) {
	t.Helper()
	began := time.Now()
	err := drill.Eventually(timeout(t, 2*time.Minute), func() error {
		b, err := os.ReadFile(n.Log())
		if err == nil && strings.Count(string(b), `"node is restored"`) < times {
			m, _ := n.Self(context.Background())
			err = fmt.Errorf("node %d is %s: %+v", n.ID, m.State, m.Problems)
		}
		return err
	})
	if err != nil {
		t.Fatalf("%s: %v\n%s", what, err, n.LogTail())
	}
	t.Logf("%s: node %d rebuilt in %v", what, n.ID, time.Since(began).Round(10*time.Millisecond))
}

// TestDamagedMemberIsRebuilt checks that a member is rebuilt automatically after an errant
// transaction, an overwritten system tablespace, a lost row, and lost files.
func TestDamagedMemberIsRebuilt(t *testing.T) {
	t.Parallel()
	c := start(t, drill.Options{Extra: longLease})
	ctx := timeout(t, 4*time.Minute)
	w := load(t, c)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	a := otherNode(c, master)
	b := otherNode(c, master, a)
	if err := c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, v INT)", "INSERT INTO d.t VALUES (1, 1), (2, 2)"); err != nil {
		t.Fatal(err)
	}

	execBypassingAgent(t, a, "CREATE DATABASE only_here")
	restartWithDamage(t, b, overwriteSystemTablespace)
	awaitRebuilt(t, "a transaction too much", a, 1)
	awaitRebuilt(t, "ibdata1 overwritten", b, 1)
	old := filepath.Join(a.Dir(), "mysqld", "data.old", "only_here")
	if _, err := os.Stat(old); err != nil {
		t.Errorf("the errant data of node %d was not preserved: %v", a.ID, err)
	}
	awaitRemoved(t, ctx, filepath.Join(b.Dir(), "mysqld", "data.old"))
	awaitServing(t, c)
	if testenv.Long() {
		damagedAgain(t, ctx, c, a, b)
	}
	verifyWorkload(t, c, w)
}

// TestBothFollowersAreRebuilt makes both followers need a rebuild at the same time. Only the master
// has good data, so neither follower may wait for the other as its donor.
func TestBothFollowersAreRebuilt(t *testing.T) {
	t.Parallel()
	c := start(t, drill.Options{Extra: longLease})
	ctx := timeout(t, 4*time.Minute)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, v INT)", "INSERT INTO d.t VALUES (1, 1), (2, 2)"); err != nil {
		t.Fatal(err)
	}
	requireConverged(t, c)
	a := otherNode(c, master)
	b := otherNode(c, master, a)
	for _, n := range []*drill.Node{a, b} {
		execBypassingAgent(t, n, "SET sql_log_bin = OFF", "DELETE FROM d.t WHERE id = 1")
	}
	if err := c.Exec(ctx, "UPDATE d.t SET v = 10 WHERE id = 1"); err != nil {
		t.Fatal(err)
	}
	err = drill.Eventually(timeout(t, 20*time.Second), func() error {
		for _, n := range []*drill.Node{a, b} {
			if text, err := os.ReadFile(n.Log()); err == nil && strings.Contains(string(text), `"copy begins"`) {
				return nil
			}
		}
		return errors.New("no copy has begun")
	})
	if err != nil {
		t.Errorf("%v\n%s", err, a.LogTail())
	}
	awaitRebuilt(t, "one of two followers", a, 1)
	awaitRebuilt(t, "the other one", b, 1)
	requireConverged(t, c)
}

// damagedAgain covers damage that no GTID set reveals, and a data directory with missing files.
func damagedAgain(t *testing.T, ctx context.Context, c *drill.Cluster, a, b *drill.Node) {
	t.Helper()
	execBypassingAgent(t, a, "SET sql_log_bin = OFF", "DELETE FROM d.t WHERE id = 1")
	if err := c.Exec(ctx, "UPDATE d.t SET v = 10 WHERE id = 1"); err != nil {
		t.Fatal(err)
	}
	restartWithDamage(t, b, loseFiles)
	awaitRebuilt(t, "a row lost", a, 2)
	awaitRebuilt(t, "files lost", b, 2)
	wipeData(t, b)
	awaitRebuilt(t, "all data lost, and the log is whole", b, 3)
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
