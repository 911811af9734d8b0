package state

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Reason says why a session cannot migrate. It is a metric label and part of the client's error.
type Reason string

// The reasons why a session cannot migrate.
const (
	Transaction    Reason = "transaction"
	Lock           Reason = "lock"
	TemporaryTable Reason = "temporary_table"
	Handler        Reason = "handler"
	Cursor         Reason = "cursor"
	UnknownState   Reason = "unknown_state"
	TooLarge       Reason = "too_large"
	LostValue      Reason = "lost_value"
	RestoreFailed  Reason = "restore_failed"
	Authentication Reason = "authentication"
	UnknownOutcome Reason = "unknown_outcome"
	Unavailable    Reason = "unavailable"
)

// Reasons lists all reasons.
var Reasons = [...]Reason{
	Transaction, Lock, TemporaryTable, Handler, Cursor, UnknownState, TooLarge, LostValue, RestoreFailed, Authentication, UnknownOutcome, Unavailable,
}

// Releasable reports whether the client can remove the obstacle, for example by ending its
// transaction. A switchover waits for such obstacles.
func (r Reason) Releasable() bool {
	return r == Transaction || r == Lock || r == TemporaryTable || r == Handler || r == Cursor
}

// Obstacle is the error for a session that cannot migrate.
type Obstacle struct {
	Reason Reason
	Detail string
}

func (o *Obstacle) Error() string { return fmt.Sprintf("[%s] %s", o.Reason, o.Detail) }

// maxSize is a size limit in bytes. It applies separately to a session's user variables, and to its
// prepared statements including their long data. A migration loses the values and statements beyond
// the limit. A session with more long data does not migrate until it has executed that statement.
const maxSize = 8 << 20

// Programs reports what stored programs can do; see programs.Catalog.
type Programs interface {
	Catalog
	EffectsSince(ctx context.Context, used *statement.NameSet, since time.Time) (statement.Effects, error)
	LeavesSchema(used *statement.NameSet, schema statement.Name, since time.Time) bool
	Inputs(names []statement.Name) []*statement.Inputs
	AssignedVariables(used *statement.NameSet, since time.Time) (uses map[string]statement.VariableUse, complete bool)
	AsksForSummary(since time.Time) bool
	Index() *programs.Index
	Refresh(ctx context.Context) *programs.Index
}

// Holds returns an Obstacle if the session may hold a resource that cannot migrate, such as a lock
// or a cursor. It relies on what the proxy has recorded, and does not query the server.
func (s *Session) Holds() error {
	if s.prepared.hasCursor() {
		return &Obstacle{Cursor, "it had an open cursor"}
	}
	return s.held.check()
}

// MayHold reports whether the session may hold a resource that cannot migrate, such as a lock. The
// method Holds considers only the resources that the proxy has recorded. MayHold also returns true
// if a statement may have created a temporary table or acquired a lock that the proxy could not
// record.
func (s *Session) MayHold() bool {
	return s.Holds() != nil || s.unknown&(statement.CreatesTemporaryTables|statement.TakesLocks) != 0
}

// Check returns an Obstacle if the session's state is not known well enough for Restore to recreate
// it. It considers only the session's own statements; see CheckPrograms.
func (s *Session) Check() error {
	if s.settings == nil { // the session has not logged in yet
		return nil
	}
	err := cmp.Or(s.Holds(), s.tx.check(), s.trackers.check(), s.prepared.check(), s.checkUnobserved(s.unknown&^statement.SetsUserVariables, "a statement"))
	switch {
	case err != nil:
		return err
	case s.role.unknown:
		return &Obstacle{UnknownState, "its active roles are not known"}
	case s.trackers.pending && s.tx.characteristics != "" && !s.tx.active() && !s.tx.mayHaveBegun: // a replay or a rollback would settle them
		return &Obstacle{UnknownState, "the characteristics of its next transaction are not known"}
	}
	return nil
}

