package replica

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// Paxos assumes that a disk never reverts to an earlier state. The guard is the component that
// detects a reverted disk, for example after a virtual machine was restored from a snapshot. It
// also detects members whose logs have diverged. For both checks, members periodically send each
// other a report (paxos.MsgHistory). See docs/internals/consensus.md for the correctness argument.
//
//   - Each member remembers a mark for every other member: the latest state known to have been on
//     that member's disk. A member whose own state is behind the mark that a peer holds for it has
//     lost state. That member stops voting. It resumes when the other members have chosen a
//     membership entry that acknowledges the loss; see proposeRecovery.
//   - Members compare their histories (checksums of the chosen entries). Two members whose
//     histories differ ignore each other from then on.
//   - After a start or a new connection, a member sends the peer a report, and ignores the peer
//     until the peer answers. The two members therefore complete both checks before they exchange
//     any vote.

const (
	// reportEvery is the interval at which the guard sends reports to peers and saves its changed
	// state.
	reportEvery = 500 * time.Millisecond
	// askEvery is the minimum interval at which a member resends its report (paxos.MsgHistory) to a
	// peer that has not answered yet. Until the peer answers, the member ignores all other messages
	// from the peer.
	askEvery = 20 * time.Millisecond
	// maxStarts limits how many of its process starts a member remembers. Each start has a sequence
	// number and a random ID, and the member reports both to its peers. The IDs reveal a disk that
	// has reverted to an earlier state. For example, if a peer and the member have different IDs
	// for start 7, the member has used the number 7 twice. Only the latest maxStarts starts can be
	// checked this way.
	maxStarts = 64
	// maxReplay limits how many log entries are read at startup to update the running checksum of
	// the chosen entries. If the saved checksum lags by more entries, it is discarded, and a new
	// checksum starts at the newest chosen entry.
	maxReplay = 1 << 16
)

// Integrity holds the problems that a member's guard has detected in the logs of its group.
type Integrity struct {
	// LostBy identifies the peer that proved this member's loss of durable state. It is 0 if no
	// loss was detected. This member does not vote until it has recovered from the loss.
	LostBy    paxos.NodeID
	Conflicts []Conflict
}

// Conflict identifies a member whose chosen values differ from this member's, at or before
// Instance.
type Conflict struct {
	Member   paxos.NodeID
	Instance paxos.Instance
}

// mark summarizes how far a member's durable state has advanced: its latest process start, its
// promised ballot and the end of its log. These values decrease only if the member's disk has lost
// data. Peers remember the mark in order to detect such a loss.
type mark struct {
	recovered paxos.Instance // instance at which the member last resumed voting after a loss of state; all earlier marks are obsolete
	start     uint64         // sequence number of the member's latest start; 0 if unknown
	startID   uint64         // random ID generated at the member's latest start
	promised  paxos.Ballot
	last      paxos.Instance // the last instance in the member's log
}

func (m *mark) raise(promised paxos.Ballot, last paxos.Instance) {
	if m.promised.Less(promised) {
		m.promised = promised
	}
	m.last = max(m.last, last)
}

// merge updates m with a newly reported mark of the same member. Reports may arrive out of order.
func (m *mark) merge(o mark) {
	switch {
	case o.recovered > m.recovered:
		*m = o
	case o.recovered == m.recovered:
		if o.start > m.start {
			m.start, m.startID = o.start, o.startID
		}
		m.raise(o.promised, o.last)
	}
}

// peerRecord is what a member saves about a peer.
type peerRecord struct {
	id       paxos.NodeID
	mark     mark
	conflict paxos.Instance
}

type peer struct {
	peerRecord
	challenge uint64 // random number that the peer must echo; generated for each connection
	echo      uint64 // the peer's latest challenge, which this member echoes
	verified  bool   // the peer has echoed this member's challenge
	unguarded bool   // the peer's latest message shows that the peer runs no guard, so no reports are sent to it
	sentAt    paxos.Time
	ahead     *history // a peer's history that extends beyond this member's history; the two are compared once this member catches up
}

type guard struct {
	ownRecord
	r     *Replica
	rand  func(n int64) int64
	peers []*peer

	started bool // true once the ID of the current process start has been added to startIDs
	// token is the random ID of this member's request to resume voting after a loss of durable
	// state; see proposeRecovery. The guard keeps it only in memory. If the guard saved it,
	// restoring a disk snapshot could bring back the token of an earlier loss.
	token uint64

	durable    mark // this member's state on disk; only this mark may be reported to peers
	pending    mark // the mark that is durable once the log is synced through pendingLSN
	pendingLSN wal.LSN

	dueAt    paxos.Time // time of the next reports
	unsaved  bool
	urgent   bool // the next flush must save the guard's state and sync the log
	changed  bool // Integrity has changed and must be published
	recorded paxos.Instance
}

