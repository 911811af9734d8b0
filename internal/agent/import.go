package agent

import (
	"context"
	"crypto/tls"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/migration/replicator"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// newReplicator builds the component that replicates from an external source server.
func newReplicator(a *Agent) *replicator.Replicator {
	o := importNode{self: a.cfg.Node.ID, advertised: a.advertised, loop: a.loop, group: a.group, peers: a.peers}
	started := time.Now()
	lag := func() time.Duration { return min(o.last().Lag, time.Since(started)) } // cap the lag at the uptime, because an unknown lag is reported as infinite
	f := replicator.New(replicator.Options{
		Self: a.cfg.Node.ID, Dir: a.cfg.Node.DataDir, UUID: deriveUUID(a.secret, "follower"), Log: a.intake, Journal: a.journal.Journal,
		Peers: a.peers, Secret: a.secret, Server: a.db, Tables: a.db.Replica,
		Audit: func() config.Audit { return a.settings.Now().Audit }, Leads: o.leads, Transfer: a.group.Transfer,
		Behind: func() uint64 { return o.last().View.Engine.Behind }, Lag: lag, Expedite: a.db.WaitExecuted,
		Replicates: o.replicates, KeepsData: o.keepsData, WhyNotPromotable: o.unfit,
		Members: func() []paxos.Member { return a.group.Leader().Members.List },
		Cluster: a.roster.Cluster, Inherited: a.fork.Inherits, Change: a.settings.Change, IsOwnAddr: o.isMemberAddr,
		RequiresTLS: func() bool { return config.LoginsOf(a.settings.Now()).RequireTLS },
		MarkUnverified: func() error {
			defer a.loop.MarkUnverified()
			return a.db.Data.MarkUnverified()
		},
		Record: a.events.Record, Logger: a.component("follower"),
	})
	a.db.retries = f.Retries
	return f
}

// importNode exposes this node's state to package replicator, which replicates from an external
// source server.
type importNode struct {
	self       paxos.NodeID
	advertised config.Addresses
	loop       *control.Control
	group      *host.Group
	peers      *peers.Peers
}

// last returns the control loop's latest snapshot, which is empty before the first iteration.
func (n importNode) last() *control.Snapshot {
	if s := n.loop.Last(); s != nil {
		return s
	}
	return &control.Snapshot{}
}

// replicates reports whether the server is applying the log, or is about to retry.
func (n importNode) replicates() bool {
	e := n.last().View.Engine
	return e.State == decide.EngineRunning && e.Replica != decide.ReplicaOff && (e.Replica != decide.ReplicaBroken || e.Retrying)
}

// keepsData reports whether this node has a server whose data is not about to be replaced. It is
// true while the node starts.
func (n importNode) keepsData() bool {
	v := &n.last().View
	return v.Role != paxos.Witness && (v.Rebuild.Need == decide.NeedNothing || v.Rebuild.Need == decide.NeedReposition)
}

// unfit returns the reason why this node cannot become the master, or "" if it can.
func (n importNode) unfit() string {
	s := n.last()
	if s.View.Candidacy.Electable {
		return ""
	}
	if len(s.Problems) > 0 {
		return s.Problems[0].Reason
	}
	return "it is starting or stopping"
}

func (n importNode) leads() (uint64, bool) { return importEpoch(n.loop.Last()) }

// importEpoch returns the epoch in which this node appends the transactions of an external source
// server to the log. The second result is true if the node may append them now. That requires that
// the cluster replicates from such a server, this node is the leader of the newest epoch, and the
// local mysqld accepts no writes.
func importEpoch(s *control.Snapshot) (uint64, bool) {
	if s == nil {
		return 0, false
	}
	v := &s.View
	quiet := v.ImportState != decide.ImportNone && v.Tail == decide.TailOff && !v.Engine.Dirty
	return v.Epoch.Own, quiet && v.Lead.Self && v.Lead.Ready &&
		v.Epoch.State == decide.EpochChosen && v.Epoch.Newest == v.Epoch.Own && v.Epoch.Node == v.Self
}

// routeToSource returns the route of the read-write ports while the cluster replicates from a source.
func (a *Agent) routeToSource() proxy.Route {
	s, _ := a.journal.Settings()
	st, ok := replicator.ReadState(s)
	switch {
	case !ok || st.Host == "":
		return proxy.None("the cluster's source server is not known")
	case a.fork.Inherits(st.From):
		return proxy.None("this cluster is a fork, and its clients must not write to the source of its original; run 'phxsql import abort'")
	}
	return proxy.ToSource(strings.Join(st.Addrs(), ","))
}

// importSource implements proxy.Source with the replicator, which is built after the proxy.
type importSource struct{ a *Agent }

func (s importSource) TLS(secure bool) (*tls.Config, error) {
	return s.a.replicator.Clients().TLS(secure)
}

func (s importSource) Admit(ctx context.Context, login credential.RelayedLogin) error {
	return s.a.replicator.Clients().Admit(ctx, login)
}

// hasSource reports whether the cluster replicates from a source server.
func (a *Agent) hasSource() bool {
	s, _ := a.journal.Settings()
	_, ok := replicator.ReadState(s)
	return ok
}

// isMemberAddr reports whether addr is a client port of a member.
func (n importNode) isMemberAddr(addr string) bool {
	port := func(m api.MemberStatus) bool { return addr == m.RWAddr || addr == m.ROAddr }
	for _, m := range n.group.Leader().Members.List {
		if an, _, ok := n.peers.Get(m.ID, time.Now()); ok && port(an.Member) {
			return true
		}
	}
	return addr == n.advertised.RW || addr == n.advertised.RO
}
