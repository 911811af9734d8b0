package sim

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// Simulated disks fail in four ways:
//
//   - A power cut loses or tears unsynced writes (see stop).
//   - Bits flip at any time, on one node per schedule. The node repairs chosen entries from other
//     members; after any other damage it permanently refuses to run.
//   - The disk is temporarily full.
//   - A sync fails, which ends the process. The unsynced data may stay readable without ever
//     reaching the disk.

// noSpacePause is the delay before a node retries a sync or a restart on a full disk.
const noSpacePause = 250 * time.Millisecond

var errDisk = fmt.Errorf("bad disk: %w", syscall.EIO)

// failSync returns the fault that makes a sync fail. The unsynced data may stay readable without
// ever reaching the disk.
func (n *node) failSync() vfs.Fault {
	n.failNextSync = false
	n.w.stats.SyncFails++
	return vfs.Fault{Err: errDisk, Drop: n.w.rng.IntN(3) > 0}
}

// doSync syncs the log. It returns 0 if the disk is full or the sync has failed.
func (n *node) doSync() wal.LSN {
	if n.failed {
		return 0
	}
	lsn, err := n.log.Sync()
	n.full = errors.Is(err, wal.ErrNoSpace)
	switch {
	case n.full:
		n.w.stats.Full++
		return 0
	case err == nil:
		return lsn
	case !errors.Is(err, errDisk):
		n.w.fail("log-error", "node %d cannot sync: %v", n.id, err)
	}
	// Delay the end of the process briefly. In a real process, other goroutines also keep running
	// for a moment after a sync has failed.
	n.failed = true
	n.w.queue.push(item{at: n.w.now + simTime(n.w.between(0, 5*time.Millisecond)), kind: itemEnd, node: n.index, incarnation: n.incarnation})
	return 0
}

// logFailed ends a node's process after an append to its log has returned an error.
func (n *node) logFailed(err error) {
	if !errors.Is(err, errDisk) {
		n.w.fail("log-error", "node %d: %v", n.id, err)
	}
	n.end()
}

// end terminates the node's process after a disk failure. One time in four, the machine also loses
// power. Otherwise, unsynced data survives, but a later power cut can still destroy it.
func (n *node) end() {
	n.crashFor(n.w.rng.IntN(4) == 0, n.w.between(0, 300*time.Millisecond))
}

// cannotStart handles a node that has failed to start. If its disk is full, the node retries later.
// If injected corruption has damaged its log, it stays down permanently. Any other error fails the
// simulation.
func (n *node) cannotStart(what string, err error) {
	w := n.w
	n.mem.Kill() // releases the log's file lock
	bad := new(wal.CorruptError)
	switch {
	case errors.Is(err, wal.ErrNoSpace):
		w.queue.push(item{at: w.now + simTime(noSpacePause), kind: itemRestart, node: n.index, incarnation: n.incarnation})
	case n.corrupted && (errors.Is(err, replica.ErrDamaged) || errors.As(err, &bad)):
		n.gone = true
		w.stats.Lost++
		if w.tracing {
			w.tracef("-- n%d is lost: %v", n.id, err)
		}
	default:
		w.fail("restart", "node %d cannot %s: %v", n.id, what, err)
	}
}

// flipBits flips one bit, or a few nearby bits, on the disk of the node that was selected for
// corruption.
func (t *faultInjector) flipBits() {
	w := t.w
	n := t.victim
	names, err := n.mem.List("/log")
	if err != nil || len(names) == 0 || n.gone || !t.bootstrapped(n) {
		return
	}
	name := "/log/" + names[w.rng.IntN(len(names))]
	const header = 4096
	size := n.mem.Written(name)
	if size == 0 {
		return
	}
	at := w.rng.Int64N(size)
	if at < header && size > header && w.rng.IntN(8) > 0 {
		at = header + w.rng.Int64N(size-header) // prefer to corrupt the records, which follow the segment header
	}
	for range 1 + w.rng.IntN(2) {
		n.mem.Rot(name, 8*at+w.rng.Int64N(64))
		w.stats.Flips++
	}
	// Sometimes overwrite the whole sector. Overwrite it with zeros only if at least two newer log
	// segments exist, because at the end of the log, recovery would mistake a zeroed sector for a
	// torn write.
	switch old := slices.Index(names, filepath.Base(name)) < len(names)-2; {
	case at%8 == 3:
		n.mem.Spoil(name, at, false)
	case at%8 == 5 && old:
		n.mem.Spoil(name, at, true)
	}
	n.corrupted = true
	if w.tracing {
		w.tracef("-- n%d rots in %s at %d of %d", n.id, name, at, size)
	}
}

