package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/drill"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// The log stays within a small volume, and retains more once the volume has grown.
func TestLogFollowsVolumeSize(t *testing.T) {
	testenv.OnlyLong(t)
	if os.Geteuid() != 0 {
		t.Skip("mounting a volume needs root")
	}
	t.Parallel()
	c := start(t, drill.Options{Nodes: 1, Extra: steady})
	ctx, node := limit(t, 10*time.Minute), c.Nodes[0]
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(node.Stop(ctx))
	check(os.Rename(node.Dir(), node.Dir()+".old"))
	check(os.Mkdir(node.Dir(), 0o750))
	check(unix.Mount("volume", node.Dir(), "tmpfs", 0, "size=1g,mode=750"))
	t.Cleanup(func() { _ = unix.Unmount(node.Dir(), unix.MNT_DETACH) })
	check(exec.CommandContext(ctx, "cp", "-a", node.Dir()+".old/.", node.Dir()).Run())
	check(node.Start())
	check(c.WaitServing(ctx))
	check(c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.cache (id INT PRIMARY KEY, v LONGBLOB)", "INSERT INTO shop.cache VALUES (1, '')"))
	write := func(mib int) {
		for range mib / 8 { // each logs the row before and after
			check(c.Exec(ctx, "UPDATE shop.cache SET v = REPEAT(RANDOM_BYTES(64), 65536)"))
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
	check(unix.Mount("volume", node.Dir(), "tmpfs", unix.MS_REMOUNT, "size=8g"))
	grown := await("a higher limit", func(l api.Log) bool { return l.Limit == 2<<30 && !l.Since.IsZero() })
	write(400)
	await("retention by time", func(l api.Log) bool {
		return l.Held >= l.Chosen && l.First == grown.First && l.Since.Equal(grown.Since)
	})
	mustRun(t, ctx, c, "config", "set", "log.keep_for", "1s")
	await("a purge", func(l api.Log) bool { return l.First > grown.First && l.Since.After(grown.Since) })
}
