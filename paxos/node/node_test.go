package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/paxos"
)

// recorder is a state machine that records every value.
type recorder struct {
	mu     sync.Mutex
	at     paxos.Instance
	values []uint64
	saved  int // number of checkpoints taken
}

func (t *recorder) Applied() paxos.Instance { return t.at }

func (t *recorder) Apply(i paxos.Instance, value []byte) any {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i <= t.at {
		panic("applied backwards")
	}
	t.at = i
	t.values = append(t.values, binary.LittleEndian.Uint64(value))
	return len(t.values)
}

func (t *recorder) Checkpoint() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.saved++
	return nil
}

func (t *recorder) snapshot() []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.values)
}

// cluster is a cluster whose nodes can be stopped and started again.
type cluster struct {
	t         *testing.T
	dir       string
	members   []paxos.Member
	nodes     map[paxos.NodeID]*Node
	recorders map[paxos.NodeID][]*recorder
	groups    int
	every     uint64
	retain    uint64
	keep      int
	lease     time.Duration
	segment   int64
	witness   paxos.NodeID                               // the member that is a witness, or 0
	never     []paxos.NodeID                             // the members that have Group.Never
	machine   func(paxos.NodeID, *recorder) StateMachine // builds each node's state machine; if nil, the recorder is the state machine
}

func listen(t *testing.T, addr string) net.Listener {
	t.Helper()
	deadline := time.Now().Add(60 * time.Second)
	for {
		l, err := net.Listen("tcp", addr)
		if err == nil {
			return l
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func newCluster(t *testing.T, edit func(*cluster)) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), nodes: map[paxos.NodeID]*Node{}, recorders: map[paxos.NodeID][]*recorder{},
		groups: 1, segment: 1 << 20, lease: time.Second}
	if edit != nil {
		edit(c)
	}
	var ls []net.Listener
	for id := paxos.NodeID(1); id <= 3; id++ {
		l := listen(t, netlab.Loopback()+":0")
		ls = append(ls, l)
		c.members = append(c.members, paxos.Member{ID: id, Role: paxos.Voter, Addr: l.Addr().String()})
	}
	if c.witness != 0 {
		c.members[c.witness-1].Role = paxos.Witness
	}
	for i, m := range c.members {
		c.start(m.ID, ls[i])
	}
	t.Cleanup(func() {
		for id := range c.nodes {
			c.stop(id)
		}
	})
	return c
}

func (c *cluster) options(id paxos.NodeID, l net.Listener) Options {
	o := Options{
		Dir: filepath.Join(c.dir, fmt.Sprint(id)), ID: id, Cluster: "test", Listener: l, Members: c.members, Insecure: true,
		Lease: c.lease, Heartbeat: 50 * time.Millisecond, SegmentSize: c.segment, keep: c.keep,
	}
	c.recorders[id] = nil
	for g := range c.groups {
		m := &recorder{}
		c.recorders[id] = append(c.recorders[id], m)
		o.Groups = append(o.Groups, Group{ID: paxos.Group(g), Machine: m, CheckpointEvery: c.every, Retain: c.retain})
		o.Groups[g].Never = slices.Contains(c.never, id)
		if c.machine != nil {
			o.Groups[g].Machine = c.machine(id, m)
		}
	}
	return o
}

func (c *cluster) start(id paxos.NodeID, l net.Listener) *Node {
	c.t.Helper()
	n, err := Open(c.options(id, l))
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes[id] = n
	return n
}

func (c *cluster) restart(id paxos.NodeID) *Node {
	return c.start(id, listen(c.t, c.members[id-1].Addr))
}

func (c *cluster) stop(id paxos.NodeID) {
	if err := c.nodes[id].Close(); err != nil {
		c.t.Errorf("close node %d: %v", id, err)
	}
	delete(c.nodes, id)
}

// testTimeout bounds every wait in these tests, and allows for a busy machine.
const testTimeout = 3 * time.Minute

