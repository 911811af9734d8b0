package rowsafety

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Session is the client session in which the checked statements will run.
type Session struct {
	Schema string
	Mode   sqltext.Mode
	// Query runs a query in the session and returns its rows, with "" for NULL. A server error is
	// returned as a *wire.Error.
	Query func(text string) ([][]string, error)
	// Warn, if set, receives a warning for each statement that followers apply correctly, but that
	// external readers of the binary log may apply incorrectly.
	Warn func(text string)
	// Dynamic is set if the checked SQL calls a routine that uses dynamic SQL. The routine might
	// execute its string arguments, so string literals are then checked as statements too.
	Dynamic bool
	// Prepared has the texts of the checked statements PREPARE ... FROM @variable, in their order, as far
	// as they are known.
	Prepared []PreparedText
}

// PreparedText is the value of the variable in PREPARE ... FROM @variable, in UTF-8.
type PreparedText struct {
	Text        string
	Approximate bool // Text has UnknownPart in place of values that cannot be known in advance
}

// UnknownPart stands for an unknown part of a PreparedText.
const UnknownPart = "phxsql_unknown"

// This package runs its queries in the client's session, whose settings must not abort them or
// truncate their results. selectClause overrides max_execution_time and sql_big_selects, and
// noLimit overrides sql_select_limit.
const (
	selectClause = "SELECT /*+ MAX_EXECUTION_TIME(60000) SET_VAR(sql_big_selects = ON) */ "
	noLimit      = " LIMIT 1000000000"
)

// list runs a SELECT of the given expressions. The parameter rest is the text after the select
// list, such as the FROM clause. The results are in UTF-8, whatever the session's character sets
// are.
func (s Session) list(rest string, expressions ...string) ([][]string, error) {
	columns := make([]string, len(expressions))
	for i, e := range expressions {
		columns[i] = "CAST(CONVERT(" + e + " USING utf8mb4) AS BINARY)"
	}
	return s.Query(selectClause + strings.Join(columns, ", ") + " " + rest + noLimit)
}

// definition returns the output of SHOW CREATE TABLE for a table or view. Unlike a query of
// information_schema, that statement neither begins a transaction nor makes one take its snapshot.
func (s Session) definition(table schema.Name) (*syntax.Statement, error) {
	rows, err := s.Query("SHOW CREATE TABLE " + s.Mode.Name(table.Schema) + "." + s.Mode.Name(table.Name))
	if len(rows) != 1 || len(rows[0]) < 2 {
		return nil, err
	}
	s.Mode.NoBackslashEscapes = false
	return syntax.ParseText(rows[0][1], s.Mode), nil
}
