package consistency

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// A query holds a shared metadata lock on its table. DDL waits for that lock, and all later
// statements on the table wait for the DDL. A consistency check therefore holds the lock only
// during a query. It kills the query as soon as the query waits for a lock, or makes another
// statement wait.

// lockPoll is the interval at which a running query is checked for lock waits. The query for a
// normal chunk is so short that it is never checked. Polling is needed because the minimum of
// lock_wait_timeout is a full second.
const lockPoll = 50 * time.Millisecond

// These values of Sum.Unknown describe temporary conditions, so a retry may succeed. Members send
// these exact texts to each other.
const (
	tableLocked  = "another statement holds or waits for a lock on the table"
	tableChanged = "DDL changed the table during the check"
)

var (
	errLocked  = errors.New(tableLocked)
	errChanged = errors.New(tableChanged)
)

// busy reports whether the checksum is unknown because of a lock or concurrent DDL.
func (s Sum) busy() bool { return s.Unknown == tableLocked || s.Unknown == tableChanged }

// unknownSum returns the result for a chunk whose query the server rejected.
func unknownSum(refused *mysql.MySQLError) Sum {
	if refused.Number == wire.CodeLockWaitTimeout {
		return Sum{Unknown: tableLocked}
	}
	return Sum{Unknown: refused.Error()}
}

// reader is a session that reads tables without delaying other sessions.
type reader struct {
	Session
	server       Database // used to open the sessions that watch for lock waits; nil if no other clients use the server
	id           uint64   // connection ID
	instrumented bool     // performance_schema.metadata_locks is populated
	snapshot     bool
	definition   table.Definition // definition of the table that was read last
}

// openReader opens a session and applies Settings to it. The returned function closes the session.
func openReader(ctx context.Context, server Database) (r *reader, end func(), err error) {
	conn, end, err := server.Session(ctx)
	if err != nil {
		return nil, nil, err
	}
	r = &reader{Session: conn, server: server}
	if err = table.Exec(ctx, conn, markAsOwn, Settings); err == nil {
		err = conn.QueryRowContext(ctx, `SELECT CONNECTION_ID(), EXISTS (SELECT 1 FROM performance_schema.setup_instruments
			WHERE name = 'wait/lock/metadata/sql/mdl' AND enabled = 'YES')`).Scan(&r.id, &r.instrumented)
	}
	if err != nil {
		end()
		return nil, nil, fmt.Errorf("prepare session: %w", err)
	}
	return r, end, nil
}

// openReadView makes InnoDB take the snapshot of the current transaction. It reads a table of the
// data dictionary, on which no DDL can need a lock.
const openReadView = "SELECT character_set_name FROM information_schema.character_sets LIMIT 1"

// takeSnapshot starts a transaction, so that all further reads see the data as it is now.
//
// It does not use WITH CONSISTENT SNAPSHOT. In Percona Server, that clause waits for the commits in
// progress, and the master withholds their acknowledgements until it has its snapshot. The
// savepoint must follow the first read, because a rollback to an earlier one would end the snapshot.
func (r *reader) takeSnapshot(ctx context.Context) error {
	r.snapshot = true
	return table.Exec(ctx, r, "START TRANSACTION READ ONLY", openReadView, "SAVEPOINT unlocked")
}

// read calls f, which queries one table, and then releases the table's metadata lock. If the query
// had to be killed because of a lock conflict, read returns errLocked, and the results of f are
// invalid.
func (r *reader) read(ctx context.Context, t Table, f func() error) error {
	running, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var killed bool
	var watchErr error
	if r.server != nil {
		wg.Go(func() { killed, watchErr = r.watch(running, t) })
	}
	err := f()
	stop()
	wg.Wait()
	if err != nil && ctx.Err() != nil && r.server != nil {
		return errors.Join(err, r.abort(ctx))
	}
	if r.snapshot { // rolling back to the savepoint releases the lock but, unlike COMMIT, keeps the snapshot
		if _, failed := r.ExecContext(ctx, "ROLLBACK TO SAVEPOINT unlocked"); failed != nil {
			return fmt.Errorf("release the lock on %v: %w", t, errors.Join(failed, err))
		}
	}
	if killed {
		return errLocked
	}
	return errors.Join(err, watchErr)
}

