package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// MaxReference is the maximum size of a snapshot reference, in bytes.
const MaxReference = 1 << 20

// Snapshotter is a Checkpointer whose state can be copied to another member as a snapshot. A member
// needs a snapshot when the log entries that it lacks have been trimmed. The application transfers
// the snapshot's data itself. This package sends only a reference to the snapshot, such as a file
// name or URL, and then the log entries after the snapshot.
type Snapshotter interface {
	Checkpointer
	// Snapshot identifies a snapshot of the state. It returns the last instance that the snapshot
	// includes, and a reference of at most MaxReference bytes. The method must return quickly, so
	// it should refer to the newest existing checkpoint instead of writing a new snapshot. A
	// snapshot is unusable if it is older than the instance that Applied returned at Open, or older
	// than the log's trim point.
	Snapshot() (through paxos.Instance, reference []byte, err error)
	// Restore replaces the state with another member's snapshot, which the reference identifies,
	// and makes the new state durable. Afterward, Applied must return the given instance. If
	// Restore fails or the process exits during the call, either the complete old state or the
	// complete new state must remain. A failed Restore is retried with a new reference, possibly
	// from another member.
	Restore(ctx context.Context, through paxos.Instance, reference []byte) error
}

// methodSnapshot asks a member for a reference to a snapshot of a group.
const methodSnapshot = "node.snapshot"

type snapshotRequest struct {
	Group paxos.Group `json:"group"`
}

// offer is the response to methodSnapshot.
type offer struct {
	Through   paxos.Instance `json:"through"`
	First     paxos.Instance `json:"first"` // first instance in the log of the member that offers the snapshot
	Members   paxos.Members  `json:"members"`
	Reference []byte         `json:"reference"`
}

func (n *Node) handleSnapshot(_ context.Context, _ paxos.NodeID, payload []byte) ([]byte, error) {
	var r snapshotRequest
	if err := json.Unmarshal(payload, &r); err != nil {
		return nil, fmt.Errorf("read request for a snapshot: %w", err)
	}
	g, err := n.group(r.Group)
	if err != nil {
		return nil, err
	}
	s, ok := g.opt.Machine.(Snapshotter)
	if !ok {
		return nil, fmt.Errorf("group %d has no snapshots on node %d", r.Group, n.opt.ID)
	}
	o, err := g.offer(s)
	if err != nil {
		return nil, fmt.Errorf("offer snapshot of group %d: %w", r.Group, err)
	}
	return json.Marshal(o)
}

// offer describes this node's snapshot for a member that needs one. It gets the snapshot's
// reference from the state machine, and adds the membership at the snapshot's instance. If the
// current snapshot is unusable, offer first takes a new checkpoint.
func (g *group) offer(s Snapshotter) (offer, error) {
	g.applyMu.Lock()
	defer g.applyMu.Unlock()
	if g.stopped() {
		return offer{}, ErrClosed
	}
	if at := paxos.Instance(g.applied.Load()); at < g.history.known || at > g.log.Chosen() {
		return offer{}, fmt.Errorf("node %d has not applied its own log yet", g.node.opt.ID)
	}
	if err := g.history.readAhead(g.log.Read); err != nil {
		return offer{}, err
	}
	o, err := g.describeSnapshot(s)
	if err == nil {
		return o, nil
	}
	if err := s.Checkpoint(); err != nil {
		return offer{}, fmt.Errorf("make checkpoint: %w", err)
	}
	g.saved.Store(g.applied.Load())
	return g.describeSnapshot(s)
}

func (g *group) describeSnapshot(s Snapshotter) (offer, error) {
	through, ref, err := s.Snapshot()
	if err != nil {
		return offer{}, err
	}
	if len(ref) > MaxReference {
		return offer{}, fmt.Errorf("reference of %d bytes: %w", len(ref), ErrTooLarge)
	}
	first := g.log.First()
	if through+1 < max(first, g.history.base+1) {
		return offer{}, fmt.Errorf("the snapshot covers instances through %d, the log begins at %d: %w", through, first, ErrTrimmed)
	}
	ms, ok := g.history.at(through)
	if !ok {
		return offer{}, fmt.Errorf("the membership at %d is not known any more", through)
	}
	return offer{Through: through, First: first, Members: ms, Reference: ref}, nil
}