// Guard makes the member detect a loss of its durable state, and chosen entries that differ from a
// peer's. Call it before the first Step. Peers that run no guard are not checked.
func (r *Replica) Guard(now paxos.Time, rand func(n int64) int64) error {
	rec := guardRecord{ownRecord: ownRecord{history: historyAfter(0)}}
	if b, ok := r.log.State(r.group, stateGuard); ok {
		if err := rec.decode(b); err != nil {
			return fmt.Errorf("recover group %d: %w", r.group, err)
		}
	}
	g := &guard{ownRecord: rec.ownRecord, rand: rand, recorded: rec.history.through, changed: true}
	for _, p := range rec.peers {
		g.peer(p.id).peerRecord = p
	}
	g.token = g.randomID()
	g.attach(r, now)
	return nil
}

// attach makes g the guard of a replica that was just opened.
func (g *guard) attach(r *Replica, now paxos.Time) {
	g.r, r.guard = r, g
	if g.lostBy != 0 {
		r.core.Step(now, paxos.Event{Kind: paxos.EventAbstain})
	}
	h, chosen := &g.history, r.core.Chosen()
	if h.through+maxReplay < chosen {
		*h = historyAfter(chosen - 1)
	}
	for h.through < chosen {
		e, err := r.Read(h.through + 1)
		if err != nil { // the entry is trimmed or damaged
			*h = historyAfter(chosen)
			break
		}
		h.add(&e)
	}
}

// Reconnected tells the replica about a new connection from a peer. The replica then ignores the
// peer's Paxos messages until the two have checked each other for lost state again. This is
// necessary because either machine may have been restored from a virtual machine snapshot since the
// previous connection.
func (r *Replica) Reconnected(id paxos.NodeID) {
	if g := r.guard; g != nil {
		p := g.peer(id)
		p.challenge = g.randomID()
		p.verified = false
		p.sentAt = 0
		p.ahead = nil
		g.dueAt = 0
	}
}

// Refused tells the replica that a peer refuses connections, because the peer has found that the
// two members have different chosen values in their logs.
func (r *Replica) Refused(id paxos.NodeID) {
	if g := r.guard; g != nil && g.peer(id).conflict == 0 {
		g.setConflict(g.peer(id), r.core.Chosen())
	}
}

// Integrity returns the problems that the guard has detected.
func (r *Replica) Integrity() Integrity {
	var in Integrity
	if g := r.guard; g != nil {
		in.LostBy = g.lostBy
		for _, p := range g.peers {
			if p.conflict != 0 {
				in.Conflicts = append(in.Conflicts, Conflict{p.id, p.conflict})
			}
		}
	}
	return in
}

func (g *guard) randomID() uint64 { return uint64(g.rand(math.MaxInt64)) + 1 }

func (g *guard) peer(id paxos.NodeID) *peer {
	for _, p := range g.peers {
		if p.id == id {
			return p
		}
	}
	p := &peer{peerRecord: peerRecord{id: id}, challenge: g.randomID()}
	g.peers = append(g.peers, p)
	return p
}

// admit reports whether a message from another member may be passed to the Paxos core. Reports
// (MsgHistory) are handled here and never passed on. Other messages are dropped if the peer's log
// conflicts with this member's, or if the peer has not yet answered a report on this connection.
func (g *guard) admit(now paxos.Time, m *paxos.Message) bool {
	p := g.peer(m.From)
	p.unguarded = !m.Guarded
	switch {
	case m.Kind == paxos.MsgHistory:
		var rep report
		if len(m.Entries) == 1 && rep.decode(m.Entries[0].Data) == nil {
			g.onReport(now, p, &rep)
		}
		return false
	case p.conflict != 0:
		return false
	case m.Guarded && !p.verified:
		if now >= p.sentAt.Add(askEvery) {
			g.send(now, p)
		}
		return false
	}
	// Remember the vote or promise that the peer has made durable, in order to notice if the peer
	// later loses it. Skip a peer that does not take part in these checks (m.Guarded is false).
	// After a detected loss, a member must ask to resume voting, and such a peer cannot ask.
	if m.Guarded && m.Reject == paxos.RejectNone && (m.Kind == paxos.MsgAccepted || m.Kind == paxos.MsgPromise) {
		was := p.mark
		p.mark.raise(m.Ballot, m.Through)
		g.unsaved = g.unsaved || p.mark != was
	}
	return true
}

