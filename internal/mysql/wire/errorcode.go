package wire

import (
	"errors"
	"slices"

	"github.com/go-sql-driver/mysql"
)

// Server error codes that several packages test for.
const (
	CodeDatabaseAccessDenied = 1044
	CodeAccessDenied         = 1045 // access denied at login
	CodeSyntax               = 1064
	CodeTableAccessDenied    = 1142
	CodeNoSuchTable          = 1146
	CodeUnknownVariable      = 1193
	CodeLockWaitTimeout      = 1205
	CodePrivilegeNeeded      = 1227
	CodeQueryTimeout         = 3024 // max_execution_time was exceeded
	CodeCannotConvert        = 3854 // a string cannot be converted to another character set
)

// HasCode reports whether err is a MySQL error that the database/sql driver has returned, with one
// of the given error codes. It does not match this package's *Error type.
func HasCode(err error, codes ...uint16) bool {
	response, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && slices.Contains(codes, response.Number)
}

// IsServerError reports whether err is a MySQL error that the database/sql driver has received from
// the server, rather than a connection failure. It returns false for this package's *Error type,
// which a replication stream can return.
func IsServerError(err error) bool {
	_, ok := errors.AsType[*mysql.MySQLError](err)
	return ok
}

// IsTransientApplierError reports whether a replication applier's error is caused by the
// environment, rather than by the transaction or the data. Such causes are lack of disk space or
// memory, I/O errors, locks, KILL, and an unreadable relay log.
func IsTransientApplierError(code int) bool {
	return slices.Contains([]int{
		3, 1021, 1026, 1030, 1037, 1038, 1041, 1053, 1114, 1180, CodeLockWaitTimeout, 1206, 1213, 1317, 1594, 1878, 3675, 13121,
	}, code)
}
