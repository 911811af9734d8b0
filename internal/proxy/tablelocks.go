package proxy

import (
	"math"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// tableLocks tracks which sessions of the master may hold write locks from LOCK TABLES, so that the
// splitting port does not use results from followers while such locks are held. For example, a
// session locks a table and commits two updates. On the master, other sessions see neither update
// until UNLOCK TABLES. A follower does not have the lock, so a query there could see only the first
// update.
type tableLocks struct {
	mu       sync.Mutex
	holders  map[*session]bool
	released uint64 // the log position at the last release
}

// TablesLockedUntil returns the last log position at which a session of this master held write
// locks from LOCK TABLES, or math.MaxUint64 while a session holds such locks; see
// freshness.Confirmation.LockedUntil.
func (p *Proxy) TablesLockedUntil() uint64 {
	t := &p.tableLocks
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.holders) > 0 {
		return math.MaxUint64
	}
	return t.released
}

// tableLockState is a session's state for tableLocks. It changes only under the session's mu.
type tableLockState struct {
	holds  bool            // the session may hold write locks from LOCK TABLES
	held   bool            // the same, before the current command
	change tableLockChange // of the current command
}

// tableLockChange says what the statements of a command do with write locks.
type tableLockChange struct {
	acquires bool
	first    int  // the index of the first statement that acquires one
	releases bool // they release the session's locks, and acquire no write lock afterward
}

// watchTableLocks is the stage that notes whether a command may acquire or release write locks with LOCK
// TABLES on the master.
func (d *dispatcher) watchTableLocks() result {
	s, t := d.s, &d.s.port.proxy.tableLocks
	if !s.port.rw || s.target.Kind != RouteLocal {
		return next()
	}
	change := tableLockChange{releases: d.payload[0] == wire.ComReset || d.payload[0] == wire.ComChangeUser}
	if d.payload[0] == wire.ComQuery {
		change = changeOfTableLocks(d.script())
	}
	own := &s.stages.tableLocks
	if !change.acquires && !own.holds {
		return next()
	}
	s.mu.Lock()
	*own = tableLockState{holds: true, held: own.holds, change: change}
	s.mu.Unlock()
	if !change.acquires {
		return next()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holders == nil {
		t.holders = map[*session]bool{}
	}
	t.holders[s] = true
	return next()
}

// settleTableLocks is the observer that records that the session holds no write locks any more. The caller
// holds the session's mu.
func (s *session) settleTableLocks(e commandEnd) {
	t := &s.stages.tableLocks
	if t.holds && t.leavesNone(e.response) {
		t.holds = false
		s.port.proxy.tableLocks.release(s)
	}
	t.change = tableLockChange{}
}

// leavesNone reports whether the session certainly has no write lock after the response. A failed command may
// have stopped before its UNLOCK TABLES.
func (t *tableLockState) leavesNone(r protocol.Summary) bool {
	if r.Code == 0 {
		return t.change.releases
	}
	// LOCK TABLES releases the earlier locks before it waits.
	waited := t.change.first == 0 && (r.Code == wire.CodeLockWaitTimeout || r.Code == wire.CodeDeadlock)
	return t.change.acquires && r.Results <= t.change.first && (!t.held || waited)
}

// release removes a session from the holders.
func (t *tableLocks) release(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holders[s] {
		delete(t.holders, s)
		t.released = max(t.released, s.port.chosen(true))
	}
}

func changeOfTableLocks(script *sqltext.Script) (c tableLockChange) {
	for i := range script.Statements {
		s := &script.Statements[i]
		ahead := s.Rest
		switch {
		case s.Verb.Is("lock") && s.Tokens().Find(0, "write") >= 0:
			if !c.acquires {
				c.first = i
			}
			c.acquires, c.releases = true, false
		case s.Verb.Is("begin"), s.Verb.Is("lock", "unlock") && ahead.Next().Is("table", "tables"), s.Verb.Is("start") && ahead.Next().Is("transaction"):
			c.releases = true
		}
	}
	return c
}
