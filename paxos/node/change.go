package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// This file implements membership changes. They run on the leader, one at a time. Unless forced, a
// change is rejected if it would leave the group without a working majority.

// maxBehind is the largest lag, in instances, at which a member still counts as caught up. A lag of
// this size is harmless, because the member can fetch the missing entries almost immediately. A
// membership change is allowed only if a majority of the resulting voters is caught up.
const maxBehind = 10_000

// AddMember adds a member to a group, or changes the role and address of an existing member, and
// waits until the change is chosen. Call it on the leader; a new node must be running. Add a new
// voter as a Learner first, and change its role when Behind shows that it has caught up. Otherwise
// the new voter would raise the quorum before it is able to vote. If fewer than a majority of the
// resulting voters are up and caught up, AddMember fails with ErrNoMajority.
func (n *Node) AddMember(ctx context.Context, id paxos.Group, m paxos.Member) error {
	return n.addMember(ctx, id, m, false)
}

// AddMemberEvenIfNoMajorityIsLeft is like AddMember, but skips the majority check. Afterward, the
// group may be unable to choose any value until a majority of the voters is up. Even undoing the
// change is then impossible.
func (n *Node) AddMemberEvenIfNoMajorityIsLeft(ctx context.Context, id paxos.Group, m paxos.Member) error {
	return n.addMember(ctx, id, m, true)
}

func (n *Node) addMember(ctx context.Context, id paxos.Group, m paxos.Member, force bool) error {
	g, err := n.group(id)
	if err != nil {
		return fmt.Errorf("add member %d: %w", m.ID, err)
	}
	if m.Log == "" {
		if m.Log, err = n.peers.addJoining(ctx, m); err != nil {
			return fmt.Errorf("add member %d: query its log identity: %w", m.ID, err)
		}
		defer n.peers.removeJoining(m.ID)
	}
	err = g.change(ctx, force, func(ms *paxos.Members) error { return upsertMember(ms, m) })
	if err != nil {
		return fmt.Errorf("add member %d: %w", m.ID, err)
	}
	return nil
}

// upsertMember adds a member to a membership or replaces its properties.
func upsertMember(ms *paxos.Members, m paxos.Member) error {
	k := slices.IndexFunc(ms.List, func(o paxos.Member) bool { return o.ID >= m.ID })
	switch {
	case k < 0:
		ms.List = append(ms.List, m)
	case ms.List[k].ID != m.ID:
		ms.List = slices.Insert(ms.List, k, m)
	case ms.List[k].Log != m.Log:
		return fmt.Errorf("it has log %s and is a member with log %s: %w", m.Log, ms.List[k].Log, ErrWrongLog)
	default:
		ms.List[k] = m
	}
	return nil
}

// RemoveMember removes a member from a group and waits until the change is chosen. Call it on the
// leader. If the member is the leader itself, RemoveMember transfers leadership and fails with
// ErrNotLeader; call it again on the new leader. If fewer than a majority of the remaining voters
// are up and caught up, it fails with ErrNoMajority. Removing a member that is down never causes
// ErrNoMajority.
func (n *Node) RemoveMember(ctx context.Context, id paxos.Group, member paxos.NodeID) error {
	return n.removeMember(ctx, id, member, false)
}

// RemoveMemberEvenIfNoMajorityIsLeft is like RemoveMember, but skips the majority check; see
// AddMemberEvenIfNoMajorityIsLeft for the risk.
func (n *Node) RemoveMemberEvenIfNoMajorityIsLeft(ctx context.Context, id paxos.Group, member paxos.NodeID) error {
	return n.removeMember(ctx, id, member, true)
}

