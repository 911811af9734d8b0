package host

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// network connects hosts within one process. A member that is cut off neither sends nor receives.
type network struct {
	mu    sync.Mutex
	hosts map[paxos.NodeID]*Host
	cut   map[paxos.NodeID]bool
	keep  int64         // Config.KeepBytes, 0 for the default
	lease time.Duration // 0 means longLease
	links sync.Map      // [2]paxos.NodeID -> *link

	clock func() paxos.Time // Options.Clock, nil for the default

	delayed map[paxos.NodeID][]paxos.Message // messages from SendLater by receiver, which wait for the next Send
}

// link delivers the messages from one member to another, in order. Like a real connection, it
// delivers them in its own goroutine.
type link struct {
	mu      sync.Mutex
	queue   []func()
	running bool
}

func (l *link) add(deliver func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, deliver)
	if !l.running {
		l.running = true
		go l.drain()
	}
}

func (l *link) drain() {
	for {
		l.mu.Lock()
		queue := l.queue
		l.queue, l.running = nil, len(queue) > 0
		l.mu.Unlock()
		if len(queue) == 0 {
			return
		}
		for _, deliver := range queue {
			deliver()
		}
	}
}

// longLease outlasts scheduling delays on a busy machine, so that a test's proposals are not lost
// in a leader change. shortLease is for tests that wait for leases to expire.
const longLease, shortLease = 30 * time.Second, 2 * time.Second

type port struct {
	net  *network
	from paxos.NodeID
}

func (p port) Send(to paxos.NodeID, group paxos.Group, msgs []paxos.Message) {
	p.net.mu.Lock()
	h := p.net.hosts[to]
	cut := p.net.cut[to] || p.net.cut[p.from]
	if held := p.net.delayed[to]; len(held) > 0 && held[0].From == p.from {
		msgs = append(held, msgs...)
		delete(p.net.delayed, to)
	}
	p.net.mu.Unlock()
	if h != nil && !cut {
		l, _ := p.net.links.LoadOrStore([2]paxos.NodeID{p.from, to}, &link{})
		l.(*link).add(func() { h.HandleMessages(p.from, group, msgs) })
	}
}

// SendLater only queues the messages, and starts no timer. The test decides when they are sent.
func (p port) SendLater(to paxos.NodeID, _ paxos.Group, msgs []paxos.Message) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.net.delayed[to] = append(p.net.delayed[to], msgs...)
}

type node struct {
	host  *Host
	log   *wal.Log
	group *Group
}

func voters(n int) paxos.Members {
	ms := paxos.Members{Cluster: "test"}
	for id := 1; id <= n; id++ {
		ms.List = append(ms.List, paxos.Member{ID: paxos.NodeID(id), Role: paxos.Voter})
	}
	return ms
}

func startNode(t testing.TB, net *network, id paxos.NodeID, fs vfs.FS, dir string, boot *paxos.Members) *node {
	t.Helper()
	opt := wal.Options{FS: fs, Dir: dir, SegmentSize: 16 << 20}
	if testing.Short() {
		opt.SegmentSize = 1 << 20 // preparing segments is slow under the race detector
	}
	l, err := wal.Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	if boot != nil {
		if err := bootstrap(l, id, *boot); err != nil {
			t.Fatal(err)
		}
	}
	h := New(Options{Log: l, Sender: port{net, id}, SendLater: port{net, id}.SendLater, Clock: net.clock, Logger: slog.New(slog.DiscardHandler)})
	cfg := paxos.Defaults(id, jitter(t, id))
	cfg.Lease = longLease
	cfg.Heartbeat = 100 * time.Millisecond
	cfg.Spread = 100 * time.Millisecond
	if net.lease > 0 {
		cfg.Lease = net.lease
	}
	if net.keep > 0 {
		cfg.KeepBytes = net.keep
	}
	g, err := h.Start(0, cfg)
	if err != nil {
		t.Fatal(err)
	}
	net.mu.Lock()
	net.hosts[id] = h
	net.mu.Unlock()
	g.SetCandidacy(true, 0)
	n := &node{h, l, g}
	t.Cleanup(n.close)
	return n
}

func (n *node) close() {
	n.host.Close()
	n.log.Close()
}

func newNetwork(lease time.Duration) *network {
	return &network{hosts: map[paxos.NodeID]*Host{}, cut: map[paxos.NodeID]bool{}, lease: lease, delayed: map[paxos.NodeID][]paxos.Message{}}
}

func startThree(t testing.TB, fs func(int) (vfs.FS, string)) (*network, []*node) {
	return startOn(t, newNetwork(longLease), fs)
}

func startOn(t testing.TB, net *network, fs func(int) (vfs.FS, string)) (*network, []*node) {
	ms := voters(3)
	var nodes []*node
	for id := 1; id <= 3; id++ {
		f, dir := fs(id)
		var boot *paxos.Members
		if id == 1 {
			boot = &ms
		}
		nodes = append(nodes, startNode(t, net, paxos.NodeID(id), f, dir, boot))
	}
	return net, nodes
}

