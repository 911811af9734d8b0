package membership

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// Group is the replicated log, which holds the membership; see host.Group.
type Group interface {
	Leader() host.View
	Changed() <-chan struct{}
	Chosen() paxos.Instance
	Bootstrap(ctx context.Context, ms paxos.Members) error
	ProposeMembers(was, ms paxos.Members) error
}

// Transport connects this node with others; see transport.Transport.
type Transport interface {
	SetPeers(list []transport.Peer) error
	Recheck()
	Status() transport.Status
}

// RosterOptions configures a Roster.
type RosterOptions struct {
	Self        paxos.NodeID
	Binding     Binding
	Log         string // identity of this node's log
	Group       Group
	Transport   Transport
	PendingJoin *PendingJoin
	Refused     func(id paxos.NodeID) // records a log conflict that a peer has detected; see host.Host
	Logger      *slog.Logger
}

// Roster tracks the peers of this node: the members, invited nodes and, while this node is joining,
// the members listed in its invitation. It is safe for concurrent use.
type Roster struct {
	o RosterOptions

	mu        sync.Mutex
	invited   map[paxos.NodeID]string // addresses of invited nodes
	moved     map[paxos.NodeID]move   // new addresses that other nodes have announced, and this node's own address
	suggested map[paxos.NodeID]string // see Suggest
}

// NewRoster returns the roster of a node.
func NewRoster(o RosterOptions) *Roster {
	r := &Roster{o: o, invited: map[paxos.NodeID]string{}, moved: map[paxos.NodeID]move{}, suggested: map[paxos.NodeID]string{}}
	r.moved[o.Self] = move{o.Binding.Peer, o.Binding.Moves}
	maps.Copy(r.suggested, o.Binding.Others)
	return r
}

// Hello returns this node's handshake message.
func (r *Roster) Hello() transport.Hello {
	return transport.Hello{Cluster: r.Cluster(), Log: r.o.Log, Peer: r.o.Binding.Peer, Moves: r.o.Binding.Moves}
}

// Admit decides whether to accept a connection from another node.
//
// If this node belongs to no cluster yet, it is waiting for an invitation, so it accepts any node
// that has the cluster secret. If this node is a member, it accepts other members and nodes that it
// has invited. A member is rejected if it has lost the log with which it joined. A newly added
// member is accepted even if it has not learned of its own membership yet.
func (r *Roster) Admit(h transport.Hello) error {
	w, joins := r.o.PendingJoin.Get()
	r.mu.Lock()
	_, invited := r.invited[h.Node]
	r.mu.Unlock()
	view := r.o.Group.Leader()
	if err := conflictWith(view, h.Node); err != nil {
		return err
	}
	ms := view.Members
	if joins && ms.Cluster != w.Cluster {
		ms = paxos.Members{} // the log has not yet reached this cluster's membership
	}
	if err := checkHello(ms, invited, joins && mayBeLaterMember(w, ms, r.o.Self, h.Node), h); err != nil {
		return err
	}
	m, ok := ms.Find(h.Node)
	if !ok {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return checkAddress(r.latest(m), h)
}

// mayBeLaterMember reports whether a joining node must accept a peer that is not in ms, the newest
// membership that it has read. Once the node is in ms itself, it knows every member that its first
// invitation listed, and catches up like any other member. Only a repeated invitation, which lists
// the node too, can name members that were added after it.
func mayBeLaterMember(w Join, ms paxos.Members, self, peer paxos.NodeID) bool {
	listed := func(id paxos.NodeID) bool {
		return slices.ContainsFunc(w.Members, func(m api.InitMember) bool { return m.ID == id })
	}
	_, added := ms.Find(self)
	return !added || (listed(self) && listed(peer))
}

// checkHello implements the membership checks of Admit. The parameter invited is true if this node
// has invited the peer, and joins is true if this node is joining and may not know the peer yet.
func checkHello(ms paxos.Members, invited, joins bool, h transport.Hello) error {
	if ms.Blank() || (invited && (h.Cluster == "" || h.Cluster == ms.Cluster)) {
		return nil
	}
	if h.Cluster != "" && h.Cluster != ms.Cluster {
		return fmt.Errorf("node %d belongs to cluster %s, not %s: %w", h.Node, h.Cluster, ms.Cluster, transport.ErrWrongCluster)
	}
	m, ok := ms.Find(h.Node)
	if !ok && joins {
		return nil // accept the peer: it may belong to a later membership that this node has not read yet
	}
	if !ok {
		return fmt.Errorf("cluster %s has no member %d: %w", ms.Cluster, h.Node, transport.ErrNotMember)
	}
	if m.Log != "" && h.Log != m.Log {
		return fmt.Errorf("member %d joined with log %s but now has %s; its data directory was replaced: %w", h.Node, m.Log, h.Log, transport.ErrWrongLog)
	}
	return nil
}

// Known returns all peers of this node.
func (r *Roster) Known() []paxos.Member {
	ms := r.o.Group.Leader().Members
	list := slices.Clone(ms.List)
	w, _ := r.o.PendingJoin.Get()
	if w.Cluster != "" && w.Cluster != ms.Cluster {
		list = nil // ignore this member list: it belongs to an earlier cluster that began this log, and that cluster's members may still be running
	}
	for _, m := range w.Members {
		if !slices.ContainsFunc(list, func(o paxos.Member) bool { return o.ID == m.ID }) {
			list = append(list, paxos.Member{ID: m.ID, Addr: m.Peer, Name: m.Name})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, addr := range r.invited {
		if !slices.ContainsFunc(list, func(o paxos.Member) bool { return o.ID == id }) {
			list = append(list, paxos.Member{ID: id, Addr: addr})
		}
	}
	r.relocate(list)
	return list
}

// Cluster returns the ID of the cluster that this node belongs to or is joining, or "" if there is
// none.
func (r *Roster) Cluster() string {
	if w, _ := r.o.PendingJoin.Get(); w.Cluster != "" {
		return w.Cluster // prefer the invitation, because the log may begin in an earlier cluster; see package quorumloss
	}
	return r.o.Group.Leader().Members.Cluster
}

// addInvited keeps a connection to a non-member until removeInvited is called.
func (r *Roster) addInvited(id paxos.NodeID, addr string) {
	r.mu.Lock()
	r.invited[id] = addr
	r.mu.Unlock()
	r.connect()
}

func (r *Roster) removeInvited(id paxos.NodeID) {
	r.mu.Lock()
	delete(r.invited, id)
	r.mu.Unlock()
	r.connect()
}

// connect passes the current peer list to the transport.
func (r *Roster) connect() {
	var ps []transport.Peer
	for _, m := range r.Known() {
		ps = append(ps, transport.Peer{ID: m.ID, Addr: m.Addr})
	}
	if len(ps) == 0 {
		return
	}
	if err := r.o.Transport.SetPeers(ps); err != nil {
		r.o.Logger.Warn("cannot connect to the members", telemetry.KeyError, err)
	}
}

// Connect connects to all known peers and revalidates the existing connections.
func (r *Roster) Connect() {
	r.connect()
	r.o.Transport.Recheck()
}

// Follow updates the peer connections after each membership change, until ctx ends.
func (r *Roster) Follow(ctx context.Context) {
	known := string(r.o.Group.Leader().Members.Encode())
	for {
		changed := r.o.Group.Changed()
		if members := r.o.Group.Leader().Members; string(members.Encode()) != known {
			known = string(members.Encode())
			r.o.Logger.Info("membership changed", telemetry.KeyMembers, describeMembers(members))
			r.Connect()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
