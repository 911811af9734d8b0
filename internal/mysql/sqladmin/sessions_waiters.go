package sqladmin

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
)

// isWorking selects the running statements, except those that wait in GET_LOCK() or SLEEP(). After a stored
// function has returned, the state of its caller is NULL.
const isWorking = "command <> 'Sleep' AND COALESCE(state, '') NOT IN ('User lock', 'User sleep')"

// EndHolders is like EndAll, for sessions that may wait for each other's locks. It interrupts the running statements
// before it releases any lock, and ends each session that waits for a named lock before that lock's holder. A waiter
// could otherwise get a lock, and commit. If the Performance Schema does not show that order, it ends no session.
func (s *Sessions) EndHolders(ctx context.Context, ids []uint32) error {
	if len(ids) == 0 {
		return nil
	}
	if err := s.InterruptWork(ctx, ids); err != nil {
		return err
	}
	waiters, err := s.namedLockWaiters(ctx, ids)
	if err != nil {
		return err
	}
	others, err := s.Where(ctx, isLoggedInClient+" ORDER BY state <=> 'User lock' DESC, command = 'Sleep'")
	others = slices.DeleteFunc(others, func(id uint32) bool { return slices.Contains(waiters, id) })
	all := slices.Concat(waiters, others)
	for _, id := range all {
		if err == nil && slices.Contains(ids, id) {
			err = s.End(ctx, uint64(id))
		}
	}
	return err
}

// namedLockWaiters returns those of the sessions that wait for a named lock, each before the one that it waits for.
func (s *Sessions) namedLockWaiters(ctx context.Context, ids []uint32) ([]uint32, error) {
	waiters, err := s.Where(ctx, "state = 'User lock'")
	waiters = slices.DeleteFunc(waiters, func(id uint32) bool { return !slices.Contains(ids, id) })
	if err != nil || len(waiters) < 2 {
		return waiters, err
	}
	depths, err := s.namedLockDepths(ctx)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(waiters, func(id uint32) bool { return depths[id] == 0 }) {
		return nil, fmt.Errorf("order the waiters for named locks: %w", ErrNotInstrumented)
	}
	slices.SortFunc(waiters, func(a, b uint32) int { return cmp.Compare(depths[b], depths[a]) })
	return waiters, nil
}

// namedLocksQuery lists the named locks and the sessions by thread. A join would scan the threads for each lock.
const namedLocksQuery = `SELECT lock_status, owner_thread_id, object_name, 0 FROM performance_schema.metadata_locks
		WHERE object_type = 'USER LEVEL LOCK'
	UNION ALL SELECT 'session', thread_id, '', processlist_id FROM performance_schema.threads WHERE processlist_id IS NOT NULL`

// namedLockDepths returns, for each session that waits for a named lock, the length of the chain of waits that it begins.
func (s *Sessions) namedLockDepths(ctx context.Context) (map[uint32]int, error) {
	holders := map[string]uint64{}
	wanted := map[uint64]string{}
	sessions := map[uint64]uint32{}
	err := s.QueryRows(ctx, "list named locks", namedLocksQuery, nil, func(row *sql.Rows) error {
		var kind, name string
		var thread uint64
		var id uint32
		err := row.Scan(&kind, &thread, &name, &id)
		switch kind {
		case "GRANTED":
			holders[name] = thread
		case "PENDING":
			wanted[thread] = name
		case "session":
			sessions[thread] = id
		}
		return err
	})
	depths := map[uint32]int{}
	for thread, name := range wanted {
		id := sessions[thread]
		// The list is not a snapshot, so it can contain a cycle.
		for waits := true; waits && depths[id] < len(wanted); name, waits = wanted[holders[name]] {
			depths[id]++
		}
	}
	return depths, err
}

// InterruptWork ends the statements of the given sessions, except those that wait in GET_LOCK() or SLEEP(). These
// functions would return early, and the rest of the command would run.
func (s *Sessions) InterruptWork(ctx context.Context, ids []uint32) error {
	if len(ids) == 0 {
		return nil
	}
	working, err := s.IDs(ctx, "SELECT id FROM information_schema.processlist WHERE "+isWorking)
	for _, id := range working {
		if err == nil && slices.Contains(ids, uint32(id)) {
			err = s.Interrupt(ctx, uint32(id))
		}
	}
	return err
}
