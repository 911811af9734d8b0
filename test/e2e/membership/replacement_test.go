package membership

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// pauseLimit is the longest acceptable pause in writes. It is far longer than a failover takes on
// an otherwise idle machine.
const pauseLimit = time.Minute

// roamingWriters are clients that write through the read-write ports of whichever nodes are
// currently members. They cannot use a fixed port, because every node is eventually replaced.
type roamingWriters struct {
	t    *testing.T
	c    *drill.Cluster
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu    sync.Mutex
	addrs []string
	acked []int64
	last  time.Time
	pause time.Duration // the longest time without an acknowledged write since the last call of mark
	worst time.Duration // the longest pause over all phases
	errs  map[string]int
}

func startRoamingWriters(t *testing.T, c *drill.Cluster) *roamingWriters {
	t.Helper()
	if err := c.Exec(fixture.Timeout(t, time.Minute), "CREATE DATABASE roaming", "CREATE TABLE roaming.t (id BIGINT PRIMARY KEY, v VARCHAR(100))"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	n := &roamingWriters{t: t, c: c, stop: cancel, errs: map[string]int{}, last: time.Now()}
	n.refreshAddresses()
	for k := range int64(4) {
		n.wg.Go(func() { n.write(ctx, k) })
	}
	t.Cleanup(func() { cancel(); n.wg.Wait() })
	return n
}

// refreshAddresses reloads the addresses of the current nodes.
func (n *roamingWriters) refreshAddresses() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addrs = nil
	for _, o := range n.c.Nodes {
		n.addrs = append(n.addrs, o.RW)
	}
}

func (n *roamingWriters) write(ctx context.Context, k int64) {
	for try := int(k); ctx.Err() == nil; try++ {
		n.mu.Lock()
		addr := n.addrs[try%len(n.addrs)]
		n.mu.Unlock()
		if err := n.writeVia(ctx, addr, k); err != nil && ctx.Err() == nil {
			n.mu.Lock()
			n.errs[err.Error()]++
			n.mu.Unlock()
			select {
			case <-ctx.Done():
			case <-time.After(10 * time.Millisecond):
			}
		}
	}
}

// writeVia writes through one node. It stops at the first failed write, or after 200 writes.
func (n *roamingWriters) writeVia(ctx context.Context, addr string, k int64) error {
	db, err := n.c.Open(addr, "roaming")
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	for range 200 {
		id := time.Now().UnixNano()/4*4 + k
		one, cancel := context.WithTimeout(ctx, 20*time.Second)
		_, err := db.ExecContext(one, "INSERT INTO t VALUES (?, REPEAT('x', 80))", id)
		cancel()
		if err != nil {
			return err
		}
		n.mu.Lock()
		n.acked = append(n.acked, id)
		now := time.Now()
		n.pause, n.last = max(n.pause, now.Sub(n.last)), now
		n.mu.Unlock()
	}
	return nil
}

