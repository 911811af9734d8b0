package replication

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/keydiff"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const nativeKeysSetting = "mysqld." + mysqld.NativeForeignKeysOption

// A cluster changes innodb_native_foreign_keys in both directions under load. Each time, a follower
// applies transactions that the master has logged with the other value. All members must have the
// same rows, and in the long suite so must a restore of the log.
func TestForeignKeySettingChangesUnderLoad(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	if !mysqld.CanLogCascades(fixture.Engine.Version) {
		t.Skip(testenv.OtherSuite + "this series of MySQL has only native foreign keys")
	}
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + "[audit]\nenabled = false\n"})
	ctx := fixture.Timeout(t, 10*time.Minute)
	if testenv.Long() {
		backup := fixture.EnableBackups(t, c, fixture.TempDir(t))
		backup.RecordPoint(t)
		backup.Await(t)
		defer func() {
			backup.RecordPoint(t)
			backup.Await(t)
			backup.Restore(t, 4, func(*testing.T, *fixture.Backup, *drill.Node) {})
		}()
	}
	connect := anyNode(t, c)
	schemas := generateSchemas(testenv.Seed(t, 1), fixture.Size(8, 40))
	createSchemas(t, ctx, connect, schemas)
	fixture.CheckRefused(t, c, "no effect with native foreign keys", "config", "set", "mysqld.enable_cascade_triggers", "ON")

	if out := fixture.MustRun(t, ctx, c, "orphans"); !strings.Contains(out, "orphans: 0") {
		t.Errorf("phxsql orphans: %s", out)
	}

	changeForeignKeysUnderLoad(t, ctx, c, schemas, false)
	orphansAreReported(t, ctx, c)
	testenv.Eventually(t, "the master reports the risk as a notice", func() bool {
		m, err := fixture.Master(t, c, ctx).Self(ctx)
		return err == nil && slices.ContainsFunc(m.Notices, func(p api.Problem) bool { return p.Name == "unsafe_cascades" })
	})
	deadlocksInCascades(t, c)
	triggerPreventsNativeKeys(t, ctx, c)

	changeForeignKeysUnderLoad(t, ctx, c, schemas, true)
}

func changeForeignKeysUnderLoad(t *testing.T, ctx context.Context, c *drill.Cluster, schemas []*keydiff.Schema, native bool) {
	t.Helper()
	const variable = "SELECT @@" + mysqld.NativeForeignKeysOption
	value := "OFF"
	before := "1"
	after := "0"
	if native {
		value = "ON"
		before = "0"
		after = "1"
	}
	master := fixture.Master(t, c, ctx)
	fixture.NoError(t, fixture.CheckValue(c, master, variable, before))
	fixture.MustRun(t, ctx, c, "config", "set", nativeKeysSetting, value)
	restarted := fixture.OtherNode(c, master)
	fixture.NoError(t, restarted.KillServer()) // sooner than its node would restart it
	testenv.EventuallyNil(t, "a follower has the new value", func() error { return fixture.CheckValue(c, restarted, variable, after) })

	load := startKeyLoad(t, ctx, c, schemas)
	load.await(t)
	next := fixture.OtherNode(c, master, restarted)
	testenv.EventuallyNil(t, "a switchover", func() error { // the target may be restarting
		_, err := c.Run(ctx, "switchover", "--to", fmt.Sprint(next.ID))
		return err
	})
	fixture.NoError(t, fixture.CheckValue(c, next, variable, after))
	load.await(t)
	load.stop()
	testenv.EventuallyNil(t, "the former master has the new value", func() error { return fixture.CheckValue(c, master, variable, after) })
	fixture.RequireConverged(t, c)
	requireNoRepairs(t, ctx, c)
}

// keyLoad runs generated statements, with one session per schema.
type keyLoad struct {
	succeeded atomic.Int64
	stop      func()
}

func startKeyLoad(t *testing.T, ctx context.Context, c *drill.Cluster, schemas []*keydiff.Schema) *keyLoad {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	load := &keyLoad{stop: func() {
		cancel()
		wg.Wait()
	}}
	t.Cleanup(load.stop)
	connect := anyNode(t, c)
	for _, s := range schemas {
		wg.Go(func() {
			for ctx.Err() == nil {
				load.runSession(ctx, connect, s)
			}
		})
	}
	return load
}

// runSession restores a schema's rows, and runs a few statements. Many of them violate constraints.
// The statements are not canceled, so that none of them commits after the load has stopped.
func (l *keyLoad) runSession(ctx context.Context, connect connector, s *keydiff.Schema) {
	conn, err := connect(ctx)
	if err != nil {
		return
	}
	defer conn.Close()
	ctx = context.WithoutCancel(ctx)
	if table.Exec(ctx, conn, s.Reset()...) != nil {
		return
	}
	for range 10 {
		if table.Exec(ctx, conn, s.Statement(), "DO SLEEP(0.02)") == nil {
			l.succeeded.Add(1)
		}
	}
}

func (l *keyLoad) await(t *testing.T) {
	t.Helper()
	want := l.succeeded.Load() + fixture.Size[int64](300, 5000)
	testenv.Eventually(t, "statements succeed", func() bool { return l.succeeded.Load() >= want })
}

// triggerPreventsNativeKeys checks that the setting cannot change while a trigger exists whose
// changes followers can apply only if cascades are logged.
func triggerPreventsNativeKeys(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE cyclic", "CREATE TABLE cyclic.parent (id INT PRIMARY KEY)",
		"CREATE TABLE cyclic.child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES cyclic.parent (id) ON DELETE CASCADE)",
		"CREATE TRIGGER cyclic.prune BEFORE DELETE ON cyclic.child FOR EACH ROW DELETE FROM cyclic.parent WHERE id = OLD.parent"))
	fixture.CheckRefused(t, c, "cyclic.prune", "config", "set", nativeKeysSetting, "ON")
	fixture.CheckRefused(t, c, "cyclic.prune", "config", "unset", nativeKeysSetting)
	fixture.NoError(t, c.Exec(ctx, "DROP TRIGGER cyclic.prune"))
}

// orphansAreReported leaves an orphan, and checks that 'phxsql orphans' names it and fails.
func orphansAreReported(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE lost", "CREATE TABLE lost.parent (id INT PRIMARY KEY)",
		"CREATE TABLE lost.child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES lost.parent (id))",
		"INSERT /*+ SET_VAR(foreign_key_checks = OFF) */ INTO lost.child VALUES (1, 42), (2, NULL)"))
	fixture.RequireConverged(t, c)
	out, err := c.Run(ctx, "orphans", "--database", "lost")
	const want = "orphans: 1 of 2 rows; missing parents include (42)"
	if err == nil || !strings.Contains(err.Error(), "exit status 4") || !strings.Contains(out+err.Error(), want) {
		t.Errorf("phxsql orphans: %s, %v", out, err)
	}
}
