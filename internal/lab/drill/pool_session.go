package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	mysql "github.com/go-sql-driver/mysql"
)

// errWrongState marks a session that is still open, but no longer has its own state.
var errWrongState = errors.New("wrong session state")

// codeUnknownStatement is ER_UNKNOWN_STMT_HANDLER.
const codeUnknownStatement = 1243

// pooledSession is a session of a Pool. Its state consists of a default schema, a user variable, a
// system variable and a prepared statement.
type pooledSession struct {
	id      int
	addr    string // empty while the session is closed
	conn    *sql.Conn
	state   *sql.Stmt // reads the session's state
	failure error     // the result of the latest check
}

// waitTimeout returns the value that the session gives to innodb_lock_wait_timeout.
func (s *pooledSession) waitTimeout() int { return 100 + s.id }

// open replaces the session's connection, and sets up its state.
func (s *pooledSession) open(ctx context.Context, db *sql.DB, addr string) (err error) {
	s.close()
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if s.conn, err = db.Conn(ctx); err != nil {
		return err
	}
	_, err = s.conn.ExecContext(ctx, fmt.Sprintf("SET @owner = %d, innodb_lock_wait_timeout = %d", s.id, s.waitTimeout()))
	if err == nil {
		s.state, err = s.conn.PrepareContext(ctx, "SELECT CONCAT_WS(' ', DATABASE(), @owner, @@innodb_lock_wait_timeout)")
	}
	if err != nil {
		s.close()
		return err
	}
	s.addr = addr
	return nil
}

func (s *pooledSession) close() {
	if s.conn != nil {
		discard(s.conn)
	}
	s.conn, s.state = nil, nil
	s.addr = ""
}

// check reads the session's state, and stores the result in s.failure. It closes a session that
// fails.
func (s *pooledSession) check(ctx context.Context) {
	// Canceling a statement would close the connection, which would count as a lost session.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	var got string
	err := s.state.QueryRowContext(ctx).Scan(&got)
	if s.failure = s.judge(got, err); s.failure != nil {
		s.close()
	}
}

// judge returns an error unless the response is the session's own state.
func (s *pooledSession) judge(got string, err error) error {
	want := fmt.Sprintf("%s %d %d", schema, s.id, s.waitTimeout())
	var refused *mysql.MySQLError
	switch {
	case errors.As(err, &refused) && refused.Number == codeUnknownStatement:
		err = fmt.Errorf("%w: %w", errWrongState, err)
	case err == nil && got != want:
		err = fmt.Errorf("%w: %q, want %q", errWrongState, got, want)
	case err == nil:
		return nil
	}
	return fmt.Errorf("session %d at %s: %w", s.id, s.addr, err)
}
