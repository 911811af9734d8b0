// Package tracker decides what each webhook is told, when, and by which member. It has no clock, goroutine, file or
// socket, and never sees a URL.
//
// Every member observes the status, but only one of those that reach each other sends. What a receiver has been told
// is a Record, which the members exchange in their announcements and store on their disks. It is not in the replicated
// log, because the loss of the quorum must be reported too.
//
// Invariants: a problem is in the record before a call mentions it, and leaves the record only when the receiver has
// accepted its end; a problem that is not checked does not end; each event is delivered at least once.
package tracker

import (
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/paxos"
)

// warmUp is how long a process listens to the other members before it changes a record.
const warmUp = 5 * time.Second

// Observation is what a member knows at one time. A Tracker needs about one per second.
type Observation struct {
	// Now is this node's monotonic clock.
	Now    time.Time
	Status api.Status
	// Peers has the members' last announcements, however old, including this node's own.
	Peers map[paxos.NodeID]Peer
	// Webhooks has the webhooks by their names. The default webhook has the name "".
	Webhooks map[string]Webhook
	// Events returns the cluster's history, oldest first.
	Events func() []events.Event
	// PlannedMove returns who has asked the master of an epoch to hand over, if anyone has.
	PlannedMove func(epoch uint64) (by string, ok bool)
	BackupsOn   bool
}

// Peer is the part of an announcement that concerns alerts.
type Peer struct {
	Shared Shared
	// Stopping is set during and after an orderly shutdown.
	Stopping, SwitchingOver bool
}

// Webhook describes a receiver.
type Webhook struct {
	// ID is the log position at which an operator has set the URL.
	ID paxos.Instance
	// Refresh is how often open problems must be repeated, or 0.
	Refresh time.Duration
}

// Shared is what a member announces.
type Shared struct {
	// Candidate is the best sender among the members that it reaches.
	Candidate paxos.NodeID      `json:"candidate,omitempty"`
	Records   map[string]Record `json:"records,omitempty"`
}

// Tracker is one process's part in the decisions. It is not safe for concurrent use.
type Tracker struct {
	o        Observation // the latest
	sender   paxos.NodeID
	problems problems
	master   lastMaster
	outboxes map[string]*outbox
}

// lastMaster is the latest master that this process has seen, and since when.
type lastMaster struct {
	name  string
	epoch uint64
	since time.Time
}

// New returns a Tracker that continues from the records that the node has stored.
func New(stored map[string]Record) *Tracker {
	t := &Tracker{outboxes: map[string]*outbox{}}
	for name, r := range stored {
		t.outboxes[name] = &outbox{record: r}
	}
	return t
}

// Observe returns the calls that are due. The caller stores and announces Shared, makes the calls, and passes the
// result of each to Finish. A webhook gets no other call until then.
func (t *Tracker) Observe(o Observation) (calls []Call) {
	t.o = o
	t.sender = sender(&o)
	t.problems.observe(&o)
	if m, ok := o.Status.CurrentMaster(); ok && m.Epoch != t.master.epoch {
		t.master = lastMaster{m.DisplayName(), m.Epoch, o.Now}
	}
	maps.DeleteFunc(t.outboxes, func(name string, _ *outbox) bool { return o.Webhooks[name].ID == 0 })
	for _, name := range slices.Sorted(maps.Keys(o.Webhooks)) {
		box := t.outboxOf(name)
		t.learn(name, box)
		switch {
		case !t.Sends():
			box.schedule = schedule{ended: box.ended}
		case !box.calling && t.problems.observer.length(o.Now) >= warmUp:
			t.update(box)
			if call, due := t.next(name, box); due {
				calls = append(calls, call)
			}
		}
	}
	return calls
}

// Sends reports whether this member is the one that calls the URLs.
func (t *Tracker) Sends() bool { return t.sender != 0 && t.sender == t.o.Status.Self }

// Shared returns what this member announces. The result is immutable.
func (t *Tracker) Shared() Shared {
	s := Shared{Candidate: candidate(&t.o), Records: map[string]Record{}}
	for name, box := range t.outboxes {
		s.Records[name] = box.record
	}
	return s
}

// outboxOf returns the outbox of a webhook, which is new if the URL is.
func (t *Tracker) outboxOf(name string) *outbox {
	id := t.o.Webhooks[name].ID
	switch box := t.outboxes[name]; {
	case box == nil: // the URL can be older than any record, and the events since then are old news
		through := max(id, lastPosition(t.o.Events(), t.o.Status.Time.Add(-time.Minute)))
		t.outboxes[name] = &outbox{record: Record{Webhook: id, Through: through, Problems: t.openProblems()}}
	case box.record.Webhook != id:
		t.outboxes[name] = &outbox{record: box.record.movedTo(id)}
	}
	return t.outboxes[name]
}

// openProblems returns the first entries of a further webhook. The status can lack those that are not checked.
func (t *Tracker) openProblems() (list []Entry) {
	for _, name := range slices.Sorted(maps.Keys(t.outboxes)) {
		for _, e := range t.outboxes[name].record.unresolved() {
			if len(list) < maxEntries && !slices.ContainsFunc(list, func(other Entry) bool { return other.AlertProblem == e.AlertProblem }) {
				list = append(list, e.doubted())
			}
		}
	}
	return sortEntries(list)
}

// learn merges the other members' records.
func (t *Tracker) learn(name string, box *outbox) {
	for _, m := range t.o.Status.Members {
		if s := t.o.Peers[m.ID].Shared; m.ID != t.o.Status.Self && s.Records[name].Webhook == box.record.Webhook {
			box.record = box.record.merge(s.Records[name])
		}
	}
}

// update brings a record up to date, whether or not the receiver can be called.
func (t *Tracker) update(box *outbox) {
	r := box.record
	r.Problems = t.problems.update(r)
	if self := selfOf(&t.o.Status); self.Master && r.Through > self.Log.Chosen { // the recovery of a lost quorum has shortened the log
		r.Through = self.Log.Chosen
	}
	if r.Through != box.record.Through || !slices.Equal(r.Problems, box.record.Problems) {
		box.record = t.written(r)
	}
}

// written returns a record with the version of a change by this process.
func (t *Tracker) written(r Record) Record {
	r.Version = r.Version.next(selfOf(&t.o.Status).Boot, t.o.Status.Time)
	return r
}
