package table

import (
	"context"
	"database/sql"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/schema"
)

// Queryer runs queries. It is a single session or a connection pool.
type Queryer interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Each calls f for each row of a query, and stops at the first error.
func Each(ctx context.Context, s Queryer, query string, args []any, f func(*sql.Rows) error) error {
	rows, err := s.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := f(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// Collect returns one T for each row of a query. The callback returns the destinations for the
// columns, as for sql.Rows.Scan. Collect, Values, Strings and Records can safely read
// information_schema.processlist; see Inspect.
func Collect[T any](ctx context.Context, q Queryer, query string, args []any, fields func(*T) []any) ([]T, error) {
	return collect(ctx, q, query, args, func(rows *sql.Rows) (item T, err error) {
		err = rows.Scan(fields(&item)...)
		return item, err
	})
}

func collect[T any](ctx context.Context, q Queryer, query string, args []any, scan func(*sql.Rows) (T, error)) ([]T, error) {
	var all []T
	err := Inspect(ctx, q, query, args, func(rows *sql.Rows) error {
		item, err := scan(rows)
		all = append(all, item)
		return err
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Values returns the result of a query that has one column.
func Values[T any](ctx context.Context, q Queryer, query string, args ...any) ([]T, error) {
	return Collect(ctx, q, query, args, func(value *T) []any { return []any{value} })
}

// Strings returns the rows of a query as strings. NULL becomes the empty string.
func Strings(ctx context.Context, q Queryer, query string, args ...any) ([][]string, error) {
	return collect(ctx, q, query, args, func(rows *sql.Rows) ([]string, error) {
		_, values, err := scanStrings(rows)
		return values, err
	})
}

// Loader returns a loader of definitions that queries q.
func Loader(ctx context.Context, q Queryer) schema.Loader {
	return func(rest string, expressions ...string) ([][]string, error) {
		return Strings(ctx, q, "SELECT "+strings.Join(expressions, ", ")+" "+rest)
	}
}

// Records returns the rows of a query as maps from lowercase column names to values. NULL becomes
// the empty string. Use it for SHOW statements and system tables, whose column names are more
// stable across versions than their column order.
func Records[R ~map[string]string](ctx context.Context, q Queryer, query string, args ...any) ([]R, error) {
	return collect(ctx, q, query, args, scanRecord[R])
}

func scanRecord[R ~map[string]string](rows *sql.Rows) (R, error) {
	names, values, err := scanStrings(rows)
	record := make(R, len(values))
	for i, value := range values {
		record[strings.ToLower(names[i])] = value
	}
	return record, err
}

// ResultSets returns the rows of each result set of a multi-statement query, as Records does. The
// first statement must have a result set.
func ResultSets(ctx context.Context, q Queryer, query string) (sets [][]map[string]string, err error) {
	rows, err := q.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for more := true; more; more = rows.NextResultSet() {
		var set []map[string]string
		for rows.Next() {
			record, err := scanRecord[map[string]string](rows)
			if err != nil {
				return nil, err
			}
			set = append(set, record)
		}
		sets = append(sets, set)
	}
	return sets, rows.Err()
}

// FirstRecord returns the first row of a query as a map, as Records does. It returns nil if there
// are no rows.
func FirstRecord(ctx context.Context, q Queryer, query string) (map[string]string, error) {
	records, err := Records[map[string]string](ctx, q, query)
	if len(records) == 0 {
		return nil, err
	}
	return records[0], nil
}

// scanStrings returns the names and values of the columns of the current row.
func scanStrings(rows *sql.Rows) (names, values []string, err error) {
	if names, err = rows.Columns(); err != nil {
		return nil, nil, err
	}
	scanned, into := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range scanned {
		into[i] = &scanned[i]
	}
	err = rows.Scan(into...)
	for _, value := range scanned {
		values = append(values, value.String)
	}
	return names, values, err
}

// Exec executes statements in order, and stops at the first error.
func Exec(ctx context.Context, s Session, statements ...string) error {
	for _, statement := range statements {
		if _, err := s.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}
