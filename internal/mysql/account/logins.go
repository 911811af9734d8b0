package account

import (
	"context"
	"fmt"
)

// IsConnectionAdmin reports whether an account with this user name has the privilege
// CONNECTION_ADMIN, directly or through a role that has been granted to it.
func (a *Clients) IsConnectionAdmin(ctx context.Context, user string) (bool, error) {
	const query = `WITH RECURSIVE held (user, host) AS (SELECT user, host FROM mysql.user WHERE user = ?
			UNION SELECT e.from_user, e.from_host FROM mysql.role_edges e JOIN held h ON e.to_user = h.user AND e.to_host = h.host)
		SELECT COUNT(*) > 0 FROM held JOIN mysql.global_grants USING (user, host) WHERE priv = 'CONNECTION_ADMIN'`
	var is bool
	if err := a.server.DB().QueryRowContext(ctx, query, user).Scan(&is); err != nil {
		return false, fmt.Errorf("read the privileges of user %q: %w", user, err)
	}
	return is, nil
}
