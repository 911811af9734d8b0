package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/consistency"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// snapshot is one moment of the old server as several sessions see it.
type snapshot struct {
	readers []*sql.Conn
	at      Position
	held    time.Duration // for how long nobody could write to the old server
}

func (s *snapshot) close() {
	for _, r := range s.readers {
		reconnect.Discard(r)
	}
	s.readers = nil
}

// snapshot begins one that n sessions share. Writers of the old server are held up while it begins:
// that takes a few round trips. A statement that runs for long would make it longer, and whoever
// waits behind it: so its end is waited for before.
func (o *Old) snapshot(ctx context.Context, n int, tables []Object, tell func(string)) (*snapshot, error) {
	s := &snapshot{}
	for range n {
		r, err := o.session(ctx)
		if err != nil {
			s.close()
			return nil, err
		}
		s.readers = append(s.readers, r)
	}
	for began := time.Now(); ; {
		err := o.begin(ctx, s, tables)
		if err == nil {
			return s, nil
		}
		var busy *busyError
		if !errors.As(err, &busy) && !isRefused(err, lockTimeout) || time.Since(began) > lockPatience {
			s.close()
			return nil, err
		}
		tell("waits for a moment in which the old server can be locked: " + err.Error())
		if retry.Sleep(ctx, lockPause) != nil {
			s.close()
			return nil, context.Cause(ctx)
		}
	}
}

// lockTimeout is the answer to who has waited too long for a lock.
const lockTimeout = 1205

// busyError is a statement that runs for long.
type busyError struct{ id, seconds, text string }

func (e *busyError) Error() string {
	return fmt.Sprintf("session %s has run a statement for %s s: %.80s", e.id, e.seconds, strings.Join(strings.Fields(e.text), " "))
}

func (e *busyError) ErrorHint() string {
	return "wait for its end, or end it by KILL QUERY " + e.id + " on the old server; then run the same command again"
}

// begin locks the old server, lets all readers begin their snapshot, and unlocks it.
func (o *Old) begin(ctx context.Context, s *snapshot, tables []Object) error {
	lock, err := o.lockSession(ctx)
	if err != nil {
		return err
	}
	defer reconnect.Discard(lock) // with it ends the lock, whatever happens
	busy, err := list(ctx, lock, `SELECT id, time, COALESCE(info, state) FROM information_schema.processlist
		WHERE command IN ('Query', 'Execute') AND time > ? AND time < 4000000000 AND id <> CONNECTION_ID() AND user NOT IN ('system user', 'event_scheduler')
		ORDER BY time DESC LIMIT 1`, lockWait)
	if err != nil {
		return fmt.Errorf("look for long statements on the old server: %w", err)
	}
	if len(busy) > 0 {
		return &busyError{busy[0][0], busy[0][1], busy[0][2]}
	}
	ctx, cancel := context.WithTimeout(ctx, lockLimit)
	defer cancel()
	began := time.Now()
	if err := o.freeze(ctx, lock, tables); err != nil {
		return err
	}
	for _, r := range s.readers {
		if err := beginView(ctx, r); err != nil {
			return fmt.Errorf("begin a snapshot of the old server: %w", err)
		}
	}
	if s.at, err = o.position(ctx, lock); err != nil {
		return err
	}
	locked, err := list(ctx, lock, whichServer)
	if err != nil {
		return fmt.Errorf("unlock the old server: %w", err)
	}
	if _, err := lock.ExecContext(ctx, "UNLOCK TABLES"); err != nil {
		return fmt.Errorf("unlock the old server: %w", err)
	}
	s.held = time.Since(began)
	return s.isOf(ctx, locked[0][0])
}

const whichServer = "SELECT @@GLOBAL.server_uuid"

// isOf makes sure that all sessions of the snapshot have begun it at the server that was locked. Behind
// one address may be a cluster that has changed its master meanwhile; within a transaction no session
// goes elsewhere.
func (s *snapshot) isOf(ctx context.Context, uuid string) error {
	for _, r := range s.readers {
		is, err := list(ctx, r, whichServer)
		if err != nil {
			return fmt.Errorf("begin a snapshot of the old server: %w", err)
		}
		if is[0][0] != uuid {
			return &lostError{errors.New("another server has taken the old one's place")}
		}
	}
	return nil
}