// Claimed lists the resources that a claim on the next master can recreate.
type Claimed struct {
	NamedLocks      bool // by ReclaimLocks
	TemporaryTables bool // by a replay
}

// CheckExcept is like Check, but accepts the claimed resources.
func (s *Session) CheckExcept(claimed Claimed) error {
	defer func(held resources) { s.held = held }(s.held)
	if claimed.NamedLocks && s.held.locks.exact() {
		s.held.locks = nil
	}
	if claimed.TemporaryTables && s.HasLiveTransaction() {
		s.held.temporary = nil
	}
	return s.Check()
}

// CheckPrograms returns an Obstacle if the session may have run a stored program that can change
// session state. It complements Check, which considers only the session's own statements. It works
// only while the cluster has a master, and waits until the catalog of stored programs is complete.
// User variables are no obstacle: CheckPrograms marks those as lost whose values are not known.
func (s *Session) CheckPrograms(ctx context.Context, p Programs) error {
	effects, err := s.lastingEffects(ctx, p)
	if err != nil {
		return err
	}
	if effects&statement.SetsInsertID != 0 { // a view has set it, which no response shows
		s.last.forgetInsertID()
	}
	return cmp.Or(s.checkUnobserved(effects&^statement.SetsUserVariables, byProgram), s.checkDatabaseCollation(p), s.loseVariables(p, effects))
}

// ForeseePrograms returns the Obstacle that CheckPrograms would find in the programs' effects, and changes nothing.
func (s *Session) ForeseePrograms(ctx context.Context, p Programs) error {
	defer func(before transaction) { s.tx = before }(s.tx)
	effects, err := s.lastingEffects(ctx, p)
	return cmp.Or(err, s.checkUnobserved(effects&^statement.SetsUserVariables, byProgram))
}

const byProgram = "a stored routine, trigger or view"

// lastingEffects returns the effects of the session's programs, except for temporary tables that they have
// certainly dropped. Its error is an Obstacle.
func (s *Session) lastingEffects(ctx context.Context, p Programs) (statement.Effects, error) {
	ctx, cancel := context.WithTimeout(ctx, catalogLimit)
	defer cancel()
	effects, err := s.usage.lastingEffects(awaited(ctx, p))
	if err != nil {
		return 0, &Obstacle{UnknownState, "it may have run stored programs: " + err.Error()}
	}
	s.tx.mayHaveSavepoint(effects)
	return effects | s.tx.rechecked, nil
}

// catalogLimit bounds the wait for the catalog of stored programs.
const catalogLimit = 5 * time.Second

func (s *Session) programEffects(ctx context.Context, p Programs) (statement.Effects, error) {
	ctx, cancel := context.WithTimeout(ctx, catalogLimit)
	defer cancel()
	return s.usage.effects(awaited(ctx, p))
}

// checkUnobserved returns an Obstacle if the effects include a change of session state that the
// proxy could not observe. The parameter cause names the source of the effects in the Obstacle's
// message, for example "a statement".
func (s *Session) checkUnobserved(effects statement.Effects, cause string) error {
	if !s.trackers.pending {
		effects &^= statement.SetsSystemVariables
	}
	for _, e := range []struct {
		effect statement.Effects
		text   string
	}{
		{statement.SetsUserVariables, "set a user variable"},
		{statement.TakesLocks, "acquired a lock"},
		{statement.CreatesTemporaryTables, "created a temporary table"},
		{statement.PreparesStatements, "prepared a statement"},
		{statement.SetsRole, "changed the active roles"},
		{statement.SetsSystemVariables, "set a system variable"},
	} {
		switch {
		case effects&e.effect == 0:
		case effects&statement.RunsDynamicSQL != 0:
			return &Obstacle{UnknownState, cause + " may have run dynamic SQL, whose effect on the session is not known"}
		default:
			return &Obstacle{UnknownState, cause + " may have " + e.text}
		}
	}
	return nil
}