func (g *guard) onReport(now paxos.Time, p *peer, rep *report) {
	p.echo = rep.challenge
	if p.conflict == 0 {
		g.setConflict(p, cmp.Or(rep.conflict, g.compare(&rep.history)))
	}
	if p.conflict != 0 { // the histories conflict, so the peer's marks do not apply to this member's log
		if rep.conflict == 0 {
			g.send(now, p)
		}
		return
	}
	switch h := &rep.history; {
	case h.through == g.history.through:
		g.history.extendBack(h)
	case h.through > g.history.through && (p.ahead == nil || p.ahead.through <= g.history.through):
		p.ahead = h
	}
	if g.lostBy == 0 && !g.covers(rep.receiver) {
		g.abstain(now, p.id)
	}
	was := p.mark
	p.mark.merge(rep.sender)
	g.unsaved = g.unsaved || p.mark != was
	g.urgent = g.urgent || p.mark.startID != was.startID
	answered := !p.verified && rep.echo == p.challenge
	p.verified = p.verified || answered
	if answered || rep.asks {
		g.send(now, p)
	}
	if rep.token != 0 {
		g.proposeRecovery(now, p.id, rep.token)
	}
}

func (g *guard) setConflict(p *peer, at paxos.Instance) {
	p.conflict = at
	if at != 0 {
		g.urgent, g.changed = true, true
	}
}

// add includes the next chosen entry in this member's running checksum. If a peer has already
// reported its checksum for the same instance, add compares the two. Under load, a peer's report
// often covers entries that this member does not have yet, so the comparison is deferred until now.
func (g *guard) add(e *paxos.Entry) {
	g.history.add(e)
	for _, p := range g.peers {
		if h := p.ahead; h != nil && h.through == g.history.through && p.conflict == 0 {
			g.setConflict(p, g.history.conflict(h))
			if p.conflict == 0 {
				g.history.extendBack(h)
			}
			p.ahead = nil
		}
	}
}

// compare looks for a difference between the chosen entries of this member and of a peer, given the
// peer's running checksum h. It returns an instance at or before which the entries differ, or 0 if
// it finds no difference. It first compares the two running checksums. It then compares the
// checksum of a single entry, the last one that h covers, if that entry is also chosen and readable
// on this member.
func (g *guard) compare(h *history) paxos.Instance {
	if i := g.history.conflict(h); i != 0 || h.tail == 0 || h.through > g.r.core.Chosen() {
		return i
	}
	e, ok := g.r.core.Accepted(h.through)
	if !ok {
		var err error
		e, err = g.r.Read(h.through)
		ok = err == nil
	}
	if ok && checksum(&e) != h.tail {
		return h.through
	}
	return 0
}

// current summarizes this member's state: its latest start, its promise and the end of its log. The
// result includes changes that are not durable yet.
func (g *guard) current() mark {
	_, last := g.r.log.Bounds(g.r.group)
	m := mark{recovered: g.recovered, start: g.start, promised: g.r.core.Promised(), last: max(paxos.Instance(last), g.r.core.Chosen())}
	if n := len(g.startIDs); n > 0 {
		m.startID = g.startIDs[n-1]
	}
	return m
}

// covers checks this member's disk for data loss. The argument m is what a peer remembers about
// this member's durable state. covers returns false if the member is now behind m, for example
// because its promised ballot is lower or its log is shorter.
func (g *guard) covers(m mark) bool {
	own := g.current()
	switch {
	case m.recovered != own.recovered:
		return m.recovered < own.recovered
	case own.promised.Less(m.promised) || own.last < m.last || own.start < m.start:
		return false
	}
	age, n := own.start-m.start, uint64(len(g.startIDs))
	return age >= n || g.startIDs[n-1-age] == m.startID
}

func (g *guard) abstain(now paxos.Time, by paxos.NodeID) {
	g.lostBy, g.token = by, g.randomID()
	g.durable, g.pending = mark{}, mark{}
	g.urgent = true
	g.changed = true
	g.dueAt = 0
	g.r.core.Step(now, paxos.Event{Kind: paxos.EventAbstain})
}