func waitLeader(t testing.TB, nodes ...*node) *node {
	t.Helper()
	deadline := time.After(60 * time.Second)
	for {
		for _, n := range nodes {
			if v := n.group.Leader(); v.Ready && n.group.LeaseValid() {
				return n
			}
		}
		select {
		case <-nodes[0].group.Changed():
		case <-time.After(5 * time.Millisecond):
		case <-deadline:
			t.Fatal("no leader")
		}
	}
}

// propose proposes the given number of values, waits for the results, and returns how many were
// chosen.
func propose(t testing.TB, n *node, from, count int) int {
	t.Helper()
	var wg sync.WaitGroup
	var ok atomic.Int64
	for i := range count {
		wg.Add(1)
		err := n.group.Propose(binary.LittleEndian.AppendUint64(nil, uint64(from+i)), func(_ paxos.Instance, err error) {
			if err == nil {
				ok.Add(1)
			}
			wg.Done()
		})
		if err != nil {
			wg.Done()
		}
	}
	wg.Wait()
	return int(ok.Load())
}

// values returns the proposed values in a node's log, up to and including the given instance.
func values(t *testing.T, n *node, through paxos.Instance) []uint64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	if err := n.group.WaitChosen(ctx, through); err != nil {
		t.Fatalf("member does not reach instance %d: %v", through, err)
	}
	var out []uint64
	for i := n.group.First(); i <= through; i++ {
		e, err := n.group.Read(i)
		if err != nil {
			t.Fatal(err)
		}
		if e.Kind == paxos.Normal {
			out = append(out, binary.LittleEndian.Uint64(e.Data))
		}
	}
	return out
}

func onDisk(t testing.TB) func(int) (vfs.FS, string) {
	dir := t.TempDir()
	return func(id int) (vfs.FS, string) { return vfs.OS{}, fmt.Sprintf("%s/%d", dir, id) }
}

func TestProposalsAreChosenOnAllMembersInOrder(t *testing.T) {
	t.Parallel()
	_, nodes := startThree(t, onDisk(t))
	lead := waitLeader(t, nodes...)
	const count = 2000
	if got := propose(t, lead, 0, count); got != count {
		t.Fatalf("chosen %d of %d", got, count)
	}
	through := lead.group.Chosen()
	for k, n := range nodes {
		got := values(t, n, through)
		if len(got) != count {
			t.Fatalf("member %d has %d values, want %d", k+1, len(got), count)
		}
		for i, v := range got {
			if v != uint64(i) {
				t.Fatalf("member %d: value %d is %d", k+1, i, v)
			}
		}
	}
}

func TestOversizedValueIsRefused(t *testing.T) {
	t.Parallel()
	_, nodes := startThree(t, onDisk(t))
	lead := waitLeader(t, nodes...)
	if err := lead.group.propose(proposal{data: make([]byte, wal.MaxPayload-1)}, false); err == nil {
		t.Fatal("a value without room for its header was accepted")
	}
}

func TestFailoverAfterLeaderIsPartitioned(t *testing.T) {
	t.Parallel()
	net, nodes := startOn(t, newNetwork(shortLease), onDisk(t))
	old := waitLeader(t, nodes...)
	// Retry the proposal, because on a busy machine a short lease may expire unexpectedly.
	for propose(t, old, 0, 1) == 0 {
		old = waitLeader(t, nodes...)
	}
	var rest []*node
	for k, n := range nodes {
		if n == old {
			net.mu.Lock()
			net.cut[paxos.NodeID(k+1)] = true
			net.mu.Unlock()
			continue
		}
		rest = append(rest, n)
	}
	next := waitLeader(t, rest...)
	if old.group.LeaseValid() {
		t.Fatal("two members hold a lease")
	}
	for propose(t, next, 1000, 100) == 0 {
		next = waitLeader(t, rest...)
	}
	net.mu.Lock()
	clear(net.cut)
	net.mu.Unlock()
	through := next.group.Chosen()
	if got, want := values(t, old, through), values(t, next, through); !slices.Equal(got, want) || !slices.Contains(got, 0) {
		t.Fatalf("the old leader has %v, the new one %v", got, want)
	}
}

