package paxos

import (
	"slices"
	"time"
)

// candidate is the way to leadership: when this member campaigns, whom it has asked, what
// they answered. A leader that raises its ballot goes the second half of it again.
type candidate struct {
	env      *env
	log      *log
	grants   *grants
	able     bool          // this member may lead
	abstains bool          // this member neither leads nor votes
	delay    time.Duration // that others are let go first
	at       Time          // of the next campaign
	patience time.Duration // of the next attempt with those it asks; 0: the least
	consent  Ballot        // renounced in favour of this member
	given    bool          // the leader before the leadership that was won last had renounced it so
	try      attempt
}

// stage is how far an attempt is.
type stage uint8

const (
	idle       stage = iota
	canvassing       // asks whether a Prepare would be granted
	preparing        // runs phase 1
)

func (s stage) String() string { return [...]string{"following", "canvassing", "preparing"}[s] }

// attempt is what a candidate, or a leader that raises its ballot, has asked for and got.
type attempt struct {
	stage     stage
	ballot    Ballot
	first     Instance // phase 1 covers all instances from first on
	yes       []NodeID
	no        []NodeID // who refused
	found     []Entry  // highest-ballot entry per instance of the promises, ascending
	sentAt    Time
	behind    Instance   // what somebody has chosen who refused because this member lacks some of it; 0: nobody did
	positions []position // what the promisers have chosen
	raising   bool       // this member leads and only raises its ballot
}

type position struct {
	id     NodeID
	chosen Instance
}

func (d *candidate) set(able bool, delay time.Duration) { d.able, d.delay = able, delay }

// abstain ends an attempt, and keeps this member from leading and voting until resume.
func (d *candidate) abstain() { d.abstains, d.try = true, attempt{} }

func (d *candidate) resume() { d.abstains = false }

// mayLead reports whether this member is fit to lead, and one whose role allows it.
func (d *candidate) mayLead() bool {
	me, ok := d.log.members.Find(d.env.cfg.Self)
	return ok && me.Role == Voter && d.able && !d.abstains
}

// postpone sets the time of the next campaign: not before t, and after the
// delays that let better candidates go first.
func (d *candidate) postpone(t Time) {
	d.at = t.Add(d.delay + time.Duration(d.env.cfg.Rand(int64(d.env.cfg.Spread)+1)))
}

// soon has the next campaign begin with the next tick.
func (d *candidate) soon() { d.at = d.env.now }

// await gives the attempt at leadership time for answers, and then another try. An attempt
// in which less than a majority answered in time may have asked members that are far away,
// so the next one waits twice as long. A majority whose answers take longer than a lease
// could not keep a leader either.
func (d *candidate) await() {
	least := d.env.cfg.Spread + 2*d.env.cfg.Heartbeat
	d.patience = min(max(d.patience, least), max(d.grants.grace(), least))
	d.postpone(d.env.now.Add(d.patience))
}

// giveUp looks back at an attempt that did not succeed in time.
func (d *candidate) giveUp() {
	if d.try.stage != idle && len(d.try.yes)+len(d.try.no) < d.log.members.Quorum() {
		d.patience *= 2
	}
}

// abandon ends an attempt, if there is one.
func (d *candidate) abandon() { d.try = attempt{} }

// canvass asks whether a Prepare would be granted, before anything is promised. It reports
// whether this member is a majority.
func (d *candidate) canvass() bool {
	d.giveUp()
	d.begin(canvassing)
	d.await()
	d.broadcast(MsgCanvass)
	return d.granted(d.env.cfg.Self)
}

// prepare runs phase 1 for all instances not known to be chosen, and returns what this member
// asks itself.
func (d *candidate) prepare(raising bool) Message {
	d.begin(preparing)
	d.try.raising = raising
	d.broadcast(MsgPrepare)
	return d.request(MsgPrepare, d.env.cfg.Self)
}

func (d *candidate) begin(s stage) {
	d.try = attempt{stage: s, ballot: d.env.nextBallot(), first: d.log.chosen + 1, sentAt: d.env.now}
}