// mark ends a phase of the test. It waits until a write is acknowledged, and logs the phase's
// longest pause between acknowledged writes.
func (n *roamingWriters) mark(what string) {
	n.t.Helper()
	began := time.Now()
	err := drill.Eventually(fixture.Timeout(n.t, time.Minute), func() error {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.last.Before(began) {
			return fmt.Errorf("nothing is acknowledged: %v", n.errs)
		}
		return nil
	})
	if err != nil {
		n.t.Fatalf("%s: %v", what, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.t.Logf("%s: %v without an acknowledgement at most, %d writes so far", what, n.pause.Round(time.Millisecond), len(n.acked))
	if n.pause > pauseLimit {
		n.t.Errorf("%s: %v without an acknowledgement", what, n.pause)
	}
	n.worst = max(n.worst, n.pause)
	n.pause, n.errs = 0, map[string]int{}
}

// verify checks that every node has all acknowledged rows.
func (n *roamingWriters) verify() {
	n.t.Helper()
	n.stop()
	n.wg.Wait()
	n.t.Logf("the longest time without an acknowledgement was %v; %d writes", n.worst.Round(time.Millisecond), len(n.acked))
	ctx := fixture.Timeout(n.t, 2*time.Minute)
	if err := n.c.WaitHealthy(ctx); err != nil {
		n.t.Fatal(err)
	}
	for _, o := range n.c.Nodes {
		have := map[string]bool{}
		for _, id := range fixture.Column(n.t, ctx, n.c, o, "SELECT id FROM roaming.t", 0) {
			have[id] = true
		}
		lost := slices.DeleteFunc(slices.Clone(n.acked), func(id int64) bool { return have[fmt.Sprint(id)] })
		if len(lost) > 0 {
			n.t.Errorf("node %d lacks %d of %d acknowledged rows: %v", o.ID, len(lost), len(n.acked), lost[:min(5, len(lost))])
		}
	}
	if err := n.c.Compare(ctx); err != nil {
		n.t.Error(err)
	}
}

// joinWithFault adds a node, and injects an optional fault during the join.
func joinWithFault(t *testing.T, c *drill.Cluster, id int, want string, fault func(n *drill.Node), args ...string) *drill.Node {
	t.Helper()
	n := fixture.StartJoin(t, c, id, args...)
	if fault != nil {
		fault(n)
	}
	fixture.AwaitMembers(t, c, want)
	return n
}

func voters(ids ...int) string {
	var list []string
	for _, id := range ids {
		list = append(list, fmt.Sprintf("%d voter", id))
	}
	return strings.Join(list, ", ")
}

// killAndRestart kills a node and starts it again.
func killAndRestart(t *testing.T, n *drill.Node) {
	t.Helper()
	if err := n.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
}

// expectRemoved waits until a node reports that it was removed.
func expectRemoved(t *testing.T, n *drill.Node) {
	t.Helper()
	err := drill.Eventually(fixture.Timeout(t, time.Minute), func() error {
		m, err := n.Self(context.Background())
		if err == nil && m.State != api.StateRemoved {
			err = fmt.Errorf("node %d was removed and is %s: %+v", n.ID, m.State, m.Problems)
		}
		return err
	})
	if err != nil {
		t.Errorf("%v\n%s", err, n.LogTail())
	}
}

// lifecycle is a cluster that goes through a series of membership changes.
type lifecycle struct {
	t   *testing.T
	c   *drill.Cluster
	w   *roamingWriters
	ctx context.Context
	ids []int // the member IDs, in ascending order
}

func (l *lifecycle) leader() *drill.Node {
	l.t.Helper()
	m, err := l.c.Master(l.ctx)
	if err != nil {
		l.t.Fatal(err)
	}
	return m
}

// awaitJoining waits until a node is a learner or is cloning.
func (l *lifecycle) awaitJoining(n *drill.Node) {
	l.t.Helper()
	err := drill.Eventually(fixture.Timeout(l.t, time.Minute), func() error {
		m, err := n.Self(l.ctx)
		if err == nil && m.Rebuild == nil && m.Role != "learner" {
			err = fmt.Errorf("node %d is %s: %+v", n.ID, m.State, m.Problems)
		}
		return err
	})
	if err != nil {
		l.t.Fatalf("%v\n%s", err, n.LogTail())
	}
}

func (l *lifecycle) killJoiner(n *drill.Node) {
	l.awaitJoining(n)
	killAndRestart(l.t, n)
}

func (l *lifecycle) killDonor(n *drill.Node) { killAndRestart(l.t, awaitDonor(l.t, l.c, n)) }

func (l *lifecycle) killLeader(n *drill.Node) {
	l.awaitJoining(n)
	killAndRestart(l.t, l.leader())
}

func (l *lifecycle) killDonorsServer(n *drill.Node) {
	if err := awaitDonor(l.t, l.c, n).KillServer(); err != nil {
		l.t.Fatal(err)
	}
}

// grow adds members, and injects a fault during each join.
func (l *lifecycle) grow(faults map[string]func(*drill.Node), order ...string) {
	l.t.Helper()
	for _, what := range order {
		id := l.ids[len(l.ids)-1] + 1
		l.ids = append(l.ids, id)
		joinWithFault(l.t, l.c, id, voters(l.ids...), faults[what])
		l.w.refreshAddresses()
		fixture.AwaitServing(l.t, l.c)
		l.w.mark(fmt.Sprintf("%d joins, killed: %s", id, what))
	}
}

// replace replaces the oldest member with a new node. If dead is set, the old member is killed
// first.
func (l *lifecycle) replace(id int, dead bool, fault func(*drill.Node)) {
	l.t.Helper()
	old := l.c.Nodes[0]
	if dead {
		if err := old.KillAll(); err != nil {
			l.t.Fatal(err)
		}
	}
	l.ids = append(slices.DeleteFunc(l.ids, func(i int) bool { return i == old.ID }), id)
	joinWithFault(l.t, l.c, id, voters(l.ids...), fault, "--replace", fmt.Sprint(old.ID))
	if dead { // the old member restarts and learns of its removal
		if err := old.Start(); err != nil {
			l.t.Fatal(err)
		}
	}
	l.decommission(old, fmt.Sprintf("%d replaced by %d", old.ID, id))
}

// decommission waits until a node reports that it was removed, and deletes its files.
func (l *lifecycle) decommission(old *drill.Node, what string) {
	l.t.Helper()
	expectRemoved(l.t, old)
	if err := l.c.Forget(old); err != nil {
		l.t.Fatal(err)
	}
	if err := os.RemoveAll(old.Dir()); err != nil {
		l.t.Fatal(err)
	}
	l.w.refreshAddresses()
	fixture.AwaitMembers(l.t, l.c, voters(l.ids...))
	fixture.AwaitServing(l.t, l.c)
	l.w.mark(what)
}

// shrink removes members, including the master, until the given number remain.
func (l *lifecycle) shrink(left int) {
	l.t.Helper()
	for len(l.ids) > left {
		old := l.c.Nodes[len(l.c.Nodes)-1]
		if len(l.ids)%2 == 0 {
			old = l.leader()
		}
		if out, err := l.c.Run(l.ctx, "member", "remove", fmt.Sprint(old.ID)); err != nil {
			l.t.Fatal(out, err)
		}
		l.ids = slices.DeleteFunc(l.ids, func(i int) bool { return i == old.ID })
		l.decommission(old, fmt.Sprintf("%d removed", old.ID))
	}
}

// TestClusterSurvivesResizingAndReplacementOfMembers grows a cluster from one node to five,
// replaces each member, and shrinks it to one again. During the joins it kills the joining node,
// the donor and the leader.
func TestClusterSurvivesResizingAndReplacementOfMembers(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: slowCopy})
	l := &lifecycle{t: t, c: c, w: startRoamingWriters(t, c), ctx: fixture.Timeout(t, 40*time.Minute), ids: []int{1}}
	fixture.FillAndPurgeLog(t, c, 8)
	killAndRestart(t, c.Nodes[0]) // clear the in-memory log cache; the log on disk is purged, so new nodes must then clone
	l.w.mark("1")
	l.grow(map[string]func(*drill.Node){
		"itself": l.killJoiner, "donor": l.killDonor, "leader": l.killLeader, "donor's server": l.killDonorsServer,
	}, "itself", "donor", "leader", "donor's server")
	l.replace(6, false, nil)
	l.replace(7, true, l.killJoiner)
	l.replace(8, false, l.killLeader)
	l.replace(9, false, l.killDonor)
	l.replace(10, false, nil)
	l.shrink(1)
	l.w.verify()
}

// TestClusterShrinksAfterAllMembersAreReplaced replaces each of three members, and then shrinks the
// cluster to one.
func TestClusterShrinksAfterAllMembersAreReplaced(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Nodes: 3, Extra: slowCopy})
	l := &lifecycle{t: t, c: c, w: startRoamingWriters(t, c), ctx: fixture.Timeout(t, 20*time.Minute), ids: []int{1, 2, 3}}
	fixture.FillAndPurgeLog(t, c, 8)
	for _, n := range c.Nodes { // the restart clears the log entries that the nodes cache in memory
		killAndRestart(t, n)
		fixture.AwaitServing(t, c)
	}
	l.replace(4, true, l.killJoiner)
	l.replace(5, false, l.killLeader)
	l.replace(6, false, nil)
	l.shrink(1)
	l.w.verify()
}
