// Package replica runs one paxos.Core on a log. It executes the effects of the core in the order
// that safety requires:
//
//   - Records are appended before anything that depends on them.
//   - Messages that assert durability are sent after the log is synced.
//   - A proposal succeeds only after its value is chosen in the term in which it was proposed.
//
// The package is synchronous: no goroutines, no clock, no sockets. internal/consensus/host runs it
// in production and internal/harness/sim in simulation.
package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// ErrTermLost is the result of a proposal whose outcome is unknown, because this member stopped
// leading before it knew whether the value was chosen.
var ErrTermLost = errors.New("leadership was lost before the value was known to be chosen: its outcome is unknown")

// ErrOldSnapshot means that the member's log already has everything that a snapshot covers.
var ErrOldSnapshot = errors.New("the member's log is not behind this snapshot")

// Reader is the part of a log that Recover uses.
type Reader interface {
	Read(group wal.Group, index uint64) ([]byte, error)
	State(group wal.Group, key uint8) ([]byte, bool)
	Bounds(group wal.Group) (first, last uint64)
	Trimmed(group wal.Group) uint64
}

// Log is the part of a wal.Log that a replica uses.
type Log interface {
	Reader
	Append(recs ...wal.Record) (wal.LSN, error)
	TrimBelow(group wal.Group, index uint64)
}

// maxRecordHead is the maximum size of the prefix (wal.Record.Head) that persist encodes for one
// record.
const maxRecordHead = 64

// Keys of the state records that a group stores in the log.
const (
	stateBallot   = 1 // promised ballot: round u64, node u64
	stateChosen   = 2 // the newest chosen instance: u64
	stateMembers  = 3 // the current membership: the instance at which it was chosen (u64), then paxos.Members as JSON
	stateSnapshot = 4 // the newest installed snapshot: its last instance (u64), then the paxos.Members after it as JSON
	stateLease    = 5 // longest lease that may have been granted: nanoseconds u64
	stateGuard    = 6 // see guardRecord
)

// Done is called once for each proposal, with the instance at which the value was chosen, or with
// an error if the outcome is unknown.
type Done func(i paxos.Instance, err error)

type waiter struct {
	instance paxos.Instance
	done     Done
}

// unsynced holds messages that must wait until the log is synced up to the position lsn.
type unsynced struct {
	lsn  wal.LSN
	acks []paxos.PendingAck
}

// Replica is one member of one group. It is not safe for concurrent use.
type Replica struct {
	group wal.Group
	self  paxos.NodeID
	log   Log
	core  *paxos.Core
	guard *guard // nil unless Guard has been called

	damaged      map[paxos.Instance]bool // chosen entries that cannot be read from the log
	damagedAsked paxos.Time              // when other members were last asked for a damaged entry
	damagedNext  paxos.Instance          // the next repair request is for the first damaged entry at or after this instance

	appended wal.LSN
	durable  wal.LSN    // how far the log is durable, as of the last call to Synced
	lazyFrom paxos.Time // when the log began to have unsynced records; 0 if all records are synced
	unsynced []unsynced // ascending by lsn
	waiters  []waiter   // pending proposals of the current term, ascending by instance
	term     paxos.Ballot
	out      Output
	flushed  Output // result of the last Flush; its memory is reused
	buf      []byte
	recs     []wal.Record
}

// Answer is the result of one proposal. The caller of Flush must publish the replica's new state
// before it calls Deliver; see Output.
type Answer struct {
	done     Done
	instance paxos.Instance
	err      error
}

// Deliver delivers the result to the proposer.
func (a Answer) Deliver() { a.done(a.instance, a.err) }

