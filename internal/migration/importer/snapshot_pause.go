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
	// pauseLimit is the maximum duration of a pause. If the import hangs or is disconnected, the
	// server's own timeouts end the pause after one second.
	pauseLimit = 600 * time.Millisecond
	// maxLockedTables limits the sessions of a pause without the RELOAD privilege.
	maxLockedTables = 16
)

// pause delays the source server's writers, so that its commits cease for a moment. It does not
// guarantee that they do.
//
// A granted FLUSH TABLES WITH READ LOCK marks all open tables for reopening, and their users then
// wait for the longest running SELECT, even if the statement is killed. The pause therefore uses only
// the request: while it is pending, new write statements queue behind it. A blocker, which the server
// treats as a running write statement, keeps it from being granted.
//
// Without the privilege for that, the most recently written tables are locked for reading, each by a
// session of its own. No session waits while it holds a lock, so no writer becomes a deadlock victim.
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
	err  error // valid when done is closed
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

// lockTimeouts make the server time out a pending lock request, and close a session that holds a
// granted lock.
const lockTimeouts = "SET SESSION lock_wait_timeout = 1, wait_timeout = 1"

// pauseWriters begins a pause, which the caller must end.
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

// blockerStatement holds the global intention lock of a write statement, and no row locks. It keeps
// running if its client disconnects, and outlasts the request's lock_wait_timeout.
const blockerStatement = "SELECT SLEEP(4), (SELECT 1 FROM %s WHERE FALSE FOR UPDATE)"

// requestGlobalLock reports false if the account or a read-only server does not allow the request.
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

// safeToRequest returns errBusy if the blocker could end before the request, or if a statement waits
// for the metadata lock of a transaction: delaying that transaction would cause a deadlock.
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

// awaitState waits until the request has the given processlist state, and reports false if it ends
// first.
func (r *request) awaitState(ctx context.Context, control *session, state string) (bool, error) {
	for !r.ended() {
		found, err := table.Strings(ctx, control, "SELECT 1 FROM information_schema.processlist WHERE id = ? AND state = ?", r.id, state)
		if err != nil || len(found) > 0 {
			return err == nil, err
		}
		_ = retry.Sleep(ctx, time.Millisecond)
	}
	reconnect.Discard(r.Conn) // releases the lock, should a server ever grant it
	return false, nil
}

func (p *pause) lockTables(ctx context.Context, control *session) error {
	tables, err := table.Strings(ctx, control, `SELECT table_schema, table_name FROM information_schema.tables
		WHERE engine = 'InnoDB' AND table_schema NOT IN (`+systemSchemas+`) ORDER BY update_time DESC LIMIT ?`, maxLockedTables)
	if err != nil {
		return err
	}
	sessions, err := p.source.sessions(ctx, len(tables))
	p.began = time.Now()
	for i, s := range sessions {
		p.requests = append(p.requests, s.request(lockTimeouts, "LOCK TABLES "+table.Name{Schema: tables[i][0], Name: tables[i][1]}.Quoted()+" READ"))
	}
	return err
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

// withdrawAll interrupts the blocker only after the server has answered the request that it blocks.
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

// withdraw interrupts requests and closes their sessions. It reports whether the server has answered
// all of them. KILL QUERY is repeated, because it can overtake the statement.
func (p *pause) withdraw(requests []*request) (answered bool) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	var all sync.WaitGroup
	var killing sync.Mutex
	for _, r := range requests {
		all.Go(func() {
			for !r.ended() {
				killing.Lock()
				_ = p.killer.kill(ctx, "QUERY", r.session) // the request also ends by itself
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
