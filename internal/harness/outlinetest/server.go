// Package outlinetest compares the outline of a statement with what a stock server makes of it.
package outlinetest

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Schema is the default schema of the compared statements.
const Schema = "test"

// Oracle is a server that shows which tables it opens to prepare a statement. It creates each table
// that the server misses, so it needs no knowledge of the statement.
type Oracle struct {
	DB   *sql.DB // has one connection
	Mode sqltext.Mode
	// Accepted counts the statements without a syntax error, and Compared those that have opened
	// tables.
	Accepted, Compared int

	t *testing.T
}

// Start starts the server.
func Start(t *testing.T) *Oracle {
	server := mysqltest.Start(t, mysqltest.Options{})
	server.DB.SetMaxOpenConns(1)
	server.Exec(t, "SET sql_log_bin = 0", "CREATE DATABASE IF NOT EXISTS "+Schema, "USE "+Schema)
	o := &Oracle{DB: server.DB, t: t}
	var version string
	if err := o.DB.QueryRowContext(t.Context(), "SELECT VERSION()").Scan(&version); err != nil {
		t.Fatal(err)
	}
	o.Mode.Version = sqltext.ParseVersion(version)
	return o
}

// The server's errors.
const (
	errNoSchema       = 1049
	errNoTable        = 1146
	errNotPreparable  = 1295
	errUnknownColumn  = 1054
	errUnknownRoutine = 1305
)

// mustBeUnknown matches a routine in another language, and DDL for a database without a name, which
// the server rejects only when it executes the statement.
var mustBeUnknown = regexp.MustCompile("(?is)^create\\b.*\\b(function|procedure)\\b.*\\blanguage\\s+(javascript|python|ruby)|^\\w+ database ``(\\s|$)")

// Check returns how the outline of a statement differs from the server's view, or "".
func (o *Oracle) Check(text string) string {
	if !utf8.ValidString(text) { // the connection uses UTF-8, so the server would read other names
		return ""
	}
	code := o.prepare(text)
	// After any other error, the server may not have read the whole statement, or opened all
	// tables.
	if !slices.Contains([]uint16{0, errNotPreparable, errUnknownColumn, errUnknownRoutine}, code) {
		return ""
	}
	s := syntax.ParseText(text, o.Mode)
	if len(s.Tokens) == 0 || (code == errUnknownColumn && mayChangeDerivedTable(s)) {
		return ""
	}
	o.Accepted++
	if s.Unknown != mustBeUnknown.MatchString(text) {
		return fmt.Sprintf("the server reads the statement, and Unknown is %v", s.Unknown)
	}
	opened := o.openTables()
	opensAll := s.Kind == syntax.Query || s.Kind == syntax.Do || s.Kind == syntax.Set || s.IsWrite()
	if !opensAll || code == errNotPreparable || (code != 0 && len(opened) == 0) {
		return ""
	}
	o.Compared += min(len(opened), 1)
	return compare(s, opened)
}

// mayChangeDerivedTable reports whether an outline may be unknown because the statement changes a
// derived table. The server refuses that too, but only after it has found all columns.
func mayChangeDerivedTable(s *syntax.Statement) bool {
	if !s.Unknown || (s.Kind != syntax.Update && s.Kind != syntax.Delete) {
		return false
	}
	stored := slices.DeleteFunc(slices.Clone(s.Tables), func(t syntax.Table) bool { return t.Block != s.Main })
	return len(stored) < s.Main.Joined
}

func compare(s *syntax.Statement, opened map[string]bool) string {
	named, needed := map[string]bool{}, map[string]bool{}
	for _, t := range s.Tables {
		if schema := cmp.Or(t.Schema, Schema); !isSystemSchema(schema) {
			name := schema + "." + t.Name.Name
			named[name] = true
			needed[name] = needed[name] || !isInWith(t.Block) // the server skips an unused common table expression
		}
	}
	for name := range opened {
		needed[name] = needed[name] || !named[name]
	}
	for name, must := range needed {
		if must && named[name] != opened[name] {
			return fmt.Sprintf("the outline has %q, and the server opens %q", slices.Sorted(maps.Keys(named)), slices.Sorted(maps.Keys(opened)))
		}
	}
	return ""
}

func isInWith(b *syntax.QueryBlock) bool {
	for ; b != nil; b = b.Parent {
		if b.Position == syntax.InWith {
			return true
		}
	}
	return false
}

func isSystemSchema(name string) bool {
	return slices.Contains([]string{"mysql", "sys", "information_schema", "performance_schema"}, strings.ToLower(name))
}

var missing = regexp.MustCompile(`(?s)^(?:Table '([^.]*)\.(.*)' doesn't exist|Unknown database '(.*)')$`)

// prepare closes all tables, and then prepares a statement. It returns the server's error, or 0.
func (o *Oracle) prepare(text string) uint16 {
	for ctx := o.t.Context(); ; {
		if _, err := o.DB.ExecContext(ctx, "FLUSH LOCAL TABLES"); err != nil {
			o.t.Fatal(err)
		}
		prepared, err := o.DB.PrepareContext(ctx, text)
		if err == nil {
			err = prepared.Close()
		}
		refusal, refused := errors.AsType[*mysql.MySQLError](err)
		switch {
		case err == nil:
			return 0
		case !refused:
			o.t.Fatalf("%q: %v", text, err)
		case (refusal.Number != errNoTable && refusal.Number != errNoSchema) || !o.create(missing.FindStringSubmatch(refusal.Message)):
			return refusal.Number
		}
	}
}

// create creates the table or schema that an error names, and reports whether it could.
func (o *Oracle) create(match []string) bool {
	if match == nil || isSystemSchema(match[1]) {
		return false
	}
	statement := "CREATE DATABASE " + sqltext.Name(match[3])
	if match[3] == "" {
		statement = "CREATE TABLE " + sqltext.Name(match[1]) + "." + sqltext.Name(match[2]) + " (id INT, a INT, b INT, c INT) ENGINE = MEMORY"
	}
	_, err := o.DB.ExecContext(o.t.Context(), statement)
	return err == nil
}

// openTables returns the tables of users that are in the server's table cache.
func (o *Oracle) openTables() map[string]bool {
	rows, err := o.DB.QueryContext(o.t.Context(), "SHOW OPEN TABLES")
	if err != nil {
		o.t.Fatal(err)
	}
	defer rows.Close()
	opened := map[string]bool{}
	for rows.Next() {
		var schema, name string
		if err := rows.Scan(&schema, &name, new(int), new(int)); err != nil {
			o.t.Fatal(err)
		}
		if !isSystemSchema(schema) {
			opened[schema+"."+name] = true
		}
	}
	if err := rows.Err(); err != nil {
		o.t.Fatal(err)
	}
	return opened
}
