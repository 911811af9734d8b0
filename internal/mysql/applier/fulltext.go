package applier

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// fullTextName is the name of the file that records which tables had intact FULLTEXT indexes at
// the server's last start. The file is in the data directory, but a clone does not include it.
const fullTextName = "phxsql_fulltext.json"

// FullTextIndexes rebuilds FULLTEXT indexes after a crash or a clone, because InnoDB does not recover
// them exactly. Searches would miss rows:
//
//   - The document ID of a deleted row can be reused while it is still listed as deleted.
//   - InnoDB commits additions to the list of deleted IDs before the transaction that caused them.
//     If that transaction is rolled back and applied again, it hits a duplicate entry in the list,
//     and its rows are not indexed.
//   - Recovery tokenizes only rows whose document IDs are higher than those already written from
//     the index cache to disk. It misses a row with a lower ID that committed after that write.
//   - The rows of an XA transaction that stays prepared during a restart are not indexed when it
//     commits, even if the shutdown was normal.
//
// SQL cannot detect this damage. After a crash or a clone, every table with a FULLTEXT index is
// therefore rebuilt, unless its file is known to be unchanged since the last start. A table that
// cannot be rebuilt becomes a Suspect, which must not be searched.
type FullTextIndexes struct {
	*sqladmin.Client
	local  *sqladmin.LocalWriter
	record *fullTextRecord // nil until RecoverAtStart has run; guarded by Supervisor.Work

	progress atomic.Pointer[RebuildProgress]
	suspects atomic.Pointer[[]Suspect]
}

// RebuildProgress describes the rebuild for which the server's start is waiting.
type RebuildProgress struct {
	Table table.Name
	// Tables and Bytes are what remains to be rebuilt, including Table.
	Tables int
	Bytes  int64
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
	if t.file == nil { // the ID of such a table changes when it is renamed
		return !r.Clean || len(r.Unrepaired) > 0
	}
	return slices.Contains(r.Unrepaired, t.id) || (!r.Clean && !r.Intact[t.id].Equal(t.file.ModTime()))
}

// fullTextTable is a table with a FULLTEXT index.
type fullTextTable struct {
	name table.Name
	id   string // identifies the table; changes when it is rebuilt
	size int64
	path string
	file os.FileInfo // nil if the table is in a shared tablespace
}

// Progress returns the running rebuild, or nil. It never blocks.
func (f *FullTextIndexes) Progress() *RebuildProgress { return f.progress.Load() }

// RecoverAtStart rebuilds the tables whose FULLTEXT indexes may be damaged, however long that
// takes. It must run before anything changes or searches rows. The caller holds Supervisor.Work.
func (f *FullTextIndexes) RecoverAtStart(ctx context.Context) error {
	if f.Config().NeverSearched {
		return nil
	}
	record := &fullTextRecord{Intact: map[string]time.Time{}}
	damaged, err := f.findDamaged(ctx, record.Intact)
	if err != nil {
		return err
	}
	var left int64
	for _, t := range damaged {
		left += t.size
	}
	defer f.progress.Store(nil)
	var suspects []Suspect
	for i, t := range damaged {
		f.progress.Store(&RebuildProgress{Table: t.name, Tables: len(damaged) - i, Bytes: left})
		left -= t.size
		reason := f.rebuild(ctx, t)
		if reason == nil {
			continue
		}
		if !ruledOutRebuild(reason) {
			return fmt.Errorf("rebuild the FULLTEXT indexes of %v: %w", t.name, reason)
		}
		stored, err := table.FindInnoDBTable(ctx, f.DB(), t.name)
		if err != nil {
			return fmt.Errorf("look up %v: %w", t.name, err)
		}
		f.Logger().Warn("FULLTEXT indexes were not rebuilt; searches are refused", telemetry.KeyName, t.name.String(), telemetry.KeyError, reason)
		suspects = append(suspects, Suspect{Table: t.name, Reason: reason, NameUnsure: stored.ID == "", stored: stored})
		record.Unrepaired = append(record.Unrepaired, t.id)
	}
	f.suspects.Store(&suspects)
	f.record = record
	// If the list of intact tables cannot be saved, for example because the disk is full, remove
	// the outdated file. The next start then rebuilds all tables with FULLTEXT indexes.
	if f.store() != nil {
		return datadir.Remove(f.recordPath())
	}
	return nil
}

// findDamaged returns the tables that need a rebuild, and adds the others to intact.
func (f *FullTextIndexes) findDamaged(ctx context.Context, intact map[string]time.Time) (damaged []fullTextTable, err error) {
	tables, err := f.list(ctx)
	if err != nil {
		return nil, err
	}
	previous := f.load()
	for _, t := range tables {
		suspect := previous.mayBeDamaged(t)
		if !suspect {
			if suspect, err = f.changedByPrepared(ctx, t.name); err != nil {
				return nil, fmt.Errorf("check the locks on %v: %w", t.name, err)
			}
		}
		if suspect {
			damaged = append(damaged, t)
		} else if t.file != nil {
			intact[t.id] = t.file.ModTime()
		}
	}
	return damaged, nil
}

// changedByPrepared reports whether a prepared XA transaction has changed a table. No client has
// connected yet, so only such a transaction can hold a lock that conflicts with a read lock.
func (f *FullTextIndexes) changedByPrepared(ctx context.Context, name table.Name) (bool, error) {
	if prepared, err := hasPrepared(ctx, f.DB()); err != nil || !prepared {
		return false, err
	}
	conn, end, err := f.Session(ctx)
	if err != nil {
		return false, err
	}
	defer end()
	err = table.Exec(ctx, conn, sqladmin.ShortLockWait, "LOCK TABLES "+name.Quoted()+" READ", "UNLOCK TABLES")
	if wire.IsServerError(err) {
		return true, nil
	}
	return false, err
}

// Exist reports whether the server has a FULLTEXT index, or may have one.
func (f *FullTextIndexes) Exist(ctx context.Context) bool {
	found, err := table.Values[string](ctx, f.DB(), "SELECT 1 FROM information_schema.statistics WHERE index_type = 'FULLTEXT' LIMIT 1")
	return err != nil || len(found) > 0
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
