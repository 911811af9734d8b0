package proxy

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// A server applies FAILED_LOGIN_ATTEMPTS only to its own logins. The server's node therefore reports their
// results to the cluster, and the client's node refuses blocked accounts. The logins of migrations and links
// bypass that check, so open sessions continue, as they do on one server.

// Lockouts holds the failed logins and the blocked accounts of the cluster. Only Tracks, Untracked and Blocks never wait.
type Lockouts interface {
	// Blocks returns the blocks that may apply to a user name.
	Blocks(user string) []credential.Block
	// CatchUp waits briefly until Blocks reflects all acknowledged account statements.
	CatchUp()
	// Applied returns a log position through which the local server has applied the statements that unlock
	// accounts. It calls its argument before it waits.
	Applied(beforeWait func()) uint64
	// Tracks reports whether an account of the user name may have failed logins, at this node or at another one.
	Tracks(user string) bool
	// Untracked records that no account of the user name has FAILED_LOGIN_ATTEMPTS.
	Untracked(user string)
	// Succeeded resets an account's failed logins.
	Succeeded(credential.Name)
	// Failed counts a failed login, and returns the account's block if there now is one.
	Failed(FailedLogin) (credential.Block, bool)
}

// LoginAttempt describes the moment before the local server has received a login.
type LoginAttempt struct {
	Began   time.Time
	Applied uint64 // see Lockouts.Applied
}

// FailedLogin is a login that the local server has refused because of its password, or of a block.
type FailedLogin struct {
	LoginAttempt
	Account credential.Account
	Refusal *wire.Error
}

// checkLoginBlock examines the login before the server gets it. It sends a refusal with the sequence number
// seq. After an error, the session must end.
func (s *session) checkLoginBlock(seq byte) error {
	s.mu.Lock()
	login := s.handshake.Login
	s.mu.Unlock()
	if refusal := s.beginAttempt(&login); refusal != nil {
		return errors.Join(refusal, s.write(wire.AppendError(nil, seq, *refusal)))
	}
	return nil
}

// refuseBlockedUser ends the session if the packet is a COM_CHANGE_USER to a blocked account, as the server
// would. It reports whether it has done so.
func (s *session) refuseBlockedUser(packet []byte) bool {
	if len(packet) == wire.HeaderSize || packet[wire.HeaderSize] != wire.ComChangeUser {
		return false
	}
	refusal := s.beginAttempt(new(wire.ParseChangeUser(packet[wire.HeaderSize:], 0)))
	if refusal != nil {
		s.finish(ending{kind: endRefused, always: true, failure: *refusal})
	}
	return refusal != nil
}

// beginAttempt prepares for countAttempt, and returns the refusal if the login's account is blocked.
func (s *session) beginAttempt(login *wire.Login) *wire.Error {
	lockouts := s.port.proxy.opt.Lockouts
	if lockouts == nil || login.TLS {
		return nil
	}
	s.mu.Lock()
	target, forwarded := s.target, s.isForwarded()
	s.mu.Unlock()
	if target.Kind == RouteLocal {
		s.loginAttempt.Store(&LoginAttempt{Began: time.Now(), Applied: lockouts.Applied(func() { socket.HandOff(s.socket) })})
	}
	user := credential.UserOf(login)
	if forwarded || len(lockouts.Blocks(user)) == 0 {
		return nil
	}
	socket.HandOff(s.socket)
	lockouts.CatchUp()
	blocks, accounts := lockouts.Blocks(user), s.port.accountsAt(target, user).accounts
	if accounts == nil { // they cannot be read, so no other account is known to take precedence
		for _, b := range blocks {
			accounts = append(accounts, credential.Account{Host: b.Account.Host, Anonymous: b.Account.User == ""})
		}
	}
	selected, host := s.selectAccounts(accounts)
	for _, b := range blocks {
		if slices.ContainsFunc(selected, func(a credential.Account) bool {
			return a.Host == b.Account.Host && a.Anonymous == (b.Account.User == "")
		}) {
			return new(b.Refusal(host, time.Now()))
		}
	}
	return nil
}

// countAttempt reports the result of a login before the client gets it, so that it counts for the client's next
// login at any node. The refusal is nil for an accepted login. It returns the bytes for the client.
func (s *session) countAttempt(refusal *wire.Error, response []byte) []byte {
	p, attempt := s.port.proxy, s.loginAttempt.Swap(nil)
	if attempt == nil || s.target.Kind != RouteLocal || s.role == roleLink {
		return response
	}
	s.mu.Lock()
	user := credential.UserOf(&s.handshake.Login)
	s.mu.Unlock()
	denied := refusal != nil && (refusal.Code == wire.CodeAccessDenied || refusal.Code == wire.CodeAccountBlocked)
	if !denied && !p.opt.Lockouts.Tracks(user) {
		return response
	}
	s.serverReader.leave()
	// Unlike the query, a login distinguishes trailing spaces.
	other := func(a credential.Account) bool { return a.User != user && !a.Anonymous }
	accounts := slices.DeleteFunc(slices.Clone(s.port.accountsAt(Local(), user).accounts), other)
	if refusal == nil && len(accounts) > 0 && !slices.ContainsFunc(accounts, func(a credential.Account) bool { return a.Tracking.Active() }) {
		p.opt.Lockouts.Untracked(user)
	}
	selected, host := s.selectAccounts(accounts)
	for _, a := range selected {
		switch {
		case !a.Tracking.Active():
		case refusal == nil, refusal.Code != wire.CodeAccountBlocked && s.sentPasswordOf(a):
			p.opt.Lockouts.Succeeded(a.Name())
		case denied:
			if b, blocked := p.opt.Lockouts.Failed(FailedLogin{*attempt, a, refusal}); blocked {
				response = replaceError(response, *refusal, b.Refusal(host, time.Now()))
			}
		}
	}
	return response
}

// sentPasswordOf reports whether a refused login is known to have had the account's password. The server then
// has another reason, such as REQUIRE SSL, and resets the count.
func (s *session) sentPasswordOf(a credential.Account) bool {
	s.mu.Lock()
	nonce, scramble, native := s.handshake.NativeScramble()
	password, known := s.handshake.Password(s.port.proxy.opt.Passwords)
	if sent := s.handshake.UnconfirmedPassword(); sent != nil {
		password, known = string(sent), true
	}
	s.mu.Unlock()
	if native {
		_, ok := a.NativeDigest(nonce, scramble)
		return ok
	}
	return known && a.HasPassword(password)
}

// replaceError replaces the ERR packet at the end of a response.
func replaceError(response []byte, old, replacement wire.Error) []byte {
	packet := wire.AppendError(nil, 1, old)
	at := len(response) - len(packet)
	if at < 0 || !bytes.HasSuffix(response, packet[wire.HeaderSize:]) {
		return response
	}
	return wire.AppendError(response[:at:at], response[at+3], replacement)
}
