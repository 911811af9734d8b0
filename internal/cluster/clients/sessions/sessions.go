// Package sessions lists and terminates client sessions on all members. Each member handles the
// sessions of its own server.
package sessions

import (
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls about client sessions.
var (
	callSessions   = peers.Declare[peers.Nothing, []api.Session]("client_sessions") // returns the sessions on the called node's server
	callEndSession = peers.Declare[api.EndSessionRequest, api.EndSessionResult]("client_session_end")
	callOwners     = peers.Declare[[]proxy.ClientKey, []owner]("client_owners")
)

// Clients serves the admin API calls about the cluster's client sessions. It is safe for concurrent
// use.
type Clients struct {
	self    paxos.NodeID
	proxy   *proxy.Proxy
	db      *mysqld.Server
	peers   *peers.Peers
	members *Members
	tasks   Tasks
}

// New returns the Clients of this node, and registers the peer calls.
func New(self paxos.NodeID, p *proxy.Proxy, db *mysqld.Server, members *Members, tasks Tasks) *Clients {
	others := members.Peers
	c := &Clients{self: self, proxy: p, db: db, peers: others, members: members, tasks: tasks}
	callSessions.Handle(others, func(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) ([]api.Session, error) {
		return c.localSessions(ctx)
	})
	callEndSession.Handle(others, func(ctx context.Context, _ paxos.NodeID, req api.EndSessionRequest) (api.EndSessionResult, error) {
		return c.end(ctx, req)
	})
	callOwners.Handle(others, c.onOwners)
	c.handleKills()
	c.handleMigrations()
	c.handleSwitchovers()
	c.handleWork()
	return c
}

// localSessions returns the sessions of Local, with their process list state.
func (c *Clients) localSessions(ctx context.Context) ([]api.Session, error) {
	local := c.Local(ctx)
	all := append([]api.Session{}, local.Detached...)
	if len(local.Clients) == 0 {
		return all, nil
	}
	processes, err := c.db.Sessions.Processes(ctx)
	if err != nil {
		return nil, err
	}
	locks, _ := c.db.Diagnostics.Contention(ctx, processes) // an overloaded server's sessions must be listed even without their locks
	behind := locks.Behind()
	for id, x := range local.Clients {
		if p, ok := processes[id]; ok && x.Listed(p) { // a session can have ended since the proxy listed it
			s := x.Describe(p)
			s.Blocks = len(behind[id])
			if age, open := locks.Transactions[id]; open {
				s.Transaction = &age
			}
			all = append(all, s)
		}
	}
	return all, nil
}

// Sessions lists the clients of all members that are up.
func (c *Clients) Sessions(ctx context.Context) (api.SessionList, error) {
	lists, incomplete := callSessions.AskAll(ctx, c.peers, peers.Nothing{})
	list := api.SessionList{Sessions: slices.Concat(lists...), Incomplete: incomplete}
	slices.SortFunc(list.Sessions, Compare)
	list.Sessions = slices.CompactFunc(list.Sessions, Same)
	return list, nil
}

// EndSession terminates a session on the member that serves it.
func (c *Clients) EndSession(ctx context.Context, req api.EndSessionRequest) (api.EndSessionResult, error) {
	var res api.EndSessionResult
	return res, callEndSession.Call(ctx, c.peers, req.Server, req, &res)
}

func (c *Clients) end(ctx context.Context, req api.EndSessionRequest) (api.EndSessionResult, error) {
	if x, ok := c.proxy.EndDetached(req.ID); ok {
		return api.EndSessionResult{Session: c.describeDetached(x)}, nil
	}
	gone := api.NotFound("no_such_session", fmt.Sprintf("member %d has no client session %d", req.Server, req.ID),
		"it may have ended or migrated, or be one of the node's own; 'phxsql session list' lists the sessions of clients")
	clients := c.proxy.Clients()
	i := slices.IndexFunc(clients, func(x proxy.Client) bool { return x.Connection == req.ID })
	if i < 0 {
		return api.EndSessionResult{}, gone
	}
	x := clients[i]
	if x.Link {
		if owner, ok := c.owners(ctx, []proxy.ClientKey{x.Key()})[x.Key()]; ok {
			return c.EndSession(ctx, api.EndSessionRequest{Server: owner.Server, ID: owner.ID, By: req.By})
		}
	}
	processes, err := c.db.Sessions.Processes(ctx)
	if err != nil {
		return api.EndSessionResult{}, err
	}
	p, ok := processes[req.ID]
	if !ok {
		return api.EndSessionResult{}, gone
	}
	res := api.EndSessionResult{Session: c.own(x).Describe(p)}
	if x.Link && p.Command != commandIdle { // if the link were closed, the master would repeat the query
		return res, c.db.Sessions.Interrupt(ctx, req.ID)
	}
	if x.Port == portRW { // only these sessions survive a change of master, so only their statements could be retried
		c.proxy.AnnounceKill(ctx, proxy.Kill{ID: req.ID})
	}
	return res, c.db.Sessions.End(ctx, uint64(req.ID))
}
