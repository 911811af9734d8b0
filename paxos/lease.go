package paxos

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file implements the leader's lease, both for the leader and for the members that grant it. A
// member that receives a message from its leader grants a lease: it rejects all other candidates
// for a period, and states that period in its response. The leader measures the period from when it
// sent the message, and subtracts the possible clock error. The leader holds the lease as long as
// the grants of a majority, including its own, are valid.
//
// Members need not agree on a duration, and a member may change its own at any time (EventLease).
// The change affects only later grants; a grant is never revoked or shortened. A member forgets its
// grants when it restarts. It therefore stores the longest duration on disk (RecordLease), and
// rejects all candidates for that long after a restart.

// MaxLease is the maximum lease duration. A message or record with a longer duration is malformed.
const MaxLease = time.Hour

// minHeartbeats is the minimum lease duration in heartbeats. One lost message must not cause a
// lease to expire.
const minHeartbeats = 3

// ErrLease reports a lease duration that is out of range.
var ErrLease = errors.New("lease duration out of range")

// CheckLease returns ErrLease if the lease duration d is too short for the heartbeat interval, or
// is longer than MaxLease.
func (c Config) CheckLease(d time.Duration) error {
	if low := minHeartbeats * c.Heartbeat; d < low || d > MaxLease {
		return fmt.Errorf("check lease of %v: %w: from %v (%d heartbeats) to %v", d, ErrLease, low, minHeartbeats, MaxLease)
	}
	return nil
}

// grants tracks the leases that this member grants.
type grants struct {
	env    *env
	barred Time   // no promises are made before this time, because a lease granted before the restart may still be valid
	to     Ballot // newest ballot of the member that holds the current lease
	end    Time
	// earlierTo and earlierEnd describe a previous leader's lease that had not yet expired when
	// this member granted a lease to the current leader. Both leases must be honored; see grant.
	// earlierTo is the previous leader's ballot, and earlierEnd is when its lease expires.
	earlierTo  Ballot // zero if there are several holders
	earlierEnd Time
	renounced  Ballot // the holder renounced its leases up to and including this ballot

	length time.Duration // duration of the next lease
	// bound is the duration in the newest RecordLease, or 0 if there is no such record yet. No
	// unexpired lease that this member has granted is longer than bound.
	bound time.Duration
	// durableBound is the longest lease that this member may grant without waiting for a sync.
	// After a restart, a member honors its forgotten leases by waiting for at least the duration in
	// the newest RecordLease on disk. A crash may lose unsynced records, so durableBound is the
	// shortest duration that could be found there. It can be lower than grants.bound.
	durableBound time.Duration
	records      uint64 // sequence number of the newest RecordLease since the start
	// longUntil is when the last lease that is longer than the current duration (length) expires.
	// This member may have granted such leases before the duration was reduced, or before a
	// restart.
	longUntil Time
}

func newGrants(e *env, st State) grants {
	g := grants{env: e, length: e.cfg.Lease, bound: st.Lease, durableBound: st.Lease}
	// After a restart, make no promises for one lease duration. The member does not remember its
	// grants, and may have granted a lease just before it stopped.
	if !st.Promised.IsZero() {
		g.barred = e.now.Add(max(e.cfg.Lease, st.Lease))
	}
	g.longUntil = g.barred
	return g
}

// maxGrace caps the grace period, which is used only for waits that do not affect safety.
const maxGrace = 5 * time.Second

// grace returns how long a member waits for another member to finish an action, for example for a
// candidate to become the leader after receiving a promise. It is the lease duration, capped at
// maxGrace.
func (g *grants) grace() time.Duration { return min(g.length, maxGrace) }

// longest returns the longest time for which a leader may rely on a lease that this member grants
// now. It is at least Config.Lease, because a leader of an older release ignores the duration in a
// grant and assumes Config.Lease.
func (g *grants) longest() time.Duration { return max(g.length, g.env.cfg.Lease) }

// setLength changes the length of leases that are granted from now on.
func (g *grants) setLength(d time.Duration) {
	if d <= 0 || d > MaxLease || d == g.length {
		return
	}
	if d < g.length {
		g.longUntil = max(g.longUntil, g.env.now.Add(g.longest()))
	}
	g.length = d
	if g.bound > 0 {
		g.persistBound()
	}
}

