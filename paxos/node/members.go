package node

import (
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/paxos"
)

// bootstrapEvery is the interval between attempts to bootstrap a group.
const bootstrapEvery = 200 * time.Millisecond

// Members returns the current membership of a group, or the zero value if this node knows no
// membership yet.
func (n *Node) Members(id paxos.Group) paxos.Members {
	if g := n.groups[id]; g != nil {
		return g.log.Leader().Members
	}
	return paxos.Members{}
}

// memberships yields each group of this node with its membership, in the order of the group IDs.
func (n *Node) memberships(yield func(paxos.Group, paxos.Members) bool) {
	for _, id := range n.order {
		if !yield(id, n.groups[id].log.Leader().Members) {
			return
		}
	}
}

// mayLead reports whether the options and SetCandidacy allow this node to lead one of its groups.
func (n *Node) mayLead(id paxos.Group) bool { return n.groups[id].candidacy.Load().able }

// followMembers updates the connections to peers whenever the membership of the group changes.
func (g *group) followMembers() {
	n := g.node
	known := g.log.Leader().Members
	for {
		changed := g.log.Changed()
		if ms := g.log.Leader().Members; !slices.Equal(ms.List, known.List) {
			known = ms
			if err := g.checkLog(); err != nil {
				n.fail(err)
			}
			n.peers.connect()
			n.net.Recheck()
		}
		select {
		case <-changed:
		case <-n.ctx.Done():
			return
		}
	}
}

// bootstrap writes the first membership of the group. The other members learn the membership only
// through an election, so the node that writes it must be able to campaign. The writer is therefore
// the voter with the lowest ID among those that may lead. It writes the membership only when all
// initial members are up, and only if none of them has a membership yet. If SetCandidacy is called
// meanwhile, two nodes can write the membership. This is safe, because both write the same value.
//
// If another member already has a membership, the group already exists, and this node waits. The
// other members then send it the membership. If this node's disk was replaced since it joined, they
// refuse its connections instead.
func (g *group) bootstrap() {
	n := g.node
	if m, ok := n.opt.first().Find(n.opt.ID); !ok || m.Role != paxos.Voter {
		return
	}
	for g.log.Leader().Members.Blank() {
		ms, err := n.peers.firstMembers(n.ctx, g.opt.ID)
		if err == nil {
			err = g.log.Bootstrap(n.ctx, ms)
			g.applyCandidacy()
		}
		if err == nil || errors.Is(err, host.ErrAlreadyBootstrapped) {
			return
		}
		n.opt.Logger.Debug("group not bootstrapped yet", "group", uint32(g.opt.ID), "error", err)
		select {
		case <-n.ctx.Done():
			return
		case <-g.log.Changed():
		case <-time.After(bootstrapEvery):
		}
	}
}
