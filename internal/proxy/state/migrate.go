package state

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
)

// Inventory lists a session's resources, such as locks and user variables, as another connection to
// the server sees them.
type Inventory = sqladmin.Inventory

var errInTransaction = &Obstacle{Transaction, "it had an open transaction"}

// Settle returns an Obstacle if the session is in a transaction that is not empty. If an error response
// has left the transaction state unknown, Settle first asks the server.
func (s *Session) Settle(conn Conn) error {
	t := &s.tx
	if err := s.CatchUp(conn); err != nil {
		return err
	}
	if err := s.Track(conn); err != nil {
		return err
	}
	if !t.active() || t.mayHaveEnded || t.lossPending {
		if err := s.flush(server{conn, s.caps}); err != nil {
			return restoreFailed(err)
		}
	}
	if t.pinned() && !t.lossPending {
		return errInTransaction
	}
	return nil
}

// KnowsResources reports whether the session's statements, and the stored programs that they may have run,
// reveal all that an inventory would list. Capture then needs neither an inventory nor Review. Call it after
// Settle has succeeded.
func (s *Session) KnowsResources(ctx context.Context, programs Programs) bool {
	if s.unknown != 0 || len(s.prepared.byName) > 0 || s.tx.dependsOnPrograms() || s.Check() != nil || !s.user.known() {
		return false
	}
	if _, complete := programs.Effects(nil); !complete { // an inventory is available sooner
		return false
	}
	effects, err := s.programEffects(ctx, programs)
	return err == nil && s.checkUnobserved(effects, "") == nil
}

// Review returns an Obstacle if Capture would be unable to read the session's whole state, in which
// case the session cannot migrate. Call Review after Settle has succeeded, and before Capture.
//
// The inventory lists the session's locks, temporary tables and other resources as the server
// reports them. If the inventory is nil, the session can migrate only if its own statements reveal
// its whole state.
func (s *Session) Review(ctx context.Context, inventory *Inventory, programs Programs) error {
	if inventory != nil {
		s.held.inspected(inventory)
		s.prepared.inspected(inventory.Prepared)
	}
	if err := cmp.Or(s.Holds(), s.tx.check(), s.prepared.check()); err != nil {
		return err
	}
	switch {
	case s.trackers.failure != "":
		return s.trackers.check()
	case inventory == nil:
		effects, err := s.lastingEffects(ctx, programs)
		if err := cmp.Or(s.checkUnobserved(s.unknown, "a statement"), err, s.checkUnobserved(effects, byProgram)); err != nil {
			return err
		}
	case s.tx.dependsOnPrograms():
		effects, err := s.programEffects(ctx, programs)
		if err != nil {
			effects = statement.All
		}
		s.tx.mayHaveSavepoint(effects)
	}
	if s.tx.pinned() && !s.tx.lossPending {
		return errInTransaction
	}
	return nil
}

// Capture reads the session state that the server's session trackers do not report. Review must
// have succeeded. The session cannot continue on this connection afterward.
func (s *Session) Capture(conn Conn, inventory *Inventory) error {
	server := server{conn, s.caps}
	values, err := s.last.captureWith(server, "CURRENT_ROLE()", "DATABASE()", "@@"+trackVariables, "@@"+trackTransaction)
	if err == nil {
		err = s.readStale(server)
	}
	if err == nil {
		err = s.readDatabaseCollation(server)
	}
	if err != nil {
		return restoreFailed(err)
	}
	if values[2] != "*" || values[3] != "CHARACTERISTICS" {
		return &Obstacle{UnknownState, changedTrackers}
	}
	user, err := s.captureUserVariables(server, inventory)
	if err == nil {
		err = s.tx.savepoints.capture(server)
	}
	if err == nil && s.tx.empty() { // otherwise the master would keep the connection, as if it held locks
		err = server.exec(rollback)
	}
	if err != nil {
		return restoreFailed(err)
	}
	s.role = role{argument: values[0]}
	s.settings = s.settings.withSchema(values[1])
	s.trackers.staleSchema = false
	s.user = user
	for name, v := range user.values {
		if !v.null {
			s.lost.set(false, name)
		}
	}
	s.unknown = 0
	s.last.forgetLostInsertID()
	s.forgetPrograms()
	s.trackers.pending = false
	return nil
}