// proposeRecovery runs on the leader, and lets a member resume voting after a loss of durable
// state. That member has sent a random token that identifies the loss. The leader proposes the
// current membership again, with the token in Member.Recovery. The member resumes voting once it
// sees its token in a chosen membership.
func (g *guard) proposeRecovery(now paxos.Time, id paxos.NodeID, token uint64) {
	was := g.r.core.Members()
	k := slices.IndexFunc(was.List, func(m paxos.Member) bool { return m.ID == id })
	if k < 0 || was.List[k].Recovery == token || !g.r.core.Room() {
		return
	}
	ms := paxos.Members{Cluster: was.Cluster, List: slices.Clone(was.List)}
	ms.List[k].Recovery = token
	g.r.core.Step(now, paxos.Event{Kind: paxos.EventMembers, Members: &ms, Was: &was})
}

func (g *guard) send(now paxos.Time, p *peer) {
	rep := report{challenge: p.challenge, echo: p.echo, asks: !p.verified, conflict: p.conflict, receiver: p.mark, history: g.history}
	if g.lostBy != 0 {
		rep.token = g.token
	}
	// Report this member's current durable state only after the peer has answered on this
	// connection. The answer says what the peer remembers about this member's earlier state, which
	// may prove a data loss. If the current state were reported first, the peer could overwrite
	// that proof.
	if p.verified {
		rep.sender = g.durable
	}
	p.sentAt = now
	g.r.out.Messages = append(g.r.out.Messages, paxos.Message{
		Kind: paxos.MsgHistory, From: g.r.self, To: p.id, Entries: []paxos.Entry{{Kind: paxos.Normal, Data: rep.encode()}},
	})
}

// flush writes the guard's state to the log and sends its reports to the other members, if either
// is due. Replica.Flush calls it after processing the output of the Paxos core.
func (g *guard) flush(now paxos.Time) error {
	// A node that has no membership yet writes nothing, so that its log stays blank.
	if ms := g.r.core.Members(); !ms.Blank() {
		if err := g.maintain(now, ms); err != nil {
			return err
		}
	}
	for i := range g.r.out.Messages {
		g.r.out.Messages[i].Guarded = true
	}
	if g.changed {
		g.changed, g.r.out.Integrity = false, new(g.r.Integrity())
	}
	return nil
}

func (g *guard) maintain(now paxos.Time, ms paxos.Members) error {
	r := g.r
	if !g.started {
		g.start++
		g.startIDs = append(g.startIDs[max(0, len(g.startIDs)+1-maxStarts):], g.randomID())
		g.started, g.urgent = true, true
	}
	if g.lostBy != 0 {
		if self, _ := ms.Find(r.self); self.Recovery == g.token {
			g.lostBy = 0
			g.recovered = r.core.Chosen()
			g.urgent = true
			g.changed = true
			r.core.Step(now, paxos.Event{Kind: paxos.EventResume})
		}
	}
	due := now >= g.dueAt
	if due {
		g.forgetNonMembers(ms)
	}
	if g.urgent || (due && (g.unsaved || g.recorded != g.history.through)) {
		if err := g.save(); err != nil {
			return err
		}
	}
	if g.pendingLSN <= r.durable {
		due = due || g.pending.startID != g.durable.startID // report a new start immediately
		g.durable = g.pending
		if g.lostBy == 0 {
			g.pending, g.pendingLSN = g.current(), r.appended
		}
	}
	if due {
		g.dueAt = now.Add(reportEvery)
		for _, m := range ms.List {
			if m.ID != r.self && !g.peer(m.ID).unguarded {
				g.send(now, g.peer(m.ID))
			}
		}
	}
	return nil
}

// forgetNonMembers drops the saved state of nodes that are not members.
func (g *guard) forgetNonMembers(ms paxos.Members) {
	for _, p := range g.peers {
		if _, ok := ms.Find(p.id); !ok && p.peerRecord != (peerRecord{id: p.id}) {
			if p.conflict != 0 {
				p.challenge = g.randomID()
				p.verified = false
				g.changed = true
			}
			p.peerRecord, g.unsaved = peerRecord{id: p.id}, true
		}
	}
}

func (g *guard) save() error {
	rec := guardRecord{ownRecord: g.ownRecord}
	for _, p := range g.peers {
		if p.peerRecord != (peerRecord{id: p.id}) {
			rec.peers = append(rec.peers, p.peerRecord)
		}
	}
	lsn, err := g.r.log.Append(rec.record(g.r.group))
	if err != nil {
		return fmt.Errorf("persist marks of group %d: %w", g.r.group, err)
	}
	g.r.appended, g.r.out.Sync = lsn, g.r.out.Sync || g.urgent
	g.unsaved = false
	g.urgent = false
	g.recorded = g.history.through
	return nil
}
