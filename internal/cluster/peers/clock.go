package peers

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// ClockTolerance is how far two clocks may be apart and still agree. It is well above the delay
	// of an announcement, which makes the sender's clock appear to be behind.
	ClockTolerance = 5 * time.Second
	// clockGrace is how long a difference must last before it is reported. A node that was stalled
	// briefly sees old announcements as new ones.
	clockGrace = 3 * time.Second
	// maxReportedOffset is within the range of api.Seconds, which a clock that is reset to 1970 exceeds.
	maxReportedOffset = 30 * 365 * 24 * time.Hour
)

// clockOffsets holds how far each voter's clock is ahead of this node's.
type clockOffsets map[paxos.NodeID]time.Duration

// agreed returns the offset of the time on which a majority agrees: the median of the quorum whose
// clocks are closest to each other, if they are within ClockTolerance. Of two, it takes the earlier.
func (c clockOffsets) agreed(quorum int) (offset time.Duration, ok bool) {
	sorted, closest := slices.Sorted(maps.Values(c)), ClockTolerance
	for i := 0; i+quorum <= len(sorted); i++ {
		if first, last := sorted[i], sorted[i+quorum-1]; within(first, last, closest) {
			offset, closest = sorted[i+(quorum-1)/2], last-first
			ok = true
		}
	}
	return offset, ok
}

// differ reports whether any two clocks disagree.
func (c clockOffsets) differ() bool {
	sorted := slices.Sorted(maps.Values(c))
	return len(sorted) > 0 && !within(sorted[0], sorted[len(sorted)-1], ClockTolerance)
}

// within reports whether last, which is not less than first, exceeds it by at most limit. The
// difference is negative if it overflows.
func within(first, last, limit time.Duration) bool { return last-first >= 0 && last-first <= limit }

// clockComparison is the immutable result of one comparison of the clocks.
type clockComparison struct {
	at      time.Time // when it was made, with a monotonic reading
	time    time.Time // the cluster's time at that moment; zero if no majority has agreed yet
	agreed  bool
	offset  time.Duration // of the agreed time from this node's clock
	offsets clockOffsets
	// faultSince is when this node's clock began to differ from the agreed time, or the clocks began
	// to differ without a majority. It is zero if neither is the case.
	faultSince time.Time
}

// compareClocks compares this node's clock, which shows now, with those that the voters announce.
// Only NextAnnouncement calls it.
func (p *Peers) compareClocks(now time.Time) {
	members, wall := p.o.Group.Leader().Members, now.Round(0)
	next := &clockComparison{at: time.Now(), offsets: clockOffsets{}}
	for _, m := range members.List {
		switch a, age, ok := p.Get(m.ID, next.at); {
		case !m.Votes():
		case m.ID == p.o.Self:
			next.offsets[m.ID] = 0
		case ok && age < AliveFor && !a.Clock.IsZero():
			next.offsets[m.ID] = a.Clock.Add(age).Sub(wall)
		}
	}
	next.offset, next.agreed = next.offsets.agreed(members.Quorum())
	wrong := next.offset.Abs() > ClockTolerance
	last := p.clocks.Load()
	switch {
	case wrong:
		next.time = wall.Add(next.offset)
	case next.agreed:
		next.time = wall // it is more precise than an announced time
	case last != nil && !last.time.IsZero():
		next.time = last.time.Add(next.at.Sub(last.at))
	}
	if wrong || (!next.agreed && next.offsets.differ()) {
		next.faultSince = next.at
		if last != nil && !last.faultSince.IsZero() && last.agreed == next.agreed {
			next.faultSince = last.faultSince
		}
	}
	p.clocks.Store(next)
}

// Now returns the cluster's time, and whether a majority of the voters agrees on it at present.
// Nothing may be deleted by age unless it does.
//
// Without an agreement, the result continues from the last agreed time by the monotonic clock. If
// there has been none since this node started, it is the time of this node's own clock.
func (p *Peers) Now() (now time.Time, agreed bool) {
	c := p.clocks.Load()
	if c == nil || c.time.IsZero() {
		return time.Now().Round(0), false
	}
	age := time.Since(c.at)
	return c.time.Add(age), c.agreed && age < AliveFor
}

// ClockOffset returns how far this node's clock is ahead of the majority's, or nil if no majority
// agrees.
func (p *Peers) ClockOffset() *api.Seconds {
	if c := p.clocks.Load(); c != nil && c.agreed {
		return new(api.Seconds(-min(max(c.offset, -maxReportedOffset), maxReportedOffset)))
	}
	return nil
}

// lastingFault returns the last comparison if it has found a difference for clockGrace, or nil.
func (p *Peers) lastingFault() *clockComparison {
	if c := p.clocks.Load(); c != nil && !c.faultSince.IsZero() && c.at.Sub(c.faultSince) >= clockGrace {
		return c
	}
	return nil
}

// ClockProblems reports that this node's clock differs from the majority's.
func (p *Peers) ClockProblems() []api.Problem {
	c := p.lastingFault()
	if c == nil || !c.agreed {
		return nil
	}
	return []api.Problem{{
		Name: problem.ClockDiffers, Reason: fmt.Sprintf("its clock is %s the clocks of the majority", describeOffset(-c.offset)),
	}}
}

// ClusterClockProblems reports that the clocks differ, and that no majority tells which is right.
func (p *Peers) ClusterClockProblems() []api.Problem {
	c := p.lastingFault()
	if c == nil || c.agreed {
		return nil
	}
	var others []string
	for _, id := range slices.Sorted(maps.Keys(c.offsets)) {
		if offset := c.offsets[id]; offset.Abs() >= time.Second {
			others = append(others, fmt.Sprintf("the clock of member %d is %s this node's", id, describeOffset(offset)))
		}
	}
	return []api.Problem{{
		Name: problem.ClocksDisagree, Reason: "no majority agrees on the time: " + strings.Join(others, ", and "),
	}}
}

// describeOffset returns a phrase such as "2h0m0s behind".
func describeOffset(offset time.Duration) string {
	const day = 24 * time.Hour
	size := offset.Abs().Round(time.Second).String()
	if offset.Abs() >= 2*day {
		size = fmt.Sprintf("%d days", offset.Abs().Round(day)/day)
	}
	if offset < 0 {
		return size + " behind"
	}
	return size + " ahead of"
}
