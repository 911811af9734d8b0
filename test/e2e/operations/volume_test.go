package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// onSmallVolume starts a single node on a volume of 1 GiB, and creates the table shop.cache for the
// test's updates.
func onSmallVolume(t *testing.T) (context.Context, *drill.Cluster) {
	testenv.OnlyLong(t)
	if os.Geteuid() != 0 {
		t.Skip("mounting a volume needs root")
	}
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease})
	ctx, node := fixture.Timeout(t, 10*time.Minute), c.Nodes[0]
	fixture.NoError(t, node.Stop(ctx))
	fixture.NoError(t, os.Rename(node.Dir(), node.Dir()+".old"))
	fixture.NoError(t, os.Mkdir(node.Dir(), 0o750))
	fixture.NoError(t, unix.Mount("volume", node.Dir(), "tmpfs", 0, "size=1g,mode=750"))
	t.Cleanup(func() { _ = unix.Unmount(node.Dir(), unix.MNT_DETACH) })
	fixture.NoError(t, exec.CommandContext(ctx, "cp", "-a", node.Dir()+".old/.", node.Dir()).Run())
	fixture.NoError(t, node.Start())
	fixture.NoError(t, c.WaitServing(ctx))
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.cache (id INT PRIMARY KEY, v LONGBLOB)", "INSERT INTO shop.cache VALUES (1, '')"))
	return ctx, c
}

// overwrite is an UPDATE that logs 8 MiB: the before and after images of a 4 MiB row.
const overwrite = "UPDATE shop.cache SET v = REPEAT(RANDOM_BYTES(64), 65536) WHERE id = 1"

// The log cannot be purged while an XA transaction is prepared, so the log keeps growing. The node
// must refuse writes before the volume is full. XA COMMIT must still succeed, even after a restart.
func TestWritesAreRefusedBeforeUnpurgeableLogFillsDisk(t *testing.T) {
	testenv.OnlyFull(t)
	ctx, c := onSmallVolume(t)
	node := c.Nodes[0]
	db, err := c.Open(node.RW, "")
	fixture.NoError(t, err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	for _, s := range []string{"XA START 'x'", "INSERT INTO shop.cache VALUES (2, '')", "XA END 'x'", "XA PREPARE 'x'"} {
		_, err := db.ExecContext(ctx, s)
		fixture.NoError(t, err)
	}
	refused := func() bool {
		err := c.Exec(ctx, overwrite)
		e, ok := errors.AsType[*mysql.MySQLError](err)
		if err != nil && (!ok || e.Number != 1290) {
			t.Fatal(err)
		}
		return ok
	}
	mustRefuse := func() {
		fixture.NoError(t, drill.Eventually(ctx, func() error {
			ps, _ := fixture.ProblemsOf(node)(ctx)
			reported := slices.ContainsFunc(ps, func(p api.Problem) bool { return p.Name == "writes_refused" })
			// Once less than 192 MiB is free, pause the writes until the node reports the problem
			// writes_refused. Otherwise fast writes could fill the volume before the node reacts.
			if _, free := datadir.Volume(node.Dir()); (reported || free >= 192<<20) && refused() && reported {
				return nil
			}
			return fmt.Errorf("writes are not refused: %v", ps)
		}))
	}
	mustRefuse()
	fixture.AwaitProblem(t, "the master", fixture.ProblemsOf(node), "log_large", "XA transaction")
	fixture.NoError(t, node.Stop(ctx))
	fixture.NoError(t, node.Start())
	fixture.NoError(t, c.WaitServing(ctx))
	mustRefuse()
	fixture.NoError(t, c.Exec(ctx, "XA COMMIT 'x'"))
	testenv.Eventually(t, "writes to resume", func() bool { return !refused() })
	var rows int
	if err := db.QueryRowContext(ctx, "SELECT COUNT(*) FROM shop.cache").Scan(&rows); err != nil || rows != 2 {
		t.Errorf("%d rows: %v", rows, err)
	}
}

// The log must fit within a small volume, and must retain more entries once the volume has grown.
func TestLogSizeLimitAdaptsToVolumeSize(t *testing.T) {
	testenv.OnlyFull(t)
	ctx, c := onSmallVolume(t)
	node := c.Nodes[0]
	write := func(mib int) {
		for range mib / 8 {
			fixture.NoError(t, c.Exec(ctx, overwrite))
		}
	}
	await := func(what string, holds func(api.Log) bool) (l api.Log) {
		testenv.EventuallyNil(t, what, func() error {
			m, err := node.Self(ctx)
			if l = m.Log; err == nil && !holds(l) {
				err = fmt.Errorf("the log is %+v", l)
			}
			return err
		})
		return l
	}
	for range 9 {
		write(128)
		await("a log within its limit", func(l api.Log) bool { return l.Limit > 0 && l.Limit <= 256<<20 && l.Bytes <= l.Limit })
	}
	fixture.NoError(t, unix.Mount("volume", node.Dir(), "tmpfs", unix.MS_REMOUNT, "size=8g"))
	grown := await("a higher limit", func(l api.Log) bool { return l.Limit == 2<<30 && !l.Since.IsZero() })
	write(400)
	await("retention by time", func(l api.Log) bool {
		return l.Durable >= l.Chosen && l.First == grown.First && l.Since.Equal(grown.Since)
	})
	fixture.MustRun(t, ctx, c, "config", "set", "log.keep_for", "1s")
	await("a purge", func(l api.Log) bool { return l.First > grown.First && l.Since.After(grown.Since) })
}
