package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
)

// This file simulates faults that involve an old copy of a disk, such as a volume snapshot. The
// simulator first copies the disk of one node, called the victim. Later, it injects one of two
// faults:
//
//   - It reverts the victim's disk to the old copy.
//   - It switches the victim back and forth between the copy and the original disk, so that two
//     different disks act as the same member.

type restoreKind uint8

const (
	noRestore restoreKind = iota
	// A restore is called witnessed if all other members have seen a state of the node that is
	// newer than the restored copy. They can then detect that the disk is outdated, so all
	// invariants must hold. To arrange this, the simulator restarts the node after copying its
	// disk, and keeps all nodes connected until they have seen the newer state.
	witnessed
	// A restore is called unwitnessed if the other members may not have seen any state newer than
	// the restored copy. They may then not notice that the disk is outdated, and chosen values can
	// be lost. The simulation requires only that such a loss is detected later.
	unwitnessed
)

// witnessTime is how long all nodes must stay connected after a node's disk has been copied. In
// this time, every member sees that node's newer state, and can therefore later detect that the
// copy is outdated.
const witnessTime = 2 * time.Second

// diskCopy is everything that a node has on its disk.
type diskCopy struct {
	mem    *vfs.Mem
	disk   logTracker
	app    snapshot
	values []uint64
}

type restorer struct {
	copy      *diskCopy
	witnessed bool // all nodes have seen the victim vote since its disk was copied
	behind    side // the minority that was partitioned off; see leaveBehind
	watching  bool // true if the fault-free period (witnessTime) has begun, and the victim has kept voting since then
}

func (r *restorer) abortWatch() { r.watching = false }

func (r *restorer) endWatch() { r.witnessed = r.watching }

// makeRestore configures a schedule in which a disk is reverted, while other nodes crash and are
// partitioned.
func (p *profile) makeRestore(rng *rand.Rand) {
	p.guard, p.restore = true, oneOf(rng, witnessed, unwitnessed)
	p.spares = 0
	p.bitRot = false
	p.loss = 0
	p.stale = 0
	p.syncSlow = 0
	p.weights = [numFaultKinds]int{
		faultRestore: 10, faultPartition: 5, faultIsolateLeader: 4, faultHealNet: 4, faultCrash: 4, faultCrashLeader: 3,
		faultRestart: 2, faultTransfer: 1, faultPause: 1, faultTrim: 2, faultReconnect: 1,
	}
	p.every = oneOf(rng, 80*time.Millisecond, 200*time.Millisecond)
	p.length = between(rng, 5*time.Second, 11*time.Second)
	switch {
	case p.restore == unwitnessed:
		p.weights[faultRestore] = 30
		p.trimEagerly = false
		p.reads = false
		p.weights[faultTrim] = 0
	case rng.IntN(3) == 0:
		p.reshuffle = true
		p.members = 5
		p.weights[faultMembers] = 3
	}
}

// restoreStep performs the next step of the fault that reverts one node's disk to an old copy. The
// steps are: copy the disk, let the other nodes see a newer state of that node, and restore the
// copy.
func (t *faultInjector) restoreStep() {
	w := t.w
	r := &t.restore
	n := t.victim
	switch {
	case r.copy == nil:
		if n.up && t.bootstrapped(nil) {
			r.copy = n.copyDisk()
			t.leaveBehind(w.p.restore == unwitnessed)
		}
	case w.p.restore == witnessed && !r.witnessed:
		t.witness()
	case r.behind == nil && t.leaveBehind(w.rng.IntN(2) == 0):
	default:
		t.restoreDisk()
	}
}

// leaveBehind sets up the worst case for reverting one node (the victim) to an old copy of its
// disk. It cuts off a minority of the other nodes, so that every value chosen from then on needs
// the victim's vote. Later, restoreDisk reverts the disk, which erases those votes, and connects
// the victim to the minority. Together they form a majority in which no node knows the chosen
// values. leaveBehind reports whether it created the partition.
func (t *faultInjector) leaveBehind(wanted bool) bool {
	w, r := t.w, &t.restore
	if !wanted || w.rng.IntN(4) == 0 {
		return false
	}
	r.behind = side{}
	for _, k := range w.rng.Perm(len(w.nodes)) {
		if n := w.nodes[k]; n != t.victim && len(r.behind) < len(w.nodes)/2 {
			r.behind[n.id] = true
		}
	}
	t.separateBehind()
	return true
}

func (t *faultInjector) separateBehind() {
	w, behind := t.w, t.restore.behind
	w.net.divide(func(from, to *node) bool { return behind[from.id] != behind[to.id] })
	t.quietUntil = w.now + simTime(w.between(200*time.Millisecond, 3*time.Second))
}

// witness prepares a restore that all members can detect. It restarts the node whose disk was
// copied (the victim), which makes the victim's state newer than the copy. It then leaves all nodes
// running and connected for witnessTime, so that they all see the newer state.
func (t *faultInjector) witness() {
	w, r := t.w, &t.restore
	w.net.healAll()
	t.victim.stop(false)
	for _, n := range w.nodes {
		n.paused = false
		if !n.up {
			n.restart()
		}
		n.wake()
	}
	t.quietUntil, r.watching = w.now+simTime(witnessTime), true
	w.later(witnessTime, itemWitnessed)
}

