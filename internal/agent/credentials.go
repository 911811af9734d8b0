package agent

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/cluster/clients/accountcache"
	"github.com/phxsql/phxsql/internal/cluster/clients/lockout"
	"github.com/phxsql/phxsql/internal/cluster/clients/passwords"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/paxos"
)

// callCredentials is the peer call that asks the leader for the MySQL accounts that match a user name.
var callCredentials = peers.Declare[string, []credential.Account]("client_credentials")

// serveCredentials lets the proxy look up the accounts of a user name. It registers the handler of
// callCredentials, and returns the function for proxy.Options.Credentials. The accounts are read on
// the leader, because the local server may not have applied the latest password change.
func (d *frontend) serveCredentials() func(context.Context, string) ([]credential.Account, error) {
	callCredentials.Handle(d.peers, func(ctx context.Context, _ paxos.NodeID, user string) ([]credential.Account, error) {
		return d.credentials.Get(ctx, user)
	})
	return func(ctx context.Context, user string) (accounts []credential.Account, err error) {
		err = callCredentials.CallLeader(ctx, d.peers, user, &accounts)
		return accounts, err
	}
}

// cacheAccounts creates the caches of what the proxy reads from this node's server before a login.
// No login waits for the accounts of a stalled server.
func (d *frontend) cacheAccounts(log accountcache.Log, stalled func() bool) {
	d.credentials = accountcache.New(log, func(ctx context.Context, user string) ([]credential.Account, error) {
		if stalled() {
			return nil, errors.New("read the accounts: mysqld does not respond")
		}
		return account.Credentials(ctx, d.db.DB(), user)
	})
	d.wantsTLS = accountcache.New(log, d.db.Accounts.WantsTLS)
}

func openPasswords(a *Agent) *passwords.Shared {
	return passwords.Open(passwords.Options{
		Config: &a.cfg, Peers: a.peers, Logger: a.component("proxy"),
		BeforeRemoval: func() { a.proxy.PrepareForPasswordRemoval() },
		Hashes: func(ctx context.Context, users []string) (authcache.Hashes, error) {
			if a.witness() {
				return nil, peers.NotMaster()
			}
			if err := a.catchUp(ctx); err != nil {
				return nil, err
			}
			return account.PasswordHashes(ctx, a.db.DB(), users...)
		},
	})
}

func newLockouts(a *Agent) *lockout.Tracker {
	return lockout.New(lockout.Options{
		Peers: a.peers, Journal: a.journal.Journal, Server: a.db.Server, Change: a.settings.Change, CatchUp: a.awaitAcknowledged, Logger: a.component("proxy"),
	})
}

// accountLog implements accountcache.Log.
type accountLog struct{ a *Agent }

func (l accountLog) LastStatement(ctx context.Context) (uint64, error) {
	a := l.a
	if !a.serves() {
		return 0, peers.NotMaster()
	}
	if chosen := a.group.Chosen(); a.journal.Through() < chosen {
		if err := a.journal.WaitThrough(ctx, chosen); err != nil {
			return 0, err
		}
	}
	return uint64(a.journal.LastStatement()), nil
}

func (l accountLog) AwaitApplied(ctx context.Context) error {
	return l.a.db.AwaitSet(ctx, l.a.journal.Executed())
}
