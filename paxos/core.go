// Package paxos is a Multi-Paxos core: a stable leader, phase 1 once per leadership, a pipelined
// phase 2, leases, leadership transfer, catch-up, and membership as a value in the log.
//
// A Core has no goroutines, clocks, sockets or files. The caller passes every input to Step, and
// collects the resulting Effects with Take. The types in Effects enforce the order that safety
// requires: a promise or an acceptance is a PendingAck, which may be sent only after the preceding
// log records are on disk.
//
// An instance is a position in the log. A value is chosen (committed) once a majority of the voters
// has durably accepted it under the same ballot.
//
// The protocol is that of Lamport's "Paxos Made Simple", with these choices:
//
//   - One ballot covers all instances from the first that is not known to be
//     chosen. Acceptors answer phase 1 with everything they accepted from there.
//   - An acceptor accepts instances of one ballot in order and without gaps, so
//     one number, Through, acknowledges all of them.
//   - "Chosen through i" is always announced together with a ballot. A member treats
//     an accepted value as chosen only if it accepted the value at exactly that
//     ballot, or learned the value from a member that knew the value to be chosen.
//   - A membership change is a barrier: no other proposal is in flight with it. After
//     it is chosen, phase 1 runs again under the new members.
//
// Invariants: at most one value is ever chosen per instance; a promise never decreases; at most one
// member at a time holds a valid lease, as long as clock rates differ by no more than
// Config.ClockError.
package paxos

import (
	"time"
)

// Config holds the settings of a Core. Rand must not be nil.
type Config struct {
	Self NodeID
	// Lease is how long a follower rejects other candidates after each message from the leader. It
	// is at most MaxLease, and can be changed with EventLease. Members may use different values,
	// because each lease grant states its duration. The exception is members that run an older
	// release: they do not send the duration, and must all use the same value.
	Lease time.Duration
	// Heartbeat is the longest interval between two messages from a leader to a member.
	Heartbeat time.Duration
	// ClockError bounds how much faster or slower than true time any member's
	// clock runs: 0.01 is one percent.
	ClockError float64
	// Spread is the range of the random delay before a member campaigns.
	Spread time.Duration
	// MaxInflight limits the bytes proposed but not chosen. At the limit, Room returns false and
	// the caller must hold back further proposals.
	MaxInflight int64
	// MaxMessage limits the bytes of entries in one message, except that a
	// message always carries at least one entry.
	MaxMessage int64
	// KeepBytes limits the total size of the chosen entries that are kept in memory for lagging
	// members.
	KeepBytes int64
	// Rand returns a number in [0, n).
	Rand func(n int64) int64
}

// Defaults returns the default configuration for member self.
func Defaults(self NodeID, rand func(n int64) int64) Config {
	return Config{
		Self: self, Lease: 900 * time.Millisecond, Heartbeat: 100 * time.Millisecond, ClockError: 0.01,
		Spread: 150 * time.Millisecond, MaxInflight: 64 << 20, MaxMessage: 1 << 20, KeepBytes: 16 << 20, Rand: rand,
	}
}

// PendingAck wraps a message that may be sent only after a sync, such as a MsgPromise or
// MsgAccepted. Such a message tells its receiver that something is on this member's disk. The
// wrapper prevents sending the message too early by accident; AfterSync unwraps it.
type PendingAck struct{ m Message }

// AfterSync returns the message, which may be sent only after a sync. The sync must cover the
// Records of the Effects that contained this PendingAck, and the Records of all earlier Effects.
func (a PendingAck) AfterSync() Message { return a.m }

// Fetch asks the caller of the Core to read chosen entries from the log and send them in a
// MsgLearn. The field To identifies the recipient, and the fields First and Through give the range
// of instances. The message holds at most Limit bytes of entries, but always at least one entry.
// The caller must then report EventFetched, even if the read failed.
type Fetch struct {
	To      NodeID
	First   Instance
	Through Instance
	Limit   int64
}

