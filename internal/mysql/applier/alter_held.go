package applier

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// AlterChannel is the replication channel that executes a HeldAlter. The channel exists only until
// HeldAlter.Close.
const AlterChannel = "phxsql_alter"

// ErrNotReplicating means that the server's applier is not running.
var ErrNotReplicating = errors.New("the server is not replicating")

// HeldAlter is an ALTER TABLE that a follower executes while the master is still executing it. It
// cannot commit until it is released.
//
// The ALTER TABLE runs in its own replication channel, because a replication applier is exempt from
// super_read_only, and commits a GTID atomically with DDL. To block the commit, a separate session
// holds a shared metadata lock on the table, so the ALTER cannot get the exclusive lock that it
// needs. When Close rolls the ALTER back, it keeps that lock until the ALTER has ended. The methods
// are not safe for concurrent use.
type HeldAlter struct {
	sqladmin.TableLocker
	life    *sqladmin.Lifecycle
	process *sqladmin.ServerProcess
	holder  *sqladmin.Holder // nil once released
}

// Hold starts an ALTER TABLE on this follower, and keeps it from committing; see HeldAlter. It
// locks the given table, and makes the server replicate one transaction from src. That transaction
// must be an ALTER TABLE of the locked table. After success, the caller must call Close.
//
// Hold returns ErrBusy while the agent is changing accounts or rows on this server, while other
// nodes may clone the server, and while another HeldAlter or a call of Exclude is in effect.
func (a *Alters) Hold(ctx context.Context, schema, table string, src Source) (*HeldAlter, error) {
	a.replica.mu.Lock() // wait for a restart of the applier, which can change the global variables
	st, err := a.replica.Status(ctx)
	a.replica.mu.Unlock()
	if err != nil || !st.SQL {
		return nil, cmp.Or(err, ErrNotReplicating)
	}
	p, err := a.reserve()
	if err != nil {
		return nil, err
	}
	client, err := a.Separate()
	if err != nil {
		a.life.SetAltering(nil)
		return nil, err
	}
	h := &HeldAlter{TableLocker: sqladmin.TableLocker{Client: client, Schema: schema, Table: table}, life: a.life, process: p}
	if h.holder, err = h.Lock(ctx, "GRANTED"); err == nil {
		// Ignore cancellation. The server would still execute a canceled START REPLICA, and might
		// start the channel after Close has removed it.
		err = startChannel(context.WithoutCancel(ctx), client, AlterChannel, src)
	}
	if err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

// Holding reports whether a HeldAlter is in progress, that is, started and not yet closed.
func (a *Alters) Holding() bool { return a.life.Altering() }

// Exclude prevents this follower from starting a HeldAlter. Hold returns ErrBusy until the caller
// calls the returned function, which is safe to call more than once.
func (a *Alters) Exclude() (end func()) {
	add := func(n int) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.excluded += n
	}
	add(1)
	return sync.OnceFunc(func() { add(-1) })
}

func (a *Alters) reserve() (*sqladmin.ServerProcess, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.life.Work.TryLock() {
		return nil, sqladmin.ErrBusy
	}
	defer a.life.Work.Unlock()
	p := a.life.Current()
	if p == nil || a.life.Altering() || a.excluded > 0 || a.Config().CopiesAllowed() {
		return nil, sqladmin.ErrBusy
	}
	a.life.SetAltering(p)
	return p, nil
}

// AlterState is the state of a HeldAlter and of the default replication channel.
type AlterState struct {
	// Waiting means that the statement waits for the exclusive lock on its table.
	Waiting bool
	// ApplierBlocked means that the default channel waits for a metadata lock.
	ApplierBlocked bool
}

// State returns the current AlterState. It returns an error if the ALTER TABLE has failed, or if
// its channel or the default channel has stopped.
func (h *HeldAlter) State(ctx context.Context) (AlterState, error) {
	var st AlterState
	var failure string
	running := map[string]bool{}
	err := sqladmin.EachRow(ctx, h.Client.DB(), `SELECT c.CHANNEL_NAME, c.SERVICE_STATE = 'ON', c.LAST_ERROR_MESSAGE,
			COALESCE(t.PROCESSLIST_STATE LIKE 'Waiting for %lock' OR t.PROCESSLIST_STATE IN ('Waiting for table flush', 'Waiting for GTID to be committed'), 0),
			EXISTS (SELECT 1 FROM performance_schema.metadata_locks WHERE OWNER_THREAD_ID = t.THREAD_ID AND OBJECT_TYPE = 'TABLE'
				AND OBJECT_SCHEMA = ? AND OBJECT_NAME = ? AND LOCK_TYPE = 'EXCLUSIVE' AND LOCK_STATUS = 'PENDING')
		FROM `+coordinators+` c LEFT JOIN performance_schema.threads t ON t.PARENT_THREAD_ID = c.THREAD_ID`,
		[]any{h.Schema, h.Table}, func(rows *sql.Rows) error {
			var channel, message string
			var on, blocked, waiting bool
			err := rows.Scan(&channel, &on, &message, &blocked, &waiting)
			running[channel] = running[channel] || on
			if channel == AlterChannel {
				st.Waiting, failure = st.Waiting || waiting, message
			} else {
				st.ApplierBlocked = st.ApplierBlocked || blocked
			}
			return err
		})
	switch {
	case err != nil:
		return st, fmt.Errorf("read the state of replication: %w", err)
	case failure != "" && !running[AlterChannel]:
		return st, errors.New(workerError(ctx, h.Client, AlterChannel, failure))
	case !running[""]:
		return st, errors.New("replication has stopped")
	case h.holder == nil:
		return st, nil
	}
	status, err := h.LockStatus(ctx, h.holder)
	if err == nil && status == "" {
		err = errors.New("the session that holds the statement has lost its lock")
	}
	return st, err
}

