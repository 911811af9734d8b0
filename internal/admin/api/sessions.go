package api

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// Session is a client's session. A client has one session, even while a follower runs its query.
type Session struct {
	// Server is the member whose mysqld runs the session, and ID is its CONNECTION_ID() there. While
	// a session is between two masters, Server equals Via, and ID is a substitute of at least 4,000,000,000.
	Server paxos.NodeID `json:"server"`
	ID     uint32       `json:"id"`
	// RunsOn is the follower that is running the statement, for a client of the splitting port.
	RunsOn paxos.NodeID `json:"runs_on,omitempty"`
	// Via is the member that the client is connected to.
	Via  paxos.NodeID `json:"via"`
	Port string       `json:"port"` // rw or ro
	// Split is true for a client of the splitting port, whose Port is rw.
	Split  bool   `json:"split,omitempty"`
	Client string `json:"client"` // address and port
	TLS    bool   `json:"tls"`
	User   string `json:"user"`
	Schema string `json:"schema"`
	// Command, State, Seconds and Statement come from the server's process list.
	Command   string        `json:"command"`
	State     string        `json:"state"`
	Seconds   int64         `json:"seconds"`
	Statement rowdata.Value `json:"statement,omitempty"`
	// Summary is the beginning of Statement without its long lists of columns, if it has any.
	Summary rowdata.Value `json:"summary,omitempty"`
	// Transaction is the age of the open InnoDB transaction in seconds, if there is one.
	Transaction *int64 `json:"transaction_seconds,omitempty"`
	// Blocks is the number of sessions that wait for this session's locks, directly or behind other waiters.
	Blocks int `json:"blocks,omitempty"`
	// Obstacle says why the session could not log in to another master. A change of master closes it.
	Obstacle string `json:"obstacle,omitempty"`
}

// SessionList lists the sessions on all running members.
type SessionList struct {
	Sessions []Session `json:"sessions"`
	// Incomplete describes the members whose sessions are not known, with the reasons.
	Incomplete []string `json:"silent,omitempty"`
}

// EndSessionRequest terminates a session.
type EndSessionRequest struct {
	Server paxos.NodeID `json:"server"`
	ID     uint32       `json:"id"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

// EndSessionResult is the session that was ended.
type EndSessionResult struct {
	Session
}

func (r *EndSessionRequest) check() error {
	if r.Server == 0 || r.ID == 0 {
		return BadRequest("bad_session", "a session is identified by its member and its connection ID", "'phxsql session list' lists the sessions")
	}
	return checkBy(r.By)
}

func (r *EndSessionRequest) logAttrs() []any {
	return []any{telemetry.KeyMember, uint64(r.Server), telemetry.KeyUser, r.By}
}

// Name returns the session's identifier on the command line, MEMBER:ID.
func (s Session) Name() string { return fmt.Sprintf("%d:%d", s.Server, s.ID) }