// lockSession opens the session that locks the old server. The server ends it by itself, and with it
// the lock, when it has heard nothing for some seconds: if the network is cut just then, no word of
// ours arrives.
func (o *Old) lockSession(ctx context.Context) (*sql.Conn, error) {
	conn, err := o.session(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := conn.ExecContext(ctx, "SET SESSION wait_timeout = 5"); err != nil {
		reconnect.Discard(conn)
		return nil, fmt.Errorf("prepare to lock the old server: %w", err)
	}
	return conn, nil
}

// untouched is the savepoint at which a snapshot has read no table yet.
const untouched = "phxsql_untouched"

// beginView begins a snapshot in a session.
func beginView(ctx context.Context, conn *sql.Conn) error {
	for _, q := range []string{"START TRANSACTION WITH CONSISTENT SNAPSHOT", "SAVEPOINT " + untouched} {
		if _, err := conn.ExecContext(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

// letAlter gives up the locks on what a snapshot has read, and keeps the snapshot. An ALTER TABLE
// would wait for them, and everybody who uses the table would wait for that.
func letAlter(ctx context.Context, conn *sql.Conn) error {
	if _, err := conn.ExecContext(ctx, "ROLLBACK TO SAVEPOINT "+untouched); err != nil {
		return &lostError{fmt.Errorf("go on in a snapshot: %w", err)}
	}
	return nil
}

// The answers to who lacks a privilege.
var denied = []uint16{1044, 1045, 1142, 1227}

// freeze keeps everybody from writing. Where a hoster does not give the privilege to lock the whole
// server, all tables are locked.
func (o *Old) freeze(ctx context.Context, conn *sql.Conn, tables []Object) error {
	if _, err := conn.ExecContext(ctx, fmt.Sprintf("SET SESSION lock_wait_timeout = %d", lockWait)); err != nil {
		return fmt.Errorf("lock the old server: %w", err)
	}
	_, err := conn.ExecContext(ctx, "FLUSH TABLES WITH READ LOCK")
	if isRefused(err, denied...) && len(tables) > 0 {
		var names []string
		for _, t := range tables {
			names = append(names, t.quoted()+" READ")
		}
		_, err = conn.ExecContext(ctx, "LOCK TABLES "+strings.Join(names, ", "))
	}
	if isRefused(err, denied...) {
		err = hint.Add(err, "GRANT RELOAD, or LOCK TABLES, ON *.* to the account: it is needed for a moment")
	}
	if err != nil {
		return fmt.Errorf("lock the old server for a moment: %w", err)
	}
	return nil
}

func (o Object) quoted() string { return sqltext.Name(o.Schema) + "." + sqltext.Name(o.Name) }

// Moment begins a snapshot in one session, which end gives up. Unlike a copy it does not wait until
// nothing keeps the old server from being locked.
func (o *Old) Moment(ctx context.Context) (there *sql.Conn, at Position, end func(), err error) {
	names, err := list(ctx, o.db, listings[0].query)
	if err != nil {
		return nil, at, nil, fmt.Errorf("list the old server's tables: %w", err)
	}
	var tables []Object
	for _, n := range names {
		tables = append(tables, Object{Kind: KindTable, Schema: n[0], Name: n[1]})
	}
	s := &snapshot{}
	conn, err := o.session(ctx)
	if err != nil {
		return nil, at, nil, err
	}
	s.readers = []*sql.Conn{conn}
	if err := o.begin(ctx, s, tables); err != nil {
		s.close()
		return nil, at, nil, err
	}
	return conn, s.at, s.close, nil
}

// BeginHere begins a snapshot in a session of a server that follows the old one. The server must
// stand still.
func BeginHere(ctx context.Context, here *sql.Conn) error {
	if _, err := here.ExecContext(ctx, consistency.Settings); err != nil {
		return fmt.Errorf("prepare to compare rows: %w", err)
	}
	if err := beginView(ctx, here); err != nil {
		return fmt.Errorf("begin a snapshot: %w", err)
	}
	return nil
}
