package proxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/platform/coalesce"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// credentialsTimeout limits the lookup of a user's accounts on the master; see Options.Credentials.
// Concurrent account statements can block it for seconds.
const credentialsTimeout = 5 * time.Second

// credentials checks that a client's password is still valid, before the proxy logs in with it on
// the client's behalf. The server cannot distinguish the proxy's logins from the client's. Without
// the check, each session that migrates after a password change would count as a failed login, and
// FAILED_LOGIN_ATTEMPTS would lock the account.
type credentials struct {
	queries      coalesce.Queries[string, accountList]
	localQueries coalesce.Queries[string, accountList] // see port.accountsAt
	verifier     credential.Verifier
}

type accountList struct {
	accounts []credential.Account
	err      error
}

var errCredentialsChanged = &state.Obstacle{Reason: state.Authentication, Detail: "its account has been dropped, or has another password now"}

// checkCredentials returns an Obstacle if the master would no longer accept the password with which
// the client logged in. It is called before each login that the proxy performs on behalf of the
// client.
//
// The proxy does not know the password of a mysql_native_password session. For such a session,
// checkCredentials also returns a password digest, which the proxy uses to log in.
func (m *migration) checkCredentials(r Route, password string) (digest []byte, err error) {
	s := m.s
	p := s.port.proxy
	s.mu.Lock()
	user := s.handshake.Login.User
	nonce, scramble, native := s.handshake.NativeScramble()
	s.mu.Unlock()
	list := p.accountsOf(user)
	switch unsupported := errors.Is(list.err, errors.ErrUnsupported); {
	case unsupported && native:
		return nil, &state.Obstacle{Reason: state.Authentication, Detail: "the accounts are unknown, which a mysql_native_password session needs"}
	case unsupported:
		return nil, nil
	case list.err != nil:
		return nil, fmt.Errorf("check the credentials: %w", list.err)
	}
	remote := s.remoteAddress()
	if remote != "" && r.Kind == RouteLocal && !selectsAsLocalhost(list.accounts, remote) {
		return nil, &state.Obstacle{Reason: state.Authentication, Detail: errAccountHost.Error()}
	}
	accounts, _ := s.selectAccounts(list.accounts)
	if len(accounts) == 0 {
		accounts = credential.Select(list.accounts, "localhost")
	}
	rejects := func(a credential.Account) bool {
		if !native {
			return !takesPassword(a.Plugin) || !p.credentials.verifier.MayAttempt(a, password)
		}
		var ok bool
		digest, ok = a.NativeDigest(nonce, scramble)
		return !ok
	}
	if len(accounts) == 0 || slices.ContainsFunc(accounts, rejects) {
		return nil, errCredentialsChanged
	}
	return digest, nil
}

// selectAccounts returns the account that a server uses for the session's client, and the host that it sees; see
// credential.Select.
func (s *session) selectAccounts(accounts []credential.Account) (selected []credential.Account, host string) {
	p := s.port.proxy
	s.mu.Lock()
	client, localhost := s.address(s.socket).Addr(), s.isLocalhost()
	s.mu.Unlock()
	byAddress := p.clientAddresses.Load() && !p.addressesFail() && client.IsValid() && !localhost
	host = "localhost"
	if byAddress || s.remoteAddress() != "" {
		host = client.Unmap().WithZone("").String()
	}
	return credential.Select(accounts, host), host
}

// accountsOf returns the master's accounts that a user name can log in to. Concurrent callers with
// the same user name share one call of Options.Credentials.
func (p *Proxy) accountsOf(user string) accountList {
	if p.opt.Credentials == nil {
		return accountList{err: errors.ErrUnsupported}
	}
	return p.credentials.queries.Get(user, func() (l accountList) {
		ctx, cancel := context.WithTimeout(context.Background(), credentialsTimeout)
		defer cancel()
		l.accounts, l.err = p.opt.Credentials(ctx, user)
		return l
	})
}

// verifyPasswordsEarly fills the verifier's cache before a switchover, in whose pause each user's
// first migration would otherwise compute a slow hash.
func (p *Proxy) verifyPasswordsEarly() {
	passwords := map[string]string{}
	for _, s := range p.rw.all() {
		s.mu.Lock()
		if s.migration.applies() && s.loginObstacle() == "" {
			passwords[s.handshake.Login.User], _ = s.migration.password() // there is no obstacle
		}
		s.mu.Unlock()
	}
	for user, password := range passwords {
		for _, a := range p.accountsOf(user).accounts {
			p.credentials.verifier.MayAttempt(a, password)
		}
	}
}
