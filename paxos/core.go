// Package paxos is a Multi-Paxos core: a stable leader, phase 1 once per
// leadership, a pipelined phase 2, leases, hand-over of leadership, catch-up,
// and membership as a value in the log.
//
// A Core is a value without goroutines, clocks, sockets or files. Everything
// that happens to a member enters through Step, and what it wants done leaves
// through Take as Effects, whose types carry the order that safety needs: what
// asserts durability is a Vow, which opens only when the records before it are
// on disk.
//
// The protocol is that of Lamport's "Paxos Made Simple", with these choices:
//
//   - One ballot covers all instances from the first that is not known to be
//     chosen. Acceptors answer phase 1 with everything they accepted from there.
//   - An acceptor accepts instances of one ballot in order and without gaps, so
//     one number, Through, acknowledges all of them.
//   - "Chosen through i" is always said together with a ballot. A member counts
//     an accepted value as chosen only when it accepted it at exactly that
//     ballot, or learned it from a member that knew it to be chosen.
//   - A membership value is a barrier. It is proposed alone, and after it was
//     chosen phase 1 runs again, under the new members.
//
// Invariants: one value per instance for ever; a promise never decreases; at
// most one member at a time has a running lease, as long as the clocks' rates
// differ by no more than Config.ClockError.
package paxos

import (
	"time"
)

// Config holds what a Core needs to know besides its State. Rand must not be nil.
type Config struct {
	Self NodeID
	// Lease is how long a follower refuses everybody else after it heard from the
	// leader, from the start until EventLease says otherwise; MaxLease at most. A member
	// says with each grant how long it is, so members may differ. Only among members of a
	// release that does not say so it must be the same everywhere.
	Lease time.Duration
	// Heartbeat is the longest silence of a leader towards a member.
	Heartbeat time.Duration
	// ClockError bounds how much faster or slower than true time any member's
	// clock runs: 0.01 is one per cent.
	ClockError float64
	// Spread is the range of the random delay before a member campaigns.
	Spread time.Duration
	// MaxInflight limits the bytes proposed but not chosen. At the limit Room is
	// false and the shell keeps further proposals to itself.
	MaxInflight int64
	// MaxMessage limits the bytes of entries in one message, except that a
	// message always carries at least one entry.
	MaxMessage int64
	// KeepBytes limits the chosen entries kept in memory for members that lag.
	KeepBytes int64
	// Rand returns a number in [0, n).
	Rand func(n int64) int64
}

// Defaults returns the configuration of member self with everything else at
// its default.
func Defaults(self NodeID, rand func(n int64) int64) Config {
	return Config{
		Self: self, Lease: 900 * time.Millisecond, Heartbeat: 100 * time.Millisecond, ClockError: 0.01,
		Spread: 150 * time.Millisecond, MaxInflight: 64 << 20, MaxMessage: 1 << 20, KeepBytes: 16 << 20, Rand: rand,
	}
}

// Vow is a message that asserts durability: a promise or an acceptance. It
// cannot be sent by accident, only opened.
type Vow struct{ m Message }

// AfterSync opens the vow. The caller states that every record of the Effects
// that held it, and of all Effects before, is on disk.
func (v Vow) AfterSync() Message { return v.m }

// Fetch asks the shell to read chosen entries from the log, from First on,
// through Through and Limit bytes at most but at least one entry, and to send them
// to To as a MsgLearn from Self. The shell then reports EventFetched, whether or
// not it could.
type Fetch struct {
	To      NodeID
	First   Instance
	Through Instance
	Limit   int64
}

// Effects is what a Core wants done since the last Take: append Records in
// order, send Free at any time, open and send Vows after a sync of the records,
// answer Fetches, apply Chosen in order.
type Effects struct {
	Records []Record
	// Lazy says that nothing waits for Records: they need no sync of their own.
	Lazy    bool
	Free    []Message
	Vows    []Vow // those addressed to Self go back into Step
	Fetches []Fetch
	Chosen  []Entry
	Reads   []ReadIndex // answers, in no order
	// Members is set when a membership became valid.
	Members *Members
}

