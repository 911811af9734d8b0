package sessions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls with which the master prepares a switchover.
var (
	callPostpone = peers.Declare[proxy.Postponement, peers.Nothing]("client_postpone")
	callForesee  = peers.Declare[proxy.Forecast, []api.HarmedSession]("client_foresee")
)

// noticeTimeout limits the calls that a switchover can do without.
const noticeTimeout = 500 * time.Millisecond

func (c *Clients) handleSwitchovers() {
	callPostpone.Handle(c.peers, func(_ context.Context, _ paxos.NodeID, p proxy.Postponement) (peers.Nothing, error) {
		c.proxy.Postpone(p)
		return peers.Nothing{}, nil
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
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	callPostpone.CallEach(ctx, c.peers, c.running(), p)
}

// Foresee returns the sessions of all members that a switchover would harm.
func (c *Clients) Foresee(ctx context.Context, f proxy.Forecast) api.Harm {
	ctx, cancel := context.WithTimeout(ctx, f.Wait+peers.AskLimit)
	defer cancel()
	lists, incomplete := peers.Split(callForesee.CallEach(ctx, c.peers, c.running(), f))
	return api.Harm{Harmed: slices.Concat(lists...), Incomplete: incomplete}
}

// ForeseeLocal is like Foresee, for the sessions of this node.
func (c *Clients) ForeseeLocal(ctx context.Context, f proxy.Forecast) ([]api.HarmedSession, error) {
	list, err := c.proxy.Foresee(ctx, f)
	return describeHarms(list), err
}

// LongOperations returns the work on the local server that a switchover must wait for.
func (c *Clients) LongOperations(ctx context.Context) (list []api.LongOperation, err error) {
	operations, err := c.db.Sessions.LongOperations(ctx)
	if len(operations) == 0 {
		return nil, err
	}
	clients := c.proxy.Clients()
	for _, o := range operations {
		described := api.LongOperation{ID: o.Connection, Via: c.self, Client: o.Host, User: o.User, Reason: describeOperation(o)}
		if i := slices.IndexFunc(clients, func(x proxy.Client) bool { return x.Connection == o.Connection }); i >= 0 {
			if clients[i].Port != portRW { // it writes only temporary tables, and outlasts the demotion
				continue
			}
			described.Via, described.Client = paxos.NodeID(clients[i].Via), clients[i].Addr.String()
		}
		list = append(list, described)
	}
	return list, err
}

// endedPrefix begins the reason of a session that NoteLongOperations has recorded.
const endedPrefix = "[" + api.LongOperationName + "] "

// NoteLongOperations records the long operations that are about to be ended as harmed. A client's own node does not,
// if it can repeat the statement.
func (c *Clients) NoteLongOperations(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	list, _ := c.LongOperations(ctx) // the operator has accepted their end in any case
	for _, o := range list {
		c.keepHarm(api.HarmedSession{Via: o.Via, Client: o.Client, User: o.User, Reason: endedPrefix + o.Reason + "; it may run again on the new master"})
	}
}

// withoutRepeatedNotes omits what NoteLongOperations has recorded about a session that has another entry.
func withoutRepeatedNotes(all []api.HarmedSession) []api.HarmedSession {
	return slices.DeleteFunc(slices.Clone(all), func(note api.HarmedSession) bool {
		return strings.HasPrefix(note.Reason, endedPrefix) && slices.ContainsFunc(all, func(s api.HarmedSession) bool {
			return s.Via == note.Via && s.Client == note.Client && !strings.HasPrefix(s.Reason, endedPrefix)
		})
	})
}

func describeOperation(o sqladmin.LongOperation) string {
	what := cmp.Or(o.Verb, "its transaction")
	switch {
	case o.RollsBack:
		return fmt.Sprintf("%s is being rolled back, with %d rows to go", what, o.Rows)
	case o.Rows > 0:
		return fmt.Sprintf("%s has changed %d rows in %d s", what, o.Rows, o.Seconds)
	}
	return fmt.Sprintf("%s has been running for %d s", what, o.Seconds)
}
