// Package table reads table definitions, divides tables into chunks, and copies and compares rows
// without changing a value. Row repair, table restore, import and the consistency check all use it.
// It also provides general helpers for reading query results, such as Each and Collect.
//
// Values are read and written with SQL statements, because a client account cannot read or apply
// row images. Where the server's usual text loses information, the package uses another form:
//
//   - Strings are the stored bytes, in the character set of the column.
//   - ENUM, SET and BIT values are numbers.
//   - FLOAT and DOUBLE values have all their digits.
//   - A JSON document is its text plus the type of each value in it.
//   - A stored generated column cannot be assigned. A Planner finds the session variables with
//     which the server computes the same value again.
//
// A session must first execute the SET statement in Settings. That statement disables strict SQL
// mode, because tables can hold values that strict mode rejects. A caller that writes rows must
// therefore compare checksums afterward.
//
// The physical layout of a JSON document is neither copied nor compared: the space freed by partial
// updates, the leading zeros of a decimal, and whether a JSON null is stored as zero bytes.
package table

import (
	"context"
	"database/sql"

	"github.com/phxsql/phxsql/internal/sql/schema"
)

// Session is one connection to a server, such as an *sql.Conn. Its character set is utf8mb4.
type Session interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// SQLMode is an sql_mode that accepts any value that a table can hold, such as zero dates and the
// AUTO_INCREMENT value 0.
const SQLMode = "NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION"

// Settings is the SET statement that prepares a session for this package, on MySQL 5.7 or later.
// Callers may append further assignments.
const Settings = "SET SESSION time_zone = '+00:00', sql_mode = '" + SQLMode + "', group_concat_max_len = 1073741824, sql_select_limit = 18446744073709551615"

// Name identifies a table or another object of a schema.
type Name = schema.Name
