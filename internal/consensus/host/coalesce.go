package host

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// coalesceFor is how long one call of Group.Coalesce stays in effect.
const coalesceFor = 100 * time.Millisecond

// Coalesce saves CPU time under load. For the next 100 ms (coalesceFor), the leader briefly delays
// the messages that no proposal waits for. Several messages then share one network write, and the
// receiver writes their entries to disk with one sync.
//
// Two kinds of messages are delayed: a MsgAccept without entries, which only announces the newest
// chosen instance, and a MsgAccept to a member that is not needed for a majority. Coalesce has no
// effect without Options.SendLater.
func (g *Group) Coalesce() { g.coalescer.until.Store(int64(g.host.opt.Clock().Add(coalesceFor))) }

// steadyRounds rounds of consensus within steadyPeriod are a steady load. At a lower rate, delayed
// messages would have little to share a write with.
const (
	steadyRounds = 4
	steadyPeriod = 20 * time.Millisecond
)

// CoalesceSteadyLoad makes the leader call Coalesce by itself under a steady load, as long as allowed
// returns true. The function must not block.
func (g *Group) CoalesceSteadyLoad(allowed func() bool) { g.coalescer.allowed.Store(&allowed) }

// coalescer decides which of a leader's messages may be delayed.
type coalescer struct {
	until atomic.Int64 // when the latest call of Group.Coalesce expires
	// fastest lists the voters that get new entries at once. Together with the leader, they form a
	// majority. It is guarded by Group.turnMu.
	fastest []paxos.NodeID
	// reading lists the members that may have a read waiting for the next MsgAccept, which
	// announces the newest chosen instance. That message must not be delayed. A member is added
	// when the leader sends it a read index (MsgReadAt), and is removed at the next MsgAccept. The
	// list is guarded by Group.turnMu.
	reading []paxos.NodeID

	allowed atomic.Pointer[func() bool] // set by Group.CoalesceSteadyLoad
	// rounds counts the calls of noteRound since the time counted. Both are guarded by Group.turnMu.
	rounds  int
	counted paxos.Time
}

// noteRound records that the leader's entries have been chosen, and were already durable in its own
// log. It starts to delay messages if the load is steady.
//
// Rounds are counted only while no messages are delayed, so that the members regularly compete on
// equal terms. A leader with a slow disk therefore keeps sending to all followers at once, which
// can form a majority without it.
func (c *coalescer) noteRound(now paxos.Time) {
	if c.active(now) {
		return
	}
	if now > c.counted.Add(steadyPeriod) {
		c.rounds, c.counted = 0, now
	}
	c.rounds++
	if allowed := c.allowed.Load(); c.rounds == steadyRounds && allowed != nil && (*allowed)() {
		c.until.Store(int64(now.Add(coalesceFor)))
	}
}

func (c *coalescer) active(now paxos.Time) bool { return int64(now) < c.until.Load() }

// choose selects the voters whose messages are not delayed: those that have accepted the most
// entries. The selection corrects itself if a selected voter becomes slow or fails. The other
// voters still receive their delayed messages, so one of them soon has more entries, and is
// selected instead.
func (c *coalescer) choose(members paxos.Members, progress []Progress) {
	progress = slices.DeleteFunc(progress, func(p Progress) bool {
		return !slices.ContainsFunc(members.List, func(m paxos.Member) bool { return m.ID == p.ID && m.Votes() })
	})
	rank := func(p Progress) paxos.Instance { // a voter that is already selected wins a tie
		if slices.Contains(c.fastest, p.ID) {
			return 2*p.Match + 1
		}
		return 2 * p.Match
	}
	slices.SortStableFunc(progress, func(a, b Progress) int { return cmp.Compare(rank(b), rank(a)) })
	c.fastest = c.fastest[:0]
	for _, p := range progress[:min(len(progress), members.Quorum()-1)] {
		c.fastest = append(c.fastest, p.ID)
	}
}

// mayDelay reports whether the next messages to one member may all be delayed.
func (c *coalescer) mayDelay(to paxos.NodeID, msgs []paxos.Message) bool {
	reading := slices.Contains(c.reading, to)
	delay := !reading
	for i := range msgs {
		switch m := &msgs[i]; m.Kind {
		case paxos.MsgAccept:
			reading, delay = false, delay && (len(m.Entries) == 0 || !slices.Contains(c.fastest, to))
		case paxos.MsgReadAt:
			reading, delay = true, false
		default:
			delay = false
		}
	}
	c.reading = slices.DeleteFunc(c.reading, func(id paxos.NodeID) bool { return id == to })
	if reading {
		c.reading = append(c.reading, to)
	}
	return delay
}
