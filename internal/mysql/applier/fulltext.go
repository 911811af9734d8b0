package applier

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// fullTextName is the name of the file that records which tables had intact FULLTEXT indexes at
	// the server's last start. The file is in the data directory, but a clone does not include it.
	fullTextName = "phxsql_fulltext.json"
	// minRebuildSize is a size in bytes. A smaller table counts as this size toward
	// Config.FullTextRebuildLimit. Even a small table is costly to rebuild, because each rebuild
	// creates a dozen files.
	minRebuildSize = 1 << 20
)

// FullTextIndexes rebuilds FULLTEXT indexes after a crash or a clone, because InnoDB does not recover
// them exactly. Searches would miss rows:
//
//   - The document ID of a deleted row can be reused while it is still listed as deleted.
//   - InnoDB commits additions to the list of deleted IDs before the transaction that caused them.
//     If that transaction is rolled back and applied again, it hits a duplicate entry in the list,
//     and its rows are not indexed.
//   - Recovery tokenizes only rows whose document IDs are higher than those already written from
//     the index cache to disk. It misses a row with a lower ID that committed after that write.
//
// SQL cannot detect this damage. After a crash or a clone, every table with a FULLTEXT index is
// therefore rebuilt, unless its file is known to be unchanged since the last start.
type FullTextIndexes struct {
	*sqladmin.Client
	local   *sqladmin.LocalWriter
	repairs *Repairs
	record  *fullTextRecord // nil until RecoverAtStart has run; guarded by Supervisor.Work

	mu         sync.Mutex
	unrepaired []fullTextTable
	damaged    atomic.Pointer[[]error] // see Damaged
}

// fullTextRecord describes the tables with FULLTEXT indexes as they were at the server's last
// start.
type fullTextRecord struct {
	// Clean is set if the server has shut down normally since its last start.
	Clean bool `json:"clean"`
	// Intact maps the ID of each undamaged table (fullTextTable.id) to the modification time of its
	// file.
	Intact     map[string]time.Time `json:"intact"`
	Unrepaired []string             `json:"unrepaired"`
}

func (r fullTextRecord) mayBeDamaged(t fullTextTable) bool {
	return slices.Contains(r.Unrepaired, t.id) || (!r.Clean && (t.file == nil || !r.Intact[t.id].Equal(t.file.ModTime())))
}

// fullTextTable is a table with a FULLTEXT index.
type fullTextTable struct {
	name table.Name
	id   string // identifies the table; changes when it is rebuilt
	size int64
	path string
	file os.FileInfo // nil if the table is in a shared tablespace
	err  error       // why the table was not rebuilt
}

// Unrepaired returns an error for each table in which FULLTEXT searches may miss rows. It does not
// query the server.
func (f *FullTextIndexes) Unrepaired() (errs []error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unrepaired = slices.DeleteFunc(f.unrepaired, func(t fullTextTable) bool { // forget tables that were rebuilt or dropped
		now, err := os.Stat(t.path)
		return t.file != nil && (errors.Is(err, os.ErrNotExist) || (err == nil && !os.SameFile(now, t.file)))
	})
	for _, t := range f.unrepaired {
		errs = append(errs, fmt.Errorf("%v: %w", t.name, t.err))
	}
	f.damaged.Store(&errs)
	return errs
}

