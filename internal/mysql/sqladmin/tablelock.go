package sqladmin

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// tableLocker opens sessions that hold a shared metadata lock on a table. They keep DDL on that
// table from committing, because the commit needs the exclusive lock.
type tableLocker struct {
	client        *Client // has its own pool, so that nothing else delays or closes these sessions
	schema, table string
}

// holder is a session that has, or waits for, a shared metadata lock on a table, in order to keep
// DDL on that table from committing.
type holder struct {
	conn               *sql.Conn
	thread, connection uint64
	abort              context.CancelFunc
	granted            chan struct{} // closed when the lock request has succeeded or failed
	err                error
}

// ended reports whether the lock request has succeeded or failed.
func (h *holder) ended() bool {
	select {
	case <-h.granted:
		return true
	default:
		return false
	}
}

func (h *holder) close() {
	h.abort()
	<-h.granted
	reconnect.Discard(h.conn)
}

// lock requests a shared metadata lock in a new session. It returns when
// performance_schema.metadata_locks shows the request with the given LOCK_STATUS, which is GRANTED
// or PENDING. An empty status matches both. The session has no read view, so it does not delay
// InnoDB's purge.
func (h *tableLocker) lock(ctx context.Context, status string) (*holder, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	conn, err := h.client.db.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("lock table: %w", err)
	}
	request, abort := context.WithCancel(context.WithoutCancel(ctx))
	s := &holder{conn: conn, abort: abort, granted: make(chan struct{})}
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
			_, s.err = conn.ExecContext(request, "SELECT 1 FROM "+sqltext.Name(h.schema)+"."+sqltext.Name(h.table)+" LIMIT 0")
		}()
		err = h.awaitLock(ctx, s, status)
	}
	if err != nil {
		s.close()
		return nil, fmt.Errorf("lock table: %w", err)
	}
	return s, nil
}

func (h *tableLocker) awaitLock(ctx context.Context, s *holder, status string) error {
	for {
		ended := s.ended()
		found, err := h.lockStatus(ctx, s)
		switch {
		case err != nil:
			return err
		case ended && s.err != nil:
			return s.err
		case (found == status || status == "") && (ended && found == "GRANTED" || found == "PENDING"):
			return nil
		case ended:
			return fmt.Errorf("the Performance Schema shows no %s lock", status)
		}
		if err := retry.Sleep(ctx, lockPoll); err != nil {
			return err
		}
	}
}

// lockStatus returns GRANTED or PENDING, or "" if the session has not requested its lock.
func (h *tableLocker) lockStatus(ctx context.Context, s *holder) (status string, err error) {
	err = eachRow(ctx, h.client.db, `SELECT LOCK_STATUS FROM performance_schema.metadata_locks
		WHERE OWNER_THREAD_ID = ? AND OBJECT_TYPE = 'TABLE' AND OBJECT_SCHEMA = ? AND OBJECT_NAME = ?`,
		[]any{s.thread, h.schema, h.table}, func(rows *sql.Rows) error { return rows.Scan(&status) })
	return status, err
}
