package state

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// resources are what a session may hold that exists only in its server. The lists can contain too
// much, for example a lock that was requested but not granted.
type resources struct {
	locks        []string
	temporary    []statement.Table
	handlers     int
	lockedTables bool // by LOCK TABLES, as the transaction tracker reports
	flushed      bool // by FLUSH TABLES ... WITH READ LOCK or FOR EXPORT
	// unconfirmed is set if the tracker has stopped reporting locked tables for no visible reason. It
	// does so at DROP TEMPORARY TABLE, although the locks remain.
	unconfirmed bool
	// reported is what the server has last shown in an Inventory.
	reported error
}

// maxResources limits each list. Further entries count as unknown effects.
const maxResources = 256

// apply records a statement, and returns the effects that it cannot record exactly. The argument in holds the
// statement's settings, or nil if they are not known.
func (r *resources) apply(s *statement.Statement, result outcome, in *settings) (unknown statement.Effects) {
	if s.Lock != "" && len(r.locks) == maxResources {
		unknown = statement.TakesLocks
	} else if s.Lock != "" {
		r.locks = append(r.locks, s.Lock)
	}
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

// tracked applies a report of the transaction state. An explicit transaction unlocks all tables.
func (r *resources) tracked(flags []byte) {
	locked := slices.Contains(flags, 'L')
	r.lockedTables, r.unconfirmed = locked, (r.lockedTables || r.unconfirmed) && !locked && !slices.Contains(flags, 'T')
}

func (r *resources) release(s *statement.Statement, in *settings) {
	switch i := slices.Index(r.locks, s.Unlock); {
	case i >= 0:
		r.locks = slices.Delete(r.locks, i, i+1)
	case s.UnlockAll:
		r.locks = nil
	case s.Kind == statement.CloseHandler:
		r.handlers = max(r.handlers-1, 0)
	case s.Kind == statement.UnlockTables:
		r.flushed, r.unconfirmed = false, false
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

// inspected replaces the lists by the server's report. Handlers are kept, because the server does not
// show one whose table has been flushed.
func (r *resources) inspected(i *Inventory) {
	*r = resources{handlers: r.handlers, lockedTables: r.lockedTables, flushed: r.flushed, unconfirmed: r.unconfirmed && i.Handler}
	switch {
	case i.UserLock != "":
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

func userLock(name string) error {
	return &Obstacle{Lock, "it held the lock '" + name + "' of GET_LOCK"}
}

func (r *resources) check() error {
	switch {
	case r.lockedTables, r.flushed, r.unconfirmed:
		return &Obstacle{Lock, "it held locked tables"}
	case len(r.locks) > 0:
		return userLock(r.locks[0])
	case len(r.temporary) > 0:
		return errTemporaryTable
	case r.handlers > 0:
		return errHandler
	}
	return r.reported
}
