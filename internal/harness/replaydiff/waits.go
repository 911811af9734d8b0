package replaydiff

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Both queries return a waiter, and the one that it waits for. A waiter is a transaction ID, or for a named lock,
// the prefix "-" and a connection ID.
// A request for a named lock remains pending until its thread wakes up, so it counts only while there is a holder.
const (
	rowLockWaits = `SELECT requesting_engine_transaction_id, blocking_engine_transaction_id
		FROM performance_schema.data_lock_waits STRAIGHT_JOIN performance_schema.threads ON thread_id = requesting_thread_id
		WHERE processlist_db IN ('$', '` + secondSchema + `')`
	namedLockWaits = ` UNION ALL SELECT CONCAT('-', processlist_id), 0
		FROM performance_schema.metadata_locks STRAIGHT_JOIN performance_schema.threads ON thread_id = owner_thread_id
		WHERE object_type = 'USER LEVEL LOCK' AND object_name = '$' AND lock_status = 'PENDING' AND IS_USED_LOCK('$') <> processlist_id`
)

// waiters returns the run's waiters, each before those that it waits for.
// It omits the members of a deadlock, which the server is about to resolve, unless that deadlock lasts.
func (r *Run) waiters(ctx context.Context) ([]string, error) {
	query := rowLockWaits
	if slices.ContainsFunc(r.running(), func(e *event) bool { return r.schedule.steps[e.step].effect == namedLock }) {
		query += namedLockWaits
	}
	waits := rowsResponse(r.server.QueryContext(ctx, named(query, r.name)))
	if waits.code != 0 {
		return nil, fmt.Errorf("read the lock waits: %s", waits)
	}
	waiters, cyclic := sortWaiters(waits.rows)
	if r.cycle.lasts(cyclic, time.Now()) {
		for _, w := range cyclic {
			if !slices.Contains(waiters, w[requester]) {
				waiters = append(waiters, w[requester])
			}
		}
	}
	return waiters, nil
}

// detectionTime exceeds the time that InnoDB needs to resolve a deadlock that it can see.
const detectionTime = 2 * time.Second

// cycle is a deadlock that a run has seen. InnoDB follows only one blocker of each waiter. If two transactions wait
// for each other and for a third one, it may therefore not find their deadlock until the third one has ended.
type cycle struct {
	waits [][]string
	since time.Time
}

// lasts records the current waits of a deadlock, and reports whether InnoDB has left them unchanged for detectionTime.
func (c *cycle) lasts(waits [][]string, now time.Time) bool {
	slices.SortFunc(waits, slices.Compare)
	if !slices.EqualFunc(waits, c.waits, slices.Equal) {
		*c = cycle{waits, now}
	}
	return now.Sub(c.since) > detectionTime
}

// The columns of a wait.
const requester, blocker = 0, 1

// sortWaiters returns the waiters in the order of Run.waiters, and the waits that remain because of a deadlock.
func sortWaiters(waits [][]string) (waiters []string, cyclic [][]string) {
	for {
		last := map[string]bool{}
		for _, w := range waits {
			if !slices.ContainsFunc(waits, func(other []string) bool { return other[blocker] == w[requester] }) {
				last[w[requester]] = true
			}
		}
		if len(last) == 0 {
			return waiters, waits
		}
		waiters = append(waiters, slices.Sorted(maps.Keys(last))...)
		waits = slices.DeleteFunc(waits, func(w []string) bool { return last[w[requester]] })
	}
}

// connectionOf returns the connection ID of a waiter. It uses a table lock, because the Performance Schema attributes
// a row lock to the thread that has last moved its record.
func (r *Run) connectionOf(ctx context.Context, waiter string) (id string, err error) {
	if id, ok := strings.CutPrefix(waiter, "-"); ok {
		return id, nil
	}
	const query = `SELECT processlist_id FROM performance_schema.data_locks JOIN performance_schema.threads USING (thread_id)
		WHERE lock_type = 'TABLE' AND engine_transaction_id = `
	err = r.server.QueryRowContext(ctx, query+waiter).Scan(&id)
	return id, err
}

// SuspendPurge keeps a server from purging deleted rows until resume is called. The extent of gap locks depends on
// these rows, so lock waits would otherwise depend on timing.
func SuspendPurge(ctx context.Context, server *sql.DB) (resume func(), err error) {
	conn, err := server.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("suspend the purge: %w", err)
	}
	s := session{conn: conn}
	if err := s.exec(ctx, "SET "+isolationClause(repeatableRead), "START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT"); err != nil {
		conn.Close()
		return nil, err
	}
	return func() {
		_ = s.exec(ctx, "ROLLBACK") // the server may have been killed
		conn.Close()
	}, nil
}
