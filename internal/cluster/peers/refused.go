package peers

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// permanentRefusals lists the reasons for a rejected peer connection that need an operator.
var permanentRefusals = []string{
	problem.WrongLog, problem.WrongSecret, problem.WrongCluster, problem.CertificateExpired,
	problem.WrongKey, problem.HistoryConflict, problem.DuplicateNode, problem.WrongRelease,
}

// connectionProblem returns the problem for a rejected peer connection.
func connectionProblem(name, reason string) api.Problem {
	p := api.Problem{Name: name, Reason: reason}
	if name == problem.CertificateExpired { // the nodes renew these certificates themselves
		p.Hint = "correct the clocks of both machines"
	}
	return p
}

// refusedFor is how long a rejected connection is reported as a problem.
const refusedFor = 30 * time.Second

// Refused returns a problem for each connection between this node and another that was rejected
// recently, in either direction. It omits this node's own attempts to connect to members, because
// the method Unreachable reports those.
func (p *Peers) Refused() []api.Problem {
	var ps []api.Problem
	st := p.o.Transport.Status()
	for _, r := range st.Refused {
		if !slices.Contains(permanentRefusals, r.Reason) || time.Since(r.Last) > refusedFor || (r.Ambiguous && explainedByClock(r, st.Peers)) {
			continue
		}
		if r.Reason == problem.WrongRelease { // the fault is the other node's; see Unreachable
			continue
		}
		who := "a machine"
		if r.Node != 0 {
			who = fmt.Sprintf("node %d", r.Node)
		}
		ps = append(ps, connectionProblem(r.Reason, fmt.Sprintf("%s at %s and this node cannot connect: %s", who, r.Remote, r.Error)))
	}
	return ps
}

// explainedByClock reports whether this node's own connections to a member failed because of a clock
// at the time of a refusal. A member whose clock is days behind rejects this node's certificate with
// the same TLS alert as a node with another secret.
func explainedByClock(r transport.Refusal, links []transport.PeerStatus) bool {
	return slices.ContainsFunc(links, func(s transport.PeerStatus) bool {
		return s.Reason == transport.Reason(transport.ErrCertificateExpired) && (!s.Connected || r.Last.Before(s.Since))
	})
}

// Unreachable returns the problem to report for an unreachable member, including the cause that the
// transport gives.
func (p *Peers) Unreachable(id paxos.NodeID) api.Problem {
	found := api.Problem{
		Name: problem.Unreachable, Reason: "there has been no recent contact with this member",
	}
	st := p.o.Transport.Status()
	for _, r := range st.Refused {
		if r.Node == id && r.Reason == problem.WrongRelease && time.Since(r.Last) < refusedFor {
			return connectionProblem(r.Reason, api.OneLine(r.Error))
		}
	}
	for _, s := range st.Peers {
		if s.ID != id || s.Connected || s.LastError == "" {
			continue
		}
		found.Reason += ": " + api.OneLine(s.LastError)
		if slices.Contains(permanentRefusals, s.Reason) {
			found = connectionProblem(s.Reason, found.Reason)
		}
	}
	return found
}

// Removed reports whether this node has been removed from the cluster. A node counts as removed if
// other members reject its connections because it is not a member, and no member sends it
// announcements.
func (p *Peers) Removed() bool {
	for _, m := range p.o.Known() {
		if _, ok := p.Alive(m.ID); ok {
			return false
		}
	}
	now := time.Now()
	return slices.ContainsFunc(p.o.Transport.Status().Peers, func(s transport.PeerStatus) bool {
		return s.Reason == transport.Reason(transport.ErrNotMember) && now.Sub(s.LastErrorAt) < refusedFor
	})
}

// Loss returns the apparent reason why the previous leader was lost, based on the transport's
// state.
func (p *Peers) Loss(old paxos.NodeID) (events.Cause, string) {
	for _, s := range p.o.Transport.Status().Peers {
		if s.ID != old {
			continue
		}
		switch {
		case s.Connected:
			return events.CauseSilent, "it is still connected, but has not renewed its lease: it or its disk is hung, or it has just been partitioned"
		case strings.Contains(s.LastError, "connection refused"):
			return events.CauseNotRunning, "its port no longer accepts connections: " + api.OneLine(s.LastError)
		case s.LastError != "":
			return events.CauseUnreachable, api.OneLine(s.LastError)
		}
	}
	return events.CauseSilent, "it stopped responding"
}
