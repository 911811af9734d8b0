package membership

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestClonesKeepPreparedXATransactions clones the master and then a follower while XA transactions
// are prepared. The log entries before those transactions are purged, and the nodes are killed
// before the application commits or rolls back the transactions. All nodes must end up with the
// same data.
func TestClonesKeepPreparedXATransactions(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.SmallLog})
	ctx := fixture.Timeout(t, 5*time.Minute)
	w := fixture.Load(t, c)
	fixture.FillAndPurgeLog(t, c, 8)
	if err := c.Exec(ctx, "CREATE DATABASE xa", "CREATE TABLE xa.t (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(40))"); err != nil {
		t.Fatal(err)
	}
	fixture.PrepareXA(t, ctx, c, "'a1'", "'a2'", "'a3'", "'a4'")
	killAndRestart(t, c.Nodes[0])
	if err := c.WaitServing(ctx); err != nil {
		t.Fatal(err)
	}
	checkCloned(t, fixture.JoinNode(t, c, 2, voters(1, 2))) // node 2 clones the master
	fixture.AwaitServing(t, c)
	fixture.PrepareXA(t, ctx, c, "'b1'", "'b2'")
	checkCloned(t, fixture.JoinNode(t, c, 3, voters(1, 2, 3))) // node 3 clones the follower
	fixture.AwaitServing(t, c)
	if err := c.Exec(ctx, "XA COMMIT 'a1'", "XA ROLLBACK 'a2'", "XA COMMIT 'b1'"); err != nil {
		t.Fatal(err)
	}
	writeMegabytes(t, c, 20) // exceeds log.limit, but the log entries of the prepared transactions must not be purged
	for _, n := range c.Nodes {
		killAndRestart(t, n)
		fixture.AwaitServing(t, c)
	}
	w.Stop()
	fixture.RequireConverged(t, c)
	fixture.CheckEqualWithPrepared(t, ctx, c, 3)

	if err := c.Nodes[0].KillAll(); err != nil { // another node takes over
		t.Fatal(err)
	}
	if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, c.Nodes[0]) }); err != nil {
		t.Fatal(err)
	}
	if err := c.Exec(ctx, "XA COMMIT 'a3'", "XA COMMIT 'b2'"); err != nil {
		t.Fatal(err)
	}
	if err := c.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	fixture.RequireConverged(t, c)
	fixture.CheckEqualWithPrepared(t, ctx, c, 1)
	if err := c.Exec(ctx, "XA ROLLBACK 'a4'"); err != nil {
		t.Fatal(err)
	}
	fixture.RequireConverged(t, c)
	fixture.CheckEqualWithPrepared(t, ctx, c, 0)
	for _, n := range c.Nodes {
		if got := fmt.Sprint(fixture.Column(t, ctx, c, n, "SELECT v FROM xa.t ORDER BY v", 0)); got != "[a1 a3 b1 b2]" {
			t.Errorf("node %d holds %s", n.ID, got)
		}
	}
}

// writeMegabytes inserts the given amount of data. It can insert slightly more, because it retries
// an insert that fails when the lease expires on a busy machine.
func writeMegabytes(t *testing.T, c *drill.Cluster, megabytes int) {
	t.Helper()
	ctx := fixture.Timeout(t, 3*time.Minute)
	for range megabytes {
		insert := func() error { return c.Exec(ctx, "INSERT INTO fill.t (b) VALUES (REPEAT('x', 1000000))") }
		if err := drill.Eventually(ctx, insert); err != nil {
			t.Fatal(err)
		}
	}
}
