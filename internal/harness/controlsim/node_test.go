package controlsim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/failover/placement"
	"github.com/phxsql/phxsql/internal/cluster/members/departure"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/members/noderestart"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
	"github.com/phxsql/phxsql/internal/cluster/members/planned"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/listener"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

var discard = slog.New(slog.DiscardHandler)

// node is one process of a member. It connects the real components as package agent does.
type node struct {
	*machine
	w           *world
	ctx         context.Context
	cancel      context.CancelFunc
	boot        string
	started     time.Time
	changing    chan struct{} // full during a change of the settings
	barred      time.Time     // it takes no part in elections until then
	handlers    map[string]transport.CallHandler
	announceNow notify.Wakeup
	terminate   notify.Wakeup

	peers                *peers.Peers
	loop                 *control.Control
	pauses               *settings.Pauses
	operation, postponed time.Time // until when a long operation runs, and new ones wait
	planned              *planned.Coordinator
	preference           *placement.Preference
	departure            *departure.Node
	restarter            *noderestart.Restarter
	members              *membership.Service
	operations           *operations.Runner

	// The state of the models is guarded by the world's mutex.
	lead                 paxos.Leadership
	learned              int
	changed              chan struct{}
	candidacy            decide.Candidacy
	mysqld               serverState
	uuid                 gtid.UUID
	gate                 decide.Gate
	mode                 listener.Mode
	drains               int
	drainBegan, drainEnd time.Time
	stopping             time.Time // when its shutdown began, or zero
}

func (n *node) runs() bool { return n != nil && n.machine.node == n }

