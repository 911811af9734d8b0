package recovery

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var testEncryption = flag.Bool("encryption", false, "run the long tests of encryption at rest")

func onlyEncryption(t *testing.T) {
	t.Helper()
	if !*testEncryption {
		testenv.RunBy(t, "test-encryption")
	}
	fixture.Parallel(t)
}

// The backup key alone restores points before and after rotations, also from a full backup that follows them.
func TestEncryptedClusterIsRestoredAroundRotation(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Encrypted: true, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 10*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE xa", "CREATE TABLE xa.t (id SERIAL, v TEXT) ENCRYPTION = 'Y'", "INSERT INTO xa.t (v) VALUES ('first')"))
	s := fixture.EnableBackups(t, c, t.TempDir())
	s.Await(t)
	var points []fixture.Backup
	record := func(statements ...string) {
		t.Helper()
		fixture.NoError(t, c.Exec(ctx, append(statements, "INSERT INTO xa.t (v) VALUES (NOW(6))")...))
		fixture.AwaitEqualData(t, c, ctx)
		s.RecordPoint(t)
		s.Await(t)
		points = append(points, *s)
	}
	record()
	fixture.PrepareXA(t, ctx, c, "'pending'")
	rotateAsClient(t, c)
	record("XA COMMIT 'pending'")
	fixture.PrepareXA(t, ctx, c, "'killed'")
	killed := fixture.Master(t, c, ctx)
	fixture.NoError(t, killed.KillAll())
	fixture.Master(t, c, ctx)
	fixture.NoError(t, killed.Start())
	fixture.AwaitServing(t, c)
	fixture.NoError(t, c.Exec(ctx, "XA COMMIT 'killed'"))
	fixture.MustRun(t, ctx, c, "backup", "now")
	testenv.Eventually(t, "a second full backup", func() bool {
		return !strings.Contains(fixture.MustRun(t, ctx, c, "backup", "list"), "full backups: 1 ")
	})
	record()
	fixture.CheckRefused(t, c, "--key-dir", restoreLatest(t, s)...)
	for _, n := range c.Nodes {
		fixture.NoError(t, n.KillAll())
		fixture.NoError(t, os.RemoveAll(n.KeyDir))
	}
	for i, point := range points {
		point.Restore(t, 10+i, func(t *testing.T, _ *fixture.Backup, n *drill.Node) {
			fixture.NoError(t, fixture.CheckValue(c, n, "SELECT encryption FROM information_schema.innodb_tablespaces WHERE name = 'xa/t'", "Y"))
		})
	}
}

// rotateAsClient checks that a client's rotation gives every member a new key.
func rotateAsClient(t *testing.T, c *drill.Cluster) {
	t.Helper()
	count := func(n *drill.Node) int {
		text, err := os.ReadFile(keyring.Path(n.KeyDir))
		fixture.NoError(t, err)
		return strings.Count(string(text), "INNODBKey-")
	}
	before := map[*drill.Node]int{}
	for _, n := range c.Nodes {
		before[n] = count(n)
	}
	fixture.NoError(t, c.Exec(fixture.Timeout(t, time.Minute), "ALTER INSTANCE ROTATE BINLOG MASTER KEY", "ALTER INSTANCE ROTATE INNODB MASTER KEY"))
	for _, n := range c.Nodes {
		testenv.Eventually(t, "a new master key", func() bool { return count(n) > before[n] })
	}
}

func restoreLatest(t *testing.T, s *fixture.Backup, flags ...string) []string {
	t.Helper()
	return append([]string{"restore", "--from", s.Target, "--key-file", s.Key, "--latest", "--dir", fixture.TempDir(t)}, flags...)
}

