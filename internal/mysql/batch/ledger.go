package batch

import (
	"errors"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/notify"
)

const (
	// behindAfter is how long a transaction may stay uncommitted before the applier is considered to be
	// lagging.
	behindAfter = 500 * time.Millisecond
	// urgentFor is how long the effect of Ledger.AddWaiter lasts after the caller has stopped
	// waiting. During that time, transactions are still sent without a batching delay.
	urgentFor = 100 * time.Millisecond
	// maxIdle limits how long Ledger.Pause can leave the applier without work. After this time, the
	// transactions of a waiting batch are sent one by one.
	maxIdle = 500 * time.Millisecond
	// minHeld and maxSplit decide whether a batch waits or is split while Ledger.Pause has disabled
	// batching. Splitting means that the batch's transactions are sent one by one. A batch of fewer
	// than minHeld transactions is always split. Larger batches occur only on a follower with a
	// backlog. They are split until they have supplied maxSplit transactions in total, which keeps
	// the applier busy for about as long as a pause lasts. After that, large batches wait for the
	// pause to end.
	minHeld, maxSplit = 64, 1024
)

// Errors returned by Ledger.Reserve.
var (
	// ErrFull means that all rows of Table are in use. Ledger.Changed signals when to try again.
	ErrFull = errors.New("too many batches are in progress")
	// ErrPaused means that the batch must wait until batching resumes (see Ledger.Pause).
	// Ledger.Changed signals when to try again.
	ErrPaused = errors.New("batches are paused")
	// ErrSuspended means that the transactions must be sent one by one instead of as a batch.
	ErrSuspended = errors.New("batches are suspended")
)

// Stream identifies one connection of the replica to its source.
type Stream uint64

// pending is a batch that has been sent to the server, but whose GTIDs may still be missing from
// gtid_executed.
type pending struct {
	label gtid.GTID
	all   *gtid.Set
	slot  int
}

// Ledger tracks the pending batches of one server. It is safe for concurrent use.
//
// Invariant: the server's data contains exactly the transactions in its gtid_executed, plus the
// transactions of each pending batch whose label (last GTID) is in gtid_executed. A row of Table is
// reused only after the server has stored that row's GTIDs in gtid_executed. After a crash, the
// complete GTID set can therefore be recovered from Table.
type Ledger struct {
	// reading prevents the Executed method from returning a GTID set with gaps. Executed first
	// queries the server's gtid_executed, and then adds the GTIDs of the batches in this ledger. If
	// a batch left the ledger between these steps, both steps could miss its GTIDs. Executed
	// therefore holds a read lock throughout.
	reading sync.RWMutex

	mu      sync.Mutex
	pending []pending // in the order of the log
	stored  []pending // batches that are no longer pending, but whose GTIDs a concurrent query of gtid_executed may still miss
	used    uint64    // bitmap of the rows of Table that pending batches use
	stream  Stream
	changed notify.Broadcast
	// single is the last batch of one transaction, until it is known to have committed. Such a
	// batch leaves no gap in gtid_executed, so it is not pending. It matters only to Fail.
	single gtid.GTID
	// marks samples the transactions that have been sent, and are not known to have committed.
	marks     []mark
	lostSince time.Time // see forgetLost

	paused      int       // calls of Pause that have not ended
	split       uint64    // transactions of large batches that were sent one by one during the current pause
	idleSince   time.Time // when the last batch was removed or the first pause began, whichever is later
	failed      *gtid.Set // transactions to apply separately after an applier error; see Fail
	serialUntil time.Time
	waiters     int
	urgentUntil time.Time
	wake        notify.Broadcast
}

// Changed returns a channel that is closed when a batch is added or removed, a pause or suspension
// begins or ends, or AddWaiter is called.
func (l *Ledger) Changed() <-chan struct{} { return l.changed.Wait() }

// Attach registers a new connection from the replica, and invalidates all earlier connections. The
// argument is the set of GTIDs that the replica has executed or received. If this set contains the
// label (last GTID) of a pending batch, Attach adds the batch's other GTIDs to the set. Otherwise
// the replica has lost the batch, and Attach removes the batch from the ledger.
func (l *Ledger) Attach(received *gtid.Set) Stream {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stream++
	l.remove(func(p pending) bool { return !received.Contains(p.label) })
	l.complete(received)
	l.forgetLost(received)
	return l.stream
}

