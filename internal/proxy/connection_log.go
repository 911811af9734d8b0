package proxy

import (
	"errors"
	"net/netip"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// ConnectionEvent describes a client's login, failed login or disconnection. The event is reported
// only by the member that the client is connected to.
type ConnectionEvent struct {
	Kind   ConnectionEventKind
	At     time.Time
	Client netip.AddrPort
	Port   string // the client port: "rw" or "ro"
	Split  bool   // the port is the splitting port, which counts as "rw"
	TLS    bool
	// User, Schema and Plugin come from the login packet; they are empty if none was received.
	User, Schema, Plugin string
	// Server is the address of the member whose mysqld runs the session. The address is empty for
	// this node's own mysqld. Connection is the session's connection ID on that mysqld, or 0 if no
	// ID is assigned yet.
	Server     string
	Connection uint32
	// Lasted is how long the client has been connected.
	Lasted time.Duration
	// Code and Reason describe the error that was sent to the client, if its login was refused or
	// the proxy ended its session.
	Code   uint16
	Reason string
}

// ConnectionEventKind is the type of a ConnectionEvent.
type ConnectionEventKind uint8

// The kinds of connection events.
const (
	LoggedIn ConnectionEventKind = iota // a successful login, including COM_CHANGE_USER
	LoginRefused
	SessionEnded
)

// loginState tracks whether a session has had a successful login, and whether it has had a refused
// login. It is guarded by session.mu.
type loginState struct {
	last    time.Time // of the last successful login
	refused bool
	// early is the refusal of a peer that had sent nothing yet; see session.reportEarlyRefusal.
	early *ConnectionEvent
}

func (l *loginState) loggedIn() bool { return !l.last.IsZero() }

// reportEvent counts a connection event and passes it to Options.OnConnection. The caller holds mu.
func reportEvent(s *session, k ConnectionEventKind, f wire.Error) {
	if s.isForwarded() {
		return // the member that forwards the session reports the event
	}
	switch k {
	case LoggedIn:
		s.port.stats.logins.Add(1)
	case LoginRefused:
		s.port.stats.denied.Add(1)
	case SessionEnded:
	}
	listen := s.port.proxy.opt.OnConnection
	if listen == nil {
		return
	}
	login, now := &s.handshake.Login, time.Now()
	e := ConnectionEvent{
		Kind: k, At: now, Client: s.address(s.socket), Port: s.port.name, Split: s.split.enabled, TLS: s.handshake.Secure,
		User: login.User, Schema: login.Database, Plugin: login.Plugin,
		Server: s.target.Addr, Connection: s.handshake.Greeting.Connection, Lasted: now.Sub(s.accepted), Code: f.Code, Reason: f.Message,
	}
	select {
	case <-s.inbound.identified:
	default:
		if k == LoginRefused && s.port.proxy.opt.Member != nil {
			s.loginState.early = new(e)
			return
		}
	}
	listen(e)
}

// reportEarlyRefusal is called when an ended session has sent its last packet. On a busy machine, a member's probe or
// hop header can arrive after the connection has been refused. That is no client's refusal. A client closes the
// connection when it has read the error, whereas a member sends its header, or resets the connection.
func (s *session) reportEarlyRefusal() {
	e, opt := s.loginState.early, &s.port.proxy.opt
	if e == nil || s.forwarded() {
		return
	}
	if opt.Member(header.Unmapped(e.Client).Addr()) {
		_ = s.client.SetReadDeadline(time.Now().Add(opt.DialLimit))
		first := make([]byte, header.ProbeSize)
		n, err := s.client.Read(first)
		if (n > 0 && header.StartsV2(first[:n])) || errors.Is(err, syscall.ECONNRESET) || errors.Is(s.writeErr, syscall.ECONNRESET) {
			return
		}
	}
	opt.OnConnection(*e)
}

// reportEnd reports the end of a session as a connection event. A session that never tried to log
// in, such as a health check, causes no event, unless the proxy refused the connection.
func reportEnd(s *session, why ending) {
	if s.hasOwnClient() {
		s.port.proxy.lastClient.Store(time.Now().Unix())
	}
	v := &s.loginState
	switch {
	case v.loggedIn() || (s.handshake.Phase == protocol.PhaseOpaque && !v.refused):
		reportEvent(s, SessionEnded, why.failure)
	case v.refused || why.kind != endRefused:
	case why.failure.Message != "":
		reportRefusal(s, causeOfEnding(s, why), why.failure)
	case why.cause != nil:
		response := &wire.Error{Message: why.cause.Error()}
		errors.As(why.cause, &response)
		reportRefusal(s, causeOfEnding(s, why), *response)
	}
}

// reportRefusal counts and reports a refused login. The caller holds mu.
func reportRefusal(s *session, c Cause, f wire.Error) {
	s.loginState.refused = true
	if !s.isForwarded() {
		s.port.stats.loginFailed(c)
	}
	reportEvent(s, LoginRefused, f)
}
