package sim

import (
	"bytes"
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/paxos"
)

// decision is the value chosen at an instance.
type decision struct {
	sum     uint64
	kind    paxos.EntryKind
	members int // index, in checker.members, of the membership whose quorum chose this value
}

type proposed struct {
	size    int
	ackedAt paxos.Instance // the instance that was reported to the proposer; 0 if not reported yet
}

// checker tracks the chosen values. For each instance, it records the value from the first node
// that reports it as chosen, and checks that all other nodes report the same value.
type checker struct {
	w             *world
	decisions     []decision // indexed by instance; index 0 is unused
	members       []paxos.Members
	current       int
	values        []proposed // indexed by proposal number
	wanted        map[uint64]bool
	visible       paxos.Instance // newest instance that any client has observed
	replacedDisks []logTracker   // trackers for the faulty node's former disks, which were replaced by copies
	// The field suspended is true after a node's disk has been reverted to an older copy in a way
	// that the other members may not detect. Paxos then no longer guarantees agreement, so the
	// checks that rely on agreement are disabled. One requirement remains: nodes that have chosen
	// different values must report a conflict; see compareBranches.
	suspended bool
}

func newChecker(w *world, first paxos.Members) *checker {
	j := &checker{w: w, decisions: make([]decision, 1), members: []paxos.Members{first}, values: make([]proposed, 1), wanted: map[uint64]bool{}}
	j.wanted[sumOf(paxos.Membership, first.Encode())] = true
	return j
}

// value returns a new, unique value to propose.
func (j *checker) value(size int) []byte {
	b := make([]byte, 8+size)
	binary.LittleEndian.PutUint64(b, uint64(len(j.values)))
	for k := 8; k < len(b); k++ {
		b[k] = b[0]
	}
	j.values = append(j.values, proposed{size: len(b)})
	return b
}

// declared checks an entry that a node reports as chosen. The node must report instances in order,
// and must report the same value as all other nodes.
func (j *checker) declared(n *node, e *paxos.Entry) {
	if e.Instance != n.declared+1 {
		j.w.fail("order", "node %d declares instance %d chosen after %d", n.id, e.Instance, n.declared)
	}
	n.declared = e.Instance
	sum := sumOf(e.Kind, e.Data)
	if j.w.p.restore != noRestore {
		n.noteValue(e.Instance, sum)
	}
	if j.suspended {
		return
	}
	if e.Instance > paxos.Instance(len(j.decisions)) {
		j.w.fail("order", "node %d declares instance %d chosen, but instance %d is not chosen yet", n.id, e.Instance, len(j.decisions))
	}
	if e.Instance == paxos.Instance(len(j.decisions)) {
		j.decide(n, e, sum)
		return
	}
	if d := j.decisions[e.Instance]; d.sum != sum || d.kind != e.Kind {
		j.w.fail("two-values", "node %d says that %v %#x is chosen at instance %d, it was %v %#x", n.id, e.Kind, sum, e.Instance, d.kind, d.sum)
	}
}

// decide is called the first time that any node reports an instance as chosen. It validates the
// entry and records its value. All other nodes must then report the same value for that instance.
func (j *checker) decide(n *node, e *paxos.Entry, sum uint64) {
	switch e.Kind {
	case paxos.Normal:
		if sum == 0 || sum >= uint64(len(j.values)) || j.values[sum].size != len(e.Data) || bytes.Count(e.Data[8:], e.Data[:1]) != len(e.Data)-8 {
			j.w.fail("invented", "node %d: instance %d has a value that nobody proposed: %x", n.id, e.Instance, e.Data)
		}
	case paxos.Membership:
		if !j.wanted[sum] && !j.recovery(e.Data) {
			j.w.fail("invented", "node %d: instance %d has a membership that nobody proposed: %s", n.id, e.Instance, e.Data)
		}
	}
	votes, quorum := 0, j.members[j.current].Quorum()
	for _, m := range j.members[j.current].List {
		if m.Votes() && j.held(j.w.node(m.ID), e.Instance, sum) {
			votes++
		}
	}
	if votes < quorum {
		j.w.fail("not-durable", "node %d declares instance %d chosen, which is on the disks of %d members, not %d", n.id, e.Instance, votes, quorum)
	}
	j.decisions = append(j.decisions, decision{sum: sum, kind: e.Kind, members: j.current})
	if e.Kind == paxos.Normal {
		j.w.history.decided(sum, e.Instance)
	}
	if e.Kind == paxos.Membership {
		ms, err := paxos.DecodeMembers(e.Data)
		if err != nil {
			j.w.fail("invented", "instance %d: %v", e.Instance, err)
		}
		j.members = append(j.members, ms)
		j.current = len(j.members) - 1
	}
	j.w.stats.Chosen++
}

