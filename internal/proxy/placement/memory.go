package placement

import (
	"sync"
	"time"
)

// Shape identifies the statements of one account and schema that differ only in their literals.
type Shape uint64

const (
	// After a follower's result was unusable, the master runs the reads for a pause. The pause doubles with
	// each such result, up to maxPause. It begins at lastingPause if the next result will probably be unusable
	// too, and otherwise at minPause.
	minPause     = time.Second
	lastingPause = time.Minute
	maxPause     = time.Hour

	// A mean time counts after minSamples, and each new sample has the weight 1/smoothing.
	minSamples = 100
	smoothing  = 32
	// Below shortTime, a query costs the master little more than parsing it does. A connection to a follower pays
	// if its queries take linkTime.
	shortTime = time.Millisecond
	linkTime  = 5 * time.Millisecond
	// A statement that takes heavyTime on average is never short, even if many of its executions are.
	heavyTime = 20 * time.Millisecond

	// maxShapes limits a Memory. At the limit, it forgets an arbitrary statement.
	maxShapes = 10_000
)

// Pause keeps reads on the master for a time. The zero value does not.
type Pause struct {
	reason Reason
	length time.Duration
	until  time.Time
}

// Begin starts a pause, unless one is in effect.
func (p *Pause) Begin(why Reason, now time.Time) {
	if now.Before(p.until) {
		return
	}
	least, most := minPause, lastingPause
	if why == Warning || why == LargeResult {
		least, most = lastingPause, maxPause
	}
	p.reason = why
	p.length = min(max(2*p.length, least), most)
	p.until = now.Add(p.length)
}

// Reason returns the reason of the pause that is in effect, if there is one.
func (p *Pause) Reason(now time.Time) Reason {
	if now.Before(p.until) {
		return p.reason
	}
	return ""
}

// Memory holds what all sessions of a node have learned about statements. The zero value is empty. It is
// safe for concurrent use.
type Memory struct {
	mu     sync.Mutex
	shapes map[Shape]lesson
}

type lesson struct {
	pause Pause
	// execution is the statement's time. session is the typical time of all early reads of a session that begins with it.
	execution, session mean
	// typical is about the first quintile of the statement's time. Unlike the mean, it hardly includes waiting for a
	// processor, so an overload does not make short statements look long.
	typical time.Duration
}

func (l *lesson) ran(took time.Duration) {
	switch {
	case l.execution.samples == 0:
		l.typical = took
	case took < l.typical:
		l.typical -= l.typical / 8
	default:
		l.typical += l.typical/32 + 1
	}
	l.execution.begin()
	l.execution.add(took)
}

func (l *lesson) below(limit time.Duration) bool {
	return l.execution.below(heavyTime) && l.typical < limit
}

// mean is an exponential moving average.
type mean struct {
	samples int
	value   time.Duration
}

// begin starts a sample, which is the sum of the following calls of add.
func (m *mean) begin() {
	m.samples = min(m.samples+1, minSamples)
	m.value -= m.value / smoothing
}

func (m *mean) add(d time.Duration) { m.value += d / smoothing }

func (m *mean) below(limit time.Duration) bool { return m.samples == minSamples && m.value < limit }

// Read identifies a query for a Memory.
type Read struct {
	Shape Shape
	// Opening is the shape of the session's first read. It is 0 once the session is expected to last.
	Opening Shape
}

// Advice is what a Memory knows about a query.
type Advice struct {
	Stay Reason // if it is not empty, the master must run the query now
	// Short is set if the query is too short for a follower, if the master must parse it anyway.
	Short bool
	// Brief is set if the query and the session's other reads are too short for a new connection to a follower.
	Brief bool
}

// Recall returns the advice for a query.
func (m *Memory) Recall(r Read, now time.Time) Advice {
	m.mu.Lock()
	defer m.mu.Unlock()
	l, opening := m.shapes[r.Shape], m.shapes[r.Opening]
	return Advice{Stay: l.pause.Reason(now), Short: l.below(shortTime), Brief: l.below(linkTime) && opening.session.below(linkTime)}
}

// Opened records that a session's first read has the given shape.
func (m *Memory) Opened(s Shape) {
	m.update(s, func(l *lesson) { l.session.begin() })
}

// Avoid records that a follower has run a statement in vain.
func (m *Memory) Avoid(s Shape, why Reason, now time.Time) {
	m.update(s, func(l *lesson) { l.pause.Begin(why, now) })
}

// Ran records how long a statement took. Each result of a follower makes the next pause a little shorter, so that
// a statement whose results are rarely unusable mostly runs on followers.
func (m *Memory) Ran(r Read, took time.Duration, onFollower bool) {
	m.update(r.Shape, func(l *lesson) {
		l.ran(took)
		took = l.typical
		if onFollower {
			l.pause.length -= l.pause.length / 16
		}
	})
	if r.Opening != 0 {
		m.update(r.Opening, func(l *lesson) { l.session.add(took) })
	}
}

func (m *Memory) update(s Shape, change func(*lesson)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l, known := m.shapes[s]
	if m.shapes == nil {
		m.shapes = map[Shape]lesson{}
	}
	if !known && len(m.shapes) == maxShapes {
		for other := range m.shapes {
			delete(m.shapes, other)
			break
		}
	}
	change(&l)
	m.shapes[s] = l
}
