package diagnostics

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// These are the kinds of lock for which a session can wait; see LockWait.
const (
	RowLock      = "row"
	MetadataLock = "metadata"
	GlobalLock   = "global" // the global read lock and the backup lock
	UserLock     = "user"   // GET_LOCK
	FlushLock    = "flush"  // a table that is still open after FLUSH TABLES
)

const (
	// MaxRowWaits is a limit for Sessions.Contention: if more transactions wait for row locks, it
	// does not look up who blocks them. The cost of that lookup is quadratic, because the server
	// lists every pair of transactions that wait for the same row.
	MaxRowWaits = 300
	// maxBlockers limits the length of LockWait.Blockers. maxMetadataLocks limits the number of
	// metadata locks that are read.
	maxBlockers      = 5
	maxMetadataLocks = 200_000
)

// LockWait describes what a session waits for.
type LockWait struct {
	Lock string
	// Object names the table, routine or schema, if the session waits for a metadata lock that the
	// Performance Schema lists.
	Object string
	// Blockers are the connection IDs of the sessions that hold a conflicting lock. If there is no
	// such session, Blockers holds the sessions that are ahead in the lock queue. ID 0 stands for a
	// prepared XA transaction without a session.
	Blockers []uint32
}

// Contention describes the transactions and lock waits of a server, by connection ID.
type Contention struct {
	// Transactions holds the age of each open InnoDB transaction, in seconds.
	Transactions map[uint32]int64
	Waits        map[uint32]LockWait
	// Holders lists the transactions that hold InnoDB locks, and wait for none.
	Holders []uint32
	// TransactionIDs holds InnoDB's ID of each entry of Transactions.
	TransactionIDs map[uint32]uint64
	// Unattributed means that Blockers were not looked up, because more than MaxRowWaits
	// transactions are waiting.
	Unattributed bool
	// Approximate is set if information_schema.INNODB_TRX could not be read. In that case,
	// Transactions is empty, and Waits can omit row lock waits or their blockers.
	Approximate bool
}

func newContention() Contention {
	return Contention{Transactions: map[uint32]int64{}, TransactionIDs: map[uint32]uint64{}, Waits: map[uint32]LockWait{}}
}

// Contention returns the lock waits and their blockers.
func (s Queries) Contention(ctx context.Context, processes map[uint32]sqladmin.Process) (Contention, error) {
	return s.LastingContention(ctx, processes, 0)
}

// LastingContention is like Contention, but cheaper while transactions are short. It looks up the blockers of
// row lock waits only if one of the Holders has the given age.
func (s Queries) LastingContention(ctx context.Context, processes map[uint32]sqladmin.Process, minAge time.Duration) (Contention, error) {
	c := newContention()
	err := s.rowWaits(ctx, &c, int64(minAge.Seconds()), maxBlockers)
	if c.Approximate = wire.HasCode(err, wire.CodeCannotConvert); c.Approximate {
		err = s.rowWaitsByThread(ctx, processes, c.Waits, maxBlockers)
	}
	if err != nil {
		return c, err
	}
	return c, s.tableWaits(ctx, processes, c.Waits, maxBlockers)
}

// tableWaits adds the waits for everything but row locks, each with at most limit blockers.
func (s Queries) tableWaits(ctx context.Context, processes map[uint32]sqladmin.Process, waits map[uint32]LockWait, limit int) error {
	onlyRows := true
	for id, p := range processes {
		if lock := lockOfState(p.State); lock != "" {
			waits[id], onlyRows = LockWait{Lock: lock}, false
		}
	}
	if onlyRows {
		return nil
	}
	queues, err := s.metadataLocks(ctx)
	addMetadataWaits(waits, queues, limit)
	delete(waits, 0) // a background thread of InnoDB, which is no session
	addFlushBlockers(waits, processes, queues, limit)
	return err
}

