package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// A damaged entry can be repaired if it is known to be chosen: another member sends a copy, which
// is appended to the log and supersedes the damaged record. Any other damage cannot be repaired. It
// may have destroyed a promise or a vote of this member, and no other member has a copy of those.

// ErrDamaged reports that a member cannot run because its log may have lost a promise or a vote.
// The member must rejoin under a new ID, as after the loss of its disk.
var ErrDamaged = errors.New("the log is damaged where a promise or a vote may have been")

const (
	// repairEvery is the retry interval for repair requests.
	repairEvery = time.Second
	// maxDamaged limits the number of damaged entries tracked in memory. Additional damaged entries
	// are detected when they are read.
	maxDamaged = 4096
)

// Assess decides whether other members can repair the damage that was found when a log was opened
// with wal.Options.Salvage. If they can repair all of it, Assess returns the instances of the
// group's damaged entries. Otherwise it returns ErrDamaged.
func Assess(log Reader, group wal.Group, ds []wal.Damage) ([]paxos.Instance, error) {
	if len(ds) == 0 {
		return nil, nil
	}
	st, err := RecoverMetadata(log, group)
	if err != nil {
		return nil, err
	}
	var list []paxos.Instance
	for i := range ds {
		d := &ds[i]
		switch {
		case d.Known && (d.Record.Kind == 0 || d.Record.Group != group):
			// The damaged record belongs to another group, or is the header of a segment.
		case d.Known && d.Record.Kind == wal.KindEntry && paxos.Instance(d.Record.Index) <= st.Chosen:
			list = append(list, paxos.Instance(d.Record.Index))
		default:
			return nil, damagedError(group, &d.CorruptError)
		}
	}
	return list, nil
}

func damagedError(group wal.Group, cause error) error {
	return fmt.Errorf("start group %d: %w: %w (hint: remove this member and let it join again with an empty data directory)", group, ErrDamaged, cause)
}

// Repair asks other members for a chosen entry that cannot be read from the log.
func (r *Replica) Repair(now paxos.Time, i paxos.Instance) {
	if i == 0 || i > r.core.Chosen() || len(r.damaged) >= maxDamaged {
		return
	}
	if r.damaged == nil {
		r.damaged = map[paxos.Instance]bool{}
	}
	if !r.damaged[i] {
		r.damaged[i] = true
		r.requestRepair(now)
	}
}

// requestRepair asks all other members (with a MsgAsk) for the entries from one damaged instance
// on. Successive calls go through the damaged instances from oldest to newest, and then start over.
// An entry that no member can supply therefore does not block the repair of other entries.
func (r *Replica) requestRepair(now paxos.Time) {
	r.damagedAsked = now
	kept := paxos.Instance(r.log.Trimmed(r.group))
	oldest, next := paxos.Instance(0), paxos.Instance(0)
	for i := range r.damaged {
		if i < kept {
			delete(r.damaged, i) // the entry has been trimmed since the damage was found
			continue
		}
		if oldest == 0 || i < oldest {
			oldest = i
		}
		if i >= r.damagedNext && (next == 0 || i < next) {
			next = i
		}
	}
	if next == 0 {
		next = oldest
	}
	if next == 0 {
		return
	}
	r.damagedNext = next + 1
	for _, m := range r.core.Members().List {
		if m.ID != r.self {
			r.out.Messages = append(r.out.Messages, paxos.Message{Kind: paxos.MsgAsk, From: r.self, To: m.ID, First: next})
		}
	}
}

// stepRepair advances the repair of damaged log entries, before the Paxos core processes ev. On a
// tick, it asks the other members again if repairEvery has passed. On a MsgLearn, it replaces
// damaged entries with the intact entries in the message.
func (r *Replica) stepRepair(now paxos.Time, ev *paxos.Event) {
	switch {
	case ev.Kind == paxos.EventTick:
		if now >= r.damagedAsked.Add(repairEvery) {
			r.requestRepair(now)
		}
	case ev.Kind == paxos.EventMessage && ev.Message.Kind == paxos.MsgLearn && ev.Message.To == r.self:
		before := len(r.out.Repaired)
		for i := range ev.Message.Entries {
			r.rewrite(&ev.Message.Entries[i])
		}
		if len(r.out.Repaired) > before {
			r.out.Sync = true
			r.requestRepair(now)
		}
	}
}

// rewrite appends an intact copy of a damaged entry. If that fails, the entry stays damaged and is
// requested again.
func (r *Replica) rewrite(e *paxos.Entry) {
	if !r.damaged[e.Instance] {
		return
	}
	if r.append(e) != nil {
		return
	}
	delete(r.damaged, e.Instance)
	r.out.Repaired = append(r.out.Repaired, e.Instance)
}

// append writes an entry to the log.
func (r *Replica) append(e *paxos.Entry) error {
	lsn, err := r.log.Append(wal.Record{Group: r.group, Kind: wal.KindEntry, Index: uint64(e.Instance), Payload: paxos.AppendEntry(nil, *e)})
	if err != nil {
		return fmt.Errorf("rewrite instance %d of group %d: %w", e.Instance, r.group, err)
	}
	r.appended = lsn
	return nil
}