// Empty reports whether there is nothing to do.
func (e *Effects) Empty() bool {
	return len(e.Records) == 0 && len(e.Free) == 0 && len(e.Vows) == 0 && len(e.Fetches) == 0 && len(e.Chosen) == 0 && len(e.Reads) == 0 && e.Members == nil
}

// EventKind tells what happened.
type EventKind uint8

// The kinds of events, with the fields that count.
const (
	EventTick      EventKind = 1 // time passed; see Deadline
	EventMessage   EventKind = 2 // Message
	EventPropose   EventKind = 3 // Data; only when Room is true
	EventMembers   EventKind = 4 // Members, Was: propose this membership, unless another than Was is valid by then (nil: in any case)
	EventCandidacy EventKind = 5 // Able, Delay: may this member lead, and how long should it let others go first
	EventTransfer  EventKind = 6 // To: renounce leadership in favour of To (0: of anybody)
	EventFetched   EventKind = 7 // To: a Fetch has been answered; Through is the last instance sent, 0 for none
	EventReadIndex EventKind = 8 // Token: asks for a ReadIndex with this token, which may never come
	EventLease     EventKind = 9 // Lease: grant leases of this length from now on; nothing happens unless it is in (0, MaxLease]
	// EventAbstain makes a member that has lost promises or votes stop voting and leading. It only
	// learns chosen entries. EventResume is safe once it has learned a membership that was proposed
	// after EventAbstain: votes from before a membership do not count after it.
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
// Its state is in parts, and only a part's own methods change it. What the Core adds is how
// they act on each other.
type Core struct {
	env       env
	log       log
	acceptor  acceptor
	grants    grants
	candidate candidate
	lead      leadership
	leader    NodeID // whose entries are accepted, 0 when nobody is known
	tickedAt  Time   // the newest tick
}

// New returns a member that starts at time now with what it remembers.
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

// Step takes in one event that happened at time now. Time never runs backwards.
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
		c.lead.want(ev.Members, ev.Was)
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
	case MsgCanvass, MsgPrepare, MsgAccept:
		if m.Ballot.Node != m.From {
			return // a ballot has one owner
		}
	}
	if c.candidate.abstains && m.Kind != MsgLearn && m.Kind != MsgAsk && m.From != c.env.cfg.Self {
		return
	}
	switch m.Kind {
	case MsgCanvass:
		c.onCanvass(m)
	case MsgOpinion:
		if c.candidate.onOpinion(m) {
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
			c.grants.onAssured(m)
		} else {
			c.lead.onRenewed(m)
		}
	case MsgReadIndex:
		c.lead.onReadIndex(m)
	case MsgReadAt:
		c.env.answerRead(ReadIndex{uint64(m.Sent), m.Chosen})
	}
}

// Take returns the effects since the last Take. Messages to members that lag
// behind what is proposed are made here, so that one message carries all that a
// batch of events brought. Records, Free and Chosen are valid until the next Take, which
// uses their memory again; what they refer to may be kept.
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

// learnChosen goes on when everything through i is chosen; it must be stored. Behind a
// membership an attempt to lead ends: its yes were those of the members before.
func (c *Core) learnChosen(i Instance) {
	for c.log.learn(i) {
		if c.lead.active() {
			c.lead.setPeers()
		} else {
			c.candidate.abandon()
		}
	}
	c.acceptor.learned()
	c.candidate.caughtUp()
}

