package proxy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Drivers cancel a statement by sending KILL with the connection ID that their session received at
// login. After a migration, the session has a different ID on its new server, and that server may
// have assigned the original ID to another session. The proxy maintains two invariants:
//
//   - A session never gets an ID that another connected client of the same node received at login.
//   - KILL never ends an unintended session. If the ID is ambiguous, KILL is rejected.

// loginIDs maps the connection IDs that a port's clients received at login to their sessions.
type loginIDs struct {
	mu   sync.Mutex
	byID map[uint32]*session
}

// loginID is a session's entry in loginIDs, and is guarded by loginIDs.mu.
type loginID struct {
	id      uint32
	refused uint32 // the last connection ID that loginIDs.register rejected for this session, because another client uses that ID
}

// errIDInUse means that the server assigned a connection ID that another client received at login.
var errIDInUse = errors.New("the connection ID belongs to another session")

// register records the connection ID from a server's greeting. It returns errIDInUse if another
// client received the same ID at login. As an exception, an ID is accepted if the server offers it
// to this session twice in a row. For a migrating session, the new ID is checked but not recorded,
// because the client never sees it.
func (l *loginIDs) register(s *session, greeting []byte, migrating bool) error {
	if len(greeting) < wire.HeaderSize || len(greeting) < wire.HeaderSize+wire.PayloadLen(greeting) {
		return nil
	}
	g, ok := wire.ParseGreeting(greeting[wire.HeaderSize:])
	if !ok || g.Connection == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if other := l.byID[g.Connection]; other != nil && other != s && s.loginID.refused != g.Connection {
		s.loginID.refused = g.Connection
		return errIDInUse
	}
	if migrating {
		return nil
	}
	l.drop(s)
	if l.byID == nil {
		l.byID = map[uint32]*session{}
	}
	l.byID[g.Connection], s.loginID.id = s, g.Connection
	return nil
}

func (l *loginIDs) forget(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop(s)
}

func (l *loginIDs) drop(s *session) {
	if l.byID[s.loginID.id] == s {
		delete(l.byID, s.loginID.id)
	}
}

func (l *loginIDs) find(id uint32) *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byID[id]
}

// Known returns the client that received the given connection ID at its login on this node. The
// result is empty unless the client's session has since migrated and now has a different ID.
func (p *Proxy) Known(id uint32) []Client {
	s := p.rw.logins.find(id)
	if s == nil {
		return nil
	}
	from := s.from()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hopped() || s.ending != nil || s.handshake.Greeting.Connection == id {
		return nil
	}
	return []Client{{Connection: s.handshake.Greeting.Connection, Port: p.rw.name, Addr: from, Via: p.opt.Node, User: s.handshake.Login.User}}
}

// Killer intercepts KILL, and translates the connection ID so that the server ends the session that
// the client intends.
type Killer struct {
	// Others calls Proxy.Known on the other members, and returns their results.
	Others func(ctx context.Context, number uint32) []Client
}

// othersTimeout limits the wait for the other members. A member that does not respond is assumed to
// serve no clients.
const othersTimeout = time.Second

// maxKillLength is the longest statement that is parsed as KILL. It is less than InterceptPrefix,
// so Takes sees the whole text.
const maxKillLength = 200

// Takes implements Interceptor.
func (k *Killer) Takes(command byte, argument []byte) bool {
	_, _, ok := parseKill(command, argument)
	return ok
}

func parseKill(command byte, argument []byte) (id uint32, query, ok bool) {
	switch {
	case command == wire.ComKill && len(argument) == 4:
		return binary.LittleEndian.Uint32(argument), false, true
	case command != wire.ComQuery || len(argument) > maxKillLength:
		return 0, false, false
	}
	for _, c := range argument {
		switch c {
		case ' ', '\t', '\r', '\n':
			continue
		case 'k', 'K', '/', '-', '#':
			return rewrite.Kill(string(argument))
		}
		break
	}
	return 0, false, false
}

// Answer implements Interceptor.
func (k *Killer) Answer(ctx context.Context, x *Exchange) error {
	id, query, _ := parseKill(x.Command, x.Argument)
	if x.s.port.rw {
		p := x.s.port.proxy
		known := p.Known(id)
		if k.Others != nil {
			ctx, cancel := context.WithTimeout(ctx, othersTimeout)
			known = append(known, k.Others(ctx, id)...)
			cancel()
		}
		x.s.mu.Lock()
		caller := Client{User: x.s.handshake.Login.User, Addr: x.s.address(x.s.socket)}
		if query { // KILL QUERY cannot target the caller, whose only running statement is the KILL itself
			caller.Connection = x.s.handshake.Greeting.Connection
		}
		x.s.mu.Unlock()
		var ok bool
		if id, ok = resolveKillTarget(caller, id, known, p.Clients()); !ok {
			_, err := x.Write(wire.AppendError(nil, 1, wire.Error{Code: codeNoSession, State: stateGeneral, Message: fmt.Sprintf(
				"phxsql: connection ID %d is ambiguous: after a change of master, clients may still use their earlier IDs. See phxsql sessions", id)}))
			return err
		}
	}
	text := "KILL "
	if query {
		text = "KILL QUERY "
	}
	_, _, err := x.Query(fmt.Sprint(text, id))
	var refused *wire.Error
	switch {
	case errors.As(err, &refused):
		_, err = x.Write(wire.AppendError(nil, 1, *refused))
	case err == nil:
		status := x.Status()
		_, err = x.Write(wire.AppendPacket(nil, 1, []byte{wire.MarkOK, 0, 0, byte(status), byte(status >> 8), 0, 0}))
	}
	return err
}

// resolveKillTarget translates the connection ID in a KILL statement to the current connection ID
// of the intended session. It returns false if the target is ambiguous. The parameter known lists
// the sessions that received the ID at login. The parameter local lists all sessions of this
// server.
//
// Only the client itself knows the ID that it received at login; other callers take IDs from the
// server's process list. If the caller has the same user and host as a client in the known list,
// the KILL therefore refers to that client's session.
//
// If caller.Connection is set, the caller's own session is never the target. This matters because
// drivers send KILL from a new session, which may have been assigned the target's original ID.
func resolveKillTarget(caller Client, id uint32, known, local []Client) (current uint32, ok bool) {
	same := func(c Client) bool { return c.User == caller.User && c.Addr.Addr() == caller.Addr.Addr() }
	taken, takenBySame := false, false
	for _, c := range local {
		if c.Connection == id {
			taken, takenBySame = true, same(c) && id != caller.Connection
		}
	}
	var candidates []Client
	for _, c := range known {
		if same(c) {
			candidates = append(candidates, c)
		}
	}
	switch {
	case taken && len(candidates) == 0:
		return id, true
	case taken && takenBySame:
		return id, false
	case len(candidates) == 0:
		candidates = known
	}
	if len(candidates) == 0 {
		return id, true // no session has this ID; let the server report the error
	}
	if len(candidates) > 1 {
		return id, false
	}
	for _, c := range local {
		if c.Addr == candidates[0].Addr && c.Via == candidates[0].Via && c.Port == candidates[0].Port {
			return c.Connection, true
		}
	}
	return id, false // the session is still migrating to this server
}
