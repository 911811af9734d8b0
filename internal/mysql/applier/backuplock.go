package applier

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// backupLockPause is the time between two attempts to stop the applier while a session holds the backup lock.
const backupLockPause = 50 * time.Millisecond

// stopDespiteBackupLock stops the receiver and the applier. The server refuses that while a session holds the backup
// lock, which would prevent a promotion. The clients that still hold the lock after LockTolerance are therefore ended.
// If no client holds it, the refusal is returned without a wait.
func (r *Replica) stopDespiteBackupLock(ctx context.Context) error {
	stop := func() error { return r.Exec(ctx, "stop replication", "STOP REPLICA FOR CHANNEL ''") }
	for began := time.Now(); ; {
		refusal := stop()
		if !wire.HasCode(refusal, wire.CodeStopWhileLockedForBackup) {
			return refusal
		}
		clients, err := r.sessions.clientsWithBackupLock(ctx)
		switch {
		case err != nil:
		case len(clients) == 0:
			return stop() // the lock may have been released meanwhile
		case time.Since(began) >= LockTolerance:
			r.Logger().Warn("sessions terminated: the backup lock prevents replication from stopping", telemetry.KeyCount, len(clients))
			err = r.sessions.endEach(ctx, clients)
		}
		if err = errors.Join(err, retry.Sleep(ctx, backupLockPause)); err != nil {
			return errors.Join(refusal, err)
		}
	}
}

// clientsWithBackupLock returns the client sessions among backupLockHolders.
func (s clientSessions) clientsWithBackupLock(ctx context.Context) ([]uint32, error) {
	holders, err := s.backupLockHolders(ctx)
	if err != nil {
		return nil, err
	}
	return s.clientsAmong(ctx, holders)
}

// backupLockHolders returns the sessions that hold the backup lock. Without the Performance Schema, it returns all clients.
func (s clientSessions) backupLockHolders(ctx context.Context) ([]uint32, error) {
	if !s.Config().PerformanceSchema {
		return s.possibleBlockers(ctx, true)
	}
	return s.connections(ctx, `SELECT DISTINCT t.processlist_id FROM performance_schema.metadata_locks l
		JOIN performance_schema.threads t ON t.thread_id = l.owner_thread_id
		WHERE l.object_type = 'BACKUP LOCK' AND l.lock_type = 'SHARED' AND l.lock_status = 'GRANTED' AND t.processlist_id IS NOT NULL`)
}
