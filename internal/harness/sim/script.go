package sim

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Scenario is a script for real replicas. It controls partitions, message delays, proposals,
// crashes and restarts, and waits for the expected events. Like every schedule, it ends by healing
// all faults and checking that the group recovers.
type Scenario struct {
	Name string
	Why  string // the invariant that the scenario tests

	members paxos.Members
	play    func(s *script)
}

// FindScenario returns the scenario with the given name.
func FindScenario(name string) (Scenario, bool) {
	k := slices.IndexFunc(Scenarios, func(s Scenario) bool { return s.Name == name })
	if k < 0 {
		return Scenario{}, false
	}
	return Scenarios[k], true
}

// Run runs the scenario. If skipEarlyChecks is true, Run skips the checks that reveal a bug before it causes
// harm, such as the check that a promise is durable before it is sent. The run then fails only on
// actual harm, such as two values chosen for one instance.
func (sc Scenario) Run(skipEarlyChecks, tracing bool) (Stats, *Violation) {
	w := newWorld(1, tracing)
	w.skipEarlyChecks = skipEarlyChecks
	return w.play(func() {
		w.p = quiet(len(sc.members.List))
		w.faultsOff = true
		w.script = &script{w: w}
		w.build(sc.members)
		sc.play(w.script)
		w.script = nil
		w.heal()
	})
}

// quiet returns a profile without random faults.
func quiet(nodes int) profile {
	return profile{
		members: nodes, lease: 900 * time.Millisecond, heartbeat: 100 * time.Millisecond, tick: 10 * time.Millisecond, clockError: 0.01,
		delayMin: time.Millisecond, delayMax: time.Millisecond, ordered: true, syncMin: time.Millisecond, syncMax: time.Millisecond,
		inflight: 1 << 20, message: 64 << 10, segment: 8 << 10,
	}
}

// script is the interface through which a scenario controls the simulation.
type script struct {
	w      *world
	filter func(m *paxos.Message) msgAction // nil: all messages are delivered
	held   []*paxos.Message
}

// msgAction is what happens to a message on a link that is not cut.
type msgAction uint8

const (
	deliverMsg msgAction = iota
	dropMsg
	holdMsg // the message is held until script.release is called
)

func (s *script) passes(m *paxos.Message) bool {
	if s.filter == nil {
		return true
	}
	f := s.filter(m)
	if f == holdMsg {
		c := *m
		s.held = append(s.held, &c)
	}
	return f == deliverMsg
}

// release delivers the held messages and removes the filter.
func (s *script) release() {
	held := s.held
	s.filter, s.held = nil, nil
	for _, m := range held {
		s.w.net.deliver(s.node(m.From), s.node(m.To), m, false)
	}
}

func (s *script) node(id paxos.NodeID) *node { return s.w.node(id) }

// until runs the simulation until cond holds, and fails if it never does.
func (s *script) until(what string, cond func() bool) {
	end := s.w.now + simTime(20*time.Second)
	for !cond() {
		if s.w.now > end {
			s.w.fail("script", "never: %s; %s", what, s.w.describe())
		}
		s.w.next()
	}
	if s.w.tracing {
		s.w.tracef("-- %s", what)
	}
}

// runFor runs the simulation for d.
func (s *script) runFor(d time.Duration) {
	for end := s.w.now + simTime(d); s.w.now < end; {
		s.w.next()
	}
}

// sides partitions the network. Nodes on different sides cannot communicate, and nodes on no side
// are isolated.
func (s *script) sides(sides ...[]paxos.NodeID) {
	side := map[paxos.NodeID]int{}
	for k, list := range sides {
		for _, id := range list {
			side[id] = k + 1
		}
	}
	s.w.net.divide(func(from, to *node) bool { return side[from.id] == 0 || side[from.id] != side[to.id] })
}

// candidates sets which nodes may lead.
func (s *script) candidates(ids ...paxos.NodeID) {
	for _, n := range s.w.nodes {
		n.able = slices.Contains(ids, n.id)
		n.command(paxos.Event{Kind: paxos.EventCandidacy, Able: n.able})
	}
}

// first is the ID of the node that is the leader at the start of each scenario.
const first paxos.NodeID = 1

// elect makes the first node the leader and waits until all members know the chosen entries. It
// returns the newest instance.
func (s *script) elect() paxos.Instance {
	s.candidates(first)
	s.until("all follow the first leader", func() bool {
		n := s.node(first)
		for _, m := range s.w.checker.members[s.w.checker.current].List {
			if s.node(m.ID).declared != n.declared || s.node(m.ID).lead.Leader != first {
				return false
			}
		}
		return n.lead.Ready && n.holdsLease()
	})
	return s.node(first).declared
}

// propose submits a new value to the node with the ID first, and returns the value's unique serial
// number.
func (s *script) propose() uint64 {
	n, b := s.node(first), s.w.checker.value(8)
	sum := sumOf(paxos.Normal, b)
	n.queue = append(n.queue, proposal{sum, b})
	n.wake()
	return sum
}

// change requests a membership change on a leader.
func (s *script) change(id paxos.NodeID, ms paxos.Members) {
	s.w.checker.wanted[sumOf(paxos.Membership, ms.Encode())] = true
	s.node(id).command(paxos.Event{Kind: paxos.EventMembers, Members: &ms})
}

// awaitChosen waits until a node knows that an instance is chosen.
func (s *script) awaitChosen(id paxos.NodeID, i paxos.Instance) {
	s.until("it is chosen", func() bool { return s.node(id).declared >= i })
}

func (s *script) leads(id paxos.NodeID) bool { return s.node(id).up && s.node(id).lead.Leader == id }

// restart kills a process and restarts it immediately, without a power cut.
func (s *script) restart(id paxos.NodeID) {
	s.node(id).stop(false)
	s.node(id).restart()
}
