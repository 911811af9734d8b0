package peers

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/resolver"
	"github.com/phxsql/phxsql/paxos"
)

// Transport carries announcements and calls; see transport.Transport.
type Transport interface {
	Call(ctx context.Context, to paxos.NodeID, method string, payload []byte) ([]byte, error)
	Handle(method string, h transport.CallHandler)
	SendApp(to paxos.NodeID, payload []byte) error
	Status() transport.Status
}

// Group is the replicated log; see host.Group.
type Group interface {
	Leader() host.View
}

// Options configures Peers. The functions may be called from any goroutine once the transport has
// started.
type Options struct {
	Self      paxos.NodeID
	Boot      string // distinguishes this process from earlier processes of the same node
	Transport Transport
	Group     Group
	Resolver  *resolver.Resolver // the one that the transport uses
	// Known returns all nodes that this node communicates with: members and joining nodes.
	Known func() []paxos.Member
	// Version returns the cluster's version. If it is nil, all members run this release.
	Version func() release.Number
	// Cluster returns the identity of the cluster that this node belongs to or is joining, or "".
	Cluster func() string
	// Describe returns this node's announcement, or false if it is not available yet. Peers fills
	// in the fields that identify the process and the cluster.
	Describe func() (Announcement, bool)
	// Serves reports whether this node is the master and clients may write.
	Serves func() bool
	// Changed is called when another node announces a change that affects decisions. It must not
	// block.
	Changed func()
	// Recheck applies Admit to the open connections again. It must not block.
	Recheck func()
	Logger  *slog.Logger
}

// Peers holds the announcements of the other nodes, and makes calls to them. It is safe for
// concurrent use.
type Peers struct {
	*Table
	o     Options
	calls map[string]transport.CallHandler // written before the transport starts

	announce    notify.Wakeup
	describing  sync.Mutex                   // makes a later announcement have a higher number
	seq         uint64                       // the number of the last announcement
	own         atomic.Pointer[Announcement] // this node's last announcement
	readServers atomic.Pointer[readServerList]
	clocks      atomic.Pointer[clockComparison]
	leads       clockLeads
	gtids       gtidBases
	unnumbered  *unnumbered
}

// New returns the peers of a node. Register handlers with Handle, then call Announce.
func New(o Options) *Peers {
	p := &Peers{Table: NewTable(), o: o, calls: map[string]transport.CallHandler{}, announce: notify.NewWakeup(), unnumbered: newUnnumbered()}
	callPing.Handle(p, p.onPing)
	return p
}

// Alive returns a node's last announcement, and whether that announcement arrived within the last
// AliveFor.
func (p *Peers) Alive(id paxos.NodeID) (Announcement, bool) {
	a, age, ok := p.Get(id, time.Now())
	return a, ok && age < AliveFor
}

// Master returns the node that clients may write to, as far as this node knows, or zero.
func (p *Peers) Master() paxos.NodeID {
	if p.o.Serves() {
		return p.o.Self
	}
	for _, m := range p.o.Group.Leader().Members.List {
		if a, ok := p.Alive(m.ID); ok && a.Member.Master {
			return m.ID
		}
	}
	return 0
}

// Reaches reports whether the given node is this node itself or is connected to this node.
func (p *Peers) Reaches(id paxos.NodeID) bool { return id == p.o.Self || p.link(id).Connected }

// Disconnected reports whether there is no connection with a node in either direction. It returns
// true as soon as the node's process exits, even while the node's last announcement is still
// recent.
func (p *Peers) Disconnected(id paxos.NodeID) bool {
	s := p.link(id)
	return !s.Connected && !s.Accepted
}

// ConnectedSince reports whether a connection to or from a node has stayed open since the given
// time. If not, the node may have restarted, so its announcements from before that time may be
// outdated.
func (p *Peers) ConnectedSince(id paxos.NodeID, t time.Time) bool { return lastedSince(p.link(id), t) }

// AllConnectedSince reports whether every other member has been able to send to this node since the given time.
func (p *Peers) AllConnectedSince(t time.Time) bool {
	for _, id := range p.Others() {
		if s := p.link(id); !s.Accepted || s.AcceptedSince.After(t) {
			return false
		}
	}
	return true
}

func lastedSince(s transport.PeerStatus, t time.Time) bool {
	return (s.Connected && !s.Since.After(t)) || (s.Accepted && !s.AcceptedSince.After(t))
}

// LostAt estimates when a node failed, given the time of its last announcement. The node must have
// failed before its next announcement was due, so that time is the default estimate. If the
// connection to the node was closed or reopened between the two times, LostAt returns the time of
// that change instead.
func (p *Peers) LostAt(id paxos.NodeID, announced time.Time) time.Time {
	due := announced.Add(announceEvery)
	if changed := p.link(id).Since; changed.After(announced) && changed.Before(due) {
		return changed
	}
	return due
}

// link returns the state of the connections with a node.
func (p *Peers) link(id paxos.NodeID) transport.PeerStatus {
	for _, s := range p.o.Transport.Status().Peers {
		if s.ID == id {
			return s
		}
	}
	return transport.PeerStatus{}
}
