package sim

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// These are the keys under which package replica stores its state records in the log.
const (
	keyPromise  = 1
	keyChosen   = 2
	keyMembers  = 3
	keySnapshot = 4
)

// entryCopy describes one node's copy of a log entry. The field sum is the checksum of the value.
// The field lsn is the position in the node's write-ahead log at which that value was first
// written.
type entryCopy struct {
	sum uint64
	lsn wal.LSN // 0 if the value was already durable before the last restart
	ok  bool

	// The ballot and LSN of the newest record for this instance. They can be later than those of
	// the first write, because a node may accept the same value again under a higher ballot.
	ballot paxos.Ballot
	newest wal.LSN

	// The field over is true if this entry's value replaced a different value that was already
	// durable. overSum is the checksum of the replaced value. Until the new value is synced, the
	// disk still has the replaced value, so the node's earlier votes for that value remain valid.
	over    bool
	overSum uint64
}

// durable returns the checksum of the value that this entry has on disk, given that the log is
// synced through LSN d. If the entry's latest value is not synced yet, the result describes the
// previous value, if any.
func (c *entryCopy) durable(d wal.LSN) (sum uint64, ok bool) {
	if c.ok && c.lsn <= d {
		return c.sum, true
	}
	return c.overSum, c.over
}

type mark struct {
	lsn     wal.LSN
	promise paxos.Ballot
	chosen  paxos.Instance
}

// logTracker wraps a replica's write-ahead log and records all writes. The checker can thus
// determine what is on disk without trusting the replica. A logTracker survives the crashes of its
// node.
type logTracker struct {
	n       *node
	log     *wal.Log
	copies  []entryCopy // by instance
	marks   []mark      // promises and chosen positions that are written, but not known to be durable
	promise paxos.Ballot
	chosen  paxos.Instance // the newest instance that is durably marked as chosen
	written paxos.Ballot   // newest promise written since the last restart
	base    paxos.Instance // the log is trimmed through this instance, possibly by a snapshot
	buf     []byte         // scratch buffer for the entry being recorded

	// damaged lists the chosen instances whose entries were found damaged when the log was opened.
	// The node's disk does not hold these values. The node is still allowed to acknowledge the
	// instances, because other members have the values.
	damaged []paxos.Instance
}

var _ replica.SyncedLog = (*logTracker)(nil)

func (l *logTracker) Append(recs ...wal.Record) (wal.LSN, error) {
	l.n.w.print.written(l.n.w.now, l.n, recs)
	last, err := l.log.Append(recs...)
	if err != nil {
		return last, err
	}
	for k := range recs {
		r := &recs[k]
		lsn := last - wal.LSN(len(recs)-1-k)
		switch {
		case r.Kind == wal.KindEntry:
			l.buf = append(append(l.buf[:0], r.Head...), r.Payload...)
			l.entry(paxos.Instance(r.Index), lsn, l.buf)
		case r.Key == keyPromise:
			b := ballotOf(r.Head)
			if b.Less(l.written) || b.Less(l.promise) {
				l.n.w.fail("promise-shrinks", "node %d writes promise %v after %v", l.n.id, b, l.written)
			}
			l.written = b
			l.marks = append(l.marks, mark{lsn: lsn, promise: b})
		case r.Key == keyChosen, r.Key == keyMembers:
			l.marks = append(l.marks, mark{lsn: lsn, chosen: paxos.Instance(binary.LittleEndian.Uint64(r.Head))})
		case r.Key == keySnapshot:
			through := paxos.Instance(binary.LittleEndian.Uint64(r.Head))
			l.marks = append(l.marks, mark{lsn: lsn, chosen: through})
			l.base = max(l.base, through)
		}
	}
	return last, nil
}

func (l *logTracker) Read(group wal.Group, index uint64) ([]byte, error) {
	return l.log.Read(group, index)
}

func (l *logTracker) State(group wal.Group, key uint8) ([]byte, bool) { return l.log.State(group, key) }

func (l *logTracker) Bounds(group wal.Group) (first, last uint64) { return l.log.Bounds(group) }

func (l *logTracker) Trimmed(group wal.Group) uint64 { return l.log.Trimmed(group) }

func (l *logTracker) TrimBelow(group wal.Group, index uint64) {
	l.base = max(l.base, paxos.Instance(index)-1)
	l.log.TrimBelow(group, index)
}

func (l *logTracker) Sync() (wal.LSN, error) { return l.log.Sync() }

func (l *logTracker) entry(i paxos.Instance, lsn wal.LSN, payload []byte) {
	for paxos.Instance(len(l.copies)) <= i {
		l.copies = append(l.copies, entryCopy{})
	}
	e, err := paxos.DecodeEntry(payload)
	if err != nil || e.Instance != i {
		l.n.w.fail("malformed-record", "node %d writes at instance %d: %v", l.n.id, i, err)
	}
	sum, c := sumOf(e.Kind, e.Data), &l.copies[i]
	if !c.ok || c.sum != sum {
		was, over := c.durable(l.log.Durable())
		*c = entryCopy{sum: sum, lsn: lsn, ok: true, over: over, overSum: was}
	}
	c.ballot, c.newest = e.Ballot, lsn
}

