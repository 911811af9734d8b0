package peers

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// lostLogHint is the hint for a member that has lost its log. The member must not vote with a new
// log, because it has lost its Paxos promises.
const lostLogHint = "restore its original data directory, or replace it with a machine that has a new node.id: " + replaceCommands

const replaceCommands = "phxsql setup --replace, or without systemd, phxsql join --replace"

// duplicateHint is the hint for two machines that run with the same node ID, for example after a
// disk was copied. Both machines show the hint, because neither can tell whether it is the
// original: the duplicate could have connected first.
const duplicateHint = "two machines run with this node.id: keep the one at the member's address in 'phxsql member list'; " +
	"stop the other, and fork it or let it join with a new ID and an empty data directory"

// ConflictHint is the hint for members whose logs have different histories.
const ConflictHint = "both histories are kept; delete no data directory before you have chosen one: see docs/recover/snapshots.md"

// refusalHints maps each permanent reason for a rejected peer connection to a hint for the
// operator.
var refusalHints = map[string]string{
	transport.Reason(transport.ErrWrongLog): lostLogHint,
	transport.Reason(transport.ErrWrongSecret): "compare cluster.secret_file and the clocks on both machines, " +
		"and stop any node that does not belong to this cluster",
	transport.Reason(transport.ErrWrongCluster): "a machine of another or an earlier cluster uses an address of this one: " +
		"check the addresses, or stop it",
	transport.Reason(transport.ErrCertificateExpired): "correct the clocks of both machines",
	transport.Reason(transport.ErrWrongKey): "an unknown machine uses the ID of a member: stop it. " +
		"If it is the member, and its " + identity.KeyFile + " is lost, replace it: " + replaceCommands,
	transport.Reason(transport.ErrHistoryConflict): ConflictHint,
	transport.Reason(transport.ErrDuplicateNode):   duplicateHint,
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
		hint, ok := refusalHints[r.Reason]
		if !ok || time.Since(r.Last) > refusedFor || (r.Ambiguous && explainedByClock(r, st.Peers)) {
			continue
		}
		who := "a machine"
		if r.Node != 0 {
			who = fmt.Sprintf("node %d", r.Node)
		}
		ps = append(ps, api.Problem{Name: r.Reason, Reason: fmt.Sprintf("%s at %s and this node cannot connect: %s", who, r.Remote, r.Error), Hint: hint})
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
		Hint: "start its service (phxsql), or check the network between the members",
	}
	for _, s := range p.o.Transport.Status().Peers {
		if s.ID != id || s.Connected || s.LastError == "" {
			continue
		}
		found.Reason += ": " + api.OneLine(s.LastError)
		if hint, ok := refusalHints[s.Reason]; ok {
			found.Name, found.Hint = s.Reason, hint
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
