package proxy

import (
	"bytes"
	"math"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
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

// watchTableLocks notes whether a command may acquire or release write locks with LOCK TABLES. It
// is called before the local server, as the master, executes the command.
func (d *dispatcher) watchTableLocks(payload []byte) {
	s, t := d.s, &d.s.port.proxy.tableLocks
	if !s.port.rw || s.target.Kind != RouteLocal || len(payload) == 0 || (!d.locksTables && (payload[0] != wire.ComQuery || !mentionsLock(payload))) {
		return
	}
	acquires, releases := false, payload[0] == wire.ComReset || payload[0] == wire.ComChangeUser
	if at, ok := protocol.ArgumentOffset(payload, s.handshake.Caps); ok && payload[0] == wire.ComQuery {
		acquires, releases = changesTableLocks(string(payload[at:]))
	}
	s.mu.Lock()
	d.locksTables = d.locksTables || acquires
	d.unlocksTables = d.locksTables && releases
	s.mu.Unlock()
	if !acquires {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holders == nil {
		t.holders = map[*session]bool{}
	}
	t.holders[s] = true
}

// settleTableLocks records that the session has released its table locks, if the command that has
// just ended releases them. A failed command does not count, because it may have stopped before its
// UNLOCK TABLES or START TRANSACTION. The caller holds the session's mu.
func (d *dispatcher) settleTableLocks() {
	if d.unlocksTables && !d.s.conversation.Failed() {
		d.locksTables = false
		d.s.port.proxy.tableLocks.release(d.s)
	}
	d.unlocksTables = false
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
func changesTableLocks(text string) (acquires, releases bool) {
	lexer := sqltext.NewLexer(text, sqltext.Mode{})
	locking := false
	for previous, t := (sqltext.Token{}), lexer.Next(); t.Kind != sqltext.End; previous, t = t, lexer.Next() {
		switch first := previous.Kind == sqltext.End || previous.Is(";"); {
		case first:
			locking, releases = t.Is("lock"), releases || t.Is("begin")
		case locking && t.Is("write"):
			acquires, releases = true, false
		case previous.Is("unlock") && t.Is("table", "tables"), previous.Is("start") && t.Is("transaction"):
			releases = true
		}
	}
	return acquires, releases
}

// mentionsLock reports whether a text has the letters "lock", in any case, at the end of a word.
func mentionsLock(text []byte) bool {
	for _, k := range []byte("kK") {
		for at := 0; ; {
			i := bytes.IndexByte(text[at:], k)
			if at += i + 1; i < 0 || at == len(text) {
				break
			}
			if at >= 4 && text[at] <= '/' && bytes.EqualFold(text[at-4:at], []byte("lock")) {
				return true
			}
		}
	}
	return false
}
