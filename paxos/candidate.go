package paxos

import (
	"slices"
	"time"
)

// candidate runs elections: it decides when this member campaigns, and tracks the requests and
// responses. A leader that raises its ballot also uses this component to repeat phase 1, without a
// pre-vote.
type candidate struct {
	env         *env
	log         *log
	grants      *grants
	able        bool          // this member may lead
	abstains    bool          // this member neither leads nor votes; see EventAbstain
	delay       time.Duration // extra delay that lets better candidates campaign first
	at          Time          // time of the next campaign
	timeout     time.Duration // how long the next attempt waits for responses; 0 means the minimum
	consent     Ballot        // ballot that the previous leader renounced when it transferred leadership to this member
	transferred bool          // this member won its last election through a leadership transfer
	try         attempt
}

// stage is the progress of an election attempt.
type stage uint8

const (
	idle      stage = iota
	preVoting       // asks whether a Prepare would be granted
	preparing       // runs phase 1
)

func (s stage) String() string { return [...]string{"following", "canvassing", "preparing"}[s] }

// attempt holds the state of one election attempt: the request and the responses to it. It also
// serves an existing leader that repeats phase 1 with a higher ballot.
type attempt struct {
	stage      stage
	ballot     Ballot
	first      Instance // first instance that phase 1 covers; all later instances are covered too
	votes      []NodeID
	rejections []NodeID // members that rejected the request
	found      []Entry  // for each instance, the entry with the highest ballot in any promise; ordered by instance
	sentAt     Time
	behind     Instance   // lowest chosen instance in any RejectBehind response; 0 if there was no such response
	positions  []position // the chosen instance of each member that promised
	raising    bool       // this member is already the leader, and is only raising its ballot
}

type position struct {
	id     NodeID
	chosen Instance
}

func (d *candidate) set(able bool, delay time.Duration) { d.able, d.delay = able, delay }

// abstain ends the current election attempt. This member then neither leads nor votes until
// candidate.resume is called.
func (d *candidate) abstain() { d.abstains, d.try = true, attempt{} }

func (d *candidate) resume() { d.abstains = false }

// mayLead reports whether this member is able to lead, and has a role that allows leading.
func (d *candidate) mayLead() bool {
	me, ok := d.log.members.Find(d.env.cfg.Self)
	return ok && me.Role == Voter && d.able && !d.abstains
}

// postpone schedules this member's next election attempt for shortly after time t. It adds two
// delays to t. The first is random, so that members do not campaign at the same time. The second is
// set by EventCandidacy, and lets better candidates start first.
func (d *candidate) postpone(t Time) {
	d.at = t.Add(d.delay + time.Duration(d.env.cfg.Rand(int64(d.env.cfg.Spread)+1)))
}

// campaignNow schedules the next campaign for the next tick.
func (d *candidate) campaignNow() { d.at = d.env.now }

// startTimeout schedules a retry in case the current election attempt times out. The timeout grows
// while attempts get too few responses (see backOff), because the network latency may be high. It
// is normally capped at one lease duration (see grants.grace): members that take longer to respond
// could not renew a leader's lease anyway.
func (d *candidate) startTimeout() {
	least := d.env.cfg.Spread + 2*d.env.cfg.Heartbeat
	d.timeout = min(max(d.timeout, least), max(d.grants.grace(), least))
	d.postpone(d.env.now.Add(d.timeout))
}

// backOff is called when an election attempt has timed out. It doubles the timeout if fewer than a
// majority of the voters responded to that attempt.
func (d *candidate) backOff() {
	if d.try.stage != idle && len(d.try.votes)+len(d.try.rejections) < d.log.members.Quorum() {
		d.timeout *= 2
	}
}

// abandon ends an attempt, if there is one.
func (d *candidate) abandon() { d.try = attempt{} }

// preVote asks the other members whether they would grant a Prepare, before anything is promised.
// It returns true if this member alone is a majority.
func (d *candidate) preVote() bool {
	d.backOff()
	d.begin(preVoting)
	d.startTimeout()
	d.broadcast(MsgPreVote)
	return d.recordVote(d.env.cfg.Self)
}

// prepare starts phase 1 for all instances not known to be chosen. It returns the Prepare request
// for this member itself, which the caller must process.
func (d *candidate) prepare(raising bool) Message {
	d.begin(preparing)
	d.try.raising = raising
	d.broadcast(MsgPrepare)
	return d.request(MsgPrepare, d.env.cfg.Self)
}

func (d *candidate) begin(s stage) {
	d.try = attempt{stage: s, ballot: d.env.nextBallot(), first: d.log.chosen + 1, sentAt: d.env.now}
}

