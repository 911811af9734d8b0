package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// onLeader runs a membership change on the current leader. It retries after a leadership error,
// because the leader may change on a busy machine.
func (c *cluster) onLeader(change func(*Node) error) (err error) {
	c.t.Helper()
	testenv.Eventually(c.t, "answer of a leader", func() bool {
		err = change(c.leader(0))
		return !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUnknown)
	})
	return err
}

// must runs a membership change on the current leader until the change succeeds. It retries after a
// leader change, and also on ErrNoMajority: a new leader does not yet know every member's progress,
// and live members may respond late on a busy machine. Any other error fails the test.
func (c *cluster) must(what string, change func(*Node) error) {
	c.t.Helper()
	testenv.Eventually(c.t, what, func() bool {
		err := c.onLeader(change)
		if err != nil && !errors.Is(err, ErrNoMajority) {
			c.t.Fatalf("%s: %v", what, err)
		}
		return err == nil
	})
}

// add starts a node, adds it as a learner, and waits until it has caught up.
func (c *cluster) add(id paxos.NodeID) paxos.Member {
	c.t.Helper()
	l := listen(c.t, "127.0.0.1:0")
	n := c.start(id, l)
	m := paxos.Member{ID: id, Role: paxos.Learner, Addr: l.Addr().String(), Log: n.LogIdentity()}
	c.must("add a learner", func(n *Node) error { return n.AddMember(testContext(c.t), 0, m) })
	testenv.Eventually(c.t, "learner that has caught up", func() bool {
		behind, err := c.leader(0).Behind(testContext(c.t), 0, id)
		return err == nil && behind == 0
	})
	return m
}

// roles returns the members' roles as the leader knows them.
func (c *cluster) roles() map[paxos.NodeID]paxos.Role {
	roles := map[paxos.NodeID]paxos.Role{}
	for _, m := range c.leader(0).Members(0).List {
		roles[m.ID] = m.Role
	}
	return roles
}

// follower returns a member that is not currently the leader.
func (c *cluster) follower() paxos.NodeID { return c.leader(0).opt.ID%3 + 1 }

// TestChangesThatLoseQuorumAreRejected stops one of three members, and checks that the two running
// members then cannot be removed, demoted or replaced. A forced change succeeds, and the group
// recovers when the stopped member returns.
func TestChangesThatLoseQuorumAreRejected(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c := newCluster(t, nil)
	c.wantValues(0, c.propose(0, 0, 5), seq(0, 5))
	down := c.follower()
	c.stop(down)
	up := 6 - down - c.leader(0).opt.ID
	m, _ := c.leader(0).Members(0).Find(up)
	m.Role = paxos.Learner
	for what, change := range map[string]func(*Node) error{
		"removes":  func(n *Node) error { return n.RemoveMember(testContext(t), 0, up) },
		"demotes":  func(n *Node) error { return n.AddMember(testContext(t), 0, m) },
		"replaces": func(n *Node) error { return n.ReplaceMember(testContext(t), 0, up, down) },
	} {
		if err := c.onLeader(change); !errors.Is(err, ErrChange) || !errors.Is(err, ErrNoMajority) {
			t.Errorf("a change that %s one of the two that are up: %v", what, err)
		}
	}
	if roles := c.roles(); len(roles) != 3 || roles[up] != paxos.Voter {
		t.Fatalf("all was refused, and members are %v", roles)
	}
	testenv.Eventually(t, "forced removal", func() bool {
		if n := c.leading(0); n != nil { // if the leader is the member to remove, the leader first transfers leadership
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if err := n.RemoveMemberEvenIfNoMajorityIsLeft(ctx, 0, up); err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUnknown) {
				t.Fatalf("forced: %v", err)
			}
		}
		for _, n := range c.nodes {
			if _, ok := n.Members(0).Find(up); !ok {
				return true
			}
		}
		return false
	})
	c.restart(down)
	testenv.Eventually(t, "leader of those that are left", func() bool { n := c.leading(0); return n != nil && n.opt.ID != up })
	c.stop(up)
	c.wantValues(0, c.propose(0, 5, 5), seq(0, 10))
	if roles := c.roles(); len(roles) != 2 || roles[up] != 0 {
		t.Fatalf("members are %v", roles)
	}
}

