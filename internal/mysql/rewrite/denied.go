package rewrite

import "strings"

// MissingPrivilege returns the privilege to report as missing when a rewritten statement is denied.
// Some statements are rewritten to procedure calls, so the server's error message names a procedure
// that the client never called. The result is "" if the message names none of these procedures.
func MissingPrivilege(message string) string {
	switch lock := systemSchema + "." + InstanceLocks["lock"]; {
	case strings.Contains(message, systemSchema+"."+SetProcedure("")):
		return "SYSTEM_VARIABLES_ADMIN or SESSION_VARIABLES_ADMIN"
	case strings.Contains(message, lock):
		return "EXECUTE ON PROCEDURE " + lock // MySQL would report BACKUP_ADMIN, but granting that has no effect in a cluster
	}
	return ""
}
