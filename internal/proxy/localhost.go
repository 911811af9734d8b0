package proxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// The server runs with skip_name_resolve, so an account at localhost matches only connections to its
// Unix socket, and an account with an IP address matches only the others. The server fixes a
// connection's host before it sends the greeting, but the user name arrives later. A session
// therefore begins with the client's IP address, and connects again if its user needs the socket.
//
// Only the node that has accepted the client decides this, from the peer address of its own socket.
// It passes the decision to other members in the authenticated hop header.

// unknownPlugin names an authentication plugin that no server has. A server responds to it with an
// authentication switch request, which gives the client the nonce of the new connection.
const unknownPlugin = "phxsql_new_nonce"

// chooseHost examines a packet of the connection phase. If it is the login of a loopback client to
// an account at localhost, chooseHost replaces the session's server connection. It returns the
// packet for the server. After an error, the session must end.
//
// No other goroutine reads from the server connection while chooseHost runs; see session.greet.
func (s *session) chooseHost(packet []byte) ([]byte, error) {
	s.mu.Lock()
	eligible := s.handshake.Phase == protocol.PhaseLogin && !s.hostChosen && s.isLoopbackClient()
	target := s.target
	s.mu.Unlock()
	if !eligible || !s.port.proxy.clientAddresses.Load() || (target.Kind == RouteLocal && s.port.proxy.addressesFail()) {
		return packet, nil
	}
	login, ok := wire.ParseLogin(packet[wire.HeaderSize:])
	if !ok || login.TLS || login.Capabilities&wire.CapPluginAuth == 0 {
		return packet, nil
	}
	s.hostChosen = true
	socket.HandOff(s.socket)
	accounts, err := s.awaitAccounts(target, login.User)
	if err != nil {
		refused := refusal(s.port.name, "cannot read the user's accounts: "+err.Error(), 0)
		return nil, errors.Join(&refused, s.write(wire.AppendError(nil, packet[3]+1, refused)))
	}
	if !credential.SelectsLocalhost(accounts, s.from().Addr().String()) {
		return packet, nil
	}
	if err := s.reconnectAsLocalhost(packet[3] + 1); err != nil {
		return nil, err
	}
	login.Plugin = unknownPlugin
	login.AuthResponse = nil
	return wire.AppendPacket(nil, packet[3], login.Append(nil)), nil
}

// isLoopbackClient reports whether the client runs on this node's machine. The clients of a load
// balancer or of another member never count, whatever address their header has. The caller holds mu.
func (s *session) isLoopbackClient() bool {
	return !s.inbound.trusted && !s.isForwarded() && s.address(s.socket).Addr().IsLoopback()
}

// awaitAccounts is like port.accountsAt, but tries again after a failure. The read-write port waits
// for a master as a new connection does. The read-only port asks the other of the two servers.
func (s *session) awaitAccounts(r Route, user string) ([]credential.Account, error) {
	pt, p := s.port, s.port.proxy
	began := time.Now()
	list := pt.accountsAt(r, user)
	switch {
	case list.err == nil, errors.Is(list.err, errors.ErrUnsupported):
		return list.accounts, nil
	case pt.rw:
		backoff := retry.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
		for list.err != nil && time.Since(began) < p.limits.Load().hold && await(nil, s.done, backoff.Next()) {
			list = pt.accountsAt(pt.routeFor(false).route, user)
		}
	case pt.readsLocalAccounts(r) && p.opt.Credentials != nil:
		list = p.accountsOf(user)
	case p.opt.LocalCredentials != nil:
		list = p.localAccounts(user)
	}
	return list.accounts, list.err
}

// accountsAt returns the accounts that a user name can log in to at the target of route r.
func (pt *port) accountsAt(r Route, user string) accountList {
	if pt.readsLocalAccounts(r) {
		return pt.proxy.localAccounts(user)
	}
	return pt.proxy.accountsOf(user)
}

// readsLocalAccounts reports whether accountsAt asks the local server instead of the master. The
// read-only port prefers that while the server is available, because that port must work without a
// master.
func (pt *port) readsLocalAccounts(r Route) bool {
	return pt.proxy.opt.LocalCredentials != nil && (r.Kind == RouteLocal || (!pt.rw && pt.proxy.hasLocalReads()))
}

func (p *Proxy) localAccounts(user string) accountList {
	return p.credentials.localQueries.Get(user, func() (l accountList) {
		ctx, cancel := context.WithTimeout(context.Background(), credentialsTimeout)
		defer cancel()
		l.accounts, l.err = p.opt.LocalCredentials(ctx, user)
		return l
	})
}

// reconnectAsLocalhost replaces the server connection with one that the server sees as coming from
// localhost. The client keeps the connection ID of the first greeting, as it does in a migration. If
// the server refuses the connection, the client gets its error with the given sequence number.
func (s *session) reconnectAsLocalhost(seq byte) error {
	s.mu.Lock()
	if s.ending != nil || s.server == nil {
		s.mu.Unlock()
		return errDetached
	}
	_ = s.server.Close()
	s.server = nil
	s.opened = make(chan struct{})
	s.localhost = true
	s.mu.Unlock()
	first, ok := s.connect()
	if !ok {
		return errDetached
	}
	s.mu.Lock()
	reader := s.serverReader
	s.mu.Unlock()
	defer reader.release()
	if len(first) <= wire.HeaderSize || len(first) != wire.HeaderSize+wire.PayloadLen(first) {
		return fmt.Errorf("read the second greeting: %w", protocol.ErrProtocol)
	}
	payload := bytes.Clone(first[wire.HeaderSize:])
	greeting, ok := wire.ParseGreeting(payload)
	if !ok {
		_ = s.write(wire.AppendPacket(nil, seq, payload)) // the session ends in any case
		return fmt.Errorf("connect as localhost: %w", errEnded)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handshake.Greeting = greeting
	return nil
}

// refuseReservedUser ends a session at localhost if the packet is a COM_CHANGE_USER to an account
// that is closed to clients. It reports whether it has done so.
func (s *session) refuseReservedUser(packet []byte) bool {
	if !s.localhost || len(packet) == wire.HeaderSize || packet[wire.HeaderSize] != wire.ComChangeUser {
		return false
	}
	user := wire.ParseChangeUser(packet[wire.HeaderSize:], 0).User
	if !rewrite.ClosedAtLocalhost(strings.Trim(user, "' ")) { // the server removes quotes around the name
		return false
	}
	const code, state = 1045, "28000" // ER_ACCESS_DENIED_ERROR
	s.finish(ending{kind: endRefused, always: true, failure: failure(code, state, "Access denied; clients cannot use this reserved account")})
	return true
}
