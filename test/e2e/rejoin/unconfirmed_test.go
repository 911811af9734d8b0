package rejoin

import (
	"context"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestUnreplicatedDDLIsRolledBackOnRejoin kills a master while a DDL statement waits for a quorum.
// The master's mysqld has already executed the statement, but no other node has received it. When
// the node rejoins as a follower, the DDL must be fully rolled back, without a clone.
func TestUnreplicatedDDLIsRolledBackOnRejoin(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	s := fixture.Share(t, drill.Options{Namespaces: true})
	s.SetUp = func(t testing.TB, c *drill.Cluster) {
		if err := c.Exec(fixture.Timeout(t, time.Minute),
			"CREATE DATABASE ddl", "CREATE TABLE ddl.a (id INT PRIMARY KEY, v VARCHAR(20)) ", "CREATE TABLE ddl.b (id INT PRIMARY KEY)",
			"INSERT INTO ddl.a VALUES (1, 'one'), (2, 'two'), (3, 'three')", "INSERT INTO ddl.b VALUES (1), (2)"); err != nil {
			t.Fatal(err)
		}
	}
	for _, ddl := range []string{
		"CREATE TABLE ddl.c AS SELECT * FROM ddl.a",
		"DROP TABLE ddl.a",
		"ALTER TABLE ddl.a ADD COLUMN w INT, ALGORITHM=INSTANT",
		"ALTER TABLE ddl.a ADD INDEX (v), ALGORITHM=INPLACE",
		"ALTER TABLE ddl.a MODIFY v TEXT, ALGORITHM=COPY",
		"TRUNCATE TABLE ddl.b",
		"RENAME TABLE ddl.b TO ddl.z",
		"CREATE USER late@'%' IDENTIFIED BY 'x'",
		"DROP DATABASE ddl",
		"UPDATE ddl.a SET v = 'lost'",
	} {
		s.Run(ddl, func(t *testing.T, c *drill.Cluster) { checkRolledBack(t, c, ddl) })
	}
}

func checkRolledBack(t *testing.T, c *drill.Cluster, ddl string) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	before := describeData(t, ctx, c, c.Nodes[0])
	m := fixture.KillWithPendingCommit(t, c, ddl)
	// Heal the partition only after another node has become the master. Otherwise the statement
	// could still reach the other nodes: the kernel buffers the data that the dead process sent,
	// and delivers it once the partition is healed.
	if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, m) }); err != nil {
		t.Fatal(err)
	}
	if err := m.Rejoin(); err != nil {
		t.Fatal(err)
	}
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.Compare(ctx); err != nil {
		t.Fatal(err)
	}
	if after := describeData(t, ctx, c, m); after != before {
		t.Fatalf("the old master has changed:\n%s", drill.Difference(before, after))
	}
	for _, n := range c.Nodes {
		if clonedSince(t, n, 0) {
			t.Errorf("node %d cloned another member instead of using the log:\n%s", n.ID, n.LogTail())
		}
	}
}

// describeData returns a description of a node's data, for comparison.
func describeData(t *testing.T, ctx context.Context, c *drill.Cluster, n *drill.Node) string {
	t.Helper()
	text, err := c.DumpState(ctx, n)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
