package failover

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/powerloss"
	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// storedKeys returns the number of InnoDB master keys in each node's key directory.
func storedKeys(t *testing.T, c *drill.Cluster) (counts []int) {
	t.Helper()
	for _, n := range c.Nodes {
		keys, err := keyring.ReadFile(keyring.Path(n.KeyDir))
		fixture.NoError(t, err)
		counts = append(counts, len(keys.InnoDB()))
	}
	return counts
}

// One member's key volume refuses every form of rotation on all members. A member that has missed a rotation starts with a
// read-only key volume, applies the rotation, and survives a power failure. Its key reaches the volume after the repair.
func TestFailingKeyVolumeStopsOnlyRotations(t *testing.T) {
	testenv.OnlyFull(t)
	if err := powerloss.Possible(); err != nil {
		t.Skip(err)
	}
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Encrypted: true, Disks: true, KeyDisks: true, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 10*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id SERIAL) ENCRYPTION = 'Y'", "INSERT INTO d.t VALUES ()",
		"CREATE PROCEDURE d.rotate() CALL mysql.phxsql_rotate_innodb_key()"))
	n := fixture.SomeFollower(t, c)
	before := storedKeys(t, c)
	n.KeyDisk().Set("", powerloss.Fault{Full: true})
	fixture.AwaitProblem(t, "the follower", fixture.ProblemsOf(n), problem.KeyVolumeUnwritable, "is full")
	checkRotationsRefused(t, ctx, c)
	if after := storedKeys(t, c); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Fatalf("refused rotations have changed the numbers of keys from %v to %v", before, after)
	}

	fixture.NoError(t, n.KillAll())
	fixture.NoError(t, c.Exec(ctx, "CALL d.rotate()", "INSERT INTO d.t VALUES ()"))
	for range 2 {
		n.KeyDisk().Set("", powerloss.Fault{ReadOnly: true})
		fixture.NoError(t, n.Start())
		fixture.AwaitServing(t, c)
		fixture.AwaitEqualData(t, c, ctx)
		fixture.AwaitProblem(t, "the follower", fixture.ProblemsOf(n), problem.KeyVolumeUnwritable, "Read-only")
		fixture.NoError(t, c.LosePower([]*drill.Node{n}, nil))
	}
	fixture.NoError(t, n.Start())
	testenv.Eventually(t, "all keys in the key directory", func() bool {
		return !fixture.Exists(filepath.Join(fixture.MysqldDir(n), "keyring.pending")) && storedKeys(t, c)[n.ID-1] > before[n.ID-1]
	})
	fixture.AwaitServing(t, c)
	fixture.AwaitEqualData(t, c, ctx)
	if log, err := os.ReadFile(n.LogFile); err != nil || strings.Contains(string(log), "data copied") {
		t.Errorf("the node was rebuilt: %v", err)
	}
}

// The data is on a simulated disk, so a reboot would erase only the keys.
func TestKeysInMemoryAreReported(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Prepare(t, drill.Options{Nodes: 1, Encrypted: true, Disks: true, SkipTimeZones: true}, fixture.Engine)
	n := c.Nodes[0]
	keys, err := os.MkdirTemp("/dev/shm", "keys") //nolint:usetesting // the directory must be on a tmpfs
	fixture.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(keys) })
	fixture.NoError(t, os.Symlink(keys, n.KeyDir))
	fixture.NoError(t, n.Start())
	notices := func(ctx context.Context) ([]api.Problem, error) {
		self, err := n.Self(ctx)
		return self.Notices, err
	}
	fixture.AwaitProblem(t, "the node", notices, problem.KeysInMemory, "unreadable after a reboot")
	fixture.NoError(t, n.KillAll())
}

func checkRotationsRefused(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	if out, err := c.Run(ctx, "encryption", "rotate"); err == nil || strings.Count(fmt.Sprint(out, err), "not attempted") < 2 {
		t.Errorf("encryption rotate: %v\n%s", err, out)
	}
	for _, statements := range [][]string{
		{"ALTER INSTANCE ROTATE INNODB MASTER KEY"},
		{"ALTER INSTANCE ROTATE BINLOG MASTER KEY"},
		{"CALL d.rotate()"},
		{"SET @s = 'CALL mysql.phxsql_rotate_innodb_key()'", "PREPARE s FROM @s", "EXECUTE s"},
	} {
		if err := c.Exec(ctx, statements...); err == nil || !strings.Contains(err.Error(), "key volume") {
			t.Errorf("%q: %v", statements, err)
		}
	}
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO d.t VALUES ()"))
}
