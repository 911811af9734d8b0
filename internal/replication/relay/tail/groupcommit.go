package tail

import (
	"runtime"
	"time"
)

const (
	// groupSpacing limits how long commits wait to share a log value with later commits. The wait
	// ends no later than groupSpacing / (number of CPUs) after the previous proposal. With 8 CPUs,
	// for example, the limit is 8 ms.
	groupSpacing = 64 * time.Millisecond
	// With more than manyWriters writing sessions, the maximum group commit delay grows in
	// proportion to the number of sessions. On saturated CPUs, the latency of a transaction grows
	// in the same proportion anyway.
	manyWriters = 128
	// maxWriters is the largest number of writing sessions that can be counted.
	maxWriters = 1024
	// groupRecheck is how often a waiting group checks whether the CPUs are still saturated.
	groupRecheck = time.Millisecond
	// groupSample is the period over which the writing sessions are counted. A session is counted
	// only if it commits within the period, so the period must exceed the latency of a transaction
	// under load.
	groupSample = 400 * time.Millisecond
	// minContended is the number of commits per CPU and groupSample that must find the CPUs saturated
	// before any commit waits. The rounds of fewer commits take only a few percent of the CPU time.
	minContended = 20
	// largeGroup is the group size at which the cost of a consensus round per commit becomes small.
	largeGroup = 32
	// These limits suspend the group commit delay while it brings no benefit. A miss is a wait
	// during which no further commit arrives. A miss that lasts until the timeout is counted
	// timeoutMisses times. After maxMisses consecutive misses, the next few groups of commits are
	// proposed without waiting. The number of those groups grows exponentially with further misses,
	// up to maxSkipped.
	timeoutMisses = 3
	maxMisses     = 9
	maxSkipped    = 1024
)

// groupCommit decides how long commits wait for other commits, so that they share one round of
// consensus. A round costs more CPU time than a small transaction, so waiting raises the throughput
// if the CPUs are the bottleneck. In all other cases, waiting only adds latency. Commits therefore
// wait only while threads are queued for the CPUs, and stop waiting as soon as the queue is empty.
//
// The kernel's run queue is a better signal than the average CPU load. Because of mysqld's binary
// log group commit, a few delayed commits can block nearly all sessions. The CPUs then become idle
// long before the average load shows it.
//
// The CPUs can also be busy because of other work. Commits therefore wait only if three more
// conditions hold. First, fewer than half of the writing sessions may be waiting. Second, further
// commits must have arrived during recent waits. The second condition fails if all sessions need
// the same lock. Third, saturation must be frequent; see minContended. Otherwise each brief burst of
// work would delay the commits of a mostly idle connection pool.
type groupCommit struct {
	saturated func() bool // nil disables waiting
	cpus      int

	writers  writerCount
	proposed time.Time // when the previous group was proposed
	waiting  int       // the size of the group when it began to wait; 0 if it is not waiting
	misses   int
	skip     int // number of upcoming groups that skip the wait
}

func newGroupCommit(saturated func() bool) groupCommit {
	return groupCommit{saturated: saturated, cpus: runtime.NumCPU()}
}

// note records a commit of the session with the given connection ID.
func (g *groupCommit) note(connection uint32) {
	g.writers.note(connection)
	if g.fullSize() > 1 && g.writers.contended < minContended*g.cpus && g.saturated != nil && g.saturated() {
		g.writers.contended++
	}
}

func (g *groupCommit) oftenSaturated() bool {
	return max(g.writers.contended, g.writers.previousContended) >= minContended*g.cpus
}

// waits reports whether the commits collected so far should wait for another transaction before
// they are proposed. The size is the number of those commits. The caller must call waits again when
// a transaction has arrived, or after groupRecheck.
func (g *groupCommit) waits(now time.Time, size int) bool {
	if size >= g.fullSize() || g.skip > 0 || g.timedOut(now) || !g.oftenSaturated() || !g.saturated() {
		return false
	}
	if g.waiting == 0 {
		g.waiting = size
	}
	return true
}

// fullSize returns the number of commits at which a group stops waiting for more commits. This is
// half of the writing sessions, capped at largeGroup, but at least a third of the sessions. With a
// third, some sessions can still run: mysqld often releases the sessions of one group only together
// with those of the next group. While two groups are blocked, the last third keeps the CPUs busy.
func (g *groupCommit) fullSize() int {
	writers := g.writers.estimate()
	return max(min(writers/2, largeGroup), writers/3)
}

func (g *groupCommit) timedOut(now time.Time) bool {
	spacing := groupSpacing / time.Duration(g.cpus)
	return now.Sub(g.proposed) >= spacing*time.Duration(max(g.writers.estimate(), manyWriters))/manyWriters
}

// propose records that a group of size transactions is being proposed, and adjusts how often later
// groups wait for more transactions. It returns true if this group waited and gained a transaction
// by waiting.
func (g *groupCommit) propose(now time.Time, size int) (grew bool) {
	switch {
	case g.waiting == 0:
		g.skip = max(0, g.skip-1)
	case size > g.waiting:
		g.misses, grew = 0, true
	default:
		g.misses++
		if g.timedOut(now) {
			g.misses += timeoutMisses - 1
		}
		if g.misses >= maxMisses {
			g.skip = min(maxSkipped, 1<<min(g.misses/timeoutMisses, 16))
		}
	}
	g.proposed, g.waiting = now, 0
	g.writers.advance(now)
	return grew
}

// concurrentWriters returns the number of sessions that write in parallel. It returns 1 if recent
// waits show that the sessions commit one after the other, as when all need the same lock.
func (g *groupCommit) concurrentWriters() int {
	if g.misses >= maxMisses {
		return 1
	}
	return g.writers.estimate()
}

// writerCount estimates how many sessions are writing.
type writerCount struct {
	began             time.Time               // the start of the current sampling period
	seen              [maxWriters / 64]uint64 // bitmap of the connection IDs, modulo maxWriters, seen in this period
	current, previous int                     // the numbers of sessions seen in this period and in the previous one

	contended, previousContended int // the numbers of commits in those periods that found the CPUs saturated
}

func (c *writerCount) note(connection uint32) {
	word, bit := &c.seen[connection%maxWriters/64], uint64(1)<<(connection%64)
	if *word&bit == 0 {
		*word |= bit
		c.current++
	}
}

func (c *writerCount) estimate() int { return max(c.current, c.previous) }

// advance begins a new period of counting the writing sessions, if the current period is over.
func (c *writerCount) advance(now time.Time) {
	switch age := now.Sub(c.began); {
	case age > 2*groupSample: // writes have paused, so the count is outdated
		*c = writerCount{began: now}
	case age >= groupSample:
		*c = writerCount{began: now, previous: c.current, previousContended: c.contended}
	}
}
