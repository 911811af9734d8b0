package applier

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// serialFor is how long the replica applies one transaction or batch at a time, after one of its
// workers has been the victim of a deadlock.
const serialFor = time.Minute

// remedy is the way in which Batches.Run resumes replication after an error of the applier.
// Replica.Status hides an error that has a remedy.
type remedy uint8

const (
	noRemedy remedy = iota
	// applyAgain is for an error that follows a lock wait. Such an error proves nothing about the rows:
	// in a table without a key, the applier reports a failed wait as a missing row, or not until the next
	// statement. An error is final only if it recurs without any lock wait.
	applyAgain
	// applySeparately is for an error that may be due to applying several transactions as one.
	applySeparately
)

func (b *Batches) remedyFor(ctx context.Context, st ReplicaStatus) remedy {
	ledger := b.Ledger()
	switch {
	case !st.IO || st.SQLErrno == 0 || !ledger.Unconfirmed():
		return noRemedy
	case st.SQLErrno == wire.CodeUnknownXID && b.evicted.Load(): // only a restart of the server helps; see EvictPrepared
		return noRemedy
	case st.SQLErrno == wire.CodeDeadlock, st.SQLErrno == wire.CodeLockWaitTimeout:
		return applyAgain
	}
	if waits, err := b.countLockWaits(ctx); err != nil || waits != b.lockWaits.Load() {
		return applyAgain
	}
	if ledger.InProgress() && !ledger.Failed() {
		return applySeparately
	}
	return noRemedy
}

// countLockWaits returns the number of row lock waits since the server has started.
func (b *Batches) countLockWaits(ctx context.Context) (waits uint64, err error) {
	var name string
	err = b.replica.QueryRow(ctx, "count lock waits", "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_waits'", &name, &waits)
	return waits, err
}

// recoverApplier is called while the applier makes no progress.
func (b *Batches) recoverApplier(ctx context.Context) error {
	return errors.Join(b.resumeAfterError(ctx), b.replanAfterDeadlock(ctx))
}

func (b *Batches) resumeAfterError(ctx context.Context) error {
	var chosen remedy
	var errno int
	wanted := func(st ReplicaStatus) bool {
		chosen, errno = b.remedyFor(ctx, st), st.SQLErrno
		return chosen != noRemedy
	}
	work := func(ctx context.Context) error {
		if waits, err := b.countLockWaits(ctx); err == nil {
			b.lockWaits.Store(waits)
		}
		if chosen == applyAgain {
			b.replica.Logger().Warn("replication has stopped after a lock conflict; its transactions are applied again", "errno", errno)
			b.Ledger().Serialize(serialFor)
		} else {
			b.replica.Logger().Warn("replication has stopped; the transactions of its batches are applied separately", "errno", errno)
			b.Ledger().Fail()
		}
		if interrupt := b.replica.variables.Interrupt; interrupt != nil {
			interrupt() // end any running ALTER TABLE, because it relies on the relay logs that are about to be discarded
		}
		return b.replica.discardRelayLogs(ctx)
	}
	return b.replica.suspend(ctx, suspension{threads: allThreads, tolerance: b.replica.tolerateReaders, wanted: wanted, work: work})
}

// replanAfterDeadlock checks whether the applier has retried a transaction, which indicates a deadlock
// that the source has not foreseen. If so, transactions run alone for serialFor. The relay logs are
// discarded, because each further deadlock among their transactions would cost a second.
//
// The relay logs are kept during a concurrent ALTER TABLE, which relies on them. They are also kept
// if a client holds row locks or a worker waits for a table, because STOP REPLICA could then wait too.
func (b *Batches) replanAfterDeadlock(ctx context.Context) error {
	before := b.retries
	if err := b.countRetries(ctx); err != nil || b.retries == 0 || b.retries == before {
		return err
	}
	b.Ledger().Serialize(serialFor)
	if b.life.Altering() {
		return nil
	}
	if readers, err := b.replica.blockers.RowLockHolders(ctx); err != nil || len(readers) > 0 {
		return err
	}
	if workers, err := b.replica.Appliers(ctx); err != nil || slices.ContainsFunc(workers, func(a Thread) bool { return a.WaitsForLock }) {
		return err
	}
	b.replica.Logger().Info("replication workers have deadlocked; transactions are applied one at a time", "for", serialFor)
	running := func(st ReplicaStatus) bool { return st.IO && st.SQL }
	err := b.replica.suspend(ctx, suspension{threads: allThreads, wanted: running, work: b.replica.discardRelayLogs})
	return errors.Join(err, b.countRetries(ctx))
}

func (b *Batches) countRetries(ctx context.Context) error {
	return b.replica.QueryRow(ctx, "count retried transactions",
		"SELECT COALESCE(MAX(COUNT_TRANSACTIONS_RETRIES), 0) FROM performance_schema.replication_applier_status WHERE CHANNEL_NAME = ''", &b.retries)
}
