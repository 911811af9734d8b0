package node

import (
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/paxos"
)

// foundEvery is the pause between two attempts to found a group.
const foundEvery = 200 * time.Millisecond

// Members returns the valid membership of a group, blank while there is none.
func (n *Node) Members(id paxos.Group) paxos.Members {
	if g := n.groups[id]; g != nil {
		return g.log.Leader().Members
	}
	return paxos.Members{}
}

// memberships yields the groups of this node in the order of their ids.
func (n *Node) memberships(yield func(paxos.Group, paxos.Members) bool) {
	for _, id := range n.order {
		if !yield(id, n.groups[id].log.Leader().Members) {
			return
		}
	}
}

// followMembers keeps the connections in step with the membership of the group.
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

// found writes the first membership of the group if that is this node's task: as soon as
// all first members are up and blank. If some have a membership already, a blank one waits:
// they tell it the membership, or refuse it because they know it with another log.
func (g *group) found() {
	n := g.node
	list := n.opt.Members
	k := slices.IndexFunc(list, func(m paxos.Member) bool { return m.Votes() })
	if k < 0 || list[k].ID != n.opt.ID {
		return
	}
	for g.log.Leader().Members.Blank() {
		ms, err := n.peers.firstMembers(n.ctx, g.opt.ID)
		if err == nil {
			err = g.log.Bootstrap(n.ctx, ms)
			g.applyCandidacy()
		}
		if err == nil || errors.Is(err, host.ErrNotBlank) {
			return
		}
		n.opt.Logger.Debug("group not founded yet", "group", uint32(g.opt.ID), "error", err)
		select {
		case <-n.ctx.Done():
			return
		case <-g.log.Changed():
		case <-time.After(foundEvery):
		}
	}
}
