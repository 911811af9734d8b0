package failover

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const defaultMix = "lock=32,transaction=32,both=32,snapshot=2,temporary=2"

var (
	capacitySessions = flag.String("capacity-sessions", "", "run TestSessionCapacity with these numbers of sessions, such as 100,500,2000")
	capacityFaults   = flag.String("capacity-faults", "switchover,kill", "the faults of TestSessionCapacity")
	capacityLoads    = flag.String("capacity-loads", "idle,busy", "the CPU loads of TestSessionCapacity")
	capacityBurners  = flag.Int("capacity-burners", 2, "busy processes for each core under the load 'busy' of TestSessionCapacity")
	capacityRounds   = flag.Int("capacity-rounds", 1, "changes of master in each row of TestSessionCapacity")
	capacityMix      = flag.String("capacity-mix", defaultMix, "the proportions of the kinds of sessions in TestSessionCapacity")
)

// roundLimit bounds one change of master with its checks, and the CPU load beside it.
const roundLimit = 5 * time.Minute

// capacityCell is one row of the benchmark.
type capacityCell struct {
	sessions int
	mix      string
	fault    string // "switchover", or "kill" for the master's mysqld
	load     string // "idle" or "busy"
}

func (k capacityCell) planned() bool { return k.fault == "switchover" }

// capacityRound is the result of one change of master.
type capacityRound struct {
	fates                map[fate]int // of the idle sessions
	claims               int          // idle sessions that could have continued
	pause, recovery, cpu time.Duration
	dryRun, result, why  bool // whether each report agrees with the clients
}

// TestSessionCapacity is a benchmark that prints how many idle sessions with named locks and open
// transactions survive a change of master. It fails if a switchover loses a session that can move,
// if a report differs from what the clients saw, or if a row is wrong, but never for being slow.
func TestSessionCapacity(t *testing.T) {
	if *capacitySessions == "" {
		testenv.RunBy(t, "bench NAME=capacity")
	}
	cells := capacityCells(t)
	largest := slices.MaxFunc(cells, func(a, b capacityCell) int { return a.sessions - b.sessions })
	c := fixture.StartWithTimeZones(t, drill.Options{PooledSessions: largest.sessions})
	fixture.AwaitTimeZones(t, c) // the loading would compete with the first round
	table := "| sessions | fault | load | continued | rolled back | closed | write pause | recovery phase | CPU per claim | dry run | result | why |\n" +
		strings.Repeat("| --- ", 12) + "|\n"
	defer func() { fmt.Print("\n" + table + "\n") }()
	for _, k := range cells {
		var rounds []capacityRound
		for range *capacityRounds {
			t.Run(fmt.Sprintf("%d %s %s", k.sessions, k.fault, k.load), func(t *testing.T) { rounds = append(rounds, k.run(t, c)) })
		}
		table += k.row(rounds)
	}
}

// capacityCells returns the matrix that the flags select.
func capacityCells(t *testing.T) (cells []capacityCell) {
	choices := func(list string, allowed ...string) []string {
		chosen := strings.Split(list, ",")
		if slices.ContainsFunc(chosen, func(name string) bool { return !slices.Contains(allowed, name) }) {
			t.Fatalf("got %q, want a list of %q", list, allowed)
		}
		return chosen
	}
	for number := range strings.SplitSeq(*capacitySessions, ",") {
		sessions, err := strconv.ParseUint(number, 10, 16)
		fixture.NoError(t, err)
		for _, fault := range choices(*capacityFaults, "switchover", "kill") {
			for _, load := range choices(*capacityLoads, "idle", "busy") {
				cells = append(cells, capacityCell{sessions: int(sessions), mix: *capacityMix, fault: fault, load: load})
			}
		}
	}
	return cells
}

// run opens the cell's sessions and one writer for each node, changes the master, and checks the
// outcome.
func (k capacityCell) run(t *testing.T, c *drill.Cluster) capacityRound {
	ctx := fixture.Timeout(t, roundLimit)
	fixture.AwaitServing(t, c)
	kinds := drawKinds(t, k.mix, k.sessions, testenv.Seed(t, 1))
	clients := openClients(ctx, t, c, append(kinds, slices.Repeat([]sessionKind{writerKind}, len(c.Nodes))...))
	idle, writers := clients[:k.sessions], clients[k.sessions:]
	change := k.changeMaster(ctx, t, c, writers)
	forClients(clients, func(s *capacityClient) { s.resume(ctx) })

	r := capacityRound{fates: map[fate]int{}, pause: change.meter.pause, cpu: change.meter.cpu}
	harmed := findings{}
	for _, s := range clients {
		if s.err != nil {
			harmed.addClient(s, "")
		}
	}
	t.Logf("harmed sessions:%v", harmed)
	for _, s := range idle {
		r.fates[s.fate()]++
		if s.best == fateContinued {
			r.claims++
		}
	}
	checkFates(clients, k.planned()).passed(t, "sessions have the wrong fate")
	if k.planned() {
		r.dryRun = checkHarm(clients, change.dryRun, true).passed(t, "the dry run differs from the clients")
		r.result = checkHarm(clients, change.result, false).passed(t, "the result differs from the clients")
	}
	fixture.NoError(t, c.WaitHealthy(ctx))
	checkRows(ctx, t, c, clients).passed(t, "the stored rows are wrong")
	report, differences := checkWhy(t, c, clients, change.epoch)
	r.why = differences.passed(t, "'phxsql why' differs from the clients")
	if i := slices.IndexFunc(report.Phases, func(p events.Phase) bool { return p.Name == events.PhaseRecovery }); i >= 0 {
		r.recovery = report.Phases[i].Took
	}
	return r
}

