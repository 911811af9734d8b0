package sqladmin

import "context"

// DropRevokedGrantOptions makes the server reload the grant tables if its privilege cache has a
// GRANT OPTION that the tables lack. After REVOKE GRANT OPTION ON *.*, MySQL keeps that option in
// the cache for dynamic privileges, until the next reload. The method reloads only when necessary,
// because a reload can change which of two overlapping schema patterns applies.
func (c *Client) DropRevokedGrantOptions(ctx context.Context) error {
	const query = `SELECT EXISTS (SELECT 1 FROM information_schema.user_privileges cached JOIN mysql.global_grants g
		ON CAST(cached.grantee AS BINARY) = CAST(CONCAT('''', g.user, '''@''', g.host, '''') AS BINARY)
		AND CAST(cached.privilege_type AS BINARY) = CAST(g.priv AS BINARY)
		WHERE cached.is_grantable = 'YES' AND g.with_grant_option = 'N')`
	var outdated bool
	if err := c.QueryRow(ctx, "compare the grant tables with their cache", query, &outdated); err != nil || !outdated {
		return err
	}
	return c.Exec(ctx, "reload the grant tables", "FLUSH NO_WRITE_TO_BINLOG PRIVILEGES")
}