// captureUserVariables reads the user variables from the server, unless the proxy knows all of their values.
func (s *Session) captureUserVariables(server server, inventory *Inventory) (userVariables, error) {
	if inventory == nil && s.user.known() {
		return s.user, nil
	}
	names := s.user.names()
	if inventory != nil {
		names = inventory.UserVariables
	}
	user, err := readUserVariables(server, names)
	user.inherit(s.user, s.settings)
	user.overflow = user.overflow || (inventory == nil && s.user.overflow)
	return user, err
}

// Restore recreates the recorded state on a connection that has just logged in without a default
// schema. Check and CheckPrograms must have succeeded. If the connection fails, Restore can be
// called again. If the session has named locks, ReclaimLocks must follow.
func (s *Session) Restore(conn Conn) error { return s.restore(conn, false, !s.HasNamedLocks()) }

// restore leaves out the values of the last result unless it is final, because further statements
// would overwrite them.
func (s *Session) restore(conn Conn, replays, final bool) error {
	server := server{conn, s.caps}
	ifFinal := func(step func() error) func() error {
		if final {
			return step
		}
		return func() error { return nil }
	}
	e := &environment{server: server}
	s.last.abandon()
	s.refusals = nil
	s.trackers.deferred, s.split = nil, splitting{}
	setBasics := func(first string) error { return s.setBasics(server, first) }
	setAll := func(first string) error { return s.restoreAtOnce(e, first) }
	steps := []func() error{
		func() error { return s.restoreResetSchema(e) },
		func() error { return s.RestoreOptions(conn) },
	}
	if !final && s.hasOnlySettings() {
		steps = append(steps,
			func() error { return e.use(s.settings.schema) },
			func() error { return s.restoreDefaults(server, setAll) },
			func() error { return s.prepared.restore(e) },
		)
	} else {
		steps = append(steps,
			func() error { return s.restoreDefaults(server, setBasics) },
			func() error { return s.restoreRole(server) },
			func() error { return s.user.restore(server) },
			ifFinal(func() error { return s.last.restoreFoundRows(server) }),
			func() error { return s.prepared.restore(e) },
			func() error { return e.use(s.settings.schema) },
			func() error { return s.restoreVariables(e) },
		)
	}
	for _, step := range append(steps,
		func() error { return s.tx.restore(server, replays) },
		ifFinal(func() error { return server.exec(clearDiagnostics) }),
		ifFinal(func() error { return s.last.restoreRowCount(server) }),
	) {
		if err := step(); err != nil {
			return restoreFailed(err)
		}
	}
	s.unknown = 0
	s.forgetPrograms()
	s.trackers.pending = false
	return nil
}

// restoreFailed converts an error response from the server into an Obstacle. It returns other
// errors unchanged.
func restoreFailed(err error) error {
	if refused(err) {
		return &Obstacle{RestoreFailed, err.Error()}
	}
	return err
}

// restoreResetSchema selects the default schema on the new server, if the client had selected that
// schema before it sent COM_RESET_CONNECTION. Restore repeats the reset afterward. The original
// order must be kept, because both steps change collation_database: selecting a schema sets the
// schema's collation, and the reset sets the global value.
func (s *Session) restoreResetSchema(e *environment) error {
	if !s.keepsResetSchema() {
		return nil
	}
	if !charset.IsASCII(s.settings.schema) {
		if err := e.exec("SET " + useUTF8); err != nil {
			return err
		}
	}
	e.schema = s.settings.schema
	return e.command(wire.ComInitDB, e.schema)
}

// RestoreOptions sets what a login cannot: the effects of COM_RESET_CONNECTION and COM_SET_OPTION, and the
// collation of COM_CHANGE_USER. Restore includes it.
func (s *Session) RestoreOptions(conn Conn) (err error) {
	server := server{conn, s.caps}
	switch {
	case s.wasReset:
		err = server.command(wire.ComReset, "")
	case s.collation > 0xff:
		err = server.exec(fmt.Sprintf("SET character_set_client = %[1]d, character_set_results = %[1]d, collation_connection = %[1]d", s.collation))
	}
	if err == nil && s.multi != (s.caps&wire.CapMultiStatements != 0) {
		option := "\x01\x00"
		if s.multi {
			option = "\x00\x00"
		}
		err = server.command(wire.ComSetOption, option)
	}
	return err
}

