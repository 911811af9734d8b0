package applier

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// rebuildSpace is how many times a table's size must be free before it is rebuilt in the background: for
// the copy, for the files in which its indexes are sorted, and for the log that grows meanwhile.
const rebuildSpace = 4

// errOverLimit is the reason for a table that is too large to be rebuilt when the server starts.
var errOverLimit = errors.New("what is left of engine.fulltext_rebuild_limit")

// mayRetry reports whether another attempt to rebuild the table could succeed.
func (t fullTextTable) mayRetry() bool {
	return errors.Is(t.err, errOverLimit) || sqladmin.IsLockTimeout(t.err) || wire.HasCode(t.err, wire.CodeDeadlock)
}

// Damaged returns the last result of Unrepaired or of a start. It never blocks.
func (f *FullTextIndexes) Damaged() []error {
	if errs := f.damaged.Load(); errs != nil {
		return *errs
	}
	return nil
}

// next returns the smallest table that RebuildNext could rebuild.
func (f *FullTextIndexes) next() (fullTextTable, bool) {
	f.Unrepaired()
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.unrepaired, fullTextTable.mayRetry)
	if i < 0 {
		return fullTextTable{}, false
	}
	_, free := datadir.Volume(f.Config().DataDir)
	return f.unrepaired[i], free >= rebuildSpace*f.unrepaired[i].size
}

// CanRebuild reports whether RebuildNext has work, and enough disk space for it.
func (f *FullTextIndexes) CanRebuild() bool {
	_, ok := f.next()
	return ok
}

// RebuildNext rebuilds one of the tables that the server's start has left out. The server must be a
// replica, and keep that role during the call. Replication waits meanwhile if it reaches a change of that
// table. If ctx ends, the rebuild is rolled back.
func (f *FullTextIndexes) RebuildNext(ctx context.Context) error {
	t, ok := f.next()
	if !ok {
		return nil
	}
	var failed error
	err := f.repairs.Rows(ctx, func(conn *sql.Conn, _ SaveCleanup) error {
		failed = f.rebuildOn(ctx, conn, t)
		if ctx.Err() != nil {
			return failed
		}
		f.noteResult(t, failed)
		return errors.Join(failed, f.awaitApplier(ctx))
	})
	if err != nil {
		return fmt.Errorf("rebuild the FULLTEXT indexes of %v: %w", t.name, err)
	}
	return nil
}

// noteResult removes a table from the list of damaged ones, or records why it could not be rebuilt.
func (f *FullTextIndexes) noteResult(t fullTextTable, err error) {
	defer f.Unrepaired()
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.unrepaired, func(other fullTextTable) bool { return other.id == t.id })
	switch {
	case i < 0:
	case err == nil:
		f.unrepaired = slices.Delete(f.unrepaired, i, i+1)
	case ruledOutRebuild(err):
		f.unrepaired[i].err = err
	}
}

// awaitApplier waits until the applier runs no long statement, which would keep super_read_only from being
// set again.
func (f *FullTextIndexes) awaitApplier(ctx context.Context) error {
	for {
		if busy, err := f.repairs.replica.ApplierBusy(ctx); err != nil || !busy {
			return err
		}
		if err := retry.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}
