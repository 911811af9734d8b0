package proxy

import (
	"math"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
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
	holds    bool // the session may hold write locks from LOCK TABLES
	releases bool // a command that releases them is in progress
}

// watchTableLocks is the stage that notes whether a command may acquire or release write locks with LOCK
// TABLES on the master.
func (d *dispatcher) watchTableLocks() result {
	s, t := d.s, &d.s.port.proxy.tableLocks
	if !s.port.rw || s.target.Kind != RouteLocal {
		return next()
	}
	acquires, releases := false, d.payload[0] == wire.ComReset || d.payload[0] == wire.ComChangeUser
	if d.payload[0] == wire.ComQuery {
		acquires, releases = changesTableLocks(d.script())
	}
	if !acquires && !d.s.stages.tableLocks.holds {
		return next()
	}
	s.mu.Lock()
	d.s.stages.tableLocks.holds = d.s.stages.tableLocks.holds || acquires
	d.s.stages.tableLocks.releases = d.s.stages.tableLocks.holds && releases
	s.mu.Unlock()
	if !acquires {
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

// settleTableLocks records that the session has released its table locks, if the command that has
// just ended releases them. A failed command does not count, because it may have stopped before its
// UNLOCK TABLES or START TRANSACTION. The caller holds the session's mu.
func (s *session) settleTableLocks(e commandEnd) {
	t := &s.stages.tableLocks
	if t.releases && e.response.Code == 0 {
		t.holds = false
		s.port.proxy.tableLocks.release(s)
	}
	t.releases = false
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

// changesTableLocks analyzes the statements of a text. The first result reports whether they may
// acquire write locks with LOCK TABLES. The second reports whether they release the session's table
// locks, and acquire no write lock afterward.
func changesTableLocks(script *sqltext.Script) (acquires, releases bool) {
	for i := range script.Statements {
		s := &script.Statements[i]
		ahead := s.Rest
		switch {
		case s.Verb.Is("lock") && s.Tokens().Find(0, "write") >= 0:
			acquires, releases = true, false
		case s.Verb.Is("begin"), s.Verb.Is("unlock") && ahead.Next().Is("table", "tables"), s.Verb.Is("start") && ahead.Next().Is("transaction"):
			releases = true
		}
	}
	return acquires, releases
}