func TestLeadershipTransferDoesNotWaitForLeaseExpiry(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	_, nodes := startThree(t, onDisk(t))
	lead := waitLeader(t, nodes...)
	to := 0 // index of the transfer target
	if nodes[to] == lead {
		to = 1
	}
	start := time.Now()
	for lead != nodes[to] { // on a busy machine the third member may occasionally win instead
		if time.Since(start) > time.Minute {
			t.Fatal("the target did not become leader")
		}
		if err := lead.group.Transfer(paxos.NodeID(to + 1)); err != nil && !errors.Is(err, ErrNotLeader) {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the leader to step down", func() bool { return lead.group.Leader().Leader != lead.group.cfg.Self })
		lead = waitLeader(t, nodes...)
	}
	t.Logf("handed over in %v", time.Since(start))
}

// TestAcknowledgedValuesSurviveFullRestart stops and restarts all members. It also checks that an
// instance is readable by the time its proposer learns that it is chosen.
func TestAcknowledgedValuesSurviveFullRestart(t *testing.T) {
	t.Parallel()
	storage := onDisk(t)
	_, nodes := startOn(t, newNetwork(shortLease), storage) // the restart waits for these leases to expire
	lead := waitLeader(t, nodes...)
	answered := propose(t, lead, 0, 500)
	through := lead.group.Chosen()
	for _, n := range nodes {
		n.close()
	}
	net := newNetwork(shortLease)
	var again []*node
	for id := 1; id <= 3; id++ {
		fs, dir := storage(id)
		again = append(again, startNode(t, net, paxos.NodeID(id), fs, dir, nil))
	}
	waitLeader(t, again...)
	for k, n := range again {
		if got := values(t, n, through); len(got) < answered {
			t.Fatalf("member %d has %d values, %d were acknowledged (first %d, through %d, chosen %d)",
				k+1, len(got), answered, n.group.First(), through, n.group.Chosen())
		}
	}
}

func BenchmarkCommit(b *testing.B) {
	for _, par := range []int{1, 16, 64} {
		b.Run(fmt.Sprintf("proposers=%d", par), func(b *testing.B) {
			_, nodes := startThree(b, onDisk(b))
			lead := waitLeader(b, nodes...)
			data := make([]byte, 1024)
			left := atomic.Int64{}
			left.Store(int64(b.N))
			b.ResetTimer()
			var wg sync.WaitGroup
			for range par {
				wg.Add(1)
				go func() {
					defer wg.Done()
					done := make(chan error, 1)
					for left.Add(-1) >= 0 {
						if err := lead.group.Propose(data, func(_ paxos.Instance, err error) { done <- err }); err != nil {
							b.Error(err)
							return
						}
						if err := <-done; err != nil {
							b.Error(err)
							return
						}
					}
				}()
			}
			wg.Wait()
		})
	}
}

// TestLeaseDurationCanBeRaisedWhileGroupRuns raises the lease duration on one member after another
// while proposals continue, and checks that the leader's lease grows accordingly.
func TestLeaseDurationCanBeRaisedWhileGroupRuns(t *testing.T) {
	t.Parallel()
	_, nodes := startThree(t, onDisk(t))
	lead := waitLeader(t, nodes...)
	for _, d := range []time.Duration{0, 299 * time.Millisecond, -time.Second, paxos.MaxLease + 1} {
		if err := lead.group.SetLease(d); !errors.Is(err, paxos.ErrLease) {
			t.Fatalf("a lease of %v: %v", d, err)
		}
	}
	const long = 10 * time.Minute
	for k, n := range nodes {
		if err := n.group.SetLease(long); err != nil {
			t.Fatal(err)
		}
		if got := propose(t, lead, 100*k, 100); got != 100 {
			t.Fatalf("chosen %d of 100", got)
		}
	}
	poll, deadline := time.NewTicker(5*time.Millisecond), time.After(60*time.Second)
	defer poll.Stop()
	for lead.group.LeaseRemaining() < long/2 {
		select {
		case <-poll.C:
		case <-deadline:
			t.Fatalf("the lease has %v left, all members grant %v", lead.group.LeaseRemaining(), long)
		}
	}
	for k, n := range nodes {
		if got := status(t, n).LeaseDuration; got != long {
			t.Errorf("member %d grants %v, want %v", k+1, got, long)
		}
	}
}

// jitter returns the random source of one group, which differs between nodes.
func jitter(t testing.TB, id paxos.NodeID) func(int64) int64 {
	return rand.New(rand.NewPCG(testenv.Seed(t, 1), uint64(id))).Int64N
}

// Once a new leader reports Ready, Group.Chosen must include all entries of earlier leaders.
func TestNewLeaderIsReadyOnlyAfterEarlierEntriesAreChosen(t *testing.T) {
	_, nodes := startThree(t, onDisk(t))
	leader := waitLeader(t, nodes...)
	next := nodes[int(leader.group.cfg.Self)%3].group
	if err := next.WaitChosen(t.Context(), leader.group.Chosen()); err != nil {
		t.Fatal(err)
	}
	// Lock the entry cache of the next leader. That member then blocks when it updates the cache,
	// just before it advances Group.Chosen.
	next.recent.mu.RLock()
	defer next.recent.mu.RUnlock()
	for next.recent.mu.TryRLock() { // fails once a writer waits
		next.recent.mu.RUnlock()
		_ = leader.group.Transfer(next.cfg.Self) // fails once the transfer has succeeded
		time.Sleep(10 * time.Millisecond)
	}
	if v := next.Leader(); v.Leader != next.cfg.Self || v.Ready {
		t.Errorf("before its first entry is visible as chosen, the new leader reports %+v", v.Leadership)
	}
}
