package sessions

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls with which the master prepares a switchover.
var (
	callPostpone = peers.Declare[proxy.Postponement, peers.Nothing]("client_postpone")
	callForesee  = peers.Declare[proxy.Forecast, []api.HarmedSession]("client_foresee")
	callDeparted = peers.Declare[peers.Nothing, bool]("client_departed").Since(release.V5) // see Proxy.AwaitDepartures
)

const (
	// noticeTimeout limits the calls that a switchover can do without.
	noticeTimeout = 500 * time.Millisecond
	// eventTimeout limits Tasks.PostponeEvents, which may wait for the next second.
	eventTimeout = time.Second + noticeTimeout
)

func (c *Clients) handleSwitchovers() {
	callPostpone.Handle(c.peers, func(_ context.Context, _ paxos.NodeID, p proxy.Postponement) (peers.Nothing, error) {
		c.proxy.Postpone(p)
		return peers.Nothing{}, nil
	})
	callDeparted.Handle(c.peers, func(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
		defer cancel()
		return c.proxy.AwaitDepartures(ctx), nil
	})
	callForesee.Handle(c.peers, func(ctx context.Context, _ paxos.NodeID, f proxy.Forecast) ([]api.HarmedSession, error) {
		return c.ForeseeLocal(ctx, f)
	})
}

// running returns this node, and the others that can have sessions on the master.
func (c *Clients) running() []paxos.NodeID {
	return slices.DeleteFunc(c.peers.Nodes(), func(id paxos.NodeID) bool {
		_, alive := c.peers.Alive(id)
		return id != c.self && (!alive || !c.peers.Reaches(id))
	})
}

// Postpone passes a postponement to all members. If one misses it, the switchover finds its operations later.
func (c *Clients) Postpone(ctx context.Context, p proxy.Postponement) {
	limited, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	callPostpone.CallEach(limited, c.peers, c.running(), p)
	limited, cancel = context.WithTimeout(ctx, eventTimeout)
	defer cancel()
	if !p.Events {
		p.For = 0
	}
	c.tasks.PostponeEvents(limited, p.For)
}

// AwaitDepartures returns when all sessions that can save their state have left this master, or
// when ctx ends. It does not wait for a member that fails to respond.
func (c *Clients) AwaitDepartures(ctx context.Context) {
	for ctx.Err() == nil {
		clients := c.proxy.Clients()
		members := slices.DeleteFunc(c.running(), func(id paxos.NodeID) bool {
			return !slices.ContainsFunc(clients, func(x proxy.Client) bool { return x.Port == portRW && paxos.NodeID(x.Via) == id })
		})
		limited, cancel := context.WithTimeout(ctx, 4*noticeTimeout)
		departed, _ := peers.Split(callDeparted.CallEach(limited, c.peers, members, peers.Nothing{}))
		cancel()
		if !slices.Contains(departed, false) {
			return
		}
	}
}

// Foresee returns the sessions of all members, and the other work of this master, that a switchover would harm.
func (c *Clients) Foresee(ctx context.Context, f proxy.Forecast) api.Harm {
	ctx, cancel := context.WithTimeout(ctx, f.Wait+peers.AskLimit)
	defer cancel()
	f.Writers = len(slices.DeleteFunc(c.proxy.Clients(), func(x proxy.Client) bool { return x.Port != portRW }))
	lists, incomplete := peers.Split(callForesee.CallEach(ctx, c.peers, c.running(), f))
	work, err := c.listWork(ctx)
	if err != nil {
		incomplete = append(incomplete, "scheduled events: "+err.Error())
	}
	return api.Harm{Harmed: append(slices.Concat(lists...), work.unawaited...), Incomplete: incomplete}
}

// ForeseeLocal is like Foresee, for the sessions of this node.
func (c *Clients) ForeseeLocal(ctx context.Context, f proxy.Forecast) ([]api.HarmedSession, error) {
	list, err := c.proxy.Foresee(ctx, f)
	return describeHarms(list), err
}