// rowWaits adds the open transactions and their row lock waits to c. It finds the owner of a lock
// by transaction ID, because the lock's thread ID can be wrong. When a waiting session converts the
// owner's implicit lock to an explicit one, InnoDB labels the lock with the waiting session's
// thread ID.
func (s Queries) rowWaits(ctx context.Context, c *Contention, minAge int64, limit int) error {
	sessionOf := map[uint64]uint32{}
	err := s.QueryRows(ctx, "list transactions", `SELECT trx_id, trx_mysql_thread_id, trx_state = 'LOCK WAIT', trx_lock_structs > 0,
		GREATEST(0, TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM'))) FROM information_schema.innodb_trx`,
		nil, func(row *sql.Rows) error {
			var (
				trx          uint64
				id           uint32
				waits, holds bool
				age          int64
			)
			err := row.Scan(&trx, &id, &waits, &holds, &age)
			sessionOf[trx] = id
			if age >= c.Transactions[id] { // all prepared XA transactions have the ID 0
				c.Transactions[id], c.TransactionIDs[id] = age, trx
			}
			if waits {
				c.Waits[id] = LockWait{Lock: RowLock}
			} else if holds {
				c.Holders = append(c.Holders, id)
			}
			return err
		})
	if c.Unattributed = len(c.Waits) > MaxRowWaits; err != nil || len(c.Waits) == 0 || c.Unattributed {
		return err
	}
	if minAge > 0 && !slices.ContainsFunc(c.Holders, func(id uint32) bool { return c.Transactions[id] >= minAge }) {
		return nil
	}
	return s.rowBlockers(ctx, "requesting_engine_transaction_id, blocking_engine_transaction_id", sessionOf, c.Waits, limit)
}

// rowWaitsByThread is the fallback for rowWaits, and matches locks to sessions by thread ID. It
// avoids INNODB_TRX, which cannot be read while any transaction runs a statement with a character
// outside utf8mb3.
func (s Queries) rowWaitsByThread(ctx context.Context, processes map[uint32]sqladmin.Process, waits map[uint32]LockWait, limit int) error {
	mayWait := 0
	for _, p := range processes {
		if p.Statement != "" {
			mayWait++
		}
	}
	if mayWait > MaxRowWaits {
		return nil
	}
	sessionOf, err := s.threads(ctx)
	if err != nil {
		return err
	}
	return s.rowBlockers(ctx, "COALESCE(requesting_thread_id, 0), COALESCE(blocking_thread_id, 0)", sessionOf, waits, limit)
}

// rowBlockers reads the row lock waits from performance_schema.data_lock_waits, and adds them to
// the given map. The two given columns identify the waiter and the blocker, and sessionOf maps
// their values to connection IDs.
func (s Queries) rowBlockers(ctx context.Context, columns string, sessionOf map[uint64]uint32, waits map[uint32]LockWait, limit int) error {
	ahead := map[uint32][]uint32{}
	err := s.QueryRows(ctx, "list row lock waits", "SELECT "+columns+" FROM performance_schema.data_lock_waits", nil, func(row *sql.Rows) error {
		var waiter, blocker uint64
		err := row.Scan(&waiter, &blocker)
		if id, ok := sessionOf[blocker]; ok && sessionOf[waiter] != 0 {
			ahead[sessionOf[waiter]] = append(ahead[sessionOf[waiter]], id)
		}
		return err
	})
	for id, all := range ahead {
		holders := slices.DeleteFunc(slices.Clone(all), func(b uint32) bool { return len(ahead[b]) > 0 })
		if len(holders) == 0 {
			holders = all
		}
		waits[id] = LockWait{Lock: RowLock, Blockers: firstBlockers(holders, id, limit)}
	}
	return err
}

// threads maps the Performance Schema's thread IDs to connection IDs. Callers use this map instead
// of joining performance_schema.threads, because a join would scan all threads for each lock.
func (s Queries) threads(ctx context.Context) (map[uint64]uint32, error) {
	sessionOf := map[uint64]uint32{}
	err := s.QueryRows(ctx, "list threads",
		"SELECT thread_id, processlist_id FROM performance_schema.threads WHERE processlist_id IS NOT NULL", nil, func(row *sql.Rows) error {
			var thread uint64
			var id uint32
			err := row.Scan(&thread, &id)
			sessionOf[thread] = id
			return err
		})
	return sessionOf, err
}

func firstBlockers(all []uint32, waiter uint32, limit int) []uint32 {
	all = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(all))), func(id uint32) bool { return id == waiter })
	return all[:min(len(all), limit)]
}

// lockedObject is what a metadata lock protects.
type lockedObject struct{ kind, schema, name string }

func (o lockedObject) wait() LockWait {
	switch {
	case o.kind == "USER LEVEL LOCK", o.kind == "LOCKING SERVICE": // omit the lock's name, which can contain user data
		return LockWait{Lock: UserLock}
	case o.schema == "" && o.name == "":
		return LockWait{Lock: GlobalLock}
	}
	return LockWait{Lock: MetadataLock, Object: strings.Trim(o.schema+"."+o.name, ".")}
}

