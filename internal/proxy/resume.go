package proxy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/outcome"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// review checks whether a session that has left its server may still be able to continue on another
// server. If not, review ends the session and returns false.
func (m *migration) review() (continues bool) {
	m.awaitPassword()
	m.s.dispatcher.whileAcquired(func() { continues = m.reviewState() })
	return continues
}

func (m *migration) reviewState() bool {
	s := m.s
	s.mu.Lock()
	if s.handshake.Resumable() { // COM_CHANGE_USER has given up the session's state
		s.dispatcher.loggedIn()
		m.claim.leaveQueue()
		m.claim = claim{}
	}
	s.confineLocked(m.divideBatch)
	_, err := m.password()
	closedByServer, version := m.closedByServer && s.interruption() != nil, m.version
	s.mu.Unlock()
	late := m.dropLateClaim()
	switch err = cmp.Or(m.checkState(), err, late); {
	case err != nil:
	case m.timeLeft() <= 0:
		err = errors.New("no master has accepted it in time")
	default:
		return true
	}
	if w := s.port.routeFor(false); closedByServer && w.version == version &&
		await(w.changed, s.done, masterLossTimeout) && s.port.currentVersion() == version {
		s.finish(ending{kind: endClosed})
		return false
	}
	m.abandon(cmp.Or(s.confine(m.resolve), err))
	return false
}

// checkEpoch decides whether a session may reconnect to the same master that has closed its
// connection. Normally the master has done so deliberately (KILL, wait_timeout), and the session
// must end. However, the master may instead have failed and then been elected again. In that case,
// the replicated log shows a new epoch, and checkEpoch allows the session to reconnect.
func (m *migration) checkEpoch(w resolvedRoute) {
	s := m.s
	s.mu.Lock()
	same, epoch := m.closedByServer && m.version == w.version, m.epoch
	if same {
		m.expedite() // the next deferred session need not wait for this one
	}
	s.mu.Unlock()
	if !same || epoch == 0 || s.port.proxy.opt.Outcomes == nil {
		return
	}
	ctx, cancel := s.context(epochTimeout)
	defer cancel()
	if _, err := s.port.proxy.opt.Outcomes.Find(ctx, outcome.Lost{Epoch: epoch, After: math.MaxUint64}, nil); err == nil {
		s.mu.Lock()
		m.closedByServer = false
		s.mu.Unlock()
	}
}

// resume continues a detached session on a new server, which has sent the given greeting.
func (m *migration) resume(greeting []byte) sequel {
	s, d := m.s, &m.s.dispatcher
	greeting = bytes.Clone(greeting)
	s.serverReader.release()
	m.noteLogin()
	var err error
	d.whileAcquired(func() { err = m.prepareLogin() })
	if err == nil {
		err = m.logIn(greeting)
	}
	if loginRefused(err) {
		err = &state.Obstacle{Reason: state.Authentication, Detail: "the new master has refused the login: " + err.Error()}
	}
	if _, final := errors.AsType[*state.Obstacle](err); final {
		m.abandon(err)
		return endSession
	}
	if err == nil {
		return relayServer
	}
	s.port.proxy.log.Debug("login for a migration failed", "port", s.port.name, "client", s.addr(), "err", err)
	s.mu.Lock()
	if s.server != nil {
		m.detach()
	}
	s.mu.Unlock()
	return connectAgainIf(await(nil, s.done, maxRetryDelay))
}

// prepareLogin resolves the interrupted command, and returns an Obstacle if the session cannot be recreated.
func (m *migration) prepareLogin() error {
	s := m.s
	if err := cmp.Or(s.confine(m.resolve), m.checkState()); err != nil {
		return err
	}
	ctx, cancel := s.context(m.lookupTime())
	defer cancel()
	return s.confine(func() error { return s.dispatcher.state.CheckPrograms(ctx, s.port.proxy.opt.Programs) })
}

// loginRefused reports whether err is a final refusal of the login, so that a retry would fail too.
// SQLSTATE 08S01 is not final: it means a connection failure, such as a timeout on a busy master.
func loginRefused(err error) bool {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.State != stateLost
	}
	return errors.Is(err, client.ErrProtocol)
}