// Output lists the actions that the caller of Flush must take, in this order:
//
//   - Make Leadership, Lease and Chosen visible to the rest of the process (publish them).
//   - Send Messages.
//   - Call Deliver on each of the Answers.
//
// If Sync is set, the caller must also sync the log and then call Synced.
type Output struct {
	Answers    []Answer
	Messages   []paxos.Message
	Chosen     []paxos.Entry
	Reads      []paxos.ReadIndex
	Repaired   []paxos.Instance // damaged entries that were written again
	Sync       bool
	Leadership paxos.Leadership
	Lease      paxos.Time // when this member's own lease ends; 0 if it has no lease
	Members    *paxos.Members
	Integrity  *Integrity // nil unless the detected problems have changed
}

// Bootstrap writes the first membership into the log of an empty group. At that point, only this
// member has accepted the membership. The membership is chosen once a majority of the members has
// accepted it.
func Bootstrap(log Log, group wal.Group, self paxos.NodeID, ms paxos.Members) error {
	if err := ms.Check(); err != nil {
		return fmt.Errorf("bootstrap group %d: %w", group, err)
	}
	if _, last := log.Bounds(group); last != 0 {
		return fmt.Errorf("bootstrap group %d: its log is not empty", group)
	}
	e := paxos.Entry{Instance: 1, Ballot: paxos.Ballot{Round: 0, Node: self}, Kind: paxos.Membership, Data: ms.Encode()}
	_, err := log.Append(wal.Record{Group: group, Kind: wal.KindEntry, Index: 1, Payload: paxos.AppendEntry(nil, e)})
	if err != nil {
		return fmt.Errorf("bootstrap group %d: %w", group, err)
	}
	return nil
}

// Open starts a member from the state in its log.
func Open(log Log, group wal.Group, cfg paxos.Config, now paxos.Time) (*Replica, error) {
	st, err := Recover(log, group)
	if err != nil {
		return nil, err
	}
	trimBelowSnapshot(log, group)
	return &Replica{group: group, self: cfg.Self, log: log, core: paxos.New(cfg, st, now)}, nil
}

// Core gives read access to the protocol's state.
func (r *Replica) Core() *paxos.Core { return r.core }

// Deadline is when the next tick is due.
func (r *Replica) Deadline() paxos.Time { return r.core.Deadline() }

// Step processes an event. The next Flush executes its effects.
func (r *Replica) Step(now paxos.Time, ev paxos.Event) {
	if r.guard != nil && ev.Kind == paxos.EventMessage && !r.guard.admit(now, ev.Message) {
		return
	}
	if len(r.damaged) > 0 {
		r.stepRepair(now, &ev)
	}
	r.core.Step(now, ev)
}

// CanPropose reports whether the core can accept another proposal, so that Propose may be called.
func (r *Replica) CanPropose() bool { return r.core.Room() }

// Propose proposes a value for the next instance. CanPropose must be true.
func (r *Replica) Propose(now paxos.Time, data []byte, done Done) {
	r.noteTerm()
	r.core.Step(now, paxos.Event{Kind: paxos.EventPropose, Data: data})
	r.waiters = append(r.waiters, waiter{r.core.LastProposed(), done})
}

// noteTerm checks whether the term has changed. If so, it fails the pending proposals of the
// previous term.
func (r *Replica) noteTerm() {
	t := r.core.Leadership().Term
	if t == r.term {
		return
	}
	r.term = t
	r.failWaiters()
}

func (r *Replica) failWaiters() {
	for _, w := range r.waiters {
		r.out.Answers = append(r.out.Answers, Answer{w.done, 0, ErrTermLost})
	}
	r.waiters = nil
}

// Flush executes the effects of all steps since the last Flush. An error means that a log operation
// has failed. Such an error is fatal, because the Paxos core does not emit the unwritten records
// again.
//
// Output.Chosen and Output.Answers are valid only until the next Flush, which reuses their memory.
// The caller may retain Output.Messages.
func (r *Replica) Flush(now paxos.Time) (Output, error) {
	r.flushed.Chosen, r.flushed.Answers = reuse(r.flushed.Chosen), reuse(r.flushed.Answers)
	for {
		eff := r.core.Take()
		if eff.Empty() {
			break
		}
		if err := r.execute(now, &eff); err != nil {
			return Output{}, err
		}
	}
	if r.guard != nil {
		if err := r.guard.flush(now); err != nil {
			return Output{}, err
		}
	}
	r.noteTerm()
	out := r.out
	r.out = Output{Chosen: r.flushed.Chosen, Answers: r.flushed.Answers}
	r.flushed = Output{Chosen: out.Chosen, Answers: out.Answers}
	out.Sync = out.Sync || r.lazyDue(now)
	out.Leadership = r.core.Leadership()
	out.Lease = r.core.LeaseEnd()
	return out, nil
}