// remove deletes pending batches. The caller holds mu.
func (l *Ledger) remove(which func(pending) bool) {
	if len(l.pending) > 0 {
		l.idleSince = time.Now()
	}
	l.pending, l.used = slices.DeleteFunc(l.pending, which), 0
	for _, p := range l.pending {
		l.used |= 1 << p.slot
	}
	l.changed.Send()
}

// complete adds the GTIDs of batched transactions to a GTID set. The server knows a batch only by
// its label, which is the GTID of its last transaction. If the set contains a label, complete
// therefore adds the other GTIDs of that batch. The caller holds mu.
func (l *Ledger) complete(set *gtid.Set) {
	for _, list := range [][]pending{l.stored, l.pending} {
		for _, p := range list {
			if set.Contains(p.label) {
				set.Union(p.all)
			}
		}
	}
}

// Reserve records a batch before it is sent, and returns the row of Table in which the batch stores
// its GTIDs. A batch of one transaction needs no row, and never has to wait.
func (l *Ledger) Reserve(s Stream, label gtid.GTID, all *gtid.Set) (slot int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s != l.stream || l.failed != nil {
		return 0, ErrSuspended
	}
	if all.Count() == 1 {
		if l.single.GNO == 0 {
			l.changed.Send()
		}
		l.single = label
		return 0, nil
	}
	if l.paused > 0 {
		return 0, l.holdOrSplit(all.Count())
	}
	if slot = bits.TrailingZeros64(^l.used); slot == slots {
		return 0, ErrFull
	}
	l.pending, l.used = append(l.pending, pending{label, all, slot}), l.used|1<<slot
	l.changed.Send()
	return slot, nil
}

// holdOrSplit decides what happens to a batch while Pause has disabled batching. It returns
// ErrPaused to make the batch wait, or ErrSuspended to have its transactions sent one by one. The
// caller holds mu.
func (l *Ledger) holdOrSplit(transactions uint64) error {
	if transactions < minHeld {
		return ErrSuspended
	}
	if l.split >= maxSplit && (len(l.pending) > 0 || time.Since(l.idleSince) < maxIdle) {
		return ErrPaused
	}
	l.split += transactions
	return ErrSuspended
}

// Executed calls query to read the server's gtid_executed, and adds the other GTIDs of each
// committed batch. It returns the GTIDs of all committed transactions, and the subset that is still
// missing from gtid_executed.
func (l *Ledger) Executed(query func() (*gtid.Set, error)) (all, missing *gtid.Set, err error) {
	l.reading.RLock()
	defer l.reading.RUnlock()
	known, err := query()
	if err != nil {
		return nil, nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	all = known.Clone()
	l.complete(all)
	missing = all.Minus(known)
	return all, missing, nil
}

// Stored tells the ledger that the given GTID set has been added to the server's gtid_executed. The
// batches in that set are then no longer pending. The set must be a result of the Executed method.
func (l *Ledger) Stored(executed *gtid.Set) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(func(p pending) bool {
		done := executed.Contains(p.label)
		if done {
			l.stored = append(l.stored, p)
		}
		return done
	})
	if l.reading.TryLock() {
		l.stored = nil
		l.reading.Unlock()
	}
	l.marks = slices.DeleteFunc(l.marks, func(m mark) bool { return executed.Contains(m.label) })
	if executed.Contains(l.single) {
		l.single = gtid.GTID{}
	}
	if l.failed != nil && executed.ContainsSet(l.failed) {
		l.failed = nil
	}
}

// Committed tells the ledger that gtid_executed has a label. A batch of several transactions stays pending until Stored.
func (l *Ledger) Committed(label gtid.GTID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) > 0 {
		return
	}
	l.marks = slices.DeleteFunc(l.marks, func(m mark) bool { return m.label == label })
	if l.single == label {
		l.single = gtid.GTID{}
	}
	l.changed.Send()
}