// acked checks the result of a proposal. The node must report success at most once for each value,
// and must name the instance at which the value was really chosen.
func (j *checker) acked(n *node, id uint64, i paxos.Instance, err error) {
	if err != nil {
		return // the outcome is unknown, so the value may or may not be chosen
	}
	if !j.suspended && (i >= paxos.Instance(len(j.decisions)) || j.decisions[i].kind != paxos.Normal || j.decisions[i].sum != id) {
		j.w.fail("told", "node %d tells a proposer that value %d is chosen at instance %d, which it is not", n.id, id, i)
	}
	if j.values[id].ackedAt != 0 {
		j.w.fail("told", "node %d tells a proposer twice about value %d", n.id, id)
	}
	j.values[id].ackedAt = i
	j.visible = max(j.visible, i)
	j.w.stats.Acknowledged++
}

// lease checks that no other node holds a lease while the given node does.
func (j *checker) lease(n *node) {
	if !n.holdsLease() || j.suspended {
		return
	}
	for _, o := range j.w.nodes {
		if o != n && o.holdsLease() {
			j.w.fail("two-leases", "nodes %d and %d hold a lease at once", n.id, o.id)
		}
	}
}

// sent checks an outgoing message. If the message is a promise or a vote, that promise or vote must
// already be on the sender's disk.
func (j *checker) sent(n *node, m *paxos.Message) {
	if m.Reject != paxos.RejectNone && m.Reject != paxos.RejectGap {
		return
	}
	switch m.Kind {
	case paxos.MsgPromise, paxos.MsgAccepted:
		n.disk.advanceDurable()
		if n.disk.promise.Less(m.Ballot) {
			j.w.fail("answer-before-sync", "node %d sends %v; its promise on disk is %v", n.id, m, n.disk.promise)
		}
		if m.Kind == paxos.MsgAccepted && m.Through > 0 && !n.disk.durable(m.Through) {
			j.w.fail("answer-before-sync", "node %d sends %v; instance %d is not on its disk", n.id, m, m.Through)
		}
	}
}

// restarted checks the state that a node has recovered after a restart: its promised ballot, its
// newest chosen instance and its membership.
func (j *checker) restarted(n *node, r *replica.Replica) {
	if p := r.Core().Promised(); p.Less(n.disk.promise) {
		j.w.fail("promise-shrinks", "node %d has promised %v after its restart, %v before", n.id, p, n.disk.promise)
	}
	if c := r.Core().Chosen(); c < n.disk.chosen {
		j.w.fail("chosen-shrinks", "node %d knows of %d chosen instances after its restart, of %d before", n.id, c, n.disk.chosen)
	}
	n.declared = r.Core().Chosen()
	if j.suspended {
		return
	}
	if n.declared >= paxos.Instance(len(j.decisions)) {
		j.w.fail("invented", "node %d knows after its restart that instance %d is chosen; nobody knew", n.id, n.declared)
	}
	j.checkMembers(n, r.Core().Members(), "after its restart")
	if first, _ := n.disk.Bounds(0); paxos.Instance(first) > n.app.through+1 && first > 1 {
		j.w.fail("log-gap", "the log of node %d begins at instance %d; its application has the effect of %d instances", n.id, first, n.app.through)
	}
}

// membersAfter returns which membership is in effect after instance i, as an index into the
// sequence of chosen memberships.
func (j *checker) membersAfter(i paxos.Instance) int {
	k := j.decisions[i].members
	if j.decisions[i].kind == paxos.Membership {
		k++
	}
	return k
}

// checkMembers checks that a node's membership matches the entries that it knows to be chosen.
func (j *checker) checkMembers(n *node, ms paxos.Members, when string) {
	if n.declared == 0 || j.suspended {
		return // nothing to compare: the node is blank, or its first membership is not chosen yet
	}
	want := j.membersAfter(n.declared)
	if !bytes.Equal(ms.Encode(), j.members[want].Encode()) {
		j.w.fail("members", "node %d has %s at instance %d the members %s, want %s", n.id, when, n.declared, ms.Encode(), j.members[want].Encode())
	}
}

// compareLogs checks the logs of all nodes against the recorded chosen values.
func (j *checker) compareLogs() {
	if j.suspended {
		j.compareBranches()
		return
	}
	for _, n := range j.w.nodes {
		if n.gone {
			continue
		}
		first, _ := n.log.Bounds(0)
		for i := paxos.Instance(first); i <= n.declared; i++ {
			e, err := n.rep.Read(i)
			if err != nil && j.w.unrecoverable(n, i) {
				continue
			}
			if err != nil {
				j.w.fail("logs-differ", "node %d cannot read instance %d: %v", n.id, i, err)
			}
			if d := j.decisions[i]; d.kind != e.Kind || d.sum != sumOf(e.Kind, e.Data) {
				j.w.fail("logs-differ", "node %d has %v at instance %d, chosen was %v %#x", n.id, e, i, d.kind, d.sum)
			}
		}
	}
}
