package sim

import (
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// snapshot models the application's state after it has applied the log up to and including a given
// instance.
type snapshot struct {
	through paxos.Instance
	members paxos.Members // the membership in effect at the snapshot's last instance
}

// The simulator models a node's application with two values: node.app is the application's durable
// state, and node.pendingSnapshot is a snapshot fetched from another node. The application may trim
// the log entries that it has applied. The log must always keep the entries that the application
// has yet to apply.

// trimOwn makes a node's application state durable, and trims log entries that the application has
// applied. Unlike faultInjector.trim, it ignores whether other nodes still need those entries.
func (t *faultInjector) trimOwn(n *node) {
	w := t.w
	low := n.declared
	if w.rng.IntN(2) == 0 {
		n.disk.advanceDurable()
		low = min(low, n.disk.chosen)
	}
	if low <= n.app.through {
		return
	}
	n.app = w.checker.snapshotAt(low)
	keep := paxos.Instance(0)
	if w.rng.IntN(3) == 0 {
		keep = paxos.Instance(w.rng.Int64N(int64(low) + 1))
	}
	n.disk.TrimBelow(0, uint64(low-keep)+1)
	if w.rng.IntN(2) == 0 {
		n.sync()
	}
}

// snapshotAt returns the correct snapshot for instance i.
func (j *checker) snapshotAt(i paxos.Instance) snapshot {
	return snapshot{i, j.members[j.membersAfter(i)]}
}

// seek starts looking for a snapshot if the other nodes have trimmed entries that this node needs.
func (n *node) seek() {
	if n.seeking || n.rep.Core().Lacking() == 0 {
		return
	}
	n.seeking = true
	n.w.queue.push(item{at: n.w.now + simTime(n.w.between(time.Millisecond, 300*time.Millisecond)), kind: itemSeek, node: n.index, incarnation: n.incarnation})
}

// copySnapshot starts copying a snapshot from another node. The snapshot can be outdated. Copying
// takes time, during which either node can crash, become the leader or learn new entries.
func (n *node) copySnapshot() {
	w := n.w
	from := w.nodes[w.rng.IntN(len(w.nodes))]
	if from == n || !from.up || from.declared == 0 {
		n.seeking = false // retry later
		n.wake()
		return
	}
	n.copied = w.checker.snapshotAt(from.declared)
	if old := from.app.through; old > 0 && !w.faultsOff && w.rng.IntN(3) == 0 {
		n.copied = from.app
	}
	w.queue.push(item{at: w.now + simTime(w.between(time.Millisecond, 500*time.Millisecond)), kind: itemCopied, node: n.index, incarnation: n.incarnation})
}

// deliverSnapshot passes a copied snapshot to the node. Installing it takes two steps: the
// application stores the snapshot durably, and then the log records the snapshot. The simulator
// sometimes crashes the node between these steps.
func (n *node) deliverSnapshot() {
	w := n.w
	n.seeking = false
	if n.app.through < n.copied.through {
		n.app = n.copied
	}
	if !w.faultsOff && w.rng.IntN(5) == 0 {
		n.crash()
		return
	}
	n.pendingSnapshot = &n.copied
	n.wake()
}

// install installs the pending snapshot in the node's replica, as package host does in production.
// It returns false if the node crashed during the installation.
func (n *node) install(now paxos.Time) (alive bool) {
	w, s := n.w, *n.pendingSnapshot
	n.pendingSnapshot = nil
	if !w.faultsOff && w.rng.IntN(3) == 0 {
		n.opsLeft = w.rng.IntN(4) // power may fail during the sync
	}
	was := n.declared
	r, answers, err := n.rep.Install(&n.disk, w.config(n.id), s.through, s.members, now)
	if w.tracing {
		w.tracef("-- n%d installs a snapshot through %d of %s: %v", n.id, s.through, s.members.Encode(), err)
	}
	n.opsLeft = -1
	switch {
	case errors.Is(err, replica.ErrOldSnapshot):
		w.stats.Refused++
		return true
	case n.powerFailed:
		n.crashFor(true, w.between(0, 300*time.Millisecond))
		return false
	case errors.Is(err, wal.ErrNoSpace):
		return true // the snapshot is fetched again
	case err != nil:
		n.logFailed(err)
		return false
	}
	w.stats.Snapshots++
	n.rep = r
	n.disk.advanceDurable()
	w.checker.restarted(n, r)
	if n.declared < was {
		w.fail("order", "node %d goes back from instance %d to %d with a snapshot", n.id, was, n.declared)
	}
	for k := range answers {
		answers[k].Deliver()
	}
	n.command(paxos.Event{Kind: paxos.EventCandidacy, Able: n.able})
	return true
}

// complete finishes a snapshot installation that a crash interrupted: the application has restored
// the snapshot, but the log does not record it yet.
func (n *node) complete(log *wal.Log) error {
	st, err := replica.RecoverMetadata(log, 0)
	if err != nil || st.Chosen >= n.app.through {
		return err
	}
	if err := replica.Install(log, 0, n.app.through, n.app.members); err != nil {
		return err
	}
	n.w.stats.Snapshots++
	return nil
}
