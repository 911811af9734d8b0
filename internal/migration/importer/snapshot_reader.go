package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Reader is a session of a snapshot of the source server.
//
// Reading a table takes a metadata lock. DDL waits for that lock, and all users of the table wait
// behind the DDL. A reader therefore releases the lock after each chunk, and a watchdog disconnects
// a reader that makes another session wait for long.
type Reader struct {
	*session
	reading atomic.Pointer[tableRead]
	// interrupted is a context that is canceled when the reader must no longer be used.
	// context.Cause returns the reason.
	interrupted context.Context // a signal, not the scope of a call
	interrupt   context.CancelCauseFunc
}

func newReader(s *session) *Reader {
	r := &Reader{session: s}
	r.interrupted, r.interrupt = context.WithCancelCause(context.Background())
	return r
}

// tableRead records which table a Reader is reading, and since when.
type tableRead struct {
	table table.Name
	since time.Time
}

const (
	// holdLimit is how long a reader may hold a lock that another session waits for.
	holdLimit     = 400 * time.Millisecond
	watchInterval = 100 * time.Millisecond
)

// verify checks that the reader is connected to the given server. The check is needed if the source
// is a PhxSQL cluster, whose proxy can migrate a session to another server. One check is enough,
// because a session never migrates during a transaction. Before the check, verify also sets the
// savepoint to which the reader later rolls back to release its metadata locks.
func (r *Reader) verify(ctx context.Context, server string) error {
	if _, err := r.ExecContext(ctx, setSavepoint); err != nil {
		return fmt.Errorf("start a snapshot of the source server: %w", err)
	}
	if err := r.identify(ctx); err != nil {
		return err
	}
	if r.server != server {
		return &snapshotLostError{errors.New("another server has replaced the source server")}
	}
	return nil
}

// use calls f, which may read the table, and then releases the table's metadata lock.
func (r *Reader) use(ctx context.Context, t table.Name, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.interrupted, cancel)()
	r.reading.Store(&tableRead{t, time.Now()})
	defer r.reading.Store(nil)
	err := f(ctx)
	released := releaseTables(ctx, r.Conn)
	return cmp.Or(context.Cause(r.interrupted), err, released)
}

// watch starts the snapshot's watchdog, which disconnects readers that block other sessions. The
// returned function stops the watchdog.
func (s *snapshot) watch(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for retry.Sleep(ctx, watchInterval) == nil {
			if err := s.killBlockingReaders(ctx); err != nil {
				s.abandon(err)
				return
			}
		}
	}()
	return func() { cancel(); <-done }
}

// abandon interrupts all readers after the snapshot's watchdog has failed. Without the watchdog, a
// reader could block other sessions on the source server.
func (s *snapshot) abandon(err error) {
	for _, r := range s.readers {
		r.interrupt(&snapshotLostError{fmt.Errorf("watch for lock waits on the source server: %w", err)})
	}
}

const waitersQuery = `SELECT id, state, COALESCE(info, '') FROM information_schema.processlist WHERE state IN
	('Waiting for table metadata lock', 'Waiting for table flush', 'Waiting for table level lock')`

// killBlockingReaders disconnects the readers that keep other sessions waiting.
func (s *snapshot) killBlockingReaders(ctx context.Context) error {
	slow := map[*Reader]*tableRead{}
	for _, r := range s.readers {
		if current := r.reading.Load(); current != nil && time.Since(current.since) > holdLimit {
			slow[r] = current
		}
	}
	if len(slow) == 0 {
		return nil
	}
	waiters, err := table.Strings(ctx, s.control, waitersQuery)
	if err != nil {
		return err
	}
	for r, current := range slow {
		waitsItself := slices.ContainsFunc(waiters, func(w []string) bool { return w[0] == strconv.FormatUint(r.id, 10) })
		if waitsItself || !slices.ContainsFunc(waiters, current.mayBlock) || r.reading.Load() != current {
			continue
		}
		r.interrupt(&snapshotLostError{fmt.Errorf("stopped reading %v, because a statement on the source server was waiting for the table", current.table)})
		if err := s.control.kill(ctx, "CONNECTION", r.session); err != nil {
			return err
		}
	}
	return nil
}

// mayBlock reports whether this table read may be blocking another session. The argument is the row
// of waitersQuery that describes the waiting session. By default, MySQL 5.7 does not show which
// lock a session waits for, so mayBlock looks for the table's name in the session's statement text.
// If the text is truncated, mayBlock returns true.
func (r *tableRead) mayBlock(waiter []string) bool {
	if waiter[1] == "Waiting for table flush" || len(waiter[2]) == table.ShownBytes {
		return true
	}
	d, values := ddl.ParseText(waiter[2], sqltext.Mode{}), syntax.ParseWhole(waiter[2], sqltext.Mode{}).Values()
	// The session's sql_mode is not known, so a string can be a name too.
	names := func(name string) bool {
		return slices.ContainsFunc(values, func(value string) bool { return strings.EqualFold(value, name) })
	}
	return names(r.table.Name) || (d.Kind == ddl.Database && names(r.table.Schema)) || d.Is(ddl.Drop, ddl.Trigger)
}
