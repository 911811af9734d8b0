package paxos

import (
	"slices"
	"time"
)

// peer is the state that a leader keeps about one member. The leader also keeps this state about
// itself.
type peer struct {
	id         NodeID
	votes      bool
	role       Role
	able       bool
	probing    bool     // the member's position is unknown: send only heartbeats until it responds
	fetching   bool     // a Fetch is reading entries from disk for this member
	match      Instance // last instance that is durable on the member under the leader's ballot
	next       Instance // next instance to send
	chosenSent Instance // highest chosen instance that was announced to the member
	shipped    Instance // last instance that was read from disk and sent; the next disk read waits until the member acknowledges this instance
	sentAt     Time     // send time of the newest MsgAccept that the member has answered
	granted    Time     // send time of the newest message for which the member granted the lease
	asked      Time     // when the leader last sent a separate lease renewal, which does not queue behind entries
	until      Time     // expiry of the member's grant, on the leader's clock
	window     int64    // limit on the bytes of entries in flight to the member
	lastSend   Time
	resetAt    Time // when peer.next was last rewound; responses to messages sent before then do not indicate a new loss
}

// leadership is the leader's side of phase 2, in which many proposals may be in flight at once. It
// tracks the proposals, the progress of each member, the lease, and any membership change that
// blocks further proposals. Its embedded struct, of type term, has the zero value while this member
// does not lead.
type leadership struct {
	env      *env
	log      *log
	acceptor *acceptor
	grants   *grants
	term
}

// term is the state of one uninterrupted period in which this member leads.
type term struct {
	won   Ballot // the ballot with which the term began
	since Time
	// start is the instance of the no-op entry that a new leader proposes at the end of phase 1, or
	// 0 until then. Once the no-op is chosen, the leader knows the values of all earlier instances.
	// The no-op is delayed if phase 1 finds a membership change that is not chosen yet: the leader
	// first gets that change chosen, and repeats phase 1.
	start          Instance
	last           Instance // newest proposal
	peers          []peer
	raising        bool     // phase 1 is running for a higher ballot; no new proposals
	barrier        Instance // instance of a membership entry that is proposed but not yet chosen, or 0
	pendingMembers *Members // the membership to propose once all earlier entries are chosen
	baseMembers    *Members // the membership from which pendingMembers was derived, or nil
	lease          Time     // end of the lease
	lapsed         Time     // when the leader noticed that its lease had expired; 0 while the lease is valid
}

// active reports whether this member leads.
func (l *leadership) active() bool { return !l.won.IsZero() }

// leadsUnder reports whether this member leads under ballot b.
func (l *leadership) leadsUnder(b Ballot) bool { return l.active() && b == l.acceptor.ballot }

func (l *leadership) begin(b Ballot) {
	l.term = term{won: b, since: l.env.now}
	l.setPeers()
}

func (l *leadership) end() { l.term = term{} }

func (l *leadership) peer(id NodeID) *peer {
	for i := range l.peers {
		if l.peers[i].id == id {
			return &l.peers[i]
		}
	}
	return nil
}

// setPeers updates peers to match the membership, keeping the state of members that remain.
func (l *leadership) setPeers() {
	old := l.peers
	l.peers = nil
	for _, m := range l.log.members.List {
		p := peer{id: m.ID, probing: m.ID != l.env.cfg.Self, resetAt: l.env.now, window: maxWindow}
		if k := slices.IndexFunc(old, func(p peer) bool { return p.id == m.ID }); k >= 0 {
			p = old[k]
		}
		p.votes, p.role = m.Votes(), m.Role
		l.peers = append(l.peers, p)
	}
}

// adopt starts phase 2 after this member has won phase 1. The voters' promises report the values
// that they accepted under earlier ballots, and adopt proposes those values again under the new
// ballot. It stops after the first membership entry, because later instances need another phase 1
// with the new members.
func (l *leadership) adopt(try *attempt) {
	l.acceptor.lead(try.ballot)
	l.restart(try.positions)
	for _, e := range try.found {
		if e.Instance <= l.log.chosen {
			continue
		}
		for l.last+1 < e.Instance { // fill the hole with a no-op: no member of the majority accepted a value here, so no value was chosen
			l.append(Noop, nil)
		}
		l.append(e.Kind, e.Data)
		if e.Kind == Membership {
			break
		}
	}
	if l.start == 0 && l.barrier == 0 {
		l.append(Noop, nil)
		l.start = l.last
	}
}

// restart resets what the leader knows about each member's progress, after phase 1. Acknowledgments
// under the previous ballot no longer count. A promise states up to which instance its sender has
// the chosen entries, and replication to that sender resumes after that instance.
func (l *leadership) restart(positions []position) {
	l.raising = false
	l.barrier = 0
	l.last = l.log.chosen
	for i := range l.peers {
		p := &l.peers[i]
		p.match = 0
		p.shipped = 0
		p.probing = p.id != l.env.cfg.Self
		for _, q := range positions {
			if q.id == p.id {
				p.next, p.probing = q.chosen+1, false
			}
		}
	}
}

