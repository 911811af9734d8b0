package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// TestPreparedTransactionsSurvive prepares XA transactions, and kills nodes before the application
// resolves them: the followers, the master, the master's mysqld, and all nodes. The application
// reconnects to the current master, finds the prepared transactions and resolves them. Every node
// rejoins automatically, and all have the same data.
func TestPreparedTransactionsSurvive(t *testing.T) {
	t.Parallel()
	c := start(t, drill.Options{})
	ctx := timeout(t, 5*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE xa", "CREATE TABLE xa.t (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(40))"); err != nil {
		t.Fatal(err)
	}
	killFollowers := drill.Fault{Name: "kill followers",
		Break: func(_ context.Context, c *drill.Cluster, m *drill.Node) error {
			return forOtherNodes(c, m, (*drill.Node).KillAll)
		},
		Mend: func(_ context.Context, c *drill.Cluster, m *drill.Node) error {
			return forOtherNodes(c, m, (*drill.Node).Start)
		},
	}
	for n, f := range []drill.Fault{killFollowers, drill.KillMaster, drill.KillMasterServer, drill.KillAll} {
		// Longer names get lower format IDs, which MySQL's crash recovery confuses.
		id := func(name string) string { return fmt.Sprintf("'%s%d','',%d", name, n, 100-10*n-len(name)) }
		prepareXA(t, ctx, c, id("commit"), id("back"), id("open"), id("done"), id("gone"))
		if err := c.Exec(ctx, "XA COMMIT "+id("done"), "INSERT INTO xa.t (v) VALUES ('between')", "XA ROLLBACK "+id("gone")); err != nil {
			t.Fatal(err)
		}
		injectAndHeal(t, ctx, c, f)
		requireConverged(t, c)
		checkEqualWithPrepared(t, ctx, c, 3+n)
		if err := c.Exec(ctx, "XA COMMIT "+id("commit"), "XA ROLLBACK "+id("back")); err != nil {
			t.Fatalf("%s: %v", f.Name, err)
		}
		requireConverged(t, c)
		checkEqualWithPrepared(t, ctx, c, 1+n)
		if t.Failed() {
			return
		}
	}
	if err := c.Exec(ctx, "XA COMMIT 'open0','',96", "XA COMMIT 'open1','',86", "XA ROLLBACK 'open2','',76", "XA COMMIT 'open3','',66"); err != nil {
		t.Fatal(err)
	}
	requireConverged(t, c)
	checkEqualWithPrepared(t, ctx, c, 0)
	if got := column(t, ctx, c, c.Nodes[1], "SELECT COUNT(*) FROM xa.t", 0); got[0] != "15" {
		t.Errorf("%s rows, want 15", got[0])
	}
	preparedLocksDoNotBlockFollowers(t, ctx, c)
	for _, n := range c.Nodes {
		if log, err := os.ReadFile(n.Log()); err != nil || strings.Contains(string(log), "node is restored") {
			t.Errorf("a rebuild was needed on node %d, %v", n.ID, err)
		}
	}
}

// preparedLocksDoNotBlockFollowers leaves locks that followers need and the master does not: those of a
// transaction without changes on a former master, a row that a scan passes, and a table whose SPATIAL
// index must be hidden.
func preparedLocksDoNotBlockFollowers(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	run := func(prepared int, statements ...string) {
		t.Helper()
		if err := c.Exec(ctx, statements...); err != nil {
			t.Fatal(err)
		}
		requireConverged(t, c)
		if prepared >= 0 {
			checkEqualWithPrepared(t, ctx, c, prepared)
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
	for _, statements := range [][]string{ // no follower could be promoted with these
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

// forOtherNodes calls do for every node except m.
func forOtherNodes(c *drill.Cluster, m *drill.Node, do func(*drill.Node) error) error {
	for _, n := range c.Nodes {
		if n != m {
			if err := do(n); err != nil {
				return err
			}
		}
	}
	return nil
}

// prepareXA prepares XA transactions of one row each, and disconnects.
func prepareXA(t *testing.T, ctx context.Context, c *drill.Cluster, ids ...string) {
	t.Helper()
	for _, id := range ids {
		if err := c.Exec(ctx, "XA START "+id, "INSERT INTO xa.t (v) VALUES (CONCAT("+id+"))", "XA END "+id, "XA PREPARE "+id); err != nil {
			t.Fatal(err)
		}
	}
}

// checkEqualWithPrepared checks that all nodes have the same data and the same given number of
// prepared transactions.
func checkEqualWithPrepared(t *testing.T, ctx context.Context, c *drill.Cluster, prepared int) {
	t.Helper()
	if err := c.Compare(ctx); err != nil {
		t.Error(err)
	}
	var first []string
	for _, n := range c.Nodes {
		ids := column(t, ctx, c, n, "XA RECOVER", 3)
		slices.Sort(ids)
		if first == nil {
			first = ids
		}
		if len(ids) != prepared || !slices.Equal(ids, first) {
			t.Errorf("node %d has prepared %s, want %d", n.ID, strings.Join(ids, " "), prepared)
		}
	}
}

// column returns column i of a query's result on a node.
func column(t *testing.T, ctx context.Context, c *drill.Cluster, n *drill.Node, query string, i int) []string {
	t.Helper()
	db, err := c.Open(n.RO, "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		t.Fatal(err)
	}
	values := make([]string, len(names))
	into := make([]any, len(names))
	for k := range values {
		into[k] = &values[k]
	}
	out := []string{}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			t.Fatal(err)
		}
		out = append(out, values[i])
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return out
}
