package flowcontrol

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// The purpose of throttling is to keep failovers short. A master writes with many threads, and a
// follower may apply more slowly. After a failover, clients wait until the new master has applied
// its backlog. A follower's lag is the time that it would need to apply its backlog at its measured
// apply rate. The best follower is the one with the lowest lag among those that could become the
// master.
//
// As the best follower's lag approaches flow.max_lag, the master limits its sustained write rate to
// that follower's apply rate. It does so by slightly delaying each transaction before the
// transaction enters the log.
//
// A member with new data, such as a fresh clone, starts far behind, and does not count as the best
// follower until it has caught up. Under sustained load it would never catch up, because the master
// writes as fast as a comparable follower can apply. The master therefore keeps its write rate
// slightly below that member's apply rate until the member has caught up. The master skips this
// extra throttling if the write rate would fall below half of the best follower's apply rate.

const (
	flowEvery = 200 * time.Millisecond // the interval at which the followers' progress is evaluated
	// maxDelay is the longest time for which one log entry is delayed. Throttling therefore slows
	// commits down but never stops them. All commits that accumulate during a delay are written
	// together in the next entry.
	maxDelay = 200 * time.Millisecond
	// flowBurst is the burst allowance, expressed as a duration. After an idle period, the master
	// may write up to (rate limit * flowBurst) bytes without delay.
	flowBurst = 20 * time.Millisecond
	// minRate is the lowest rate limit, in bytes per second.
	minRate = 64 << 10
	// targetLagRatio and unthrottledLagRatio are fractions of the lag limit, flow.max_lag. With a
	// limit of 5 s, for example, the lag converges to 4 s under saturating load, and no write is
	// delayed while the lag is below 0.5 s.
	targetLagRatio, unthrottledLagRatio = 0.8, 0.1
	// minRateFactor and maxRateFactor bound the rate limit, as multiples of the follower's apply
	// rate.
	minRateFactor, maxRateFactor = 0.5, 8
	// These constants apply to an arriving member: a member with new data that is catching up.
	//
	//   - arrivingLag is its lag limit, which is low enough for the member to be verified and to get
	//     its role; see peers.NearLag.
	//   - arrivingRateFactor replaces minRateFactor. At 0.8, catching up takes five times the lag.
	//   - arrivingStuck replaces flowStuck.
	//   - arrivingWindow is the period over which its apply rate is measured. The period is long
	//     because the position of a member that is far behind is known only in steps of a few
	//     megabytes.
	arrivingLag        = peers.NearLag / 2
	arrivingRateFactor = 0.8
	arrivingStuck      = 30 * time.Second
	arrivingWindow     = 5 * time.Second
	// flowStuck is how long a follower may apply nothing before it is ignored. Slower commits would
	// not help a follower that is applying a huge transaction.
	flowStuck = 4 * time.Second
	// capacityTTL is how long a follower's measured maximum apply rate stays valid after the
	// follower is no longer saturated.
	capacityTTL = 10 * time.Second
	// Lag is computed from periodic samples of the replicated log's end position and size. The
	// interval between samples is at least flow.max_lag divided by flowSamples. Samples are kept
	// for flowPast times flow.max_lag, which is therefore the highest lag that can be measured.
	flowSamples, flowPast = 32, 12
)

// sample records the log's last position and total size at a point in time.
type sample struct {
	at      time.Time
	through paxos.Instance
	bytes   int64 // cumulative size of the values up to that log position, from an arbitrary origin
}

// follower is the tracked state of one follower.
type follower struct {
	progress
	moved time.Time // when the follower last made progress, or had no backlog
	from  progress  // the start of the current rate measurement
	rate  float64   // a lower bound of the follower's apply rate, in bytes per second
	// busy is when the follower was last saturated, that is, applying as fast as it could. Only
	// then is the measured rate the follower's maximum apply rate. A follower that keeps up with
	// the master might be able to apply faster.
	busy time.Time
	lag  time.Duration
	near bool // the follower has caught up at least once; throttling ignores the follower until then
}

// capacityKnown reports whether the follower has recently applied as fast as it can. Only then is
// its measured apply rate its maximum. Otherwise that rate is a lower bound.
func (m *follower) capacityKnown() bool { return !m.busy.IsZero() && m.at.Sub(m.busy) < capacityTTL }

// flow limits the master's write rate. It is safe for concurrent use.
type flow struct {
	rate atomic.Int64 // bytes per second; 0: no limit
	pace pace         // a second, temporary limit; see Throttle.AwaitCatchUp

	mu           sync.Mutex
	newest       sample // the current end of the log; the field at is not set
	samples      []sample
	dropped      bool // the first samples of this term have expired and been dropped
	followers    map[paxos.NodeID]*follower
	ahead        time.Time     // the time at which the bytes admitted so far would all be written, at the rate limit
	lag          time.Duration // the lag of the best follower
	throttledFor paxos.NodeID  // the member with new data for which writes are throttled; 0 if the best follower determines the rate
	held         time.Time     // when writes were last throttled for a member with new data; zero if never
	waited       time.Duration // total delay
}

