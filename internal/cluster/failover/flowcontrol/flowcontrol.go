// Package flowcontrol throttles the master's transactions between tail.Tail, which reads them from
// the server, and the replicated log.
//
// The package limits the sustained write rate to what the followers can apply, and can block writes
// briefly so that a consistency check finds all members at the same log position. It handles
// values: encoded log entries, each with one or more transactions. It measures how long values wait
// for a quorum, and never drops, reorders or modifies a value.
package flowcontrol

import (
	"context"
	"log/slog"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// Log is the replicated log that receives the values; see host.Group.
type Log interface {
	Propose(data []byte, done func(paxos.Instance, error)) error
}

// Options configures a Throttle.
type Options struct {
	Self  paxos.NodeID
	Log   Log
	Peers *peers.Table // the followers' announcements
	// Members returns the current members of the cluster.
	Members func() []paxos.Member
	// Serves reports whether this node is the master and clients may write. It returns false while
	// the master steps down, so the commits that are still pending then are not throttled.
	Serves func() bool
	// MaxLag returns the current lag limit for the best follower; 0 means no limit.
	MaxLag func() time.Duration
	Logger *slog.Logger
}

// Throttle passes the master's transactions to the replicated log, and delays them when writes are
// throttled or paused. It is safe for concurrent use.
type Throttle struct {
	o       Options
	end     context.Context // values are no longer delayed once this context is canceled
	flow    flow
	valve   valve
	commits meter
	inflow  inflow
}

// New returns a Throttle that is not paused. It stops delaying values when ctx is canceled.
func New(ctx context.Context, o Options) *Throttle { return &Throttle{o: o, end: ctx} }

// Propose submits a log entry to the replicated log, after any delay for throttling or for a pause.
// It does not wait for a quorum. The callback is called once, with the entry's log position or an
// error. The callback can run before Propose returns, so the caller must not hold a lock that the
// callback acquires.
func (in *Throttle) Propose(data []byte, done func(paxos.Instance, error)) error {
	in.inflow.bytes.Add(int64(len(data)))
	if in.flow.effectiveRate() != 0 && in.o.Serves() {
		t := time.NewTimer(in.flow.reserve(len(data), time.Now()))
		select {
		case <-t.C:
		case <-in.flow.pace.over():
			t.Stop()
		case <-in.end.Done():
			t.Stop()
		}
	}
	in.valve.enter()
	began := time.Now()
	err := in.o.Log.Propose(data, func(i paxos.Instance, err error) {
		if err == nil {
			in.commits.note(time.Since(began))
			in.flow.chosen(i, len(data))
		}
		done(i, err)
		in.valve.leave()
	})
	if err != nil {
		in.valve.leave()
	}
	return err
}

// Pause blocks new log entries until Resume is called, and returns when all entries that were
// already proposed have been committed or have failed. Only one caller at a time may pause the
// Throttle.
func (in *Throttle) Pause(ctx context.Context) error { return in.valve.shut(ctx) }

// Resume admits values again after Pause.
func (in *Throttle) Resume() { in.valve.open() }

// CommitTime returns the 95th percentile of the time that log entries waited for a quorum in the
// last second, or 0 if no entry was committed in that second.
func (in *Throttle) CommitTime() time.Duration { return in.commits.recent() }

// Flow returns the current throttling state, or nil if there is no lag and nothing was ever
// delayed.
func (in *Throttle) Flow() *api.Flow { return in.flow.status() }

// Run adjusts the rate limit to the followers' progress until ctx is canceled.
func (in *Throttle) Run(ctx context.Context) {
	measured, limited := time.Now(), false
	for range retry.Every(ctx, flowEvery) {
		now := time.Now()
		in.inflow.sample(now)
		if now.Sub(measured) >= meterEvery {
			in.commits.rotate()
			measured = now
		}
		if limit := in.o.MaxLag(); limit == 0 || !in.o.Serves() {
			in.flow.reset()
		} else {
			in.flow.update(now, limit, progressOf(in.o.Peers, in.o.Members(), in.o.Self, now))
		}
		if now := in.flow.rate.Load() != 0; now != limited {
			limited = now
			in.o.Logger.Debug("flow limit changed", telemetry.KeyState, limited)
		}
	}
}
