package rewrite

import "strings"

// ReadPrivilege is the privilege that an account holds in place of REPLICATION SLAVE, which
// would allow reading mysqld's own binary log.
const ReadPrivilege = "GROUP_REPLICATION_STREAM"

// ShownGrantWarning is the warning that SHOW GRANTS returns if ShownGrant has changed its result.
const ShownGrantWarning = "phxsql: the equivalents of RELOAD and REPLICATION SLAVE are shown under those names"

// ShownGrant replaces the equivalents of RELOAD and REPLICATION SLAVE with those names in a row of
// SHOW GRANTS, because the user granted the privileges under those names and tools check for them.
func ShownGrant(grant string) string {
	privileges := GlobalPrivileges(grant)
	if privileges == nil {
		return grant
	}
	_, account, _ := strings.Cut(grant, onAll)
	return "GRANT " + strings.Join(OriginalPrivileges(privileges), ",") + onAll + account
}

const onAll = " ON *.* TO "

// GlobalPrivileges splits the list in a row of SHOW GRANTS at its commas, or returns nil if the row
// is not about global privileges. The server lists dynamic privileges in their own row, separated by
// a comma alone. A static privilege keeps the space before it.
func GlobalPrivileges(grant string) []string {
	privileges, _, ok := strings.Cut(grant, onAll)
	list, granted := strings.CutPrefix(privileges, "GRANT ")
	if !ok || !granted || strings.ContainsAny(list, "`'\"") {
		return nil
	}
	return strings.Split(list, ",")
}
