package proxy

import "github.com/phxsql/phxsql/internal/proxy/header"

// role is the part that this node plays for a session. It selects the stages of the session's commands;
// see pipeline.go.
type role uint8

const (
	// roleClient is for a client that has connected to this node. The session's server is this node's, or
	// on the read-write port the master's.
	roleClient role = iota
	// roleReadRelay is for a client of the read-only port that another member serves. This node only relays
	// its packets.
	roleReadRelay
	// roleForwarded is for a client of another member's read-write port. That member tracks the session's
	// state, and migrates the session.
	roleForwarded
	// roleForwardedRead is the other end of roleReadRelay.
	roleForwardedRead
	// roleLink is for the connection on which a session of a splitting port runs queries on this follower.
	roleLink
)

// roleOf returns the role for a hop header's version, which is 0 without a header, and for the session's
// port and route.
func roleOf(hop header.Version, readWrite bool, route RouteKind) role {
	switch {
	case hop == header.Reads:
		return roleLink
	case !readWrite && route == RouteRemote:
		return roleReadRelay
	case hop == 0:
		return roleClient
	case !readWrite && hop == header.Markers:
		return roleForwardedRead
	}
	return roleForwarded
}

// tracksState reports whether this node follows the session's state, and applies rules to it.
func (r role) tracksState() bool { return r == roleClient || r == roleForwardedRead }

// drainsItself reports whether this node decides when a drain closes or migrates the session.
func (r role) drainsItself() bool { return r != roleForwarded && r != roleLink }

// decideRole must be called whenever the session's header or route has changed. The caller holds mu.
func (s *session) decideRole() {
	// Assign only a change, because a session that has its server reads the role without mu.
	if r := roleOf(s.hop.Version, s.port.rw, s.target.Kind); r != s.role {
		s.role = r
	}
}