// restoreRole must follow setBasics.
func (s *Session) restoreRole(server server) error {
	if s.role.argument == "" {
		return nil
	}
	return server.exec("SET ROLE " + s.role.argument)
}

// setBasics makes the given assignments, and switches the session to UTF-8 and the other settings
// that the later steps of Restore depend on.
func (s *Session) setBasics(server server, first string) error {
	mode := "''"
	if s.settings.mode.ANSIQuotes { // the saved output of CURRENT_ROLE() is quoted according to the session's sql_mode
		mode = "ANSI_QUOTES"
	}
	return server.exec(s.beginSet(first, useUTF8, "autocommit = ON", "sql_mode = "+mode))
}

// beginSet returns a SET with the given assignments, and with those that no later step of Restore
// repeats.
func (s *Session) beginSet(assignments ...string) string {
	if s.settings.results != "" {
		assignments = slices.Insert(assignments, 0, s.settings.results)
	}
	return fmt.Sprintf("SET %s, last_insert_id = %d", strings.Join(assignments, ", "), s.last.insertID)
}

// hasOnlySettings reports whether the session has nothing whose restoration needs setBasics. Most
// sessions are like that.
func (s *Session) hasOnlySettings() bool {
	return s.role.argument == "" && charset.IsASCII(s.settings.schema) &&
		len(s.user.values) == 0 && len(s.prepared.byID) == 0 && len(s.prepared.byName) == 0
}

// restoreAtOnce has the effect of setBasics and restoreVariables. It needs one statement, unless
// that is refused.
func (s *Session) restoreAtOnce(e *environment, first string) error {
	if err := e.exec(s.beginSet(first) + ", " + s.variableAssignments(e)); !refused(err) {
		return err
	}
	if err := s.setBasics(e.server, first); err != nil {
		return err
	}
	e.assignments = ""
	return s.restoreVariables(e)
}

// variableAssignments returns the assignments for the session's character sets and variables.
func (s *Session) variableAssignments(e *environment) string {
	assignments := []string{e.assignmentsFor(s.settings)}
	for _, v := range s.settings.variables {
		assignments = append(assignments, v.assignment())
	}
	return strings.Join(assignments, ", ")
}

// restoreVariables sets all variables with one statement, or one by one if that is refused.
func (s *Session) restoreVariables(e *environment) error {
	if err := e.exec("SET " + s.variableAssignments(e)); !refused(err) {
		return err
	}
	if err := e.set(e.assignmentsFor(s.settings)); err != nil {
		return err
	}
	for _, v := range s.settings.variables {
		if err := s.restoreRestricted(e.server, v); err != nil {
			return fmt.Errorf("set %s: %w", v.name, err)
		}
	}
	return nil
}

// procedureCall returns the statement that assigns a variable of rewrite.Settable.
func (v variable) procedureCall() string {
	return "CALL mysql." + rewrite.SetProcedure(v.name) + "(" + v.literal() + ")"
}

// restoreRestricted restores a system variable, even if the account lacks the privilege to set it.
// The proxy can have recorded a value for such a variable in two cases. Either the proxy rewrote
// the client's SET to a call of a privileged procedure, or a SET_VAR hint made the server report
// the variable's unchanged value.
func (s *Session) restoreRestricted(server server, v variable) error {
	err := server.exec("SET " + v.assignment())
	if !refused(err) {
		return err
	}
	s.last.lost |= statement.ReadsFoundRows
	if rewrite.Settable[v.name] != "" {
		return server.exec(v.procedureCall())
	}
	values, readErr := server.values("@@SESSION." + v.name)
	if readErr != nil || values[0] == v.value || (values[0] == "1" && v.value == "ON") || (values[0] == "0" && v.value == "OFF") {
		return readErr
	}
	return err
}
