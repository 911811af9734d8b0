package agent

import (
	"context"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/clients/sessions"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/failover/eventscheduler"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/migration/replicator"
	"github.com/phxsql/phxsql/internal/migration/standbys"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// callReadOnly is the peer call that asks the leader to turn read-only mode on or off.
var callReadOnly = peers.Declare[api.ReadOnlyRequest, api.ReadOnlyResult]("read_only")

// callSupersede is the peer call that asks the leader to record that an external server has
// replaced this cluster as the primary. Its argument names who requested the change.
var callSupersede = peers.Declare[string, peers.Nothing]("read_only_supersede")

const (
	// modeLimit is how long the master may take to enter or leave read-only mode. modePoll is how
	// often the mode is checked meanwhile.
	modeLimit = 25 * time.Second
	modePoll  = 5 * time.Millisecond
)

// readOnlyMode handles requests to turn the cluster's read-only mode on or off. The control loop
// applies the change to the server.
type readOnlyMode struct {
	peers    *peers.Peers
	settings *settings.Shared
	loop     *control.Control
	journal  *journal.Journal
	chosen   func() paxos.Instance
	fencing  *fencing
	events   *eventscheduler.Scheduler
	sessions *sessions.Clients
	standbys *standbys.Guard
	importer *replicator.Replicator
}

func newReadOnlyMode(a *Agent) *readOnlyMode {
	m := &readOnlyMode{peers: a.peers, settings: a.settings, loop: a.loop, journal: a.journal.Journal, chosen: a.group.Chosen}
	m.fencing, m.sessions = &a.db.fencing, a.sessions
	m.events, m.importer = &a.db.events, a.replicator
	m.standbys = standbys.New(standbys.Options{
		Self: a.cfg.Node.ID, Journal: m.journal, Peers: a.peers, Change: a.settings.Change, Wake: a.loop.Wake,
		Leads:         func() bool { return a.group.Leader().Ready && a.group.LeaseValid() },
		AwaitReadOnly: func(ctx context.Context) error { return m.await(ctx, true, time.Now()) }, Logger: a.log,
	})
	m.fencing.wanted = a.wantsReadOnly
	m.fencing.drain = func() time.Duration { return a.settings.Now().Switchover.Drain.D() }
	callReadOnly.Handle(a.peers, m.onRequest)
	callSupersede.Handle(a.peers, func(ctx context.Context, _ paxos.NodeID, by string) (peers.Nothing, error) {
		return peers.Nothing{}, m.settings.Supersede(ctx, by)
	})
	return m
}

// wantsReadOnly reports whether the master must refuse writes.
func (a *Agent) wantsReadOnly() bool {
	// Ask the guard first, because the promotion of a standby replaces its refusal with read-only mode.
	return a.readOnly.standbys.RefusesWrites() || a.settings.ReadOnly() || a.retention.RefusesWrites()
}

// supersede records that an external server has replaced this cluster as the primary.
func (m *readOnlyMode) supersede(ctx context.Context, by string) error {
	return callSupersede.CallLeader(ctx, m.peers, by, &peers.Nothing{})
}

// SetReadOnly serves api.SetReadOnly.
func (m *readOnlyMode) SetReadOnly(ctx context.Context, req api.ReadOnlyRequest) (api.ReadOnlyResult, error) {
	var res api.ReadOnlyResult
	err := callReadOnly.CallLeader(ctx, m.peers, req, &res)
	if err == nil && req.Superseded {
		err = m.supersede(ctx, req.By)
	}
	return res, err
}

func (m *readOnlyMode) onRequest(ctx context.Context, _ paxos.NodeID, req api.ReadOnlyRequest) (api.ReadOnlyResult, error) {
	if replicator.ImportState(m.journal) != decide.ImportNone {
		return api.ReadOnlyResult{}, api.Refused("is_replica", "the cluster replicates from another server, and its read-write ports forward to it",
			"stop the writes on that server, or make this cluster the primary with 'phxsql import finish'")
	}
	began := time.Now()
	on := req.Enabled == nil || *req.Enabled
	if err := m.settings.ChangeReadOnly(ctx, req); err != nil {
		return api.ReadOnlyResult{}, err
	}
	if !on {
		if err := m.standbys.Dismiss(ctx, req.By); err != nil {
			return api.ReadOnlyResult{}, err
		}
	}
	if err := m.await(ctx, on, began); err != nil || !on {
		return api.ReadOnlyResult{}, err
	}
	if err := m.journal.WaitThrough(ctx, m.chosen()); err != nil {
		return api.ReadOnlyResult{}, err
	}
	res := api.ReadOnlyResult{Enabled: true, Harm: m.sessions.HarmedHere(began)}
	if files := m.journal.Binlog().Files; len(files) > 0 {
		last := files[len(files)-1]
		res.File, res.Position = journal.FileName(last.Number), last.Size
	}
	ended, through, err := m.events.Handover(ctx)
	if err != nil {
		return api.ReadOnlyResult{}, err
	}
	if res.LockedAccounts, err = m.importer.LockedOnSource(ctx); err != nil {
		return api.ReadOnlyResult{}, err
	}
	res.EventsStartedThrough = through
	for _, e := range ended {
		res.DisabledEvents = append(res.DisabledEvents, api.EventName{Schema: e.Schema, Name: e.Name})
	}
	return res, nil
}

// await returns when this node is serving in the requested mode.
func (m *readOnlyMode) await(ctx context.Context, on bool, began time.Time) error {
	m.loop.Wake()
	for until := time.Now().Add(modeLimit); ; {
		switch s := m.loop.Last(); {
		case s != nil && s.InMode(on):
			return nil
		case m.settings.ReadOnly() != on:
			return api.Refused("canceled", "a later command has changed the mode again", "'phxsql status' shows the mode")
		case s != nil && !s.View.Lead.Self:
			return peers.LeaderMoved()
		case time.Now().After(until) && on && m.fencing.awaitsRollback.Load():
			return api.Unavailable(problem.NoMaster, strings.TrimSpace("the mode is stored, but writes continue until an ended statement is rolled back\n"+
				display.Clip(m.sessions.HarmedHere(began).DescribeHarm(), 4<<10)), "repeat the command to wait for the rollback")
		case time.Now().After(until):
			return api.Unavailable(problem.NoMaster, "the mode is stored, but no master has applied it yet",
				"see the problems in 'phxsql status', and repeat the command")
		}
		if err := retry.Sleep(ctx, modePoll); err != nil {
			return err
		}
	}
}
