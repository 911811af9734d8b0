// Package flowcontrol throttles the master's transactions between relay.Tail, which reads them from
// the server, and the replicated log.
//
// It limits the sustained write rate to what the followers can apply, and can block writes briefly
// so that a consistency check finds all members at the same log position. It also measures how long
// values wait for a quorum. It never drops, reorders or modifies a value.
package flowcontrol

import (
	"context"
	"log/slog"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/platform/ticks"
	"github.com/phxsql/phxsql/paxos"
)

// Log is where values go; see host.Group.
type Log interface {
	Propose(data []byte, done func(paxos.Instance, error)) error
}

// Options are what an intake needs.
type Options struct {
	Self  paxos.NodeID
	Log   Log
	Peers *peers.Table // what the followers say of themselves
	// Members are those of the cluster now.
	Members func() []paxos.Member
	// Serves reports that this node is the master and clients may write. What is under way
	// when it gives its role away is not held up.
	Serves func() bool
	// MaxLag is the present limit of the lag of the best follower; 0: no limit.
	MaxLag func() time.Duration
	Logger *slog.Logger
}

// Intake is the way into the log. It is safe for concurrent use.
type Intake struct {
	o       Options
	end     context.Context // nothing is held up after it
	flow    flow
	valve   valve
	commits meter
	inflow  inflow
}

// New returns an intake that is open. Nothing waits in it any more when ctx has ended.
func New(ctx context.Context, o Options) *Intake { return &Intake{o: o, end: ctx} }

// Propose queues a value for the log. It returns when the value is on its way; done is
// called once with its instance, or with why it has none, perhaps before Propose returns: the
// caller holds no lock that done takes.
func (in *Intake) Propose(data []byte, done func(paxos.Instance, error)) error {
	in.inflow.bytes.Add(int64(len(data)))
	if in.flow.most() != 0 && in.o.Serves() {
		t := time.NewTimer(in.flow.hold(len(data), time.Now()))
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

// Shut keeps new values out until Open is called, and returns when none is on its way any more.
// One at a time may shut it.
func (in *Intake) Shut(ctx context.Context) error { return in.valve.shut(ctx) }

// Open ends what Shut began.
func (in *Intake) Open() { in.valve.open() }

// CommitTime is what 95 of 100 values of the last second waited for a majority at most; 0
// if there were none.
func (in *Intake) CommitTime() time.Duration { return in.commits.recent() }

// Flow tells what is held up now; nil if nothing is and nothing ever was.
func (in *Intake) Flow() *api.Flow { return in.flow.status() }

// Run looks how far the followers are, and sets the rate by it, until ctx ends.
func (in *Intake) Run(ctx context.Context) {
	measured, limited := time.Now(), false
	for range ticks.Every(ctx, flowEvery) {
		now := time.Now()
		in.inflow.turn(now)
		if now.Sub(measured) >= meterEvery {
			in.commits.turn()
			measured = now
		}
		if limit := in.o.MaxLag(); limit == 0 || !in.o.Serves() {
			in.flow.reset()
		} else {
			in.flow.turn(now, limit, progressOf(in.o.Peers, in.o.Members(), in.o.Self, now))
		}
		if now := in.flow.rate.Load() != 0; now != limited {
			limited = now
			in.o.Logger.Debug("flow limit changed", telemetry.KeyState, limited)
		}
	}
}
