package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
)

var previousRelease = flag.String("previous", "", "a phxsql binary of an earlier release, for the tests named DuringUpgrade")

// requireAudit runs a consistency check of all members, which must repair the given number of rows.
func requireAudit(t *testing.T, c *drill.Cluster, repaired uint64) {
	t.Helper()
	ctx := timeout(t, 4*time.Minute)
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	var got uint64
	testenv.EventuallyNil(t, "a check of all members", func() error {
		res, err := auditNow(t, c, ctx)
		for _, d := range res.Diverged {
			if got += d.Repaired; d.Repaired == 0 || d.Failed != "" {
				t.Fatalf("not repaired: %+v", d)
			}
		}
		if len(res.Nodes) != len(c.Nodes) {
			return errors.Join(err, fmt.Errorf("only nodes %v took part", res.Nodes))
		}
		return nil
	})
	if got != repaired {
		t.Fatalf("repaired %d rows, want %d", got, repaired)
	}
}

// Members of two releases report no false differences and repair real ones, whichever release the
// master runs. Once all are upgraded, they also detect a difference that the older checksum misses.
func TestAuditDuringUpgrade(t *testing.T) {
	if *previousRelease == "" {
		testenv.RunBy(t, "test-mixed")
	}
	link := filepath.Join(t.TempDir(), "phxsql")
	if err := os.Symlink(*previousRelease, link); err != nil {
		t.Fatal(err)
	}
	c := start(t, drill.Options{Program: link, Extra: longLease})
	ctx := timeout(t, 10*time.Minute)
	err := c.Exec(ctx, "CREATE DATABASE shop",
		"CREATE TABLE shop.t (id INT PRIMARY KEY, n INT DEFAULT (1), f FLOAT, j JSON, e ENUM('a'), g INT AS (n + 1) STORED)",
		"INSERT INTO shop.t (id, f, j, e) VALUES (1, 2026026, '[1.5]', 'a'), (2, 0.1, JSON_ARRAY(19.90, NOW()), NULL)")
	if err := errors.Join(err, os.Remove(link), os.Symlink(program, link)); err != nil {
		t.Fatal(err)
	}
	upgrade := func(n *drill.Node) {
		if err := errors.Join(n.Stop(ctx), n.Start()); err != nil {
			t.Fatal(err)
		}
		requireAudit(t, c, 0)
	}
	old, first := master(t, c, ctx), someFollower(t, c)
	upgrade(first)
	execUnlogged(t, ctx, first, "UPDATE shop.t SET n = 5 WHERE id = 1")
	requireAudit(t, c, 1)
	requireAudit(t, c, 0) // an older master does not wait until the follower is back in service
	if _, err := c.Run(ctx, "switchover", "--to", fmt.Sprint(first.ID)); err != nil {
		t.Fatal(err)
	}
	requireAudit(t, c, 0)
	execUnlogged(t, ctx, old, "UPDATE shop.t SET n = 5 WHERE id = 1")
	requireAudit(t, c, 1)
	for _, n := range c.Nodes {
		if n != first {
			upgrade(n)
		}
	}
	execUnlogged(t, ctx, old, "UPDATE shop.t SET f = 2026027 WHERE id = 1")
	requireAudit(t, c, 1)
}
