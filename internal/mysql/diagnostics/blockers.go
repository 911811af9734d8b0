package diagnostics

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// blockersPerLookup is how many holders of one lock Blockers returns. The next call finds the others.
const blockersPerLookup = 200

// Blockers returns the clients for whose locks some sessions wait, directly or behind sessions that are not clients.
// The result others is set if there is such a session. The parameter waiters is a condition on the process list.
// A statement that has run for the time long counts as blocking FLUSH TABLES.
//
// Row locks are matched to sessions by thread ID, which is exact for the shared locks of readers.
func (s Queries) Blockers(ctx context.Context, waiters string, long time.Duration) (blockers []uint32, others bool, err error) {
	waits, err := s.currentWaits(ctx, long)
	if err != nil || len(waits) == 0 {
		return nil, false, err
	}
	clients, err := s.ClientsWhere(ctx, "TRUE")
	if err != nil {
		return nil, false, err
	}
	chain, err := s.Where(ctx, waiters)
	blockers, _, others = followWaits(waits, chain, clients)
	return blockers, others, err
}

// BlockingReaders is like Blockers, but returns only some of the given readers, and also the sessions directly behind
// them. A reader does not count as a waiter.
func (s Queries) BlockingReaders(ctx context.Context, waiters string, readers []uint32) (blockers, behind []uint32, err error) {
	waiters += " AND command <> 'Sleep' AND id NOT IN (" + idList(readers) + ")"
	onlyReaders := func(ids []uint32, err error) ([]uint32, error) {
		return slices.DeleteFunc(ids, func(id uint32) bool { return !slices.Contains(readers, id) }), err
	}
	chain, err := s.Where(ctx, waiters)
	if err != nil || len(chain) == 0 {
		return nil, nil, err
	}
	lookUp := s.currentWaits
	if len(chain) > MaxRowWaits {
		if holders, err := onlyReaders(s.RowLockHolders(ctx)); err == nil && len(holders) == 0 {
			lookUp = s.currentTableWaits
		}
	}
	waits, err := lookUp(ctx, time.Second)
	blockers, behind, _ = followWaits(waits, chain, readers)
	if err != nil || !slices.ContainsFunc(behind, func(id uint32) bool { return waits[id].Lock == RowLock }) {
		return blockers, behind, err
	}
	// A writer's row lock can have the thread ID of a reader that has waited for it; see rowWaits.
	exact := newContention()
	err = sqladmin.IgnoreCode(s.rowWaits(ctx, &exact, 0, blockersPerLookup), wire.CodeCannotConvert)
	for id, w := range exact.Waits {
		if len(w.Blockers) > 0 {
			waits[id] = w
		}
	}
	blockers, behind, _ = followWaits(waits, chain, readers)
	return blockers, behind, err
}

func idList(ids []uint32) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = fmt.Sprint(id)
	}
	return strings.Join(texts, ",")
}

// followWaits follows each waiter's chain of waits to the first candidates. It returns those, the sessions directly
// behind them, and whether any other session is in the way.
func followWaits(waits map[uint32]LockWait, waiters, candidates []uint32) (blockers, behind []uint32, others bool) {
	chain := slices.Clone(waiters)
	for i := 0; i < len(chain); i++ {
		for _, id := range waits[chain[i]].Blockers {
			if slices.Contains(candidates, id) {
				blockers = append(blockers, id)
				behind = append(behind, chain[i])
				continue
			}
			others = true
			if !slices.Contains(chain, id) {
				chain = append(chain, id)
			}
		}
	}
	slices.Sort(blockers)
	return slices.Compact(blockers), slices.Compact(behind), others
}

// Unblocked returns those of some sessions that wait for none of the others. The others may finish once they have ended.
func (s Queries) Unblocked(ctx context.Context, ids []uint32) ([]uint32, error) {
	waits, err := s.currentWaits(ctx, 0)
	isListed := func(id uint32) bool { return slices.Contains(ids, id) }
	return slices.DeleteFunc(slices.Clone(ids), func(id uint32) bool { return slices.ContainsFunc(waits[id].Blockers, isListed) }), err
}

// currentWaits returns all lock waits. Unlike Contention, it avoids INNODB_TRX, whose content does not
// change while it is read more often than every 100 ms.
func (s Queries) currentWaits(ctx context.Context, long time.Duration) (map[uint32]LockWait, error) {
	waits, err := s.currentTableWaits(ctx, long)
	if err != nil {
		return nil, err
	}
	return waits, s.rowWaitsByThread(ctx, nil, waits, blockersPerLookup)
}

// currentTableWaits is like currentWaits, but omits row locks.
func (s Queries) currentTableWaits(ctx context.Context, long time.Duration) (map[uint32]LockWait, error) {
	waits := map[uint32]LockWait{}
	processes, err := s.States(ctx)
	if err != nil {
		return nil, err
	}
	for id, p := range processes {
		if p.State == sqladmin.StateFlush {
			p.Seconds = min(p.Seconds, int64(long.Seconds())) // the time of a replication worker includes its lag
			processes[id] = p
		}
	}
	return waits, s.tableWaits(ctx, processes, waits, blockersPerLookup)
}

// PossibleBlockers returns the clients that may block the sessions that meet a condition: all clients if one of those
// sessions waits for a table or a global lock, and the RowLockHolders if one waits for a row.
func (s Queries) PossibleBlockers(ctx context.Context, waiters string) ([]uint32, error) {
	waiting, err := s.Where(ctx, waiters+" AND ("+sqladmin.WaitsForLock+" OR state = '"+sqladmin.StateFlush+"')")
	if err == nil && len(waiting) > 0 {
		return s.ClientsWhere(ctx, "TRUE")
	}
	if err == nil {
		waiting, err = s.Where(ctx, waiters+" AND id IN (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT')")
	}
	if err != nil || len(waiting) == 0 {
		return nil, err
	}
	return s.RowLockHolders(ctx)
}

// RowLockHolders returns the clients that hold row locks.
func (s Queries) RowLockHolders(ctx context.Context) ([]uint32, error) {
	return s.ClientsWhere(ctx, "id IN (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_rows_locked > 0)")
}

// BackupLockHolders returns the clients that hold the backup lock.
func (s Queries) BackupLockHolders(ctx context.Context) ([]uint32, error) {
	return s.ClientsWhere(ctx, `id IN (SELECT t.processlist_id FROM performance_schema.metadata_locks l
		JOIN performance_schema.threads t ON t.thread_id = l.owner_thread_id
		WHERE l.object_type = 'BACKUP LOCK' AND l.lock_type = 'SHARED' AND l.lock_status = 'GRANTED')`)
}
