package schema

import (
	"fmt"
	"slices"
	"strings"
)

// Loader reads descriptions from the information_schema of MySQL 5.7 or later, or of MariaDB. The
// function runs a SELECT of the expressions, followed by the text in rest, and returns the rows in
// UTF-8, with "" for NULL. The queries depend on no SQL mode, and open no tables since MySQL 8.0.
//
// The server hides the objects on which the account has no privileges.
type Loader func(rest string, expressions ...string) ([][]string, error)

// named returns a condition, beginning with AND, that two columns hold one of the names. Several
// names give two lists, so that the server can use the indexes of its data dictionary. Without
// names, the result is empty.
func named(schemaColumn, nameColumn string, names ...Name) string {
	if len(names) == 0 {
		return ""
	}
	var schemas, objects []string
	for _, n := range names {
		schemas = append(schemas, fmt.Sprintf("_utf8mb4 X'%x'", n.Schema))
		objects = append(objects, fmt.Sprintf("_utf8mb4 X'%x'", n.Name))
	}
	if len(names) == 1 {
		return fmt.Sprintf(" AND %s = %s AND %s = %s", schemaColumn, schemas[0], nameColumn, objects[0])
	}
	return fmt.Sprintf(" AND %s IN (%s) AND %s IN (%s)", schemaColumn, strings.Join(slices.Compact(schemas), ", "), nameColumn, strings.Join(objects, ", "))
}

const sqlTrue = "1"
