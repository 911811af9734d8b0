package freshness

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// Unknown is the staleness of a server that has never been seen to be up to date.
const Unknown = time.Duration(math.MaxInt64)

const (
	// sampleEvery is how often a Monitor asks for the read index.
	sampleEvery = 500 * time.Millisecond
	// maxSamples limits the number of samples whose log positions the server has not reached yet.
	// The limit equals one hour of sampling. At the limit, the oldest sample is dropped. The
	// measured staleness can then be too high, but never too low.
	maxSamples = int(time.Hour / sampleEvery)
)

// Monitor measures in the background how stale the local server's data is, so that a read that
// tolerates this staleness need not wait. The measurement sends nothing to the server, and works
// even if the server never catches up: a server that is always 3 seconds behind has a staleness of
// about 3 seconds.
type Monitor struct {
	log     Log
	applied func() paxos.Instance

	pending []sample // the samples that the server has not reached, oldest first; used only by Run
	reached atomic.Pointer[sample]
}

// sample pairs a time with a log position. Every write that was acknowledged before that time is at
// or before that position.
type sample struct {
	at      time.Time
	through paxos.Instance
}

// NewMonitor returns a Monitor. The parameter "applied" is a function that returns the log position
// through which the server has applied all transactions. The position must decrease when the server
// restarts or its data is replaced.
func NewMonitor(log Log, applied func() paxos.Instance) *Monitor {
	return &Monitor{log: log, applied: applied}
}

// Staleness returns an upper bound on how stale the server's data is, or Unknown. For example, 2s
// means that the server has every write that was acknowledged more than 2 seconds ago. The method
// is cheap, and safe for concurrent use.
func (m *Monitor) Staleness() time.Duration {
	s := m.reached.Load()
	if s == nil || m.applied() < s.through {
		return Unknown
	}
	return time.Since(s.at)
}

// Run takes samples until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for range retry.Every(ctx, sampleEvery) {
		m.takeSample(ctx)
		m.advance()
	}
}

// takeSample asks for the read index, a log position that covers all acknowledged writes, and
// queues it with the time of the request. It adds no sample if no leader responds in time.
func (m *Monitor) takeSample(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	began := time.Now()
	if i, err := m.log.ReadIndex(ctx); err == nil {
		m.pending = append(m.pending[max(0, len(m.pending)+1-maxSamples):], sample{began, i})
	}
}

// advance finds the newest sample whose log position the server has applied, and makes it the basis
// of Staleness. It removes that sample and all older samples from the queue.
func (m *Monitor) advance() {
	applied := m.applied()
	for i, s := range slices.Backward(m.pending) {
		if s.through <= applied {
			m.reached.Store(&s)
			m.pending = slices.Delete(m.pending, 0, i+1)
			return
		}
	}
}
