package sqladmin

import (
	"context"
	"database/sql"
	"time"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Tablespaces finds and encrypts what InnoDB stores in plain text. Its changes are replicated.
type Tablespaces struct{ *Client }

// The longest waits for a metadata lock, during which clients queue behind the statement. A copy waits longer,
// because it needs a lock again at its end, where a timeout discards its work.
const (
	quickLockWait = time.Second
	copyLockWait  = 10 * time.Second
)

// EncryptDictionary encrypts the tablespace mysql in place.
func (t Tablespaces) EncryptDictionary(ctx context.Context) error {
	return t.alter(ctx, "ALTER TABLESPACE mysql ENCRYPTION = 'Y'")
}

// EncryptSchema makes a schema encrypt its new tables. The statement omits the optional DEFAULT, which
// Maxwell cannot parse.
func (t Tablespaces) EncryptSchema(ctx context.Context, name string) error {
	return t.alter(ctx, "ALTER DATABASE "+sqltext.Name(name)+" ENCRYPTION = 'Y'")
}

// alter runs a statement that needs no copy.
func (t Tablespaces) alter(ctx context.Context, statement string) error {
	s, err := t.openSession(ctx, quickLockWait)
	if err != nil {
		return err
	}
	defer s.discard()
	return s.run(ctx, statement)
}

// ddlSession is a session whose settings accept every existing table.
type ddlSession struct {
	*sql.Conn
	id      uint32
	server  *Sessions
	discard func()
}

func (t Tablespaces) openSession(ctx context.Context, lockWait time.Duration) (*ddlSession, error) {
	conn, discard, err := t.Session(ctx)
	if err != nil {
		return nil, err
	}
	s := &ddlSession{Conn: conn, server: &Sessions{Client: t.Client}, discard: discard}
	err = conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&s.id)
	if err == nil {
		err = ExecOn(ctx, conn, "prepare session", `SET lock_wait_timeout = ?, foreign_key_checks = OFF, innodb_strict_mode = OFF,
			sql_require_primary_key = OFF, sql_generate_invisible_primary_key = OFF, explicit_defaults_for_timestamp = ON,
			auto_increment_increment = 1, auto_increment_offset = 1, sql_big_selects = ON`, int(lockWait.Seconds()))
	}
	if err != nil {
		discard()
		return nil, err
	}
	return s, nil
}

// run executes a statement. If ctx ends first, it kills the session and returns the cause.
func (s *ddlSession) run(ctx context.Context, statement string) error {
	err := ExecOn(ctx, s.Conn, "run "+statement, statement)
	if err != nil && ctx.Err() != nil {
		s.kill(ctx)
		return context.Cause(ctx)
	}
	return err
}

// kill ends a session whose statement was abandoned, because the server would complete it.
func (s *ddlSession) kill(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), QueryTimeout)
	defer cancel()
	_ = s.server.End(ctx, uint64(s.id)) // fails only if the server is down or hangs
}