// bootstrapped reports whether the initial members have durably stored the first log entry, which
// holds the initial membership, and know that it is chosen. It skips the node without, which may be
// nil. That node's disk must not be damaged until the result is true, because the disk may hold the
// only copy of the entry.
func (t *faultInjector) bootstrapped(without *node) bool {
	w := t.w
	for _, m := range w.checker.members[0].List {
		if n := w.node(m.ID); n != without && (n.declared < 1 || !n.disk.durable(1)) {
			return false
		}
	}
	return true
}

// survivable reports whether a membership would still have a quorum after losing the victim, which
// is the node whose disk the simulation corrupts or reverts to an old copy.
func (t *faultInjector) survivable(ms paxos.Members) bool {
	w := t.w
	if !w.p.bitRot && w.p.restore == noRestore {
		return true
	}
	votes, voters := 0, 0
	for _, m := range ms.List {
		if m.ID == t.victim.id {
			continue
		}
		if m.Votes() {
			votes++
		}
		if m.Role == paxos.Voter {
			voters++
		}
	}
	return votes >= ms.Quorum() && voters > 0
}

// fill lets the disk of a node run out of space for a while.
func (t *faultInjector) fill(n *node) {
	w := t.w
	n.mem.SetFreeSpace(w.rng.Int64N(10 << 10))
	w.queue.push(item{at: w.now + simTime(w.between(10*time.Millisecond, 2*time.Second)), kind: itemFreeSpace, node: n.index})
}

// repaired checks that an entry that a node has repaired equals the chosen entry.
func (j *checker) repaired(n *node, i paxos.Instance) {
	j.w.stats.Repaired++
	e, err := n.rep.Read(i)
	if err != nil {
		j.w.fail("logs-differ", "node %d has repaired instance %d and cannot read it: %v", n.id, i, err)
	}
	if d := j.decisions[i]; d.kind != e.Kind || d.sum != sumOf(e.Kind, e.Data) {
		j.w.fail("logs-differ", "node %d has repaired instance %d with %v, chosen was %v %#x", n.id, i, e, d.kind, d.sum)
	}
}

// allRepaired reports whether the node whose disk was corrupted can read its whole log again. Like
// a real application, it requests a repair for each entry that it cannot read. It ignores entries
// that cannot be repaired because no other member still has a copy.
func (w *world) allRepaired() bool {
	n := w.faults.victim
	if !n.corrupted || n.gone {
		return true
	}
	whole := true
	first, _ := n.log.Bounds(0)
	for i := paxos.Instance(first); i <= n.declared; i++ {
		if _, err := n.rep.Read(i); err != nil && !w.unrecoverable(n, i) {
			n.rep.Repair(n.now(), i)
			whole = false
		}
	}
	n.wake()
	return whole
}

// unrecoverable reports whether a chosen entry is lost for good: the given node cannot read it, and
// no other current member has it in its log.
func (w *world) unrecoverable(n *node, i paxos.Instance) bool {
	if !n.corrupted {
		return false
	}
	for _, m := range w.checker.members[w.checker.current].List {
		if o := w.node(m.ID); o != n && o.up && o.declared >= i {
			if _, err := o.rep.Read(i); err == nil {
				return false
			}
		}
	}
	return true
}
