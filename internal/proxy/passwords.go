package proxy

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// A migration is a new login. This file makes sure that the client's node has the password; see authcache.Cache.

// passwordSharing is the time that the proxy allows, after a login, for the password to reach this node's cache.
const passwordSharing = 3 * time.Second

// password returns the password with which the proxy logs in to the next server on behalf of the
// client. The caller holds mu.
func (m *migration) password() (string, error) {
	h, cache := &m.s.handshake, m.s.port.proxy.opt.Passwords
	password, ok := h.Password(cache)
	var detail string
	switch {
	case h.Phase == protocol.PhaseOpaque:
		detail = "the proxy cannot read its login or its commands"
	case ok:
		return password, nil
	case !takesPassword(h.Plugin()):
		detail = "its account uses none of caching_sha2_password, sha256_password and mysql_native_password"
	case cache == nil:
		detail = "proxy.keep_passwords is false"
	case h.Phase != protocol.PhaseCommand:
		detail = "the master had not accepted its login yet"
	case h.FullAuthentication():
		detail = "its node could not read its password; let the client use TLS, or request the server's public key instead of reading it from a file"
	default:
		detail = "its password is not cached; log in to the account once with TLS"
	}
	return "", &state.Obstacle{Reason: state.Authentication, Detail: detail}
}

// takesPassword reports whether the proxy can log in with a password to an account that uses the plugin.
func takesPassword(plugin string) bool {
	return plugin == wire.CachingSHA2 || plugin == wire.SHA256Password
}

// generatedKey is used instead of the key of the local server on a node that has none, such as a witness.
var generatedKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// ownKey implements protocol.Config.OwnKey.
func (p *Proxy) ownKey() (*rsa.PrivateKey, error) {
	if p.opt.Key != nil {
		if key, err := p.opt.Key(); err == nil {
			return key, nil
		}
	}
	return generatedKey()
}

// loginObstacle returns why a session of the read-write port could not log in to another master, or "". The caller
// holds mu.
func (s *session) loginObstacle() string {
	if !s.port.rw || s.role == roleLink || s.handshake.Phase < protocol.PhaseCommand {
		return ""
	}
	if _, err := s.migration.password(); err != nil {
		return err.Error()
	}
	return ""
}

// fetchPassword asks the other members for the password of an accepted session, if this node lacks it. The caller
// holds mu.
func (s *session) fetchPassword() {
	if s.handshake.Plugin() == wire.CachingSHA2 && s.loginObstacle() != "" {
		s.port.proxy.opt.Passwords.Miss(s.handshake.Login.User)
	}
}

// keepUnconfirmedPassword caches the password of a refused or abandoned login, if it is valid. The server has then
// cached it too, and does not ask the account's later logins for it.
func (s *session) keepUnconfirmedPassword() {
	p := s.port.proxy
	s.mu.Lock()
	user, password := s.handshake.Login.User, s.handshake.UnconfirmedPassword()
	s.mu.Unlock()
	if len(password) == 0 || p.opt.Passwords == nil {
		return
	}
	for _, a := range p.accountsOf(user).accounts {
		if a.HasPassword(string(password)) {
			p.opt.Passwords.Learn(user, password)
		}
	}
}

// PrepareForPasswordRemoval lets each session keep its own record of the cache. ALTER USER with an unchanged password
// removes that record too, and the session must still migrate afterward.
func (p *Proxy) PrepareForPasswordRemoval() {
	p.credentials.verifier.Forget()
	for _, s := range slices.Concat(p.rw.all(), p.ro.all()) {
		s.mu.Lock()
		s.handshake.KeepPassword(p.opt.Passwords)
		s.mu.Unlock()
	}
}

// passwordDelay returns how much of passwordSharing is left. The caller holds mu.
func (m *migration) passwordDelay() time.Duration {
	if m.s.port.proxy.opt.Passwords == nil {
		return 0
	}
	return passwordSharing - time.Since(cmp.Or(m.s.loginState.last, m.s.accepted))
}

// awaitPassword waits until this node's cache has the session's password, or until passwordSharing has passed.
func (m *migration) awaitPassword() {
	s, cache := m.s, m.s.port.proxy.opt.Passwords
	for cache != nil {
		changed := cache.Changed()
		s.mu.Lock()
		_, err := m.password()
		delay := m.passwordDelay()
		s.mu.Unlock()
		if err == nil || delay <= 0 || !await(changed, s.done, delay) {
			return
		}
	}
}