func (n *Node) removeMember(ctx context.Context, id paxos.Group, member paxos.NodeID, force bool) error {
	g, err := n.group(id)
	if err == nil {
		err = g.change(ctx, force, func(ms *paxos.Members) error {
			ms.List = slices.DeleteFunc(ms.List, func(m paxos.Member) bool { return m.ID == member })
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("remove member %d: %w", member, err)
	}
	return nil
}

// ReplaceMember removes the old member and gives its role to the successor, in one membership
// change. Add the successor as a Learner first, and wait until it has caught up. In other respects,
// ReplaceMember works like RemoveMember.
func (n *Node) ReplaceMember(ctx context.Context, id paxos.Group, old, successor paxos.NodeID) error {
	return n.replaceMember(ctx, id, old, successor, false)
}

// ReplaceMemberEvenIfNoMajorityIsLeft is like ReplaceMember, but skips the majority check; see
// AddMemberEvenIfNoMajorityIsLeft for the risk.
func (n *Node) ReplaceMemberEvenIfNoMajorityIsLeft(ctx context.Context, id paxos.Group, old, successor paxos.NodeID) error {
	return n.replaceMember(ctx, id, old, successor, true)
}

func (n *Node) replaceMember(ctx context.Context, id paxos.Group, old, successor paxos.NodeID, force bool) error {
	g, err := n.group(id)
	if err == nil {
		err = g.change(ctx, force, func(ms *paxos.Members) error { return replaceInMembership(ms, old, successor) })
	}
	if err != nil {
		return fmt.Errorf("replace member %d by %d: %w", old, successor, err)
	}
	return nil
}

func replaceInMembership(ms *paxos.Members, old, successor paxos.NodeID) error {
	was, ok := ms.Find(old)
	k := slices.IndexFunc(ms.List, func(m paxos.Member) bool { return m.ID == successor })
	switch {
	case !ok && k >= 0 && ms.List[k].Votes():
		return nil // the replacement was chosen already
	case !ok:
		return fmt.Errorf("%d is not a member: %w", old, ErrChange)
	case k < 0:
		return fmt.Errorf("%d is not a member (hint: add it as a learner first): %w", successor, ErrChange)
	case old == successor:
		return fmt.Errorf("a member cannot replace itself: %w", ErrChange)
	}
	ms.List[k].Role = was.Role
	ms.List = slices.DeleteFunc(ms.List, func(m paxos.Member) bool { return m.ID == old })
	return nil
}

// Behind returns how many chosen instances a member does not yet have on disk. Call it on the
// leader, the only node that tracks this. A learner with a small lag can be promoted to a voter.
func (n *Node) Behind(ctx context.Context, id paxos.Group, member paxos.NodeID) (uint64, error) {
	g, err := n.group(id)
	if err != nil {
		return 0, fmt.Errorf("get lag of member %d: %w", member, err)
	}
	known, err := g.behind(ctx)
	if err != nil {
		return 0, fmt.Errorf("get lag of member %d: %w", member, err)
	}
	b, ok := known[member]
	if !ok {
		return 0, fmt.Errorf("get lag of member %d: it is not a member, or has not answered the leader: %w", member, ErrChange)
	}
	return b, nil
}

// behind returns the lag of each member, in instances. It omits members that have not responded to
// the leader recently.
func (g *group) behind(ctx context.Context) (map[paxos.NodeID]uint64, error) {
	s, err := g.log.Status(ctx)
	if err != nil {
		return nil, err
	}
	if !s.Ready {
		return nil, ErrNotLeader
	}
	known := map[paxos.NodeID]uint64{g.node.opt.ID: 0}
	for _, p := range s.Progress {
		if !p.Probing {
			known[p.ID] = uint64(s.Chosen - min(p.Match, s.Chosen))
		}
	}
	return known, nil
}

// change proposes a changed membership and waits until it takes effect.
func (g *group) change(ctx context.Context, force bool, edit func(*paxos.Members) error) error {
	v := g.log.Leader()
	if !v.Ready {
		return ErrNotLeader
	}
	want := paxos.Members{Cluster: v.Members.Cluster, List: slices.Clone(v.Members.List)}
	if err := edit(&want); err != nil {
		return err
	}
	if slices.Equal(want.List, v.Members.List) {
		return nil
	}
	if err := g.checkChange(ctx, v.Members, want, force); err != nil {
		return err
	}
	if err := g.log.ProposeMembers(v.Members, want); err != nil {
		return err
	}
	for {
		changed := g.log.Changed()
		now := g.log.Leader()
		if slices.Equal(now.Members.List, want.List) {
			return nil
		}
		if now.Term != v.Term {
			return fmt.Errorf("%w: leadership was lost", ErrUnknown)
		}
		if !slices.Equal(now.Members.List, v.Members.List) {
			return fmt.Errorf("another change came first (hint: check the members and try again): %w", ErrChange)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
		case <-g.node.ctx.Done():
			return fmt.Errorf("%w: %w", ErrUnknown, ErrClosed)
		}
	}
}

// checkChange rejects membership changes that would stall the group. If the leader would no longer
// be a voter after the change, checkChange transfers leadership and returns ErrNotLeader.
func (g *group) checkChange(ctx context.Context, was, want paxos.Members, force bool) error {
	if err := want.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrChange, err)
	}
	if !slices.Equal(voters(was), voters(want)) && !force {
		if err := g.checkLiveMajority(ctx, want); err != nil {
			return err
		}
	}
	self := g.node.opt.ID
	if me, ok := want.Find(self); ok && me.Role == paxos.Voter {
		return nil
	}
	if err := g.log.Transfer(0); err != nil {
		return err
	}
	return fmt.Errorf("it was the leader and has handed leadership over (hint: repeat this on the new leader): %w", ErrNotLeader)
}

