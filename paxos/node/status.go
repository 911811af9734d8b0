package node

import (
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Status is the state of one group on one node, for operators and metrics.
type Status struct {
	Group   paxos.Group
	Leader  paxos.NodeID
	Leads   bool          // this node leads and knows everything chosen before its term
	Lease   time.Duration // remaining time of this node's own lease
	Length  time.Duration // duration of the leases that this node grants
	Members paxos.Members
	First   paxos.Instance // oldest instance in the log
	Chosen  paxos.Instance
	Applied paxos.Instance
	// Heard is the newest instance that a leader has announced as chosen. This member's lag is
	// Heard - Chosen.
	Heard paxos.Instance
	// Lacking is nonzero if this member needs a snapshot, because the other members have trimmed
	// entries that it lacks. The value is the oldest instance that they still have.
	Lacking  paxos.Instance
	Promised paxos.Ballot
	LogBytes int64            // size of the log shared by all groups
	Progress []paxos.Progress // progress of the other members; set only on the leader
}

// Status returns the state of a group.
func (n *Node) Status(ctx context.Context, id paxos.Group) (Status, error) {
	g, err := n.group(id)
	if err != nil {
		return Status{}, fmt.Errorf("read status: %w", err)
	}
	s, err := g.log.Status(ctx)
	if err != nil {
		return Status{}, err
	}
	return Status{
		Group: id, Leader: s.Leader, Leads: s.Leader == n.opt.ID && s.Ready, Lease: n.LeaseRemaining(id), Length: s.LeaseDuration,
		Members: s.Members, First: s.First, Chosen: s.Chosen, Applied: paxos.Instance(g.applied.Load()), Heard: s.LeaderChosen, Lacking: s.OldestAvailable,
		Promised: s.Promised, LogBytes: n.log.Size(), Progress: s.Progress,
	}, nil
}

// Read returns a chosen value from the log. ok is false if the instance has no value: it is a
// no-op, a membership change, or a non-final chunk of a large value.
func (n *Node) Read(id paxos.Group, i paxos.Instance) (value []byte, ok bool, err error) {
	g, err := n.group(id)
	if err != nil {
		return nil, false, fmt.Errorf("read instance %d: %w", i, err)
	}
	if i < g.log.First() {
		return nil, false, fmt.Errorf("read instance %d of group %d, the log begins at %d: %w", i, id, g.log.First(), ErrTrimmed)
	}
	e, err := g.log.Read(i)
	if err != nil {
		return nil, false, fmt.Errorf("read from group %d: %w", id, err)
	}
	if e.Kind != paxos.Normal {
		return nil, false, nil
	}
	if value, ok, err = g.assemble(e, 0); err != nil {
		return nil, false, fmt.Errorf("read from group %d: %w", id, err)
	}
	return value, ok, nil
}
