package applier

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// LockTolerance is how long Stop and WaitForExecutedKillingClients let clients block replication before they
// end their sessions.
const LockTolerance = waitStep

// coordinators is the Performance Schema table that lists the coordinator thread of each
// replication channel. Queries find a channel's workers as the child threads of its coordinator. Do
// not read replication_applier_status_by_worker unless the channel has stopped: mysqld can crash if
// that table is read while workers exit.
const coordinators = "performance_schema.replication_applier_status_by_coordinator"

// Thread is a replication thread that executes a transaction. If the Performance Schema is
// disabled, Channel is empty, and Completed and Estimated are zero.
type Thread struct {
	Session uint64
	Channel string
	// WaitsForLock is set if the thread waits for a metadata lock or the global read lock.
	WaitsForLock bool
	// Completed and Estimated are the finished and the total work units of the thread's current
	// stage, if that stage reports progress.
	Completed, Estimated uint64
}

// Appliers lists the replication threads that report progress or wait for a lock.
func (r *Replica) Appliers(ctx context.Context) ([]Thread, error) {
	list, err := sqladmin.CollectRows(ctx, r.DB(), `SELECT p.id, COALESCE(c.CHANNEL_NAME, ''),
			COALESCE(p.`+sqladmin.WaitsForLock+`, 0), COALESCE(s.WORK_COMPLETED, 0), COALESCE(s.WORK_ESTIMATED, 0)
		FROM (SELECT id, state FROM information_schema.processlist WHERE `+sqladmin.IsApplierSession+`) p
		LEFT JOIN performance_schema.threads t ON t.PROCESSLIST_ID = p.id
		LEFT JOIN `+coordinators+` c ON c.THREAD_ID = t.PARENT_THREAD_ID
		LEFT JOIN performance_schema.events_stages_current s ON s.THREAD_ID = t.THREAD_ID AND s.END_EVENT_ID IS NULL
		WHERE s.WORK_ESTIMATED > 0 OR p.`+sqladmin.WaitsForLock+` ORDER BY p.id`, nil, func(a *Thread) []any {
		return []any{&a.Session, &a.Channel, &a.WaitsForLock, &a.Completed, &a.Estimated}
	})
	if err != nil {
		return nil, fmt.Errorf("list replication workers: %w", err)
	}
	return list, nil
}

// AppliedRows examines the open transactions of the replication threads. It returns the largest
// number of rows that one of them has changed, and whether any of them waits for a row lock.
func (r *Replica) AppliedRows(ctx context.Context) (rows uint64, waits bool, err error) {
	err = r.QueryRow(ctx, "read the progress of replication", `SELECT COALESCE(MAX(trx_rows_modified), 0), COALESCE(MAX(trx_state = 'LOCK WAIT'), 0)
		FROM information_schema.innodb_trx WHERE trx_mysql_thread_id IN `+
		`(SELECT id FROM information_schema.processlist WHERE `+sqladmin.IsApplierSession+`)`, &rows, &waits)
	return rows, waits, err
}

// LockHolder is a session that holds a metadata lock on a table.
type LockHolder struct {
	Table   table.Name
	Session uint64
}

// LockHolder finds the table for which the given session is waiting, and returns another session
// that holds a lock on that table. It returns the zero value if the
// session is waiting for something other than a table.
func (r *Replica) LockHolder(ctx context.Context, waiter uint64) (LockHolder, error) {
	var h LockHolder
	err := r.QueryRows(ctx, "find the holder of a lock", `SELECT wanted.OBJECT_SCHEMA, wanted.OBJECT_NAME, holder.PROCESSLIST_ID
		FROM performance_schema.threads waiter
		JOIN performance_schema.metadata_locks wanted ON wanted.OWNER_THREAD_ID = waiter.THREAD_ID AND wanted.LOCK_STATUS = 'PENDING'
		JOIN performance_schema.metadata_locks held USING (OBJECT_TYPE, OBJECT_SCHEMA, OBJECT_NAME)
		JOIN performance_schema.threads holder ON holder.THREAD_ID = held.OWNER_THREAD_ID
		WHERE waiter.PROCESSLIST_ID = ? AND holder.PROCESSLIST_ID <> waiter.PROCESSLIST_ID AND wanted.OBJECT_TYPE = 'TABLE' AND held.LOCK_STATUS = 'GRANTED'
			AND (wanted.LOCK_TYPE = 'EXCLUSIVE' OR held.LOCK_TYPE NOT IN ('SHARED', 'SHARED_HIGH_PRIO', 'SHARED_READ'))
		ORDER BY holder.PROCESSLIST_ID LIMIT 1`, []any{waiter}, func(row *sql.Rows) error {
		return row.Scan(&h.Table.Schema, &h.Table.Name, &h.Session)
	})
	return h, err
}

// ApplierBusy reports whether the applier is executing a long statement or waiting for a lock. The
// caller should then postpone any local write. Such a write clears super_read_only, and setting
// that variable again would block until the applier's statement ends.
//
// For an applier thread, the Time column of the process list counts from the statement's start on
// the source. A statement that ran long on the source is therefore detected as soon as the applier
// starts it.
func (r *Replica) ApplierBusy(ctx context.Context) (bool, error) {
	ids, err := r.IDs(ctx, "SELECT id FROM information_schema.processlist WHERE "+sqladmin.IsApplierSession+
		" AND ("+sqladmin.WaitsForLock+" OR time > 1 AND state NOT LIKE 'Waiting%' AND state NOT LIKE 'Replica has%')")
	return len(ids) > 0, err
}
