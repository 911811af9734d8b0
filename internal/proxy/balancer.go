package proxy

import (
	"maps"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/proxy/placement"
)

const (
	// After a failed query, a follower gets no queries for a penalty period. The period doubles
	// with each failure, from minPenalty up to maxPenalty. A query also counts as failed if it took
	// longer than minPenalty and its result could not be used.
	minPenalty = 250 * time.Millisecond
	maxPenalty = 4 * time.Second
	// minLinkAge is how long a session keeps its link (its connection to a follower) before it may
	// switch to a less loaded follower.
	minLinkAge = time.Second
)

// balancer distributes the queries of this node's splitting port among the members. A session keeps
// its connection to a follower (its link) as long as all followers have about the same number of
// links. If its follower is saturated, the session moves to one that has much less to do. If there
// is none, the master takes over the query, provided that the balancer has fewer queries running there.
type balancer struct {
	cluster Cluster
	// node determines which of several equal followers is chosen, so that all nodes do not prefer the same one.
	node uint64

	mu      sync.Mutex
	members map[uint64]*memberLoad
	reads   map[uint64]uint64 // the number of queries that each member has answered
	// followerReads counts the queries that were answered by a follower rather than by the master.
	followerReads uint64
}

// memberLoad is the load that this node puts on one member.
type memberLoad struct {
	links, running int
	penalty        time.Duration
	avoidUntil     time.Time
}

// load returns the entry of a member. The caller holds mu.
func (b *balancer) load(id uint64) *memberLoad {
	if b.members[id] == nil {
		if b.members == nil {
			b.members, b.reads = map[uint64]*memberLoad{}, map[uint64]uint64{}
		}
		b.members[id] = &memberLoad{}
	}
	return b.members[id]
}

// choose returns the follower that should run a query, or the reason why the master should.
// The parameter current is the session's existing connection to a follower, and is nil if the
// session has none.
func (b *balancer) choose(current *link) (chosen Follower, why placement.Reason) {
	master, followers := b.cluster.Readers()
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	var best *memberLoad
	var lowest int
	for i := range followers {
		f := followers[(b.node+uint64(i))%uint64(len(followers))]
		m := b.load(f.ID)
		cost := m.links + m.running
		if current != nil {
			cost = m.links
		}
		if current != nil && current.member == f.ID {
			cost -= 2
			if now.Sub(current.opened) < minLinkAge {
				cost = -1
			}
		}
		if !now.Before(m.avoidUntil) && (best == nil || cost < lowest || (cost == lowest && current != nil && current.member != f.ID)) {
			chosen = f
			best = m
			lowest = cost
		}
	}
	if best == nil {
		return Follower{}, placement.NoFollower
	}
	// A follower is saturated when it runs one query per processor; assume that it has as many
	// processors as this node.
	processors := proc.CPUs()
	if best.running >= processors && (current == nil || now.Sub(current.opened) >= minLinkAge) {
		for _, f := range followers {
			// A move costs a login, so it is not worthwhile for a small difference.
			if m := b.load(f.ID); m.running <= processors/2 && m.running < best.running && !now.Before(m.avoidUntil) {
				chosen, best = f, m
			}
		}
	}
	if best.running >= processors && b.load(master).running < best.running {
		return Follower{}, placement.Busy
	}
	best.running++
	return chosen, ""
}

// finish records the end of a query that was sent to the follower with the given ID. If the query
// yielded no usable result, the follower gets no queries for a while in two cases: the follower
// itself has failed, or the attempt took longer than minPenalty. The parameter took is the duration
// of the attempt. If the query itself caused the failure, the caller passes 0 for took, so that the
// follower is not penalized.
func (b *balancer) finish(id uint64, answered, failed bool, took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m := b.load(id)
	m.running--
	switch {
	case answered:
		b.reads[id]++
		b.followerReads++
		m.penalty = 0
	case (failed || took > minPenalty) && !time.Now().Before(m.avoidUntil):
		m.penalty = min(max(2*m.penalty, 2*took, minPenalty), maxPenalty)
		m.avoidUntil = time.Now().Add(m.penalty)
	}
}

// useMaster counts a query that is sent to the master. The caller must call the returned function
// when the query ends.
func (b *balancer) useMaster() (done func()) {
	master, _ := b.cluster.Readers()
	b.mu.Lock()
	defer b.mu.Unlock()
	m := b.load(master)
	m.running++
	if master != 0 {
		b.reads[master]++
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		m.running--
	}
}

// addLinks changes the number of links to a follower.
func (b *balancer) addLinks(id uint64, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.load(id).links += n
}

// SplitReads returns the number of queries of this node's splitting port that each member has answered
// since the proxy started, by member ID.
func (p *Proxy) SplitReads() map[uint64]uint64 {
	p.balancer.mu.Lock()
	defer p.balancer.mu.Unlock()
	return maps.Clone(p.balancer.reads)
}

// FollowerReads returns the number of queries of this node's splitting port that followers have answered
// since the proxy started.
func (p *Proxy) FollowerReads() uint64 {
	p.balancer.mu.Lock()
	defer p.balancer.mu.Unlock()
	return p.balancer.followerReads
}
