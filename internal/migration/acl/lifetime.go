package acl

import (
	"context"
	"fmt"
)

// A server does not mark a password that has outlived its lifetime, and the cluster's copy of that
// password is younger. These queries list the accounts with a limited lifetime, and whether it has
// ended.
const (
	lifetime      = "COALESCE(password_lifetime, @@GLOBAL.default_password_lifetime)"
	lifetimeQuery = "SELECT SQL_NO_CACHE user, host, password_last_changed + INTERVAL " + lifetime + " DAY < NOW() AS ended" +
		" FROM mysql.user WHERE " + lifetime + " > 0"

	mariaDBLifetime      = "COALESCE(NULLIF(JSON_VALUE(priv, '$.password_lifetime') + 0, -1), @@GLOBAL.default_password_lifetime)"
	mariaDBLifetimeQuery = "SELECT user, host, JSON_VALUE(priv, '$.password_last_changed') + 86400 * " + mariaDBLifetime + " < UNIX_TIMESTAMP() AS ended" +
		" FROM mysql.global_priv WHERE " + mariaDBLifetime + " > 0"
)

// readLifetimes sets Account.Expires and Account.Expired according to one of these queries.
func readLifetimes(ctx context.Context, q Queryer, text string, accounts []Account) error {
	rows, err := query(ctx, q, text)
	if err != nil {
		return fmt.Errorf("read the lifetimes of passwords: %w", err)
	}
	ended := map[Name]bool{}
	for _, r := range rows {
		ended[r.name("")] = r["ended"] == "1"
	}
	for i := range accounts {
		a := &accounts[i]
		if over, limited := ended[a.Name]; limited && a.verifiable() {
			a.Expires, a.Expired = true, a.Expired || over
		}
	}
	return nil
}
