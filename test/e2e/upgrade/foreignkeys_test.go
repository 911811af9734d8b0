package upgrade

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const nativeKeys = "SELECT @@innodb_native_foreign_keys"

// A cluster without cascading keys has native foreign keys after a rolling upgrade, with no further
// step. One with cascading keys keeps logging them, and reports that until an operator switches.
// A restore of that cluster has native foreign keys.
func TestForeignKeysDuringUpgrade(t *testing.T) {
	if *previousRelease == "" {
		testenv.RunBy(t, "test-mixed")
	}
	t.Run("without cascades", func(t *testing.T) {
		c := upgradeWithForeignKey(t, "RESTRICT")
		requireNativeKeys(t, c, "1")
		fixture.RequireConverged(t, c)
	})
	t.Run("with cascades", func(t *testing.T) {
		c := upgradeWithForeignKey(t, "CASCADE")
		ctx := fixture.Timeout(t, 5*time.Minute)
		requireNativeKeys(t, c, "0")
		fixture.AwaitProblem(t, "the master", fixture.ProblemsOf(fixture.Master(t, c, ctx)), "unsafe_cascades", "shop.parent")

		backup := fixture.EnableBackups(t, c, fixture.TempDir(t))
		backup.RecordPoint(t)
		backup.Await(t)
		fixture.NoError(t, c.Exec(ctx, "DELETE FROM shop.parent WHERE id = 1"))
		fixture.RequireConverged(t, c)
		backup.RecordPoint(t)
		backup.Await(t)
		backup.Restore(t, 4, func(t *testing.T, _ *fixture.Backup, n *drill.Node) {
			fixture.NoError(t, fixture.CheckValue(c, n, nativeKeys, "1"))
		})

		fixture.MustRun(t, ctx, c, "config", "set", "mysqld.innodb_native_foreign_keys", "ON")
		fixture.MustRun(t, ctx, c, "switchover")
		master := fixture.Master(t, c, ctx)
		fixture.NoError(t, fixture.CheckValue(c, master, nativeKeys, "1"))
		problems, err := fixture.ProblemsOf(master)(ctx)
		if err != nil || slices.ContainsFunc(problems, func(p api.Problem) bool { return p.Name == "unsafe_cascades" }) {
			t.Errorf("the new master reports %v, %v", problems, err)
		}
	})
}

// upgradeWithForeignKey creates a foreign key with the previous release, and upgrades all nodes.
func upgradeWithForeignKey(t *testing.T, onDelete string) *drill.Cluster {
	c, install := startPrevious(t)
	ctx := fixture.Timeout(t, 5*time.Minute)
	if fixture.CheckValue(c, fixture.Master(t, c, ctx), nativeKeys, "1") == nil {
		testenv.RunBy(t, "test-mixed-old") // only releases before 1.1 log cascades by default
	}
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.parent (id INT PRIMARY KEY)",
		"CREATE TABLE shop.child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES shop.parent (id) ON DELETE "+onDelete+")",
		"INSERT INTO shop.parent VALUES (1), (2)", "INSERT INTO shop.child VALUES (1, 1), (2, 2)"))
	fixture.RequireConverged(t, c)
	requireNativeKeys(t, c, "0")
	fixture.NoError(t, install())
	master := fixture.Master(t, c, ctx)
	for _, n := range append(slices.DeleteFunc(slices.Clone(c.Nodes), func(n *drill.Node) bool { return n == master }), master) {
		fixture.NoError(t, errors.Join(n.Stop(ctx), n.Start(), c.WaitHealthy(ctx)))
	}
	return c
}

func requireNativeKeys(t *testing.T, c *drill.Cluster, want string) {
	t.Helper()
	for _, n := range c.Nodes {
		fixture.NoError(t, fixture.CheckValue(c, n, nativeKeys, want))
	}
}
