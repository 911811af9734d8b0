// Package inventory lists what a MySQL server holds, in a form that is comparable across releases
// from 5.7 on: rows, definitions, accounts and events.
//
// The migration tests compare the inventories of the source and the destination. The package shares
// no code with the product. It ignores only the differences between releases that normalize.go
// lists.
package inventory

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Inventory maps the name of a fact, such as "column shop.t.id", to its value.
type Inventory map[string]string

// Options select what to list. Both sides of a comparison need the same options.
type Options struct {
	// Legacy is for comparisons with MySQL 5.7. It ignores details that 5.7 prints differently or
	// does not have.
	Legacy bool
	// SkipRows names the tables, as schema.table, whose rows are not listed because they are still
	// changing.
	SkipRows []string
	// AccountPrefix selects accounts by the beginning of the user name.
	AccountPrefix string
	// ASCIILogins makes the function Logins skip user names with non-ASCII characters. Set it for a
	// server that ignores the client's character set, and therefore misreads such names.
	ASCIILogins bool
}

// A Part adds one category of facts to an inventory.
type Part func(*reader)

// Take reads the given parts of a server's inventory. The listed objects and rows must not change
// during the call.
func Take(ctx context.Context, db *sql.DB, o Options, parts ...Part) (Inventory, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Raw(func(any) error { return driver.ErrBadConn }) //nolint:errcheck // discards the session
	const settings = "SET NAMES utf8mb4, character_set_results = binary, time_zone = '+00:00', sql_mode = ''"
	if _, err := conn.ExecContext(ctx, settings); err != nil {
		return nil, err
	}
	r := &reader{Options: o, ctx: ctx, conn: conn, facts: Inventory{}}
	for _, part := range parts {
		part(r)
	}
	return r.facts, r.err
}

// Diff describes the facts that differ, or returns nil.
func Diff(want, got Inventory) (differences []string) {
	all := maps.Clone(want)
	maps.Copy(all, got)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		a, inWant := want[name]
		b, inGot := got[name]
		switch {
		case !inGot:
			differences = append(differences, fmt.Sprintf("%s is missing: %.200q", name, a))
		case !inWant:
			differences = append(differences, fmt.Sprintf("%s is extra: %.200q", name, b))
		case a != b:
			from := 0
			for from < min(len(a), len(b)) && a[from] == b[from] {
				from++
			}
			from = max(0, from-80)
			differences = append(differences, fmt.Sprintf("%s differs from byte %d on:\n   want %.240q\n    got %.240q", name, from, a[from:], b[from:]))
		}
	}
	return differences
}

// reader queries a server and collects the facts of its inventory. After the first error, all
// queries return nothing.
type reader struct {
	Options
	ctx   context.Context // lives for one call of Take
	conn  *sql.Conn
	facts Inventory
	err   error
}

// null is the string that represents SQL NULL in results. No real value consists of these bytes.
const null = "\x00NULL\x00"

// record holds the values of one row, keyed by lowercase column name.
type record map[string]string

// query runs a prepared statement, since only the binary protocol carries floating-point values
// exactly.
func (r *reader) query(text string) (records []record) {
	if r.err != nil {
		return nil
	}
	if records, r.err = queryPrepared(r.ctx, r.conn, text); r.err != nil {
		r.err = fmt.Errorf("%.300s: %w", text, r.err)
	}
	return records
}

func queryPrepared(ctx context.Context, conn *sql.Conn, text string) (records []record, err error) {
	stmt, err := conn.PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	defer stmt.Close() //nolint:errcheck // the session is discarded
	rows, err := stmt.QueryContext(ctx)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	values, targets := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		row := record{}
		for i, v := range values {
			if !v.Valid {
				v.String = null
			}
			row[strings.ToLower(names[i])] = v.String
		}
		records = append(records, row)
	}
	return records, rows.Err()
}

// join joins the row's values for the given columns, whose names are separated by spaces.
func (row record) join(columns, separator string) string {
	var values []string
	for column := range strings.FieldsSeq(columns) {
		values = append(values, strings.ReplaceAll(row[column], null, "NULL"))
	}
	return strings.Join(values, separator)
}

// add records an object as one fact. The value of the fact lists the given attributes, except those
// that are absent, NULL or empty.
func (r *reader) add(object string, row record, attributes string) {
	var values []string
	for attribute := range strings.FieldsSeq(attributes) {
		if value, known := row[attribute]; known && value != null && value != "" {
			values = append(values, attribute+"="+r.normalize(attribute, value))
		}
	}
	r.facts[object] = strings.Join(values, " ")
}

// userSchema is appended to a column name to form an SQL condition that excludes the system
// schemas.
const userSchema = " NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"

func quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
