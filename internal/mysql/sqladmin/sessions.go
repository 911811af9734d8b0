package sqladmin

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Sessions inspects and kills client sessions.
type Sessions struct {
	*Client
	// Disconnect, if set, tells a client why EndBlockers is about to kill its session.
	Disconnect func(connection uint32, reason string)
}

// SessionsOf returns a Sessions for a server that this process does not manage.
func SessionsOf(db *sql.DB) *Sessions {
	return &Sessions{Client: &Client{db: db, globals: new(globalChanges), cfg: Config{Logger: slog.New(slog.DiscardHandler)}}}
}

// LockWaiters returns the connections that wait for a row lock. It reads INNODB_TRX, which is a cache.
func (s *Sessions) LockWaiters(ctx context.Context) ([]uint64, error) {
	return s.IDs(ctx, "SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'")
}

// These SQL conditions classify the rows of the process list by properties that a client cannot
// imitate. The user name alone is not enough. A client account can have any name that no localhost
// account already has, even "system user", the name of the replication threads. The conditions
// therefore also check Host, which is never empty for a client, and Command, which is never Daemon
// for a client.
const (
	IsApplierSession     = "(user = 'system user' AND COALESCE(host, '') = '')"
	isReceiverSession    = "(user = 'system user' AND host = 'connecting host')"
	isReplicationSession = "(" + IsApplierSession + " OR " + isReceiverSession + ")"
	IsAgentSession       = "(user = '" + AgentUser + "' AND host = '" + AgentHost + "')"
	// IsClientSession includes the statements of a table's conversion to encryption, so that all guards treat them as a client's.
	IsClientSession = "(" + isConversion + " OR NOT (" + isReplicationSession + " OR " + IsAgentSession + " OR command = 'Daemon'))"
	// IsNotClone excludes the donor's sessions of a clone, which IsClientSession includes.
	IsNotClone = "user <> '" + CopyUser + "'"
)

// isLoggedInClient omits connections that have not logged in yet, because those may be the agent's own.
const isLoggedInClient = IsClientSession + " AND NOT (user = 'unauthenticated user' AND command = 'Connect')"

// Clients returns the IDs of the client sessions.
func (s *Sessions) Clients(ctx context.Context) ([]uint64, error) {
	return s.IDs(ctx, "SELECT id FROM information_schema.processlist WHERE "+isLoggedInClient)
}

// Where returns the sessions whose rows in the process list meet an SQL condition.
func (s *Sessions) Where(ctx context.Context, condition string) ([]uint32, error) {
	return CollectRows(ctx, s.db, "SELECT id FROM information_schema.processlist WHERE "+condition, nil, func(id *uint32) []any { return []any{id} })
}

// ClientsWhere is like Where, but returns only clients. The donor's session of a clone is not one.
func (s *Sessions) ClientsWhere(ctx context.Context, condition string) ([]uint32, error) {
	return s.Where(ctx, isLoggedInClient+" AND "+IsNotClone+" AND ("+condition+")")
}

// EndBlockers ends client sessions that are in the way of other work. Each client gets the reason, which completes
// the sentence "this session was ended because". The log also gets the session's user and statement, and attrs.
// Sessions that have already been killed are skipped.
func (s *Sessions) EndBlockers(ctx context.Context, ids []uint32, reason string, attrs ...any) error {
	if len(ids) == 0 {
		return nil
	}
	all, unlisted := s.Processes(ctx) // a session must end even if it cannot be described
	for _, id := range ids {
		p, exists := all[id]
		if p.Command == "Killed" || (!exists && unlisted == nil) {
			continue
		}
		s.cfg.Logger.With(attrs...).Warn("session terminated: it blocks other work", "connection", id, telemetry.KeyUser, p.User,
			telemetry.KeyStatement, logtext.Line(p.Statement, logtext.UnknownMode, logtext.Aborted, logtext.MaxLength), telemetry.KeyReason, reason)
		if s.Disconnect != nil {
			s.Disconnect(id, reason)
		}
		if err := s.End(context.WithoutCancel(ctx), uint64(id)); err != nil {
			return err
		}
	}
	return nil
}

// KillClients kills all client sessions, and returns their number. It spares the agent's sessions
// and the server's own threads. If a killed session is waiting in a commit, its client is
// disconnected, but the commit keeps waiting.
func (s *Sessions) KillClients(ctx context.Context) (int, error) {
	ids, err := s.Clients(ctx)
	if err != nil {
		return 0, fmt.Errorf("list sessions: %w", err)
	}
	return len(ids), s.EndAll(ctx, ids)
}

// WaitsForLock is the SQL condition for a thread that waits for a table, metadata or global lock,
// but not for a row lock.
const WaitsForLock = "state LIKE 'Waiting for %lock'"

// StateFlush is the state of FLUSH TABLES while a table is in use, and of all sessions that then need that table.
const StateFlush = "Waiting for table flush"

