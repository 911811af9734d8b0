package applier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// readerCheckEvery is the interval at which the applier's delay is compared with the limit.
	readerCheckEvery = 200 * time.Millisecond
	// conflictCheckEvery is the interval at which blocking sessions are looked up, until conflictMemory
	// has passed without any.
	conflictCheckEvery = 20 * time.Millisecond
	conflictMemory     = 3 * time.Second
	// readerPause is how long the applier works without new clients after one has been ended.
	readerPause = time.Second
)

// ReaderPolicy tells Replica.EndBlockingReaders when and how to end a session.
type ReaderPolicy struct {
	// MaxDelay returns how long a transaction may wait for the applier before the sessions that block
	// the applier are ended. Zero means never.
	MaxDelay func() time.Duration
	// Disconnect tells the client of a session why it is about to be ended. It must also keep new
	// clients waiting for the time pause. The flag flush is set if the applier waits because of FLUSH TABLES.
	Disconnect func(connection uint32, limit, pause time.Duration, flush bool)
}

// EndBlockingReaders ends the client sessions whose locks delay replication, until ctx ends.
//
// The limit applies to the delay of the oldest transaction, and not to each lock wait, so that a series
// of readers cannot delay replication for longer than one reader. A session is ended only if two
// consecutive checks find it in the way. That spares short queries on a follower that lags for another
// reason.
func (r *Replica) EndBlockingReaders(ctx context.Context, p ReaderPolicy) {
	w := readerWatch{replica: r, policy: p}
	for {
		pause := readerCheckEvery
		if time.Since(w.lastConflict) < conflictMemory {
			pause = conflictCheckEvery
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
		if err := w.check(ctx); err != nil {
			r.Logger().Debug("cannot look for sessions that block replication", telemetry.KeyError, err)
		}
	}
}

type readerWatch struct {
	replica      *Replica
	policy       ReaderPolicy
	suspects     []uint32 // the blocking sessions of the previous check
	ended        []uint32 // those of them that have been killed, and take a moment to go
	lastConflict time.Time
}

func (w *readerWatch) check(ctx context.Context) error {
	r := w.replica
	suspects := w.suspects
	w.suspects = nil
	limit := w.policy.MaxDelay()
	if limit <= 0 || r.Ledger().Delay() < limit {
		return r.detection.set(ctx, r.Client, true)
	}
	readers, others, err := r.sessions.blockingReaders(ctx, limit)
	w.ended = slices.DeleteFunc(w.ended, func(id uint32) bool { return !slices.Contains(readers, id) })
	for _, id := range readers {
		w.lastConflict = time.Now()
		w.suspects = append(w.suspects, id)
		if slices.Contains(suspects, id) && !slices.Contains(w.ended, id) {
			err = errors.Join(err, w.end(ctx, id, limit))
		}
	}
	// InnoDB ends a deadlock with a reader at once, and often chooses the applier as the victim. Readers
	// could thus defeat every attempt. Without detection, the applier waits until the reader is ended.
	// Only InnoDB can resolve a deadlock with any other session.
	contended := r.Ledger().Applier().Serial || time.Since(w.lastConflict) < conflictMemory
	detect := err != nil || !contended || (others && len(readers) == 0)
	return errors.Join(err, r.detection.set(ctx, r.Client, detect))
}

func (w *readerWatch) end(ctx context.Context, id uint32, limit time.Duration) error {
	all, _ := w.replica.sessions.Processes(ctx) // the session must end even if it cannot be described
	reason, flush := conflictIn(all)
	w.replica.Logger().Warn("session terminated: its lock has delayed replication", "connection", id, "limit", limit,
		telemetry.KeyUser, all[id].User, telemetry.KeyStatement, logtext.Line(all[id].Statement, logtext.UnknownMode, logtext.Aborted, logtext.MaxLength),
		telemetry.KeyReason, reason)
	w.policy.Disconnect(id, limit, readerPause, flush)
	if err := w.replica.sessions.End(ctx, uint64(id)); err != nil {
		return err
	}
	w.ended = append(w.ended, id)
	return nil
}

// stateFlush is the state of FLUSH TABLES while a table is in use, and of all sessions that then need that table.
const stateFlush = "Waiting for table flush"

// conflictIn says what the applier waits for, and whether that is FLUSH TABLES.
func conflictIn(all map[uint32]sqladmin.Process) (reason string, flush bool) {
	flusher := "an earlier FLUSH TABLES"
	for id, p := range all {
		switch {
		case p.State != stateFlush:
		case p.User == "system user":
			flush = true
		case sqltext.Head(p.Statement, sqltext.Mode{}, 1).Is(0, "flush"):
			flusher = fmt.Sprintf("FLUSH TABLES of the user %s (connection %d)", p.User, id)
		}
	}
	if !flush {
		return "replication waits for a lock", false
	}
	return flusher + " makes replication wait until running statements have closed their tables", true
}

// blockingReaders returns the client sessions that block a replication worker, and whether any other
// session does.
func (s clientSessions) blockingReaders(ctx context.Context, long time.Duration) (readers []uint32, others bool, err error) {
	blockers, err := s.applierBlockers(ctx, long)
	if err != nil || len(blockers) == 0 {
		return nil, false, err
	}
	readers, err = s.clientsAmong(ctx, blockers)
	return readers, len(readers) < len(blockers), err
}

// clientsAmong returns those of the given sessions that belong to clients. The donor's session of a clone does not.
func (s clientSessions) clientsAmong(ctx context.Context, ids []uint32) ([]uint32, error) {
	clients, err := s.connections(ctx, "SELECT id FROM information_schema.processlist WHERE "+sqladmin.IsClientSession+" AND user <> '"+sqladmin.CopyUser+"'")
	return slices.DeleteFunc(clients, func(id uint32) bool { return !slices.Contains(ids, id) }), err
}

// endEach kills sessions, and ignores those that have already ended.
func (s clientSessions) endEach(ctx context.Context, sessions []uint32) error {
	ids := make([]uint64, len(sessions))
	for i, id := range sessions {
		ids[i] = uint64(id)
	}
	return s.EndAll(ctx, ids)
}

// endBlockers kills the client sessions that block a replication worker, and returns their number. It kills all
// clients if it cannot tell whom a worker waits for.
func (s clientSessions) endBlockers(ctx context.Context) (int, error) {
	readers, _, err := s.blockingReaders(ctx, 0)
	var waiting []uint32
	if err == nil && len(readers) == 0 {
		waiting, err = s.connections(ctx, "SELECT id FROM information_schema.processlist WHERE "+sqladmin.IsApplierSession+
			" AND ("+sqladmin.WaitsForLock+" OR state = '"+stateFlush+"'"+
			" OR id IN (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'))")
	}
	if err != nil || len(waiting) > 0 {
		return s.KillClients(ctx)
	}
	return len(readers), s.endEach(ctx, readers)
}

// applierBlockers returns the sessions for whose locks a replication worker waits, directly or
// through others. Without the Performance Schema, it returns all clients that may hold such a lock. A statement that has run for
// the given time counts as blocking FLUSH TABLES.
func (s clientSessions) applierBlockers(ctx context.Context, long time.Duration) ([]uint32, error) {
	if s.stopRefused.Load() { // the workers are idle
		return s.backupLockHolders(ctx)
	}
	type worker struct {
		id    uint32
		state string
	}
	workers, err := sqladmin.CollectRows(ctx, s.DB(), "SELECT id, COALESCE(state, '') FROM information_schema.processlist WHERE "+sqladmin.IsApplierSession,
		nil, func(w *worker) []any { return []any{&w.id, &w.state} })
	if err != nil {
		return nil, err
	}
	metadata := slices.ContainsFunc(workers, func(w worker) bool {
		return strings.HasPrefix(w.state, "Waiting for ") && strings.HasSuffix(w.state, "lock")
	})
	flush := slices.ContainsFunc(workers, func(w worker) bool { return w.state == stateFlush })
	if !s.Config().PerformanceSchema {
		return s.possibleBlockers(ctx, metadata || flush)
	}
	waits, err := s.lockWaits(ctx, metadata)
	blockers := map[uint32]bool{}
	var add func(waiter uint32)
	add = func(waiter uint32) {
		for _, id := range waits[waiter].Blockers {
			if !blockers[id] {
				blockers[id] = true
				add(id)
			}
		}
	}
	for _, w := range workers {
		add(w.id)
	}
	if flush && err == nil {
		var users []uint32
		users, err = s.tableUsers(ctx, long)
		for _, id := range users {
			blockers[id] = true
		}
	}
	return slices.Sorted(maps.Keys(blockers)), err
}

// lockWaits returns the waits for row locks, and those for metadata locks if requested. It matches
// locks to sessions by thread ID, which is exact for the shared locks of readers.
func (s clientSessions) lockWaits(ctx context.Context, metadata bool) (map[uint32]diagnostics.LockWait, error) {
	waits := map[uint32]diagnostics.LockWait{}
	var rows bool
	err := s.QueryRow(ctx, "look for row lock waits", "SELECT EXISTS (SELECT 1 FROM performance_schema.data_lock_waits)", &rows)
	if err == nil && rows {
		err = s.RowWaitsByThread(ctx, nil, waits)
	}
	if err == nil && metadata {
		err = s.MetadataWaits(ctx, waits)
	}
	return waits, err
}

// tableUsers returns the sessions that keep a table open: with LOCK TABLES, or in a statement that has
// run for the given time.
func (s clientSessions) tableUsers(ctx context.Context, long time.Duration) ([]uint32, error) {
	return s.connections(ctx, `SELECT DISTINCT t.processlist_id FROM performance_schema.metadata_locks l
		JOIN performance_schema.threads t ON t.thread_id = l.owner_thread_id
		WHERE l.object_type = 'TABLE' AND l.lock_status = 'GRANTED' AND t.processlist_id IS NOT NULL AND (l.lock_type = 'SHARED_READ_ONLY'
			OR (t.processlist_command <> 'Sleep' AND t.processlist_time >= `+strconv.Itoa(int(long.Seconds()))+"))")
}

// possibleBlockers is applierBlockers without the Performance Schema. The flag tables is set if a worker
// waits for a table, which any client may have locked.
func (s clientSessions) possibleBlockers(ctx context.Context, tables bool) ([]uint32, error) {
	if tables {
		return s.connections(ctx, "SELECT id FROM information_schema.processlist WHERE "+sqladmin.IsClientSession)
	}
	waiting, err := s.connections(ctx, "SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'"+
		" AND trx_mysql_thread_id IN (SELECT id FROM information_schema.processlist WHERE "+sqladmin.IsApplierSession+")")
	if err != nil || len(waiting) == 0 {
		return nil, err
	}
	return s.rowLockHolders(ctx)
}

// rowLockHolders returns the client sessions that hold row locks.
func (s clientSessions) rowLockHolders(ctx context.Context) ([]uint32, error) {
	return s.connections(ctx, "SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_rows_locked > 0"+
		" AND trx_mysql_thread_id IN (SELECT id FROM information_schema.processlist WHERE "+sqladmin.IsClientSession+")")
}

func (s clientSessions) connections(ctx context.Context, query string) ([]uint32, error) {
	return sqladmin.CollectRows(ctx, s.DB(), query, nil, func(id *uint32) []any { return []any{id} })
}

// deadlockDetection turns innodb_deadlock_detect off for short periods, and only while the server
// replicates.
type deadlockDetection struct {
	mu      sync.Mutex
	allowed bool // replication has been started, and not stopped since
	off     bool // this type may have turned the variable off
}

func (d *deadlockDetection) allow() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.allowed = true
}

// restore turns the variable on again, and keeps it so until allow is called.
func (d *deadlockDetection) restore(ctx context.Context, c *sqladmin.Client) error {
	d.mu.Lock()
	d.allowed = false
	d.mu.Unlock()
	return d.set(ctx, c, true)
}

// set changes the variable, unless the operator has turned it off.
func (d *deadlockDetection) set(ctx context.Context, c *sqladmin.Client, on bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case on && d.off:
		err := c.Exec(ctx, "enable deadlock detection", "SET GLOBAL innodb_deadlock_detect = ON")
		d.off = err != nil
		return err
	case on || d.off || !d.allowed:
		return nil
	}
	if err := c.QueryRow(ctx, "read innodb_deadlock_detect", "SELECT @@GLOBAL.innodb_deadlock_detect", &d.off); err != nil || !d.off {
		return err
	}
	return c.Exec(ctx, "disable deadlock detection", "SET GLOBAL innodb_deadlock_detect = OFF")
}

// clientSessions finds the sessions that block the applier.
type clientSessions struct {
	diagnostics.Queries
	// stopRefused is set while the applier must restart, but cannot stop because of the backup lock.
	stopRefused *atomic.Bool
}