// masterChange is what was observed during a change of master.
type masterChange struct {
	epoch          uint64 // of the new master
	dryRun, result api.Harm
	meter          *pauseMeter
}

// changeMaster injects the cell's fault under its load. It returns when each writer has committed
// on the new master, or has failed.
func (k capacityCell) changeMaster(ctx context.Context, t *testing.T, c *drill.Cluster, writers []*capacityClient) (change masterChange) {
	old := fixture.Master(t, c, ctx)
	before, err := old.Self(ctx)
	fixture.NoError(t, err)
	if k.load == "busy" {
		defer burnCPU(ctx, t)()
	}
	var preview api.SwitchoverPreview
	if k.planned() {
		preview, err = api.PreviewSwitchover.Call(ctx, c.API(), api.SwitchoverQuery{})
		fixture.NoError(t, err)
		change.dryRun = preview.Harm
	}
	meter := newPauseMeter(t, c)
	change.meter = meter
	writing, stop := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer meter.observe() // if all writers have failed, the pause has lasted at least this long
	defer group.Wait()
	defer stop()
	for _, s := range writers {
		group.Go(func() { s.write(ctx, writing, meter) })
	}
	if k.planned() {
		result, err := api.Switchover.Call(ctx, c.API(), api.SwitchoverRequest{To: fmt.Sprint(preview.Target)})
		fixture.NoError(t, err)
		change.result = result.Harm
	} else {
		fixture.NoError(t, old.KillServer())
	}
	fixture.NoError(t, drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }))
	after, err := fixture.Master(t, c, ctx).Self(ctx)
	fixture.NoError(t, err)
	t.Logf("member %d in epoch %d has replaced member %d in epoch %d", after.ID, after.Epoch, before.ID, before.Epoch)
	change.epoch = after.Epoch
	return change
}

// burnCPU starts busy processes, which end by themselves after roundLimit.
// Goroutines would delay the clients, and could not use more threads than there are cores.
func burnCPU(ctx context.Context, t *testing.T) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	t.Cleanup(stop)
	for range *capacityBurners * runtime.NumCPU() {
		burner := exec.CommandContext(ctx, "bash", "-c", fmt.Sprintf("while ((SECONDS < %.0f)); do :; done", roundLimit.Seconds()))
		fixture.NoError(t, burner.Start())
		go func() { _ = burner.Wait() }()
	}
	return stop
}

// row formats the sums of the rounds' sessions, and the medians of their times.
func (k capacityCell) row(rounds []capacityRound) string {
	head := fmt.Sprintf("| %d | %s | %s |", k.sessions, k.fault, k.load)
	if len(rounds) == 0 {
		return head + " no round has finished |\n"
	}
	fates, claims := map[fate]int{}, 0
	for _, r := range rounds {
		claims += r.claims
		for f, n := range r.fates {
			fates[f] += n
		}
	}
	verdict := func(applies bool, agrees func(capacityRound) bool) string {
		switch differing := len(slices.DeleteFunc(slices.Clone(rounds), agrees)); {
		case !applies:
			return "-"
		case differing > 0:
			return fmt.Sprintf("differs in %d of %d", differing, len(rounds))
		}
		return "agrees"
	}
	recovery := "-"
	if reported := slices.DeleteFunc(slices.Clone(rounds), func(r capacityRound) bool { return r.recovery == 0 }); len(reported) > 0 {
		recovery = fmt.Sprintf("%.2f s", quantile.MedianBy(reported, func(r capacityRound) float64 { return r.recovery.Seconds() }))
	}
	return head + fmt.Sprintf(" %d of %d | %d | %d | %.2f s | %s | %.1f ms | %s | %s | %s |\n",
		fates[fateContinued], claims, fates[fateRolledBack], fates[fateClosed],
		quantile.MedianBy(rounds, func(r capacityRound) float64 { return r.pause.Seconds() }), recovery,
		quantile.MedianBy(rounds, func(r capacityRound) float64 { return 1000 * r.cpu.Seconds() / float64(max(r.fates[fateContinued], 1)) }),
		verdict(k.planned(), func(r capacityRound) bool { return r.dryRun }),
		verdict(k.planned(), func(r capacityRound) bool { return r.result }),
		verdict(true, func(r capacityRound) bool { return r.why }))
}
