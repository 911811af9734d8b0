package rejoin

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	rejoinState = flag.String("rejoin-state", "", "results file from which TestRejoinMatrix resumes; without it the test is skipped")
	rejoinLimit = flag.Duration("rejoin-limit", 2*time.Hour, "no cell of TestRejoinMatrix begins after this time")
)

// The roles of the node that fails.
const (
	asMaster   = "master"
	asFollower = "follower"
)

// cell is one case of the test matrix: a combination of node role, in-flight work and failure mode.
type cell struct {
	role    string
	work    inFlightWork
	failure failureMode
}

func (x cell) String() string { return x.role + ", " + x.work.name + ", " + x.failure.name }

// outcome is the result of a cell. Times are in seconds.
type outcome struct {
	Back   float64 `json:"back"`   // time until all nodes were healthy again
	Copied bool    `json:"copied"` // the node cloned another member
	Tries  int     `json:"tries"`  // number of attempts needed to have all work in flight at the time of the failure
	Load   string  `json:"load"`   // the machine's one-minute load average
}

// TestNodesRejoin makes a node fail while client work is in flight. The node must rejoin without a
// clone, and must end up with the same data as the other members. The test covers three
// combinations of role, work and failure; TestRejoinMatrix covers all of them.
func TestNodesRejoin(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	s := fixture.Share(t, drill.Options{Namespaces: true, Disks: true})
	for _, x := range []cell{
		{asMaster, manyGroups, powerLoss},
		{asMaster, tableDDL, killBoth},
		{asFollower, xaWork, partitioned},
	} {
		s.Run(x.String(), func(t *testing.T, c *drill.Cluster) {
			o := rejoin(t, c, x, 0)
			t.Logf("healthy after %.2f s; in flight at try %d", o.Back, o.Tries)
			if o.Copied {
				t.Error("the node cloned another member although the log is complete")
			}
		})
	}
}

// TestRejoinMatrix tests the recovery of a node for every combination of role, in-flight work and
// failure, and prints the recovery times. It uses one cluster for each value of
// engine.strict_flush.
func TestRejoinMatrix(t *testing.T) {
	if *rejoinState == "" {
		testenv.RunBy(t, "rejoin-matrix")
	}
	m := openMatrix(t, *rejoinState)
	end := time.Now().Add(*rejoinLimit)
	for _, flush := range flushes {
		t.Run(flush.name, func(t *testing.T) {
			if m.left(flush) == 0 {
				return
			}
			c := fixture.Start(t, drill.Options{Namespaces: true, Disks: true, Extra: flush.config})
			for i, x := range allCells() {
				if _, done := m.get(flush, x); done {
					continue
				}
				if time.Now().After(end) {
					t.Fatalf("time limit reached with %d cells left; run the test again to resume", m.left(flush))
				}
				t.Run(x.String(), func(t *testing.T) {
					o := rejoin(t, c, x, i)
					if t.Failed() {
						return
					}
					m.put(t, flush, x, o)
					t.Logf("healthy after %.2f s, copied %v, try %d; %d cells left", o.Back, o.Copied, o.Tries, m.left(flush))
				})
				if t.Failed() {
					return
				}
			}
		})
		if t.Failed() {
			return
		}
	}
	fmt.Print(m.report())
}

// cellLimit is the timeout of one cell, with a margin for a busy machine.
const cellLimit = 6 * time.Minute