// Effects is the work that a Core has produced since the last Take. The caller must do the
// following: append Records to the log in order; serve Fetches, which are requests to send entries
// from disk; and apply the Chosen entries in order. The messages in Effects.Free may be sent at any
// time. The acknowledgments in Effects.Vows may be sent only after the records are synced.
type Effects struct {
	Records []Record
	// Lazy reports that no message depends on Records, so the caller need not sync them now.
	Lazy    bool
	Free    []Message
	Vows    []PendingAck // messages to send after a sync; a message addressed to this member must be passed to Step
	Fetches []Fetch
	Chosen  []Entry
	Reads   []ReadIndex // read index results, in any order
	// Members is set when a new membership has taken effect.
	Members *Members
}

// Empty reports whether there is nothing to do.
func (e *Effects) Empty() bool {
	return len(e.Records) == 0 && len(e.Free) == 0 && len(e.Vows) == 0 && len(e.Fetches) == 0 && len(e.Chosen) == 0 && len(e.Reads) == 0 && e.Members == nil
}

// EventKind is the type of an Event.
type EventKind uint8

// The kinds of events, with the Event fields that each one uses.
const (
	EventTick      EventKind = 1 // time passed; see Deadline
	EventMessage   EventKind = 2 // Message was received
	EventPropose   EventKind = 3 // proposes Data; allowed only when Room returns true
	EventMembers   EventKind = 4 // proposes Event.Members, provided that Event.Was is nil or is still the current membership
	EventCandidacy EventKind = 5 // sets whether this member may lead (Able), and how long it lets others campaign first (Delay)
	EventTransfer  EventKind = 6 // transfers leadership to the member in Event.To, or to the best candidate if that field is 0
	EventFetched   EventKind = 7 // reports that a Fetch for Event.To was served; Event.Through is the last instance sent, or 0 if nothing was sent
	EventReadIndex EventKind = 8 // requests a ReadIndex, identified by Token; a response is not guaranteed
	EventLease     EventKind = 9 // sets the duration of future leases to Lease; ignored unless Lease is in (0, MaxLease]
	// EventAbstain stops a member from voting and leading; the member only learns chosen entries.
	// It is for a member that has lost its stored promises or votes, and could therefore contradict
	// them.
	//
	// EventResume ends this state. Resuming is safe only after a membership change: the change must
	// be proposed after EventAbstain, and the member must have learned that it is chosen. Phase 1
	// runs again after every membership change, so the lost promises and votes no longer count.
	EventAbstain EventKind = 10
	EventResume  EventKind = 11
)

// Event is one input of Step.
type Event struct {
	Kind    EventKind
	Message *Message
	Data    []byte
	Members *Members
	Was     *Members
	Able    bool
	Delay   time.Duration
	To      NodeID
	Through Instance
	Token   uint64
	Lease   time.Duration
}

// Core is one member of one group. It is not safe for concurrent use.
//
// Its state is divided into components, and only a component's own methods modify it. The methods
// of Core coordinate the components.
type Core struct {
	env       env
	log       log
	acceptor  acceptor
	grants    grants
	candidate candidate
	lead      leadership
	leader    NodeID // the member whose entries are accepted; 0 if unknown
	tickedAt  Time   // time of the last tick
}

// New returns a member that starts at time now from its persisted state.
func New(cfg Config, st State, now Time) *Core {
	c := &Core{env: env{cfg: cfg, now: now, round: st.Promised.Round}}
	c.log = newLog(&c.env, st)
	c.acceptor = acceptor{env: &c.env, log: &c.log, promised: st.Promised}
	c.grants = newGrants(&c.env, st)
	c.candidate = candidate{env: &c.env, log: &c.log, grants: &c.grants}
	c.lead = leadership{env: &c.env, log: &c.log, acceptor: &c.acceptor, grants: &c.grants}
	c.log.adoptFirstMembers()
	c.candidate.postpone(c.grants.barred)
	return c
}