// restoreWhenStuck restores another member's snapshot whenever this member needs log entries that
// the other members have trimmed.
func (g *group) restoreWhenStuck(s Snapshotter) {
	n := g.node
	var stuck paxos.Instance // the first instance that this member lacks, if the previous poll found that other members have trimmed it; otherwise 0
	for range retry.Every(n.ctx, announceEvery) {
		st, err := g.log.Status(n.ctx)
		switch {
		case err != nil || st.OldestAvailable == 0:
			stuck = 0
			continue
		case stuck != st.Chosen+1:
			stuck = st.Chosen + 1 // wait for one more poll, because another member might still have the entries and send them
			continue
		}
		if err := g.restoreFromAny(s, st.Leader, st.Chosen); err != nil {
			n.opt.Logger.Warn("no snapshot restored yet, will retry",
				"group", uint32(g.opt.ID), "chosen", uint64(st.Chosen), "lacking", uint64(st.OldestAvailable), "error", err)
		}
	}
}

// restoreFromAny restores the leader's snapshot. If that fails, it tries the snapshots of the other
// members.
func (g *group) restoreFromAny(s Snapshotter, leader paxos.NodeID, chosen paxos.Instance) error {
	n := g.node
	var sources []paxos.NodeID
	for _, p := range n.net.Status().Peers {
		if p.ID == leader {
			sources = slices.Insert(sources, 0, p.ID)
		} else {
			sources = append(sources, p.ID)
		}
	}
	var errs []error
	for _, id := range sources {
		o, err := n.peers.askSnapshot(n.ctx, id, g.opt.ID)
		if err == nil && o.Through <= chosen {
			err = fmt.Errorf("its snapshot covers only instances through %d", o.Through)
		}
		if err == nil {
			err = g.restore(s, id, o)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("snapshot of node %d: %w", id, err))
	}
	return errors.Join(errs...)
}

func (p *peers) askSnapshot(ctx context.Context, of paxos.NodeID, id paxos.Group) (o offer, err error) {
	request, err := json.Marshal(snapshotRequest{id})
	if err == nil {
		err = p.call(ctx, of, methodSnapshot, request, &o, snapshotTimeout)
	}
	if err == nil {
		err = o.Members.Check()
	}
	return o, err
}

// snapshotTimeout limits the wait for another member's snapshot reference. That member may have to
// take a checkpoint first.
const snapshotTimeout = 30 * time.Second

// restore installs a snapshot in two steps. First, it replaces the state machine's state. Second,
// it makes the log continue at the instance after the snapshot. No values are applied meanwhile. If
// the process ends between the two steps, the state machine is ahead of the log, and the next
// restore completes the second step.
func (g *group) restore(s Snapshotter, from paxos.NodeID, o offer) error {
	g.applyMu.Lock()
	defer g.applyMu.Unlock()
	g.applyWaiting()
	if g.stopped() {
		return ErrClosed
	}
	if at := paxos.Instance(g.machineAt.Load()); o.Through < at {
		return fmt.Errorf("it covers instances through %d, the state machine is at %d", o.Through, at)
	}
	n := g.node
	n.opt.Logger.Info("restoring snapshot", "group", uint32(g.opt.ID), "peer", uint64(from), "through", uint64(o.Through))
	if err := s.Restore(n.ctx, o.Through, o.Reference); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	// Install the snapshot in the log before updating g.applied. Install also sets the snapshot's
	// membership, so a goroutine that sees the new g.applied sees the matching membership too.
	// Update g.applied even if Install fails: the state machine already contains the snapshot's
	// values, and must not apply them again.
	err := g.log.Install(n.ctx, o.Through, o.Members)
	g.history.begin(o.Through, o.Through, o.Members)
	g.saved.Store(uint64(o.Through))
	g.machineAt.Store(uint64(o.Through))
	g.applied.Store(max(g.applied.Load(), uint64(o.Through)))
	switch {
	case errors.Is(err, replica.ErrOldSnapshot): // the log has caught up meanwhile
	case errors.Is(err, wal.ErrNoSpace):
		return err // nothing is lost; the restore is retried
	case err != nil:
		if n.ctx.Err() == nil {
			n.fail(err)
		}
		return err
	default:
		g.applyCandidacy()
		n.opt.Logger.Info("snapshot restored", "group", uint32(g.opt.ID), "through", uint64(o.Through))
	}
	g.appliedAdvanced.Send()
	g.raise(g.log.Chosen())
	return nil
}
