package consistency

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// definitionRule names the limited comparison of object definitions that earlier releases support;
// objectRule names the full comparison. The limited comparison covers routines and triggers,
// without their parameters and SQL modes. It has two more limits for an object whose
// character_set_client is not UTF-8. The object's comment is omitted. If the routine name or the
// definer has non-ASCII characters, the whole object is omitted.
const definitionRule = "definitions/1"

// definitions lists the system tables that definitionRule compares. In each table, the first two
// columns identify an object.
var definitions = []source{
	{rule: definitionRule, Table: Table{"information_schema", "ROUTINES"}, where: schemaOf("routine_schema"),
		columns: "routine_schema routine_name routine_type definer security_type sql_data_access is_deterministic " +
			"routine_comment routine_definition " + clientCharset},
	{rule: definitionRule, Table: Table{"information_schema", "TRIGGERS"}, where: schemaOf("trigger_schema"),
		columns: "trigger_schema trigger_name event_object_table event_manipulation action_timing action_order definer action_statement " + clientCharset},
}

// schemaOf returns a row filter that excludes the rows in which the given column names a system
// schema.
func schemaOf(column string) func(context.Context, Session) (string, error) {
	return func(context.Context, Session) (string, error) {
		return "t." + sqltext.Name(column) + " NOT IN (" + systemSchemas + ")", nil
	}
}

// clientCharset is the column that holds the character set in which a definition was written.
const clientCharset = "character_set_client"

// definitionLine converts a row that defines a routine or trigger into the text that is compared.
// It returns false if the row is excluded.
func definitionLine(r row) (Line, bool) {
	kind, foreign := "trigger", !strings.HasPrefix(r.value(clientCharset), "utf8")
	if k := r.value("routine_type"); k != "" {
		kind = strings.ToLower(k)
		if foreign && hasNonASCII(r.values[slices.Index(r.columns, "routine_name")]) {
			return Line{}, false
		}
	}
	if foreign && hasNonASCII(r.values[slices.Index(r.columns, "definer")]) {
		return Line{}, false
	}
	for i, c := range r.columns {
		if c == clientCharset || (c == "routine_comment" && foreign) {
			r.values[i] = sql.NullString{}
		}
	}
	return lineOf(kind, r), true
}