// Step processes one event that occurred at time now. Time never runs backward.
func (c *Core) Step(now Time, ev Event) {
	c.env.advance(now)
	switch ev.Kind {
	case EventTick:
		c.tick()
	case EventMessage:
		c.receive(ev.Message)
	case EventPropose:
		c.lead.propose(ev.Data)
	case EventMembers:
		c.lead.requestMembers(ev.Members, ev.Was)
	case EventCandidacy:
		c.candidate.set(ev.Able, ev.Delay)
		if !ev.Able && !c.lead.active() {
			c.candidate.abandon()
		}
	case EventTransfer:
		c.transfer(ev.To)
	case EventFetched:
		c.lead.fetched(ev.To, ev.Through)
	case EventReadIndex:
		c.readIndex(ev.Token)
	case EventLease:
		c.grants.setLength(ev.Lease)
	case EventAbstain:
		c.stepDown()
		c.leader = 0
		c.candidate.abstain()
		c.acceptor.dropAck()
	case EventResume:
		c.candidate.resume()
	}
	c.lead.proposeMembers()
}

func (c *Core) receive(m *Message) {
	if m.To != c.env.cfg.Self {
		return
	}
	switch m.Kind {
	case MsgPreVote, MsgPrepare, MsgAccept:
		if m.Ballot.Node != m.From {
			return // drop the message: only the member that owns a ballot may use that ballot
		}
	}
	if c.candidate.abstains && m.Kind != MsgLearn && m.Kind != MsgAsk && m.From != c.env.cfg.Self {
		return
	}
	switch m.Kind {
	case MsgPreVote:
		c.onPreVote(m)
	case MsgPreVoteResp:
		if c.candidate.onPreVoteResp(m) {
			c.prepare(false)
		}
	case MsgPrepare:
		c.onPrepare(m)
	case MsgPromise:
		if c.candidate.onPromise(m) {
			c.win()
		}
	case MsgAccept:
		c.onAccept(m)
	case MsgAccepted:
		c.onAccepted(m)
	case MsgHandover:
		c.onHandover(m)
	case MsgLearn:
		c.onLearn(m)
	case MsgAsk:
		c.log.onAsk(m)
	case MsgRenew:
		c.onRenew(m)
	case MsgRenewed:
		if m.From == c.env.cfg.Self {
			c.grants.onBoundDurable(m)
		} else {
			c.lead.onRenewed(m)
		}
	case MsgReadIndex:
		c.lead.onReadIndex(m)
	case MsgReadAt:
		c.env.answerRead(ReadIndex{uint64(m.Sent), m.Chosen})
	}
}

// Take returns the effects since the last Take. It builds the messages that replicate new
// proposals, so that one message carries the entries of a whole batch of events. The slices
// Records, Free and Chosen are valid only until the next Take, which reuses their memory. The
// caller may retain the data that their elements refer to.
func (c *Core) Take() Effects {
	c.lead.replicate(false)
	c.acceptor.sendAck()
	if len(c.env.eff.Records) > 0 {
		c.log.recordChosen()
	}
	eff := c.env.take()
	c.log.trim()
	return eff
}

// learnChosen marks all entries through instance i as chosen. The entries must already be stored.
// If they include a membership change while this member is campaigning, the member abandons the
// election attempt, because it has collected its votes under the previous membership.
func (c *Core) learnChosen(i Instance) {
	for c.log.learn(i) {
		if c.lead.active() {
			c.lead.setPeers()
		} else {
			c.candidate.abandon()
		}
	}
	c.acceptor.learned()
	c.candidate.retryIfCaughtUp()
}

