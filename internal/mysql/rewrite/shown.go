package rewrite

import "strings"

// ReadPrivilege is the privilege that lets an account read the cluster's binary log from a node. It
// is granted in place of REPLICATION SLAVE, because REPLICATION SLAVE would also let the account
// read mysqld's local binary log.
const ReadPrivilege = "GROUP_REPLICATION_STREAM"

// ShownGrantWarning is the warning that SHOW GRANTS returns if DisplayGrant has changed its result.
const ShownGrantWarning = "phxsql: the equivalents of RELOAD and REPLICATION SLAVE are shown under those names"

// DisplayGrant rewrites a row of SHOW GRANTS so that it lists RELOAD and REPLICATION SLAVE, instead
// of the narrower privileges that the cluster granted in their place. Users expect the names that
// they wrote in GRANT, and tools check for these names.
func DisplayGrant(grant string) string {
	privileges := GlobalPrivileges(grant)
	if privileges == nil {
		return grant
	}
	_, account, _ := strings.Cut(grant, onAll)
	return "GRANT " + strings.Join(OriginalPrivileges(privileges), ",") + onAll + account
}

const onAll = " ON *.* TO "

// GlobalPrivileges returns the privilege list of a SHOW GRANTS row, split at its commas. It returns
// nil if the row does not grant global privileges. The names are not trimmed: the server separates
// static privileges with ", " and dynamic privileges with ",", so a static name can begin with a
// space.
func GlobalPrivileges(grant string) []string {
	privileges, _, ok := strings.Cut(grant, onAll)
	list, granted := strings.CutPrefix(privileges, "GRANT ")
	if !ok || !granted || strings.ContainsAny(list, "`'\"") {
		return nil
	}
	return strings.Split(list, ",")
}
