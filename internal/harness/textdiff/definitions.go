package textdiff

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/inventory"
)

// catalog is a table that describes a kind of object.
type catalog struct {
	table string
	// key lists the columns that identify an object. The first has a name that begins with the prefix.
	key string
	// ignored lists the columns that may differ between members, such as statistics and times.
	ignored string
}

// catalogs lists the tables of information_schema that are compared; see also grantTables.
var catalogs = []catalog{
	{"schemata", "schema_name", ""},
	{"tables", "table_schema table_name", statistics + " auto_increment"},
	{"columns", "table_schema table_name column_name", "privileges"},
	{"statistics", "table_schema table_name index_name seq_in_index", "cardinality"},
	{"column_statistics", "schema_name table_name column_name", "histogram"},
	{"partitions", "table_schema table_name partition_name", statistics},
	{"check_constraints", "constraint_schema constraint_name", ""},
	{"referential_constraints", "constraint_schema constraint_name", ""},
	{"views", "table_schema table_name", ""},
	{"json_duality_view_columns", "table_schema table_name referenced_column_name", ""},
	{"routines", "routine_schema routine_type routine_name", "created last_altered"},
	{"parameters", "specific_schema routine_type specific_name ordinal_position", ""},
	{"libraries", "library_schema library_name", "created last_altered"},
	{"routine_libraries", "routine_schema routine_name library_name", ""},
	{"triggers", "trigger_schema trigger_name", "created"},
	{"events", "event_schema event_name", "created last_altered last_executed status originator"},
}

const statistics = "table_rows avg_row_length data_length max_data_length index_length data_free create_time update_time check_time"

// grantTables lists the tables of the mysql schema that are compared.
var grantTables = []catalog{
	{"user", "user host", "password_last_changed"},
	{"db", "user db", ""},
	{"tables_priv", "user db table_name", "timestamp grantor"},
	{"columns_priv", "user db table_name column_name", "timestamp"},
	{"procs_priv", "user db routine_type routine_name", "timestamp grantor"},
	{"proxies_priv", "user proxied_user", "timestamp grantor"},
	{"global_grants", "user priv", ""},
	{"role_edges", "to_user from_user", ""},
	{"default_roles", "user default_role_user", ""},
}

// result holds the result of a query. NULL is an empty string.
type result struct {
	columns []string // in lowercase
	rows    [][]string
}

func query(ctx context.Context, db *sql.DB, text string) (r result, err error) {
	rows, err := db.QueryContext(ctx, text)
	if err != nil {
		return r, fmt.Errorf("%.200q: %w", text, err)
	}
	defer rows.Close()
	if r.columns, err = rows.Columns(); err != nil {
		return r, err
	}
	values, targets := make([]sql.RawBytes, len(r.columns)), make([]any, len(r.columns))
	for i, name := range r.columns {
		r.columns[i], targets[i] = strings.ToLower(name), &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return r, err
		}
		row := make([]string, len(values))
		for i, v := range values {
			row[i] = string(v)
		}
		r.rows = append(r.rows, row)
	}
	return r, rows.Err()
}

// add adds a fact for each row of a catalog that belongs to a script.
func (c catalog) add(ctx context.Context, db *sql.DB, schema string, facts inventory.Inventory) error {
	key, ignored := strings.Fields(c.key), strings.Fields(c.ignored)
	r, err := query(ctx, db, "SELECT * FROM "+schema+"."+c.table+" WHERE "+key[0]+" LIKE '"+prefix+"%'")
	if code := errorCode(err); code == errUnknownTable || code == errNoSuchTable { // the server is older
		return nil
	}
	if errorCode(err) == errSyntax && c.table == "json_duality_view_columns" {
		// MySQL cannot parse a duality view that a swe7 client has created. All servers must fail alike.
		facts[c.table] = "unreadable"
		return nil
	}
	for _, row := range r.rows {
		name, value := c.table, ""
		for _, column := range key {
			name += fmt.Sprintf(" %q", row[slices.Index(r.columns, column)])
		}
		for i, column := range r.columns {
			if row[i] != "" && !slices.Contains(ignored, column) {
				value += " " + column + "=" + row[i]
			}
		}
		facts[name] = value
	}
	return err
}

// definitions returns the scripts' objects on a server, and the rows of the tables whose names
// begin with rows_.
func definitions(ctx context.Context, db *sql.DB) (inventory.Inventory, error) {
	facts := inventory.Inventory{}
	for schema, tables := range map[string][]catalog{"information_schema": catalogs, "mysql": grantTables} {
		for _, c := range tables {
			if err := c.add(ctx, db, schema, facts); err != nil {
				return nil, err
			}
		}
	}
	tables, err := query(ctx, db, "SELECT table_schema, table_name FROM information_schema.tables "+
		"WHERE table_schema LIKE '"+prefix+"%' AND table_name LIKE 'rows%'")
	if err != nil {
		return nil, err
	}
	for _, t := range tables.rows {
		content, err := query(ctx, db, "SELECT * FROM "+quoteName(t[0])+"."+t[1]+" ORDER BY id")
		if err != nil {
			return nil, err
		}
		facts[fmt.Sprintf("rows %q", t)] = fmt.Sprint(content.rows)
	}
	return facts, nil
}

func quoteName(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
