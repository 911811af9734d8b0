// Package reconnect maintains a client session on a cluster's read-write port across failovers. It
// retries interrupted work on a new connection for several minutes. It is meant for long-running
// commands such as "phxsql import". The agent uses only the function Discard.
//
// Each session holds a named lock (GET_LOCK). Acquiring the lock guarantees that no statement from
// an earlier connection of the same job is still running.
package reconnect

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// RetryTimeout is how long Retry keeps retrying while the cluster is unavailable.
	RetryTimeout = 5 * time.Minute
	// retryPause is the default delay between attempts.
	retryPause = 500 * time.Millisecond
	// lockTimeout is how long a new connection waits for the named lock, which the connection of an
	// interrupted attempt may still hold.
	lockTimeout = 30 * time.Second
)

// Options configures a Session.
type Options struct {
	DB   *sql.DB
	Lock string // name of the session's GET_LOCK lock
	// Busy is the error to return if another session holds the lock.
	Busy error
	// Prepare is a statement that each new connection executes after it acquires the lock.
	Prepare string
	// IsPermanent, if set, reports whether an error must not be retried. Server errors for which
	// IsTransient is false are never retried in any case.
	IsPermanent func(error) bool
}

// Session is a connection to the cluster that is opened on demand, and reopened after a failure. It
// is not safe for concurrent use.
type Session struct {
	Conn *sql.Conn // nil if the session is not open
	// Pause is the delay between attempts.
	Pause time.Duration
	o     Options
}

// New returns a session that is not open yet.
func New(o Options) *Session { return &Session{o: o, Pause: retryPause} }

// Open connects and waits for the named lock (Options.Lock). It does nothing if the session is
// already open.
func (s *Session) Open(ctx context.Context, wait time.Duration) error {
	if s.Conn != nil {
		return nil
	}
	conn, err := s.o.DB.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect to the cluster: %w", err)
	}
	s.Conn = conn
	var got sql.NullInt64
	err = conn.QueryRowContext(ctx, "SELECT GET_LOCK(?, ?)", s.o.Lock, int(wait.Seconds())).Scan(&got)
	if err == nil && got.Int64 != 1 {
		err = s.o.Busy
	}
	if err == nil {
		_, err = conn.ExecContext(ctx, s.o.Prepare)
	}
	if err != nil {
		s.Close()
	}
	return err
}

// Close closes the connection, which releases the lock. The session may be opened again.
func (s *Session) Close() {
	if s.Conn != nil {
		Discard(s.Conn)
		s.Conn = nil
	}
}

// Discard closes a connection instead of returning it to its pool.
func Discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return driver.ErrBadConn })
	_ = conn.Close()
}

// transientCodes are the MySQL error codes that a failover or a lock conflict can cause.
var transientCodes = []uint16{
	wire.CodeTooManyConnections, wire.CodeShutdown, wire.CodeLockWaitTimeout, wire.CodeDeadlock, wire.CodePreventedByOption,
	wire.CodeReadOnlyTransaction, wire.CodeReadOnlyMode, wire.CodeConnectionKilled,
}

// IsTransient reports whether an error is worth a retry. This is the case for every error that does
// not come from the server, such as a broken connection. It is also the case for the server errors
// that a failover or a lock conflict can cause.
func IsTransient(err error) bool {
	return !wire.IsServerError(err) || wire.HasCode(err, transientCodes...) || lostResponse(err)
}

// lostResponse recognizes the proxy's error for a statement that has committed just before a failover. For
// Retry, it is like a connection that breaks after the commit.
func lostResponse(err error) bool {
	return wire.HasCode(err, wire.CodeUnknown) && strings.Contains(err.Error(), wire.ResponseLost)
}

// Retry calls f with the session's connection until f succeeds, f fails permanently, or
// RetryTimeout has passed. An attempt that appears to fail may still have taken effect, because the
// connection can break after the server has executed a statement.
func (s *Session) Retry(ctx context.Context, what string, f func(*sql.Conn) error) error {
	for began := time.Now(); ; {
		err := s.Open(ctx, lockTimeout)
		if err == nil {
			if err = f(s.Conn); err == nil {
				return nil
			}
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !IsTransient(err) || (s.o.IsPermanent != nil && s.o.IsPermanent(err)) || time.Since(began) > RetryTimeout {
			return fmt.Errorf("%s: %w", what, err)
		}
		s.Close()
		_ = retry.Sleep(ctx, s.Pause)
	}
}
