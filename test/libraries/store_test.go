package libraries

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// store prepares and reads the data of tenants on one server or cluster. Its connections allow multiple statements.
type store struct {
	db *sql.DB
}

// state describes the data of a tenant. It has a sorted line for each row, and for each definition of a migration.
type state []string

// database is a language's database, which the tenants of its services share.
type database struct {
	name   string
	data   string // the directory of testdata that defines it
	schema []string
	seed   []string
	rows   string // the query that selectRows returns, with placeholders for the name and for the range of tenants
}

var statementSeparator = regexp.MustCompile(`(?m)^;;$`)

func readDatabase(t *testing.T, l language) *database {
	read := func(file string) []string { return readStatements(t, filepath.Join("testdata", l.data, file)) }
	return &database{name: l.dir, data: l.data, schema: read("schema.sql"), seed: read("seed.sql")}
}

func readStatements(t *testing.T, file string) (statements []string) {
	text, err := os.ReadFile(file)
	fixture.NoError(t, err)
	for _, statement := range statementSeparator.Split(string(text), -1) {
		if statement = strings.Trim(statement, "; \n"); statement != "" {
			statements = append(statements, statement)
		}
	}
	return statements
}

func migrationDatabase(tenant int) string { return "migration_" + strconv.Itoa(tenant) }

// exec runs statements in one session.
func (s store) exec(t *testing.T, statements ...string) {
	t.Helper()
	conn, err := s.db.Conn(t.Context())
	fixture.NoError(t, err)
	defer conn.Close()
	for _, statement := range statements {
		if _, err := conn.ExecContext(t.Context(), statement); err != nil {
			t.Fatalf("%.300s: %v", statement, err)
		}
	}
}

func (s store) create(t *testing.T, d *database) {
	s.exec(t, slices.Concat([]string{"CREATE DATABASE " + d.name, "USE " + d.name}, d.schema)...)
}

// seed inserts the initial rows of tenants.
func (s store) seed(t *testing.T, d *database, tenants []int) {
	statements := []string{"USE " + d.name, "BEGIN"}
	for _, tenant := range tenants {
		statements = append(statements, strings.ReplaceAll(strings.Join(d.seed, "\n;"), "{tenant}", strconv.Itoa(tenant)))
	}
	s.exec(t, append(statements, "COMMIT")...)
}

// selectRows returns a query for the tenant and the description of each row in a database, or "" if it has no table.
// Of a column that varies between equal runs, the description only says whether it is NULL.
// Of a column that refers to a table, it has the name of that row, if the row is the same tenant's.
// The query has {database} in place of the database's name.
func (s store) selectRows(ctx context.Context, schema, tenantColumn, condition string) (string, error) {
	columns, err := table.Strings(ctx, s.db, `SELECT table_name, column_name, column_comment = 'varies'
			OR (table_name, column_name) IN (('flyway_schema_history', 'installed_on'), ('flyway_schema_history', 'execution_time'),
				('ar_internal_metadata', 'created_at'), ('ar_internal_metadata', 'updated_at')), column_comment
		FROM information_schema.columns WHERE table_schema = ? AND column_name <> ? ORDER BY table_name, ordinal_position`, schema, tenantColumn)
	var tables []string
	values := map[string][]string{}
	for _, c := range columns {
		name, column := c[0], c[1]
		varies := c[2] == "1"
		value := fmt.Sprintf("'%s', `%[1]s`", column)
		if varies {
			value += " IS NOT NULL"
		}
		if parent, ok := strings.CutPrefix(c[3], "refers to "); ok {
			value = fmt.Sprintf("'%s', (SELECT p.name FROM {database}.%s p WHERE p.id = t.%[1]s AND p.tenant = t.tenant)", column, parent)
		}
		tables = append(tables, name)
		values[name] = append(values[name], value)
	}
	var queries []string
	for _, name := range slices.Compact(tables) {
		queries = append(queries, fmt.Sprintf("SELECT %s, CONCAT('%s ', JSON_OBJECT(%s)) FROM {database}.`%[2]s` t WHERE %[4]s",
			tenantColumn, name, strings.Join(values[name], ", "), condition))
	}
	return strings.Join(queries, " UNION ALL "), err
}

// inspect prepares the reading of a database that has been created.
func (s store) inspect(t *testing.T, d *database) {
	var err error
	d.rows, err = s.selectRows(t.Context(), d.name, "tenant", "tenant BETWEEN {range}")
	fixture.NoError(t, err)
}

// readTenants returns the committed states of a range of tenants.
func (s store) readTenants(ctx context.Context, d *database, first, last int) (map[int]state, error) {
	query := strings.NewReplacer("{database}", d.name, "{range}", fmt.Sprintf("%d AND %d", first, last)).Replace(d.rows)
	rows, err := table.Strings(ctx, s.db, query)
	if err != nil {
		return nil, err
	}
	states := map[int]state{}
	for _, row := range rows {
		tenant, err := strconv.Atoi(row[0])
		if err != nil {
			return nil, err
		}
		states[tenant] = append(states[tenant], row[1])
	}
	for _, lines := range states {
		slices.Sort(lines)
	}
	return states, nil
}

// markedID matches an ID in a result, with its table.
var markedID = regexp.MustCompile(`\bid\((\w+), (\d+)\)`)

// resolveIDs replaces each ID in a result with the name of the tenant's row that has it. Results
// are then equal if their IDs stand for the same rows. The ID of a missing row, or of another
// tenant's, stays.
func (s store) resolveIDs(t *testing.T, d *database, tenant int, result string) string {
	return markedID.ReplaceAllStringFunc(result, func(marked string) string {
		parts := markedID.FindStringSubmatch(marked)
		name, id := parts[1], parts[2]
		rows, err := table.Strings(t.Context(), s.db, fmt.Sprintf("SELECT name FROM %s.%s WHERE id = %s AND tenant = %d", d.name, name, id, tenant))
		fixture.NoError(t, err)
		if len(rows) == 0 {
			return marked
		}
		return name + ":" + rows[0][0]
	})
}

// nextID matches the table option that depends on how many IDs were reserved.
var nextID = regexp.MustCompile(` AUTO_INCREMENT=\d+`)

// readMigration returns the definitions and the rows of a migration's database.
func (s store) readMigration(t *testing.T, tenant int) (lines state) {
	schema := migrationDatabase(tenant)
	query := func(text string, args ...any) [][]string {
		rows, err := table.Strings(t.Context(), s.db, text, args...)
		fixture.NoError(t, err)
		return rows
	}
	for _, name := range query("SHOW TABLES FROM " + schema) {
		definition := query(fmt.Sprintf("SHOW CREATE TABLE %s.`%s`", schema, name[0]))[0][1]
		lines = append(lines, nextID.ReplaceAllString(definition, ""))
	}
	for _, program := range query(`SELECT routine_name, routine_definition FROM information_schema.routines WHERE routine_schema = ?
		UNION ALL SELECT trigger_name, action_statement FROM information_schema.triggers WHERE trigger_schema = ?`, schema, schema) {
		lines = append(lines, strings.Join(program, " "))
	}
	selectRows, err := s.selectRows(t.Context(), schema, "0", "TRUE")
	fixture.NoError(t, err)
	if selectRows != "" {
		for _, row := range query(strings.ReplaceAll(selectRows, "{database}", schema)) {
			lines = append(lines, row[1])
		}
	}
	for i, line := range lines {
		lines[i] = oneLine([]byte(strings.ReplaceAll(line, schema, "migration")))
	}
	slices.Sort(lines)
	return lines
}
