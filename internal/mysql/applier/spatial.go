package applier

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// indexRetry is the delay before an index change is retried.
	indexRetry = 50 * time.Millisecond
	// indexChangeTimeout limits one attempt to change the visibility of indexes, which modifies
	// only metadata.
	indexChangeTimeout = time.Minute
)

// SpatialIndexes works around a defect of MySQL's applier. To find a row in a table without a
// primary key or an equivalent unique key, the applier searches the first visible index that is
// neither functional nor FULLTEXT. If that index is SPATIAL, the applier finds nothing and stops
// with error 1032. The applier skips invisible indexes, so the SPATIAL indexes are hidden, on this
// server only, while changes to such a table are applied.
//
// The names of the hidden indexes are stored in the table's SECONDARY_ENGINE_ATTRIBUTE, so they
// survive a crash and are part of any clone or backup. Starting the server and stopping replication
// both make hidden indexes visible, so a master never has a hidden index.
type SpatialIndexes struct {
	server *Controls
	// Interrupt aborts a running HeldAlter, that is, an ALTER TABLE that this follower has started
	// before the master has committed it. Indexes cannot be changed while such a statement is
	// running. The field is optional, and must be set before replication starts.
	Interrupt func()

	mu     sync.Mutex   // held during each index change, so that Replica.Stop waits for it
	tables []table.Name // the tables that may have hidden indexes
	hidden atomic.Bool  // whether any table may have hidden indexes
}

// hiddenRecord is the SECONDARY_ENGINE_ATTRIBUTE of a table with hidden indexes.
type hiddenRecord struct {
	Indexes  []string `json:"phxsql_hidden_indexes"`
	Original string   `json:"original"` // the attribute's value before the indexes were hidden
}

// Hidden reports whether any index on this server might currently be hidden from the applier.
func (s *SpatialIndexes) Hidden() bool { return s.hidden.Load() }

// Hide waits until the server has executed the GTID set, and then hides the SPATIAL indexes that
// the applier would search in these tables. Like replicated DDL, it waits for the metadata locks
// that clients hold on these tables.
func (s *SpatialIndexes) Hide(ctx context.Context, executed string, tables []table.Name) error {
	if err := s.server.Replica.AwaitExecuted(ctx, executed); err != nil {
		return err
	}
	for _, name := range tables {
		indexes, err := sqladmin.SearchedSpatial(ctx, s.server.DB(), name)
		if err == nil && len(indexes) > 0 {
			err = s.retryChange(ctx, func() error { return s.hide(ctx, name, indexes) }, s.evictPrepared)
		}
		if err != nil {
			return fmt.Errorf("hide SPATIAL indexes: %w", err)
		}
	}
	return nil
}

// Show waits until the server has executed the GTID set, and then makes all hidden indexes visible.
func (s *SpatialIndexes) Show(ctx context.Context, executed string) error {
	if err := s.server.Replica.AwaitExecuted(ctx, executed); err != nil {
		return err
	}
	return s.retryChange(ctx, func() error { return s.show(ctx) }, nil)
}

// showAtStop makes all hidden indexes visible once replication has stopped.
func (s *SpatialIndexes) showAtStop(ctx context.Context) error {
	s.mu.Lock() // wait for any index change; later attempts see that replication has stopped
	none := len(s.tables) == 0
	s.mu.Unlock()
	if none {
		return nil
	}
	return s.retryChange(ctx, func() error { return s.show(ctx) }, nil)
}

// showAtStart makes all hidden indexes visible when the server starts. Indexes may have been hidden
// when the server stopped or its data was copied. The caller holds Supervisor.Work.
func (s *SpatialIndexes) showAtStart(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	s.tables, err = table.Collect(ctx, s.server.DB(), `SELECT table_schema, table_name FROM information_schema.tables_extensions
		WHERE JSON_CONTAINS_PATH(secondary_engine_attribute, 'one', '$.phxsql_hidden_indexes')`, nil, func(name *table.Name) []any {
		return []any{&name.Schema, &name.Name}
	})
	if err != nil {
		return fmt.Errorf("find hidden indexes: %w", err)
	}
	return s.show(ctx)
}

// retryChange runs the callback "change", which hides or shows indexes, while holding
// Supervisor.Work and s.mu. It retries if the server is busy or a lock wait times out. After each
// timeout, it calls the callback "blocked" unless that is nil, and gives up if that callback
// returns an error.
func (s *SpatialIndexes) retryChange(ctx context.Context, change func() error, blocked func(context.Context) error) error {
	for warned := false; ; {
		err := sqladmin.ErrBusy
		if s.server.Life.Work.TryLock() {
			s.mu.Lock()
			err = change()
			s.mu.Unlock()
			s.server.Life.Work.Unlock()
		}
		if sqladmin.IsLockTimeout(err) && !warned {
			warned = true
			s.server.Logger().Warn("replication waits for a metadata lock on a table with a SPATIAL index and no key", telemetry.KeyError, err)
		}
		switch {
		case sqladmin.IsLockTimeout(err) && blocked != nil:
			if err := blocked(ctx); err != nil {
				return err
			}
		case errors.Is(err, sqladmin.ErrBusy) && s.server.Life.Altering() && s.Interrupt != nil:
			s.Interrupt()
		case !sqladmin.IsLockTimeout(err) && !errors.Is(err, sqladmin.ErrBusy):
			return err
		}
		if err := retry.Sleep(ctx, indexRetry); err != nil {
			return err
		}
	}
}

