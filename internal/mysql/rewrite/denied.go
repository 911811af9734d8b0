package rewrite

import "strings"

// MissingPrivilege takes the server's access-denied message for a rewritten statement, and returns
// the privilege that the client should be told it lacks. Some statements are rewritten to procedure
// calls, so the server's message names a procedure that the client never called. The result is ""
// if the message names none of these procedures.
func MissingPrivilege(message string) string {
	switch lock := systemSchema + "." + InstanceLocks["lock"]; {
	case strings.Contains(message, systemSchema+"."+SetProcedure("")):
		return "SYSTEM_VARIABLES_ADMIN or SESSION_VARIABLES_ADMIN"
	case strings.Contains(message, lock):
		return "EXECUTE ON PROCEDURE " + lock // MySQL would report BACKUP_ADMIN, but granting that has no effect in a cluster
	}
	return ""
}