func (t *faultInjector) restoreDisk() {
	w := t.w
	r := &t.restore
	n := t.victim
	n.stop(true)
	back, current := r.copy, n.copyDisk()
	w.checker.replacedDisks = append(w.checker.replacedDisks, current.disk)
	if w.rng.IntN(3) == 0 {
		r.copy, r.witnessed = current, false
	}
	n.mem = back.mem.CrashClone(w.rng)
	n.disk = back.disk
	n.app = back.app
	n.values = slices.Clone(back.values)
	n.disk.copies = slices.Clone(n.disk.copies)
	w.checker.suspended = w.p.restore == unwitnessed
	w.stats.Restores++
	if r.behind != nil {
		r.behind[n.id] = true
		t.separateBehind()
		r.behind = nil
	}
	if w.tracing {
		w.tracef("-- n%d gets another disk", n.id)
	}
	w.queue.push(item{at: w.now + simTime(w.between(0, 300*time.Millisecond)), kind: itemRestart, node: n.index, incarnation: n.incarnation})
}

// copyDisk returns a copy of the node's disk with only the data that would survive a power cut now.
func (n *node) copyDisk() *diskCopy {
	c := &diskCopy{mem: n.mem.CrashClone(n.w.rng), disk: n.disk, app: n.app, values: slices.Clone(n.values)}
	c.disk.copies = slices.Clone(c.disk.copies)
	if n.up {
		c.disk.crashed()
	}
	return c
}

// reconnect notifies this node that the given node has opened a new connection to it.
func (n *node) reconnect(from *node) {
	if n.up && n != from {
		n.rep.Reconnected(from.id)
		n.wake()
	}
}

func (n *node) noteValue(i paxos.Instance, sum uint64) {
	for paxos.Instance(len(n.values)) <= i {
		n.values = append(n.values, 0)
	}
	n.values[i] = sum
}

// held reports whether a node has stored the given value at instance i. The value may be on the
// node's current disk, or on an earlier disk that the simulator has since replaced with a copy.
func (j *checker) held(n *node, i paxos.Instance, sum uint64) bool {
	return n.disk.holds(i, sum) || (n == j.w.faults.victim && slices.ContainsFunc(j.replacedDisks, func(l logTracker) bool { return l.holds(i, sum) }))
}

// recovery reports whether data encodes the membership change that a node requests in order to vote
// again after its disk was restored. Such a change modifies only that node's Recovery field in the
// current membership.
func (j *checker) recovery(data []byte) bool {
	ms, err := paxos.DecodeMembers(data)
	return err == nil && j.w.stats.Restores > 0 && slices.EqualFunc(ms.List, j.members[j.current].List, func(a, b paxos.Member) bool {
		if a.ID == j.w.faults.victim.id {
			a.Recovery = b.Recovery
		}
		return a == b
	})
}

// integrity checks that a node's report of lost state or diverged logs is not a false alarm. For
// example, a node must not report lost state unless its disk was restored from a copy.
func (j *checker) integrity(n *node, in replica.Integrity) {
	t := &j.w.faults
	if in.LostBy != 0 {
		if n != t.victim || j.w.stats.Restores == 0 {
			j.w.fail("false-alarm", "node %d abstains because of node %d, although its disk was never restored", n.id, in.LostBy)
		}
		t.restore.abortWatch()
		if n.integrity.LostBy == 0 {
			j.w.stats.Abstained++
		}
	}
	if len(in.Conflicts) > 0 && !j.suspended {
		j.w.fail("false-alarm", "node %d reports the conflicts %v in a single history", n.id, in.Conflicts)
	}
	if j.w.tracing {
		j.w.tracef("n%d integrity %+v", n.id, in)
	}
	n.integrity = in
}

// settled reports whether the group has recovered from a disk restore: the node with the restored
// disk votes again, and all nodes whose logs have diverged report a conflict.
func (w *world) settled() bool {
	if w.checker.suspended {
		if a, _ := w.undetectedDivergence(); a != nil {
			return false
		}
	}
	return w.faults.victim.integrity.LostBy == 0
}

// firstDivergence returns the first instance for which two nodes have reported different chosen values. It
// returns 0 if the nodes agree.
func firstDivergence(a, b *node) paxos.Instance {
	for i := paxos.Instance(1); i <= min(a.declared, b.declared); i++ {
		if a.values[i] != b.values[i] {
			return i
		}
	}
	return 0
}

func (n *node) refuses(o *node) bool {
	return slices.ContainsFunc(n.integrity.Conflicts, func(c replica.Conflict) bool { return c.Member == o.id })
}

// undetectedDivergence looks for nodes a and b that have chosen different values for the same
// instance, although a has not reported a conflict with b. Both results are nil if there is no such
// pair.
func (w *world) undetectedDivergence() (a, b *node) {
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if firstDivergence(a, b) != 0 && !a.refuses(b) {
				return a, b
			}
		}
	}
	return nil, nil
}

// conflictReported reports whether some nodes' logs have diverged, and all affected nodes have
// detected the conflict.
func (w *world) conflictReported() bool {
	if a, _ := w.undetectedDivergence(); a != nil || !slices.ContainsFunc(w.nodes, func(n *node) bool { return len(n.integrity.Conflicts) > 0 }) {
		return false
	}
	w.stats.Conflicts = 1
	return true
}

// compareBranches fails if diverged histories have gone undetected.
func (j *checker) compareBranches() {
	if !j.suspended {
		return
	}
	if a, b := j.w.undetectedDivergence(); a != nil {
		j.w.fail("silent-branch", "nodes %d and %d have chosen different values at instance %d, and node %d reports no conflict",
			a.id, b.id, firstDivergence(a, b), a.id)
	}
}
