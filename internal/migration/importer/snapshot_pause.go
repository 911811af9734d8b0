package importer

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// pauseLimit is the maximum time for which the source's writers are paused. If the import hangs
	// or is disconnected, the server's own timeouts end the pause after one second.
	pauseLimit = 600 * time.Millisecond
	// If the server refuses the global read lock, tables are locked individually, each in a separate
	// session. These are the minLockedTables most recently written ones, and all that were written in
	// the last minute. The limits are maxLockedTables, and half of the server's free connections.
	minLockedTables = 16
	maxLockedTables = 256
)

// pause briefly delays the source server's writers, so that a snapshot is likely to start while no
// transaction commits. It does not guarantee that commits stop.
//
// One session runs FLUSH TABLES WITH READ LOCK, and new write statements queue behind its pending
// lock request. The lock is never granted, because a second session runs blockerStatement, which
// the server treats as a running write. A granted lock would be harmful: the FLUSH would then mark
// all open tables for reopening. Sessions that use those tables would wait for the longest running
// SELECT, even if the FLUSH is killed.
//
// If the server refuses the FLUSH, the pause instead locks the most recently written
// tables for reading, each in a separate session. None of these sessions waits for a lock while it
// holds another, so no writer becomes a deadlock victim.
type pause struct {
	source   *Source
	killer   *session
	blocker  *request
	requests []*request

	began    time.Time
	once     sync.Once
	timer    *time.Timer
	duration time.Duration
}

// request is a statement that runs in the background.
type request struct {
	*session
	done chan struct{}
	err  error // valid only after the done channel is closed
}

// requestTimeout limits the wait for a server that does not respond.
const requestTimeout = 5 * time.Second

func (s *session) request(statements ...string) *request {
	r := &request{session: s, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		r.err = table.Exec(ctx, s, statements...)
	}()
	return r
}

func (r *request) ended() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// lockTimeouts is a statement that limits how long the import's locks can block writers on the
// source, even if the import hangs. After one second, the server itself times out a pending lock
// request, and closes an idle session that holds a lock.
const lockTimeouts = "SET SESSION lock_wait_timeout = 1, wait_timeout = 1"

// pauseWriters pauses the source server's writers. The caller must end the returned pause.
func (o *Source) pauseWriters(ctx context.Context, control *session) (*pause, error) {
	sessions, err := o.sessions(ctx, 1)
	if err != nil {
		return nil, err
	}
	p := &pause{source: o, killer: sessions[0]}
	paused, err := p.requestGlobalLock(ctx, control)
	if err == nil && !paused {
		p.withdrawAll()
		err = p.lockTables(ctx, control)
	}
	if err != nil {
		p.resume()
		return nil, fmt.Errorf("pause the writers of the source server: %w", err)
	}
	p.timer = time.AfterFunc(pauseLimit-time.Since(p.began), p.resume)
	return p, nil
}

// blockerStatement prevents the server from granting FLUSH TABLES WITH READ LOCK. Like a write, the
// statement holds the global intention lock, but it takes no row locks. The statement sleeps for
// longer than the FLUSH can wait for its lock, and keeps running even if the client disconnects.
const blockerStatement = "SELECT SLEEP(4), (SELECT 1 FROM %s WHERE FALSE FOR UPDATE)"

// requestGlobalLock makes new writes on the source queue behind a request for the global read lock.
// It first starts blockerStatement, which keeps the server from granting that lock. It reports
// false if the request is not possible, because the account lacks a privilege or the server is
// read-only.
func (p *pause) requestGlobalLock(ctx context.Context, control *session) (bool, error) {
	tables, err := table.Strings(ctx, control,
		"SELECT table_schema, table_name FROM information_schema.tables WHERE engine = 'InnoDB' AND table_schema NOT IN ("+systemSchemas+") LIMIT 1")
	if err != nil || len(tables) == 0 {
		return false, err
	}
	sessions, err := p.source.sessions(ctx, 2)
	if err != nil {
		return false, err
	}
	started := time.Now()
	p.blocker = sessions[0].request(lockTimeouts, fmt.Sprintf(blockerStatement, table.Name{Schema: tables[0][0], Name: tables[0][1]}.Quoted()))
	blocking, err := p.blocker.awaitState(ctx, control, "User sleep")
	if err == nil && blocking {
		err = p.safeToRequest(ctx, control, started)
	}
	if err != nil || !blocking {
		reconnect.Discard(sessions[1].Conn)
		return false, err
	}
	p.began = time.Now()
	p.requests = []*request{sessions[1].request(lockTimeouts, "FLUSH TABLES WITH READ LOCK")}
	return p.requests[0].awaitState(ctx, control, "Waiting for global read lock")
}