// persistBound writes the current lease duration to disk, in a RecordLease, if it exceeds the
// duration that was last recorded. It must be called before a lease of the new duration is granted.
// After a restart, this member rejects all candidates for at least the recorded duration, which
// must cover every lease that it has granted.
func (g *grants) persistBound() {
	if d := g.longest(); g.bound < d {
		g.recordBound(d)
		g.env.sendAfterSync(Message{Kind: MsgRenewed, To: g.env.cfg.Self, Lease: d, Through: Instance(g.records)})
	}
}

// relaxBound records a reduced lease duration in a new RecordLease, once all longer leases have
// expired. This shortens the time for which this member must reject all candidates after a restart.
// That record needs no sync: if it is lost, the member only waits longer than necessary.
func (g *grants) relaxBound() {
	if d := g.longest(); g.bound > d && g.env.now >= g.longUntil {
		g.recordBound(d)
	}
}

func (g *grants) recordBound(d time.Duration) {
	g.bound = d
	g.durableBound = min(g.durableBound, d)
	g.records++
	g.env.record(Record{Kind: RecordLease, Lease: d})
}

// onBoundDurable is called when a RecordLease has been synced. From then on, this member may grant
// leases of the recorded duration without waiting for a sync. The call is ignored if a newer
// RecordLease has been written since. The newer record may hold a shorter duration, and a restart
// could use that one.
func (g *grants) onBoundDurable(m *Message) {
	if m.Through == Instance(g.records) {
		g.durableBound = m.Lease
	}
}

// grant grants the sender a new lease and returns its duration.
//
// Earlier grants stay valid, including grants to other members. This matters during a membership
// change: leader A may have a majority of the old members, while leader B holds a lease from a
// majority of the new members. This member may be the only one in both majorities. If it forgot B's
// lease on hearing from A, then A could win phase 1 under the new membership while B's lease is
// still valid.
func (g *grants) grant(m *Message) time.Duration {
	d := g.length
	if m.Lease == 0 {
		d = g.longest()
	}
	end := g.env.now.Add(d)
	if g.to.Node == m.From {
		end = max(end, g.end)
	} else {
		g.keepEarlier()
	}
	g.to, g.end = m.Ballot, end
	return d
}

// keepEarlier is called before this member grants a lease to a different leader. It saves the
// previous leader's lease, which must be honored until it expires. If several previous leaders
// still hold leases, this member rejects all candidates until the last of those leases expires.
func (g *grants) keepEarlier() {
	if g.env.now >= g.end || isRenounced(g.to, g.renounced) {
		return
	}
	if g.env.now < g.earlierEnd && g.earlierTo.Node != g.to.Node {
		g.earlierTo, g.earlierEnd = Ballot{}, max(g.earlierEnd, g.end)
		return
	}
	g.earlierTo, g.earlierEnd = g.to, max(g.earlierEnd, g.end)
}

// valid reports whether the newest lease has not expired.
func (g *grants) valid() bool { return g.env.now < g.end }

// blocks reports whether a lease that this member has granted forbids a promise to the candidate
// that sent m. An unexpired lease blocks all candidates, with two exceptions: the lease's holder,
// and a successor to which the holder has transferred leadership.
func (g *grants) blocks(m *Message) bool {
	return (g.env.now < g.end && leaseBlocks(g.to, m)) || (g.env.now < g.earlierEnd && leaseBlocks(g.earlierTo, m))
}

func leaseBlocks(lease Ballot, m *Message) bool {
	return lease.Node != m.From && !isRenounced(lease, m.Consent)
}

// isRenounced reports whether a leader has given up a lease by transferring leadership. The first
// argument is the ballot under which the lease was granted. The second is the ballot in the
// leader's MsgHandover. A transfer gives up the same leader's leases under that ballot and under
// all lower ballots.
func isRenounced(lease, consent Ballot) bool {
	return consent.Node != 0 && consent.Node == lease.Node && !consent.Less(lease)
}

// renounce records that the leader with ballot b has given up its leases by transferring
// leadership. It ignores the zero ballot.
func (g *grants) renounce(b Ballot) {
	if !b.IsZero() {
		g.renounced = b
	}
}

