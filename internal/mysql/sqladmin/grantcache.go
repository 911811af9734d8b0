package sqladmin

import "context"

// DropRevokedGrantOptions runs FLUSH PRIVILEGES if the server's privilege cache has a GRANT OPTION
// that mysql.global_grants lacks. After REVOKE GRANT OPTION ON *.*, MySQL keeps the option cached
// for dynamic privileges.
//
// The method does not flush unconditionally, because a reload can change an account's privileges.
// If two wildcard grants of an account match the same schema, MySQL uses only one of them, and may
// pick the other one after a reload.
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
