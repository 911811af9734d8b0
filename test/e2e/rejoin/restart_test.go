package rejoin

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestNoOpStatementsAreNotReapplied kills a master after it has executed statements that changed
// nothing. InnoDB has no record of their GTIDs, so the restarted mysqld considers those statements
// missing, and requests them from the replicated log. mysqld must not execute them again. For
// example, a DROP TABLE IF EXISTS that originally dropped nothing would now drop a table that was
// created later.
func TestNoOpStatementsAreNotReapplied(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{})
	ctx := fixture.Timeout(t, 4*time.Minute)
	if err := c.Exec(ctx, "DROP DATABASE IF EXISTS n", "CREATE DATABASE n",
		"DROP TABLE IF EXISTS n.t", "CREATE TABLE n.t (id INT PRIMARY KEY)", "INSERT INTO n.t VALUES (1), (2)",
		"CREATE TABLE n.gone (id INT PRIMARY KEY)", "CREATE TABLE IF NOT EXISTS n.gone (id INT PRIMARY KEY)", "DROP TABLE n.gone",
		"DROP USER IF EXISTS u", "CREATE USER u", "DROP VIEW IF EXISTS n.v", "CREATE VIEW n.v AS SELECT * FROM n.t",
		"DROP PROCEDURE IF EXISTS n.p", "CREATE PROCEDURE n.p() SELECT 1", "DROP EVENT IF EXISTS n.e",
		"CREATE EVENT n.e ON SCHEDULE EVERY 1 DAY DO DELETE FROM n.t WHERE id < 0", "FLUSH TABLES", "INSERT INTO n.t VALUES (3)"); err != nil {
		t.Fatal(err)
	}
	fixture.RequireConverged(t, c)
	want := describeData(t, ctx, c, c.Nodes[0])
	for _, f := range []drill.Fault{drill.KillMaster, drill.KillMaster, drill.KillAll} {
		fixture.InjectAndHeal(t, ctx, c, f)
		fixture.RequireConverged(t, c)
		for _, n := range c.Nodes {
			if d := drill.Difference(want, describeData(t, ctx, c, n)); d != "" {
				t.Fatalf("%s: node %d has changed:\n%s", f.Name, n.ID, d)
			}
		}
	}
}