// lazySync is how long records may stay unsynced if no message depends on them.
const lazySync = time.Second

// lazyDue reports whether records have been unsynced for longer than lazySync, so that a sync is
// due. This matters for the record that stores the newest chosen instance, because no message
// triggers a sync of that record. Under load, the sync for the next vote also covers the record,
// but an idle member needs an extra sync. The record must become durable because repair depends on
// it: a damaged entry can be fetched from another member only if the local log proves that the
// entry was chosen.
func (r *Replica) lazyDue(now paxos.Time) bool {
	switch {
	case r.appended <= r.durable:
		r.lazyFrom = 0
	case r.lazyFrom == 0:
		r.lazyFrom = now
	case now >= r.lazyFrom.Add(lazySync):
		r.lazyFrom = now
		return true
	}
	return false
}

// maxReused limits the capacity of a reused slice, so that a burst does not pin memory.
const maxReused = 1024

// reuse clears s and returns it with length zero, so that its memory can be used again.
func reuse[E any](s []E) []E {
	clear(s)
	if cap(s) > maxReused {
		return nil
	}
	return s[:0]
}

func (r *Replica) execute(now paxos.Time, eff *paxos.Effects) error {
	if err := r.persist(eff); err != nil {
		return err
	}
	if len(eff.Vows) > 0 {
		r.unsynced = append(r.unsynced, unsynced{r.appended, eff.Vows})
		r.out.Sync = true
	}
	for i := range eff.Free {
		r.send(now, eff.Free[i])
	}
	for _, f := range eff.Fetches {
		r.fetch(now, f)
	}
	r.noteTerm() // first fail the proposals of an ended term, because other values may have been chosen at their instances
	r.out.Chosen = append(r.out.Chosen, eff.Chosen...)
	for i := range eff.Chosen {
		r.answer(eff.Chosen[i].Instance)
		if r.guard != nil {
			r.guard.add(&eff.Chosen[i])
		}
	}
	r.out.Reads = append(r.out.Reads, eff.Reads...)
	if eff.Members != nil {
		r.out.Members = eff.Members
	}
	return nil
}

// persist appends the records, in order.
func (r *Replica) persist(eff *paxos.Effects) error {
	if len(eff.Records) == 0 {
		return nil
	}
	r.recs = r.recs[:0]
	// Grow the buffer in advance, because it must not be reallocated while records point into it.
	if need := maxRecordHead * len(eff.Records); cap(r.buf) < need {
		r.buf = make([]byte, 0, need)
	}
	b := r.buf[:0]
	for i := range eff.Records {
		from := len(b)
		rec := wal.Record{Group: r.group}
		switch x := &eff.Records[i]; x.Kind {
		case paxos.RecordPromise:
			b = binary.LittleEndian.AppendUint64(b, x.Ballot.Round)
			b = binary.LittleEndian.AppendUint64(b, uint64(x.Ballot.Node))
			rec.Kind, rec.Key = wal.KindState, stateBallot
		case paxos.RecordAccept:
			b = paxos.AppendEntryHeader(b, &x.Entry)
			rec.Kind = wal.KindEntry
			rec.Index = uint64(x.Entry.Instance)
			rec.Payload = x.Entry.Data
		case paxos.RecordChosen:
			b = binary.LittleEndian.AppendUint64(b, uint64(x.Chosen))
			rec.Kind, rec.Key = wal.KindState, stateChosen
		case paxos.RecordLease:
			b = binary.LittleEndian.AppendUint64(b, uint64(x.Lease))
			rec.Kind, rec.Key = wal.KindState, stateLease
		case paxos.RecordMembers:
			b = binary.LittleEndian.AppendUint64(b, uint64(x.Chosen))
			rec.Kind = wal.KindState
			rec.Key = stateMembers
			rec.Payload = x.Members.Encode()
		}
		rec.Head = b[from:]
		r.recs = append(r.recs, rec)
	}
	lsn, err := r.log.Append(r.recs...)
	if err != nil {
		return fmt.Errorf("persist records of group %d: %w", r.group, err)
	}
	r.appended = lsn
	clear(r.recs)
	return nil
}

