package incidents

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The separate volumes, relative to the data directory.
const tempVolume, logVolume = "mysqld/tmp", "-log"

// separateVolumes gives a node's temporary files and its log a volume each.
func separateVolumes(t *testing.T, n *drill.Node) {
	for _, dir := range []string{filepath.Join(n.Dir(), tempVolume), n.Dir() + logVolume} {
		must(t, os.MkdirAll(dir, 0o700))
		must(t, unix.Mount("volume", dir, "tmpfs", 0, fmt.Sprint("mode=700,size=", volumeSize)))
		t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	}
	n.Env = append(n.Env, "PHXSQL_NODE_LOG_DIR="+n.Dir()+logVolume)
}

func TestSeparateVolumesAreGuarded(t *testing.T) {
	testenv.OnlyLong(t)
	l := newLab(t, false, separateVolumes)
	for i, c := range []struct{ name, suffix, kind string }{
		{"tmpdir", "/" + tempVolume, "sort"}, {"tmpdir", "/" + tempVolume, "transaction"}, {"data", "", "transaction"}, {"log", logVolume, "transaction"},
	} {
		for _, m := range l.machines() {
			m.scarce = m.volume + c.suffix
		}
		f := newFault(uint64(i), kindsNamed(c.kind))
		f.retries, f.cache = false, f.room+(80<<20)
		t.Run(c.name+" "+c.kind, func(t *testing.T) { l.run(t, f) })
	}
}

func TestCommitsThatCannotFitAreRefused(t *testing.T) {
	testenv.OnlyLong(t)
	l := newLab(t, false)
	t.Run("only the cache has room", func(t *testing.T) {
		f := newFault(0, kindsNamed("transaction"))
		f.retries = false
		f.room, f.cache = 260<<20, 140<<20
		l.run(t, f)
	})
	t.Run("the room is lost while the session is idle", l.checkIdleTransactionEnds)
	t.Run("twice the cache is enough", func(t *testing.T) {
		f := newFault(1, kindsNamed("transaction"))
		f.room, f.cache = 400<<20, 140<<20
		defer l.release(t)
		l.restrict(t, f)
		must(t, f.submit(t.Context(), fixture.OpenAs(t, l.cluster.ports[0], offender, password)))
		fixture.AwaitServing(t, l.Cluster)
	})
}

func (l *lab) checkIdleTransactionEnds(t *testing.T) {
	m := l.cluster.machines[fixture.Master(t, l.Cluster, t.Context()).ID-1]
	tx, err := fixture.OpenAs(t, l.cluster.ports[0], offender, password).Begin()
	must(t, err)
	defer tx.Rollback()
	for range (160 << 20) / cachePerUpdate {
		_, err := tx.Exec("UPDATE shop.orders SET n = n + 1")
		must(t, err)
	}
	awaitSessions := func(what string, want int) {
		testenv.Eventually(t, what, func() bool {
			var n int
			err := m.admin.QueryRow("SELECT COUNT(*) FROM information_schema.processlist WHERE time > 3 AND user = '" + offender + "'").Scan(&n)
			return err == nil && n == want
		})
	}
	awaitSessions("an idle session", 1)
	defer l.release(t)
	must(t, m.leaveSpace(150<<20))
	awaitSessions("the end of that session", 0)
	if tx.Commit() == nil {
		t.Error("the transaction was committed")
	}
}
