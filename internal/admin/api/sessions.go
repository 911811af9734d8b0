package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// SessionKeeper is a node that knows the clients of the cluster.
type SessionKeeper interface {
	// Sessions lists the client sessions on all running members.
	Sessions(ctx context.Context) (SessionList, error)
	// EndSession terminates a session. It can be called on any member.
	EndSession(ctx context.Context, req EndRequest) (EndResult, error)
}

// Session is a client's session on one member's mysqld.
type Session struct {
	// Server is the member whose mysqld runs the session, and ID is its CONNECTION_ID() there.
	Server paxos.NodeID `json:"server"`
	ID     uint32       `json:"id"`
	// Via is the member that the client is connected to.
	Via    paxos.NodeID `json:"via"`
	Port   string       `json:"port"`   // rw or ro
	Client string       `json:"client"` // address and port
	TLS    bool         `json:"tls"`
	User   string       `json:"user"`
	Schema string       `json:"schema"`
	// Command, State, Seconds and Statement come from the server's process list.
	Command   string        `json:"command"`
	State     string        `json:"state"`
	Seconds   int64         `json:"seconds"`
	Statement rowdata.Value `json:"statement,omitempty"`
}

// SessionList lists the sessions on all running members.
type SessionList struct {
	Sessions []Session `json:"sessions"`
	// Silent are members whose sessions are not known, with the reasons.
	Silent []string `json:"silent,omitempty"`
}

// EndRequest terminates a session.
type EndRequest struct {
	Server paxos.NodeID `json:"server"`
	ID     uint32       `json:"id"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

// EndResult is the session that was ended.
type EndResult struct {
	Session
}

const (
	sessionsPath   = "/v1/sessions"
	endSessionPath = "/v1/sessions/end"
)

func (r *EndRequest) check() error {
	if r.Server == 0 || r.ID == 0 {
		return BadRequest("bad_session", "a session is identified by its member and its connection ID", "'phxsql sessions' lists the sessions")
	}
	return checkBy(r.By)
}

func (r *EndRequest) logAttrs() []any {
	return []any{telemetry.KeyMember, uint64(r.Server), telemetry.KeyUser, r.By}
}

func (s *Server) sessionRoutes(route func(method, path string, h http.HandlerFunc)) {
	k, ok := s.o.Node.(SessionKeeper)
	if !ok {
		return
	}
	route("GET", sessionsPath, func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
		defer cancel()
		list, err := k.Sessions(ctx)
		joinLinesOfEach(list.Silent)
		s.respond(w, r, list, err)
	})
	route("POST", endSessionPath, post(s, "session termination requested", tokenTimeout, func(ctx context.Context, req EndRequest) (EndResult, error) {
		if err := s.requireAlive(ctx, req.Server); err != nil {
			return EndResult{}, err
		}
		return k.EndSession(ctx, req)
	}))
}

// requireAlive rejects a request for a member that is not alive, which would otherwise block.
func (s *Server) requireAlive(ctx context.Context, id paxos.NodeID) error {
	st, err := s.o.Node.Status(ctx)
	if err != nil {
		return err
	}
	for _, m := range st.Members {
		if m.ID != id || m.Alive {
			continue
		}
		hint := "if that member is running, query it directly: add its --addr HOST:3309 to the command"
		if m.AdminAddr != "" {
			hint = "if that member is running, query it directly: add --addr " + m.AdminAddr + " to the command"
		}
		return Unavailable("member_down", fmt.Sprintf("member %d is unreachable: if it has stopped, its sessions have ended", id), hint)
	}
	return nil
}

// Sessions lists the client sessions of the cluster.
func (c *Client) Sessions(ctx context.Context) (SessionList, error) {
	var list SessionList
	err := c.do(ctx, "GET", sessionsPath, nil, nil, &list)
	return list, err
}

// EndSession ends a client's session.
func (c *Client) EndSession(ctx context.Context, req EndRequest) (EndResult, error) {
	var res EndResult
	err := c.do(ctx, "POST", endSessionPath, nil, req, &res)
	return res, err
}

// Name returns the session's identifier on the command line, MEMBER:ID.
func (s Session) Name() string { return fmt.Sprintf("%d:%d", s.Server, s.ID) }
