package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// startPrevious starts a cluster of the previous release. After a call of install, commands and
// restarted nodes use this release.
func startPrevious(t *testing.T) (c *drill.Cluster, install func() error) {
	t.Helper()
	return startPreviousWith(t, drill.Options{Extra: fixture.LongLease})
}

func startPreviousWith(t *testing.T, options drill.Options) (c *drill.Cluster, install func() error) {
	t.Helper()
	options.Program = previousProgram(t)
	return fixture.Start(t, options), func() error { return replaceProgram(options.Program, fixture.Program) }
}

// previousProgram returns the path of a copy of the previous release, which the test may replace.
func previousProgram(t *testing.T) string {
	t.Helper()
	if *previousRelease == "" {
		testenv.RunBy(t, "test-mixed")
	}
	program := filepath.Join(t.TempDir(), "phxsql")
	fixture.NoError(t, replaceProgram(program, *previousRelease))
	return program
}

// replaceProgram installs a copy of a program, as a package manager does.
func replaceProgram(path, source string) error {
	program, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	return datadir.WriteFileWithMode(path, program, 0o755, datadir.DefaultGroup)
}

// A rolling restart upgrades a cluster under load without losing a write. This release restores a
// point in time that the previous release has archived, and one after the upgrade.
func TestWritesAndBackupsDuringUpgrade(t *testing.T) {
	testenv.OnlyFull(t)
	c, install := startPrevious(t)
	ctx := fixture.Timeout(t, 10*time.Minute)
	backup := fixture.EnableBackups(t, c, fixture.TempDir(t))
	backup.RecordPoint(t)
	backup.Await(t) // the full backup precedes the writes, so that each restore applies the archived log
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, j JSON)",
		"INSERT INTO shop.t VALUES (1, '[1.5]'), (2, NULL)", "CREATE USER web", "GRANT SELECT ON shop.* TO web"))
	fixture.RequireConverged(t, c)
	backup.RecordPoint(t)
	backup.Await(t)
	before := *backup

	upgradeUnderLoad(t, ctx, c, install)

	backup.RecordPoint(t)
	backup.Await(t)
	nothing := func(*testing.T, *fixture.Backup, *drill.Node) {}
	before.Restore(t, 4, nothing)
	backup.Restore(t, 5, nothing)
}

// upgradeUnderLoad upgrades all nodes with a rolling restart, and checks that no write is lost.
func upgradeUnderLoad(t *testing.T, ctx context.Context, c *drill.Cluster, install func() error) {
	t.Helper()
	load := fixture.Load(t, c)
	fixture.NoError(t, install())
	fixture.NoError(t, load.AtFullSpeed(ctx, func() error {
		_, err := c.Run(ctx, "rolling-restart")
		return err
	}))
	fixture.NoError(t, load.WaitAck(ctx, time.Now()))
	fixture.VerifyWorkload(t, c, load)
	awaitVersion(t, ctx, c, release.Current)
}

// awaitVersion waits until a node reports the given version of the cluster.
func awaitVersion(t *testing.T, ctx context.Context, c *drill.Cluster, want release.Number) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint("cluster version ", want), func() bool {
		status, err := c.Status(ctx)
		return err == nil && status.ClusterVersion == want
	})
}
