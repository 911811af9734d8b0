package state

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// resources lists the resources that tie a session to its current server, such as locks and
// temporary tables. The lists can also include resources that the session does not hold, for
// example a lock that was requested but not granted.
type resources struct {
	locks        namedLocks
	temporary    []statement.Table
	handlers     int
	lockedTables bool // tables are locked by LOCK TABLES, according to the transaction tracker
	flushed      bool // tables are locked by FLUSH TABLES, or by a LOCK TABLES that the tracker may have missed
	backup       bool // the backup lock, in a session that is never inspected
	// unconfirmed is set if tables may still be locked, although the transaction tracker
	// (session_track_transaction_info) has stopped reporting the locks. For example, the tracker
	// stops reporting them after DROP TEMPORARY TABLE, which does not unlock tables.
	unconfirmed bool
	// untouched is set if the server reports, through session_track_transaction_info, that the
	// transaction has not used any table.
	untouched bool
	// reported is the Obstacle for a lock, temporary table or HANDLER that the session held when
	// the server was last asked (see Inventory). It is nil if the session held none, or has run a statement since.
	reported error
}

// maxResources limits the length of each list of resources. A resource beyond the limit makes the
// session's state unknown, until Reconcile finds that it holds nothing.
const maxResources = 256

// apply records the resources that a statement acquires or releases. It returns the statement's
// effects that could not be recorded exactly. The parameter "in" holds the default schema and
// system variables under which the statement ran, or nil if those settings are unknown.
func (r *resources) apply(s *statement.Statement, result outcome, in *settings) (unknown statement.Effects) {
	r.reported = nil
	switch {
	case result == failed:
	case s.Kind == statement.OpenHandler:
		r.handlers++
	case s.Kind == statement.FlushWithLock:
		r.flushed = true
	case s.Kind == statement.CreateTemporary && in != nil && len(r.temporary) < maxResources:
		if t := qualify(s.Tables[0], in); !slices.Contains(r.temporary, t) {
			r.temporary = append(r.temporary, t)
		}
	case s.Kind == statement.CreateTemporary, s.Kind == statement.RenameTable && len(r.temporary) > 0:
		unknown |= statement.CreatesTemporaryTables
	case result == succeeded:
		r.release(s, in)
	}
	return unknown
}

// tracked records whether tables are locked, given the flag characters that
// session_track_transaction_info reports. The flag L means LOCK TABLES, and T means an explicit
// transaction. Starting an explicit transaction unlocks all tables.
func (r *resources) tracked(flags []byte) {
	locked := slices.Contains(flags, 'L')
	r.untouched = !protocol.UsesTables(flags)
	r.lockedTables, r.unconfirmed = locked, (r.lockedTables || r.unconfirmed) && !locked && !slices.Contains(flags, 'T')
}

func (r *resources) release(s *statement.Statement, in *settings) {
	switch {
	case s.Kind == statement.CloseHandler:
		r.handlers = max(r.handlers-1, 0)
	case s.Kind == statement.UnlockTables:
		r.flushed, r.unconfirmed = false, false
	case s.UnlocksInstance:
		r.backup = false
	case s.Kind == statement.DropTable && in != nil:
		for _, dropped := range s.Tables {
			r.temporary = slices.DeleteFunc(r.temporary, func(t statement.Table) bool { return t == qualify(dropped, in) })
		}
	}
}

func qualify(t statement.Table, in *settings) statement.Table {
	t.Schema = cmp.Or(t.Schema, in.schema)
	return t
}

// inspected replaces the recorded resources with those that the server has reported in the
// inventory i. The recorded count of open HANDLERs is kept, because the inventory omits a handler
// whose table has been flushed.
func (r *resources) inspected(i *Inventory) {
	locks, known := r.locks.inspected(i.UserLocks)
	temporary := r.temporary
	*r = resources{handlers: r.handlers, lockedTables: r.lockedTables, flushed: r.flushed, unconfirmed: r.unconfirmed && i.Handler,
		untouched: r.untouched}
	if i.TemporaryTable {
		r.temporary = temporary
	}
	if i.UserLock != "" {
		r.locks = locks
	}
	switch {
	case i.UserLock != "" && !known:
		r.reported = userLock(i.UserLock)
	case i.OtherLock:
		r.reported = &Obstacle{Lock, "it held a lock"}
	case i.TemporaryTable:
		r.reported = errTemporaryTable
	case i.Handler:
		r.reported = errHandler
	}
}

var (
	errTemporaryTable = &Obstacle{TemporaryTable, "it held a temporary table"}
	errHandler        = &Obstacle{Handler, "it had an open HANDLER"}
)

func userLock(name string) *Obstacle {
	if name == "" {
		return &Obstacle{Lock, "it held a lock of GET_LOCK"}
	}
	return &Obstacle{Lock, "it held the lock '" + name + "' of GET_LOCK"}
}

// HasTemporaryTables reports whether the session's own statements have left a temporary table.
func (s *Session) HasTemporaryTables() bool { return len(s.held.temporary) > 0 }

// forgetDroppedTables reduces temporaryNames to the existing tables, if those are known.
func (s *Session) forgetDroppedTables() {
	if s.temporaryNames.Size() == len(s.held.temporary) || s.unknown&statement.CreatesTemporaryTables != 0 {
		return
	}
	s.temporaryNames = statement.NameSet{}
	for _, t := range s.held.temporary {
		s.temporaryNames.Add(statement.NameOf(t.Name))
	}
}

// HoldsBackupLock reports whether LOCK INSTANCE FOR BACKUP may be in effect.
func (s *Session) HoldsBackupLock() bool { return s.held.backup }

// LocksTables reports whether LOCK TABLES or FLUSH TABLES may be in effect.
func (s *Session) LocksTables() bool { return s.held.locksTables() }

func (r *resources) locksTables() bool { return r.lockedTables || r.flushed || r.unconfirmed }

func (r *resources) check() error {
	switch {
	case r.locksTables():
		return &Obstacle{Lock, "it held locked tables"}
	case r.backup:
		return &Obstacle{Lock, "it held the backup lock"}
	case len(r.locks) > 0:
		return userLock(r.locks[0].plain)
	case len(r.temporary) > 0:
		return errTemporaryTable
	case r.handlers > 0:
		return errHandler
	}
	return r.reported
}
