// Package histogram reads and writes the optimizer's histograms through SQL. The server changes a histogram only while
// read_only is off; see applier.Histograms.
package histogram

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Errors of ANALYZE TABLE.
var (
	ErrLocked  = errors.New("a session holds a conflicting lock")
	ErrRefused = errors.New("the server has refused the statement")
)

const (
	lastUpdated = `histogram->>'$."last-updated"'`
	isAutomatic = `histogram->>'$."auto-update"' = 'true'`
)

// Column identifies a histogram.
type Column struct {
	Schema string `json:"schema"`
	Table  string `json:"table"`
	Name   string `json:"name"`
}

func (c Column) String() string { return c.Schema + "." + c.Table + "." + c.Name }

func (c Column) update() string {
	return "ANALYZE LOCAL TABLE " + table.Name{Schema: c.Schema, Name: c.Table}.Quoted() + " UPDATE HISTOGRAM ON " + sqltext.Name(c.Name)
}

// Version identifies the contents of a histogram on one server.
type Version struct {
	Column  Column `json:"column"`
	Updated string `json:"updated"`
}

// Histogram is a histogram with its contents. It holds values of the column's rows.
type Histogram struct {
	Version Version `json:"version"`
	// Data is the server's JSON with a fixed time of the last update, so a copy has the same text. It is empty if the
	// column has no histogram.
	Data string `json:"data"`
}

// List returns a part of the server's histograms, in the order of their names.
func List(ctx context.Context, q table.Queryer, offset, limit int) ([]Version, error) {
	versions, err := table.Collect(ctx, q, "SELECT schema_name, table_name, column_name, LEFT("+lastUpdated+", 32)"+
		" FROM information_schema.column_statistics ORDER BY 1, 2, 3 LIMIT ? OFFSET ?", []any{limit, offset},
		func(v *Version) []any { return []any{&v.Column.Schema, &v.Column.Table, &v.Column.Name, &v.Updated} })
	if err != nil {
		return nil, fmt.Errorf("list histograms: %w", err)
	}
	return versions, nil
}

// Read returns the histogram of a column.
func Read(ctx context.Context, q table.Queryer, c Column) (Histogram, error) {
	h := Histogram{Version: Version{Column: c}}
	rows, err := table.Strings(ctx, q, "SELECT "+lastUpdated+`, JSON_SET(histogram, '$."last-updated"', '2000-01-01 00:00:00.000000')
		FROM information_schema.column_statistics WHERE schema_name = ? AND table_name = ? AND column_name = ?`, c.Schema, c.Table, c.Name)
	if err != nil {
		return h, fmt.Errorf("read the histogram on %v: %w", c, err)
	}
	if len(rows) > 0 {
		h.Version.Updated, h.Data = rows[0][0], rows[0][1]
	}
	return h, nil
}

// Store creates or replaces the histogram, without writing to the binary log.
func (h Histogram) Store(ctx context.Context, s table.Session) error {
	return Analyze(ctx, s, h.Version.Column.update()+" USING DATA "+sqltext.Text(h.Data))
}

// HasAutomatic reports whether a table has a histogram with AUTO UPDATE.
func HasAutomatic(ctx context.Context, q table.Queryer, name table.Name) (bool, error) {
	rows, err := table.Strings(ctx, q, "SELECT 1 FROM information_schema.column_statistics WHERE schema_name = ? AND table_name = ? AND "+isAutomatic,
		name.Schema, name.Name)
	if err != nil {
		return false, fmt.Errorf("list the histograms of %v: %w", name, err)
	}
	return len(rows) > 0, nil
}

// AutomaticUpdates returns the statements that update the histograms with AUTO UPDATE, for the tables whose rows
// have changed since the server started. It changes the session's information_schema_stats_expiry.
func AutomaticUpdates(ctx context.Context, s table.Session) (statements []string, err error) {
	if err := table.Exec(ctx, s, "SET SESSION information_schema_stats_expiry = 0"); err != nil {
		return nil, err
	}
	rows, err := table.Strings(ctx, s, `SELECT h.schema_name, h.table_name, h.column_name, histogram->>'$."number-of-buckets-specified"'
		FROM information_schema.column_statistics h WHERE `+isAutomatic+` AND (SELECT t.update_time FROM information_schema.tables t
		WHERE t.table_schema = h.schema_name AND t.table_name = h.table_name) IS NOT NULL`)
	if err != nil {
		return nil, fmt.Errorf("list histograms: %w", err)
	}
	for _, r := range rows {
		statements = append(statements, Column{r[0], r[1], r[2]}.update()+" WITH "+r[3]+" BUCKETS AUTO UPDATE")
	}
	return statements, nil
}

// Analyze executes an ANALYZE TABLE, which reports most errors as rows. It changes the session's lc_messages.
func Analyze(ctx context.Context, s table.Session, statement string) error {
	if err := table.Exec(ctx, s, "SET SESSION lc_messages = 'en_US'"); err != nil {
		return err
	}
	rows, err := table.Records[map[string]string](ctx, s, statement)
	if sqladmin.IsLockTimeout(err) {
		err = ErrLocked
	}
	for _, r := range rows {
		switch text := r["msg_text"]; {
		case !strings.EqualFold(r["msg_type"], "error"):
		case strings.HasPrefix(text, "Lock wait timeout"), strings.HasPrefix(text, "Deadlock"):
			err = ErrLocked
		case err == nil:
			err = fmt.Errorf("%w: %s", ErrRefused, text)
		}
	}
	if err != nil {
		return fmt.Errorf("analyze a table: %w", err)
	}
	return nil
}