// TestStoppedMemberCanBeRemoved checks that removing a stopped member does not require a forced
// change.
func TestStoppedMemberCanBeRemoved(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	down := c.follower()
	c.stop(down)
	c.must("remove the one that is down", func(n *Node) error { return n.RemoveMember(testContext(t), 0, down) })
	c.wantValues(0, c.propose(0, 0, 5), seq(0, 5))
	if roles := c.roles(); len(roles) != 2 || roles[down] != 0 {
		t.Fatalf("members are %v", roles)
	}
}

// TestNewVoterMustBeCaughtUp adds a second voter to a single-member group. A voter with an empty
// log is rejected, because it would stall the group. A voter that has caught up is accepted.
func TestNewVoterMustBeCaughtUp(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c := newCluster(t, nil)
	c.propose(0, 0, 3)
	for len(c.nodes) > 1 {
		victim := c.follower()
		for c.nodes[victim] == nil {
			victim = victim%3 + 1
		}
		if victim == c.leader(0).opt.ID {
			continue // leadership has moved meanwhile
		}
		c.must("remove a follower", func(n *Node) error { return n.RemoveMember(testContext(t), 0, victim) })
		c.stop(victim)
	}
	l := listen(t, "127.0.0.1:0")
	c.start(4, l)
	blank := paxos.Member{ID: 4, Role: paxos.Voter, Addr: l.Addr().String()}
	if err := c.onLeader(func(n *Node) error { return n.AddMember(testContext(t), 0, blank) }); !errors.Is(err, ErrNoMajority) {
		t.Fatalf("a blank voter beside the only one: %v", err)
	}
	if _, err := c.leader(0).Behind(testContext(t), 0, 4); !errors.Is(err, ErrChange) {
		t.Fatalf("Behind for a non-member: %v", err)
	}
	m := c.add(5)
	m.Role = paxos.Voter
	c.must("make a learner that has caught up a voter", func(n *Node) error { return n.AddMember(testContext(t), 0, m) })
	c.stop(4)
	c.wantValues(0, c.propose(0, 3, 3), seq(0, 6))
}

// TestLeaderTransfersLeadershipBeforeBeingReplaced asks the leader to replace itself with a
// learner. The leader must transfer leadership, and the new leader then makes the replacement.
func TestLeaderTransfersLeadershipBeforeBeingReplaced(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.wantValues(0, c.propose(0, 0, 5), seq(0, 5))
	c.add(4)
	old := c.leader(0).opt.ID
	if err := c.onLeader(func(n *Node) error { return n.ReplaceMember(testContext(t), 0, old, 9) }); !errors.Is(err, ErrChange) {
		t.Fatalf("a successor that is not a member: %v", err)
	}
	c.must("replace the leader", func(n *Node) error { return n.ReplaceMember(testContext(t), 0, old, 4) })
	if roles := c.roles(); len(roles) != 3 || roles[4] != paxos.Voter || roles[old] != 0 {
		t.Fatalf("members are %v", roles)
	}
	c.stop(old)
	c.wantValues(0, c.propose(0, 5, 5), seq(0, 10))
}

// TestLeaderTransfersLeadershipBeforeBeingRemoved asks the leader to remove itself. It must
// transfer leadership and return ErrNotLeader, and the new leader then removes the old leader.
func TestLeaderTransfersLeadershipBeforeBeingRemoved(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.wantValues(0, c.propose(0, 0, 5), seq(0, 5))
	old := c.leader(0).opt.ID
	c.must("remove the leader", func(n *Node) error { return n.RemoveMember(testContext(t), 0, old) })
	if roles := c.roles(); len(roles) != 2 || roles[old] != 0 {
		t.Fatalf("members are %v", roles)
	}
}

// TestLeaseDurationCanBeChangedDuringBootstrap changes the lease duration while the group is still
// bootstrapping, and checks that the change is kept.
func TestLeaseDurationCanBeChangedDuringBootstrap(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c := newCluster(t, nil)
	if err := c.nodes[1].SetLease(0, 10*time.Millisecond); !errors.Is(err, ErrLease) {
		t.Fatalf("a lease shorter than a heartbeat: %v", err)
	}
	for _, n := range c.nodes {
		if err := n.SetLease(0, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "longer lease", func() bool { return c.leader(0).LeaseRemaining(0) > time.Minute })
	for id, n := range c.nodes {
		if st, err := n.Status(testContext(t), 0); err != nil || st.Length != time.Hour {
			t.Fatalf("node %d grants %v, %v", id, st.Length, err)
		}
	}
}
