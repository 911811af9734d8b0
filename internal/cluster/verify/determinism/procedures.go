package determinism

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// procedure is a stored procedure that may execute DDL: itself, as dynamic SQL, or through a CALL.
type procedure struct {
	sqladmin.ObjectText
	calls   []string // see calledIn
	alters  bool     // the body mentions ALTER
	numbers bool     // the body mentions AUTO_INCREMENT or SERIAL
	dynamic bool     // the body mentions EXECUTE
}

// procedures maps a name in lowercase to the procedures of all schemas that have it. It is immutable.
type procedures map[string][]procedure

// executeArgument is the procedure of the sys schema that executes its argument.
var executeArgument = sqladmin.ObjectText{Name: "execute_prepared_stmt", Text: "EXECUTE"}

func proceduresOf(bodies []sqladmin.ObjectText) procedures {
	all := procedures{}
	for _, body := range append(slices.Clip(bodies), executeArgument) {
		name := strings.ToLower(body.Name)
		all[name] = append(all[name], procedure{
			ObjectText: body, calls: calledIn(storedOutline(body.Text)),
			alters: containsAny(body.Text, "alter"), numbers: mentionsNumbering(body.Text), dynamic: containsAny(body.Text, "execute"),
		})
	}
	return all
}

// calledIn returns, in lowercase, the procedures that a statement may call, also in dynamic SQL.
func calledIn(s *syntax.Statement) (names []string) {
	isCall := func(text string) bool { return sqltext.Head(text, storedMode(text), 1).Is(0, "call") }
	for s := range withQuoted(s, isCall) {
		for call := range s.MayCall() {
			if call.Procedure {
				names = append(names, strings.ToLower(call.Name.Name))
			}
		}
	}
	return names
}

// reachable returns the named procedures, and all that they call directly or indirectly.
func (all procedures) reachable(names []string) (found []procedure) {
	seen := map[string]bool{}
	for pending := slices.Clone(names); len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		if seen[name] {
			continue
		}
		seen[name] = true
		for _, p := range all[name] {
			found = append(found, p)
			pending = append(pending, p.calls...)
		}
	}
	return found
}

func runsDynamicSQL(called []procedure) bool {
	return slices.ContainsFunc(called, func(p procedure) bool { return p.dynamic })
}

// called returns the stored procedures that a command may run and that could execute DDL. Procedures are
// matched by name only. Dynamic SQL may also run a CALL that the session has quoted earlier.
func (m *Master) called(ctx context.Context, session *proxy.GuardedSession, s script) ([]procedure, error) {
	if len(s.calls) == 0 && (!s.executes || len(session.Definitions) == 0) {
		return nil, nil
	}
	all, err := m.readProcedures(ctx)
	if err != nil {
		return nil, err
	}
	found := all.reachable(s.calls)
	if !s.executes && !runsDynamicSQL(found) {
		return found, nil
	}
	names := slices.Clone(s.calls)
	for _, text := range session.Definitions {
		names = append(names, calledIn(storedOutline(text))...)
	}
	return all.reachable(names), nil
}

func (m *Master) forgetProcedures() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.procedures = nil
	m.changes++
}

// readProcedures returns the procedures whose bodies contain ALTER or CREATE, or a word with which
// they can reach other SQL or provide a part of an ALTER TABLE. It caches the result.
func (m *Master) readProcedures(ctx context.Context) (procedures, error) {
	m.mu.Lock()
	cached, changes := m.procedures, m.changes
	m.mu.Unlock()
	if cached != nil {
		return cached, nil
	}
	stored, err := table.Loader(ctx, m.o.Server.DB()).Programs(ddl.Procedure)
	if err != nil {
		return nil, err
	}
	var bodies []sqladmin.ObjectText
	for _, p := range stored {
		if p.Name.Schema != "mysql" && containsAny(p.Body, "alter", "create", "call", "execute", "auto_increment", "serial") {
			bodies = append(bodies, sqladmin.ObjectText{Schema: p.Name.Schema, Name: p.Name.Name, Text: p.Body})
		}
	}
	all := proceduresOf(bodies)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changes == changes {
		m.procedures = all
	}
	return all, nil
}
