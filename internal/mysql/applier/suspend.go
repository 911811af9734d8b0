package applier

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// backupLockPause is the time between two attempts to stop the applier while a session holds the backup lock.
const backupLockPause = 50 * time.Millisecond

// replicating is the SQL condition for the sessions on which replication depends: the workers, and the agent's
// sessions that stop or start them, that hide or show indexes, that change histograms, or that add the GTIDs of batches.
const replicating = "(" + sqladmin.IsApplierSession + " OR " + locksGTIDTable + " OR (" + sqladmin.IsAgentSession +
	" AND (info LIKE 'ST% REPLICA %' OR info LIKE 'RESET REPLICA %' OR info LIKE 'ALTER TABLE %' OR info LIKE 'ANALYZE % DROP HISTOGRAM %')))"

// threads selects the replication threads in STOP REPLICA and START REPLICA.
type threads string

const (
	applierOnly  threads = "SQL_THREAD"
	receiverOnly threads = "IO_THREAD"
	allThreads   threads = "IO_THREAD, SQL_THREAD"
)

// suspension is work for which replication threads must stop. Its functions are called with Replica.mu held.
type suspension struct {
	threads threads
	// tolerance says when the clients that prevent the stop are ended. If it is nil, the backup lock is an error at once.
	tolerance Tolerance
	// wanted reports whether to stop in the given state. If it is nil, the applier must be running.
	wanted func(ReplicaStatus) bool
	// work is called only if the threads have stopped.
	work func(context.Context) error
}

func noWork(context.Context) error { return nil }

// WithoutApplier calls f while the applier is stopped between two transactions. It ends no client, and so fails while
// one holds the backup lock.
func (r *Replica) WithoutApplier(ctx context.Context, f func(context.Context) error) error {
	return r.suspend(ctx, suspension{threads: applierOnly, work: f})
}

// suspend stops replication threads, does the work, and starts them again, even if the work fails or ctx ends.
// Meanwhile, Status returns the state from before the stop.
func (r *Replica) suspend(ctx context.Context, s suspension) error {
	return r.exclusively(ctx, s.tolerance, func() error {
		st, err := r.status(ctx)
		switch {
		case err != nil:
			return err
		case s.wanted == nil && !st.SQL:
			return ErrNotReplicating
		case s.wanted != nil && !s.wanted(st):
			return nil
		}
		r.freezeStatus(new(r.reported(ctx, st)))
		defer r.freezeStatus(nil)
		switch err := toCompletion(ctx, s.threads, r.stopThreads); {
		case refusesStop(err): // the threads are still running
			return err
		case err != nil: // the server may complete the stop although the agent no longer waits for it
			err = errors.Join(err, toCompletion(ctx, s.threads, r.startThreads))
			r.variables.unknown.Store(true)
			return err
		}
		return errors.Join(s.work(ctx), r.resume(ctx, s.threads))
	})
}

// resume starts stopped threads. A timeout means that the node has stalled, so it then makes a second attempt.
func (r *Replica) resume(ctx context.Context, t threads) error {
	if err := toCompletion(ctx, t, r.startThreads); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	if err := toCompletion(ctx, t, r.stopThreads); err != nil {
		return err
	}
	return toCompletion(ctx, t, r.startThreads)
}

// toCompletion stops or starts threads within CleanupTimeout, regardless of when ctx ends.
func toCompletion(ctx context.Context, t threads, step func(context.Context, threads) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sqladmin.CleanupTimeout)
	defer cancel()
	return step(ctx, t)
}

// exclusively calls stop with r.mu held, and ends the clients that delay it beyond the tolerance. The backup lock
// makes STOP REPLICA fail instead of wait, so the call is then repeated. The mutex is free between two calls, so
// that a tolerant caller does not delay a promotion.
func (r *Replica) exclusively(ctx context.Context, tolerance Tolerance, stop func() error) error {
	defer r.blockers.Watch(ctx, replicating, tolerance)()
	for began := time.Now(); ; {
		r.mu.Lock()
		refusal := stop()
		r.mu.Unlock()
		if tolerance == nil || !refusesStop(refusal) {
			return refusal
		}
		if reason, exceeded := tolerance(time.Since(began)); exceeded {
			holders, err := r.blockers.BackupLockHolders(ctx)
			if err = errors.Join(err, r.blockers.EndBlockers(ctx, holders, reason)); err != nil {
				return errors.Join(refusal, err)
			}
			if len(holders) == 0 { // the lock is free now, or no client holds it, so the next attempt is the last
				tolerance = nil
			}
		}
		if retry.Sleep(ctx, backupLockPause) != nil {
			return refusal
		}
	}
}

func refusesStop(err error) bool { return wire.HasCode(err, wire.CodeStopWhileLockedForBackup) }

func (r *Replica) stopThreads(ctx context.Context, t threads) error {
	return r.Exec(ctx, "stop replication", "STOP REPLICA "+string(t)+" FOR CHANNEL ''")
}

// startThreads starts threads, and gives the applier its requested variables. The caller holds r.mu.
func (r *Replica) startThreads(ctx context.Context, t threads) error {
	start := func(ctx context.Context) error { return t.start(ctx, r.Client, "", r.source) }
	if t == receiverOnly {
		return start(ctx)
	}
	return r.variables.startWith(ctx, r.variables.requested, start)
}

func (t threads) start(ctx context.Context, c *sqladmin.Client, channel string, src Source) error {
	if t == applierOnly { // the server accepts credentials only for the receiver
		return c.Exec(ctx, "start the applier", "START REPLICA SQL_THREAD FOR CHANNEL ?", channel)
	}
	return c.Exec(ctx, "start replication", "START REPLICA "+string(t)+" USER = ? PASSWORD = ? FOR CHANNEL ?", src.User, src.Password, channel)
}

// freezeStatus makes Status return st, or the server's state if st is nil.
func (r *Replica) freezeStatus(st *ReplicaStatus) {
	r.reading.Lock()
	defer r.reading.Unlock()
	r.frozen = st
}
