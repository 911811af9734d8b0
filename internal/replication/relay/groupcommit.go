package relay

import (
	"math/bits"
	"runtime"
	"time"
)

const (
	// groupSpacing limits the group commit delay. A group stops waiting when the time since the
	// previous group reaches groupSpacing divided by the number of CPUs.
	groupSpacing = 64 * time.Millisecond
	// groupRecheck is how often a waiting group checks whether the CPUs are still saturated.
	groupRecheck = time.Millisecond
	// groupSample is the period over which the writing sessions are counted.
	groupSample = 100 * time.Millisecond
	// writersPerWaiter limits how many sessions wait for a group to fill: at most the number of
	// writing sessions divided by writersPerWaiter.
	writersPerWaiter = 3
	// A miss is a wait that times out without a new commit. After maxMisses consecutive misses, the
	// next few groups do not wait. The number of those groups doubles with each further miss, up to
	// maxSkipped.
	maxMisses, maxSkipped = 3, 1024
)

// groupCommit decides how long commits wait for other commits, so that they share one round of
// consensus. A round costs more CPU time than a small transaction, so waiting raises the throughput
// if the CPUs are the bottleneck. In all other cases, waiting only adds latency. Commits therefore
// wait only while threads are queued for the CPUs, and stop waiting as soon as the queue is empty.
//
// The average CPU load would not be a sufficient signal. mysqld releases sessions in its own commit
// groups, so a few waiting commits can block nearly all sessions.
//
// The CPUs can also be busy because of other processes. Commits therefore wait only if two more
// conditions hold. First, most writing sessions must still be working. Second, further commits must
// have arrived during recent waits. The second condition fails if all sessions need the same lock.
type groupCommit struct {
	saturated func() bool // nil disables waiting
	spacing   time.Duration

	sampled  time.Time
	writers  [4]uint64 // bitmap of the connection IDs, modulo 256, seen in the current sampling period
	target   int       // a group with at least this many transactions does not wait
	proposed time.Time // when the previous group was proposed
	waiting  int       // the size of the group when it began to wait; 0 if it is not waiting
	misses   int
	skip     int // number of upcoming groups that skip the wait
}

func newGroupCommit(saturated func() bool) groupCommit {
	return groupCommit{saturated: saturated, spacing: groupSpacing / time.Duration(runtime.NumCPU())}
}

func (g *groupCommit) noteWriter(connection uint32) {
	g.writers[connection/64%4] |= 1 << (connection % 64)
}

// waits reports whether a group of the given size should wait for another transaction. The caller
// must call it again when a transaction has arrived, or after groupRecheck.
func (g *groupCommit) waits(now time.Time, size int) bool {
	if size >= g.target || g.skip > 0 || g.timedOut(now) || g.saturated == nil || !g.saturated() {
		return false
	}
	if g.waiting == 0 {
		g.waiting = size
	}
	return true
}

func (g *groupCommit) timedOut(now time.Time) bool { return now.Sub(g.proposed) >= g.spacing }

// propose records that a group of the given size is proposed.
func (g *groupCommit) propose(now time.Time, size int) {
	switch {
	case g.waiting == 0:
		g.skip = max(0, g.skip-1)
	case size > g.waiting:
		g.misses = 0
	case g.timedOut(now):
		if g.misses++; g.misses >= maxMisses {
			g.skip = min(maxSkipped, 1<<min(g.misses, 16))
		}
	}
	g.proposed, g.waiting = now, 0
	if age := now.Sub(g.sampled); age >= groupSample {
		writers := 0
		for _, word := range g.writers {
			writers += bits.OnesCount64(word)
		}
		if g.target = writers / writersPerWaiter; age > 4*groupSample {
			g.target = 0
		}
		g.sampled, g.writers = now, [4]uint64{}
	}
}
