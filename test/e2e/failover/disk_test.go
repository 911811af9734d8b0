package failover

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestDiskFaultsLoseNoAcknowledgedTransactions injects disk faults into one cluster. A power
// failure discards unsynced writes, but no acknowledged transaction is lost. If a disk stalls or
// fills up, another node becomes the master, and the old master reports the reason.
func TestDiskFaultsLoseNoAcknowledgedTransactions(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	s := fixture.Share(t, drill.Options{Disks: true})
	for _, f := range []drill.Fault{drill.MasterLosesPower, drill.AllLosePower} {
		s.Run(f.Name, func(t *testing.T, c *drill.Cluster) { fixture.InjectUnderLoad(t, c, f, 1) })
	}
	for _, k := range []struct {
		fault   drill.Fault
		problem string
	}{
		{drill.MasterLogHangs, "log_stalled"},
		{drill.MasterDataHangs, "data_stalled"},
		{drill.MasterDataFills, "data_disk_full"},
		{drill.MasterLogFills, "disk_low"}, // the master steps down before its log disk is full
	} {
		s.Run(k.fault.Name, func(t *testing.T, c *drill.Cluster) { failOverOnDiskFault(t, c, k.fault, k.problem) })
	}
}

// failOverOnDiskFault injects a fault into a disk of the master under load. Another node must
// become the master while the fault lasts, and the old master must report the problem. After the
// disk recovers, all nodes must be healthy.
func failOverOnDiskFault(t *testing.T, c *drill.Cluster, f drill.Fault, problem string) {
	ctx := fixture.Timeout(t, 4*time.Minute)
	w := fixture.Load(t, c)
	old, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := f.Inject(ctx, c, old); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(withTimeout(t, ctx, 2*time.Minute), func() error { return c.MasterBesides(ctx, old) }); err != nil {
		t.Fatalf("%v\n%s", err, old.LogTail())
	}
	t.Logf("another master after %v", time.Since(began).Round(10*time.Millisecond))
	if err := drill.Eventually(ctx, func() error { return reportsProblem(ctx, old, problem) }); err != nil {
		t.Error(err)
	}
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		t.Error(err)
	}
	healed := time.Now()
	if err := f.Repair(ctx, c, old); err != nil {
		t.Fatal(err)
	}
	fixture.VerifyWorkload(t, c, w)
	t.Logf("all nodes healthy %v after the disk recovered", time.Since(healed).Round(10*time.Millisecond))
}

// reportsProblem checks that a node reports the named problem with a reason and a hint.
func reportsProblem(ctx context.Context, n *drill.Node, problem string) error {
	m, err := n.Self(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(m.Problems, func(p api.Problem) bool { return p.Name == problem })
	if i < 0 {
		return fmt.Errorf("node %d does not report %s: %v", n.ID, problem, m.Problems)
	}
	if m.Problems[i].Hint == "" || m.Problems[i].Reason == "" {
		return errors.New(problem + " has no reason or no hint")
	}
	return nil
}

var (
	diskRounds = flag.Int("disk-rounds", 0, "rounds of TestPowerCuts; without it, four in the long suite")
	diskSeed   = flag.Uint64("disk-seed", 1, "seed of the first round of TestPowerCuts")
)

// TestPowerCuts repeatedly cuts the power of all nodes at once, under load. A random part of the
// unsynced writes survives. The nodes restart in random order. Any majority, with or without the
// old master, must serve clients before the last node is back, and no acknowledged write may be
// lost.
func TestPowerCuts(t *testing.T) {
	testenv.OnlyFull(t)
	rounds, first := *diskRounds, *diskSeed
	if rounds == 0 {
		testenv.OnlyLong(t)
		rounds, first = 4, testenv.Seed(t, first)
	}
	s := fixture.Share(t, drill.Options{Disks: true})
	for i := range rounds {
		seed := first + uint64(i)
		s.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T, c *drill.Cluster) { powerCut(t, c, rand.New(rand.NewPCG(seed, 7)), i) })
	}
}

func powerCut(t *testing.T, c *drill.Cluster, random *rand.Rand, round int) {
	ctx := fixture.Timeout(t, 4*time.Minute)
	w := fixture.Load(t, c)
	old, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	// Cut the power at a random point of the workload.
	for range 1 + random.IntN(20) {
		if err := w.WaitAck(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	order := slices.Clone(c.Nodes)
	random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	if round%2 == 0 { // the old master restarts last
		i := slices.Index(order, old)
		order = append(slices.Delete(order, i, i+1), old)
	}
	chance := random
	if round%4 == 3 {
		chance = nil
	}
	if err := c.LosePower(c.Nodes, chance); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	for i, n := range order {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if i != 1 {
			continue
		}
		if err := w.WaitAck(ctx, began); err != nil {
			t.Fatalf("nodes %d and %d are back and do not serve: %v\n%s\n%s", order[0].ID, n.ID, err, order[0].LogTail(), n.LogTail())
		}
		t.Logf("master was node %d; nodes %d and %d serve after %v", old.ID, order[0].ID, n.ID, time.Since(began).Round(10*time.Millisecond))
	}
	fixture.VerifyWorkload(t, c, w)
}
