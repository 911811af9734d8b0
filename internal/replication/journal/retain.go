package journal

import (
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// TrimmableThrough returns the instance up to which a server no longer needs the log. The argument
// is the GTID set that the server has durably executed.
//
// The result is exact if the server has executed all transactions that the journal has processed.
// Otherwise it is rounded down to the newest checkpoint that the server has reached.
//
// The result precedes every XA transaction that is prepared but not yet committed or rolled back. A
// killed replica rolls such transactions back, and must receive them again.
func (j *Journal) TrimmableThrough(set *gtid.Set) paxos.Instance {
	j.mu.Lock()
	defer j.mu.Unlock()
	held, undecided := paxos.Instance(0), paxos.Instance(0)
	if set.ContainsSet(j.executed) {
		held, undecided = j.next-1, j.undecided()
		if j.classifier.open {
			held = j.classifier.first - 1
		}
	} else if n := j.index.within(set); n > 0 {
		c := &j.index.list[n-1]
		held, undecided = c.next-1, c.undecided
	}
	if undecided != 0 {
		held = min(held, undecided-1)
	}
	return held
}

// Undecided returns the instance at which the oldest undecided XA transaction begins, or 0 if there
// is no such transaction. An XA transaction is undecided if it is prepared, but not yet committed
// or rolled back.
func (j *Journal) Undecided() paxos.Instance {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.undecided()
}

// TrimPoint selects the checkpoint up to which the log may be trimmed, and returns the journal's
// state there. It selects the newest checkpoint that meets two limits. The parameter through is the
// last instance that may be removed. The parameter keep is the minimum number of bytes of log
// values that must remain. TrimPoint returns false if these limits allow no trimming.
//
// TrimPoint also returns false while the journal is still rereading the log after a restart (see
// FromSnapshot). An unread entry may cancel earlier transactions (see VoidKey). To reverse their
// effects, undoVoided must still find those transactions in the log.
func (j *Journal) TrimPoint(through paxos.Instance, keep uint64) (Base, bool) {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.next <= j.reread {
		return Base{}, false
	}
	for n := len(j.index.list) - 1; n >= 0; n-- {
		c := &j.index.list[n]
		if c.next <= first {
			break
		}
		if c.next-1 <= through && j.bytes-c.bytes >= keep {
			return c.base(), true
		}
	}
	return Base{}, false
}

// Locate finds the newest untrimmed log position from which a server with the given GTID set can
// resume replication, even after a crash. It returns the journal's state at that position.
//
// If possible, the position precedes the last transaction that the server has executed, so that
// trimming keeps that transaction. The reason is that a crash can make the server lose the GTIDs of
// earlier, trimmed transactions. The kept transaction then proves that the server has executed
// them; see index.find.
func (j *Journal) Locate(set *gtid.Set) (Base, error) {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	x := &j.index
	ordered := j.orderedGTIDs(set)
	at, forgotten, err := x.find(set, ordered, first)
	if err != nil || !forgotten.Empty() {
		return at.base(), err
	}
	n := x.within(set)
	undecided := x.list[n-1].undecided
	before := func() bool { return n > 1 && x.list[n-2].next >= first }
	if x.list[n-1].executed.ContainsSet(ordered) && before() {
		n--
	}
	for undecided != 0 && x.list[n-1].next > undecided && before() {
		n--
	}
	return x.list[n-1].base(), nil
}

// Distance measures a server's replication progress in bytes, given the server's GTID set. It
// splits the log at the checkpoint at which the server would resume reading. The first result
// (left) is the size of the log values after the checkpoint, which approximates the server's
// backlog. The second result (passed) is the size of the values before the checkpoint, counted from
// the journal's start. Distance returns a *TrimmedError if the server needs a trimmed part of the
// log.
func (j *Journal) Distance(set *gtid.Set) (left, passed uint64, err error) {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	at, _, err := j.index.find(set, j.orderedGTIDs(set), first)
	if err != nil {
		return 0, 0, err
	}
	return j.bytes - at.bytes, at.bytes, nil
}

// Newest returns the journal's state at its newest checkpoint. Another journal can start from that
// state.
func (j *Journal) Newest() Base {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.index.list[len(j.index.list)-1].base()
}

// Forget drops the checkpoints that precede the given log position, which is the first to be kept.
func (j *Journal) Forget(first paxos.Instance) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.index.forget(first)
	j.forgetFiles(j.index.list[0].files)
}

// Before returns the newest checkpoint position that lies at least the given number of bytes before
// instance i. It returns 0 if there is no such checkpoint.
func Before(j *Journal, i paxos.Instance, size uint64) paxos.Instance {
	j.mu.Lock()
	defer j.mu.Unlock()
	at, found := uint64(0), false
	for n := len(j.index.list) - 1; n >= 0; n-- {
		c := &j.index.list[n]
		if c.next-1 > i {
			continue
		}
		if !found {
			at, found = c.bytes, true
		}
		if at-c.bytes >= size {
			return c.next - 1
		}
	}
	return 0
}
