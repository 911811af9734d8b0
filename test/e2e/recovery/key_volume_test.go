package recovery

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/powerloss"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// All key volumes hang. A follower is rebuilt, another one loses its server's directory, and a backup is taken and restored.
func TestEncryptedClusterRecoversWithHangingKeyVolumes(t *testing.T) {
	testenv.OnlyFull(t)
	if err := powerloss.Possible(); err != nil {
		t.Skip(err)
	}
	onlyEncryption(t)
	c := fixture.Start(t, drill.Options{Encrypted: true, Disks: true, KeyDisks: true, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 10*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE d", "CREATE TABLE d.t (id SERIAL) ENCRYPTION = 'Y'", "INSERT INTO d.t VALUES ()"))
	damaged := fixture.SomeFollower(t, c)
	emptied := fixture.OtherNode(c, damaged, fixture.Master(t, c, ctx))
	fixture.RestartWithDamage(t, damaged, func(data string) error {
		c.FailKeyDisks(powerloss.Fault{Stuck: true})
		return fixture.OverwriteSystemTablespace(data)
	})
	fixture.AwaitRebuilt(t, "with a hanging key volume", damaged, 1)
	fixture.AwaitServing(t, c)
	fixture.NoError(t, emptied.LoseData())
	c.FailKeyDisks(powerloss.Fault{Stuck: true})
	fixture.NoError(t, emptied.Start())
	fixture.AwaitServing(t, c)
	fixture.AwaitEqualData(t, c, ctx)

	s := fixture.EnableBackups(t, c, t.TempDir())
	s.Await(t)
	s.RecordPoint(t)
	s.Await(t)
	fixture.CheckRefused(t, c, "cannot take new keys", "backup", "test-restore", "--wait")
	s.Restore(t, 10, func(t *testing.T, _ *fixture.Backup, n *drill.Node) {
		fixture.NoError(t, fixture.CheckValue(c, n, "SELECT COUNT(*) FROM d.t", "1"))
	})
}
