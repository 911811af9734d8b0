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
	"github.com/phxsql/phxsql/paxos"
)

// lostLogHint is what to do about a member that has lost its log. It must not vote with
// another one: it has forgotten what it promised.
const lostLogHint = "bring its old data directory back, or let a machine with a new node.id take its place: phxsql join --replace"

// refusalHints are the reasons for which nodes refuse each other that do not pass by
// themselves, and what to do about them.
var refusalHints = map[string]string{
	transport.Reason(transport.ErrWrongLog):           lostLogHint,
	transport.Reason(transport.ErrWrongSecret):        "compare cluster.secret_file and the clock on both machines, and stop a node that does not belong here",
	transport.Reason(transport.ErrWrongCluster):       "a machine of another cluster, or of an older one, has an address of this one: check the addresses, or stop it",
	transport.Reason(transport.ErrCertificateExpired): "put the clocks of both machines right",
	transport.Reason(transport.ErrWrongKey):           "a machine that does not belong here uses the id of a member: stop it. If it is the member, and its " + identity.KeyFile + " is lost, replace it: phxsql join --replace",
	transport.Reason(transport.ErrDuplicateNode):      "two machines run with this node.id: stop the one that is a copy, and let it join with an id and a data directory of its own",
}

// refusedFor is how long a refusal counts.
const refusedFor = 30 * time.Second

// Refused lists recent refusals between this node and others, in either direction, that
// are not about a connection of its own to a member.
func (p *Peers) Refused() []api.Problem {
	var ps []api.Problem
	for _, r := range p.o.Transport.Status().Refused {
		hint, ok := refusalHints[r.Reason]
		if !ok || time.Since(r.Last) > refusedFor {
			continue
		}
		who := "a machine"
		if r.Node != 0 {
			who = fmt.Sprintf("node %d", r.Node)
		}
		ps = append(ps, api.Problem{Name: r.Reason, Reason: fmt.Sprintf("%s at %s and this node do not talk: %s", who, r.Remote, r.Error), Hint: hint})
	}
	return ps
}

// Unreachable says why a silent member cannot be heard of, as far as the transport knows.
func (p *Peers) Unreachable(id paxos.NodeID) api.Problem {
	problem := api.Problem{
		Name: "unreachable", Reason: "nothing was heard of this member lately",
		Hint: "start its agent, or look at the network between the members",
	}
	for _, s := range p.o.Transport.Status().Peers {
		if s.ID != id || s.Connected || s.LastError == "" {
			continue
		}
		problem.Reason += ": " + s.LastError
		if hint, ok := refusalHints[s.Reason]; ok {
			problem.Name, problem.Hint = s.Reason, hint
		}
	}
	return problem
}

// Expelled reports that other members refuse this node because it is no member any more,
// and that none is heard of.
func (p *Peers) Expelled() bool {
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

// Loss says what the transport knows of a leader that is gone.
func (p *Peers) Loss(old paxos.NodeID) (events.Cause, string) {
	for _, s := range p.o.Transport.Status().Peers {
		if s.ID != old {
			continue
		}
		switch {
		case s.Connected:
			return events.CauseSilent, "its connection stands, but it renewed no lease: it hangs, its disk does, or it is cut off since a moment ago"
		case strings.Contains(s.LastError, "connection refused"):
			return events.CauseRefused, "nobody listens there any more: " + s.LastError
		case s.LastError != "":
			return events.CauseCutOff, s.LastError
		}
	}
	return events.CauseSilent, "nothing came from it any more"
}