// safeToRequest returns errBusy if it is unsafe to request the global read lock now.
//
// The lock must never be granted, and only the running blockerStatement prevents that. The request
// is therefore unsafe if that statement could end while the request is pending.
//
// The request is also unsafe if some statement is waiting for a metadata lock that a transaction
// holds. That transaction's next write would queue behind the request, which would cause a
// deadlock.
func (p *pause) safeToRequest(ctx context.Context, control *session, blockerStarted time.Time) error {
	waiting, err := table.Strings(ctx, control, "SELECT id FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock' LIMIT 1")
	switch {
	case err != nil:
		return err
	case len(waiting) > 0:
		return fmt.Errorf("%w: session %s waits for a metadata lock", errBusy, waiting[0][0])
	case time.Since(blockerStarted) > 2*time.Second:
		return errBusy
	}
	return nil
}

// awaitState waits until the request has the given processlist state. It reports false if the
// request ends before it reaches that state.
func (r *request) awaitState(ctx context.Context, control *session, state string) (bool, error) {
	for !r.ended() {
		found, err := table.Strings(ctx, control, "SELECT 1 FROM information_schema.processlist WHERE id = ? AND state = ?", r.id, state)
		if err != nil || len(found) > 0 {
			return err == nil, err
		}
		_ = retry.Sleep(ctx, time.Millisecond)
	}
	reconnect.Discard(r.Conn) // close the connection, which releases the lock in case the server did grant it
	return false, nil
}

func (p *pause) lockTables(ctx context.Context, control *session) error {
	tables, err := busyTables(ctx, control)
	if err != nil {
		return err
	}
	sessions, err := p.source.sessions(ctx, len(tables))
	for n := len(tables) / 2; n > 0 && wire.HasCode(err, wire.CodeTooManyConnections, wire.CodeTooManyUserConnections, wire.CodeUserLimit); n /= 2 {
		sessions, err = p.source.sessions(ctx, n)
	}
	p.began = time.Now()
	for i, s := range sessions {
		p.requests = append(p.requests, s.request(lockTimeouts, "LOCK TABLES "+table.Name{Schema: tables[i][0], Name: tables[i][1]}.Quoted()+" READ"))
	}
	return err
}

// busyTables returns the schemas and names of the tables to lock, the most recently written first.
func busyTables(ctx context.Context, control *session) ([][]string, error) {
	free, err := table.Values[int](ctx, control, "SELECT CAST(@@GLOBAL.max_connections AS SIGNED) - COUNT(*) FROM information_schema.processlist")
	if err != nil {
		return nil, err
	}
	tables, err := table.Strings(ctx, control, `SELECT table_schema, table_name, update_time > NOW() - INTERVAL 1 MINUTE FROM information_schema.tables
		WHERE engine = 'InnoDB' AND table_schema NOT IN (`+systemSchemas+`) ORDER BY update_time DESC LIMIT ?`, min(max(free[0]/2, 1), maxLockedTables))
	for len(tables) > minLockedTables && tables[len(tables)-1][2] != "1" && tables[0][2] != "" { // a server may not record these times at all
		tables = tables[:len(tables)-1]
	}
	return tables, err
}

func (p *pause) expired() bool { return time.Since(p.began) > pauseLimit }

// end ends the pause, and returns how long it lasted.
func (p *pause) end() time.Duration {
	p.timer.Stop()
	p.resume()
	return p.duration
}

func (p *pause) resume() {
	p.once.Do(func() {
		p.withdrawAll()
		reconnect.Discard(p.killer.Conn)
	})
}

// withdrawAll lets the source's writers continue. It first cancels the pending lock requests, and
// waits until the server has answered them. Only then does it cancel blockerStatement, because the
// server could otherwise grant the global read lock.
func (p *pause) withdrawAll() {
	answered := p.withdraw(p.requests)
	p.duration = time.Since(p.began)
	switch {
	case p.blocker == nil:
	case answered:
		p.withdraw([]*request{p.blocker})
	default:
		<-p.blocker.done
		reconnect.Discard(p.blocker.Conn)
	}
	p.blocker, p.requests = nil, nil
}

// withdraw cancels the given background statements with KILL QUERY, and closes their sessions. It
// returns false if any statement ended without a response from the server, and so may still be
// running. It repeats the KILL, because a KILL can reach the server before the statement that it
// targets.
func (p *pause) withdraw(requests []*request) (answered bool) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	var all sync.WaitGroup
	var killing sync.Mutex
	for _, r := range requests {
		all.Go(func() {
			for !r.ended() {
				killing.Lock()
				_ = p.killer.kill(ctx, "QUERY", r.session) // if the KILL fails, the request still ends by itself
				killing.Unlock()
				select {
				case <-r.done:
				case <-time.After(10 * time.Millisecond):
				}
			}
			reconnect.Discard(r.Conn)
		})
	}
	all.Wait()
	for _, r := range requests {
		if r.err != nil && !wire.IsServerError(r.err) {
			return false
		}
	}
	return true
}