// advanceDurable updates the fields promise and chosen from the log records that have been synced
// since the last call.
func (l *logTracker) advanceDurable() {
	d := l.log.Durable()
	k := 0
	for ; k < len(l.marks) && l.marks[k].lsn <= d; k++ {
		l.take(l.marks[k])
	}
	l.marks = l.marks[k:]
}

func (l *logTracker) take(m mark) {
	if l.promise.Less(m.promise) {
		l.promise = m.promise
	}
	l.chosen = max(l.chosen, m.chosen)
}

// holds reports whether the value with the given checksum is on disk at instance i.
func (l *logTracker) holds(i paxos.Instance, sum uint64) bool {
	if i >= paxos.Instance(len(l.copies)) {
		return false
	}
	have, ok := l.copies[i].durable(l.log.Durable())
	return ok && have == sum
}

// durable reports whether the checker considers instance i stored on the node's disk. Normally,
// this requires the value itself to be on disk. If the entry is damaged or has been trimmed, it is
// enough that the disk records the instance as chosen.
func (l *logTracker) durable(i paxos.Instance) bool {
	if i <= l.chosen && (i <= l.base || slices.Contains(l.damaged, i)) {
		return true
	}
	if i >= paxos.Instance(len(l.copies)) {
		return false
	}
	_, ok := l.copies[i].durable(l.log.Durable())
	return ok
}

// crashed records a crash, after which unsynced records may or may not exist.
func (l *logTracker) crashed() {
	l.advanceDurable()
	d := l.log.Durable()
	for i := range l.copies {
		c := &l.copies[i]
		sum, ok := c.durable(d)
		certain := c.newest <= d
		*c = entryCopy{sum: sum, ok: ok, ballot: c.ballot}
		if !certain {
			c.newest = inDoubt
		}
	}
	l.marks = nil
}

// inDoubt marks an entry whose newest record may or may not have survived a crash.
const inDoubt = ^wal.LSN(0)

// reopened starts to track the log that a node has opened after a crash, and records which unsynced
// entries have survived. The parameter damaged lists the entries that were found corrupt. The node
// must know that each of those entries was chosen.
func (l *logTracker) reopened(log *wal.Log, damaged []paxos.Instance) {
	l.log = log
	l.written = paxos.Ballot{}
	l.damaged = damaged
	// Treat all state records in the newly opened log as durable. This includes records that were
	// unsynced at the crash, but have survived it.
	if b, ok := log.State(0, keyPromise); ok {
		l.take(mark{promise: ballotOf(b)})
	}
	for _, key := range []uint8{keyChosen, keyMembers} {
		if b, ok := log.State(0, key); ok {
			l.take(mark{chosen: paxos.Instance(binary.LittleEndian.Uint64(b))})
		}
	}
	first, last := log.Bounds(0)
	l.base = paxos.Instance(max(first, 1) - 1)
	if b, ok := log.State(0, keySnapshot); ok {
		through := paxos.Instance(binary.LittleEndian.Uint64(b))
		l.take(mark{chosen: through})
		l.base = max(l.base, through)
	}
	for uint64(len(l.copies)) <= last {
		l.copies = append(l.copies, entryCopy{})
	}
	for i := first; i < uint64(len(l.copies)); i++ {
		b, err := log.Read(0, i)
		if bad := new(wal.CorruptError); errors.As(err, &bad) && slices.Contains(damaged, paxos.Instance(i)) {
			if paxos.Instance(i) > l.chosen {
				l.n.w.fail("durable-lost", "node %d runs although instance %d, of which only %d are known to be chosen, is damaged", l.n.id, i, l.chosen)
			}
			continue
		}
		if errors.Is(err, wal.ErrNotFound) {
			if l.copies[i].ok {
				l.n.w.fail("durable-lost", "node %d has lost instance %d, which was on its disk", l.n.id, i)
			}
			continue
		}
		e, derr := paxos.DecodeEntry(b)
		if err != nil || derr != nil {
			l.n.w.fail("durable-lost", "node %d cannot read instance %d: %v %v", l.n.id, i, err, derr)
		}
		now := entryCopy{sum: sumOf(e.Kind, e.Data), ok: true, ballot: e.Ballot}
		if was := l.copies[i]; was.ok && was.newest != inDoubt && was != now {
			l.n.w.fail("durable-lost", "node %d has %v at instance %d, on its disk was %#x@%v", l.n.id, e, i, was.sum, was.ballot)
		}
		l.copies[i] = now
	}
}

func ballotOf(b []byte) paxos.Ballot {
	return paxos.Ballot{Round: binary.LittleEndian.Uint64(b), Node: paxos.NodeID(binary.LittleEndian.Uint64(b[8:]))}
}

// sumOf returns the checksum by which the checker identifies a value. A client's value begins with
// a unique eight-byte serial number, which serves as its checksum.
func sumOf(k paxos.EntryKind, data []byte) uint64 {
	switch k {
	case paxos.Noop:
		return 0
	case paxos.Normal:
		if len(data) >= 8 {
			return binary.LittleEndian.Uint64(data)
		}
		return 1 << 62
	}
	h := uint64(14695981039346656037)
	for _, b := range data {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return h | 1<<63
}
