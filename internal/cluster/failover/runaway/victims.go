package runaway

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// reactionTime is how long a statement may keep growing until it has been found and interrupted.
	reactionTime = 150 * time.Millisecond
	// maxFloor bounds limits.floor.
	maxFloor = 32 << 20
)

// limits are the thresholds of a resource, in bytes.
type limits struct {
	reserve int64 // statements must leave this much free
	least   int64 // a session that uses less is never ended
}

// floor replaces the reserve if something other than statements has already used a part of that.
func (l limits) floor() int64 { return min(l.reserve/2, maxFloor) }

// margin returns how far the free amount can fall before a statement may have to be ended.
func (l limits) margin(free int64, last *sample) int64 {
	needed := last.promised()
	if free < l.reserve {
		return max(0, min(free-l.floor(), l.reserve-free)-needed)
	}
	return max(0, free-l.reserve-needed)
}

// sample is the usage of a resource at one time.
type sample struct {
	at       time.Time
	pid      int
	free     int64
	level    int64 // see resource.free
	applying int64 // like session.commit, for replication and the other sessions that are never ended
	counter  int64 // like session.counter, for the whole process
	resident int64
	sessions map[uint32]*session
	// tablespaces has session.tablespaces for all connections, including the idle ones that sessions omits.
	tablespaces map[uint32]int64
}

// promised returns what the open transactions need for their commits. If that is missing, mysqld aborts.
func (now *sample) promised() int64 {
	sum := now.applying
	for _, s := range now.sessions {
		sum += s.commit
	}
	return sum
}

// compare derives each session's growth from the previous sample.
func (now *sample) compare(before *sample) {
	for id, s := range now.sessions {
		s.growth = s.usage()
		if old := before.sessions[id]; old != nil {
			s.growth -= old.usage()
			s.text = cmp.Or(s.text, old.text)
			s.ahead = min(s.usage(), int64(float64(s.growth)*reactionTime.Seconds()/max(now.at.Sub(before.at), minPause).Seconds()))
		} else {
			s.growth -= before.tablespaces[id]
		}
	}
}

// growing reports whether a session with considerable usage has grown.
func (now *sample) growing(l limits) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(now.sessions)), l.grows)
}

// culprit returns the connection that uses more than all others together, and more than is left, or 0.
func (now *sample) culprit() uint32 {
	var used int64
	for _, s := range now.sessions {
		used += s.usage()
	}
	for id, s := range now.sessions {
		if s.usage() > max(used/2, now.free) {
			return id
		}
	}
	return 0
}

func (l limits) grows(s *session) bool { return s.growth > 0 && s.usage() >= l.least }

// victims returns the sessions whose statements must be ended, the largest first. It spares the others if what
// these and the connections in ending will release is enough.
func (l limits) victims(now *sample, ending map[uint32]bool) (victims []*session) {
	var used, released int64
	left := now.free - now.promised()
	release := func(s *session) {
		left += s.commit     // at once, because the commit is refused
		released += s.held() // only after the rollback
	}
	for _, s := range now.sessions {
		used += s.held()
		if ending[s.id] && !s.committing() {
			release(s)
		}
	}
	reserve := l.reserve
	if now.free+used < reserve {
		reserve = l.floor()
	}
	largestFirst := func(a, b *session) int { return cmp.Or(cmp.Compare(b.usage(), a.usage()), cmp.Compare(a.id, b.id)) }
	for _, s := range slices.SortedFunc(maps.Values(now.sessions), largestFirst) {
		if ending[s.id] || s.committing() {
			continue
		}
		short := left+released < max(reserve, l.floor()+s.ahead)
		// Neither a session that would use up the rest by itself nor a commit waits for the others to release theirs.
		tooFast := s.ahead >= l.least && left < s.ahead
		cannotCommit := s.commit > 0 && s.usage() >= l.least && left < 0
		if cannotCommit || (l.grows(s) && (short || tooFast)) {
			victims = append(victims, s)
			release(s)
		}
	}
	return victims
}
