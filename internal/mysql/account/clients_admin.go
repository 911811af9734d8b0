package account

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Client describes a client account, as opposed to an account of the server or the agent.
type Client struct {
	User, Host string
	Locked     bool // cannot log in; also true for roles
	Admin      bool // can create accounts and has GRANT OPTION
}

// isClientAccount is the SQL condition that selects client accounts from mysql.user, aliased as u.
const isClientAccount = `u.user NOT LIKE 'mysql.%' AND u.user NOT LIKE 'phxsql\\_%'`

// List returns the client accounts.
func (a *Clients) List(ctx context.Context) ([]Client, error) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	accounts, err := table.Collect(ctx, a.server.DB(), `SELECT u.user, u.host, u.account_locked = 'Y', u.create_user_priv = 'Y' AND u.grant_priv = 'Y'
		FROM mysql.user u WHERE `+isClientAccount+` ORDER BY u.user, u.host`,
		nil, func(c *Client) []any { return []any{&c.User, &c.Host, &c.Locked, &c.Admin} })
	if err != nil {
		return nil, fmt.Errorf("list accounts: %w", err)
	}
	return append([]Client{}, accounts...), nil // never nil, so that an empty list is not encoded as null in JSON
}

// SetPassword changes the password of a client account and unlocks it. Like Create, it writes to
// the binary log, and is exempt from the password policy. If the server lacks the account's
// authentication plugin, the account changes to caching_sha2_password.
func (a *Clients) SetPassword(ctx context.Context, user, host, password string) error {
	return a.server.WithoutPasswordPolicy(ctx, func() error {
		err := a.server.Exec(ctx, "set password", "ALTER USER ?@? IDENTIFIED BY ? ACCOUNT UNLOCK", user, host, password)
		if wire.HasCode(err, wire.CodePluginNotLoaded) {
			return a.server.Exec(ctx, "set password", "ALTER USER ?@? IDENTIFIED WITH caching_sha2_password BY ? ACCOUNT UNLOCK", user, host, password)
		}
		return err
	})
}

// MakeAdmin grants an existing account the privileges that Create gives to a new account.
func (a *Clients) MakeAdmin(ctx context.Context, user, host string) error {
	dynamic, err := a.knownPrivileges(ctx, rewrite.AdminDynamic)
	if err != nil {
		return err
	}
	list := strings.Join(slices.Concat(rewrite.AdminPrivileges, dynamic), ", ")
	if err := a.server.Exec(ctx, "grant privileges", "GRANT "+list+" ON *.* TO ?@? WITH GRANT OPTION", user, host); err != nil {
		return err
	}
	return a.restrict(ctx, user, host)
}

// LocalhostAccounts returns the unlocked accounts whose host is localhost, except the server's and
// the agent's own accounts.
func (a *Clients) LocalhostAccounts(ctx context.Context) ([]string, error) {
	all, err := table.Values[string](ctx, a.server.DB(), `SELECT CONCAT(QUOTE(user), '@', QUOTE(host)) FROM mysql.user WHERE host = 'localhost'
		AND account_locked = 'N' AND user <> 'root' AND user NOT LIKE 'mysql.%' AND user NOT LIKE 'phxsql\\_%' ORDER BY user`)
	if err != nil {
		return nil, fmt.Errorf("list accounts of localhost: %w", err)
	}
	return all, nil
}

// WantsTLS reports whether the proxy must use TLS on its own connection to the server when this
// user logs in. This is the case if the account requires TLS (REQUIRE SSL, X509 and similar), or if
// the account's authentication plugin accepts only TLS as a secure transport.
func (a *Clients) WantsTLS(ctx context.Context, user string) (bool, error) {
	query, args := selectAccounts("ssl_type <> '' OR plugin NOT IN ('caching_sha2_password', 'mysql_native_password')", user)
	wants, err := table.Values[bool](ctx, a.server.DB(), query, args...)
	if err != nil {
		return true, fmt.Errorf("read the requirements of user %q: %w", user, err)
	}
	return slices.Contains(wants, true), nil
}
