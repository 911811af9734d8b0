package rewrite

import "strings"

// ReadPrivilege is the privilege that an account holds in place of REPLICATION SLAVE.
const ReadPrivilege = "GROUP_REPLICATION_STREAM"

// ShownGrantWarning is the warning of a SHOW GRANTS whose result ShownGrant has changed.
const ShownGrantWarning = "phxsql: " + ReadPrivilege + " is shown as REPLICATION SLAVE"

// ShownGrant replaces ReadPrivilege with REPLICATION SLAVE in a row of SHOW GRANTS, because the user
// granted the privilege under that name and tools check for that name.
func ShownGrant(grant string) string {
	privileges, on, ok := strings.Cut(grant, " ON *.* TO ")
	if !ok || strings.ContainsAny(privileges, "`'\"") {
		return grant
	}
	return strings.Replace(privileges, ReadPrivilege, "REPLICATION SLAVE", 1) + " ON *.* TO " + on
}