// abort sends KILL QUERY for the reader's query after the query's context is canceled. On
// cancellation, the driver only closes the connection. Without the KILL, the server would hold the
// table's metadata lock until the scan had finished.
func (r *reader) abort(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), watchLimit)
	defer cancel()
	conn, end, err := r.server.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	// Check the session before killing it: if the server has restarted, the connection ID may
	// belong to another session.
	var running bool
	err = queryValue(ctx, conn, &running, `SELECT EXISTS (SELECT 1 FROM information_schema.processlist
		WHERE id = ? AND id <> CONNECTION_ID() AND user = SUBSTRING_INDEX(USER(), '@', 1) AND info LIKE 'SELECT %COUNT(*)%')`, r.id)
	if running {
		_, err = conn.ExecContext(ctx, "KILL QUERY "+strconv.FormatUint(r.id, 10))
	}
	return err
}

// watchLimit is the timeout for each statement that reader.watch executes.
const watchLimit = 5 * time.Second

// watch kills the reader's query whenever any session waits for a metadata lock on table t. It runs
// until the context ends. If watch returns without an error, no KILL QUERY is still in flight.
func (r *reader) watch(running context.Context, t Table) (killed bool, err error) {
	if retry.Sleep(running, lockPoll) != nil {
		return false, nil //nolint:nilerr // the query has ended
	}
	conn, end, err := r.server.Session(running)
	if err == nil {
		defer end()
	}
	if running.Err() != nil { // the cancellation may have broken the new connection
		return false, nil //nolint:nilerr // the query has ended
	}
	if err != nil {
		return false, err
	}
	query, args := r.waitsQuery(t)
	for {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(running), watchLimit)
		var waits bool
		err = queryValue(ctx, conn, &waits, query, args...)
		if waits && running.Err() == nil {
			_, err = conn.ExecContext(ctx, "KILL QUERY "+strconv.FormatUint(r.id, 10))
			killed = true
		}
		cancel()
		if err != nil {
			return false, fmt.Errorf("check for lock waits on %v: %w", t, err)
		}
		if retry.Sleep(running, lockPoll) != nil {
			return killed, nil //nolint:nilerr // the query has ended
		}
	}
}

// waitsQuery returns a query that reports whether any session waits for a metadata lock on the
// table. If the user has disabled the instrument for such locks, the query looks for the table's
// name in waiting statements.
func (r *reader) waitsQuery(t Table) (string, []any) {
	if r.instrumented {
		return `SELECT EXISTS (SELECT 1 FROM performance_schema.metadata_locks
			WHERE object_type = 'TABLE' AND object_schema = ? AND object_name = ? AND lock_status = 'PENDING')`, []any{t.Schema, t.Name}
	}
	return `SELECT EXISTS (SELECT 1 FROM information_schema.processlist
		WHERE state = 'Waiting for table metadata lock' AND (id = ? OR INSTR(LOWER(info), LOWER(?))))`, []any{r.id, t.Name}
}

// isGhost reports whether t is a table that gh-ost may be about to swap with the original table.
// Such a table is named _NAME_gho, or _NAME_del when gh-ost reverts a migration.
//
// A consistency check must not read these tables, because even a brief metadata lock can delay
// gh-ost's RENAME TABLE. gh-ost blocks the application's writes during the swap. With a delayed
// RENAME TABLE, gh-ost could unblock them before that statement has requested its lock on the
// original table. The writes would go to the original table just before it is replaced, and would
// be lost.
func isGhost(t Table) bool { return hasToolSuffix(t, "_gho", "_del") }

// isShadow reports whether a table is the temporary copy in which gh-ost or pt-online-schema-change
// builds an altered table. These tools run ALTER TABLE on the copy before they fill it with rows.
func isShadow(t Table) bool { return hasToolSuffix(t, "_gho", "_new") }

func hasToolSuffix(t Table, suffixes ...string) bool {
	for _, suffix := range suffixes {
		if base, ok := strings.CutSuffix(t.Name, suffix); ok && len(base) > 1 && base[0] == '_' {
			return true
		}
	}
	return false
}
