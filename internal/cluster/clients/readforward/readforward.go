// Package readforward decides whether the read-only port forwards new sessions to another member, and to
// which one.
package readforward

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
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// chooseReadTargetEvery is how often a Forwarder reviews its choice.
	chooseReadTargetEvery = 100 * time.Millisecond
	// readProbeLifetime is how long the result of a probe of a member's read-only port is reused.
	readProbeLifetime = 2 * time.Second
)

// Forwarder chooses the member to which the read-only port forwards new sessions. It keeps its
// choice for as long as possible, so that a client's connections usually reach the same server. It
// chooses again if the member stops accepting sessions, or if a member with a higher priority (see
// readTier) becomes available.
type Forwarder struct {
	o      Options
	choice atomic.Pointer[readChoice] // nil while the port does not forward

	// Only Run uses the following fields.
	probes   map[paxos.NodeID]readProbe
	used     map[string]paxos.NodeID // the members to which sessions may have been forwarded, by address
	failures uint64                  // the last value of proxy.ReadStats.ForwardFailures
}

// readChoice is where the read-only port forwards to, and why.
type readChoice struct {
	readTarget
	reason string
}

// readTarget is a member to which the read-only port may forward.
type readTarget struct {
	id   paxos.NodeID
	addr string
	tier readTier
}

// readTier is the priority class of a readTarget. Lower tiers are preferred.
type readTier uint8

const (
	tierSameZone readTier = iota // an up-to-date follower in this node's zone
	tierFollower                 // any other up-to-date follower
	tierMaster
	tierSilent // a member without a recent announcement, whose client port may still be reachable
)

// readProbe is the result of the last probe of a member's read-only port.
type readProbe struct {
	at time.Time
	ok bool
}

// Options connects a Forwarder to its node.
type Options struct {
	Self    paxos.NodeID
	Zone    string
	Witness bool
	Proxy   *proxy.Proxy
	Peers   *peers.Peers
	Members func() paxos.Members
	// Release returns this node's MySQL release, or "" for a witness.
	Release func() string
	// Mode returns the value of config.ForwardKey, or config.ForwardNever while the node starts or stops.
	Mode func() string
	// IsMaster reports whether this node serves clients as the master.
	IsMaster func() bool
	Logger   *slog.Logger
}

// New returns a Forwarder that does not forward yet.
func New(o Options) *Forwarder {
	return &Forwarder{o: o, probes: map[paxos.NodeID]readProbe{}, used: map[string]paxos.NodeID{}}
}

// Run keeps the route of the read-only port up to date until ctx ends.
func (f *Forwarder) Run(ctx context.Context) {
	for range retry.Every(ctx, chooseReadTargetEvery) {
		next, addr := f.choose(ctx), ""
		if reason, _ := f.need(); reason == "" { // forwarding may have become unnecessary during a probe
			next = nil
		}
		if next != nil {
			addr, f.used[next.addr] = next.addr, next.id
		}
		f.o.Proxy.ForwardReads(addr)
		switch old := f.choice.Swap(next); {
		case next != nil && (old == nil || old.id != next.id):
			f.o.Logger.Info("read-only port forwards", telemetry.KeyMember, uint64(next.id), telemetry.KeyReason, next.reason)
		case next == nil && old != nil:
			f.o.Logger.Info("read-only port no longer forwards")
		}
		f.cutLost(ctx)
	}
}

// need returns the reason why the read-only port should forward new sessions to another member, or
// "" if it should not. The second result limits the destination to members of that readTier or a
// better one.
func (f *Forwarder) need() (reason string, last readTier) {
	mode := f.o.Mode()
	if mode == config.ForwardNever {
		return "", 0
	}
	if reason := f.o.Proxy.WhyUnfitForReads(); reason != "" {
		return reason, tierSilent
	}
	if mode == config.ForwardMaster && f.o.IsMaster() {
		return "it is the master", tierFollower
	}
	return "", 0
}

// choose returns the best target that accepts sessions. It returns nil if no target accepts them,
// or if the port should not forward.
func (f *Forwarder) choose(ctx context.Context) *readChoice {
	reason, last := f.need()
	if reason == "" {
		return nil
	}
	var current readTarget
	if c := f.choice.Load(); c != nil {
		current = c.readTarget
	}
	// Test the connection to a member before forwarding the first session to it, and again after a
	// session has failed to reach it. The member's status announcements do not show whether its
	// client port is reachable.
	if failures := f.o.Proxy.Stats().Reads.ForwardFailures; failures != f.failures {
		f.failures = failures
		delete(f.probes, current.id)
	}
	for _, t := range orderReadTargets(f.targets(), f.o.Self, current.id) {
		if t.tier <= last && ((t == current && t.tier != tierSilent && f.probes[t.id].ok) || f.accepts(ctx, t.id, t.addr)) {
			return &readChoice{t, reason}
		}
	}
	return nil
}

