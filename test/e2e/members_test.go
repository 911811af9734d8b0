package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// smallLog configures a log that is purged as soon as the members' mysqld servers allow it.
const smallLog = "[log]\nkeep = \"1MiB\"\nlimit = \"16MiB\"\n"

// fillAndPurgeLog writes enough data to trigger a log purge, and waits until all running nodes have
// purged every entry that was chosen before the call.
func fillAndPurgeLog(t *testing.T, c *drill.Cluster, megabytes int) {
	t.Helper()
	ctx := timeout(t, 3*time.Minute)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	before, err := master.Self(ctx)
	if err != nil {
		t.Fatal(err)
	}
	stmts := []string{"CREATE DATABASE IF NOT EXISTS fill", "CREATE TABLE IF NOT EXISTS fill.t (id INT AUTO_INCREMENT PRIMARY KEY, b LONGBLOB)"}
	for range megabytes {
		stmts = append(stmts, "INSERT INTO fill.t (b) VALUES (REPEAT('x', 1000000))")
	}
	for _, s := range stmts { // retried, because the lease can expire on an overloaded machine
		if err := drill.Eventually(ctx, func() error { return c.Exec(ctx, s) }); err != nil {
			t.Fatal(err)
		}
	}
	err = drill.Eventually(ctx, func() error {
		for _, n := range c.Nodes {
			m, err := n.Self(ctx)
			if err != nil && n.Running() {
				return err
			}
			if err == nil && m.Log.First <= before.Log.Chosen+10 {
				return fmt.Errorf("the log of node %d begins at %d, its end was %d before: %+v", n.ID, m.Log.First, before.Log.Chosen, m.Log)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// otherNode returns the first node that is not excluded, or nil.
func otherNode(c *drill.Cluster, excluded ...*drill.Node) *drill.Node {
next:
	for _, n := range c.Nodes {
		for _, x := range excluded {
			if n == x {
				continue next
			}
		}
		return n
	}
	return nil
}

// TestMemberBehindPurgedLogIsRebuilt keeps a member down until the log entries that it
// needs are purged; it must then clone another member. TestInterruptedCloneRestarts covers data
// loss and kills during the clone.
func TestMemberBehindPurgedLogIsRebuilt(t *testing.T) {
	t.Parallel()
	c := start(t, drill.Options{Extra: longLease + smallLog})
	ctx := timeout(t, 4*time.Minute)
	w := load(t, c)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	late := otherNode(c, master)
	if err := late.KillAll(); err != nil {
		t.Fatal(err)
	}
	fillAndPurgeLog(t, c, 20)
	for _, n := range c.Nodes { // a restart also clears the entries that they cache in memory
		if n == late {
			continue
		}
		if err := n.KillAll(); err != nil {
			t.Fatal(err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if err := late.Start(); err != nil {
		t.Fatal(err)
	}
	awaitRebuilt(t, "the log was trimmed meanwhile", late, 1)
	checkCloned(t, late)
	verifyWorkload(t, c, w)
}
