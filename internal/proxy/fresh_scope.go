package proxy

import (
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// By default, a command of the read-only port waits until the follower has caught up. A session's
// own locks can prevent that. For example, mysqldump locks a table, the master commits a change of
// that table, and the dump's next query would wait for the change that its lock blocks.
//
// A session that has fixed the state of its data therefore waits only once, before it does so. It
// fixes that state with a lock on tables, or with the snapshot of a REPEATABLE READ transaction.
// Commands that read no replicated data do not wait either, so that a lagging node can be examined.

// readScope decides which commands of a session need fresh data by default. It belongs to the
// dispatcher, except for the fields that the session's mu guards.
type readScope struct {
	isolation isolationLevel
	reader    struct {
		known, is bool // whether the session's user reads the binary log
	}

	// The session's mu guards these fields.
	snapshot snapshotState // of the open transaction
	proves   bool          // a row in the response to the current command proves the snapshot
	locking  bool          // the current command locks tables
	global   bool          // the session had the global read lock before the current command
}

// snapshotState is what the proxy knows about a transaction's snapshot. The server does not report
// it.
type snapshotState uint8

const (
	noSnapshot       snapshotState = iota
	possibleSnapshot               // a query of a table has run
	certainSnapshot
)

// dataNeed is the decision of readScope about a command.
type dataNeed uint8

const (
	needsNothing dataNeed = iota
	needsFreshData
	// needsFreshDataUnlessDDL is for a query that may have a snapshot already. Its transaction may
	// block DDL that the follower must apply, so it does not wait long for DDL. If it then takes
	// the snapshot, that is still no older than the transaction's first query.
	needsFreshDataUnlessDDL
)

// need decides whether a command needs fresh data. It must see each command.
func (r *readScope) need(s *session, c *state.Command) dataNeed {
	locks := &s.port.proxy.readLocks
	use := dataUseOf(c)
	holder, holds := locks.of(s)
	s.mu.Lock()
	inTransaction := s.serverInTransaction()
	if !inTransaction || use == statement.UsesLatestData || endsTransaction(c) {
		r.snapshot = noSnapshot
	}
	snapshot := r.snapshot
	switch use {
	case statement.TakesSnapshot:
		r.snapshot = certainSnapshot
	case statement.UsesSnapshot, statement.ShowsSnapshot:
		r.snapshot = max(r.snapshot, possibleSnapshot)
	}
	r.proves = use == statement.ShowsSnapshot
	r.locking, r.global = locksTables(c), holder.global
	s.mu.Unlock()

	need := needsNothing
	switch {
	case use == statement.UsesNoData, holds, r.joinsDump(s, use):
	case snapshot == noSnapshot, !r.isolation.isRepeatable(s):
		need = needsFreshData
	case snapshot == possibleSnapshot:
		need = needsFreshDataUnlessDDL
	}
	r.isolation.observe(c, s.port.proxy.opt.Programs, inTransaction)
	locks.observe(s, c)
	return need
}

// unlockBeforeRead releases the session's tables if the command begins by doing that, and then
// reads. The command can then wait for fresh data without blocking replication.
func (r *readScope) unlockBeforeRead(s *session, c *state.Command) error {
	locks := &s.port.proxy.readLocks
	holder, holds := locks.of(s)
	if !holds || c.Code() != wire.ComQuery || len(c.Analysis.Statements) == 0 || dataUseOf(c) == statement.UsesNoData {
		return nil
	}
	first := &c.Analysis.Statements[0]
	if first.Kind != statement.UnlockTables && (holder.global || (first.Kind != statement.LockTables && !first.Begins)) {
		return nil
	}
	locks.release(s)
	return c.UnlockTables(&s.dispatcher)
}

// joinsDump reports whether a command belongs to a dump that another session of the same user has
// begun by locking tables. Parallel dump tools open their snapshots under the global read lock.
// Readers of the binary log also read definitions and rows under the locks, and then stream the
// changes from the position of this server.
func (r *readScope) joinsDump(s *session, use statement.DataUse) bool {
	held, global := s.port.proxy.readLocks.heldBy(s.handshake.Login.User)
	return (global && use == statement.TakesSnapshot) || (held && r.readsLog(s))
}

// readsLog reports whether the session's user reads the binary log.
func (r *readScope) readsLog(s *session) bool {
	if isReader := s.port.proxy.opt.IsLogReader; isReader != nil && !r.reader.known {
		r.reader.known = true
		r.reader.is = isReader(s.handshake.Login.User, func() { socket.HandOff(s.socket) })
	}
	return r.reader.is
}

// end is the observer that learns from a response. A failed LOCK TABLES has released the session's
// earlier locks too, and any error may have ended the transaction. The caller holds the session's
// mu.
func (r *readScope) end(s *session, response protocol.Summary) {
	failed := response.Code != 0
	if failed && r.locking && !r.global {
		s.port.proxy.readLocks.release(s)
	}
	if failed {
		r.snapshot = noSnapshot
	} else if r.proves && response.RowsSent > 0 {
		r.snapshot = certainSnapshot
	}
	r.proves, r.locking = false, false
}

func dataUseOf(c *state.Command) statement.DataUse {
	switch code := c.Code(); {
	case !readsData(c):
		return statement.UsesNoData
	case code != wire.ComQuery && code != wire.ComStmtExecute:
		return statement.UsesDefinitions
	}
	script := rewrite.ScriptOf(c.Text, c.Mode)
	if len(c.Analysis.Statements) != 1 || len(script.Statements) != 1 {
		return statement.UsesLatestData
	}
	return c.Analysis.Statements[0].DataUse(script.Statements[0].Tokens())
}

func locksTables(c *state.Command) bool {
	return c.Analysis.Has(statement.LockTables, statement.FlushWithLock)
}

func endsTransaction(c *state.Command) bool {
	return c.Analysis.Has(statement.Commit, statement.Rollback) || (len(c.Analysis.Statements) == 1 && c.Analysis.Statements[0].Begins)
}

// isolationLevel follows whether a session's transactions are REPEATABLE READ. The server does not
// report that to the read-only port, and shows only the level of the session, not that of one
// transaction.
type isolationLevel struct {
	known, repeatable bool // the level of the session
	// overridden is set if the open or the next transaction may have another level. The field begun
	// is set once that transaction has been seen to be open.
	overridden, begun bool
}

// observe notes a command that may change the level.
func (l *isolationLevel) observe(c *state.Command, programs state.Programs, inTransaction bool) {
	if l.begun && !inTransaction {
		l.overridden = false
	}
	l.begun = l.overridden && inTransaction

	effects, _ := programs.Effects(c.Analysis.Names)
	indirect := effects&statement.SetsSystemVariables != 0 || c.Analysis.Has(statement.Call, statement.Execute, statement.Compound)
	text := ""
	if c.Analysis.Has(statement.Set) {
		text = strings.ToLower(c.Text)
	}
	if !indirect && !strings.Contains(text, "isolation") {
		return
	}
	l.known = false
	if indirect || inTransaction || c.Analysis.Kind() != statement.Set || !strings.Contains(text, "repeatable") {
		l.overridden, l.begun = true, false
	}
}

// isRepeatable reports whether the open transaction is certainly REPEATABLE READ.
func (l *isolationLevel) isRepeatable(s *session) bool {
	if inspector := s.port.proxy.opt.Inspector; inspector != nil && !l.known && !l.overridden {
		socket.HandOff(s.socket)
		ctx, cancel := s.context(inspectTimeout)
		defer cancel()
		level, err := inspector.SystemVariable(ctx, s.handshake.Greeting.Connection, "transaction_isolation")
		l.known, l.repeatable = err == nil, level == "REPEATABLE-READ"
	}
	return l.known && l.repeatable && !l.overridden
}

// readLocks holds the sessions of the read-only port that may have locked tables.
type readLocks struct {
	mu      sync.Mutex
	holders map[*session]lockHolder
}

type lockHolder struct {
	user   string
	global bool // the session may have the global read lock
}

// observe notes whether a session's command locks or unlocks tables.
func (l *readLocks) observe(s *session, c *state.Command) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.Code() == wire.ComReset || c.Code() == wire.ComChangeUser {
		delete(l.holders, s)
	}
	for i := range c.Analysis.Statements {
		global := l.holders[s].global
		switch st := &c.Analysis.Statements[i]; {
		case st.Kind == statement.UnlockTables, st.Begins && !global:
			delete(l.holders, s)
		case st.Kind == statement.LockTables, st.Kind == statement.FlushWithLock:
			if l.holders == nil {
				l.holders = map[*session]lockHolder{}
			}
			l.holders[s] = lockHolder{user: s.handshake.Login.User, global: global || st.LocksGlobally}
		}
	}
}

func (l *readLocks) of(s *session) (holder lockHolder, holds bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	holder, holds = l.holders[s]
	return holder, holds
}

func (l *readLocks) release(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.holders, s)
}

// heldBy reports whether a session of a user may have locked tables, and whether it may have the
// global read lock. It forgets the sessions that have ended.
func (l *readLocks) heldBy(user string) (held, global bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for s, holder := range l.holders {
		select {
		case <-s.done:
			delete(l.holders, s)
		default:
			held = held || holder.user == user
			global = global || (holder.user == user && holder.global)
		}
	}
	return held, global
}
