package rewrite

import "strings"

// ReadPrivilege is the privilege that an account holds in place of REPLICATION SLAVE, which
// would allow reading mysqld's own binary log.
const ReadPrivilege = "GROUP_REPLICATION_STREAM"

// ShownGrantWarning is the warning of a SHOW GRANTS whose result ShownGrant has changed.
const ShownGrantWarning = "phxsql: the equivalents of RELOAD and REPLICATION SLAVE are shown under those names"

// ShownGrant replaces the equivalents of RELOAD and REPLICATION SLAVE with those names in a row of
// SHOW GRANTS, because the user granted the privileges under those names and tools check for them.
func ShownGrant(grant string) string {
	privileges, on, ok := strings.Cut(grant, " ON *.* TO ")
	list, granted := strings.CutPrefix(privileges, "GRANT ")
	if !ok || !granted || strings.ContainsAny(list, "`'\"") {
		return grant
	}
	// The server separates dynamic privileges with a comma alone, and lists them in their own row.
	return "GRANT " + strings.Join(OriginalPrivileges(strings.Split(list, ",")), ",") + " ON *.* TO " + on
}
