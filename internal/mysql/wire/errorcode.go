package wire

import (
	"errors"
	"slices"

	"github.com/go-sql-driver/mysql"
)

// Server error codes that several packages test for.
const (
	CodeDatabaseAccessDenied = 1044
	CodeAccessDenied         = 1045 // at login
	CodeSyntax               = 1064
	CodeTableAccessDenied    = 1142
	CodeNoSuchTable          = 1146
	CodeLockWaitTimeout      = 1205
	CodePrivilegeNeeded      = 1227
	CodeCannotConvert        = 3854 // a string, to another character set
)

// HasCode reports whether a server has responded to a database/sql call with one of the given error
// codes. It does not match an *Error.
func HasCode(err error, codes ...uint16) bool {
	response, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && slices.Contains(codes, response.Number)
}

// IsServerError reports whether an error is a server's response to a database/sql call, rather than a
// failure of the connection. It does not match an *Error, which can end a replication stream.
func IsServerError(err error) bool {
	_, ok := errors.AsType[*mysql.MySQLError](err)
	return ok
}

// IsTransientApplierError reports whether an error stops an applier for a reason other than the
// transaction or the data: lack of disk space or memory, I/O errors, locks, KILL, or an unreadable
// relay log.
func IsTransientApplierError(code int) bool {
	return slices.Contains([]int{3, 1021, 1026, 1030, 1037, 1038, 1041, 1053, 1114, 1180, CodeLockWaitTimeout, 1206, 1213, 1317, 1594, 13121}, code)
}
