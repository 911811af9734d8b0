package rewrite

import "strings"

// MissingPrivilege helps to correct the access-denied error for a statement that was rewritten to a
// procedure call, such as LOCK INSTANCE FOR BACKUP. The server's message names a procedure that the
// client never called. Given that message, MissingPrivilege returns the privilege to report to the
// client instead. It returns "" if the message is not about one of the procedures that replace
// statements.
func MissingPrivilege(message string) string {
	switch lock := systemSchema + "." + InstanceLocks["lock"]; {
	case strings.Contains(message, systemSchema+"."+SetProcedure("")):
		return "SYSTEM_VARIABLES_ADMIN or SESSION_VARIABLES_ADMIN"
	case strings.Contains(message, lock):
		return "EXECUTE ON PROCEDURE " + lock // MySQL would report BACKUP_ADMIN, but granting that has no effect in a cluster
	}
	return ""
}
