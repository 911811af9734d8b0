package replicator

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// When DDL stores values in a table, each server computes those values itself, and different MySQL
// releases can get different results. A cut-over therefore compares the rows of all tables that
// were altered after the last complete comparison started.

const (
	// maxFinalCompareRows and finalCompareTimeout limit the last comparison of rows in a cut-over,
	// which runs while writes are blocked. If either limit is exceeded, the cut-over fails.
	maxFinalCompareRows = 500_000
	finalCompareTimeout = 15 * time.Second
)

// alterations records when table DDL and row changes were read from the source. It is safe for concurrent use.
type alterations struct {
	tracker schema.Tracker
	rows    schema.Tracker
	epoch   atomic.Uint64
}

// beginEpoch is called whenever this node starts to read the source's binary log. If the leader's
// epoch (term) has changed since the last call, beginEpoch marks all tables as altered, because
// another leader may have replicated DDL that this node has not seen.
func (a *alterations) beginEpoch(epoch uint64) {
	if a.epoch.Swap(epoch) != epoch {
		a.record(nil)
	}
}

// record notes that DDL has altered the given tables. An empty list means that any table might have
// been altered.
func (a *alterations) record(tables []schema.Pattern) {
	if len(tables) == 0 {
		tables = []schema.Pattern{{}}
	}
	a.tracker.Record(time.Now(), tables...)
}

// recordRows notes that row events have changed the given tables.
func (a *alterations) recordRows(tables []schema.Pattern) { a.rows.Record(time.Now(), tables...) }

// loggedSince reports whether row events or DDL for a table were read at or after time t.
func (a *alterations) loggedSince(n table.Name, t time.Time) bool {
	return !a.rows.LastOf(n).Before(t) || !a.tracker.LastOf(n).Before(t)
}

// last returns the time at which the newest DDL was read from the source.
func (a *alterations) last() time.Time { return a.tracker.Last() }

// since returns a predicate that selects the tables that might have been altered at or after time
// t. If no table was altered in that period, the predicate is nil.
func (a *alterations) since(t time.Time) func(table.Name) bool {
	if a.last().Before(t) {
		return nil
	}
	return func(n table.Name) bool { return !a.tracker.LastOf(n).Before(t) }
}

// comparesRows reports whether a cut-over requires that all rows have been compared.
func comparesRows(accept []string) bool { return !slices.Contains(accept, api.NotCompared) }

// remainingTables returns a predicate that selects the tables whose rows the cut-over must still
// compare, or nil if there are none. It selects:
//
//   - tables that the last complete comparison skipped;
//   - tables that were altered after that comparison started;
//   - tables that may have changed without binary logging.
//
// Tables whose differences the operator has accepted are left out.
func (c *cutover) remainingTables(st State, unlogged suspectTables) func(table.Name) bool {
	altered, skipped := c.altered.since(c.comparison.coveredFrom(st)), map[table.Name]bool{}
	for _, name := range slices.Concat(unlogged.required, unlogged.precautionary) {
		skipped[name] = !slices.Contains(st.Accept, name.String())
	}
	for _, s := range c.comparison.skippedTables() {
		if !slices.Contains(st.Accept, s.Table.String()) {
			skipped[s.Table] = true
		}
	}
	if altered == nil && len(skipped) == 0 {
		return nil
	}
	return func(n table.Name) bool {
		return skipped[n] || (altered != nil && altered(n) && !slices.Contains(st.Accept, n.String()))
	}
}

// compareRemaining is the last comparison of rows in a cut-over. It covers the tables that the last
// complete comparison skipped, and those that may have diverged since; see remainingTables. Writes
// on the source must have stopped, and this node's server must have applied every write.
func (c *cutover) compareRemaining(ctx context.Context, st State) error {
	if st.Force {
		return nil
	}
	if len(c.dueForRecopy(st)) > 0 {
		return errRecopying
	}
	if _, err := c.judgeRows(staleRows(st), st.Accept); err != nil || !comparesRows(st.Accept) {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, finalCompareTimeout)
	defer cancel()
	unlogged, err := c.suspectUnlogged(limited, st, st.Accept)
	rows := importer.Comparison{Only: c.remainingTables(st, unlogged)}
	if rows.Only == nil || err != nil {
		return err
	}
	err = c.withStoppedSource(limited, st, func(v importer.View) (err error) {
		err = rows.List(limited, v)
		for more := rows.About <= maxFinalCompareRows; more && err == nil && len(rows.Differ) == 0; {
			_, more, err = rows.Next(limited, v)
		}
		return err
	})
	switch {
	case len(rows.Differ) > 0:
		if marked, _ := c.markDiffering(ctx, rows.Differ); marked { // if marking fails, the difference is reported below
			return errRecopying
		}
		// Mark the table as altered, so that the last complete comparison no longer counts as proof
		// that its rows are equal.
		c.altered.record([]schema.Pattern{schema.Pattern(rows.Differ[0].Table)})
		_, err = c.judgeRows(differingRows([]api.RowDifference{rows.Differ[0].Report()}), nil)
	case rows.About > maxFinalCompareRows, err != nil && limited.Err() != nil:
		err = api.Refused(api.NotCompared,
			"tables were altered or skipped, or the leader changed, and comparing their rows would stop writes for too long",
			"repeat the command while no DDL runs on the source; 'phxsql import status' lists skipped tables, which --accept can name")
	case err != nil:
		err = fmt.Errorf("compare the altered and skipped tables: %w", err)
	default:
		_, err = tablesSkipped.judge(skippedRows(rows.Skipped), nil)
	}
	return err
}

// withStoppedSource calls f with snapshots of both servers. Writes must have stopped on both.
func (c *cutover) withStoppedSource(ctx context.Context, st State, f func(importer.View) error) error {
	return c.withImporterSource(ctx, st, func(src *importer.Source) error {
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
		return f(importer.View{There: reader, Here: local, Source: src, Stopped: true})
	})
}

// withImporterSource calls f with new connections to the source.
func (c *cutover) withImporterSource(ctx context.Context, st State, f func(*importer.Source) error) error {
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
	return f(src)
}