// rejectReason returns the reason why m.Ballot cannot be promised now, or RejectNone.
func (c *Core) rejectReason(m *Message) Reject {
	switch promised := c.acceptor.promised; {
	case c.env.now < c.grants.barred:
		return RejectLease
	case c.lead.active() && m.From != c.env.cfg.Self && c.env.now < c.lead.lease:
		return RejectLease // a leader counts its own grant toward its lease, so it must reject other candidates
	case c.grants.blocks(m):
		return RejectLease
	case m.Ballot.Less(promised), m.Ballot == promised && m.Kind == MsgPreVote:
		return RejectBallot
	case m.Chosen < c.log.chosen:
		return RejectBehind
	case c.log.members.Blank() && m.First > 1:
		return RejectBlank
	}
	return RejectNone
}

func (c *Core) onPreVote(m *Message) {
	c.env.sawRound(m.Ballot)
	r := c.rejectReason(m)
	c.env.send(Message{Kind: MsgPreVoteResp, To: m.From, Ballot: m.Ballot, Reject: r,
		Promised: c.acceptor.promised, Chosen: c.log.chosen, Able: c.candidate.able})
	if _, ok := c.log.members.Find(m.From); r == RejectBehind || (r != RejectNone && !ok) {
		c.log.sendChosen(m.From, m.Chosen+1) // send the chosen entries: the candidate is behind, or was removed and must learn of its removal
	}
}

func (c *Core) onPrepare(m *Message) {
	c.env.sawRound(m.Ballot)
	c.grants.renounce(m.Consent) // record that the old leader renounced its lease, even if this member goes on to reject the request
	if r := c.rejectReason(m); r != RejectNone {
		c.env.send(Message{Kind: MsgPromise, To: m.From, Ballot: m.Ballot, Reject: r, Promised: c.acceptor.promised, Chosen: c.log.chosen})
		if r == RejectBehind {
			c.log.sendChosen(m.From, m.Chosen+1)
		}
		return
	}
	other := m.From != c.env.cfg.Self
	if other {
		c.stepDown()
	}
	c.acceptor.promise(m.Ballot)
	if other {
		c.candidate.abandon()
		c.candidate.postpone(c.env.now.Add(c.grants.grace()))
	}
	c.env.sendAfterSync(Message{Kind: MsgPromise, To: m.From, Ballot: m.Ballot, First: m.First, Chosen: c.log.chosen,
		Entries: c.acceptor.unchosenEntries(m.First)})
}

func (c *Core) onAccept(m *Message) {
	c.env.sawRound(m.Ballot)
	if m.Ballot.Less(c.acceptor.promised) {
		c.env.send(Message{Kind: MsgAccepted, To: m.From, Ballot: m.Ballot, Reject: RejectBallot, Promised: c.acceptor.promised, Chosen: c.log.chosen})
		return
	}
	granted := c.follow(m)
	gap, fresh := c.acceptor.accept(m)
	c.acceptor.noteLeaderChosen(m.Chosen)
	c.learnChosen(c.acceptor.provenChosen())
	held := c.acceptor.held
	a := Message{
		Kind: MsgAccepted, To: m.From, Ballot: m.Ballot, Able: c.candidate.able, Chosen: c.log.chosen, Sent: m.Sent, Lease: granted,
		First: m.First + Instance(len(m.Entries)), Received: held, Through: held,
	}
	if gap {
		a.Reject = RejectGap
	}
	if fresh || !c.acceptor.acknowledged() {
		c.acceptor.acknowledge(a)
		return
	}
	// No new entries: grant the lease immediately, without waiting for a sync.
	a.Through, a.Lease = c.acceptor.durable, min(granted, c.grants.durableBound)
	c.env.send(a)
}

// follow accepts the sender of m as the leader, grants it a lease, and returns the lease duration.
// The promised ballot and the lease duration must be on disk before the leader is told about the
// lease, so that this member still honors the lease after a restart.
func (c *Core) follow(m *Message) time.Duration {
	c.stepDown()
	c.candidate.abandon()
	c.candidate.setConsent(Ballot{})
	c.acceptor.follow(m.Ballot)
	c.grants.persistBound()
	return c.grant(m)
}