// evictPrepared rolls back prepared XA transactions on this replica, to prevent a deadlock. Such a
// transaction may hold the metadata lock for which Hide is waiting. It would never release that
// lock, because the replica receives no further transactions, including the XA COMMIT or XA
// ROLLBACK, until Hide returns.
func (s *SpatialIndexes) evictPrepared(ctx context.Context) error {
	if err := s.server.EvictPrepared(ctx); !errors.Is(err, sqladmin.ErrBusy) {
		return err
	}
	return nil
}

func (s *SpatialIndexes) hide(ctx context.Context, name table.Name, indexes []string) error {
	if !slices.Contains(s.tables, name) {
		s.tables = append(s.tables, name)
	}
	// Set s.hidden before changing any index, so that a caller can cancel ctx and then trust
	// Hidden. If Hidden still returns false, the cancellation came early enough to prevent the
	// change.
	s.hidden.Store(true)
	if st, err := s.server.Replica.Status(ctx); err != nil || (!st.IO && !st.SQL) {
		return err // hide nothing if replication has stopped, because the server may become the master at any time
	}
	record, err := s.record(ctx, name)
	if err != nil {
		return err
	}
	record.Indexes = slices.Compact(slices.Sorted(slices.Values(append(record.Indexes, indexes...))))
	attribute, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return s.alter(ctx, name, setAttribute(string(attribute)), setVisibility(indexes, "INVISIBLE"))
}

func (s *SpatialIndexes) show(ctx context.Context) error {
	for ; len(s.tables) > 0; s.tables = s.tables[1:] {
		name := s.tables[0]
		record, err := s.record(ctx, name)
		if err == nil && len(record.Indexes) > 0 {
			err = s.restore(ctx, name, record)
		}
		if err != nil {
			return fmt.Errorf("show SPATIAL indexes: %w", err)
		}
	}
	s.hidden.Store(false)
	return nil
}

// restore makes a table's hidden indexes visible again. The parameter record lists them, as read
// from the table's SECONDARY_ENGINE_ATTRIBUTE. restore ignores listed indexes that do not exist.
// The list can be outdated or edited if the table was loaded from a dump of a follower.
func (s *SpatialIndexes) restore(ctx context.Context, name table.Name, record hiddenRecord) error {
	parts, err := table.Records[map[string]string](ctx, s.server.DB(), "SHOW INDEX FROM "+name.Quoted())
	if err != nil {
		return err
	}
	var changes []string
	for _, p := range parts {
		if p["seq_in_index"] == "1" && slices.Contains(record.Indexes, p["key_name"]) {
			changes = append(changes, setVisibility([]string{p["key_name"]}, "VISIBLE"))
		}
	}
	if !json.Valid([]byte(record.Original)) {
		record.Original = ""
	}
	return s.alter(ctx, name, append(changes, setAttribute(record.Original))...)
}

// record reads the list of a table's hidden indexes from its SECONDARY_ENGINE_ATTRIBUTE. If the
// attribute holds no such list, record returns the whole attribute in hiddenRecord.Original.
func (s *SpatialIndexes) record(ctx context.Context, name table.Name) (hiddenRecord, error) {
	var attribute sql.NullString
	err := s.server.DB().QueryRowContext(ctx, `SELECT secondary_engine_attribute FROM information_schema.tables_extensions
		WHERE table_schema = ? AND table_name = ?`, name.Schema, name.Name).Scan(&attribute)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return hiddenRecord{}, err
	}
	var record hiddenRecord
	if json.Unmarshal([]byte(attribute.String), &record) != nil || len(record.Indexes) == 0 {
		record = hiddenRecord{Original: attribute.String}
	}
	return record, nil
}

func setVisibility(indexes []string, visibility string) string {
	var clauses []string
	for _, index := range indexes {
		clauses = append(clauses, "ALTER INDEX "+sqltext.Name(index)+" "+visibility)
	}
	return strings.Join(clauses, ", ")
}

func setAttribute(value string) string { return "SECONDARY_ENGINE_ATTRIBUTE = " + sqltext.Text(value) }

// alter applies changes to a table on this server only, with a separate ALTER TABLE for each. MySQL
// 8.4 would rebuild the table if one statement changed both an index and
// SECONDARY_ENGINE_ATTRIBUTE. As a safeguard, the statements use LOCK = NONE, so they fail instead
// of rebuilding a table with a SPATIAL index. Cancellation of ctx is ignored, because the server
// could still commit a canceled statement later.
func (s *SpatialIndexes) alter(ctx context.Context, name table.Name, changes ...string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), indexChangeTimeout)
	defer cancel()
	statements := []string{sqladmin.ShortLockWait, sqladmin.AcceptDefinitions}
	for _, change := range changes {
		statements = append(statements, "ALTER TABLE "+name.Quoted()+" "+change+", ALGORITHM = INPLACE, LOCK = NONE")
	}
	if err := s.server.Local.Write(ctx, func(conn *sql.Conn) error { return table.Exec(ctx, conn, statements...) }); err != nil {
		return fmt.Errorf("alter %s: %w", name, err)
	}
	return nil
}