// chosen records that a value of n bytes was chosen at log position i.
func (f *flow) chosen(i paxos.Instance, n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.newest.through, f.newest.bytes = i, f.newest.bytes+int64(n)
}

// effectiveRate returns the lower of the regular rate limit and the temporary limit, in bytes per
// second. It returns 0 if neither is set.
func (f *flow) effectiveRate() int64 {
	rate, pace := f.rate.Load(), f.pace.rate.Load()
	if rate == 0 || (pace != 0 && pace < rate) {
		return pace
	}
	return rate
}

// reserve counts a log entry of n bytes against the rate limit, and returns how long the entry must
// be delayed.
func (f *flow) reserve(n int, now time.Time) time.Duration {
	rate := f.effectiveRate()
	if rate == 0 {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if early := now.Add(-flowBurst); f.ahead.Before(early) {
		f.ahead = early
	}
	f.ahead = f.ahead.Add(time.Duration(float64(n) / float64(rate) * float64(time.Second)))
	if most := now.Add(maxDelay); f.ahead.After(most) {
		f.ahead = most
	}
	d := max(0, f.ahead.Sub(now))
	f.waited += d
	return d
}

// reset discards all throttling state from this node's term as the master.
func (f *flow) reset() {
	f.rate.Store(0)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.newest = sample{}
	f.samples = nil
	f.dropped = false
	f.followers = nil
	f.lag = 0
	f.throttledFor = 0
	f.held = time.Time{}
	f.ahead = time.Time{}
}

// update evaluates the followers' progress and sets the rate limit.
func (f *flow) update(now time.Time, limit time.Duration, list []progress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.addSample(now, limit)
	f.updateFollowers(limit, list)
	best := f.leastLagged(func(m *follower) bool { return m.able && m.near && m.at.Sub(m.moved) <= flowStuck })
	next := f.leastLagged(func(m *follower) bool { return m.arriving && m.at.Sub(m.moved) <= arrivingStuck })
	f.lag, f.throttledFor = 0, 0
	rate, least := int64(0), int64(0)
	if best != nil {
		f.lag = best.lag
		rate = best.allowedRate(limit, minRateFactor)
		least = int64(minRateFactor * best.rate)
	}
	if next != nil {
		if r := next.allowedRate(arrivingLag, arrivingRateFactor); r > least && (rate == 0 || r < rate) {
			rate = r
			f.throttledFor = next.id
			f.held = now
		}
	}
	f.rate.Store(rate)
}

// allowedRate returns the rate at which the master may write, so that this follower's lag settles
// at targetLagRatio times the lag limit. It returns 0 if writes need no throttling. The parameter
// slow sets a lower bound: the rate is at least slow times the follower's apply rate.
func (m *follower) allowedRate(limit time.Duration, slow float64) int64 {
	part := float64(m.lag) / float64(limit)
	if part < unthrottledLagRatio || !m.capacityKnown() {
		return 0
	}
	return max(minRate, int64(m.rate*min(maxRateFactor, max(slow, targetLagRatio/part))))
}

// addSample records the log's current position and size with the time, if a sample is
// due. It also drops expired samples. The caller holds mu.
func (f *flow) addSample(now time.Time, limit time.Duration) {
	last := len(f.samples) - 1
	m := sample{now, f.newest.through, f.newest.bytes}
	switch {
	case m.through == 0: // nothing was chosen yet
	case last >= 0 && f.samples[last].through == m.through:
		f.samples[last].at = now // the log has not grown, so advance the sample's time; idle time must not count as lag
	case last < 0 || now.Sub(f.samples[last].at) >= limit/flowSamples:
		f.samples = append(f.samples, m)
	}
	old := now.Add(-flowPast * limit)
	if k := slices.IndexFunc(f.samples, func(m sample) bool { return !m.at.Before(old) }); k > 0 {
		f.samples, f.dropped = slices.Delete(f.samples, 0, k), true
	}
}

// updateFollowers records the followers' announced progress, and drops followers that are not
// listed. mu is held.
func (f *flow) updateFollowers(limit time.Duration, list []progress) {
	known := map[paxos.NodeID]*follower{}
	for _, s := range list {
		m := f.followers[s.id]
		if m == nil {
			m = &follower{progress: s, moved: s.at, from: s}
		}
		f.updateFollower(m, s, limit)
		known[s.id] = m
	}
	f.followers = known
}

// leastLagged returns the follower with the lowest lag among the followers that satisfy a
// condition, or nil. The caller holds mu.
func (f *flow) leastLagged(suits func(*follower) bool) *follower {
	var best *follower
	for _, m := range f.followers {
		if suits(m) && (best == nil || m.lag < best.lag || (m.lag == best.lag && m.id < best.id)) {
			best = m
		}
	}
	return best
}

// updateFollower updates one follower's rate and lag from its announced progress. mu is held.
func (f *flow) updateFollower(m *follower, s progress, limit time.Duration) {
	if len(f.samples) == 0 {
		m.progress = s
		m.from = s
		m.moved = s.at
		return
	}
	window := time.Duration(1)
	if s.arriving {
		window = arrivingWindow
	}
	done := f.bytesAt(s.applied)
	backlog := f.bytesBy(s.at) - done
	if passed := s.at.Sub(m.from.at); passed >= window && s.applied > m.applied {
		rate, began := (done-f.bytesAt(m.from.applied))/passed.Seconds(), m.from.at
		m.from = s
		known := m.capacityKnown()
		if done <= f.bytesBy(m.at) {
			m.busy = s.at
		}
		switch {
		case !s.arriving && !began.After(f.held) && m.lag < time.Duration(targetLagRatio*float64(limit)):
			m.rate = max(m.rate, rate) // do not lower the estimate: the measured rate is low only because writes were throttled for another member
		case m.busy.Equal(s.at) && known:
			m.rate += (rate - m.rate) / 2
		case m.busy.Equal(s.at), rate > m.rate:
			m.rate = rate
		}
	}
	if s.applied > m.applied || backlog <= 0 {
		m.moved = s.at
	}
	if backlog <= 0 {
		m.from = s
	}
	m.progress, m.lag = s, 0
	switch {
	case backlog > 0 && m.capacityKnown():
		m.lag = time.Duration(min(backlog/m.rate, float64(flowPast*limit)/float64(time.Second)) * float64(time.Second))
	case backlog > 0: // the capacity is unknown, so assume that the follower applies as fast as the master wrote
		m.lag = max(0, s.at.Sub(f.timeAt(s.applied)))
	}
	// A follower counts as caught up if two conditions hold. It must have reached the log position
	// of the oldest sample in f.samples, and its lag must be within the limit. The second condition
	// is waived shortly after this node has become the master, until the first sample expires.
	m.near = m.near || (s.applied >= f.samples[0].through && (!f.dropped || m.lag <= limit))
}

// bytesAt returns the cumulative size of the log through the given position. For a position before
// the first sample, it extrapolates from the average size of later entries. The caller holds mu, and
// there must be at least one sample.
func (f *flow) bytesAt(i paxos.Instance) float64 {
	if first, last := f.samples[0], f.samples[len(f.samples)-1]; i < first.through && first.through < last.through {
		each := float64(last.bytes-first.bytes) / float64(last.through-first.through)
		return float64(first.bytes) - each*float64(first.through-i)
	}
	k, _ := slices.BinarySearchFunc(f.samples, i, func(m sample, i paxos.Instance) int { return cmp.Compare(m.through, i) })
	a, b := f.around(k)
	if i <= a.through || b.through == a.through {
		return float64(a.bytes)
	}
	return interpolate(a, b, float64(i-a.through)/float64(b.through-a.through))
}

// timeAt returns the time at which the log reached the given position. The caller holds mu, and
// there must be at least one sample.
func (f *flow) timeAt(i paxos.Instance) time.Time {
	k, _ := slices.BinarySearchFunc(f.samples, i, func(m sample, i paxos.Instance) int { return cmp.Compare(m.through, i) })
	a, b := f.around(k)
	if i <= a.through || b.through == a.through {
		return a.at
	}
	return a.at.Add(time.Duration(min(1, float64(i-a.through)/float64(b.through-a.through)) * float64(b.at.Sub(a.at))))
}

// bytesBy estimates how many bytes had been written to the log by the given time, by interpolating
// between samples. The caller holds mu, and f.samples must not be empty.
func (f *flow) bytesBy(at time.Time) float64 {
	k, _ := slices.BinarySearchFunc(f.samples, at, func(m sample, at time.Time) int { return m.at.Compare(at) })
	a, b := f.around(k)
	if !at.After(a.at) || !b.at.After(a.at) {
		return float64(a.bytes)
	}
	return interpolate(a, b, at.Sub(a.at).Seconds()/b.at.Sub(a.at).Seconds())
}

// around returns the two samples of the log's size at indexes k-1 and k. An index that is out of
// range selects the first or last sample.
func (f *flow) around(k int) (a, b sample) {
	last := len(f.samples) - 1
	return f.samples[min(max(k-1, 0), last)], f.samples[min(k, last)]
}

func interpolate(a, b sample, part float64) float64 {
	return float64(a.bytes) + min(1, part)*float64(b.bytes-a.bytes)
}

// status returns the current throttling state, or nil if there is no lag and nothing was ever
// delayed.
func (f *flow) status() *api.Flow {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waited == 0 && f.lag == 0 {
		return nil
	}
	return &api.Flow{Lag: api.Seconds(f.lag), Rate: f.rate.Load(), For: f.throttledFor, Waited: api.Seconds(f.waited)}
}
