package state

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// One statement can leave the proxy in doubt about a session, for example a CALL of a procedure with dynamic SQL. A
// failover would end that session, even months later. The proxy therefore asks the server while it is there.

// InDoubt reports whether a failover would end the session, or lose all its user variables, because of something that
// Reconcile may disprove. It does not wait for the catalog.
func (s *Session) InDoubt(programs Programs) bool {
	t := &s.trackers
	if !s.tracked || !t.enabled || t.failure != "" {
		return false
	}
	effects, _ := s.usage.lastingEffects(known(programs))
	const doubts = rechecked | statement.PreparesStatements | statement.SetsAnyVariable
	return s.unknown != 0 || effects&doubts != 0 || !s.held.locks.exact() || s.role.unknown || len(t.stale) > 0 || s.checkDatabaseCollation(programs) != nil
}

// MayReconcile reports whether the session is between two transactions, and Reconcile would preserve ROW_COUNT()
// and the warnings.
func (s *Session) MayReconcile() bool {
	l := &s.last
	return !s.tx.open() && !s.tx.dependsOnPrograms() && s.mayReadVariables() && !s.prepared.hasCursor() &&
		l.rowCount <= 0 && !l.pendingFoundRows && l.unknown&statement.ReadsDiagnostics == 0
}

// Reconcile replaces what the proxy has assumed about the session with the server's report. It changes nothing if
// the session holds a resource. The inventory must be newer than the session's last statement, MayReconcile must be
// true, and Summarize must have succeeded since that statement.
func (s *Session) Reconcile(conn Conn, inventory *Inventory) error {
	held := s.held
	held.inspected(inventory)
	if held.any() {
		return nil
	}
	server := server{conn, s.caps}
	if preserved, err := s.preserveLastResult(server); !preserved {
		return err
	}
	return cmp.Or(UnlessRefused(s.readDoubted(server, held, inventory)), s.last.reinstate(server))
}

func (s *Session) readDoubted(server server, held resources, inventory *Inventory) error {
	values, err := server.values(slices.Concat(unreportedState, []string{"DATABASE()"})...)
	if err != nil {
		return err
	}
	if schema := values[len(unreportedState)]; schema != s.settings.schema { // a program has disabled its tracker
		s.schemaSelected(schema)
	}
	if err := cmp.Or(s.readStale(server), s.readDatabaseCollation(server)); err != nil {
		return err
	}
	s.confirm(held, values)
	s.prepared.inspected(inventory.Prepared)
	s.last.forgetLostInsertID()
	s.absorbEffects(statement.PreparesStatements | statement.RunsDynamicSQL | statement.SetsSavepoint | statement.SetsInsertID)
	return s.readAllVariables(server, inventory.UserVariables)
}

// readAllVariables reads the session's user variables if any of them may have been assigned, unless there are many.
func (s *Session) readAllVariables(server server, names []string) error {
	u := &s.usage
	doubted := s.unknown&statement.SetsUserVariables != 0 || u.earlier.effects&statement.SetsAnyVariable != 0
	if !doubted || len(names) > batchSize || slices.ContainsFunc(names, func(name string) bool { return !statement.IsComparable(name) }) {
		return nil
	}
	if len(names) > 0 {
		if err := s.saveValues(server, names); err != nil {
			return err
		}
	}
	s.absorbEffects(statement.SetsUserVariables | statement.SetsAnyVariable)
	u.earlier.variables = nil
	return nil
}
