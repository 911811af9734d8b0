package rejoin

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestPreparedXATransactionsSurviveNodeKills prepares XA transactions, and injects a fault before
// the application commits them or rolls them back. In turn, the faults kill the followers, the
// master, only the master's mysqld, and all nodes. After each fault, the application must find its
// prepared transactions on the current master, and resolve them. Every node must rejoin
// automatically, with the same data as the others.
func TestPreparedXATransactionsSurviveNodeKills(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{})
	ctx := fixture.Timeout(t, 5*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE xa", "CREATE TABLE xa.t (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(40))"); err != nil {
		t.Fatal(err)
	}
	killFollowers := drill.Fault{Name: "kill followers",
		Inject: func(_ context.Context, c *drill.Cluster, m *drill.Node) error {
			return fixture.ForOtherNodes(c, m, (*drill.Node).KillAll)
		},
		Repair: func(_ context.Context, c *drill.Cluster, m *drill.Node) error {
			return fixture.ForOtherNodes(c, m, (*drill.Node).Start)
		},
	}
	for n, f := range []drill.Fault{killFollowers, drill.KillMaster, drill.KillMasterServer, drill.KillAll} {
		// id builds an XID whose format ID decreases as the name gets longer. The test uses this
		// combination on purpose, because MySQL's crash recovery handles it incorrectly.
		id := func(name string) string { return fmt.Sprintf("'%s%d','',%d", name, n, 100-10*n-len(name)) }
		fixture.PrepareXA(t, ctx, c, id("commit"), id("back"), id("open"), id("done"), id("gone"))
		if err := c.Exec(ctx, "XA COMMIT "+id("done"), "INSERT INTO xa.t (v) VALUES ('between')", "XA ROLLBACK "+id("gone")); err != nil {
			t.Fatal(err)
		}
		fixture.InjectAndHeal(t, ctx, c, f)
		fixture.RequireConverged(t, c)
		fixture.CheckEqualWithPrepared(t, ctx, c, 3+n)
		if err := c.Exec(ctx, "XA COMMIT "+id("commit"), "XA ROLLBACK "+id("back")); err != nil {
			t.Fatalf("%s: %v", f.Name, err)
		}
		fixture.RequireConverged(t, c)
		fixture.CheckEqualWithPrepared(t, ctx, c, 1+n)
		if t.Failed() {
			return
		}
	}
	if err := c.Exec(ctx, "XA COMMIT 'open0','',96", "XA COMMIT 'open1','',86", "XA ROLLBACK 'open2','',76", "XA COMMIT 'open3','',66"); err != nil {
		t.Fatal(err)
	}
	fixture.RequireConverged(t, c)
	fixture.CheckEqualWithPrepared(t, ctx, c, 0)
	if got := fixture.Column(t, ctx, c, c.Nodes[1], "SELECT COUNT(*) FROM xa.t", 0); got[0] != "15" {
		t.Errorf("%s rows, want 15", got[0])
	}
	preparedLocksDoNotBlockFollowers(t, ctx, c)
	for _, n := range c.Nodes {
		if log, err := os.ReadFile(n.Log()); err != nil || strings.Contains(string(log), "node is restored") {
			t.Errorf("a rebuild was needed on node %d, %v", n.ID, err)
		}
	}
}

// preparedLocksDoNotBlockFollowers prepares XA transactions whose locks would block followers but
// not the master. It covers three cases:
//
//   - A transaction without changes stays prepared on a former master.
//   - A follower's table scan has to pass a locked row.
//   - A follower has to make the SPATIAL index of a locked table invisible.
func preparedLocksDoNotBlockFollowers(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	run := func(prepared int, statements ...string) {
		t.Helper()
		if err := c.Exec(ctx, statements...); err != nil {
			t.Fatal(err)
		}
		fixture.RequireConverged(t, c)
		if prepared >= 0 {
			fixture.CheckEqualWithPrepared(t, ctx, c, prepared)
		}
	}
	run(-1, "CREATE TABLE xa.keyless (a INT)", "INSERT INTO xa.keyless VALUES (1), (2), (3)",
		"CREATE TABLE xa.places (g POINT NOT NULL SRID 0, SPATIAL (g))", "INSERT INTO xa.places VALUES (POINT(1, 1)), (POINT(2, 2))",
		"XA START 'reads'", "SELECT * FROM xa.t FOR UPDATE", "XA END 'reads'", "XA PREPARE 'reads'")
	if out, err := c.Run(ctx, "switchover"); err != nil {
		t.Fatal(out, err)
	}
	run(0, "UPDATE xa.t SET v = 'changed'")
	run(0, "SET transaction_isolation = 'READ-COMMITTED'",
		"XA START 'row'", "UPDATE xa.keyless SET a = 0 WHERE a = 1", "XA END 'row'", "XA PREPARE 'row'", "UPDATE xa.keyless SET a = 4 WHERE a = 3",
		"XA START 'table'", "INSERT INTO xa.places VALUES (POINT(3, 3))", "XA END 'table'",
		"XA PREPARE 'table'", "UPDATE xa.places SET g = POINT(4, 4) WHERE ST_X(g) = 1",
		"XA COMMIT 'row'", "XA COMMIT 'table'")
	for _, statements := range [][]string{ // the last XA PREPARE of each list must be refused, because its locks would block the promotion of every follower
		{"XA START 'a'", "DELETE FROM xa.places", "XA END 'a'", "XA PREPARE 'a'"},
		{
			"SET transaction_isolation = 'READ-COMMITTED'", "XA START 'b'", "INSERT INTO xa.keyless VALUES (5)", "XA END 'b'", "XA PREPARE 'b'",
			"XA START 'c'", "UPDATE xa.keyless SET a = 6 WHERE a = 2", "XA END 'c'", "XA PREPARE 'c'",
		},
	} {
		last := statements[len(statements)-1]
		if err := c.Exec(ctx, statements...); err == nil || !strings.Contains(err.Error(), last) || !strings.Contains(err.Error(), "add a primary key") {
			t.Errorf("%s: %v", last, err)
		}
	}
}
