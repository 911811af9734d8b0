package node

import (
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Leader returns the leader of a group as far as this node knows, or 0. It is a hint: only
// LeaseValid and Barrier prove leadership.
func (n *Node) Leader(id paxos.Group) paxos.NodeID {
	if g := n.groups[id]; g != nil {
		return g.log.Leader().Leader
	}
	return 0
}

// LeaseValid reports whether three conditions hold: this node leads the group, it knows everything
// chosen before its term, and no other node can lead right now. It costs one reading of the clock.
func (n *Node) LeaseValid(id paxos.Group) bool {
	g := n.groups[id]
	return g != nil && g.log.LeaseValid() && g.log.Leader().Ready
}

// LeaseRemaining returns how long this node's lease remains valid if it is not renewed.
func (n *Node) LeaseRemaining(id paxos.Group) time.Duration {
	if g := n.groups[id]; g != nil && n.LeaseValid(id) {
		return g.log.LeaseRemaining()
	}
	return 0
}

// Changed returns a channel that is closed when the leader or the membership of a group next
// changes. Call Changed before calling Leader or Members; otherwise a change between the two calls
// is missed.
func (n *Node) Changed(id paxos.Group) <-chan struct{} {
	if g := n.groups[id]; g != nil {
		return g.log.Changed()
	}
	return nil
}

// WaitLeader waits until a leader is known and returns its ID. It returns this node's own ID only
// after LeaseValid has reported true.
func (n *Node) WaitLeader(ctx context.Context, id paxos.Group) (paxos.NodeID, error) {
	g, err := n.group(id)
	if err != nil {
		return 0, fmt.Errorf("wait for leader: %w", err)
	}
	for {
		changed := g.log.Changed()
		v := g.log.Leader()
		if v.Leader != 0 && (v.Leader != n.opt.ID || n.LeaseValid(id)) {
			return v.Leader, nil
		}
		// Poll as well, because the Changed channel is not closed when a lease becomes valid.
		poll := time.NewTimer(10 * time.Millisecond)
		select {
		case <-changed:
		case <-poll.C:
		case <-ctx.Done():
			return 0, fmt.Errorf("wait for leader of group %d: %w", id, ctx.Err())
		case <-n.ctx.Done():
			return 0, fmt.Errorf("wait for leader of group %d: %w", id, ErrClosed)
		}
		poll.Stop()
	}
}

// Barrier makes a subsequent read of the local state machine linearizable. It waits until the state
// machine has applied every value that was acknowledged to a proposer before the call. It works
// only on the leader. On other nodes, or if the lease expires meanwhile, it fails with ErrNoLease.
func (n *Node) Barrier(ctx context.Context, id paxos.Group) error {
	g, err := n.group(id)
	if err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	// A leader with a valid lease need not contact other members, because its log already has every
	// acknowledged value. It has acknowledged the values of the current term itself. LeaseValid
	// returns true only once the log also has the values of all earlier terms.
	term := g.log.Leader().Term
	if !n.LeaseValid(id) {
		return fmt.Errorf("barrier of group %d: %w", id, ErrNoLease)
	}
	if err := g.waitApplied(ctx, g.log.Chosen()); err != nil {
		return fmt.Errorf("barrier of group %d: %w", id, err)
	}
	if !n.LeaseValid(id) || g.log.Leader().Term != term {
		return fmt.Errorf("barrier of group %d: %w", id, ErrNoLease)
	}
	return nil
}

// WaitApplied waits until the local state machine has applied instance i.
func (n *Node) WaitApplied(ctx context.Context, id paxos.Group, i paxos.Instance) error {
	g, err := n.group(id)
	if err == nil {
		err = g.waitApplied(ctx, i)
	}
	if err != nil {
		return fmt.Errorf("wait for instance %d: %w", i, err)
	}
	return nil
}

func (g *group) waitApplied(ctx context.Context, i paxos.Instance) error {
	for paxos.Instance(g.applied.Load()) < i {
		advanced := g.appliedAdvanced.Wait()
		if paxos.Instance(g.applied.Load()) >= i {
			return nil
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		case <-g.node.ctx.Done():
			return ErrClosed
		}
	}
	return nil
}

// Transfer transfers leadership of a group to a member without waiting for the lease to expire. If
// the target is 0, it picks the member with the most up-to-date log. Pending proposals fail with
// ErrUnknown. Transfer does not wait for the new leader; see WaitLeader.
func (n *Node) Transfer(id paxos.Group, to paxos.NodeID) error {
	g, err := n.group(id)
	if err == nil {
		err = g.log.Transfer(to)
	}
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// SetLease sets the duration of the leases that this node grants in a group, until the node is
// closed; the next Open starts with Options.Lease. It returns ErrLease for less than three
// heartbeats or more than paxos.MaxLease.
//
// A longer lease lets the leader survive longer pauses; a shorter lease makes failover faster.
// Change the duration on all nodes, in any order and while they run. No coordination is needed,
// because each grant states its duration, and the leader's lease lasts as long as the grants of a
// majority are valid. Existing leases are not shortened, so the first election after a reduction
// may take as long as before.
func (n *Node) SetLease(id paxos.Group, length time.Duration) error {
	g, err := n.group(id)
	if err == nil {
		err = g.log.SetLease(length)
	}
	if err != nil {
		return fmt.Errorf("set lease: %w", err)
	}
	return nil
}

// SetCandidacy sets whether this node may lead a group, and how long it waits for other candidates
// before it campaigns.
func (n *Node) SetCandidacy(id paxos.Group, able bool, delay time.Duration) error {
	g, err := n.group(id)
	if err != nil {
		return fmt.Errorf("set candidacy: %w", err)
	}
	g.candidacy.Store(&candidacy{able, delay})
	g.applyCandidacy()
	return nil
}
