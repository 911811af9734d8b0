// Package planned admits the planned operations of a cluster: switchovers, restarts, maintenance, membership changes
// and pauses of failover. The leader admits one at a time, asks the members for their current states, and lets
// package capacity decide. A failover does not pass through this package, and never waits for it.
package planned

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// Loop is the node's control loop; see control.Control.
type Loop interface {
	Last() *control.Snapshot
	Switchover(context.Context, control.SwitchRequest) error
}

// Clients gives access to the client sessions of all members; see sessions.Clients.
type Clients interface {
	LongOperations(context.Context) ([]api.LongOperation, error)
	AwaitDepartures(context.Context)
	NoteInterrupted(ctx context.Context, last bool)
	Postpone(context.Context, proxy.Postponement)
	Foresee(context.Context, proxy.Forecast) api.Harm
	AnyHarmed(ctx context.Context, since time.Time) bool
	Harmed(ctx context.Context, since time.Time) (all []api.HarmedSession, incomplete []string)
}

// Options connects a Coordinator to the other components.
type Options struct {
	Self     paxos.NodeID
	Group    peers.Group
	Peers    *peers.Peers
	Loop     Loop
	Clients  Clients
	Chosen   func() paxos.Instance
	Settings func() *config.Config
	Paused   func() bool
	// Members returns the members as this node's status shows them.
	Members func() []api.MemberStatus
	// AwaitVerified waits until the data of one candidate is verified; see consistency.Checker.AwaitVerified.
	AwaitVerified func(ctx context.Context, candidates []paxos.NodeID, deadline time.Time) (unverified []paxos.NodeID, err error)
	// Unverified returns a refusal if a member's rows must first be compared; see consistency.Checker.Unverified.
	Unverified func(paxos.NodeID) *api.Error
	// VerifyChanges returns a refusal unless the definitions and accounts that a member has changed
	// equal the master's; see consistency.Checker.VerifyChanges.
	VerifyChanges func(context.Context, paxos.NodeID) *api.Error
	// AwaitRecovery is proxy.Proxy.AwaitRecovery. Sessions that miss a whole epoch lose their locks
	// and transactions.
	AwaitRecovery func(canceled <-chan struct{})
	// ReviewCounters is autoincrement.Keeper.Review. It may be nil.
	ReviewCounters func(context.Context)
	// PreviewDeparture is departure.Node.Preview.
	PreviewDeparture func(context.Context) (api.SwitchoverPreview, error)
	Logger           *slog.Logger
}

// Coordinator admits planned operations. It is safe for concurrent use.
type Coordinator struct {
	o         Options
	busy      chan struct{}               // full during an operation
	switching atomic.Bool                 // a switchover runs, or waits for its turn
	makesWay  atomic.Pointer[time.Time]   // until when; see MakesWay
	current   atomic.Pointer[preparation] // see CancelSwitchover
	waitsFor  atomic.Pointer[string]      // see Notices
	// postponesEvents is set if the last check has found nothing but scheduled events in the way. While a switchover
	// waits for other work, they would skip runs needlessly.
	postponesEvents atomic.Bool
}

// New returns the Coordinator of a node, and registers its peer calls.
func New(o Options) *Coordinator {
	c := &Coordinator{o: o, busy: make(chan struct{}, 1)}
	callSwitchover.Handle(o.Peers, c.onSwitchover)
	callCancel.Handle(o.Peers, c.onCancel)
	callPreviewDrain.Handle(o.Peers, c.onPreviewDrain)
	callPreview.Handle(o.Peers, c.onPreview)
	return c
}

// Admit runs an operation on the leader, if the cluster can afford its change. No other operation runs meanwhile.
// The change must be in the membership or in the members' announcements when the operation returns.
func (c *Coordinator) Admit(ctx context.Context, change capacity.Change, operation func() error) error {
	select {
	case c.busy <- struct{}{}:
		defer func() { <-c.busy }()
	case <-ctx.Done():
		return api.Unavailable("busy", "another planned operation is in progress", "wait until it has finished").Because(ctx.Err())
	}
	view := c.o.Group.Leader()
	if _, ok := view.Members.Find(change.Absent); !ok && change.Absent != 0 {
		return api.NotFound("unknown_member", fmt.Sprintf("%d is not a member", change.Absent), "'phxsql member list' shows the members")
	}
	cluster := capacity.Cluster{Leader: view.Leader, Paused: c.o.Paused()}
	if view.Ready && (change.Absent != 0 || change.Roles != nil) {
		cluster.Members = c.o.Peers.Poll(ctx, view.Members.List)
	}
	if !view.Ready || c.o.Group.Leader().Term != view.Term {
		return peers.LeaderMoved()
	}
	if err := cmp.Or(ctx.Err(), capacity.CanSpare(cluster, change)); err != nil { // a canceled poll finds running members down
		return err
	}
	return operation()
}

// unreachable polls the members, and returns those that do not respond. It does not wait for one that is known to
// be down.
func (c *Coordinator) unreachable(ctx context.Context) []paxos.NodeID {
	all := c.o.Group.Leader().Members.List
	connected := slices.DeleteFunc(slices.Clone(all), func(m paxos.Member) bool {
		_, alive := c.o.Peers.Alive(m.ID)
		return !alive || c.o.Peers.Disconnected(m.ID)
	})
	states := c.o.Peers.Poll(ctx, connected)
	return slices.DeleteFunc(peers.IDs(all), func(id paxos.NodeID) bool {
		return slices.ContainsFunc(states, func(m capacity.Member) bool { return m.ID == id && m.Alive })
	})
}