// EndLockWaiters kills the client sessions that have waited at least the given time for a table,
// metadata or global lock. It acts only if replication is also waiting
// for a lock of these kinds. A waiting session can block replication, because it keeps the locks
// that it already has. It keeps them even after its client disconnects, because the server does not
// notice a disconnect during the wait. Sessions that hold locks without waiting are not killed.
func (s *Sessions) EndLockWaiters(ctx context.Context, longer time.Duration) error {
	return s.endLockWaiters(ctx, longer, isReplicationSession)
}

// endLockWaiters implements EndLockWaiters. The last parameter is the SQL condition that selects
// the replication threads.
func (s *Sessions) endLockWaiters(ctx context.Context, longer time.Duration, replication string) error {
	ids, err := s.ClientsWhere(ctx, WaitsForLock+" AND time >= "+strconv.Itoa(int(longer.Seconds()))+
		" AND EXISTS (SELECT 1 FROM information_schema.processlist WHERE "+replication+" AND "+WaitsForLock+")")
	if err != nil {
		return fmt.Errorf("list sessions that wait for locks: %w", err)
	}
	return s.EndBlockers(ctx, ids, "it was deadlocked with replication")
}

// EndAll kills sessions, and ignores those that have already ended.
func (s *Sessions) EndAll(ctx context.Context, ids []uint64) error {
	for _, id := range ids {
		ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
		_, err := s.db.ExecContext(ctx, "KILL CONNECTION ?", id)
		cancel()
		if err != nil && !wire.HasCode(err, wire.CodeNoSuchThread) {
			return fmt.Errorf("kill session %d: %w", id, err)
		}
	}
	return nil
}

// Committing returns the number of sessions whose commits have begun but have not reached the
// binary log. It excludes sessions that wait for an acknowledgement or for a client's lock.
func (s *Sessions) Committing(ctx context.Context) (int, error) {
	ids, err := s.IDs(ctx, "SELECT id FROM information_schema.processlist WHERE state = 'waiting for handler commit'")
	if err != nil {
		return 0, fmt.Errorf("count commits: %w", err)
	}
	return len(ids), nil
}

func (c *Client) IDs(ctx context.Context, query string) ([]uint64, error) {
	return CollectRows(ctx, c.db, query, nil, func(id *uint64) []any { return []any{id} })
}

// Process is a row of the server's process list.
type Process struct {
	User, Schema, Command, State, Statement string
	Seconds                                 int64
	// Summary is the logtext.Summary of the statement, including its part beyond MaxStatement.
	Summary string
}

// MaxStatement is how much of a running statement Processes returns, in characters.
const MaxStatement = 1000

// Processes returns the server's sessions by connection ID.
func (s *Sessions) Processes(ctx context.Context) (map[uint32]Process, error) {
	all := map[uint32]Process{}
	err := s.QueryRows(ctx, "list sessions", `SELECT id, COALESCE(user, ''), COALESCE(db, ''), command, COALESCE(state, ''), COALESCE(LEFT(info, ?), ''), time
		FROM information_schema.processlist`, []any{logtext.MaxLength}, func(row *sql.Rows) error {
		var id uint32
		var p Process
		err := row.Scan(&id, &p.User, &p.Schema, &p.Command, &p.State, &p.Statement, &p.Seconds)
		p.Statement, p.Summary = fmt.Sprintf("%.*s", MaxStatement, p.Statement), logtext.Summary(p.Statement)
		all[id] = p
		return err
	})
	return all, err
}

// End kills one session. It is not an error if the session has already ended.
func (s *Sessions) End(ctx context.Context, id uint64) error {
	return s.EndAll(ctx, []uint64{id})
}

// EndAndWait kills a session, and returns when it no longer counts toward the server's limits.
func (s *Sessions) EndAndWait(ctx context.Context, id uint32) (err error) {
	for backoff := (retry.Backoff{Min: time.Millisecond, Max: 50 * time.Millisecond}); err == nil; {
		if err = s.Exec(ctx, "kill session", "KILL CONNECTION ?", id); err == nil {
			err = retry.Sleep(ctx, backoff.Next())
		}
	}
	return IgnoreCode(err, wire.CodeNoSuchThread)
}

// Interrupt ends the current statement of a session, if there is one.
func (s *Sessions) Interrupt(ctx context.Context, id uint32) error {
	return IgnoreCode(s.Exec(ctx, "kill statement", "KILL QUERY ?", id), wire.CodeNoSuchThread)
}

// EndDumps speeds up the shutdown of a former master, by killing the binlog dump thread of its
// disconnected semi-sync replica. While that thread exists, a shutdown waits 8 s before it stops
// the replication threads. If EndDumps fails, the shutdown is only slower.
func (s *Sessions) EndDumps(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	backoff := retry.Backoff{Min: 2 * time.Millisecond, Max: 100 * time.Millisecond}
	for {
		ids, err := s.IDs(ctx, dumpThreads)
		if err != nil || len(ids) == 0 || s.EndAll(ctx, ids) != nil || retry.Sleep(ctx, backoff.Next()) != nil {
			return
		}
	}
}

const dumpThreads = "SELECT id FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'"