func voters(ms paxos.Members) []paxos.NodeID {
	var ids []paxos.NodeID
	for _, m := range ms.List {
		if m.Votes() {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// checkLiveMajority rejects a membership unless a majority of its voters is reachable and caught
// up. A new leader does not yet know the progress of all voters, so the check waits up to
// progressTimeout for the reachable voters to report their progress.
func (g *group) checkLiveMajority(ctx context.Context, want paxos.Members) error {
	c, err := awaitLiveQuorum(ctx, want.Quorum(), func() (liveCount, error) { return g.count(ctx, voters(want)) })
	if err != nil {
		return err
	}
	if c.ready < want.Quorum() {
		return fmt.Errorf("of the %d new voters only %d are up and have caught up (hint: start the others, or let learners catch up first): %w: %w",
			len(voters(want)), c.ready, ErrNoMajority, ErrChange)
	}
	return nil
}

// progressTimeout is how long a new leader waits to learn the progress of live members, which
// normally takes a few heartbeats. progressPoll is the interval between checks.
const (
	progressTimeout = 2 * time.Second
	progressPoll    = 50 * time.Millisecond
)

// liveCount counts the members that are up. liveCount.ready is the number of members that have
// caught up. liveCount.unknown is the number of members that have not yet reported their progress
// to the leader.
type liveCount struct{ ready, unknown int }

// awaitLiveQuorum finds out whether a quorum of members is up and caught up. It calls count
// repeatedly while the answer depends on members that have not yet reported their progress, for at
// most progressTimeout. It returns the last result of count.
func awaitLiveQuorum(ctx context.Context, quorum int, count func() (liveCount, error)) (liveCount, error) {
	for until := time.Now().Add(progressTimeout); ; {
		c, err := count()
		if err != nil || c.ready >= quorum || c.ready+c.unknown < quorum || !time.Now().Before(until) {
			return c, err
		}
		t := time.NewTimer(progressPoll)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return c, nil
		}
	}
}

// count asks each of the given members whether it is up. It returns how many of the live members
// have caught up, and how many have unknown progress.
func (g *group) count(ctx context.Context, ids []paxos.NodeID) (liveCount, error) {
	known, err := g.behind(ctx)
	if err != nil {
		return liveCount{}, err
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	var c liveCount
	for _, id := range ids {
		wg.Go(func() {
			b, heard := known[id]
			if heard && b > maxBehind {
				return
			}
			if id != g.node.opt.ID {
				if _, err := g.node.peers.identity(ctx, id); err != nil {
					return
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if heard {
				c.ready++
			} else {
				c.unknown++
			}
		})
	}
	wg.Wait()
	return c, nil
}
