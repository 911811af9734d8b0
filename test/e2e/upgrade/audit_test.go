package upgrade

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var previousRelease = flag.String("previous", "", "a phxsql binary of the previous release, for the tests named DuringUpgrade")

// In a cluster that mixes two releases, consistency checks must report no false differences and
// must repair real differences, whichever release the master runs. The checks must keep their strength.
func TestAuditDuringUpgrade(t *testing.T) {
	testenv.OnlyFull(t)
	c, install := startPrevious(t)
	ctx := fixture.Timeout(t, 10*time.Minute)
	err := c.Exec(ctx, "CREATE DATABASE shop",
		"CREATE TABLE shop.t (id INT PRIMARY KEY, n INT DEFAULT (1), f FLOAT, j JSON, e ENUM('a'), g INT AS (n + 1) STORED)",
		"INSERT INTO shop.t (id, f, j, e) VALUES (1, 2026026, '[1.5]', 'a'), (2, 0.1, JSON_ARRAY(19.90, NOW()), NULL)")
	if err := errors.Join(err, install()); err != nil {
		t.Fatal(err)
	}
	upgrade := func(n *drill.Node) {
		if err := errors.Join(n.Stop(ctx), n.Start()); err != nil {
			t.Fatal(err)
		}
		fixture.RequireAudit(t, c, 0)
	}
	old, first := fixture.Master(t, c, ctx), fixture.SomeFollower(t, c)
	upgrade(first)
	fixture.ExecUnlogged(t, ctx, first, "UPDATE shop.t SET f = 2026027 WHERE id = 1", "DELETE FROM shop.t WHERE id = 2")
	fixture.RequireAudit(t, c, 2)
	if _, err := c.Run(ctx, "switchover", "--to", fmt.Sprint(first.ID)); err != nil {
		t.Fatal(err)
	}
	// The previous release must accept the variables that this one logs with DDL.
	fixture.NoError(t, c.Exec(ctx, "CREATE TABLE shop.words (id INT PRIMARY KEY, a TEXT, FULLTEXT (a))"))
	fixture.RequireAudit(t, c, 0)
	_, err = c.Run(ctx, "rule", "add", "reports", "--user", "report", "--kind", "write", "--refuse", "--addr", old.Admin)
	fixture.NoError(t, err)
	fixture.ExecUnlogged(t, ctx, old, "UPDATE shop.t SET f = 2026027 WHERE id = 1", "DELETE FROM shop.t WHERE id = 2")
	fixture.RequireAudit(t, c, 2)
	for _, n := range c.Nodes {
		if n != first {
			upgrade(n)
		}
	}
	awaitVersion(t, ctx, c, release.Current)
}
