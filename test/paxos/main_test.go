// Package paxos tests the consensus library as its users run it. It runs clusters of three and five
// processes of the kv sample in network namespaces. It kills, pauses and partitions the processes
// under load, and checks the clients' histories for linearizability.
package paxos

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
)

// program is the sample under test, built once.
var program string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	flag.Parse()
	if testing.Short() {
		return m.Run() // skip building the program, because no short test runs it
	}
	dir, err := os.MkdirTemp("", "phxkvbin")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "kv")
	build := exec.Command("go", "build", "-o", program, "github.com/phxsql/phxsql/samples/kv")
	build.Stdout, build.Stderr = os.Stdout, os.Stderr
	if err := build.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "build kv:", err)
		return 1
	}
	return m.Run()
}

// fault is a fault that can be injected into a cluster with a given leader, and then healed.
type fault struct {
	name   string
	inject func(c *cluster, lead *process)
	heal   func(c *cluster, lead *process)
	hold   time.Duration // the minimum time between injecting and healing the fault
	served time.Duration // how long the fault continues once writes are acknowledged again
	outage bool          // writes may stall until the fault is healed, so the test does not wait for one
}

// longerThanALease is how long a leader must be unreachable to be deposed.
const longerThanALease = 1500 * time.Millisecond

var (
	killLeader = fault{
		name:   "kill the leader",
		inject: func(_ *cluster, lead *process) { lead.kill() },
		heal:   func(_ *cluster, lead *process) { lead.start() },
	}
	killFollower = fault{
		name:   "kill a follower",
		inject: func(c *cluster, lead *process) { c.other(lead, 1).kill() },
		heal:   func(c *cluster, lead *process) { c.other(lead, 1).start() },
	}
	// This fault keeps a follower down until the other nodes have purged the log entries that it
	// lacks. The follower then needs a snapshot.
	killFollowerForLong = fault{
		name: "kill a follower for long", hold: 3 * time.Second,
		inject: killFollower.inject,
		heal:   killFollower.heal,
	}
	killAll = fault{
		name: "kill all", outage: true,
		inject: func(c *cluster, _ *process) {
			for _, p := range c.nodes {
				p.kill()
			}
		},
		heal: func(c *cluster, _ *process) {
			for _, p := range c.nodes {
				p.start()
			}
		},
	}
	pauseLeader = fault{
		name: "pause the leader", hold: longerThanALease,
		inject: func(_ *cluster, lead *process) { lead.signal(syscall.SIGSTOP) },
		heal:   func(_ *cluster, lead *process) { lead.signal(syscall.SIGCONT) },
	}
	// The pause lasts about one lease duration, so that responses are in flight when the leader's
	// lease expires.
	pauseLeaderForALease = fault{
		name: "pause the leader for about a lease", outage: true, hold: 900 * time.Millisecond,
		inject: func(_ *cluster, lead *process) { lead.signal(syscall.SIGSTOP) },
		heal:   func(_ *cluster, lead *process) { lead.signal(syscall.SIGCONT) },
	}
	isolateLeader = fault{
		name: "cut the leader off from its peers, not from its clients", hold: longerThanALease,
		inject: func(_ *cluster, lead *process) { lead.link(false) },
		heal:   func(_ *cluster, lead *process) { lead.link(true) },
	}
	killAndIsolate = fault{
		name: "kill the leader and cut a follower off", hold: longerThanALease,
		inject: func(c *cluster, lead *process) { lead.kill(); c.other(lead, 2).link(false) },
		heal:   func(c *cluster, lead *process) { c.other(lead, 2).link(true); lead.start() },
	}
	isolateTwo = fault{
		name: "cut the leader and a follower off", hold: longerThanALease,
		inject: func(c *cluster, lead *process) { lead.link(false); c.other(lead, 1).link(false) },
		heal:   func(c *cluster, lead *process) { lead.link(true); c.other(lead, 1).link(true) },
	}
	pauseAndKill = fault{
		name: "pause the leader and kill a follower", hold: longerThanALease,
		inject: func(c *cluster, lead *process) { lead.signal(syscall.SIGSTOP); c.other(lead, 3).kill() },
		heal:   func(c *cluster, lead *process) { c.other(lead, 3).start(); lead.signal(syscall.SIGCONT) },
	}
)

// shape sets the delay, bandwidth and packet loss of the node's link, in each direction.
func (p *process) shape(out, in netlab.Shape) {
	if err := p.c.lab.ShapeLink(p.id, out, in); err != nil {
		p.c.t.Error(err)
	}
}

func (c *cluster) shapeAll(s netlab.Shape) {
	for _, p := range c.nodes {
		p.shape(s, s)
	}
}

// shaped returns a fault that degrades the leader's link.
func shaped(name string, outage bool, out, in netlab.Shape) fault {
	return fault{
		name: name, outage: outage, hold: longerThanALease,
		inject: func(_ *cluster, lead *process) { lead.shape(out, in) },
		heal:   func(_ *cluster, lead *process) { lead.shape(netlab.Shape{}, netlab.Shape{}) },
	}
}

