package peers

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/paxos"
)

// pingTimeout is how long a member may take to respond to a ping.
const pingTimeout = 2 * time.Second

// callPing is the liveness check.
var callPing = Declare[ping, ping]("ping")

// ping is a request or a response. A node answers an announcement with its own.
type ping struct {
	Announcement *Announcement `json:"announcement,omitempty"`
}

func (p *Peers) onPing(_ context.Context, from paxos.NodeID, req ping) (ping, error) {
	if req.Announcement == nil || from == p.o.Self {
		return req, nil
	}
	p.Receive(from, req.Announcement)
	return ping{p.NextAnnouncement()}, nil
}

// Ping checks that a node responds.
func (p *Peers) Ping(ctx context.Context, id paxos.NodeID) error {
	return callPing.Call(ctx, p, id, ping{}, nil)
}

// Poll exchanges announcements with members, and returns their current states. A recent announcement is not enough
// for a planned operation, because its sender may have failed or begun to leave since. A former master also learns
// from the exchange that its switchover has succeeded, before the role moves again.
func (p *Peers) Poll(ctx context.Context, list []paxos.Member) []capacity.Member {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	states := make([]capacity.Member, len(list))
	for i, r := range callPing.CallEach(ctx, p, IDs(list), ping{p.NextAnnouncement()}) {
		a, alive := r.Value.Announcement, r.Err == nil
		if r.Node != p.o.Self || a == nil {
			p.Receive(r.Node, a)
			latest, recent := p.Alive(r.Node)
			a, alive = &latest, alive && recent
		}
		states[i] = a.Capacity(list[i], alive)
	}
	return states
}

// Leaving reports whether the sender is stopping, restarting or in maintenance.
func (a *Announcement) Leaving() bool { return a.WillLeave || a.Member.Leaving() }

// Capacity returns the state of the member that has sent the announcement.
func (a *Announcement) Capacity(m paxos.Member, alive bool) capacity.Member {
	s := &a.Member
	healthy := !a.Deprioritized && a.Near && s.State == api.StateFollower && s.Ineligible == "" && s.ConcurrentAlter == nil
	return capacity.Member{ID: m.ID, Role: m.Role, Alive: alive, Electable: a.Electable, Leaving: a.Leaving(), Healthy: healthy}
}
