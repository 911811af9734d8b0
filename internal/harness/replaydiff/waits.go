package replaydiff

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
)

// Both queries return a waiting connection, its transaction, and the transaction that it waits for.
// A request for a named lock remains pending until its thread wakes up, so it counts only while there is a holder.
const (
	rowLockWaits = `SELECT processlist_id, requesting_engine_transaction_id, blocking_engine_transaction_id
		FROM performance_schema.data_lock_waits STRAIGHT_JOIN performance_schema.threads ON thread_id = requesting_thread_id
		WHERE processlist_db = '$'`
	namedLockWaits = ` UNION ALL SELECT processlist_id, 1, 0
		FROM performance_schema.metadata_locks STRAIGHT_JOIN performance_schema.threads ON thread_id = owner_thread_id
		WHERE object_type = 'USER LEVEL LOCK' AND object_name = '$' AND lock_status = 'PENDING' AND IS_USED_LOCK('$') <> processlist_id`
)

// waiters returns the IDs of the run's connections that wait for a lock, each before those that it waits for.
// It omits the members of a deadlock, which the server is about to resolve.
func (r *Run) waiters(ctx context.Context) ([]string, error) {
	query := rowLockWaits
	if slices.ContainsFunc(r.running(), func(e *event) bool { return r.schedule.steps[e.step].effect == namedLock }) {
		query += namedLockWaits
	}
	waits := rowsResponse(r.server.QueryContext(ctx, named(query, r.name)))
	if waits.code != 0 {
		return nil, fmt.Errorf("read the lock waits: %s", waits)
	}
	return sortWaiters(waits.rows), nil
}

func sortWaiters(waits [][]string) (connections []string) {
	const connection, requester, blocker = 0, 1, 2
	for {
		last := map[string]bool{}
		for _, w := range waits {
			if !slices.ContainsFunc(waits, func(other []string) bool { return other[blocker] == w[requester] }) {
				last[w[connection]] = true
			}
		}
		if len(last) == 0 {
			return connections
		}
		connections = append(connections, slices.Sorted(maps.Keys(last))...)
		waits = slices.DeleteFunc(waits, func(w []string) bool { return last[w[connection]] })
	}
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
