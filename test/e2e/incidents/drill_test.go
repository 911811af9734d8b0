package incidents

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	faultCount = flag.Int("incident-faults", 0, "faults of TestIncidentDrill")
	killCount  = flag.Int("incident-kills", 0, "kills of TestOrdinaryKillsRefuseNothing")
	firstSeed  = flag.Uint64("incident-seed", 1, "seed of the first fault or kill")
	kindNames  = flag.String("incident-kinds", "disk,memory,crash,locks,storm", "kinds or families of faults")
)

// stopBeforeTimeout ends the test while it can still remove its volumes and cgroups.
func stopBeforeTimeout(t *testing.T, next uint64) {
	if deadline, ok := t.Deadline(); ok && time.Until(deadline) < 60*time.Second {
		t.Fatalf("out of time; continue with seed %d", next)
	}
}

// TestIncidentDrill compares a cluster with a stock server under generated faults, one for each seed.
func TestIncidentDrill(t *testing.T) {
	if *faultCount == 0 {
		testenv.RunBy(t, "incident-drill")
	}
	chosen := kindsNamed(strings.Split(*kindNames, ",")...)
	if len(chosen) == 0 {
		t.Fatalf("no kind of fault is named %q", *kindNames)
	}
	limitsMemory := slices.ContainsFunc(chosen, func(k kind) bool { return k.family == memory })
	l := newLab(t, limitsMemory)
	l.stock = startStock(t, limitsMemory)
	l.onStock = startBystanders(t, l.stock)
	for i := range uint64(*faultCount) {
		stopBeforeTimeout(t, *firstSeed+i)
		f := newFault(*firstSeed+i, chosen)
		t.Run(fmt.Sprint(*firstSeed+i, " ", f.name), func(t *testing.T) { l.run(t, f) })
	}
}

// TestOrdinaryKillsRefuseNothing is the drill's control. One slow statement runs at almost every loss of a
// master, but causes none.
func TestOrdinaryKillsRefuseNothing(t *testing.T) {
	if *killCount == 0 {
		testenv.RunBy(t, "incident-drill")
	}
	l := newLab(t, false)
	for _, addr := range l.cluster.ports {
		db := fixture.OpenAs(t, addr, "bystander", password)
		t.Cleanup(every(t.Context(), 20*time.Millisecond, func(ctx context.Context) { db.ExecContext(ctx, "SELECT SLEEP(5) FROM shop.stock") }))
	}
	for i := range uint64(*killCount) {
		stopBeforeTimeout(t, *firstSeed+i)
		began, ctx := time.Now(), fixture.Timeout(t, 2*time.Minute)
		master := fixture.Master(t, l.Cluster, ctx)
		how := rand.New(rand.NewPCG(*firstSeed+i, 2)).IntN(3)
		abort := func() error { return l.cluster.machines[master.ID-1].signal(0, unix.SIGABRT) }
		must(t, []func() error{master.KillServer, master.KillAll, abort}[how]())
		must(t, drill.Eventually(ctx, func() error { return l.MasterBesides(ctx, master) }))
		must(t, master.Heal())
		must(t, l.onCluster.awaitService(ctx))
		fixture.AwaitServing(t, l.Cluster)
		l.checkNothingRefused(t, began)
		got := l.onCluster.take()
		t.Logf("seed %d: %s: outage=%v requests=%d failed=%d %.200q", *firstSeed+i, []string{"mysqld killed", "node killed", "mysqld aborted"}[how],
			got.outage, got.requests, len(got.failures), slices.Compact(got.failures))
	}
}

// TestIncidentSample runs a few faults of the drill, with the checks that do not depend on speed.
func TestIncidentSample(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	l := newLab(t, false)
	for i, name := range []string{"temporary-table", "sort", "insert"} {
		f := newFault(uint64(i), kindsNamed(name))
		f.retries, f.onFollower = false, name == "sort"
		f.room = 240 << 20
		t.Run(name, func(t *testing.T) { l.run(t, f) })
	}
	t.Run("other files fill the disk", l.checkLowDiskDrains)
}

// checkLowDiskDrains checks that a master leaves a disk that is almost full by a switchover, which keeps its
// mysqld running.
func (l *lab) checkLowDiskDrains(t *testing.T) {
	began, ctx := time.Now(), fixture.Timeout(t, 2*time.Minute)
	master := fixture.Master(t, l.Cluster, ctx)
	before, err := master.ServerPID()
	must(t, err)
	defer l.release(t)
	must(t, l.cluster.machines[master.ID-1].leaveSpace(50<<20))
	must(t, drill.Eventually(ctx, func() error { return l.MasterBesides(ctx, master) }))
	testenv.Eventually(t, "the cause in the history", func() bool {
		return slices.ContainsFunc(l.historySince(t, began), func(e events.Event) bool { return strings.HasPrefix(e.Reason, "disk_low:") })
	})
	if after, err := master.ServerPID(); after != before {
		t.Errorf("mysqld was process %d, and is now %d (%v)", before, after, err)
	}
}