// Next returns the label (last GTID) of a batch in progress. The caller should wait until the
// replica has committed this batch, and then add the GTIDs of all committed batches to
// gtid_executed. Without a pending batch, Next returns another transaction that has been sent. It
// returns false if the replica is known to have committed everything.
func (l *Ledger) Next() (label gtid.GTID, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(l.pending) >= slots/2 && !l.urgent():
		return l.pending[slots/4].label, true
	case len(l.pending) > 0:
		return l.pending[0].label, true
	case len(l.marks) > 0:
		return l.marks[0].label, true
	}
	return l.single, l.single.GNO != 0
}

// InProgress reports whether any batch is pending, or is a single transaction that may not have
// committed yet.
func (l *Ledger) InProgress() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) > 0 || l.single.GNO != 0
}

// ShouldStoreNow reports whether the GTIDs of committed batches should be added to gtid_executed
// without delay. This is the case if a caller is waiting for those GTIDs, or if Table will soon
// have no free rows.
func (l *Ledger) ShouldStoreNow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) >= slots/2 || (len(l.pending) > 0 && l.urgent())
}

// Stream returns the ID of the replica's current connection, as assigned by the latest Attach.
func (l *Ledger) Stream() Stream {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stream
}

// Pending returns the number of pending batches.
func (l *Ledger) Pending() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending)
}

// Pause disables batching until resume is called, for a fraction of a second. Meanwhile, small batches
// are split, and large ones wait, because applying a backlog one transaction at a time could take
// many seconds; see minHeld for the details. If overlapping pauses leave the applier idle for
// maxIdle, the waiting batches are split anyway.
func (l *Ledger) Pause() (resume func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paused == 0 {
		l.idleSince, l.split = time.Now(), 0
	}
	l.paused++
	l.changed.Send()
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.paused--
		l.changed.Send()
	})
}

// Fail records that the replica's applier has stopped with an error. An error in a batch does not
// show which of its transactions has failed. Fail therefore disables batching, so that the
// transactions of the batches in progress are sent again one by one. If the error recurs, it
// identifies the transaction. Batching resumes once all of those transactions have been executed.
func (l *Ledger) Fail() {
	l.mu.Lock()
	defer l.mu.Unlock()
	failed := &gtid.Set{}
	if l.single.GNO != 0 {
		failed.Add(l.single)
	}
	for _, p := range l.pending {
		failed.Union(p.all)
	}
	if l.failed != nil {
		failed.Union(l.failed)
	}
	if !failed.Empty() {
		l.failed = failed
	}
}

// Failed reports whether batching is still disabled because the applier has stopped with an error;
// see Fail.
func (l *Ledger) Failed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed != nil
}

// Serialize makes the applier run each batch and each separate transaction alone, for the duration
// d. Call it after one of the applier's worker threads has been the victim of a deadlock.
func (l *Ledger) Serialize(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.serialUntil = time.Now().Add(d)
}

// AddWaiter records that the caller is waiting for the replica to apply transactions. Until done is
// called, transactions are sent to the replica without a batching delay, and a batch's GTIDs are
// added to gtid_executed as soon as the batch commits.
func (l *Ledger) AddWaiter() (done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiters++
	l.wake.Send()
	l.changed.Send()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.waiters--
		l.urgentUntil = time.Now().Add(urgentFor)
	}
}

func (l *Ledger) urgent() bool { return l.waiters > 0 || time.Now().Before(l.urgentUntil) }

// WaiterArrived tells a caller that is collecting transactions for a batch when to stop collecting
// and send them to the replica. A nil result means now. Otherwise the result is a channel that is
// closed when another goroutine begins to wait for the replica; see AddWaiter.
func (l *Ledger) WaiterArrived() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.urgent() || l.paused > 0 || l.failed != nil {
		return nil
	}
	return l.wake.Wait()
}

// Applier returns the state of the replica's applier, as far as the ledger knows it. The caller
// must fill in the fields Workers and DiskBound.
func (l *Ledger) Applier() Applier {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Applier{
		Behind: len(l.pending) >= slots/2 || l.delay() > behindAfter,
		Urgent: l.urgent(), Serial: time.Now().Before(l.serialUntil),
	}
}
