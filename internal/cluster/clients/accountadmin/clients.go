package accountadmin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// callReset is the peer call that asks the master to reset the password of a client account.
var callReset = peers.Declare[api.ResetRequest, api.ResetResult]("accounts_reset")

// CallResetOfSource is the peer call that resets a client's password while the cluster is a replica
// of an external MySQL server. In that case, the node sends this call to the leader instead of
// sending callReset to the master. Package replicator handles the call.
var CallResetOfSource = peers.Declare[api.ResetRequest, api.ResetResult]("accounts_reset_of_source")

// Accounts lists the accounts of clients in this node's server.
func (a *Keeper) Accounts(ctx context.Context) (api.AccountList, error) {
	list := api.AccountList{Accounts: []api.Account{}}
	accounts, err := a.o.Clients.List(ctx)
	if err != nil {
		return list, api.Unavailable("no_server", "this node's server does not respond",
			"query another node with --addr, or see 'phxsql status'").Because(err)
	}
	for _, c := range accounts {
		list.Accounts = append(list.Accounts, api.Account(c))
	}
	return list, nil
}

// ResetAccount resets the password of a client account on the master.
func (a *Keeper) ResetAccount(ctx context.Context, req api.ResetRequest) (api.ResetResult, error) {
	var res api.ResetResult
	if req.FromSource {
		err := CallResetOfSource.CallLeader(ctx, a.o.Peers, req, &res)
		return res, err
	}
	generated := req.Password == ""
	if generated {
		req.Password = rand.Text()
	}
	if err := callReset.AskMaster(ctx, a.o.Peers, req, &res); err != nil {
		return api.ResetResult{}, err
	}
	if generated {
		res.Password = req.Password
	}
	return res, nil
}

func (a *Keeper) onReset(ctx context.Context, _ paxos.NodeID, req api.ResetRequest) (api.ResetResult, error) {
	if !a.o.Master() {
		return api.ResetResult{}, peers.NotMaster()
	}
	target, err := a.findAccount(ctx, req)
	switch {
	case err != nil:
	case target == account.Client{}: // the requested administrator account does not exist yet
		user, _ := req.Name()
		target = account.Client{User: user, Host: "%", Admin: true}
		err = a.o.Clients.Create(ctx, user, req.Password)
	default:
		// The password comes first, because GRANT fails while the account's plugin is missing.
		err = a.o.Clients.SetPassword(ctx, target.User, target.Host, req.Password)
		if err == nil && req.Admin {
			target.Admin = true
			err = a.o.Clients.MakeAdmin(ctx, target.User, target.Host)
		}
	}
	if refused, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return api.ResetResult{}, api.Refused("server_refused", "the server reports: "+refused.Message, "").Because(err)
	}
	if err != nil {
		return api.ResetResult{}, err
	}
	target.Locked = false
	a.o.Logger.Info("account password changed", telemetry.KeyName, target.User+"@"+target.Host, telemetry.KeyUser, req.By)
	return api.ResetResult{Account: api.Account(target)}, nil
}

// findAccount returns the account that a request names. If the account does not exist and the
// request allows creating it, findAccount returns the zero account.
func (a *Keeper) findAccount(ctx context.Context, req api.ResetRequest) (account.Client, error) {
	var found []account.Client
	all, err := a.o.Clients.List(ctx)
	if err != nil {
		return account.Client{}, err
	}
	user, host := req.Name()
	for _, c := range all {
		if c.User == user && (host == "" || c.Host == host) {
			found = append(found, c)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return account.Client{}, api.BadRequest("several_accounts", fmt.Sprintf("%d accounts have the name %s", len(found), user),
			fmt.Sprintf("specify the host too, such as %s@%s", found[0].User, found[0].Host))
	case req.Admin && (host == "" || host == "%"):
		return account.Client{}, account.CheckUserName(user)
	}
	return account.Client{}, api.NotFound("no_such_account", "there is no account "+req.Account,
		"'phxsql account list' shows the accounts; --admin creates a new administrator")
}