// send adds a message to the output. A message addressed to this member itself is passed directly
// to the Paxos core.
func (r *Replica) send(now paxos.Time, m paxos.Message) {
	if m.To == r.self {
		own := m // copy, so that m does not escape to the heap
		r.core.Step(now, paxos.Event{Kind: paxos.EventMessage, Message: &own})
		return
	}
	r.out.Messages = append(r.out.Messages, m)
}

// Synced tells the replica that the log is durable through lsn. The next Flush sends the messages
// that were waiting for this sync.
func (r *Replica) Synced(now paxos.Time, lsn wal.LSN) {
	r.durable = max(r.durable, lsn)
	n := 0
	for ; n < len(r.unsynced) && r.unsynced[n].lsn <= lsn; n++ {
		for _, v := range r.unsynced[n].acks {
			r.send(now, v.AfterSync())
		}
		r.unsynced[n].acks = nil
	}
	r.unsynced = r.unsynced[n:]
}

// Abandon shuts down the replica and returns the results of all pending proposals.
func (r *Replica) Abandon() []Answer {
	r.failWaiters()
	answers := r.out.Answers
	r.out.Answers = nil
	return answers
}

// AwaitsSync reports whether any messages are waiting for the log to be synced.
func (r *Replica) AwaitsSync() bool { return len(r.unsynced) > 0 }

// answer is called when instance i has been chosen. It reports success for this member's pending
// proposals at instance i and before.
func (r *Replica) answer(i paxos.Instance) {
	for len(r.waiters) > 0 && r.waiters[0].instance <= i {
		w := r.waiters[0]
		r.waiters[0] = waiter{}
		r.waiters = r.waiters[1:]
		r.out.Answers = append(r.out.Answers, Answer{w.done, w.instance, nil})
	}
}

// fetch sends chosen entries from the log to another member.
func (r *Replica) fetch(now paxos.Time, f paxos.Fetch) {
	m := paxos.Message{Kind: paxos.MsgLearn, From: r.self, To: f.To, First: f.First, Chosen: r.core.Chosen()}
	size, oldest := int64(0), paxos.Instance(0)
	for i := f.First; i <= f.Through && size < f.Limit; i++ {
		e, err := ReadEntry(r.log, r.group, i)
		if err != nil {
			if bad := new(wal.CorruptError); errors.As(err, &bad) {
				r.Repair(now, i)
				oldest = i + 1
			}
			break // the entry is trimmed or damaged in the local log, so another member must send it
		}
		m.Entries = append(m.Entries, e)
		size += int64(len(e.Data)) + 64
	}
	through := paxos.Instance(0)
	if n := len(m.Entries); n > 0 {
		through = m.Entries[n-1].Instance
		r.out.Messages = append(r.out.Messages, m)
	} else if first, _ := r.log.Bounds(r.group); max(oldest, paxos.Instance(first)) > f.First {
		m.First = max(oldest, paxos.Instance(first)) // report the oldest readable instance; the receiver then asks other members, or requests a snapshot
		r.out.Messages = append(r.out.Messages, m)
	}
	r.core.Step(now, paxos.Event{Kind: paxos.EventFetched, To: f.To, Through: through})
}

// Read returns a chosen entry from the log.
func (r *Replica) Read(i paxos.Instance) (paxos.Entry, error) { return ReadEntry(r.log, r.group, i) }