// longLease is a lease duration that outlasts scheduling delays on a busy machine. It suits tests
// that never have to wait for a lease to expire.
const longLease = 30 * time.Second

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// leader waits for a node that leads a group under a lease.
func (c *cluster) leader(g paxos.Group) *Node {
	c.t.Helper()
	testenv.Eventually(c.t, "a leader", func() bool { return c.leading(g) != nil })
	return c.leading(g)
}

func (c *cluster) leading(g paxos.Group) *Node {
	for _, n := range c.nodes {
		if n.LeaseValid(g) {
			return n
		}
	}
	return nil
}

// propose proposes the given number of values, one after the other, and waits until each is chosen.
// It returns the instance of the last value, or a later instance.
func (c *cluster) propose(g paxos.Group, from, count uint64) paxos.Instance {
	c.t.Helper()
	var last paxos.Instance
	for v := from; v < from+count; v++ {
		last = c.proposeOne(g, v)
	}
	return last
}

// proposeOne gets a value chosen exactly once, even if the leader changes on a busy machine.
func (c *cluster) proposeOne(g paxos.Group, v uint64) paxos.Instance {
	c.t.Helper()
	for {
		i, _, err := c.leader(g).Propose(testContext(c.t), g, binary.LittleEndian.AppendUint64(nil, v))
		switch {
		case err == nil:
			return i
		case errors.Is(err, ErrUnknown): // once there is a leader, the test can look up whether the value was chosen
			n := c.leader(g)
			if err := n.ReadBarrier(testContext(c.t), g); err != nil {
				c.t.Fatal(err)
			}
			if got := c.recorders[n.opt.ID][g].snapshot(); len(got) > 0 && got[len(got)-1] == v {
				return n.groups[g].log.Chosen()
			}
		case !errors.Is(err, ErrNotLeader):
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) wantValues(g paxos.Group, through paxos.Instance, want []uint64) {
	c.t.Helper()
	for id, n := range c.nodes {
		if err := n.WaitApplied(testContext(c.t), g, through); err != nil {
			c.t.Fatalf("node %d: %v", id, err)
		}
		if got := c.recorders[id][g].snapshot(); !slices.Equal(got, want) {
			c.t.Fatalf("node %d group %d has %d values, want %d: %v", id, g, len(got), len(want), got)
		}
	}
}

func seq(from, count uint64) (out []uint64) {
	for v := from; v < from+count; v++ {
		out = append(out, v)
	}
	return out
}

func TestValuesAreAppliedOnAllNodesInOrder(t *testing.T) {
	t.Parallel()
	c := newCluster(t, func(c *cluster) { c.groups = 3 })
	for g := range paxos.Group(3) {
		c.wantValues(g, c.propose(g, uint64(g)*1000, 50), seq(uint64(g)*1000, 50))
	}
}

func TestProposeReturnsApplyResult(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c := newCluster(t, func(c *cluster) { c.lease = longLease })
	n := c.leader(0)
	var wg sync.WaitGroup
	var mu sync.Mutex
	results := map[any]paxos.Instance{}
	for v := range uint64(200) {
		wg.Go(func() {
			i, r, err := n.Propose(testContext(t), 0, binary.LittleEndian.AppendUint64(nil, v))
			if err != nil {
				t.Error(err)
			}
			mu.Lock()
			results[r] = i
			mu.Unlock()
		})
	}
	wg.Wait()
	for k := 1; k <= 200; k++ {
		if results[k] == 0 || (k > 1 && results[k] <= results[k-1]) {
			t.Fatalf("the %dth applied value was answered with instance %d, the one before with %d", k, results[k], results[k-1])
		}
	}
}

func TestInvalidProposalsReturnSpecificErrors(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c := newCluster(t, func(c *cluster) { c.lease = longLease })
	lead := c.leader(0)
	for _, n := range c.nodes {
		if n == lead {
			continue
		}
		if _, _, err := n.Propose(testContext(t), 0, make([]byte, 8)); !errors.Is(err, ErrNotLeader) {
			t.Fatalf("a follower answers %v", err)
		}
		testenv.Eventually(t, "hint to the leader", func() bool { return n.Leader(0) == lead.opt.ID })
		if err := n.Barrier(testContext(t), 0); !errors.Is(err, ErrNoLease) && !n.LeaseValid(0) {
			t.Fatalf("barrier on a follower: %v", err)
		}
	}
	if _, _, err := lead.Propose(testContext(t), 0, make([]byte, MaxValue+1)); !errors.Is(err, ErrTooLarge) {
		t.Fatalf("a value above the limit: %v", err)
	}
	if _, _, err := lead.Propose(testContext(t), 7, nil); !errors.Is(err, ErrNoGroup) {
		t.Fatalf("an unknown group: %v", err)
	}
	testenv.Eventually(t, "barrier on a leader", func() bool { // a lease may lapse on a busy machine
		lead := c.leading(0)
		return lead != nil && lead.Barrier(testContext(t), 0) == nil
	})
}

func TestValuesSurviveFullRestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.propose(0, 0, 40)
	for id := range paxos.NodeID(3) {
		c.stop(id + 1)
	}
	for id := range paxos.NodeID(3) {
		c.restart(id + 1)
	}
	c.wantValues(0, c.propose(0, 40, 10), seq(0, 50))
}

func TestLeadershipIsTransferred(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	from := c.leader(0)
	to := from.opt.ID%3 + 1
	testenv.Eventually(t, "transfer", func() bool {
		lead := c.leading(0)
		if lead != nil && lead.opt.ID != to {
			_ = lead.Transfer(0, to) // the transfer may fail, and the third node may lead instead
		}
		return c.nodes[to].LeaseValid(0)
	})
	if from.LeaseValid(0) {
		t.Fatal("two leases")
	}
	c.wantValues(0, c.propose(0, 0, 5), seq(0, 5))
}

func TestFailoverAfterLeaderStops(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.propose(0, 0, 20)
	old := c.leader(0).opt.ID
	c.stop(old)
	c.propose(0, 20, 20)
	c.restart(old)
	c.wantValues(0, c.propose(0, 40, 1), seq(0, 41))
}

func TestLogIsTrimmedOnlyUpToEntriesThatAllMembersHave(t *testing.T) {
	t.Parallel()
	c := newCluster(t, func(c *cluster) { c.every = 10 })
	next := uint64(0)
	testenv.Eventually(t, "trim", func() bool {
		c.propose(0, next, 10)
		next += 10
		for _, n := range c.nodes {
			if _, _, err := n.Read(0, 2); !errors.Is(err, ErrTrimmed) {
				return false
			}
		}
		return true
	})
	lead := c.leader(0)
	down := lead.opt.ID%3 + 1
	c.stop(down)
	st, err := lead.Status(testContext(t), 0)
	if err != nil {
		t.Fatal(err)
	}
	c.propose(0, next, 30)
	got, err := lead.Trim(0, st.Chosen+25)
	has := lead.durable.of(down, 0) // read this after Trim, because the stopped node's last announcement might have only just arrived
	if err != nil || got > has {
		t.Fatalf("trimmed through %d (%v), the stopped node has %d", got, err, has)
	}
	// Open must fail with ErrTrimmed if the state machine needs entries that were trimmed.
	if _, err := Open(c.options(down, listen(t, "127.0.0.1:0"))); !errors.Is(err, ErrTrimmed) {
		t.Fatalf("open with an empty state machine: %v", err)
	}
	o := c.options(down, listen(t, c.members[down-1].Addr))
	c.recorders[down][0].at = has
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	c.nodes[down] = n
	if err := n.WaitApplied(testContext(t), 0, c.propose(0, next+30, 1)); err != nil {
		t.Fatal(err)
	}
}

func TestNodeWithReplacedDiskIsRefused(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.propose(0, 0, 5)
	gone := c.leader(0).opt.ID%3 + 1
	c.stop(gone)
	if err := os.RemoveAll(filepath.Join(c.dir, fmt.Sprint(gone))); err != nil {
		t.Fatal(err)
	}
	n := c.restart(gone)
	testenv.Eventually(t, "refusal", func() bool {
		for _, p := range n.net.Status().Peers {
			if p.Reason == "wrong_log" {
				return true
			}
		}
		return false
	})
	if !n.Members(0).Blank() || n.Leader(0) != 0 {
		t.Fatal("it takes part although it has forgotten its promises")
	}
	c.propose(0, 5, 5)
}

func TestMembersAreAddedAndRemoved(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.propose(0, 0, 10)
	l := listen(t, "127.0.0.1:0")
	n := c.start(4, l)
	m := paxos.Member{ID: 4, Role: paxos.Learner, Addr: l.Addr().String()}
	c.must("add a learner", func(lead *Node) error { return lead.AddMember(testContext(t), 0, m) })
	if err := n.WaitApplied(testContext(t), 0, c.propose(0, 10, 1)); err != nil {
		t.Fatal(err)
	}
	m.Role, m.Log = paxos.Voter, n.LogIdentity()
	c.must("make it a voter", func(lead *Node) error { return lead.AddMember(testContext(t), 0, m) })
	gone := c.leader(0).opt.ID%3 + 1
	c.must("remove another", func(lead *Node) error { return lead.RemoveMember(testContext(t), 0, gone) })
	c.stop(gone)
	c.wantValues(0, c.propose(0, 11, 10), seq(0, 21))
}

func TestProposalsWithoutAMajorityHaveAnUnknownOutcome(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c := newCluster(t, nil)
	lead := c.leader(0)
	for id := range paxos.NodeID(3) {
		if id+1 != lead.opt.ID {
			c.stop(id + 1)
		}
	}
	_, _, err := lead.Propose(testContext(t), 0, make([]byte, 8))
	if !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrNotLeader) {
		t.Fatalf("without a majority: %v", err)
	}
	testenv.Eventually(t, "end of the lease", func() bool { return !lead.LeaseValid(0) })
}

