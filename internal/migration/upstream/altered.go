package upstream

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// When DDL stores values in a table, each server computes those values itself, and different MySQL
// releases can get different results. A cut-over therefore compares the rows of all tables that
// were altered after the last complete comparison started.

const (
	// maxFinalCompareRows and finalCompareTimeout limit the comparison that runs while writes are
	// blocked. If either is exceeded, the cut-over fails.
	maxFinalCompareRows = 500_000
	finalCompareTimeout = 15 * time.Second
)

// alterations records when table DDL was read from the source. It is safe for concurrent use.
type alterations struct {
	tracker ddl.Tracker
	epoch   atomic.Uint64
}

// beginEpoch is called when this node starts to read the source's binary log. If the epoch is new,
// all tables are marked as altered, because another leader might have read DDL in the meantime.
func (a *alterations) beginEpoch(epoch uint64) {
	if a.epoch.Swap(epoch) != epoch {
		a.record(nil)
	}
}

// record notes that DDL has altered the given tables. An empty list means that any table might have
// been altered.
func (a *alterations) record(tables []ddl.Name) { a.tracker.Record(tables, time.Now()) }

// last returns the time at which the newest DDL was read from the source.
func (a *alterations) last() time.Time { return a.tracker.Last() }

// since returns a predicate that selects the tables that might have been altered at or after time
// t. If no table was altered in that period, the predicate is nil.
func (a *alterations) since(t time.Time) func(table.Name) bool {
	if a.last().Before(t) {
		return nil
	}
	return func(n table.Name) bool { return !a.tracker.LastOf(n.Schema, n.Name).Before(t) }
}

// comparesRows reports whether a cut-over requires that all rows have been compared.
func (c *cutover) comparesRows(accept []string) bool {
	return c.o.Audit().Enabled && !slices.Contains(accept, api.NotCompared)
}

// compareAltered compares the rows of the tables that were altered after the last complete
// comparison started. Writes on the source must have stopped, and this node's server must have
// applied every write. The returned notices name the tables that were skipped.
func (c *cutover) compareAltered(ctx context.Context, st State) ([]api.Problem, error) {
	rows := importer.Comparison{Only: c.altered.since(c.comparison.coveredFrom(st))}
	if rows.Only == nil || st.Force || !c.comparesRows(st.Accept) {
		return nil, nil
	}
	limited, cancel := context.WithTimeout(ctx, finalCompareTimeout)
	defer cancel()
	err := c.withStoppedSource(limited, st, func(v importer.View) (err error) {
		err = rows.List(limited, v)
		for more := rows.About <= maxFinalCompareRows; more && err == nil && len(rows.Differ) == 0; {
			_, more, err = rows.Next(limited, v)
		}
		return err
	})
	switch {
	case len(rows.Differ) > 0:
		return nil, errRowsDiffer([]string{rows.Differ[0].String()})
	case rows.About > maxFinalCompareRows, err != nil && limited.Err() != nil:
		return nil, api.Refused(api.NotCompared,
			"table definitions or the leader changed during the cut-over, and comparing the rows again would stop writes for too long",
			"repeat the command while no DDL runs on the source")
	case err != nil:
		return nil, fmt.Errorf("compare the altered tables: %w", err)
	case len(rows.Skipped) > 0:
		return []api.Problem{notice(api.NotCompared, "not compared with the source", rows.Skipped, "compare these tables yourself")}, nil
	}
	return nil, nil
}

// withStoppedSource calls f with snapshots of both servers. Writes must have stopped on both.
func (c *cutover) withStoppedSource(ctx context.Context, st State, f func(importer.View) error) error {
	creds, err := c.account.login(st)
	if err != nil {
		return err
	}
	src, err := openImporterSource(ctx, creds)
	if err != nil {
		return err
	}
	defer src.Close() //nolint:errcheck // the connection was only used for reading
	src.Select(st.Filter)
	reader, _, closeSource, err := src.StartSnapshot(ctx)
	if err != nil {
		return err
	}
	defer closeSource()
	local, end, err := c.localSnapshot(ctx)
	if err != nil {
		return err
	}
	defer end()
	return f(importer.View{There: reader, Here: local, Source: src})
}