// rejoin makes a node fail and recover, and verifies the resulting data. The last argument is a
// number that makes the cell's schema names unique.
func rejoin(t *testing.T, c *drill.Cluster, x cell, number int) outcome {
	ctx := fixture.Timeout(t, cellLimit)
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	a := &attempt{t: t, ctx: ctx, c: c, cell: x}
	var w *drill.Workload
	if x.work.load {
		w = fixture.Load(t, c)
	}
	for a.tries = 1; ; a.tries++ {
		a.schema = fmt.Sprintf("rejoin%d_%d", number, a.tries)
		if a.begin() {
			break
		}
		// Some statements were not waiting in their commit, so the failure was not injected. Try
		// again. The abandoned attempt leaves the data unchanged: the node was partitioned, so it
		// has replicated none of the statements.
		a.abandon()
	}
	began := a.revive()
	if err := c.WaitServing(ctx); err != nil {
		t.Fatal(err)
	}
	if w != nil {
		if err := w.WaitAck(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		w.Stop()
	}
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	o := outcome{Back: time.Since(began).Seconds(), Tries: a.tries, Load: machineLoad()}
	o.Copied = a.cloned()
	a.verify()
	if w != nil {
		if err := w.Verify(ctx); err != nil {
			t.Error(err)
		}
	}
	a.clean()
	return o
}

// attempt is one failure and recovery of a node.
type attempt struct {
	t      *testing.T
	ctx    context.Context
	c      *drill.Cluster
	cell   cell
	schema string
	tries  int

	node    *drill.Node // the node that fails
	master  *drill.Node // the master before the failure
	before  string      // the data of all nodes before the failure
	died    time.Time
	logEnd  int64         // the size of the node's log file before the failure
	ended   chan struct{} // closed when all sessions have ended
	results []error       // the result of each session
	seen    []string      // the last observed states of the sessions
	close   func()
}

// begin starts the cell's work and injects the failure. It returns false if some of the work was
// not in flight at the time of the failure.
func (a *attempt) begin() bool {
	t, ctx := a.t, a.ctx
	t.Helper()
	master, err := a.c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	a.master, a.node = master, master
	if a.cell.role == asFollower {
		a.node = a.c.Nodes[master.ID%len(a.c.Nodes)]
	}
	if st, err := os.Stat(a.node.Log()); err == nil {
		a.logEnd = st.Size()
	}
	if setup := a.cell.work.setup; setup != nil {
		if err := a.c.Exec(ctx, setup(a.schema)...); err != nil {
			t.Fatal(err)
		}
	}
	if !a.cell.work.load {
		if err := a.c.WaitHealthy(ctx); err != nil {
			t.Fatal(err)
		}
		a.before = describeData(a.t, a.ctx, a.c, a.node)
	}
	return a.launch()
}

// unreplicated reports whether the in-flight work exists only on the failing node.
func (a *attempt) unreplicated() bool {
	return a.cell.role == asMaster && a.cell.work.sessions != nil && !a.cell.work.chosen
}

// launch sends the last statement of every session, and injects the failure while those statements
// are in flight.
func (a *attempt) launch() bool {
	t, ctx := a.t, a.ctx
	t.Helper()
	fl := a.cell.work
	sessions := []session(nil)
	if fl.sessions != nil {
		sessions = fl.sessions(a.schema)
	}
	if fl.oneWaits && a.cell.role == asMaster {
		i := variantFor(a.schema, len(sessions))
		sessions = sessions[i : i+1]
	}
	conns, close := a.connect(sessions)
	a.close = close
	alone := a.unreplicated()
	from, err := a.master.Self(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if alone || a.cell.failure.isolates {
		if err := a.node.Isolate(); err != nil {
			t.Fatal(err)
		}
	}
	a.run(sessions, conns)
	all := true
	switch {
	case alone:
		all = a.awaitPendingCommits(sessions)
	case len(sessions) > 0:
		a.awaitChosen(from.Log.Chosen, fl.after)
	}
	if !all && a.tries < fixture.MaxAttempts {
		return false
	}
	if !all {
		t.Fatalf("the work was not all in flight in any of %d attempts; last session states:\n%s", a.tries, strings.Join(a.seen, "\n"))
	}
	a.died = time.Now()
	if err := a.cell.failure.inject(ctx, a.c, a.node); err != nil {
		t.Fatal(err)
	}
	return true
}

// awaitChosen waits until the cluster has chosen the given number of log entries (at least one)
// after the log position from. It returns early if all sessions have ended.
func (a *attempt) awaitChosen(from, more paxos.Instance) {
	a.t.Helper()
	err := drill.Eventually(a.ctx, func() error {
		select {
		case <-a.ended:
			return nil
		default:
		}
		now, err := a.master.Self(a.ctx)
		if err == nil && now.Log.Chosen < from+max(1, more) {
			err = errors.New("nothing of it is chosen")
		}
		return err
	})
	if err != nil {
		a.t.Fatal(err)
	}
}

// abandon cleans up after a failed attempt, in which some statements were not in flight at the
// intended moment. It heals the partition, and waits until the cluster is healthy.
func (a *attempt) abandon() {
	a.t.Helper()
	if err := a.node.Rejoin(); err != nil {
		a.t.Fatal(err)
	}
	<-a.ended
	a.close()
	if err := a.c.WaitHealthy(a.ctx); err != nil {
		a.t.Fatal(err)
	}
	a.clean()
}

// revive waits until the other nodes serve clients, and then brings the node back. It returns the
// time at which recovery began.
func (a *attempt) revive() time.Time {
	t, ctx := a.t, a.ctx
	t.Helper()
	began := a.died
	switch {
	case a.unreplicated() || (a.cell.role == asMaster && !a.cell.failure.returns):
		// Heal the partition only after another node has become the master. Otherwise the
		// unreplicated work could still reach the other nodes: the kernel buffers the data that the
		// dead process sent, and delivers it once the partition is healed.
		if err := drill.Eventually(ctx, func() error { return a.c.MasterBesides(ctx, a.node) }); err != nil {
			t.Fatal(err)
		}
		began = time.Now()
	case a.cell.role == asFollower && !a.cell.failure.returns:
		<-a.ended // the sessions finish, because the other two nodes form a quorum
		began = time.Now()
	}
	if err := errors.Join(a.node.Rejoin(), a.cell.failure.revive(ctx, a.node)); err != nil {
		t.Fatal(err)
	}
	<-a.ended
	a.close()
	return began
}

// verify checks the data of all nodes against the expected state.
func (a *attempt) verify() {
	t, ctx := a.t, a.ctx
	t.Helper()
	if err := a.c.Compare(ctx); err != nil {
		t.Error(err)
	}
	fl := a.cell.work
	for i, err := range a.results {
		if a.unreplicated() && err == nil {
			t.Errorf("session %d was acknowledged although no other node had its transaction", i)
		}
		if a.cell.role == asFollower && err != nil {
			t.Errorf("session %d: %v", i, err)
		}
	}
	if a.before != "" && (a.unreplicated() || fl.sessions == nil) {
		if after := describeData(a.t, a.ctx, a.c, a.node); after != a.before {
			t.Errorf("node %d has changed:\n%s", a.node.ID, drill.Difference(a.before, after))
		}
	}
	if fl.prepared != nil {
		want := fl.prepared(a.cell.role == asFollower)
		fixture.CheckEqualWithPrepared(t, ctx, a.c, len(want))
		if got := fixture.Column(t, ctx, a.c, a.node, "XA RECOVER", 3); strings.Join(sorted(got), " ") != strings.Join(want, " ") {
			t.Errorf("the prepared transactions are %v, want %v", got, want)
		}
	}
	if fl.verify != nil {
		fl.verify(a)
	}
}

// clean drops the objects that the cell has created.
func (a *attempt) clean() {
	a.t.Helper()
	if a.cell.work.clean == nil || a.t.Failed() {
		return
	}
	var list []string
	if a.cell.work.prepared != nil {
		for _, id := range fixture.Column(a.t, a.ctx, a.c, a.c.Nodes[0], "XA RECOVER", 3) {
			list = append(list, "XA ROLLBACK '"+id+"'")
		}
	}
	if err := a.c.Exec(a.ctx, append(list, a.cell.work.clean(a.schema)...)...); err != nil {
		a.t.Fatal(err)
	}
}

// cloned reports whether the node has cloned another member.
func (a *attempt) cloned() bool {
	a.t.Helper()
	return clonedSince(a.t, a.node, a.logEnd)
}

// clonedSince reports whether a node's log records the start of a clone after the given offset.
func clonedSince(t *testing.T, n *drill.Node, offset int64) bool {
	t.Helper()
	b, err := os.ReadFile(n.Log())
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(b[min(offset, int64(len(b))):]), "clone started")
}
