package statement

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// Part is a statement of a batch, which is a text with several statements.
type Part struct {
	Statement
	Text sqltext.Statement
	// Status holds the session's status flags before the statement. It is known if all earlier ones have been answered.
	Status uint16
	// Changed is set if its result has counted a row. For an UPDATE, rows that were only matched do not count.
	Changed bool
	// OnlyReads is set for a query that certainly runs no stored function.
	OnlyReads bool
}
