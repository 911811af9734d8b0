package account

import (
	"context"
	"fmt"
)

// IsConnectionAdmin reports whether an account with this user name has the privilege
// CONNECTION_ADMIN, directly or through a role that has been granted to it.
func (a *Clients) IsConnectionAdmin(ctx context.Context, user string) (bool, error) {
	const query = `WITH RECURSIVE held (user, host) AS (SELECT user, host FROM ` + accountsOfUser + `
			UNION SELECT e.from_user, e.from_host FROM mysql.role_edges e JOIN held h ON e.to_user = h.user AND e.to_host = h.host)
		SELECT COUNT(*) > 0 FROM held JOIN mysql.global_grants USING (user, host) WHERE priv = 'CONNECTION_ADMIN'`
	var is bool
	if err := a.server.DB().QueryRowContext(ctx, query, user).Scan(&is); err != nil {
		return false, fmt.Errorf("read the privileges of user %q: %w", user, err)
	}
	return is, nil
}

// MaxSessions returns how many sessions the accounts with this user name may have together, or 0 if
// there is no limit.
func (a *Clients) MaxSessions(ctx context.Context, user string) (int, error) {
	const query = `SELECT IF(MIN(n) > 0, SUM(n), 0) FROM
		(SELECT IF(max_user_connections > 0, max_user_connections, @@GLOBAL.max_user_connections) n FROM ` + accountsOfUser + `) limits`
	var limit int
	if err := a.server.DB().QueryRowContext(ctx, query, user).Scan(&limit); err != nil {
		return 0, fmt.Errorf("read the connection limit of user %q: %w", user, err)
	}
	return limit, nil
}
