package rewrite

import "strings"

// MissingPrivilege translates the server's denial of a procedure that a rewritten statement calls. Given
// that error's message, it returns the privilege to report as missing for the original statement, or "".
func MissingPrivilege(message string) string {
	switch lock := systemSchema + "." + InstanceLocks["lock"]; {
	case strings.Contains(message, systemSchema+"."+SetProcedure("")):
		return "SYSTEM_VARIABLES_ADMIN or SESSION_VARIABLES_ADMIN"
	case strings.Contains(message, lock):
		return "EXECUTE ON PROCEDURE " + lock // MySQL names BACKUP_ADMIN, which grants nothing in a cluster
	}
	return ""
}