// logIn logs in at the new server on behalf of the client, and starts to restore the session.
func (m *migration) logIn(greeting []byte) error {
	s, h := m.s, &m.s.handshake
	s.mu.Lock()
	password, err := m.password()
	server, login := s.server, h.Relogin()
	if err != nil || server == nil || s.ending != nil {
		s.mu.Unlock()
		return cmp.Or(err, errDetached)
	}
	_ = server.SetDeadline(time.Now().Add(s.port.proxy.opt.LoginLimit))
	s.mu.Unlock()
	s.freeUserPlace(login.User)
	g, secured, ok, err := s.logInAt(s.target, server, greeting, login, password)
	if err != nil {
		return err
	}
	s.repayPlace()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dispatcher.awaitRelease()
	if s.server != server || s.ending != nil {
		return errDetached
	}
	s.server = secured
	s.serverReader = newConnReader(secured)
	s.conversation = protocol.NewConversation(h.Caps, 0, s.viaMember)
	s.dispatcher.resetVariables()
	step := h.Moved(g, secured != server, ok)
	s.authenticated(step)
	if step.LoggedIn {
		s.fetchPassword()
		s.endCommand(proxyResponded) // a COM_CHANGE_USER, if there is one
	}
	m.enter(restoring)
	s.dispatcher.acquire()
	go m.restoreAndRetry(step)
	return nil
}

// logInAt logs in on behalf of the client at the server of route r, which has sent the given greeting.
// It returns the connection to use from then on, and the server's OK packet.
func (s *session) logInAt(r Route, server net.Conn, greeting []byte, login wire.Login, password string) (wire.Greeting, net.Conn, []byte, error) {
	h := &s.handshake
	digest, err := s.migration.checkCredentials(r, password)
	if err != nil {
		return wire.Greeting{}, nil, nil, err
	}
	// Reads must not be buffered. The caller reads from the socket directly after the login, and
	// would miss any bytes left in a buffer.
	below := &readAhead{server, greeting}
	conn := client.New(below, client.Options{
		MaxPacket: protocol.MaxLoginPacket, Secure: r.Kind == RouteLocal && !h.OverTCP, NativeDigest: digest, SHA256Auth: true,
	})
	g, err := conn.ReadGreeting()
	if err != nil {
		return g, nil, nil, err
	}
	if missing := h.Caps &^ (g.Capabilities | wire.CapSSL); missing != 0 {
		return g, nil, nil, fmt.Errorf("capabilities %#x are missing: %w", missing, client.ErrProtocol)
	}
	login.AuthResponse = wire.Scramble(password, g.Nonce)
	if digest != nil {
		login.Plugin, login.AuthResponse = wire.NativePassword, wire.NativeScramble(digest, g.Nonce)
	}
	if h.Secure {
		server, err = s.secure(r, conn, server, &login)
	} else if s.port.proxy.needsEncryption(r) {
		server, err = s.port.proxy.encryptForRelogin(r.Addr, server)
		below.Conn = server
	}
	if err != nil {
		return g, nil, nil, err
	}
	ok, err := conn.Authenticate(&login, password, g.Nonce)
	return g, server, ok, err
}

// secure starts TLS with the server of route r, if a client with TLS needs it there. It returns the
// connection to use from then on.
func (s *session) secure(r Route, conn *client.Conn, server net.Conn, login *wire.Login) (net.Conn, error) {
	config, err := s.port.proxy.innerTLS(r, wire.AppendPacket(nil, 1, login.Append(nil)), s.certificate)
	if config == nil || err != nil {
		return server, err
	}
	err = conn.StartTLS(login, func() (net.Conn, error) { return tlsToServer(server, config) })
	return conn.NetConn(), err
}

// restoreAndRetry restores the session, and then dispatches any interrupted command. It has acquired the dispatcher, and
// runs concurrently with the goroutine that reads from the server.
func (m *migration) restoreAndRetry(login protocol.Step) {
	proc.ReserveStack()
	s, d := m.s, &m.s.dispatcher
	err := s.confine(func() error { return m.restore(login) })
	s.mu.Lock()
	retries := err == nil && d.connected() && d.current.State == lifecycle.Resolved
	if retries {
		d.current.step(lifecycle.Resume)
	}
	packet := d.packet
	s.mu.Unlock()
	if retries {
		err = s.confine(func() error { return d.attempt(afterWait) })
	}
	d.release(err)
	if retries && err != nil {
		d.submit(packet, afterWait)
	}
}

// restore recreates the session's state on the new server. If the client's login was
// interrupted, restore completes that login instead.
func (m *migration) restore(login protocol.Step) (err error) {
	s, d := m.s, &m.s.dispatcher
	if login.LoggedIn {
		err = cmp.Or(s.write(login.ToClient), d.state.RestoreOptions(d))
	} else {
		err = m.restoreAndClaim()
	}
	s.mu.Lock()
	if errors.Is(err, errClaimFailed) {
		err = errDetached
		if d.connected() {
			m.detach()
		}
	}
	if err != nil || !d.connected() {
		s.mu.Unlock()
		return err
	}
	_ = s.server.SetDeadline(time.Time{})
	position, _ := s.masterPosition()
	s.port.proxy.count(Outcome{Left: m.left, Reached: position, Migrated: true, KeptLocks: d.state.HasNamedLocks()})
	m.enter(attached)
	s.mu.Unlock()
	return nil
}