func (n *node) whileRunning(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(n.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// boot starts the node of a machine that is down.
func (w *world) boot(m *machine) {
	n := &node{
		machine: m, w: w, handlers: map[string]transport.CallHandler{}, changed: make(chan struct{}),
		announceNow: notify.NewWakeup(), terminate: notify.NewWakeup(), started: time.Now(), changing: make(chan struct{}, 1),
	}
	n.ctx, n.cancel = context.WithCancel(w.ctx)
	w.do(func() {
		if m.boots > 0 {
			n.barred = time.Now().Add(lease)
			w.note("node %d starts", m.id)
		}
		m.boots++
		n.boot = fmt.Sprint(m.boots)
	})
	n.buildControl()
	n.buildOperations()
	w.do(func() { m.node = n })
	leaveLowDisk := func(ctx context.Context) { n.preference.LeaveLowDisk(ctx, func() []events.Event { return nil }) }
	runOperations := func(ctx context.Context) { n.operations.Run(context.WithValue(ctx, runnerKey{}, true)) }
	for _, task := range []func(context.Context){n.loop.Run, n.announce, n.departure.Run, n.preference.Run, leaveLowDisk, runOperations, n.awaitShutdown} {
		w.tasks.Go(func() { task(n.ctx) })
	}
}

// exit ends the process, and starts another one later. The caller holds the world's mutex.
func (n *node) exit(downtime time.Duration) {
	if !n.runs() {
		return
	}
	n.w.note("node %d is down", n.id)
	n.machine.node = nil
	n.cancel()
	n.w.after(time.Until(n.w.condition(downtime+time.Millisecond)), func() { n.w.boot(n.machine) })
}

func (n *node) awaitShutdown(ctx context.Context) {
	select {
	case <-n.terminate:
	case <-n.restarter.Asked():
		n.w.do(func() { n.w.checkAbsence(n.machine, "restarts", n.restartAdmitted) })
	case <-ctx.Done():
		return
	}
	n.w.do(func() { n.stopping = time.Now() })
	n.departure.Stop(ctx, nil, nil)
	n.loop.Stop(20 * time.Second)
	n.w.do(func() {
		n.w.checkShutdown(n)
		n.exit(n.w.delay(2*time.Second, n.id, 0))
	})
}

func (n *node) settings() *config.Config { return &n.w.config }
func (n *node) serves() bool             { return n.loop.Last().Serves() }

func (n *node) buildControl() {
	g, s := group{n}, server{n}
	n.peers = peers.New(peers.Options{
		Self: n.id, Boot: n.boot, Transport: network{n}, Group: g, Describe: n.describe, Serves: n.serves, Logger: discard,
		Known:   func() []paxos.Member { return g.Members().List },
		Cluster: func() string { return g.Members().Cluster },
		Changed: func() { n.loop.Wake() },
	})
	n.pauses = &settings.Pauses{Self: n.id, Group: g, Peers: n.peers, Journal: g, Change: g.changeSettings, Logger: discard}
	n.pauses.Register()
	n.loop = control.New(control.Options{
		Self: n.id, Consensus: g, Journal: g, Server: s, Tail: s, HealthChecks: s, Gate: ports{n}, Peers: n.peers.Table, Logger: discard,
		HasData: true, Rank: n.rank, FailoverBlocked: n.pauses.FailoverBlocked, Paused: n.pauses.Paused, AwaitApplied: n.awaitApplied,
		AwaitCatchUp:    func(ctx context.Context, to paxos.NodeID) bool { return n.awaitApplied(ctx, to, 0) == nil },
		StartupPosition: func() (paxos.Instance, bool) { return 0, true },
	})
}

func (n *node) buildOperations() {
	g := group{n}
	n.planned = planned.New(planned.Options{
		Self: n.id, Group: g, Peers: n.peers, Loop: watchedLoop{n.loop, n}, Settings: n.settings, Paused: n.pauses.Paused,
		Members: n.status, AwaitVerified: n.awaitVerified, Clients: ports{n}, Logger: discard,
		AwaitRecovery: func(<-chan struct{}) {},
		VerifyChanges: func(context.Context, paxos.NodeID) *api.Error { return nil },
		Chosen:        func() paxos.Instance { return 0 },
		Unverified:    func(paxos.NodeID) *api.Error { return nil },
	})
	n.pauses.Admit = n.planned.Admit
	n.preference = placement.New(placement.Options{
		Self: n.id, Config: n.settings, Settings: g.Settings, Change: g.changeSettings, Paused: n.pauses.Paused, Peers: n.peers,
		Members: g.Members, Last: n.loop.Last, Switchover: n.moveAutomatically, Logger: discard,
	})
	n.departure = must(departure.Open(departure.Options{
		Dir: n.dir, Ports: ports{n}, Settings: n.settings, IsMaster: n.serves, HandOver: n.planned.HandOver, AwaitSwitchover: n.planned.AwaitSwitchover,
		Dismiss: ports{n}.dismiss, Changed: n.announceNow.Send, Logger: discard,
		Foresee:          func(context.Context, proxy.Forecast) ([]api.HarmedSession, error) { return nil, nil },
		VirtualIP:        func() (netip.Addr, bool) { return netip.Addr{}, false },
		ReleaseVirtualIP: func() {},
		HasClients:       func() bool { return true },
		LongOperations:   func(context.Context) ([]api.LongOperation, error) { return nil, nil },
		OtherBalancers:   func() []api.Balancers { return nil },
	}))
	n.restarter = noderestart.New(noderestart.Options{
		Self: n.id, Group: g, Peers: n.peers, Planned: n.planned, Departure: n.departure, Dir: n.dir, Serves: n.serves, Logger: discard,
		Check:  func(ctx context.Context) error { return server{n}.act(ctx, func() {}) },
		Config: func() (config.Config, error) { return config.Default(), nil },
	})
	n.operations = operations.NewRunner(operations.Options{
		Self: n.id, Group: g, Peers: n.peers, Settings: g.Settings, Change: g.changeSettings, Planned: n.planned, Restarter: n.restarter,
		Status: n.clusterStatus, Pin: n.preference.Pin, Harmed: ports{n}.Harmed, Logger: discard,
		Engines: func(context.Context) ([]api.MemberEngine, error) { return nil, nil },
	})
	join := must(membership.ReadPendingJoin(n.dir))
	n.members = membership.New(membership.Options{
		Self: n.id, Group: g, Transport: network{n}, PendingJoin: join, Peers: n.peers, Planned: n.planned, AwaitApplied: n.awaitApplied, Logger: discard,
		Roster: membership.NewRoster(membership.RosterOptions{Self: n.id, Group: g, Transport: network{n}, PendingJoin: join, Logger: discard}),
		Change: func(context.Context, func(*journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
			return g.state().settings, nil // the keys of former members are not simulated
		},
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (n *node) describe() (peers.Announcement, bool) {
	s := n.loop.Last()
	if s == nil {
		return peers.Announcement{}, false
	}
	a := peers.Announcement{
		Electable: s.View.Candidacy.Electable, Deprioritized: s.Deprioritized() || n.departure.State().Withdrawn(), Near: true,
		Draining: s.View.Gate == decide.GateDraining, WillLeave: n.departure.Stopping() || n.planned.MakesWay(),
		ElectableIn: new(max(0, time.Until(n.barred))),
		Member:      api.MemberStatus{Role: api.RoleName(s.View.Role), Boot: n.boot, State: s.State(), Master: s.Serves(), Epoch: s.View.Epoch.Newest},
	}
	n.departure.Describe(&a.Member)
	n.restarter.DescribeHolds(&a.Member)
	return a, true
}

func (n *node) status() (list []api.MemberStatus) {
	for _, m := range (group{n}).Members().List {
		a, alive := n.peers.Alive(m.ID)
		if m.ID == n.id {
			a, alive = n.describe()
		}
		a.Member.ID, a.Member.Alive = m.ID, alive
		a.Member.Role = api.RoleName(m.Role)
		list = append(list, a.Member)
	}
	return list
}

func (n *node) clusterStatus() api.Status {
	st := api.Status{Self: n.id, Time: time.Now(), Members: n.status()}
	for i, m := range st.Members {
		st.Members[i].Alive = m.Alive && (m.ID == n.id || read(n.w, func() bool { return n.w.machine(m.ID).node != nil })) // an exit closes the connections
	}
	n.operations.Describe(&st)
	return st
}

func (n *node) rank(id paxos.NodeID) int {
	if a, alive := n.peers.Alive(id); (alive && a.Leaving()) || (id == n.id && n.departure.Leaving()) {
		return n.preference.Rank(id) + 2*(len(n.w.machines)+1)
	}
	return n.preference.Rank(id)
}

func (n *node) awaitApplied(ctx context.Context, id paxos.NodeID, _ paxos.Instance) error {
	to, err := network{n}.reach(ctx, id)
	if err != nil {
		return err
	}
	if read(n.w, func() bool { return to.mysqld.exited == nil }) {
		return errors.New("mysqld is not running")
	}
	return server{to}.WaitExecuted(ctx, nil)
}

// awaitVerified models the comparison of altered tables.
func (n *node) awaitVerified(ctx context.Context, candidates []paxos.NodeID, _ time.Time) (unverified []paxos.NodeID, err error) {
	noteWait := sync.OnceFunc(func() {
		n.w.do(func() { n.w.note("node %d waits for the comparison of altered tables", n.id) })
	})
	err = retry.Until(ctx, heartbeat, func() bool {
		n.w.do(func() {
			unverified = slices.DeleteFunc(slices.Clone(candidates), func(id paxos.NodeID) bool { return !holds(n.w.machine(id).unverified) })
		})
		done := len(candidates) == 0 || len(unverified) < len(candidates)
		if !done {
			noteWait()
		}
		return done
	})
	return unverified, err
}