// RecoverAtStart rebuilds the tables whose FULLTEXT indexes may be damaged. It must run before
// anything changes rows. The caller holds Supervisor.Work.
func (f *FullTextIndexes) RecoverAtStart(ctx context.Context) error {
	tables, err := f.list(ctx)
	if err != nil {
		return err
	}
	previous, record := f.load(), &fullTextRecord{Intact: map[string]time.Time{}}
	var unrepaired []fullTextTable
	budget := f.Config().FullTextRebuildLimit
	for _, t := range tables {
		if !previous.mayBeDamaged(t) {
			if t.file != nil {
				record.Intact[t.id] = t.file.ModTime()
			}
			continue
		}
		if size := max(t.size, minRebuildSize); size > budget {
			t.err = fmt.Errorf("its %d MiB exceed %w", size>>20, errOverLimit)
		} else if t.err = f.rebuild(ctx, t); t.err == nil {
			budget -= size
			continue
		} else if !ruledOutRebuild(t.err) {
			return fmt.Errorf("rebuild the FULLTEXT indexes of %v: %w", t.name, t.err)
		}
		f.Logger().Warn("FULLTEXT indexes were not rebuilt; searches may miss rows", telemetry.KeyName, t.name.String(), telemetry.KeyError, t.err)
		unrepaired, record.Unrepaired = append(unrepaired, t), append(record.Unrepaired, t.id)
	}
	f.mu.Lock()
	f.unrepaired = unrepaired
	f.mu.Unlock()
	f.Unrepaired()
	f.record = record
	// If the list of intact tables cannot be saved, for example because the disk is full, remove
	// the outdated file. The next start then rebuilds all tables with FULLTEXT indexes.
	if f.store() != nil {
		if err := datadir.Remove(f.recordPath()); err != nil {
			return err
		}
	}
	return nil
}

// StoppedCleanly records that the server has shut down normally. A normal shutdown writes InnoDB's
// FULLTEXT index caches to disk, so the next start need not rebuild the indexes. The caller holds
// Supervisor.Work.
func (f *FullTextIndexes) StoppedCleanly() {
	if f.record != nil {
		f.record.Clean = true
		_ = f.store() // a failure causes only needless rebuilds
	}
}

func (f *FullTextIndexes) recordPath() string {
	return filepath.Join(f.Config().DataDir, fullTextName)
}

// load reads the file that records which tables had intact FULLTEXT indexes at the last start. It
// returns the zero value if the file is missing or invalid.
func (f *FullTextIndexes) load() fullTextRecord {
	r, _, _ := datadir.Load[fullTextRecord](f.recordPath())
	return r
}

func (f *FullTextIndexes) store() error {
	return datadir.Save(f.recordPath(), f.record)
}

// list returns the tables with FULLTEXT indexes, smallest first, with the modification times of
// their files. A file that crash recovery has changed already has its new modification time at this
// point.
func (f *FullTextIndexes) list(ctx context.Context) (tables []fullTextTable, err error) {
	tables, err = table.Collect(ctx, f.DB(), "SELECT DISTINCT table_schema, table_name FROM information_schema.statistics WHERE index_type = 'FULLTEXT'", nil,
		func(t *fullTextTable) []any {
			return []any{&t.name.Schema, &t.name.Name}
		})
	for i := 0; err == nil && i < len(tables); i++ {
		err = f.locate(ctx, &tables[i])
	}
	if err != nil {
		return nil, fmt.Errorf("list FULLTEXT indexes: %w", err)
	}
	slices.SortStableFunc(tables, func(a, b fullTextTable) int { return cmp.Compare(a.size, b.size) })
	return tables, nil
}

func (f *FullTextIndexes) locate(ctx context.Context, t *fullTextTable) (err error) {
	if t.id, t.path, err = table.Tablespace(ctx, f.DB(), t.name); err != nil {
		return err
	}
	if t.path != "" && !filepath.IsAbs(t.path) {
		t.path = filepath.Join(f.Config().DataDir, t.path)
	}
	if file, err := os.Stat(t.path); err == nil {
		t.file, t.size = file, file.Size()
		return nil
	}
	return f.DB().QueryRowContext(ctx,
		`SELECT /*+ SET_VAR(information_schema_stats_expiry = 0) */ CONCAT_WS('/', table_schema, table_name, UNIX_TIMESTAMP(create_time)),
		COALESCE(data_length + index_length, 0) FROM information_schema.tables WHERE table_schema = ? AND table_name = ?`,
		t.name.Schema, t.name.Name).Scan(&t.id, &t.size)
}

var errRebuildUnsafe = errors.New("rebuilding the table on one member could make it diverge")