// resendPrepare repeats the Prepare request to the members that have not promised. The repeated
// request uses the same ballot, so that late responses to the earlier request still count. If this
// member has seen a ballot with a higher round, resendPrepare sends nothing and returns false.
func (d *candidate) resendPrepare() bool {
	if d.env.round > d.try.ballot.Round {
		return false
	}
	d.try.sentAt = d.env.now
	d.broadcast(MsgPrepare)
	return true
}

func (d *candidate) broadcast(k MessageKind) {
	for _, m := range d.log.members.List {
		if m.Votes() && m.ID != d.env.cfg.Self && !slices.Contains(d.try.votes, m.ID) {
			d.env.send(d.request(k, m.ID))
		}
	}
}

func (d *candidate) request(k MessageKind, to NodeID) Message {
	return Message{Kind: k, From: d.env.cfg.Self, To: to, Ballot: d.try.ballot, First: d.try.first, Chosen: d.log.chosen, Consent: d.consent}
}

// recordVote counts a vote, and reports whether this member now has a majority in the pre-vote or
// in phase 1. In phase 1, the majority must include this member's own promise. That promise puts
// the ballot on this member's disk before it leads, and so prevents the member from reusing the
// ballot after a restart.
func (d *candidate) recordVote(from NodeID) bool {
	if m, ok := d.log.members.Find(from); !ok || !m.Votes() || slices.Contains(d.try.votes, from) {
		return false
	}
	d.try.votes = append(d.try.votes, from)
	if len(d.try.votes) < d.log.members.Quorum() {
		return false
	}
	if d.try.stage == preVoting {
		d.startTimeout()
		return true
	}
	return slices.Contains(d.try.votes, d.env.cfg.Self)
}

// onPreVoteResp handles a pre-vote response, and reports whether a majority is now willing to
// promise.
func (d *candidate) onPreVoteResp(m *Message) bool {
	d.env.sawRound(m.Promised)
	if d.try.stage != preVoting || m.Ballot != d.try.ballot {
		return false
	}
	if m.Reject != RejectNone {
		d.onRejection(m)
		return false
	}
	return d.recordVote(m.From)
}

// onPromise handles a response to a Prepare, and reports whether phase 1 is won.
func (d *candidate) onPromise(m *Message) bool {
	d.env.sawRound(m.Promised)
	if d.try.stage != preparing || m.Ballot != d.try.ballot {
		return false
	}
	if m.Reject != RejectNone {
		d.onRejection(m)
		return false
	}
	// Ignore duplicate promises. Also ignore a promise whose first instance differs from the
	// request's. Although its ballot matches, it may answer an older request that this member sent
	// before a restart.
	if m.First != d.try.first || slices.Contains(d.try.votes, m.From) {
		return false
	}
	d.merge(m.Entries)
	d.try.positions = append(d.try.positions, position{m.From, m.Chosen})
	return d.recordVote(m.From)
}

// onRejection records a rejection and acts on its reason. If the rejecting member has an empty log,
// onRejection sends the chosen entries to that member, so that it can vote in the next election.
func (d *candidate) onRejection(m *Message) {
	if v, ok := d.log.members.Find(m.From); ok && v.Votes() && !slices.Contains(d.try.rejections, m.From) {
		d.try.rejections = append(d.try.rejections, m.From)
	}
	if m.Reject == RejectBlank {
		d.log.sendChosen(m.From, 1)
	}
	if m.Reject == RejectBehind {
		if d.try.behind == 0 || m.Chosen < d.try.behind {
			d.try.behind = m.Chosen
		}
		d.retryIfCaughtUp()
	}
}

// retryIfCaughtUp restarts the election once this member has the chosen entries whose absence made
// a voter reject it (RejectBehind). Normally the missing entries arrive in a MsgLearn, and
// Core.onLearn restarts the election. retryIfCaughtUp also covers a member that catches up without
// a MsgLearn: it had already accepted the entries, and only had to find out that they are chosen.
func (d *candidate) retryIfCaughtUp() {
	if d.try.behind != 0 && d.try.behind <= d.log.chosen && !d.try.raising {
		d.abandon()
		d.campaignNow()
	}
}

// merge adds the entries of a promise to those already found. For each instance, it keeps the entry
// with the highest ballot.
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

// finish ends a successful election attempt, and returns the attempt's state.
func (d *candidate) finish() attempt {
	try := d.try
	d.try = attempt{}
	if !try.raising {
		d.transferred = isRenounced(d.grants.to, d.consent)
		d.consent, d.timeout = Ballot{}, 2*time.Duration(d.env.now-try.sentAt)
	}
	return try
}

// setConsent records the ballot of the previous leader, which has transferred leadership to this
// member. This member sends the ballot in Message.Consent of its election requests. Voters then
// know that the previous leader has given up its lease, and do not wait for the lease to expire.
func (d *candidate) setConsent(renounced Ballot) { d.consent = renounced }