// The full backup precedes the conversion, so only the replay shows that keys are needed.
func TestEncryptedTableIsRestoredFromPlainBackup(t *testing.T) {
	testenv.OnlyFull(t)
	onlyEncryption(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease})
	ctx, n := fixture.Timeout(t, 5*time.Minute), c.Nodes[0]
	s := fixture.EnableBackups(t, c, t.TempDir())
	s.Await(t)
	fixture.NoError(t, errors.Join(n.KillAll(), n.Encrypt(), n.Start()))
	fixture.AwaitServing(t, c)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id SERIAL) ENCRYPTION = 'Y'", "INSERT INTO d.t VALUES (7)"))
	s.RecordPoint(t)
	s.Await(t)
	fixture.MustRun(t, ctx, c, restoreLatest(t, s, "--key-dir", t.TempDir())...)
	password := filepath.Join(t.TempDir(), "password")
	fixture.NoError(t, os.WriteFile(password, []byte(c.Password), 0o600))
	fixture.MustRun(t, ctx, c, restoreLatest(t, s, "--table", "d.t", "--into", "d.old", "--host", n.RW, "--user", c.User, "--password-file", password)...)
	fixture.NoError(t, fixture.CheckValue(c, n, "SELECT id FROM d.old", "7"))
}

// A node with an outdated keyring stops and keeps its data. A copy from after the last rotation is enough.
func TestEncryptedNodeStopsWithOutdatedKeyring(t *testing.T) {
	testenv.OnlyFull(t)
	onlyEncryption(t)
	c := fixture.Start(t, drill.Options{Encrypted: true, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 5*time.Minute)
	n := fixture.SomeFollower(t, c)
	file := keyring.Path(n.KeyDir)
	outdated, err := os.ReadFile(file)
	fixture.NoError(t, err)
	rotateAsClient(t, c)
	saved, err := os.ReadFile(file)
	fixture.NoError(t, err)
	fixture.NoError(t, n.KillAll())
	fixture.NoError(t, os.WriteFile(file, outdated, 0o600))
	if _, err := c.Run(ctx, "server", "--config", n.Config()); err == nil || !strings.Contains(err.Error(), "outdated") {
		t.Fatalf("a start with an outdated keyring: %v", err)
	}
	for range 2 { // the second start lacks the key of the first one's relay logs
		fixture.NoError(t, os.WriteFile(file, saved, 0o600))
		fixture.NoError(t, n.Start())
		fixture.NoError(t, c.Exec(ctx, "DROP DATABASE IF EXISTS d", "CREATE DATABASE d"))
		fixture.AwaitServing(t, c)
		fixture.AwaitEqualData(t, c, ctx)
		fixture.NoError(t, n.KillAll())
	}
	if log, err := os.ReadFile(n.LogFile); err != nil || strings.Contains(string(log), "data copied") {
		t.Errorf("the node was rebuilt: %v", err)
	}
}

func TestEncryptedMasterSavesRolledBackTransaction(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Encrypted: true, Namespaces: true, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 5*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id SERIAL, v TEXT)", "INSERT INTO d.t (v) VALUES ('committed')"))
	const value = "never acknowledged"
	n := fixture.KillWithPendingCommit(t, c, "INSERT INTO d.t (v) VALUES ('"+value+"')")
	fixture.Master(t, c, ctx)
	fixture.NoError(t, errors.Join(n.Rejoin(), n.Start()))
	var tails []string
	testenv.Eventually(t, "the saved transaction", func() bool {
		tails, _ = filepath.Glob(filepath.Join(fixture.MysqldDir(n), "discarded", "*", "tail.binlog"))
		return len(tails) > 0
	})
	if stored, err := os.ReadFile(tails[0]); err != nil || strings.Contains(string(stored), value) {
		t.Errorf("the saved transaction is not encrypted: %v", err)
	}
	plain := fixture.MustRun(t, ctx, c, "encryption", "decrypt", "--data-dir", n.Dir(), tails[0])
	if rows := fixture.RunWithInput(t, fixture.Engine.Command(ctx, "mysqlbinlog", "--verbose", "-"), plain); !strings.Contains(rows, value) {
		t.Errorf("mysqlbinlog shows:\n%s", rows)
	}
}