func (c *Core) grant(m *Message) time.Duration {
	length := c.grants.grant(m)
	c.leader = m.From
	c.candidate.postpone(c.grants.end)
	return length
}

// onRenew handles the current leader's request to renew its lease, and answers without waiting for
// a sync. That is safe only after this member's promise to the leader is on disk, so onRenew
// ignores earlier requests. Until then, the leader gets its lease through a MsgAccepted, which is
// sent after the sync.
func (c *Core) onRenew(m *Message) {
	a := &c.acceptor
	if c.lead.active() || m.Ballot != a.ballot || a.durableAt != a.ballot || m.Ballot.Less(a.promised) {
		return
	}
	c.candidate.abandon()
	length := min(c.grant(m), c.grants.durableBound)
	c.env.send(Message{Kind: MsgRenewed, To: m.From, Ballot: m.Ballot, Able: c.candidate.able, Sent: m.Sent, Lease: length})
}

// onAccepted handles a MsgAccepted, in which a member reports the entries that it has made durable.
// A leader counts the message as a vote for those entries. Every member also sends itself a
// MsgAccepted when its own sync completes.
func (c *Core) onAccepted(m *Message) {
	if m.From == c.env.cfg.Self && c.acceptor.onDurable(m) && !c.lead.active() {
		c.learnChosen(c.acceptor.provenChosen())
	}
	if m.Reject == RejectBallot {
		c.onHigherBallot(m)
		return
	}
	if !c.lead.leadsUnder(m.Ballot) || !c.lead.onAccepted(m) {
		return
	}
	if through := c.lead.countVotes(); through > c.log.chosen {
		c.learnChosen(through)
		if c.lead.passBarrier() {
			c.changeMembers()
		}
	}
}

// onHigherBallot runs on a leader whose entries a member has rejected, because that member has
// promised a higher ballot. If the leader's lease is still valid, no other member can have become
// the leader. The leader then keeps its role, and repeats phase 1 with an even higher ballot. If
// the lease has expired, the leader steps down.
func (c *Core) onHigherBallot(m *Message) {
	c.env.sawRound(m.Promised)
	switch {
	case !c.lead.leadsUnder(m.Ballot) || !m.Ballot.Less(m.Promised):
	case c.env.now >= c.lead.lease:
		c.stepDown()
	case c.lead.raise():
		c.prepare(true)
	}
}

// changeMembers runs on the leader after a membership change is chosen. The leader steps down if it
// is no longer a voter. Otherwise it repeats phase 1, because the promises of the old members do
// not cover the instances after the membership entry.
func (c *Core) changeMembers() {
	c.lead.replicate(true)
	if me, ok := c.log.members.Find(c.env.cfg.Self); !ok || me.Role != Voter {
		c.stepDown()
		return
	}
	if c.lead.raise() {
		c.prepare(true)
	}
}

// onLearn processes entries that the sender knows to be chosen.
func (c *Core) onLearn(m *Message) {
	if m.First > c.log.chosen+1 {
		if len(m.Entries) == 0 && !c.lead.active() {
			c.log.onTrimmed(m)
		}
		return
	}
	if c.lead.active() && !c.acceptor.preempted(m.Entries) {
		return
	}
	c.stepDown()
	through := c.log.onLearn(m)
	if through == c.log.chosen {
		return
	}
	c.learnChosen(through)
	c.acceptor.ackLearned(c.leader, c.candidate.able)
	if c.log.chosen < m.Chosen && (c.leader == 0 || !c.grants.valid()) {
		c.log.ask(m.From)
	}
	if c.candidate.try.behind != 0 { // a campaign failed because this member lacked entries; retry now that it has learned more entries
		c.candidate.abandon()
		c.candidate.campaignNow()
	}
}

