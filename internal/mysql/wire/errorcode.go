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

// errorCode returns the code of a server's error, which is an *Error or comes from the database/sql
// driver.
func errorCode(err error) (code uint16, ok bool) {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return e.Number, true
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code, true
	}
	return 0, false
}

// HasCode reports whether a server has responded with one of the given error codes.
func HasCode(err error, codes ...uint16) bool {
	code, ok := errorCode(err)
	return ok && slices.Contains(codes, code)
}

// IsServerError reports whether an error is a server's response, rather than a failure of the connection.
func IsServerError(err error) bool {
	_, ok := errorCode(err)
	return ok
}

// IsTransientApplierError reports whether an error stops an applier for a reason other than the
// transaction or the data: lack of disk space or memory, I/O errors, locks, KILL, or an unreadable
// relay log.
func IsTransientApplierError(code int) bool {
	return slices.Contains([]int{3, 1021, 1026, 1030, 1037, 1038, 1041, 1053, 1114, 1180, CodeLockWaitTimeout, 1206, 1213, 1317, 1594, 13121}, code)
}