// raise is called when this leader needs a higher ballot. It blocks new proposals until phase 1 has
// been repeated with that ballot. It returns true if the caller must start phase 1, and false if
// phase 1 is already running.
func (l *leadership) raise() (begin bool) {
	begin = !l.raising
	l.raising = true
	return begin
}

// successor returns the best next leader: the eligible voter that has durably accepted the most
// entries. It returns 0 if no voter is eligible.
func (l *leadership) successor() NodeID {
	var best *peer
	for i := range l.peers {
		p := &l.peers[i]
		if p.id == l.env.cfg.Self || p.role != Voter || !p.able || p.probing {
			continue
		}
		if best == nil || best.match < p.match {
			best = p
		}
	}
	if best == nil {
		return 0
	}
	return best.id
}

func (l *leadership) canPropose() bool {
	return l.active() && !l.raising && l.barrier == 0 && l.pendingMembers == nil &&
		l.log.win.bytes(l.log.chosen, l.last) < l.env.cfg.MaxInflight
}

func (l *leadership) propose(data []byte) {
	if !l.canPropose() {
		panic("paxos: proposal while Room is false")
	}
	l.append(Normal, data)
}

// append assigns the next instance to a value and accepts the value locally. The replicate method
// sends the value to the other members, in parallel with the local disk write.
func (l *leadership) append(k EntryKind, data []byte) {
	l.last++
	l.acceptor.acceptOwn(Entry{Instance: l.last, Ballot: l.acceptor.ballot, Kind: k, Data: data})
	if k == Membership {
		l.barrier = l.last
	}
}

// requestMembers schedules the membership ms to be proposed once all earlier proposals are chosen.
// The second argument is the membership on which ms is based. The request is dropped if another
// membership change takes effect first.
func (l *leadership) requestMembers(ms, was *Members) {
	if l.active() && ms.Check() == nil && l.stillValid(was) {
		l.pendingMembers, l.baseMembers = ms, was
	}
}

// proposeMembers proposes the requested membership change, if there is one, once all earlier
// proposals are chosen.
func (l *leadership) proposeMembers() {
	if l.pendingMembers == nil || l.raising || l.barrier != 0 || l.log.chosen < l.last {
		return
	}
	want, was := l.pendingMembers, l.baseMembers
	l.pendingMembers, l.baseMembers = nil, nil
	if l.stillValid(was) {
		l.append(Membership, want.Encode())
	}
}

// stillValid reports whether a requested membership change may still be proposed. The argument is
// the membership on which the request is based. It must be nil or equal to the current membership.
// Otherwise the request would undo another change that was chosen in between.
func (l *leadership) stillValid(was *Members) bool {
	return was == nil || slices.Equal(was.List, l.log.members.List)
}

// replicate sends members the entries they lack. If force is set, every member gets a message, even
// if there are no entries to send.
func (l *leadership) replicate(force bool) {
	if l.raising {
		return // send nothing: the old ballot is abandoned, and the new ballot is not yet won
	}
	for i := range l.peers {
		p := &l.peers[i]
		if p.id == l.env.cfg.Self {
			continue
		}
		sent := l.sendEntries(p)
		if force && !sent {
			l.sendAccept(p, nil)
		}
	}
}

// maxWindow is the maximum size of a member's send window: the number of bytes that the leader may
// have sent to the member without an acknowledgment. After messages are lost or reordered, the
// window shrinks to one message, and then doubles with each acknowledgment. This saves bandwidth on
// an unreliable link, because everything sent after a lost message must be resent.
const maxWindow = 16 << 20

// sendEntries sends entries to a member as far as its window allows.
func (l *leadership) sendEntries(p *peer) (sent bool) {
	for !p.probing && !p.fetching && p.next <= l.last {
		if p.next <= l.log.win.base {
			if p.shipped <= p.match {
				p.fetching = true
				l.log.fetch(p.id, p.next)
			}
			return sent
		}
		if l.inFlight(p) > p.window {
			return sent
		}
		es := l.log.win.from(p.next, l.last, l.env.cfg.MaxMessage)
		l.sendAccept(p, es)
		sent = true
	}
	return sent
}

// inFlight is the number of bytes sent to a member and not acknowledged.
func (l *leadership) inFlight(p *peer) int64 {
	from := max(p.match, l.log.win.base)
	return l.log.win.bytes(from, p.next-1)
}

func (l *leadership) sendAccept(p *peer, es []Entry) {
	b := l.acceptor.ballot
	for i := range es {
		es[i].Ballot = b // chosen entries may still carry the ballot of an earlier leader
	}
	l.env.send(Message{Kind: MsgAccept, To: p.id, Ballot: b, First: p.next, Entries: es, Chosen: l.log.chosen, Sent: l.env.now, Lease: l.grants.length})
	p.next += Instance(len(es))
	p.chosenSent, p.lastSend = l.log.chosen, l.env.now
}

