package sim

import (
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Scenarios lists the scripted scenarios. Three scenarios reproduce bugs that made another Paxos
// library choose two values for one instance. Two scenarios try to make two nodes hold a lease at
// once. For each scenario, package mutants injects the corresponding bug.
var Scenarios = []Scenario{
	{Name: "implicit-success", members: voters(5), play: implicitSuccess,
		Why: "a proposal for the next instance is no news that the one before is chosen, not even under the ballot at which it was accepted"},
	{Name: "promise-shrinks", members: voters(3), play: promiseShrinks,
		Why: "a value that is learned carries a ballot, which must not take the place of a higher promise"},
	{Name: "phase1-over-membership", members: paxos.Members{Cluster: "sim", List: []paxos.Member{
		{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter}, {ID: 3, Role: paxos.Voter}, {ID: 4, Role: paxos.Learner}}}, play: phase1OverMembership,
		Why: "promises of the old members say nothing about instances that the new members decide on"},
	{Name: "lease-from-receipt", members: voters(3), play: leaseFromReceipt,
		Why: "a lease runs from when it was asked for; the answer may be late"},
	{Name: "no-restart-wait", members: voters(3), play: noRestartWait,
		Why: "a restarted member has forgotten the lease that it granted, and must wait for it to expire"},
}

func voters(n int) paxos.Members {
	ms := paxos.Members{Cluster: "sim"}
	for k := range n {
		ms.List = append(ms.List, paxos.Member{ID: paxos.NodeID(k + 1), Role: paxos.Voter})
	}
	return ms
}

type ids = []paxos.NodeID

// implicitSuccess tests that a member does not conclude from a proposal for instance i+1 that the
// value it accepted for instance i was chosen. Nodes 1 and 2 accept a value for instance i while
// they are partitioned from nodes 3, 4 and 5. Those three nodes choose a different value for i.
// Node 1's delayed proposal for i+1 then reaches node 2.
func implicitSuccess(s *script) {
	i := s.elect() + 1
	s.sides(ids{1, 2}, ids{3, 4, 5})
	s.filter = func(m *paxos.Message) msgAction {
		if m.Kind == paxos.MsgAccept && m.From == 1 && m.To == 2 && m.First > i {
			return holdMsg // delay entries and heartbeats for instances after i
		}
		return deliverMsg
	}
	v := s.propose()
	s.until("2 has the value on disk", func() bool { return s.node(2).disk.holds(i, v) })
	s.runFor(10 * time.Millisecond)
	s.propose()
	s.candidates(3)
	s.awaitChosen(3, i)
	s.sides(ids{1, 3, 4, 5}, ids{2})
	s.awaitChosen(1, i)
	s.release()
	s.runFor(20 * time.Millisecond)
}

// promiseShrinks checks that a node's promised ballot does not decrease when the node learns a
// value that was chosen under an older ballot. The steps are:
//
//   - Node 3 promises node 2's new ballot.
//   - Node 3 learns a value that was chosen under node 1's older ballot, and restarts.
//   - Node 1, which still acts as leader, proposes a value to node 3 under the older ballot.
func promiseShrinks(s *script) {
	s.elect()
	s.sides(ids{1, 2})
	s.propose()
	s.until("the value is chosen", func() bool { return len(s.w.checker.values) > 1 && s.w.checker.values[1].ackedAt != 0 })
	i := s.w.checker.values[1].ackedAt
	s.awaitChosen(2, i)
	s.sides(ids{1}, ids{2, 3})
	s.filter = func(m *paxos.Message) msgAction {
		switch {
		case m.Kind == paxos.MsgAsk && m.From == 3:
			return dropMsg // keep node 3 from learning the value before it has promised
		case m.Kind == paxos.MsgAccept && m.From == 2 && m.To == 3:
			return holdMsg
		}
		return deliverMsg
	}
	s.candidates(2)
	s.until("2 leads", func() bool { return s.leads(2) })
	s.propose()
	s.awaitChosen(3, i)
	s.node(3).sync() // simulate a sync by another group that shares the log
	s.runFor(10 * time.Millisecond)
	s.restart(3)
	s.sides(ids{1, 3}, ids{2})
	s.until("1 gets its value chosen or gives up", func() bool { return s.node(1).declared > i || !s.leads(1) })
	s.sides(ids{1}, ids{2, 3})
	s.release()
	s.awaitChosen(2, i+1)
}

// phase1OverMembership checks an election that spans a membership change. Nodes 1 and 3 choose a
// membership in which node 4 replaces node 3 as a voter. Node 1 then chooses further values with
// node 4's votes. Node 2 is a competing candidate that has a promise from node 3. It discovers the
// new membership, and also tries to choose values with node 4's votes.
func phase1OverMembership(s *script) {
	i := s.elect() + 1
	s.sides(ids{1, 3, 4})
	s.filter = func(m *paxos.Message) msgAction {
		if m.From == 1 && m.To == 3 && m.Chosen >= i {
			return dropMsg // node 3 accepts the membership, but does not learn that it is chosen
		}
		return deliverMsg
	}
	s.change(1, paxos.Members{Cluster: "sim", List: []paxos.Member{
		{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter}, {ID: 3, Role: paxos.Learner}, {ID: 4, Role: paxos.Voter}}})
	s.awaitChosen(1, i)
	s.sides(ids{1, 4}, ids{2, 3})
	s.propose()
	s.awaitChosen(1, i+1)
	s.sides(ids{2, 3})
	s.candidates(2)
	s.awaitChosen(2, i)
	s.sides(ids{2, 3, 4})
	s.awaitChosen(2, i+1)
}

// leaseFromReceipt tries to make two nodes hold a lease at once. That would happen if a leader
// counted its lease from the arrival of a response instead of from its own request. The scenario
// delays node 2's response to the leader, node 1, by almost a lease duration. Soon after the
// response arrives, nodes 2 and 3 elect a new leader.
func leaseFromReceipt(s *script) {
	s.elect()
	s.sides(ids{1, 2})
	s.runFor(time.Second)
	s.filter = func(m *paxos.Message) msgAction {
		switch {
		case m.From != 2:
			return deliverMsg
		case m.Kind == paxos.MsgAccepted && len(s.held) == 0:
			return holdMsg
		}
		return dropMsg
	}
	s.until("2 answers", func() bool { return len(s.held) > 0 })
	s.candidates(3)
	late := s.held
	s.sides(ids{1}, ids{2, 3})
	s.filter = nil
	s.runFor(800 * time.Millisecond)
	s.held = late
	s.release()
	s.until("3 holds a lease", func() bool { return s.node(3).holdsLease() })
}

// noRestartWait tries to make two nodes hold a lease at once. Node 2 grants a lease to node 1, and
// forgets the lease in a restart. Node 3 then asks for node 2's vote. Node 2 must not vote until
// the forgotten lease has expired.
func noRestartWait(s *script) {
	s.elect()
	s.sides(ids{1, 2})
	s.candidates(3)
	s.runFor(1200 * time.Millisecond)
	s.restart(2)
	s.sides(ids{1}, ids{2, 3})
	s.until("3 holds a lease", func() bool { return s.node(3).holdsLease() })
}
