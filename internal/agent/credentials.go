package agent

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/paxos"
)

// callCredentials is the peer call that asks the leader for the MySQL accounts that match a user
// name. It takes a string and returns []credential.Account.
const callCredentials = "client_credentials"

// serveCredentials lets the proxy look up the accounts of a user name. It registers the handler of
// callCredentials, and returns the function for proxy.Options.Credentials. The accounts are read on
// the leader, because the local server may not have applied the latest password change.
func (d *frontend) serveCredentials() func(context.Context, string) ([]credential.Account, error) {
	peers.Handle(d.peers, callCredentials, func(ctx context.Context, _ paxos.NodeID, user string) ([]credential.Account, error) {
		return d.localCredentials(ctx, user)
	})
	return func(ctx context.Context, user string) (accounts []credential.Account, err error) {
		err = d.peers.CallLeader(ctx, callCredentials, user, &accounts)
		if transport.IsUnknownMethod(err) { // the leader runs an earlier release
			return nil, errors.ErrUnsupported
		}
		return accounts, err
	}
}

// localCredentials reads the accounts of a user name from this node's server.
func (d *frontend) localCredentials(ctx context.Context, user string) ([]credential.Account, error) {
	return account.Credentials(ctx, d.db.DB(), user)
}