// ruledOutRebuild reports whether err concerns one table, rather than the connection to the server.
func ruledOutRebuild(err error) bool {
	return wire.IsServerError(err) || errors.Is(err, errRebuildUnsafe) || errors.Is(err, table.ErrNoStopwords)
}

// introducer matches the character set prefix of a string literal, such as _utf8mb4, in an
// expression as information_schema shows it.
var introducer = regexp.MustCompile(`\b_([a-z0-9]+)\\'`)

// checkRebuildSafe returns errRebuildUnsafe if a rebuild could change the table's data or
// definition. This can happen because ALTER TABLE evaluates expressions, such as those of generated
// columns, again. It also converts their literals to the character sets of the columns.
func (f *FullTextIndexes) checkRebuildSafe(ctx context.Context, conn *sql.Conn, name table.Name) error {
	shown, err := table.ShowCreate(ctx, conn, "TABLE "+name.Quoted())
	if err != nil {
		return err
	}
	if _, depends := table.ZoneDependence(shown["Create Table"]); depends {
		return fmt.Errorf("%w: an expression depends on the time zone", errRebuildUnsafe)
	}
	if !strings.Contains(shown["Create Table"], "'") {
		return nil
	}
	d, err := table.Describe(ctx, conn, name)
	if err != nil {
		return err
	}
	expressions, err := (&sqladmin.Inspector{Client: f.Client}).StoredExpressions(ctx, true)
	for _, e := range expressions {
		for _, literal := range introducer.FindAllStringSubmatch(e.Text, -1) {
			if e.Schema == name.Schema && e.Name == name.Name && slices.ContainsFunc(d.Columns, func(c table.Column) bool {
				return c.Collation != "" && !strings.HasPrefix(c.Collation, literal[1]+"_") && strings.Contains(e.Text, sqltext.Name(c.Name))
			}) {
				return fmt.Errorf("%w: an expression has a %s literal, and a column in another character set", errRebuildUnsafe, literal[1])
			}
		}
	}
	return err
}

// rebuild rebuilds the whole table with ALTER TABLE ... FORCE. Recreating only the indexes would
// not suffice, because InnoDB would keep the list of deleted documents.
func (f *FullTextIndexes) rebuild(ctx context.Context, t fullTextTable) error {
	return f.local.Write(ctx, func(conn *sql.Conn) error { return f.rebuildOn(ctx, conn, t) })
}

func (f *FullTextIndexes) rebuildOn(ctx context.Context, conn *sql.Conn, t fullTextTable) error {
	if err := table.Exec(ctx, conn, lockTimeout(ctx, conn), sqladmin.AcceptDefinitions, "SET SESSION foreign_key_checks = OFF"); err != nil {
		return err
	}
	if err := f.checkRebuildSafe(ctx, conn, t.name); err != nil {
		return err
	}
	stopwords, err := table.ReadStopwords(ctx, conn, t.name)
	if err != nil {
		return err
	}
	if err := stopwords.Use(ctx, conn); errors.Is(err, table.ErrDefaultStopwords) {
		return fmt.Errorf("%w: %w", errRebuildUnsafe, err)
	} else if err != nil {
		return err
	}
	f.Logger().Info("rebuilding FULLTEXT indexes after a crash or a clone", telemetry.KeyName, t.name.String(), "bytes", t.size)
	return table.Exec(ctx, conn, "ALTER TABLE "+t.name.Quoted()+" FORCE")
}

// lockTimeout returns the SET statement that limits the lock waits of a FULLTEXT rebuild. Normally,
// the limit is long, because the table may be locked by a transaction that crash recovery is still
// rolling back. If a prepared XA transaction exists, the limit is short, because waiting does not
// make such a transaction release its locks.
func lockTimeout(ctx context.Context, conn *sql.Conn) string {
	if prepared, err := table.Records[map[string]string](ctx, conn, "XA RECOVER"); err != nil || len(prepared) > 0 {
		return sqladmin.ShortLockWait + ", innodb_lock_wait_timeout = 1"
	}
	return "SET SESSION lock_wait_timeout = 60, innodb_lock_wait_timeout = 60"
}
