package applier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

const (
	// readerCheckEvery is the interval at which the applier's delay is compared with the limit.
	readerCheckEvery = 200 * time.Millisecond
	// conflictCheckEvery is the interval at which blocking sessions are looked up, until conflictMemory
	// has passed without any.
	conflictCheckEvery = 20 * time.Millisecond
	conflictMemory     = 3 * time.Second
)

// EndBlockingReaders ends the client sessions whose locks delay replication, until ctx ends. The function
// maxDelay returns how long a transaction may wait for the applier. Zero means no limit.
//
// The limit applies to the delay of the oldest transaction, and not to each lock wait, so that a series
// of readers cannot delay replication for longer than one reader. A session is ended only if two
// consecutive checks find it in the way. That spares short queries on a follower that lags for another
// reason.
func (r *Replica) EndBlockingReaders(ctx context.Context, maxDelay func() time.Duration) {
	r.maxDelay.Store(&maxDelay)
	defer r.maxDelay.Store(nil)
	w := readerWatch{replica: r}
	for {
		pause := readerCheckEvery
		if time.Since(w.lastConflict) < conflictMemory {
			pause = conflictCheckEvery
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
		if err := w.check(ctx, maxDelay()); err != nil {
			r.Logger().Debug("cannot look for sessions that block replication", telemetry.KeyError, err)
		}
	}
}

// tolerateReaders is the Tolerance for a stop without which replication cannot continue. Its limit is that of
// EndBlockingReaders. It gives a short lock time to end even on a follower that already lags.
func (r *Replica) tolerateReaders(waited time.Duration) (reason string, exceeded bool) {
	var limit time.Duration
	if maxDelay := r.maxDelay.Load(); maxDelay != nil {
		limit = (*maxDelay)()
	}
	return fmt.Sprintf(lockReason, limit), limit > 0 && waited >= readerCheckEvery && max(waited, r.Ledger().Delay()) >= limit
}

// These are the reasons for ending a reader. Their argument is the limit.
const (
	lockReason = "its locks have delayed replication for %v" +
		" (hint: repeat the transaction; read without locks, as in READ COMMITTED; or raise replication.max_reader_delay)"
	flushReason = "FLUSH TABLES, as at the start of a dump, has made replication wait for it for %v" +
		" (hint: repeat the statement; run dumps on another member or at another time; or raise replication.max_reader_delay)"
)

type readerWatch struct {
	replica      *Replica
	suspects     []uint32 // the blocking sessions of the previous check
	lastConflict time.Time
}

func (w *readerWatch) check(ctx context.Context, limit time.Duration) error {
	r := w.replica
	if limit <= 0 || r.Ledger().Delay() < limit {
		w.suspects = nil
		return r.detection.set(ctx, r.Client, true)
	}
	readers, others, err := r.blockers.Blockers(ctx, "("+sqladmin.IsApplierSession+" OR "+locksGTIDTable+")", limit)
	if len(readers) > 0 {
		w.lastConflict = time.Now()
		confirmed := slices.DeleteFunc(w.suspects, func(id uint32) bool { return !slices.Contains(readers, id) })
		err = errors.Join(err, w.end(ctx, confirmed, limit))
	}
	w.suspects = readers
	// InnoDB ends a deadlock with a reader at once, and often chooses the applier as the victim. Readers
	// could thus defeat every attempt. Without detection, the applier waits until the reader is ended.
	// Only InnoDB can resolve a deadlock with any other session.
	contended := r.Ledger().Applier().Serial || time.Since(w.lastConflict) < conflictMemory
	detect := err != nil || !contended || (others && len(readers) == 0)
	return errors.Join(err, r.detection.set(ctx, r.Client, detect))
}

// end ends blocking readers. If they are in the way because of FLUSH TABLES, the log names the user of that statement.
func (w *readerWatch) end(ctx context.Context, readers []uint32, limit time.Duration) error {
	all, _ := w.replica.blockers.Processes(ctx) // the sessions must end even if the conflict cannot be described
	reason := lockReason
	var attrs []any
	for id, p := range all {
		switch {
		case p.State != sqladmin.StateFlush:
		case p.User == "system user":
			reason = flushReason
		case syntax.HeadingOf(p.Statement, sqltext.Mode{}).Is("flush"):
			attrs = []any{"flush", fmt.Sprintf("FLUSH TABLES of the user %s (connection %d)", p.User, id)}
		}
	}
	return w.replica.blockers.EndBlockers(ctx, readers, fmt.Sprintf(reason, limit), attrs...)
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