// fetched handles EventFetched, which reports that older entries were read from disk and sent to a
// lagging member. It resumes replication to that member, which was paused during the read.
func (l *leadership) fetched(to NodeID, through Instance) {
	p := l.peer(to)
	if p == nil || !p.fetching {
		return
	}
	p.fetching = false
	if through >= p.next {
		p.next, p.shipped = through+1, through
	} else {
		p.probing = true // the read failed: probe the member's position again
	}
}

// onAccepted records the sender's progress. It returns false if the sender is not a member.
func (l *leadership) onAccepted(m *Message) bool {
	p := l.peer(m.From)
	if p == nil {
		return false
	}
	p.able = m.Able
	p.sentAt = max(p.sentAt, m.Sent)
	l.noteGrant(p, m)
	if arrived := min(m.Through, l.last); arrived > p.match {
		p.match, p.window = arrived, min(2*p.window+l.env.cfg.MaxMessage, maxWindow)
	}
	l.adjustNext(p, m)
	l.countGrants()
	return true
}

// adjustNext uses a member's response to correct p.next, the next instance to send to that member.
// In particular, it moves p.next back if messages were lost.
func (l *leadership) adjustNext(p *peer, m *Message) {
	switch {
	case m.From == l.env.cfg.Self:
	case p.probing:
		p.next = m.Received + 1
		p.probing = false
		p.resetAt = l.env.now
		p.shipped = 0
	case m.Received+1 < m.First && m.Sent > p.resetAt && !p.fetching:
		p.next = min(p.next, m.Received+1)
		p.resetAt = l.env.now
		p.shipped = 0
		p.window = 0
	case m.Received+1 > p.next && m.Received <= l.last:
		p.next = m.Received + 1 // the member has learned the entries from another source
	}
}

// countVotes returns the newest instance that is durable on a majority under this leader's ballot.
func (l *leadership) countVotes() Instance {
	if l.raising {
		return 0
	}
	var buf [MaxMembers]Instance
	n := 0
	for i := range l.peers {
		if p := &l.peers[i]; p.votes {
			buf[n] = p.match
			n++
		}
	}
	votes := buf[:n]
	slices.Sort(votes)
	return votes[n-l.log.members.Quorum()]
}

// passBarrier reports whether this leader's pending membership change has just been chosen. If so,
// it clears l.barrier, which has blocked all other proposals while the change was pending.
func (l *leadership) passBarrier() bool {
	if l.barrier == 0 || l.log.chosen < l.barrier {
		return false
	}
	l.barrier = 0
	l.countGrants()
	return true
}

// tick sends the heartbeats that are due. A member needs a heartbeat in two cases: nothing was sent
// to it for one heartbeat interval, or more entries have been chosen than the leader has announced
// to it.
func (l *leadership) tick() {
	for i := range l.peers {
		p := &l.peers[i]
		if p.id == l.env.cfg.Self {
			continue
		}
		if l.env.now >= max(p.sentAt, l.since).Add(2*l.grants.grace()) {
			p.probing = true
		}
		if l.env.now >= p.lastSend.Add(l.env.cfg.Heartbeat) || (p.chosenSent < l.log.chosen && !p.probing) {
			l.sendAccept(p, nil)
			if p.match == l.last { // no entries are in flight that could delay this heartbeat
				p.asked = l.env.now
			}
		}
		if l.env.now >= l.renewDue(p) {
			l.renew(p)
		}
	}
}

// deadline returns when the next tick has work to do.
func (l *leadership) deadline() Time {
	heartbeat := l.env.cfg.Heartbeat
	at := l.env.now.Add(heartbeat)
	for i := range l.peers {
		p := &l.peers[i]
		switch {
		case p.id == l.env.cfg.Self:
		case p.chosenSent < l.log.chosen && !p.probing:
			at = min(at, l.env.now)
		default:
			at = min(at, p.lastSend.Add(heartbeat), l.renewDue(p))
		}
	}
	return at
}

// Room reports whether a proposal would be accepted now. It returns true only if this member leads,
// and neither a membership change nor a limit blocks proposals.
func (c *Core) Room() bool { return c.lead.canPropose() }

// LastProposed is the instance of the newest proposal of this leader.
func (c *Core) LastProposed() Instance { return c.lead.last }

// Progress is a leader's view of one member.
type Progress struct {
	ID      NodeID
	Match   Instance // last instance that is durable on the member under the leader's ballot
	Next    Instance // next instance to send
	Probing bool     // the member has not responded recently
	Able    bool     // the member is able to lead
	Silent  time.Duration
}

// Progress returns the progress of the other members, or nil if this member does not lead.
func (c *Core) Progress() []Progress {
	var out []Progress
	for i := range c.lead.peers {
		p := &c.lead.peers[i]
		if p.id == c.env.cfg.Self {
			continue
		}
		out = append(out, Progress{
			ID: p.id, Match: p.match, Next: p.next, Probing: p.probing, Able: p.able,
			Silent: time.Duration(c.env.now - max(p.sentAt, p.granted, c.lead.since)),
		})
	}
	return out
}
