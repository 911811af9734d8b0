package sqladmin

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// TableLocker opens sessions that hold a shared metadata lock on a table. They keep DDL on that
// Table from committing, because the commit needs the exclusive lock.
type TableLocker struct {
	Client        *Client // has its own pool, so that nothing else delays or closes these sessions
	Schema, Table string
}

// Holder is a session that has, or waits for, a shared metadata lock on a table, in order to keep
// DDL on that table from committing.
type Holder struct {
	conn               *sql.Conn
	thread, connection uint64
	abort              context.CancelFunc
	granted            chan struct{} // closed when the lock request has succeeded or failed
	err                error
}

// ended reports whether the lock request has succeeded or failed.
func (h *Holder) ended() bool {
	select {
	case <-h.granted:
		return true
	default:
		return false
	}
}

func (h *Holder) Close() {
	h.abort()
	<-h.granted
	reconnect.Discard(h.conn)
}

// Lock requests a shared metadata lock in a new session. It returns when
// performance_schema.metadata_locks shows the request with the given LOCK_STATUS, which is GRANTED
// or PENDING. An empty status matches both. The session has no read view, so it does not delay
// InnoDB's purge.
func (h *TableLocker) Lock(ctx context.Context, status string) (*Holder, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	conn, err := h.Client.db.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("lock table: %w", err)
	}
	request, abort := context.WithCancel(context.WithoutCancel(ctx))
	s := &Holder{conn: conn, abort: abort, granted: make(chan struct{})}
	_, err = conn.ExecContext(ctx,
		"SET binlog_transaction_compression = OFF, autocommit = 0, wait_timeout = ?, lock_wait_timeout = ?", maxSessionTimeout, maxSessionTimeout)
	if err == nil {
		err = conn.QueryRowContext(ctx, "SELECT PS_CURRENT_THREAD_ID(), CONNECTION_ID()").Scan(&s.thread, &s.connection)
	}
	if err != nil {
		close(s.granted)
	} else {
		go func() {
			defer close(s.granted)
			_, s.err = conn.ExecContext(request, "SELECT 1 FROM "+sqltext.Name(h.Schema)+"."+sqltext.Name(h.Table)+" LIMIT 0")
		}()
		err = h.awaitLock(ctx, s, status)
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("lock table: %w", err)
	}
	return s, nil
}

func (h *TableLocker) awaitLock(ctx context.Context, s *Holder, status string) error {
	for {
		ended := s.ended()
		found, err := h.LockStatus(ctx, s)
		switch {
		case err != nil:
			return err
		case ended && s.err != nil:
			return s.err
		case (found == status || status == "") && ((ended && found == "GRANTED") || found == "PENDING"):
			return nil
		case ended:
			return fmt.Errorf("the Performance Schema shows no %s lock", status)
		}
		if err := retry.Sleep(ctx, LockPoll); err != nil {
			return err
		}
	}
}

// LockStatus returns GRANTED or PENDING, or "" if the session has not requested its lock.
func (h *TableLocker) LockStatus(ctx context.Context, s *Holder) (status string, err error) {
	err = EachRow(ctx, h.Client.db, `SELECT LOCK_STATUS FROM performance_schema.metadata_locks
		WHERE OWNER_THREAD_ID = ? AND OBJECT_TYPE = 'TABLE' AND OBJECT_SCHEMA = ? AND OBJECT_NAME = ?`,
		[]any{s.thread, h.Schema, h.Table}, func(rows *sql.Rows) error { return rows.Scan(&status) })
	return status, err
}

// The lock types that only DDL takes.
const (
	LockUpgradable = "SHARED_UPGRADABLE" // permits reads and writes
	LockNoWrite    = "SHARED_NO_WRITE"   // permits reads
	LockExclusive  = "EXCLUSIVE"
)

// LockType is an SQL expression for the actual type of a metadata lock. The query must use the
// aliases l for performance_schema.metadata_locks and t for performance_schema.threads.
//
// The column LOCK_TYPE is not enough. An ALTER TABLE with ALGORITHM=COPY upgrades its lock to
// SHARED_NO_WRITE, but MySQL 8.4 still shows SHARED_UPGRADABLE. The expression therefore infers the
// upgrade if the ALTER is copying rows, or has locked the tablespace of its temporary table.
const LockType = `IF(l.LOCK_TYPE = '` + LockUpgradable + `' AND (t.PROCESSLIST_STATE = 'copy to tmp table' OR EXISTS (
		SELECT 1 FROM performance_schema.metadata_locks s
		WHERE s.OWNER_THREAD_ID = t.THREAD_ID AND s.OBJECT_TYPE = 'TABLESPACE' AND s.LOCK_TYPE = 'EXCLUSIVE'
			AND s.OBJECT_NAME LIKE CONCAT('%/#sql-%!_', LOWER(HEX(t.PROCESSLIST_ID)), '%') ESCAPE '!' AND s.OBJECT_NAME NOT LIKE '%/#sql-ib%')),
	'` + LockNoWrite + `', l.LOCK_TYPE)`

const (
	// LockPoll is the interval at which a HeldAlter checks whether its lock request or KILL has
	// taken effect.
	LockPoll = 2 * time.Millisecond
	// maxSessionTimeout is the maximum of wait_timeout and lock_wait_timeout, in seconds.
	maxSessionTimeout = 365 * 24 * 3600
)
