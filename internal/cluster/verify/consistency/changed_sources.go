package consistency

import (
	"context"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

const (
	// changedRule compares the definitions and accounts in the Scope of a chunk, after a statement
	// has changed them. It is stricter than the rules of a full check, because the statement shows
	// that the master is right. It also covers the comments of accounts, events that drop
	// themselves, tablespaces and spatial reference systems, and no difference is only advisory.
	changedRule = "changed/1"
	// expressionRule compares the expressions of a new table's generated columns and defaults. If
	// they differ, the rows can differ too, so the table is compared like an altered one.
	expressionRule = "expressions/1"
)

// newTable is the kind of subject for the expressions of a table that was just created.
const newTable ddl.Kind = "new table"

// changedSources lists the sources of changedRule and expressionRule.
var changedSources = func() (all []source) {
	for _, src := range grantTables {
		if src.rule == accountRule {
			all = append(all, changedAccounts(src))
		}
	}
	for _, src := range objects {
		all = append(all, changedObjects(src))
	}
	return append(all,
		source{rule: expressionRule, subject: newTable, kind: "table", Table: Table{"information_schema", "COLUMNS"},
			columns: "table_schema table_name column_name column_expression", schemas: []string{"table_schema"}, names: []string{"table_name"},
			where: fixed("t.extra LIKE '%GENERATED%'")},
		source{rule: changedRule, subject: ddl.Global, kind: "tablespace", Table: Table{"information_schema", "TABLESPACES_EXTENSIONS"},
			columns: "tablespace_name", names: []string{"tablespace_name"},
			where: fixed("t.tablespace_name NOT LIKE '%/%' AND t.tablespace_name NOT LIKE 'innodb%'")},
		source{rule: changedRule, subject: ddl.Global, kind: "reference system", Table: Table{"information_schema", "ST_SPATIAL_REFERENCE_SYSTEMS"},
			columns: "srs_id srs_name organization organization_coordsys_id definition description", names: []string{"srs_id"}})
}()

func fixed(condition string) func(context.Context, Session) (string, error) {
	return func(context.Context, Session) (string, error) { return condition, nil }
}

// changedAccounts derives a source of changedRule from a grant table. A scope selects its rows by
// the name of any user or role in them.
func changedAccounts(src source) source {
	src.rule, src.advisory = changedRule, false
	src.subject = ddl.Account
	if src.Name == "tables_priv" { // the server loads column grants only if column_priv announces them
		src.columns += " column_priv"
		src.where = fixed("(t.table_priv <> '' OR t.column_priv <> '')")
	}
	for column := range strings.FieldsSeq(src.columns) {
		if column == "user" || strings.HasSuffix(column, "_user") {
			src.names = append(src.names, column)
		}
	}
	return src
}

// changedObjects derives a source of changedRule from one of objectRule.
func changedObjects(src source) source {
	columns := strings.Fields(src.columns)
	src.rule, src.subject = changedRule, ddl.Kind(src.kind)
	src.schemas, src.names = columns[:1], columns[1:2]
	switch src.kind {
	case "schema":
		src.subject, src.names = ddl.Database, nil
	case "constraint": // information_schema does not show the table of a CHECK clause
		src.subject, src.names = ddl.Table, nil
	case "trigger":
		src.names = columns[1:3]
	case "event":
		src.where = schemaOf(columns[0]) // the scope leaves out the expired events
	case "":
		src.subject = ddl.Procedure
	}
	return src
}

// within returns the SQL condition that selects the source's rows in a scope.
func (src source) within(s Scope) string {
	condition := anyOf(src.schemas, s.Schemas) + " AND " + anyOf(src.names, s.Names)
	if src.subject != ddl.Event {
		return condition
	}
	return condition + fmt.Sprintf(` AND (t.on_completion = 'PRESERVE' OR COALESCE(t.execute_at, t.ends) IS NULL
		OR CONVERT_TZ(COALESCE(t.execute_at, t.ends), t.time_zone, '+00:00') > FROM_UNIXTIME(%d))`, s.Horizon)
}

// changedChunks returns the chunks that compare the subjects of one kind in a scope, on servers of
// the given version.
func changedChunks(kind ddl.Kind, scope Scope, version string) (chunks []Chunk) {
	for _, src := range changedSources {
		if src.subject == kind {
			chunks = append(chunks, Chunk{Table: src.Table, Range: table.Range{Key: []string{noKey}}, Rule: src.rule, Engine: version, Scope: scope})
		}
	}
	return chunks
}
