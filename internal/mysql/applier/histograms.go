package applier

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/histogram"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

const (
	// analyzeTimeout limits how long read_only is cleared for one statement. The server samples a large table.
	analyzeTimeout = time.Minute
	// analyzeRetry is the delay before another attempt at a statement.
	analyzeRetry = 100 * time.Millisecond
	// busyTolerance limits how long an optional statement waits for other local work, such as the rebuild of an index.
	busyTolerance = 5 * time.Second
)

// Histograms changes the optimizer's histograms on a replica.
//
// While read_only is set, the server changes no histogram, and reports no error to its applier. It also skips
// the automatic update of histograms, and the update of the statistics that information_schema caches. The node
// therefore executes ANALYZE TABLE itself, without a GTID, and clears read_only for that time.
type Histograms struct {
	// Interrupt aborts a running HeldAlter. It is optional, and must be set before replication starts.
	Interrupt func()

	server *Controls
}

// Analyze waits until the server has executed the GTID set, and then does what the applier would skip of a
// replicated ANALYZE TABLE.
//
// DROP HISTOGRAM waits for locks as DDL does. Any other statement fails instead, because the master's histograms
// can be copied later; see Copy. Such a statement also gives way to a promotion.
func (h *Histograms) Analyze(ctx context.Context, executed string, q queryevent.Query) error {
	if err := h.server.Replica.AwaitExecuted(ctx, executed); err != nil {
		return err
	}
	s := syntax.ParseWhole(q.Text, q.Mode)
	if s.Histograms() == syntax.KeepsHistograms {
		if skips, err := h.skipsStatistics(ctx, q); err != nil || !skips {
			return err
		}
	}
	replica := h.server.Replica
	if s.Histograms() == syntax.DropsHistograms {
		defer replica.blockers.Watch(ctx, replicating, replica.tolerateReaders)()
		return h.attempt(ctx, q, s.Text(), true)
	}
	return replica.precedence.runOptional(ctx, func(ctx context.Context) error { return h.attempt(ctx, q, s.Text(), false) })
}

// attempt executes a logged statement, and repeats it after temporary failures.
func (h *Histograms) attempt(ctx context.Context, q queryevent.Query, text string, required bool) error {
	for began := time.Now(); ; {
		err := h.execute(ctx, func(ctx context.Context, conn *sql.Conn) error { return replay(ctx, conn, q, text) })
		busy, altering := errors.Is(err, sqladmin.ErrBusy), h.server.Life.Altering()
		switch {
		case busy && altering && required && h.Interrupt != nil:
			h.Interrupt()
		case busy && !altering && (required || time.Since(began) < busyTolerance):
		case errors.Is(err, histogram.ErrLocked) && required:
		case errors.Is(err, histogram.ErrRefused): // the master logs such statements too
			return nil
		default:
			return err
		}
		if err := retry.Sleep(ctx, analyzeRetry); err != nil {
			return err
		}
	}
}

// skipsStatistics reports whether a plain ANALYZE TABLE has more to do than a read-only server does.
func (h *Histograms) skipsStatistics(ctx context.Context, q queryevent.Query) (bool, error) {
	conn, end, err := h.server.Session(ctx)
	if err != nil {
		return false, err
	}
	defer end()
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	for _, object := range q.DDL().Objects {
		name := table.Name{Schema: object.Schema, Name: object.Name}
		if automatic, err := histogram.HasAutomatic(ctx, conn, name); err != nil || automatic {
			return automatic, err
		}
		if outdated, err := cacheIsOutdated(ctx, conn, name); err != nil || outdated {
			return outdated, err
		}
	}
	return false, nil
}

// cacheIsOutdated reports whether information_schema has cached other statistics of a table than InnoDB has. The
// cache is filled only on a writable server, so a replica has inherited it from its time as the master, or from a donor.
func cacheIsOutdated(ctx context.Context, conn *sql.Conn, name table.Name) (bool, error) {
	var found [2][]string
	for i, expiry := range []string{"DEFAULT", "0"} {
		err := table.Exec(ctx, conn, "SET SESSION information_schema_stats_expiry = "+expiry)
		if err == nil {
			found[i], err = table.Values[string](ctx, conn, `SELECT CONCAT_WS(' ', table_rows, data_length, index_length, auto_increment)
				FROM information_schema.tables WHERE table_schema = ? AND table_name = ?`, name.Schema, name.Name)
		}
		if err != nil {
			return false, fmt.Errorf("read the statistics of %v: %w", name, err)
		}
	}
	return !slices.Equal(found[0], found[1]), nil
}

