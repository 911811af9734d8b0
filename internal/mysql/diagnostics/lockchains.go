package diagnostics

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

func isOwnUser(name string) bool { return rewrite.Reserved(name, sqladmin.AgentHost) }

// IsSystem reports whether a session belongs to the node or to mysqld, rather than to a client or a scheduled event.
func IsSystem(p sqladmin.Process) bool {
	return isOwnUser(p.User) || p.User == "system user" || p.Command == "Daemon"
}

// States is a cheaper form of Processes, for Contention. Of a running statement, it returns only the first character.
func (s Queries) States(ctx context.Context) (map[uint32]sqladmin.Process, error) {
	all := map[uint32]sqladmin.Process{}
	err := s.QueryRows(ctx, "list the states of sessions", `SELECT id, COALESCE(user, ''), command, COALESCE(state, ''), COALESCE(LEFT(info, 1), ''), time
		FROM information_schema.processlist`, nil, func(row *sql.Rows) error {
		var id uint32
		var p sqladmin.Process
		err := row.Scan(&id, &p.User, &p.Command, &p.State, &p.Statement, &p.Seconds)
		all[id] = p
		return err
	})
	return all, err
}

// Behind maps each blocking session to all sessions that wait for it, directly or behind other waiters.
func (c Contention) Behind() map[uint32][]uint32 {
	behind := map[uint32][]uint32{}
	for waiter := range c.Waits {
		chain := []uint32{waiter}
		for i := 0; i < len(chain); i++ {
			for _, id := range c.Waits[chain[i]].Blockers {
				if !slices.Contains(chain, id) {
					chain = append(chain, id)
					behind[id] = append(behind[id], waiter)
				}
			}
		}
	}
	return behind
}

// lockOfState returns the kind of lock for which a session in the given state waits, or "". No state reveals a row lock.
func lockOfState(state string) string {
	switch state {
	case "User lock", "Waiting for locking service lock":
		return UserLock
	case sqladmin.StateFlush:
		return FlushLock
	case "Waiting for global read lock", "Waiting for commit lock", "Waiting for backup lock":
		return GlobalLock
	}
	if strings.HasPrefix(state, "Waiting for ") && strings.HasSuffix(state, "lock") {
		return MetadataLock
	}
	return ""
}

// addFlushBlockers finds who keeps a flushed table open. MySQL does not record that, but it must be a statement that
// is older than the wait, or LOCK TABLES. A waiter has a metadata lock on its table, unless it is the FLUSH itself.
func addFlushBlockers(waits map[uint32]LockWait, processes map[uint32]sqladmin.Process, queues map[lockedObject]lockQueue, limit int) {
	longest := int64(-1)
	for id, w := range waits {
		if w.Lock == FlushLock {
			longest = max(longest, processes[id].Seconds)
		}
	}
	if longest < 0 {
		return
	}
	var ofAnyTable []uint32
	ofOwnTables := map[uint32][]uint32{}
	for o, q := range queues {
		if o.kind != "TABLE" || o.schema == OwnSchema {
			continue
		}
		users, waiters := q.flushParties(waits, processes, longest)
		ofAnyTable = append(ofAnyTable, users...)
		for _, id := range waiters {
			ofOwnTables[id] = append(ofOwnTables[id], users...)
		}
	}
	for id, w := range waits {
		if w.Lock != FlushLock {
			continue
		}
		users, hasTables := ofOwnTables[id]
		if !hasTables {
			users = ofAnyTable
		}
		waits[id] = LockWait{Lock: FlushLock, Blockers: firstBlockers(users, id, limit)}
	}
}

// flushParties returns the sessions that have had a table open for the given time, and those that wait for a flush.
func (q lockQueue) flushParties(waits map[uint32]LockWait, processes map[uint32]sqladmin.Process, seconds int64) (users, waiters []uint32) {
	for lockType, ids := range q.granted {
		locked := lockType == "SHARED_READ_ONLY" || lockType == "SHARED_NO_READ_WRITE"
		for _, id := range ids {
			switch p := processes[id]; {
			case waits[id].Lock == FlushLock:
				waiters = append(waiters, id)
			case locked, p.Statement != "" && p.Seconds >= seconds:
				users = append(users, id)
			}
		}
	}
	return users, waiters
}
