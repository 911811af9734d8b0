// Package standbys keeps a primary cluster from accepting writes after its standby cluster has been
// promoted. It runs on the primary; package replicator sends the standby's reports.
//
// A standby reports regularly that it replicates, and finally that it has been promoted or given
// up. A promotion makes the primary read-only for good. That report cannot arrive while the primary
// is down, and would come too late when it starts. After an outage, the primary therefore refuses
// writes until each standby has reported again, or an operator ends the wait.
package standbys

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// outageAfter is how long a cluster may be without a leader before that counts as an outage. It
	// is much longer than an election.
	outageAfter   = 30 * time.Second
	watchInterval = 100 * time.Millisecond
)

var (
	callReport = peers.Declare[binlogserver.StandbyReport, peers.Nothing]("standby_report").Since(release.V5)
	// callRunning asks a member whether it has seen the cluster run within outageAfter.
	callRunning = peers.Declare[peers.Nothing, bool]("standby_running").Since(release.V5)
)

// Options configure a Guard.
type Options struct {
	Self    paxos.NodeID
	Journal *journal.Journal
	Peers   *peers.Peers
	Change  journal.ChangeFunc
	// Leads reports whether this node is the leader, and holds the lease.
	Leads func() bool
	// Wake is called when the result of Guard.RefusesWrites may have changed.
	Wake func()
	// AwaitReadOnly returns when this node serves in read-only mode.
	AwaitReadOnly func(context.Context) error
	Logger        *slog.Logger
}

// Guard tracks the standbys of this cluster. It is safe for concurrent use.
type Guard struct {
	o Options
	// seen is when this process last saw the cluster run, with any earlier outage recorded in the log.
	seen atomic.Pointer[time.Time]
}

// New returns a Guard, and registers its RPC handlers.
func New(o Options) *Guard {
	g := &Guard{o: o}
	callReport.Handle(o.Peers, g.onReport)
	callRunning.Handle(o.Peers, func(context.Context, paxos.NodeID, peers.Nothing) (bool, error) { return g.running(), nil })
	return g
}

func (g *Guard) running() bool {
	seen := g.seen.Load()
	return seen != nil && time.Since(*seen) < outageAfter
}

func (g *Guard) list() list {
	s, _ := g.o.Journal.Settings()
	return key.Get(s)
}

// RefusesWrites reports whether a master on this node must be read-only, because a standby may
// have been promoted.
func (g *Guard) RefusesWrites() bool {
	running := g.running() // read this first, because Run records an outage before it sets g.seen
	return g.list().refusesWrites(running)
}

// Problems reports the standbys that the cluster waits for.
func (g *Guard) Problems() []api.Problem {
	s, _ := g.o.Journal.Settings()
	names := key.Get(s).in(awaited)
	if len(names) == 0 || settings.ReadOnlyKey.IsSet(s) {
		return nil
	}
	return []api.Problem{{
		Name:   problem.StandbyAwaited,
		Reason: "the cluster refuses writes after an outage, because its standby cluster may have been promoted meanwhile: " + strings.Join(names, ", "),
	}}
}

// Run watches for outages until ctx ends.
func (g *Guard) Run(ctx context.Context) {
	for range retry.Every(ctx, watchInterval) {
		was := g.running()
		if g.o.Leads() {
			if !was && g.recordOutage(ctx) != nil {
				continue // the node has lost its leadership, or tries again
			}
		} else if master := g.o.Peers.Master(); master == 0 || master == g.o.Self {
			continue
		}
		g.seen.Store(new(time.Now()))
		if !was {
			g.o.Wake()
		}
	}
}

// recordOutage makes the cluster wait for its standbys, unless another member has seen it run.
func (g *Guard) recordOutage(ctx context.Context) error {
	_, err := g.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		all := key.Get(now)
		if len(all.in(replicating)) == 0 {
			return entry.Change{}, nil
		}
		if others, _ := callRunning.AskOthers(ctx, g.o.Peers, peers.Nothing{}); slices.Contains(others, true) {
			return entry.Change{}, nil
		}
		g.o.Logger.Warn("writes are refused until the standby clusters have reported", telemetry.KeyHint, "see 'phxsql status'")
		return key.Change("phxsql", all.moved(replicating, awaited))
	})
	return err
}

// Dismiss ends the wait for standbys, on an operator's request. It works only on the leader.
func (g *Guard) Dismiss(ctx context.Context, by string) error {
	if !g.running() { // Run has yet to record the outage
		if err := g.recordOutage(ctx); err != nil {
			return err
		}
	}
	_, err := g.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		all := key.Get(now)
		if len(all.in(awaited)) == 0 {
			return entry.Change{}, nil
		}
		return key.Change(by, all.moved(awaited, dismissed))
	})
	return err
}

// Report implements binlogserver.Options.Standby.
func (g *Guard) Report(ctx context.Context, r binlogserver.StandbyReport) error {
	if r.Event == binlogserver.StandbyReplicates && g.list()[r.Cluster] == replicating {
		return nil // if this node's log is behind, the next report takes effect
	}
	return callReport.CallLeader(ctx, g.o.Peers, r, &peers.Nothing{})
}

func (g *Guard) onReport(ctx context.Context, _ paxos.NodeID, r binlogserver.StandbyReport) (peers.Nothing, error) {
	superseded := false
	_, err := g.o.Change(ctx, func(now *journal.Settings) (c entry.Change, err error) {
		before := key.Get(now)
		after, err := before.after(r)
		if err != nil || maps.Equal(before, after) {
			return c, err
		}
		c.By = "standby"
		if superseded = r.Event == binlogserver.StandbyPromoted; superseded {
			err = settings.MarkSuperseded(&c, now)
		}
		if len(after) == 0 {
			Forget(&c, now)
			return c, err
		}
		return c, errors.Join(err, key.Set(&c, after))
	})
	g.o.Wake()
	if err == nil && superseded {
		g.o.Logger.Warn("the standby cluster has been promoted, so this cluster stays read-only", telemetry.KeyName, r.Cluster)
		err = g.o.AwaitReadOnly(ctx)
	}
	return peers.Nothing{}, err
}

// Forget adds the removal of all standbys to a change of the settings.
func Forget(c *entry.Change, now *journal.Settings) { key.Unset(c, now) }
