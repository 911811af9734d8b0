package rowsafety

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// TypeFunction is the name of the SQL function JSON_TYPE. It lets a statement distinguish JSON
// values that look equal, such as a DECIMAL 1.5 and a DOUBLE 1.5.
const TypeFunction = "json_type"

// CheckChanges returns the reason to reject the statements of a text, or "" if they are safe. It
// examines each UPDATE or DELETE that uses JSON_TYPE on a table without a primary key. The
// statement is rejected if the table has rows that differ only in a JSON type. A replica would
// treat these rows as equal, and change whichever row it finds first.
func (s Session) CheckChanges(text string) (reason string, err error) {
	for _, statement := range rewrite.ScriptOf(text, s.Mode).Parts() {
		if statement.Is(0, "use") {
			s.Schema = statement.At(1).Value()
		}
		calls := typeCalls(statement)
		if !statement.Is(0, "update", "delete", "with") || len(calls) == 0 {
			continue
		}
		for _, r := range readBody(statement, s.Schema).tables {
			if found, err := s.hasAmbiguousRows(r, calls); err != nil {
				return "", err
			} else if found {
				return fmt.Sprintf("rows of %s differ only in a JSON type, so followers cannot distinguish them; "+
					"add a primary key to the table first", r.table), nil
			}
		}
	}
	return "", nil
}

// typeCalls returns the text of each call of TypeFunction.
func typeCalls(s sqltext.Tokens) (calls []string) {
	for i := range s {
		if s.Match(i, TypeFunction, "(") {
			calls = append(calls, s[i:s.SkipParentheses(i+1)].Join())
		}
	}
	return calls
}

// hasAmbiguousRows reports whether a table without a key has rows that look equal to a replica, but
// give different results in the given JSON_TYPE calls. It finds out by running the calls in a query
// of that table alone. That query fails if a call refers to something else, such as another table
// of a join. In that case, any duplicate rows count as ambiguous.
func (s Session) hasAmbiguousRows(r reference, calls []string) (bool, error) {
	columns, err := s.definedColumns(r.table)
	if err != nil || slices.ContainsFunc(columns, func(c column) bool { return c.key }) ||
		!slices.ContainsFunc(columns, func(c column) bool { return c.json }) {
		return false, err
	}
	var values, differences []string
	for _, c := range columns {
		values = append(values, "SHA2(CAST("+s.Mode.Name(c.name)+" AS BINARY), 256)")
	}
	for _, call := range calls {
		differences = append(differences, "COUNT(DISTINCT "+call+") > 1")
	}
	groups := fmt.Sprintf("%s1 FROM %s.%s AS %s GROUP BY %s HAVING ", selectClause,
		s.Mode.Name(r.table.schema), s.Mode.Name(r.table.name), s.Mode.Name(r.alias), strings.Join(values, ", "))
	queries := []string{groups + strings.Join(differences, " OR ") + " LIMIT 1", groups + "COUNT(*) > 1 LIMIT 1"}
	if s.KeepsSnapshot != nil && s.KeepsSnapshot() { // the session may lack the privilege for a locking read
		queries = slices.Insert(queries, 0, queries[0]+" FOR UPDATE", queries[1]+" FOR UPDATE")
	}
	var rows [][]string
	for _, query := range queries {
		rows, err = s.Query(query)
		if _, refused := errors.AsType[*wire.Error](err); !refused {
			break
		}
	}
	return len(rows) > 0, err
}
