package upgrade

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// An encrypted cluster whose keys the previous release has rotated is upgraded under load. This release rotates the keys
// again, starts with them after a crash of all nodes, and restores points in time from before and after the upgrade.
func TestEncryptionDuringUpgrade(t *testing.T) {
	testenv.OnlyFull(t)
	tmpdir := fmt.Sprintf("[engine.options]\ntmpdir = %q\n", t.TempDir())
	c, install := startPreviousWith(t, drill.Options{Encrypted: true, Extra: tmpdir + fixture.LongLease})
	ctx := fixture.Timeout(t, 15*time.Minute)
	awaitEncrypted := func() {
		t.Helper()
		testenv.EventuallyNil(t, "the status encrypted", func() error {
			_, err := c.Run(ctx, "encryption", "status")
			return err
		})
	}
	fixture.MustRun(t, ctx, c, "config", "set", config.AcceptSharedVolumeKey, "true")
	backup := fixture.EnableBackups(t, c, fixture.TempDir(t))
	backup.Await(t)
	rotateAndRecord := func() fixture.Backup {
		t.Helper()
		fixture.MustRun(t, ctx, c, "encryption", "rotate")
		fixture.NoError(t, c.Exec(ctx, "INSERT INTO shop.t (v) VALUES (NOW(6))"))
		fixture.RequireConverged(t, c)
		backup.RecordPoint(t)
		backup.Await(t)
		return *backup
	}
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (id SERIAL, v TEXT)", "INSERT INTO shop.t (v) VALUES ('first')"))
	awaitEncrypted()
	before := rotateAndRecord()

	upgradeUnderLoad(t, ctx, c, install)
	fixture.MustRun(t, ctx, c, "config", "set", config.AcceptSharedVolumeKey, "true")
	awaitEncrypted()
	after := rotateAndRecord()

	for _, n := range c.Nodes {
		fixture.NoError(t, n.KillAll())
	}
	for _, n := range c.Nodes {
		fixture.NoError(t, n.Start())
	}
	fixture.AwaitServing(t, c)
	awaitEncrypted()
	for _, n := range c.Nodes {
		fixture.NoError(t, fixture.CheckValue(c, n, "SELECT COUNT(*) FROM shop.t", "3"))
	}

	isEncrypted := func(t *testing.T, _ *fixture.Backup, n *drill.Node) {
		fixture.NoError(t, fixture.CheckValue(c, n, "SELECT encryption FROM information_schema.innodb_tablespaces WHERE name = 'shop/t'", "Y"))
	}
	before.Restore(t, 4, isEncrypted)
	after.Restore(t, 5, isEncrypted)
}