// TestOpenReportsAllInvalidOptionsAtOnce checks that Open reports all invalid options in one error.
// The options include a lease that is too long to encode. Open must reject that lease before
// persisting it; otherwise the node could never be opened again.
func TestOpenReportsAllInvalidOptionsAtOnce(t *testing.T) {
	_, err := Open(Options{Groups: []Group{{ID: 1}, {ID: 1}}, Lease: 2 * paxos.MaxLease})
	if !errors.Is(err, ErrLease) {
		t.Fatalf("a lease above the limit: %v", err)
	}
	for _, want := range []string{"Dir", "ID", "Cluster", "Listen", "Insecure", "twice", "lease"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not name %s: %v", want, err)
		}
	}
}

// A witness cannot campaign, so it must not be the member that bootstraps the group.
func TestGroupFormsIfLowestIDIsWitness(t *testing.T) {
	newCluster(t, func(c *cluster) { c.witness = 1 }).propose(0, 1, 1)
}

// As an optimization, a waiting Propose call may be asked to apply its own value, instead of
// leaving that to the applier goroutine. The request must be sent before the applier can see the
// call. Otherwise the applier could complete the call first. Call structs are pooled, so the
// request would then reach an unrelated Propose call.
func TestApplyRequestPrecedesProposalResult(t *testing.T) {
	c := &call{done: make(chan outcome)} // unbuffered, so that advanced stops at the send
	g := &group{newlyChosen: []chosenCall{{1, c}}}
	var wg sync.WaitGroup
	wg.Go(func() { g.advanced(1) })
	testenv.Eventually(t, "the request to apply", func() bool { return c.state.Load() == applyRequested })
	if g.mu.TryLock() {
		t.Error("the applier can take the call before the request is sent")
		g.mu.Unlock()
	}
	<-c.done
	wg.Wait()
}

func TestGroupFormsIfVoterWithLowestIDIsNotAllowedToLead(t *testing.T) {
	t.Run("from the start", func(t *testing.T) {
		newCluster(t, func(c *cluster) { c.never = []paxos.NodeID{1} }).propose(0, 1, 1)
	})
	t.Run("another voter is allowed later", func(t *testing.T) {
		c := newCluster(t, func(c *cluster) { c.never = []paxos.NodeID{1, 2, 3} })
		if err := c.nodes[3].SetCandidacy(0, true, 0); err != nil {
			t.Fatal(err)
		}
		c.propose(0, 1, 1)
	})
}
