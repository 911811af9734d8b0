// Package errcode examines the errors that a MySQL server returns through the database/sql driver.
package errcode

import (
	"errors"
	"slices"

	"github.com/go-sql-driver/mysql"
)

// Error numbers that several packages test for.
const (
	DatabaseAccessDenied = 1044
	AccessDenied         = 1045 // at login
	Syntax               = 1064
	TableAccessDenied    = 1142
	NoSuchTable          = 1146
	LockWaitTimeout      = 1205
	PrivilegeNeeded      = 1227
	CannotConvert        = 3854 // a string, to another character set
)

// Is reports whether a server has answered with one of the given error numbers.
func Is(err error, numbers ...uint16) bool {
	answer, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && slices.Contains(numbers, answer.Number)
}

// FromServer reports whether an error is a server's answer, rather than a failure of the connection.
func FromServer(err error) bool {
	_, ok := errors.AsType[*mysql.MySQLError](err)
	return ok
}

// Transient reports whether an error stops an applier for a reason other than the transaction or the
// data: lack of disk space or memory, I/O errors, locks, KILL, or an unreadable relay log.
func Transient(number int) bool {
	return slices.Contains([]int{3, 1021, 1026, 1030, 1037, 1038, 1041, 1053, 1114, 1180, LockWaitTimeout, 1206, 1213, 1317, 1594, 13121}, number)
}