// prepare runs phase 1: it requests promises from all voters, including this member. A candidate
// calls it to become the leader. An existing leader calls it, with raising set, to move to a higher
// ballot while keeping its term and lease.
func (c *Core) prepare(raising bool) {
	own := c.candidate.prepare(raising)
	c.onPrepare(&own)
}

// win completes phase 1, and makes this member lead under the new ballot. There is one exception,
// for a leader that has repeated phase 1 to raise its ballot. If the promises show that another
// member has led in the meantime, this member steps down instead.
func (c *Core) win() {
	if try := &c.candidate.try; try.raising && c.acceptor.preempted(try.found) {
		c.stepDown()
		return
	}
	try := c.candidate.finish()
	if !try.raising {
		c.leader = c.env.cfg.Self
		c.lead.begin(try.ballot)
	}
	c.lead.adopt(&try)
	c.lead.replicate(true)
}

// stepDown ends leadership, if this member leads. Proposals that are not known to be chosen
// have an unknown outcome from here on.
func (c *Core) stepDown() {
	if !c.lead.active() {
		return
	}
	c.leader = 0
	c.lead.end()
	c.candidate.abandon()
	c.acceptor.dropAck()
	c.candidate.postpone(c.env.now.Add(c.grants.grace()))
}

// transfer gives up leadership immediately, and then names a successor. The successor need not wait
// for the lease to expire. If the argument is 0, transfer picks the best eligible member.
//
// The MsgHandover names the ballot whose lease the leader gives up, so that voters can stop
// honoring that lease. This is always the ballot that the leader last won, even if phase 1 for a
// higher ballot is running. Naming the higher ballot would be unsafe, because that ballot might not
// be on disk yet. After a restart, this member could use the same ballot again, and would then rely
// on a lease that the voters consider given up.
func (c *Core) transfer(to NodeID) {
	if to == 0 {
		to = c.lead.successor()
	}
	if m, ok := c.log.members.Find(to); !c.lead.active() || !ok || m.Role != Voter || to == c.env.cfg.Self {
		return
	}
	b := c.acceptor.ballot
	c.lead.replicate(false)
	c.stepDown()
	c.grants.reserve(b)
	c.candidate.postpone(c.env.now.Add(2 * c.grants.grace()))
	c.env.send(Message{Kind: MsgHandover, To: to, Ballot: b, Promised: c.acceptor.promised, Chosen: c.log.chosen})
}

// onHandover handles a leadership transfer to this member. It campaigns immediately, because the
// old leader has renounced its lease.
func (c *Core) onHandover(m *Message) {
	if !c.candidate.mayLead() || c.lead.active() || m.Ballot.Node != m.From || m.Ballot.Less(c.grants.to) {
		return
	}
	c.grants.release(m.From)
	c.env.sawRound(m.Ballot)
	c.env.sawRound(m.Promised)
	c.candidate.setConsent(m.Ballot)
	c.leader = 0
	c.candidate.postpone(c.env.now.Add(c.grants.grace()))
	c.prepare(false)
}

// Leadership is a member's view of the current leader.
type Leadership struct {
	Leader NodeID // 0 if no leader is known
	// Term is the ballot with which this member became leader. It changes each time the member
	// becomes leader, and is zero while the member does not lead. Within one term, proposals are
	// chosen in the order in which they were made, although some may never be chosen.
	Term Ballot
	// Ready reports that this member leads and knows everything that was chosen
	// before its term.
	Ready bool
	// Given is true if this member became the leader through a leadership transfer, without waiting
	// for a lease to expire.
	Given bool
}

// Leadership returns this member's view of the current leader.
func (c *Core) Leadership() Leadership {
	l := &c.lead
	return Leadership{Leader: c.leader, Term: l.won, Ready: l.start != 0 && c.log.chosen >= l.start, Given: l.active() && c.candidate.transferred}
}