// lockQueue holds the sessions that have been granted, or are waiting for, a lock on one object.
// The maps are keyed by lock type.
type lockQueue struct{ granted, pending map[string][]uint32 }

func (s Queries) metadataLocks(ctx context.Context) (map[lockedObject]lockQueue, error) {
	sessionOf, err := s.threads(ctx)
	if err != nil {
		return nil, err
	}
	queues := map[lockedObject]lockQueue{}
	err = s.QueryRows(ctx, "list metadata locks",
		`SELECT object_type, COALESCE(object_schema, ''), COALESCE(object_name, ''), lock_type, lock_status = 'GRANTED', COALESCE(owner_thread_id, 0)
		FROM performance_schema.metadata_locks WHERE lock_status IN ('GRANTED', 'PENDING') LIMIT ?`, []any{maxMetadataLocks}, func(row *sql.Rows) error {
			var (
				o        lockedObject
				lockType string
				granted  bool
				thread   uint64
			)
			err := row.Scan(&o.kind, &o.schema, &o.name, &lockType, &granted, &thread)
			if queues[o].granted == nil {
				queues[o] = lockQueue{map[string][]uint32{}, map[string][]uint32{}}
			}
			byType := queues[o].pending
			if granted {
				byType = queues[o].granted
			}
			byType[lockType] = append(byType[lockType], sessionOf[thread])
			return err
		})
	return queues, err
}

func addMetadataWaits(waits map[uint32]LockWait, queues map[lockedObject]lockQueue, limit int) {
	for o, q := range queues {
		for lockType, waiters := range q.pending {
			for _, id := range waiters {
				w := o.wait()
				if w.Blockers = conflicting(q.granted, lockType, id, limit); len(w.Blockers) == 0 {
					w.Blockers = conflicting(q.ahead(lockType), lockType, id, limit)
				}
				waits[id] = w
			}
		}
	}
}

// ahead returns the pending requests that go before one of the given type.
func (q lockQueue) ahead(wanted string) map[string][]uint32 {
	ahead := maps.Clone(q.pending)
	maps.DeleteFunc(ahead, func(lockType string, _ []uint32) bool { return priority[lockType] <= priority[wanted] })
	return ahead
}

// priority orders conflicting requests for a metadata lock: one waits for another only if that has a higher
// priority. The types that are not listed have the lowest.
var priority = map[string]int{
	"SHARED": 1, "SHARED_READ_ONLY": 1, "SHARED_WRITE": 2,
	"SHARED_UPGRADABLE": 3, "SHARED_NO_WRITE": 3, "SHARED_NO_READ_WRITE": 3, "EXCLUSIVE": 4,
}

// conflicting returns the sessions whose lock type is incompatible with the type that the waiter
// has requested. It returns at most limit sessions, and never the waiter itself.
func conflicting(byType map[string][]uint32, wanted string, waiter uint32, limit int) []uint32 {
	var all []uint32
	for lockType, ids := range byType {
		if lockType == "EXCLUSIVE" || wanted == "EXCLUSIVE" ||
			slices.Contains(incompatible[lockType], wanted) || slices.Contains(incompatible[wanted], lockType) {
			all = append(all, ids[:min(len(ids), limit+1)]...)
		}
	}
	return firstBlockers(all, waiter, limit)
}

// incompatible maps a metadata lock type to the types that conflict with it. Each pair appears only
// once. EXCLUSIVE is omitted, because it conflicts with every type.
var incompatible = map[string][]string{
	"INTENTION_EXCLUSIVE": {"SHARED"},
	"SHARED_UPGRADABLE":   {"SHARED_UPGRADABLE"},
	"SHARED_READ_ONLY":    {"SHARED_WRITE", "SHARED_WRITE_LOW_PRIO"},
	"SHARED_NO_WRITE":     {"SHARED_WRITE", "SHARED_WRITE_LOW_PRIO", "SHARED_UPGRADABLE", "SHARED_NO_WRITE"},
	"SHARED_NO_READ_WRITE": {"SHARED_READ", "SHARED_WRITE", "SHARED_WRITE_LOW_PRIO", "SHARED_UPGRADABLE",
		"SHARED_READ_ONLY", "SHARED_NO_WRITE", "SHARED_NO_READ_WRITE"},
}
