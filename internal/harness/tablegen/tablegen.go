// Package tablegen generates tables and rows from a seed, and reads back what a server has stored.
//
// The tables cover all data types and character sets, boundary values, values that only a lax SQL
// mode admits, generated and invisible columns, all kinds of keys, foreign keys and partitions. The
// function Images reads the stored rows, and serves as the test oracle. It shares no code with the
// packages that copy, compare or decode rows.
package tablegen

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Settings is the SET statement that prepares a session for the generated statements. Create and
// Load execute it.
const Settings = "SET SESSION sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00', " +
	"div_precision_increment = DEFAULT, lc_time_names = DEFAULT"

// longSuiteTables is the number of tables in the long suite.
const longSuiteTables = 2000

// Table is a generated table. Its methods return the same statements on every call.
type Table struct {
	// Name is unique to the seed, and may need quoting.
	Name string
	// Parent names the table that this table's foreign key references. It is empty if the table has
	// no foreign key.
	Parent string

	seed     uint64
	columns  []column
	clauses  []string // generated columns, keys and constraints
	options  string
	sessions []string // session variable assignments that affect the generated columns
}

// Run calls f in a subtest for each generated table. It generates sample tables, or 2,000 tables in
// the long test suite. It also generates a table for each seed in regressions; use these for tables
// that have revealed bugs.
func Run(t *testing.T, sample int, f func(*testing.T, *Table), regressions ...uint64) {
	t.Helper()
	if testenv.Long() {
		sample = longSuiteTables
	}
	first := testenv.Seed(t, 1)
	var seeds []uint64
	for i := range uint64(sample) {
		seeds = append(seeds, first+i)
	}
	for _, seed := range append(seeds, regressions...) {
		g := Generate(seed)
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("%.3000s", g.definition("test"))
				}
			})
			f(t, g)
		})
	}
}

// Exec executes statements, and fails the test on the first error.
func Exec(t testing.TB, conn *sql.Conn, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if _, err := conn.ExecContext(context.WithoutCancel(t.Context()), statement); err != nil {
			t.Fatalf("%v: %.1000s", err, statement)
		}
	}
}

func qualified(schema, name string) string { return sqltext.Name(schema) + "." + sqltext.Name(name) }

// Quoted returns the name of the table in a schema, for use in a statement.
func (g *Table) Quoted(schema string) string { return qualified(schema, g.Name) }

// Create creates the table, without rows, in an existing schema. If the table has a foreign key,
// Create also creates and fills the parent table. If necessary, it creates the helper table that
// the generated statements read (see TypedValues).
func (g *Table) Create(t testing.TB, conn *sql.Conn, schema string) {
	t.Helper()
	Exec(t, conn, Settings)
	if _, err := conn.ExecContext(t.Context(), "DO (SELECT 1 FROM tablegen.typed)"); err != nil {
		Exec(t, conn, TypedValues...)
	}
	Exec(t, conn, g.Definitions(schema)...)
}

// Definitions returns the statements that create the table, and that create and fill its parent
// table, if any. The caller must execute Settings and TypedValues first. Older MySQL releases
// reject some of the tables.
func (g *Table) Definitions(schema string) []string {
	if g.Parent == "" {
		return []string{g.definition(schema)}
	}
	parent := qualified(schema, g.Parent)
	return []string{"CREATE TABLE " + parent + " (id INT PRIMARY KEY)", "INSERT INTO " + parent + " VALUES (1), (2), (3)", g.definition(schema)}
}

// Load creates the table and inserts its rows. If a generated column depends on a session variable,
// Load changes that variable after the first half of the rows.
func (g *Table) Load(t testing.TB, conn *sql.Conn, schema string) {
	t.Helper()
	g.Create(t, conn, schema)
	inserts := g.Inserts(schema)
	half := len(inserts) / 2
	Exec(t, conn, inserts[:half]...)
	if len(g.sessions) > 0 {
		flush := "FLUSH LOCAL TABLES " + g.Quoted(schema)
		Exec(t, conn, "SET SESSION "+strings.Join(g.sessions, ", "), flush)
		defer Exec(t, conn, Settings, flush)
	}
	Exec(t, conn, inserts[half:]...)
}

// Drop drops the table and its parent table in each of the given schemas.
func (g *Table) Drop(t testing.TB, conn *sql.Conn, schemas ...string) {
	t.Helper()
	for _, schema := range schemas {
		Exec(t, conn, "DROP TABLE IF EXISTS "+g.Quoted(schema))
		if g.Parent != "" {
			Exec(t, conn, "DROP TABLE IF EXISTS "+qualified(schema, g.Parent))
		}
	}
}

func (g *Table) definition(schema string) string {
	var clauses []string
	for _, c := range g.columns {
		clauses = append(clauses, c.name+" "+c.sqlType+c.attributes)
	}
	return "CREATE TABLE " + g.Quoted(schema) + " (" + strings.Join(append(clauses, g.clauses...), ", ") + ")" + g.options
}

// Inserts returns one statement per row. Some rows are duplicates, which are discarded if the table
// has a unique key.
func (g *Table) Inserts(schema string) []string {
	r := rand.New(rand.NewPCG(g.seed, 1))
	var inserts []string
	for range 2 + r.IntN(10) {
		var names, values []string
		for _, c := range g.columns {
			names, values = append(names, c.name), append(values, c.randomValue(r))
		}
		insert := fmt.Sprintf("INSERT IGNORE INTO %s (%s) VALUES (%s)", g.Quoted(schema), strings.Join(names, ", "), strings.Join(values, ", "))
		inserts = append(inserts, insert)
		if oneIn(r, 6) {
			inserts = append(inserts, insert)
		}
	}
	return inserts
}

// Changes returns UPDATE statements, each of which sets one column of one row. Every column is set
// to a random value. Some types have pairs of values that are easily mistaken for equal, such as
// 'a' and 'A'. A column of such a type is also set to the first value of a pair, and then to the
// second. Some statements might change nothing.
func (g *Table) Changes(schema string) []string {
	r := rand.New(rand.NewPCG(g.seed, 2))
	var changes []string
	for _, c := range g.columns {
		values := []string{c.randomValue(r)}
		if len(c.similar) > 0 {
			pair := pick(r, c.similar...)
			values = append(values, pair[:]...)
		}
		for _, v := range values {
			changes = append(changes, fmt.Sprintf("UPDATE IGNORE %s SET %s = %s LIMIT 1", g.Quoted(schema), c.name, v))
		}
	}
	return changes
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func oneIn(r *rand.Rand, n int) bool { return r.IntN(n) == 0 }