// reserve gives the successor time to win the election, after this member has transferred
// leadership. For one grace period (grants.grace), this member rejects the candidacy of every other
// member except the successor. The argument b is the ballot under which this member led.
func (g *grants) reserve(b Ballot) { g.to, g.end = b, g.env.now.Add(g.grace()) }

// release ends the lease that this member granted most recently, if the given member holds it.
func (g *grants) release(of NodeID) {
	if g.to.Node == of {
		g.end = g.env.now
	}
}

// renewDue returns when the leader must send a member a separate lease renewal. A renewal is due
// after a heartbeat interval without a new grant. Renewals are sent separately from entries,
// because entries can keep a connection or disk busy for longer than the lease.
func (l *leadership) renewDue(p *peer) Time { return max(p.asked, p.granted).Add(l.env.cfg.Heartbeat) }

func (l *leadership) renew(p *peer) {
	p.asked = l.env.now
	l.env.send(Message{Kind: MsgRenew, To: p.id, Ballot: l.acceptor.ballot, Sent: l.env.now, Lease: l.grants.length})
}

func (l *leadership) onRenewed(m *Message) {
	if !l.leadsUnder(m.Ballot) {
		return
	}
	if p := l.peer(m.From); p != nil {
		p.able = m.Able
		l.noteGrant(p, m)
		l.countGrants()
	}
}

// noteGrant records when the lease that a member has granted expires. If the member's response
// states no duration, noteGrant uses the leader's own Config.Lease.
func (l *leadership) noteGrant(p *peer, m *Message) {
	if m.Sent == 0 {
		return // not a response to a message from this leader
	}
	length := m.Lease
	if length == 0 {
		length = l.env.cfg.Lease
	}
	p.granted = max(p.granted, m.Sent)
	p.until = max(p.until, m.Sent.Add(l.safeDuration(length)))
}

// safeDuration returns the part of a lease that the leader may rely on: its length, reduced by the
// possible rate difference between two clocks.
func (l *leadership) safeDuration(length time.Duration) time.Duration {
	return time.Duration(float64(length) * (1 - l.env.cfg.ClockError) / (1 + l.env.cfg.ClockError))
}

// countGrants computes when the leader's lease expires. Each voter grants the lease for a limited
// time, and the lease lasts as long as a majority of these grants is valid.
//
// The leader is one of the voters. It counts as having just granted itself a full lease, because it
// rejects all other candidates for as long as it holds the lease.
func (l *leadership) countGrants() {
	var buf [MaxMembers]Time
	n := 0
	for i := range l.peers {
		p := &l.peers[i]
		if !p.votes {
			continue
		}
		buf[n] = p.until
		if p.id == l.env.cfg.Self {
			buf[n] = l.env.now.Add(l.safeDuration(l.grants.length))
		}
		n++
	}
	ends := buf[:n]
	slices.Sort(ends)
	l.lease = ends[n-l.log.members.Quorum()]
}

// leaseEnd returns when the leader's lease expires. A new leader may not use its lease until it has
// proposed its initial no-op (see term.start), so the result is 0 until then.
func (l *leadership) leaseEnd() Time {
	if l.start == 0 {
		return 0
	}
	return l.lease
}

// lapsedForLong reports whether the leader should step down because it has had no valid lease for a
// whole grace period (grants.grace). The leader does not step down earlier, because late responses
// may still renew the lease.
func (l *leadership) lapsedForLong() bool {
	l.countGrants()
	if l.env.now < l.lease {
		l.lapsed = 0
		return false
	}
	if l.lapsed == 0 {
		l.lapsed = l.env.now
	}
	return l.env.now >= l.lapsed.Add(l.grants.grace())
}

// LeaseLength is the length of the leases that this member grants now.
func (c *Core) LeaseLength() time.Duration { return c.grants.length }

// BarredUntil returns the time, on this member's clock, until which it stays out of elections after
// a restart. The member may have granted a lease before the restart, and waits for that lease to
// expire. Leadership should not be transferred to the member before that time.
func (c *Core) BarredUntil() Time { return c.grants.barred }

// LeaseEnd returns when this member's lease expires, on its own clock, or 0 if it holds no lease.
func (c *Core) LeaseEnd() Time { return c.lead.leaseEnd() }
