package continuity

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// store is what the new master's mysqld holds after the committed cases.
type store struct {
	t  *testing.T
	db *sql.DB
	// commits describes the events of each transaction that the new master has run itself. Its binary log does not
	// have those that it has applied as a follower.
	commits []string
}

func openStore(t *testing.T, ctx context.Context, master *drill.Node) *store {
	const typeColumn, infoColumn = 2, 5 // of SHOW BINLOG EVENTS
	s := &store{t: t, db: fixture.OpenSocket(t, master)}
	for _, file := range queryRows(t, ctx, s.db, "SHOW BINARY LOGS") {
		for _, event := range queryRows(t, ctx, s.db, "SHOW BINLOG EVENTS IN '"+file[0]+"'") {
			if event[typeColumn] == "Gtid" {
				s.commits = append(s.commits, "")
			} else if len(s.commits) > 0 {
				s.commits[len(s.commits)-1] += event[infoColumn] + "\n"
			}
		}
	}
	return s
}

// checkOnce compares a case's objects with their twins, on which the same statements have run without a failure. It also
// counts the new master's commits, because repeating some statements would not change the objects.
func (s *store) checkOnce(ctx context.Context, c committedCase, table, twin string) {
	if got, want := s.contents(ctx, table), s.contents(ctx, twin); got != want {
		s.t.Errorf("%s: the new master has\n%swant\n%s", c.text, got, want)
	}
	count := 0
	for _, events := range s.commits {
		if strings.Contains(events, table) {
			count++
		}
	}
	if count != c.newCommits {
		s.t.Errorf("%s: the new master has committed %d transactions, want %d", c.text, count, c.newCommits)
	}
}

// contents describes all objects whose names begin with the prefix, with # in its place.
func (s *store) contents(ctx context.Context, prefix string) string {
	var text strings.Builder
	for _, query := range []string{
		"SHOW DATABASES LIKE '#%'",
		"SELECT trigger_name FROM information_schema.triggers WHERE trigger_name LIKE '#%' ORDER BY 1",
		"SELECT user, authentication_string != '' FROM mysql.user WHERE user = '#'",
	} {
		fmt.Fprintf(&text, "%q\n", queryRows(s.t, ctx, s.db, strings.ReplaceAll(query, "#", prefix)))
	}
	for _, table := range queryRows(s.t, ctx, s.db, "SHOW TABLES FROM app LIKE '"+prefix+"%'") {
		columns := queryRows(s.t, ctx, s.db, "SHOW COLUMNS FROM app."+table[0])
		rows := queryRows(s.t, ctx, s.db, "SELECT * FROM app."+table[0])
		slices.SortFunc(rows, slices.Compare)
		fmt.Fprintf(&text, "%s %q: %q\n", table[0], columns, rows)
	}
	return strings.ReplaceAll(text.String(), prefix, "#")
}

type rowSource interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// queryRows returns the result of a query as text.
func queryRows(t *testing.T, ctx context.Context, source rowSource, query string) (result [][]string) {
	t.Helper()
	rows, err := source.QueryContext(ctx, query)
	fixture.NoError(t, err)
	defer rows.Close()
	names, err := rows.Columns()
	fixture.NoError(t, err)
	values := make([]sql.NullString, len(names))
	targets := make([]any, len(names))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		fixture.NoError(t, rows.Scan(targets...))
		row := slices.Repeat([]string{"NULL"}, len(values))
		for i, value := range values {
			if value.Valid {
				row[i] = value.String
			}
		}
		result = append(result, row)
	}
	fixture.NoError(t, rows.Err())
	return result
}
