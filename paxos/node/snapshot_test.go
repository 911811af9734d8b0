package node

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// snapshotStore holds the snapshots of all nodes, and survives their restarts.
type snapshotStore struct {
	mu           sync.Mutex
	copies       map[paxos.NodeID]savedState
	restored     int
	failRestores int // number of upcoming Restore calls that will fail
}

type savedState struct {
	at     paxos.Instance
	values []uint64
}

// snapshotRecorder is a recorder that implements Snapshotter. A reference is the ID of the member
// that holds the snapshot.
type snapshotRecorder struct {
	*recorder
	id    paxos.NodeID
	store *snapshotStore
}

func (s *snapshotStore) open(id paxos.NodeID, t *recorder) StateMachine {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.copies[id]
	t.at, t.values = p.at, slices.Clone(p.values)
	return &snapshotRecorder{t, id, s}
}

func (a *snapshotRecorder) Checkpoint() error {
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	a.store.copies[a.id] = savedState{a.at, a.snapshot()}
	return nil
}

func (a *snapshotRecorder) Snapshot() (paxos.Instance, []byte, error) {
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	return a.store.copies[a.id].at, fmt.Append(nil, uint64(a.id)), nil
}

func (a *snapshotRecorder) Restore(_ context.Context, through paxos.Instance, reference []byte) error {
	from, err := strconv.Atoi(string(reference))
	if err != nil {
		return err
	}
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	if a.store.failRestores > 0 {
		a.store.failRestores--
		return errors.New("the copy cannot be fetched")
	}
	p := a.store.copies[paxos.NodeID(from)]
	if p.at != through {
		return fmt.Errorf("the copy goes through %d, not %d", p.at, through)
	}
	a.store.restored++
	a.store.copies[a.id] = p
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at, a.values = p.at, slices.Clone(p.values)
	return nil
}

func newSnapshotCluster(t *testing.T) (*cluster, *snapshotStore) {
	s := &snapshotStore{copies: map[paxos.NodeID]savedState{}}
	return newCluster(t, func(c *cluster) {
		c.every = 10
		c.retain = 20
		c.keep = 512
		c.machine = s.open
	}), s
}

// proposeUntilTrimmed proposes values until all running nodes have trimmed instance i.
func (c *cluster) proposeUntilTrimmed(next *uint64, i paxos.Instance) {
	c.t.Helper()
	testenv.Eventually(c.t, "trim", func() bool {
		c.propose(0, *next, 10)
		*next += 10
		for _, n := range c.nodes {
			if _, _, err := n.Read(0, i); !errors.Is(err, ErrTrimmed) {
				return false
			}
		}
		return true
	})
}

// TestLaggingMemberRestoresSnapshot stops one member. Meanwhile, the other members change the
// membership and trim the entries that the stopped member needs.
func TestLaggingMemberRestoresSnapshot(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c, store := newSnapshotCluster(t)
	next := uint64(15)
	c.wantValues(0, c.propose(0, 0, next), seq(0, next))
	away := c.leader(0).opt.ID%3 + 1
	chosen := c.nodes[away].groups[0].log.Chosen()
	c.stop(away)
	m, _ := c.leader(0).Members(0).Find(away)
	m.Name = "was away"
	c.must("name a member", func(n *Node) error { return n.AddMember(testContext(t), 0, m) })
	c.proposeUntilTrimmed(&next, chosen+1)
	store.mu.Lock()
	store.failRestores = 1
	store.mu.Unlock()
	n := c.restart(away)
	// Poll without sleeping. The applied instance must never advance before the membership does,
	// even for a moment.
	for ctx := testContext(t); n.groups[0].applied.Load() <= uint64(chosen) && ctx.Err() == nil; {
		runtime.Gosched()
	}
	if m, _ := n.Members(0).Find(away); m.Name != "was away" {
		t.Fatalf("it has applied the snapshot, and its members are %s", n.Members(0).Encode())
	}
	c.wantValues(0, c.propose(0, next, 3), seq(0, next+3))
	if store.restored != 1 || store.failRestores != 0 {
		t.Fatalf("restored %d times", store.restored)
	}
	if st, err := n.Status(testContext(t), 0); err != nil || st.Lacking != 0 || st.First <= chosen {
		t.Fatalf("after the snapshot: %+v, %v", st, err)
	}
	// The restored node must work as a full member again, even after a restart.
	c.stop(away)
	c.restart(away)
	c.stop(away%3 + 1)
	c.wantValues(0, c.propose(0, next+3, 30), seq(0, next+33))
}

// TestMemberRecoversFromInterruptedRestore starts a member whose restore was interrupted: the
// snapshot is installed in the state machine, but not yet in the log.
func TestMemberRecoversFromInterruptedRestore(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c, store := newSnapshotCluster(t)
	next := uint64(15)
	c.wantValues(0, c.propose(0, 0, next), seq(0, next))
	away := c.leader(0).opt.ID%3 + 1
	chosen := c.nodes[away].groups[0].log.Chosen()
	c.stop(away)
	c.proposeUntilTrimmed(&next, chosen+1)
	store.mu.Lock()
	store.copies[away] = store.copies[c.leader(0).opt.ID]
	store.mu.Unlock()
	c.restart(away)
	c.wantValues(0, c.propose(0, next, 3), seq(0, next+3))
}

// TestNewMemberStartsFromSnapshot adds a member after the start of the log has been trimmed.
func TestNewMemberStartsFromSnapshot(t *testing.T) {
	t.Parallel()
	c, store := newSnapshotCluster(t)
	next := uint64(0)
	c.proposeUntilTrimmed(&next, 5)
	l := listen(t, "127.0.0.1:0")
	n := c.start(4, l)
	m := paxos.Member{ID: 4, Role: paxos.Learner, Addr: l.Addr().String()}
	c.must("add a learner", func(lead *Node) error { return lead.AddMember(testContext(t), 0, m) })
	c.wantValues(0, c.propose(0, next, 3), seq(0, next+3))
	if store.restored == 0 || n.Members(0).Blank() {
		t.Fatalf("restored %d times, members %s", store.restored, n.Members(0).Encode())
	}
}