// shapedAll returns a fault that degrades all links.
func shapedAll(name string, outage bool, s netlab.Shape) fault {
	return fault{
		name: name, outage: outage, hold: longerThanALease,
		inject: func(c *cluster, _ *process) { c.shapeAll(s) },
		heal:   func(c *cluster, _ *process) { c.shapeAll(netlab.Shape{}) },
	}
}

func TestHistoriesOnBadLinksAreLinearizable(t *testing.T) {
	testenv.OnlyLong(t)
	slow, slower := netlab.Shape{Delay: 80 * time.Millisecond}, netlab.Shape{Delay: 1500 * time.Millisecond}
	checkUnderFaults(t, 3,
		shaped("the leader's link is slow", false, slow, slow),
		shaped("the leader has delayed outgoing messages", true, slower, netlab.Shape{}),
		shaped("the leader hears late", true, netlab.Shape{}, slower),
		shaped("the leader's link has low bandwidth", true, netlab.Shape{Rate: 32 << 10}, netlab.Shape{Rate: 32 << 10}),
		shapedAll("all links are slow", false, netlab.Shape{Delay: 40 * time.Millisecond}),
		shapedAll("all links lose packets", true, netlab.Shape{Loss: 0.15}),
	)
}

func TestHistoriesOfThreeProcessesAreLinearizable(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	checkUnderFaults(t, 3, killLeader, isolateLeader, pauseLeader, pauseLeaderForALease, killFollowerForLong, killAll)
}

func TestHistoriesOfFiveProcessesAreLinearizable(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	checkUnderFaults(t, 5, killAndIsolate, isolateTwo, pauseAndKill, killFollowerForLong)
}

// TestCheckerDetectsStaleReads runs reads that may return stale data, and expects the
// linearizability checker to reject the history. A checker that missed stale reads would make the
// other tests meaningless.
func TestCheckerDetectsStaleReads(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	long := isolateLeader
	long.served = longerThanALease // prolong the fault, so that the old leader's clients keep reading while other clients write
	c, l := runWithFaults(t, 3, "?stale", long)
	if result := porcupine.CheckOperationsTimeout(model, l.ops, time.Minute); result != porcupine.Illegal {
		t.Fatalf("%d operations with stale reads give the result %v, want %v; the nodes' files are in %s", len(l.ops), result, porcupine.Illegal, c.dir)
	}
}

func checkUnderFaults(t *testing.T, nodes int, faults ...fault) {
	c, l := runWithFaults(t, nodes, "", faults...)
	c.checkLinearizable(l)
}

// runWithFaults injects the faults into a new cluster one after the other, under load.
func runWithFaults(t *testing.T, nodes int, query string, faults ...fault) (*cluster, *load) {
	c := newCluster(t, nodes)
	c.leader()
	l := startLoad(c, query)
	c.awaitAck(l, "in the beginning")
	for _, f := range faults {
		lead := c.leader()
		f.inject(c, lead)
		hold := time.After(f.hold)
		begun := time.Now()
		if !f.outage {
			c.awaitAck(l, f.name)
		}
		served := time.Since(begun)
		<-hold
		time.Sleep(f.served)
		f.heal(c, lead)
		healed := time.Now()
		c.awaitAck(l, f.name+", healed")
		c.awaitCaughtUp()
		t.Logf("%s: served after %v, caught up %v after healing", f.name, served.Round(time.Millisecond), time.Since(healed).Round(time.Millisecond))
		for _, p := range c.nodes {
			if s, err := p.status(); err == nil && s.Restored > 0 {
				t.Logf("%s: node %d has restored %d snapshots", f.name, p.id, s.Restored)
			}
		}
	}
	l.stop()
	return c, l
}

// awaitAck waits until a write that starts after this call is acknowledged.
func (c *cluster) awaitAck(l *load, when string) {
	c.t.Helper()
	since := l.now()
	testenv.EventuallyNil(c.t, "change acknowledged: "+when, func() error {
		if !l.ackedSince(since) {
			return fmt.Errorf("none since %v", time.Duration(since))
		}
		return nil
	})
}

func (c *cluster) checkLinearizable(l *load) {
	c.t.Helper()
	begun, lasted := time.Now(), time.Duration(l.now())
	result, info := porcupine.CheckOperationsVerbose(model, l.ops, time.Minute)
	c.t.Logf("%d operations, %d of unknown outcome, in %v; checked in %v: %v",
		len(l.ops), l.unknown, lasted.Round(time.Second), time.Since(begun).Round(time.Millisecond), result)
	if result == porcupine.Ok {
		return
	}
	picture := filepath.Join(c.dir, "history.html")
	if err := porcupine.VisualizePath(model, info, picture); err != nil {
		c.t.Error(err)
	}
	c.t.Fatalf("the history is not known to be linearizable (%v), see %s", result, picture)
}
