// Package sessions lists and terminates client sessions on all members. Each member handles the
// sessions of its own server.
package sessions

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls about client sessions.
const (
	callSessions   = "client_sessions"    // returns the sessions on the called node's server as []api.Session
	callEndSession = "client_session_end" // takes an api.EndSessionRequest and returns an api.EndSessionResult
)

// Clients serves the admin API calls about the cluster's client sessions. It is safe for concurrent
// use.
type Clients struct {
	self    paxos.NodeID
	proxy   *proxy.Proxy
	db      *mysqld.Server
	peers   *peers.Peers
	members *Members
}

// New returns the Clients of this node, and registers the peer calls.
func New(self paxos.NodeID, p *proxy.Proxy, db *mysqld.Server, members *Members) *Clients {
	others := members.Peers
	c := &Clients{self: self, proxy: p, db: db, peers: others, members: members}
	peers.Handle(others, callSessions, func(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) ([]api.Session, error) {
		return c.localSessions(ctx)
	})
	peers.Handle(others, callEndSession, func(ctx context.Context, _ paxos.NodeID, req api.EndSessionRequest) (api.EndSessionResult, error) {
		return c.end(ctx, req)
	})
	c.handleKills()
	return c
}

// localSessions returns the sessions on this node's server, with their process list state.
func (c *Clients) localSessions(ctx context.Context) ([]api.Session, error) {
	clients := c.proxy.Clients()
	if len(clients) == 0 {
		return []api.Session{}, nil
	}
	processes, err := c.db.Sessions.Processes(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]api.Session, 0, len(clients))
	for _, x := range clients {
		p, ok := processes[x.Connection]
		if !ok {
			continue // the session has ended since the proxy listed it
		}
		all = append(all, Describe(c.self, x.Connection, x, p))
	}
	return all, nil
}

// Describe combines the proxy's and the server's information about a session. The proxy's
// information, x, is zero for a session that bypasses the proxy.
func Describe(server paxos.NodeID, id uint32, x proxy.Client, p sqladmin.Process) api.Session {
	s := api.Session{
		Server: server, ID: id, Via: paxos.NodeID(x.Via), Port: x.Port, TLS: x.TLS,
		User: p.User, Schema: p.Schema, Command: p.Command, State: p.State, Seconds: p.Seconds, Statement: rowdata.Value(p.Statement),
	}
	if x.Addr.IsValid() {
		s.Client = x.Addr.String()
	}
	return s
}

// Sessions lists the clients of all members that are up.
func (c *Clients) Sessions(ctx context.Context) (api.SessionList, error) {
	lists, incomplete := peers.AskAll[[]api.Session](ctx, c.peers, callSessions, peers.Nothing{})
	list := api.SessionList{Sessions: slices.Concat(lists...), Incomplete: incomplete}
	slices.SortFunc(list.Sessions, func(a, b api.Session) int {
		return cmp.Or(cmp.Compare(a.Server, b.Server), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

// EndSession terminates a session on the member that serves it.
func (c *Clients) EndSession(ctx context.Context, req api.EndSessionRequest) (api.EndSessionResult, error) {
	var res api.EndSessionResult
	return res, c.peers.Call(ctx, req.Server, callEndSession, req, &res)
}

func (c *Clients) end(ctx context.Context, req api.EndSessionRequest) (api.EndSessionResult, error) {
	all, err := c.localSessions(ctx)
	if err != nil {
		return api.EndSessionResult{}, err
	}
	i := slices.IndexFunc(all, func(s api.Session) bool { return s.ID == req.ID })
	if i < 0 {
		return api.EndSessionResult{}, api.NotFound("no_such_session", fmt.Sprintf("member %d has no client session %d", req.Server, req.ID),
			"it may have ended; 'phxsql sessions' lists the sessions")
	}
	if all[i].Port == "rw" { // only these sessions survive a change of master, so only their statements could be retried
		c.proxy.AnnounceKill(ctx, proxy.Kill{ID: req.ID})
	}
	return api.EndSessionResult{Session: all[i]}, c.db.Sessions.End(ctx, uint64(req.ID))
}