// PassPreparation lets an in-place ALTER TABLE get past its preparation phase, but still keeps it
// from committing. Such an ALTER locks its table exclusively twice: to prepare, and to commit. It
// must already be waiting for the first lock.
//
// To do so, PassPreparation replaces the session whose shared metadata lock blocks the ALTER. A new
// session requests a shared lock, which queues behind the ALTER's request, and the old session is
// closed. The ALTER then gets its first exclusive lock, prepares, and downgrades the lock. At that
// point the new session gets its shared lock, which blocks the second exclusive lock. Do not use
// PassPreparation for a statement that needs only one exclusive lock, because that statement would
// commit.
func (h *HeldAlter) PassPreparation(ctx context.Context) error {
	next, err := h.Lock(ctx, "PENDING")
	if err != nil {
		return err
	}
	h.holder.Close()
	h.holder = next
	return nil
}

// Release lets the statement commit.
func (h *HeldAlter) Release() {
	if h.holder != nil {
		h.holder.Close()
		h.holder = nil
	}
}

// Close rolls back the ALTER TABLE unless it has committed, and removes the replication channel
// that executes it. The table stays locked until the channel is removed or the server process
// exits. If the channel cannot be removed within cleanupTimeout, Close kills the server, because a
// normal shutdown would wait for the ALTER TABLE forever.
func (h *HeldAlter) Close() {
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	var failingSince time.Time
	for h.process.Running() {
		err := h.removeChannel(context.Background())
		if err == nil {
			break
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		} else if time.Since(failingSince) > sqladmin.CleanupTimeout {
			h.Client.Logger().Error("killing mysqld: ALTER TABLE cannot be rolled back", telemetry.KeyError, errors.Join(err, h.process.Kill()))
		}
		select {
		case <-h.process.Exited:
		case <-time.After(backoff.Next()):
		}
	}
	h.Release()
	_ = h.Client.DB().Close()
	h.life.SetAltering(nil)
}

// removeChannel stops and removes AlterChannel. It kills the channel's workers first, because STOP
// REPLICA would otherwise wait for the ALTER TABLE to finish.
func (h *HeldAlter) removeChannel(ctx context.Context) error {
	conn, end, err := h.Client.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	if !h.process.Running() { // after a restart, KILL would hit unrelated threads of the new process
		return nil
	}
	for {
		workers, err := sqladmin.CollectRows(ctx, conn, `SELECT t.PROCESSLIST_ID FROM `+coordinators+` c
			JOIN performance_schema.threads t ON t.PARENT_THREAD_ID = c.THREAD_ID WHERE c.CHANNEL_NAME = ? AND t.PROCESSLIST_ID IS NOT NULL`,
			[]any{AlterChannel}, func(id *uint64) []any { return []any{id} })
		if err != nil {
			return err
		}
		if len(workers) == 0 {
			break
		}
		for _, id := range workers {
			if err := sqladmin.IgnoreCode(sqladmin.ExecOn(ctx, conn, "kill applier", "KILL ?", id), wire.CodeNoSuchThread); err != nil {
				return err
			}
		}
		_ = retry.Sleep(ctx, 5*sqladmin.LockPoll) // cannot fail, because ctx is never canceled
	}
	// Set a timeout. A worker that started after the loop above was not killed, and could block
	// STOP REPLICA.
	ctx, cancel := context.WithTimeout(ctx, sqladmin.CleanupTimeout)
	defer cancel()
	err = sqladmin.ExecOn(ctx, conn, "stop channel", "STOP REPLICA FOR CHANNEL ?", AlterChannel)
	if err == nil {
		err = sqladmin.ExecOn(ctx, conn, "remove channel", "RESET REPLICA ALL FOR CHANNEL ?", AlterChannel)
	}
	return sqladmin.IgnoreCode(err, wire.CodeNoSuchChannel)
}