// targets lists the other members that may be able to serve forwarded sessions.
func (f *Forwarder) targets() (targets []readTarget) {
	members := f.o.Members()
	if _, ok := members.Find(f.o.Self); !ok {
		return nil
	}
	for _, s := range f.o.Peers.ReadServers() {
		t := readTarget{s.ID, s.ROAddr, tierFollower}
		if m := &s.Announcement.Member; m.Master {
			t.tier = tierMaster
		} else if m.Zone == f.o.Zone {
			t.tier = tierSameZone
		}
		if !s.Self {
			targets = append(targets, t)
		}
	}
	for _, m := range members.List {
		listed := slices.ContainsFunc(targets, func(t readTarget) bool { return t.id == m.ID })
		if an, _, ok := f.o.Peers.Get(m.ID, time.Now()); ok && !listed && m.Role != paxos.Witness && f.silent(m.ID) {
			targets = append(targets, readTarget{m.ID, an.Member.ROAddr, tierSilent})
		}
	}
	return slices.DeleteFunc(targets, f.runsEarlierSeries)
}

// runsEarlierSeries reports whether this node has been upgraded before a target. Its port is then the place to test the
// later series, which the target must not answer for.
func (f *Forwarder) runsEarlierSeries(t readTarget) bool {
	an, _, _ := f.o.Peers.Get(t.id, time.Now())
	return install.NewerSeries(f.o.Release(), an.Member.Engine.Version)
}

// silent reports whether this node's agent has lost contact with another member.
func (f *Forwarder) silent(id paxos.NodeID) bool {
	_, alive := f.o.Peers.Alive(id)
	return id != f.o.Self && (!alive || !f.o.Peers.Reaches(id))
}

// orderReadTargets sorts the members to which the read-only port may forward, the most preferred
// first. Among equally suitable members, the one currently in use comes first. The others follow in
// order of their IDs, beginning after this node's ID and wrapping around, so that different nodes
// choose different members.
func orderReadTargets(targets []readTarget, self, current paxos.NodeID) []readTarget {
	distance := func(t readTarget) paxos.NodeID {
		if t.id == current {
			return 0
		}
		return t.id - self // wraps around for lower IDs
	}
	slices.SortFunc(targets, func(a, b readTarget) int {
		return cmp.Or(cmp.Compare(a.tier, b.tier), cmp.Compare(distance(a), distance(b)))
	})
	return targets
}

// accepts reports whether a member's read-only port accepts forwarded sessions.
func (f *Forwarder) accepts(ctx context.Context, id paxos.NodeID, addr string) bool {
	if p, ok := f.probes[id]; ok && time.Since(p.at) < readProbeLifetime {
		return p.ok
	}
	err := f.o.Proxy.ProbeReads(ctx, addr)
	if last, probed := f.probes[id]; err != nil && (last.ok || !probed) {
		f.o.Logger.Warn("cannot forward to a read-only port", telemetry.KeyMember, uint64(id), telemetry.KeyAddr, addr, telemetry.KeyError, err)
	}
	f.probes[id] = readProbe{time.Now(), err == nil}
	return err == nil
}

// cutLost ends the sessions that were forwarded to a member that has since become unreachable. A
// member counts as unreachable if this node has lost contact with it, and its read-only port fails
// a probe. The clients of a member that hangs or is partitioned would otherwise wait for many
// minutes.
func (f *Forwarder) cutLost(ctx context.Context) {
	for addr, id := range f.used {
		if f.silent(id) && !f.accepts(ctx, id, addr) {
			f.o.Proxy.CutForwardedReads(addr, fmt.Sprintf("member %d, which served it, is unreachable", id))
			delete(f.used, addr)
		}
	}
}

// Notices returns a notice while the read-only port forwards sessions to another member. It returns
// none on a witness, where forwarding is normal.
func (f *Forwarder) Notices() []api.Problem {
	c := f.choice.Load()
	if c == nil || f.o.Witness {
		return nil
	}
	return []api.Problem{{
		Name: problem.ReadsForwarded, Reason: fmt.Sprintf("its read-only port forwards new sessions to member %d: %s", c.id, c.reason),
	}}
}
