package incidents

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var inContainers = flag.Bool("incident-containers", false, "run the tests in which a lack of memory kills a whole node")

// newContainerLab starts a cluster whose machines kill all their processes when they run out of memory. That models
// memory.oom.group, which cgroup v1 lacks.
func newContainerLab(t *testing.T) *lab {
	if !*inContainers {
		testenv.RunBy(t, "incident-drill")
	}
	l := newLab(t, true)
	for _, m := range l.machines() {
		must(t, m.control("memory.oom_control", 1)) // the kernel suspends the processes instead of killing one
		t.Cleanup(every(t.Context(), 5*time.Millisecond, func(context.Context) { m.killAllIfOutOfMemory() }))
	}
	return l
}

func (m *machine) killAllIfOutOfMemory() {
	if state, _ := os.ReadFile(filepath.Join(m.cgroup, "memory.oom_control")); !strings.Contains(string(state), "under_oom 1") {
		return
	}
	list, _ := os.ReadFile(filepath.Join(m.cgroup, "cgroup.procs"))
	for field := range strings.FieldsSeq(string(list)) {
		if pid, _ := strconv.Atoi(field); pid > 0 {
			unix.Kill(pid, unix.SIGKILL)
		}
	}
}

// The first node that is killed stays down until the second is, so it cannot tell the others what has happened.
func TestStatementKillsAtMostTwoContainers(t *testing.T) {
	testenv.OnlyFull(t)
	l := newContainerLab(t)
	f := newFault(*firstSeed, kindsNamed("expression"))
	f.room = 300 << 20
	l.restrict(t, f)
	defer l.release(t)
	ctx, refused := context.WithCancel(fixture.Timeout(t, 5*time.Minute))
	var client sync.WaitGroup
	defer client.Wait()
	defer refused()
	client.Go(func() {
		defer refused()
		l.retryUntilRefused(ctx, t, f)
	})
	kills := 0
	for range retry.Every(ctx, 100*time.Millisecond) {
		down := slices.DeleteFunc(slices.Clone(l.Nodes), (*drill.Node).Running)
		if kills+len(down) < 2 {
			continue
		}
		if kills += len(down); kills > 2 {
			t.Fatalf("the statement has killed %d nodes", kills)
		}
		for _, n := range down {
			must(t, n.Heal())
		}
	}
	l.release(t)
	fixture.AwaitServing(t, l.Cluster)
	l.checkNamed(t, f)
	why, _ := l.Run(t.Context(), "why")
	if kills != 2 || !strings.Contains(why, "it was about to exhaust the memory of node") {
		t.Errorf("%d nodes were killed:\n%s", kills, why)
	}
}

// retryUntilRefused sends a statement to each node in turn, as a load balancer would.
func (l *lab) retryUntilRefused(ctx context.Context, t *testing.T, f fault) {
	for i := f.port; retry.Sleep(ctx, 20*time.Millisecond) == nil; i++ {
		db := fixture.OpenAs(t, l.cluster.ports[i%len(l.Nodes)], offender, password)
		err := f.submit(ctx, db)
		db.Close()
		t.Logf("%.150v", err)
		if wire.HasCode(err, 1226) {
			return
		}
	}
	t.Error("the statement was not refused")
}

// The statement quickly takes most of the memory that is left, which causes a warning, and then keeps it.
func TestKilledContainersDoNotBlameLargeStatement(t *testing.T) {
	testenv.OnlyFull(t)
	l := newContainerLab(t)
	began, ctx := time.Now(), fixture.Timeout(t, 5*time.Minute)
	statement := fmt.Sprint("SELECT 0", strings.Repeat(" + CRC32(REPEAT(note, 15000))", 6), " + SLEEP(100) FROM shop.orders WHERE id = 1")
	for range 2 {
		l.restrict(t, fault{kind: kind{family: memory}, room: 640 << 20})
		master := fixture.Master(t, l.Cluster, ctx)
		go fixture.OpenAs(t, master.RW, offender, password).ExecContext(ctx, statement)
		testenv.EventuallyNil(t, "a statement that has stopped growing", func() error {
			const sleeping = "SELECT id FROM information_schema.processlist WHERE state = 'User sleep'"
			return l.cluster.machines[master.ID-1].admin.QueryRowContext(ctx, sleeping).Scan(new(int))
		})
		must(t, retry.Sleep(ctx, 3*time.Second)) // the node looks once a second
		must(t, master.KillAll())
		l.release(t)
		must(t, drill.Eventually(ctx, func() error { return l.MasterBesides(ctx, master) }))
		must(t, master.Heal())
		fixture.AwaitServing(t, l.Cluster)
	}
	l.checkNothingRefused(t, began)
}