// replay executes a logged statement with the settings that decide how it is parsed.
func replay(ctx context.Context, conn *sql.Conn, q queryevent.Query, text string) error {
	var modes []string
	if q.Mode.ANSIQuotes {
		modes = append(modes, "ANSI_QUOTES")
	}
	if q.Mode.NoBackslashEscapes {
		modes = append(modes, "NO_BACKSLASH_ESCAPES")
	}
	settings := []string{"SET SESSION sql_mode = '" + strings.Join(modes, ",") + "'"}
	if slices.ContainsFunc(q.DDL().Objects, func(n ddl.Name) bool { return n.Schema == q.Schema }) { // otherwise it need not exist
		settings = append(settings, "USE "+sqltext.Name(q.Schema))
	}
	if set := charset.ByCollation(q.Collation); set != nil { // only the server knows what it makes of invalid bytes
		settings = append(settings, "SET SESSION character_set_client = '"+set.Name+"'")
	}
	if err := table.Exec(ctx, conn, settings...); err != nil {
		return err
	}
	return histogram.Analyze(ctx, conn, text)
}

// Refresh updates the histograms with AUTO UPDATE. Call it after a replay that no master can be copied from.
// The applier must be idle.
func (h *Histograms) Refresh(ctx context.Context) error {
	session, end, err := h.server.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	statements, err := histogram.AutomaticUpdates(ctx, session)
	for _, statement := range statements {
		err = errors.Join(err, h.execute(ctx, func(ctx context.Context, conn *sql.Conn) error { return histogram.Analyze(ctx, conn, statement) }))
	}
	return err
}

// Copy stores another server's histograms. It first stops the applier, and then calls valid, which must fail if a
// statement may have changed their tables since they were read. It returns the server's refusal of each histogram, or nil.
func (h *Histograms) Copy(ctx context.Context, histograms []histogram.Histogram, valid func() error) (refusals []error, err error) {
	if h.server.Life.Altering() {
		return nil, sqladmin.ErrBusy
	}
	refusals = make([]error, len(histograms))
	store := func(ctx context.Context, conn *sql.Conn) error {
		for i, one := range histograms {
			err := one.Store(ctx, conn)
			if errors.Is(err, histogram.ErrRefused) {
				refusals[i] = err
			} else if err != nil {
				return err
			}
		}
		return nil
	}
	return refusals, h.server.Replica.WithoutApplier(ctx, func(ctx context.Context) error {
		if err := valid(); err != nil {
			return err
		}
		return h.server.Replica.precedence.runOptional(ctx, func(ctx context.Context) error { return h.executeLocked(ctx, store) })
	})
}

// execute calls f with a session of a writable server. The applier must be idle. Replication cannot be stopped
// meanwhile, so the server cannot become the master.
func (h *Histograms) execute(ctx context.Context, f func(context.Context, *sql.Conn) error) error {
	h.server.Replica.mu.Lock()
	defer h.server.Replica.mu.Unlock()
	return h.executeLocked(ctx, f)
}

// executeLocked is execute for a caller that holds Replica.mu.
func (h *Histograms) executeLocked(ctx context.Context, f func(context.Context, *sql.Conn) error) (failed error) {
	ctx, cancel := context.WithTimeout(ctx, analyzeTimeout)
	defer cancel()
	err := h.server.Repairs.Rows(ctx, func(conn *sql.Conn, _ SaveCleanup) error {
		if err := h.server.Local.ClearReadOnly(ctx, conn); err != nil {
			return err
		}
		if err := table.Exec(ctx, conn, sqladmin.ShortLockWait); err != nil {
			return err
		}
		failed = f(ctx, conn)
		return ctx.Err() // Rows then kills the session; the server still finishes a sample, which does not delay read_only
	})
	return errors.Join(err, failed)
}