// refusal says why a candidate would not be promised m.Ballot now.
func (c *Core) refusal(m *Message) Reject {
	switch promised := c.acceptor.promised; {
	case c.env.now < c.grants.barred:
		return RejectLease
	case c.lead.active() && m.From != c.env.cfg.Self && c.env.now < c.lead.lease:
		return RejectLease // the leader counts itself when it computes its lease
	case c.grants.forbid(m):
		return RejectLease
	case m.Ballot.Less(promised), m.Ballot == promised && m.Kind == MsgCanvass:
		return RejectBallot
	case m.Chosen < c.log.chosen:
		return RejectBehind
	case c.log.members.Blank() && m.First > 1:
		return RejectBlank
	}
	return RejectNone
}

func (c *Core) onCanvass(m *Message) {
	c.env.sawRound(m.Ballot)
	r := c.refusal(m)
	c.env.send(Message{Kind: MsgOpinion, To: m.From, Ballot: m.Ballot, Reject: r, Promised: c.acceptor.promised, Chosen: c.log.chosen, Able: c.candidate.able})
	if _, ok := c.log.members.Find(m.From); r == RejectBehind || r != RejectNone && !ok {
		c.log.teach(m.From, m.Chosen+1) // a member that was removed must hear of it
	}
}

func (c *Core) onPrepare(m *Message) {
	c.env.sawRound(m.Ballot)
	c.grants.renounce(m.Consent) // also where the answer is no: it is true in any case
	if r := c.refusal(m); r != RejectNone {
		c.env.send(Message{Kind: MsgPromise, To: m.From, Ballot: m.Ballot, Reject: r, Promised: c.acceptor.promised, Chosen: c.log.chosen})
		if r == RejectBehind {
			c.log.teach(m.From, m.Chosen+1)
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
	c.env.sendAfterSync(Message{Kind: MsgPromise, To: m.From, Ballot: m.Ballot, First: m.First, Chosen: c.log.chosen, Entries: c.acceptor.reported(m.First)})
}

func (c *Core) onAccept(m *Message) {
	c.env.sawRound(m.Ballot)
	if m.Ballot.Less(c.acceptor.promised) {
		c.env.send(Message{Kind: MsgAccepted, To: m.From, Ballot: m.Ballot, Reject: RejectBallot, Promised: c.acceptor.promised, Chosen: c.log.chosen})
		return
	}
	granted := c.follow(m)
	gap, fresh := c.acceptor.accept(m)
	c.acceptor.hear(m.Chosen)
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
	// Nothing new: the lease is granted at once, without waiting for the disk.
	a.Through, a.Lease = c.acceptor.durable, min(granted, c.grants.assured)
	c.env.send(a)
}

// follow takes the sender for the leader and grants it a lease, whose length it
// returns: an answer may say it when all records so far are on disk.
func (c *Core) follow(m *Message) time.Duration {
	c.stepDown()
	c.candidate.abandon()
	c.candidate.favour(Ballot{})
	c.acceptor.follow(m.Ballot)
	c.grants.assureBound()
	return c.grant(m)
}

func (c *Core) grant(m *Message) time.Duration {
	length := c.grants.grant(m)
	c.leader = m.From
	c.candidate.postpone(c.grants.end)
	return length
}

// onRenew grants the lease anew to the leader that is followed already; the
// first grant of a ballot waits for the disk and comes with an acceptance.
func (c *Core) onRenew(m *Message) {
	a := &c.acceptor
	if c.lead.active() || m.Ballot != a.ballot || a.durableAt != a.ballot || m.Ballot.Less(a.promised) {
		return
	}
	c.candidate.abandon()
	length := min(c.grant(m), c.grants.assured)
	c.env.send(Message{Kind: MsgRenewed, To: m.From, Ballot: m.Ballot, Able: c.candidate.able, Sent: m.Sent, Lease: length})
}

// onAccepted counts what a member has on disk; from this member itself it is the news of a
// sync.
func (c *Core) onAccepted(m *Message) {
	if m.From == c.env.cfg.Self && c.acceptor.onDurable(m) && !c.lead.active() {
		c.learnChosen(c.acceptor.provenChosen())
	}
	if m.Reject == RejectBallot {
		c.outbid(m)
		return
	}
	if !c.lead.speaks(m.Ballot) || !c.lead.onAccepted(m) {
		return
	}
	if through := c.lead.countVotes(); through > c.log.chosen {
		c.learnChosen(through)
		if c.lead.passBarrier() {
			c.changeMembers()
		}
	}
}

// outbid handles the news that a member promised a higher ballot. Under a running
// lease nobody else leads, so this leader raises its own; without one it goes.
func (c *Core) outbid(m *Message) {
	c.env.sawRound(m.Promised)
	switch {
	case !c.lead.speaks(m.Ballot) || !m.Ballot.Less(m.Promised):
	case c.env.now >= c.lead.lease:
		c.stepDown()
	case c.lead.raise():
		c.prepare(true)
	}
}

// changeMembers goes on under the new members: promises of the old ones say
// nothing about instances behind the barrier.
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

// onLearn takes in entries that the sender knows to be chosen.
func (c *Core) onLearn(m *Message) {
	if m.First > c.log.chosen+1 {
		if len(m.Entries) == 0 && !c.lead.active() {
			c.log.onTrimmed(m)
		}
		return
	}
	if c.lead.active() && !c.acceptor.overtaken(m.Entries) {
		return
	}
	c.stepDown()
	through := c.log.onLearn(m)
	if through == c.log.chosen {
		return
	}
	c.learnChosen(through)
	c.acceptor.ackLearned(c.leader, c.candidate.able)
	if c.log.chosen < m.Chosen && (c.leader == 0 || !c.grants.runs()) {
		c.log.ask(m.From)
	}
	if c.candidate.try.behind != 0 { // it was refused for what it has learned now
		c.candidate.abandon()
		c.candidate.soon()
	}
}

// prepare runs phase 1: a candidate's, or that of a leader that raises its ballot while
// leadership and lease go on. It asks all voters for their promises, this member, too.
func (c *Core) prepare(raising bool) {
	own := c.candidate.prepare(raising)
	c.onPrepare(&own)
}

// win ends phase 1. A raise that finds another proposer at its instances since has lost the
// term without knowing.
func (c *Core) win() {
	if try := &c.candidate.try; try.raising && c.acceptor.overtaken(try.found) {
		c.stepDown()
		return
	}
	try := c.candidate.won()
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

// transfer renounces leadership at once, and then names a successor that may
// ignore the lease. With to 0 the best member that is able is taken. What is
// renounced is the ballot under which the leases were granted, even while a higher
// one is being won: that one may not be on disk, and after a restart this member
// could win it again.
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

// onHandover campaigns at once: the lease of the sender does not count against this member.
func (c *Core) onHandover(m *Message) {
	if !c.candidate.mayLead() || c.lead.active() || m.Ballot.Node != m.From || m.Ballot.Less(c.grants.to) {
		return
	}
	c.grants.release(m.From)
	c.env.sawRound(m.Ballot)
	c.env.sawRound(m.Promised)
	c.candidate.favour(m.Ballot)
	c.leader = 0
	c.candidate.postpone(c.env.now.Add(c.grants.grace()))
	c.prepare(false)
}

// Leadership says who leads, as far as a member knows.
type Leadership struct {
	Leader NodeID // 0 when nobody is known to lead
	// Term is the ballot with which this member became leader, and changes with
	// each leadership; it is zero unless this member leads. Proposals of one
	// term are chosen in order or not at all.
	Term Ballot
	// Ready says that this member leads and knows everything that was chosen
	// before its term.
	Ready bool
	// Given says that this member leads because the leader before it gave leadership up in its
	// favour: nobody had to wait for the end of a lease.
	Given bool
}

// Leadership returns who leads now.
func (c *Core) Leadership() Leadership {
	l := &c.lead
	return Leadership{Leader: c.leader, Term: l.won, Ready: l.start != 0 && c.log.chosen >= l.start, Given: l.active() && c.candidate.given}
}
