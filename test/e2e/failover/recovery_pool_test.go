package failover

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	recoverySessions    = flag.Int("recovery-sessions", 0, "run TestRecoveryTimeWithPool with this many idle sessions")
	recoverySwitchovers = flag.Int("recovery-switchovers", 20, "number of switchovers in each row of TestRecoveryTimeWithPool")
)

// aftermath is how long the writers are observed after all have resumed. Idle sessions that migrate
// in the background can stall them again.
const aftermath = 2 * time.Second

// poolBench measures failovers beside a pool of idle sessions.
type poolBench struct {
	t    *testing.T
	c    *drill.Cluster
	load *drill.Workload
	pool *drill.Pool // nil while the rows without a pool are measured
}

// poolEvent is an event of the benchmark.
type poolEvent struct {
	name   string
	fault  drill.Fault
	rounds int
	// place selects the nodes that have the idle sessions before the fault.
	place func(n, master *drill.Node) bool
	// storm is set if the sessions lose their node, and all reconnect at once.
	storm bool
}

// TestRecoveryTimeWithPool is a benchmark that prints how long writes pause with and without idle
// sessions. It fails if a write is lost, if a session's state changes, or if a session on a running
// node is lost, but never because recovery is slow.
func TestRecoveryTimeWithPool(t *testing.T) {
	sessions := *recoverySessions
	if sessions == 0 {
		testenv.RunBy(t, "bench-failover")
	}
	c := fixture.Start(t, drill.Options{PooledSessions: sessions})
	b := &poolBench{t: t, c: c, load: fixture.LoadAt(t, c, 20*time.Millisecond)}
	switchover := poolEvent{name: "planned switchover", fault: drill.Switchover, rounds: *recoverySwitchovers,
		place: func(_, _ *drill.Node) bool { return true }}
	kill := poolEvent{name: "master killed", fault: drill.KillMaster, rounds: *recoveryRounds,
		place: func(n, master *drill.Node) bool { return n != master }}
	storm := poolEvent{name: "master killed, all sessions reconnect", fault: drill.KillMaster, rounds: *recoveryRounds,
		place: func(n, master *drill.Node) bool { return n == master }, storm: true}

	table := "| event | idle sessions | write pause, median | maximum | all sessions usable after | sessions lost |\n" +
		"| --- | --- | --- | --- | --- | --- |\n"
	defer func() { fmt.Print("\n" + table + "\n") }()
	table += b.measure(switchover)
	table += b.measure(kill)
	pool, err := drill.OpenPool(fixture.Timeout(t, 10*time.Minute), c, sessions)
	fixture.NoError(t, err)
	b.pool = pool
	defer pool.Close()
	table += b.measure(switchover)
	table += b.measure(kill)
	table += b.measure(storm)
	fixture.VerifyWorkload(t, c, b.load)
}

// poolRound is the result of one fault.
type poolRound struct {
	pause  time.Duration // the longest pause of a writer whose node kept running
	usable time.Duration // from the fault to the end of the storm
	report drill.PoolReport
}

// measure repeats an event, and returns its row of the table.
func (b *poolBench) measure(e poolEvent) string {
	if e.rounds < 1 {
		return ""
	}
	var pauses, usable []time.Duration
	checked, lost := 0, 0
	for range e.rounds {
		r := b.round(e)
		b.t.Logf("%s: writes paused for %v; %d checks of idle sessions, %d lost", e.name, r.pause, r.report.Checked, len(r.report.Lost))
		if len(r.report.Damaged) > 0 {
			b.t.Errorf("%s: %d sessions have a wrong state, such as %v", e.name, len(r.report.Damaged), r.report.Damaged[0])
		}
		if len(r.report.Lost) > 0 && !e.storm {
			b.t.Errorf("%s: %d sessions were lost, such as %v", e.name, len(r.report.Lost), r.report.Lost[0])
		}
		pauses, usable = append(pauses, r.pause), append(usable, r.usable)
		checked += r.report.Checked
		lost += len(r.report.Lost)
	}
	slices.Sort(pauses)
	slices.Sort(usable)
	sessions, reconnected := 0, "-"
	if b.pool != nil {
		sessions = *recoverySessions
	}
	if e.storm {
		reconnected = fmt.Sprintf("%.2f s", usable[e.rounds/2].Seconds())
	}
	return fmt.Sprintf("| %s | %d | %.2f s | %.2f s | %s | %d of %d |\n",
		e.name, sessions, pauses[e.rounds/2].Seconds(), pauses[e.rounds-1].Seconds(), reconnected, lost, sessions*e.rounds)
}

func (b *poolBench) round(e poolEvent) (r poolRound) {
	t := b.t
	ctx := fixture.Timeout(t, 10*time.Minute)
	old := fixture.Master(t, b.c, ctx)
	b.place(ctx, e, old)
	var began time.Time
	fixture.NoError(t, b.load.AtFullSpeed(ctx, func() error {
		began = time.Now()
		return e.fault.Inject(ctx, b.c, old)
	}))
	if e.storm {
		fixture.NoError(t, b.pool.Storm(ctx, old.RW))
		r.usable = time.Since(began)
	}
	fixture.NoError(t, drill.Eventually(ctx, func() error { return b.c.MasterBesides(ctx, old) }))
	r.pause = b.longestPause(ctx, began)
	if b.pool != nil {
		r.report = b.pool.Check(ctx)
	}
	if e.fault.Repair != nil {
		fixture.NoError(t, e.fault.Repair(ctx, b.c, old))
	}
	fixture.NoError(t, b.c.WaitServing(ctx))
	b.longestPause(ctx, time.Now()) // the next round begins when all writers are back
	return r
}

// place moves the idle sessions to the nodes that the event selects.
func (b *poolBench) place(ctx context.Context, e poolEvent, master *drill.Node) {
	if b.pool == nil {
		return
	}
	var addrs []string
	for _, n := range b.c.Nodes {
		if e.place(n, master) {
			addrs = append(addrs, n.RW)
		}
	}
	fixture.NoError(b.t, b.pool.Spread(ctx, addrs...))
}

// longestPause waits until the writer of each running node has written after the aftermath, and
// returns the longest pause of any of them since the given time.
func (b *poolBench) longestPause(ctx context.Context, since time.Time) (longest time.Duration) {
	running := slices.DeleteFunc(slices.Clone(b.c.Nodes), func(n *drill.Node) bool { return !n.Running() })
	for _, delay := range []time.Duration{0, aftermath} {
		after := time.Now().Add(delay)
		for _, n := range running {
			fixture.NoError(b.t, b.load.WaitAckAt(ctx, n.ID, after))
		}
	}
	for _, n := range running {
		longest = max(longest, b.load.PauseAt(n.ID, since))
	}
	return longest
}
