package sessions

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// These peer calls carry out KILL statements across members, on behalf of the proxy; see
// proxy.Members.
var (
	callExpectKill = peers.Declare[proxy.Kill, []proxy.Client]("client_expect_kill")
	callHeldIDs    = peers.Declare[peers.Nothing, []uint32]("client_held_ids")
	callKill       = peers.Declare[proxy.Kill, peers.Nothing]("client_kill")
)

func (c *Clients) handleKills() {
	callExpectKill.Handle(c.peers, func(_ context.Context, _ paxos.NodeID, k proxy.Kill) ([]proxy.Client, error) {
		return c.proxy.ExpectKill(k), nil
	})
	callHeldIDs.Handle(c.peers, func(context.Context, paxos.NodeID, peers.Nothing) ([]uint32, error) {
		return c.proxy.HeldIDs(), nil
	})
	callKill.Handle(c.peers, func(ctx context.Context, _ paxos.NodeID, k proxy.Kill) (peers.Nothing, error) {
		if k.Query {
			c.proxy.KillWaitingCommand(k.ID)
			return peers.Nothing{}, c.db.Sessions.Interrupt(ctx, k.ID)
		}
		return peers.Nothing{}, c.db.Sessions.End(ctx, uint64(k.ID))
	})
}

// Members implements proxy.Members with peer calls.
type Members struct {
	Peers *peers.Peers

	mu      sync.Mutex
	reports map[paxos.NodeID]heldReport // each member's last response to HeldIDs
}

type heldReport struct {
	ids []uint32
	at  time.Time
}

// maxReportAge is how long the connection IDs of a failed member's clients stay reserved.
const maxReportAge = time.Minute

// ExpectKill tells the other live members that a KILL statement is about to run, and returns the
// client sessions that they report as its possible targets. It implements proxy.Members.
func (m *Members) ExpectKill(ctx context.Context, k proxy.Kill) (all []proxy.Client) {
	var mu sync.Mutex
	m.Peers.EachAlive(func(id paxos.NodeID) {
		var known []proxy.Client
		if callExpectKill.Call(ctx, m.Peers, id, k, &known) != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, known...)
	})
	return all
}

// HeldIDs asks the other members for the connection IDs that their clients have been told. A new
// master must not assign those IDs to new sessions. HeldIDs implements proxy.Members.
//
// It first passes on each member's previous response, because the clients of a failed member may still
// send a KILL for their lost sessions.
func (m *Members) HeldIDs(ctx context.Context, add func(member uint64, ids []uint32)) {
	for id, report := range m.recentReports() {
		add(uint64(id), report.ids)
	}
	m.Peers.EachAlive(func(id paxos.NodeID) {
		var ids []uint32
		if callHeldIDs.Call(ctx, m.Peers, id, peers.Nothing{}, &ids) == nil {
			m.remember(id, ids)
			add(uint64(id), ids)
		}
	})
}

func (m *Members) recentReports() map[paxos.NodeID]heldReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.reports, func(_ paxos.NodeID, r heldReport) bool { return time.Since(r.at) > maxReportAge })
	return maps.Clone(m.reports)
}

func (m *Members) remember(id paxos.NodeID, ids []uint32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reports == nil {
		m.reports = map[paxos.NodeID]heldReport{}
	}
	m.reports[id] = heldReport{ids: ids, at: time.Now()}
}

// Kill runs a KILL on the server of the given member. It implements proxy.Members.
func (m *Members) Kill(ctx context.Context, member uint64, k proxy.Kill) error {
	return callKill.Call(ctx, m.Peers, paxos.NodeID(member), k, nil)
}

// At returns the ID of the member with the given address, or 0. It implements proxy.Members.
func (m *Members) At(addr string) uint64 {
	id, _ := m.Peers.MemberAt(addr)
	return uint64(id)
}