// prepareAgain asks those who have not answered once more: with the same ballot,
// so that a slow disk or network can still answer. It reports false if a higher one is around.
func (d *candidate) prepareAgain() bool {
	if d.env.round > d.try.ballot.Round {
		return false
	}
	d.try.sentAt = d.env.now
	d.broadcast(MsgPrepare)
	return true
}

func (d *candidate) broadcast(k MessageKind) {
	for _, m := range d.log.members.List {
		if m.Votes() && m.ID != d.env.cfg.Self && !slices.Contains(d.try.yes, m.ID) {
			d.env.send(d.request(k, m.ID))
		}
	}
}

func (d *candidate) request(k MessageKind, to NodeID) Message {
	return Message{Kind: k, From: d.env.cfg.Self, To: to, Ballot: d.try.ballot, First: d.try.first, Chosen: d.log.chosen, Consent: d.consent}
}

// granted counts a yes, and reports whether the next stage begins: with a majority, and behind
// phase 1 with the own promise among them. On disk, it keeps a restarted candidate from
// leading twice with one ballot.
func (d *candidate) granted(from NodeID) bool {
	if m, ok := d.log.members.Find(from); !ok || !m.Votes() || slices.Contains(d.try.yes, from) {
		return false
	}
	d.try.yes = append(d.try.yes, from)
	if len(d.try.yes) < d.log.members.Quorum() {
		return false
	}
	if d.try.stage == canvassing {
		d.await()
		return true
	}
	return slices.Contains(d.try.yes, d.env.cfg.Self)
}

// onOpinion reports whether a majority would promise now.
func (d *candidate) onOpinion(m *Message) bool {
	d.env.sawRound(m.Promised)
	if d.try.stage != canvassing || m.Ballot != d.try.ballot {
		return false
	}
	if m.Reject != RejectNone {
		d.refused(m)
		return false
	}
	return d.granted(m.From)
}

// onPromise reports whether phase 1 is won.
func (d *candidate) onPromise(m *Message) bool {
	d.env.sawRound(m.Promised)
	if d.try.stage != preparing || m.Ballot != d.try.ballot {
		return false
	}
	if m.Reject != RejectNone {
		d.refused(m)
		return false
	}
	// A promise for another range may be of a life before a restart.
	if m.First != d.try.first || slices.Contains(d.try.yes, m.From) {
		return false
	}
	d.merge(m.Entries)
	d.try.positions = append(d.try.positions, position{m.From, m.Chosen})
	return d.granted(m.From)
}

// refused looks at why: members that lack the log are taught, so that they can
// consent next time.
func (d *candidate) refused(m *Message) {
	if v, ok := d.log.members.Find(m.From); ok && v.Votes() && !slices.Contains(d.try.no, m.From) {
		d.try.no = append(d.try.no, m.From)
	}
	if m.Reject == RejectBlank {
		d.log.teach(m.From, 1)
	}
	if m.Reject == RejectBehind {
		if d.try.behind == 0 || m.Chosen < d.try.behind {
			d.try.behind = m.Chosen
		}
		d.caughtUp()
	}
}

// caughtUp has an attempt begin anew that was refused for what this member has by now. It may have
// got that from its own disk, so that nobody has anything to teach it.
func (d *candidate) caughtUp() {
	if d.try.behind != 0 && d.try.behind <= d.log.chosen && !d.try.raising {
		d.abandon()
		d.soon()
	}
}

// merge keeps, for each instance, the entry of the highest ballot.
func (d *candidate) merge(es []Entry) {
	for _, e := range es {
		k, found := slices.BinarySearchFunc(d.try.found, e.Instance, func(a Entry, i Instance) int { return int(int64(a.Instance) - int64(i)) })
		switch {
		case !found:
			d.try.found = slices.Insert(d.try.found, k, e)
		case d.try.found[k].Ballot.Less(e.Ballot):
			d.try.found[k] = e
		}
	}
}

// won ends an attempt that succeeded, and returns it.
func (d *candidate) won() attempt {
	try := d.try
	d.try = attempt{}
	if !try.raising {
		d.given = givenUp(d.grants.to, d.consent)
		d.consent, d.patience = Ballot{}, 2*time.Duration(d.env.now-try.sentAt)
	}
	return try
}

// favour takes the renunciation of a leader: its lease does not count against this member.
func (d *candidate) favour(renounced Ballot) { d.consent = renounced }
