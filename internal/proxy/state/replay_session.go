package state

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A transaction can change its session: system variables, the default schema, user variables and temporary tables.
// A replay begins with the state that the transaction began with, and repeats those statements in their order.
// The earlier state is recorded just before a statement changes it, so other transactions have no cost.

// sessionPoint is the part of a session's state that a replayed statement can change, apart from user variables.
type sessionPoint struct {
	settings      *settings
	status        uint16 // only settingsStatus
	schemaChanged bool
	hasTemporary  bool
	// uncertain is set if the settings may be wrong. If unreported is set, they are wrong if a stored program has
	// changed them, which Session.usage can show during the given generation.
	uncertain, unreported bool
	generation            uint64
}

// settingsStatus has the status flags that follow from system variables.
const settingsStatus = wire.StatusAutocommit | wire.StatusNoBackslashEscapes

func (s *Session) sessionPoint() sessionPoint {
	t := &s.trackers
	return sessionPoint{
		settings: s.settings, status: s.tx.status & settingsStatus, schemaChanged: s.schemaChanged, hasTemporary: s.HasTemporaryTables(),
		uncertain:  len(t.stale) > 0 || t.staleSchema || (t.pending && s.unknown&statement.SetsSystemVariables != 0),
		unreported: t.pending, generation: s.usage.generation,
	}
}

// assume changes the recorded settings, but not those of the server.
func (s *Session) assume(p *sessionPoint) {
	s.settings = p.settings
	s.schemaChanged = p.schemaChanged
	s.tx.status = s.tx.status&^settingsStatus | p.status
}

// earlierVariable is the value of a user variable before a step that may assign it.
type earlierVariable struct {
	value
	name       string
	exists     bool
	generation uint64 // see sessionPoint
}

// earlierVariables returns those of the variables that a statement may assign whose values are known.
func (s *Session) earlierVariables(assigned []statement.Assignment) (list []earlierVariable) {
	if s.user.overflow || s.unknown&statement.SetsUserVariables != 0 {
		return nil
	}
	for _, a := range assigned {
		if v, exists := s.user.values[a.Name]; !s.lost.has(a.Name) && (!exists || v.sql != "") {
			list = append(list, earlierVariable{v, a.Name, exists, s.usage.generation})
		}
	}
	return list
}

// planVariables finds the user variables that a step reads before the transaction has assigned them, and that it
// assigns later. It returns false unless their values from before the transaction are known.
func (r *Replay) planVariables(programs Programs) bool {
	assigned, read := map[string]bool{}, map[string]bool{}
	for i := range r.steps {
		p := &r.steps[i]
		for _, name := range p.variables {
			read[name] = true
		}
		for _, a := range p.assigned {
			needed := !assigned[a.Name] && (read[a.Name] || read[anyVariable])
			if needed && !r.planVariable(p, a.Name, programs) {
				return false
			}
			assigned[a.Name] = true
		}
	}
	return true
}

// planVariable is called for the first step that assigns the named variable.
func (r *Replay) planVariable(p *plannedStep, name string, programs Programs) bool {
	s := r.session
	i := slices.IndexFunc(p.earlier, func(v earlierVariable) bool { return v.name == name })
	if i < 0 || s.lost.all || p.earlier[i].generation != s.usage.generation {
		return false
	}
	uses, complete := s.usage.assignedVariables(programs)
	if _, byProgram := uses[name]; byProgram || !complete {
		return false
	}
	r.variables = append(r.variables, p.earlier[i])
	return true
}

// keepsVariableTypes reports whether each write converts its user variables as it did before. A prepared statement
// keeps the type that a variable had at its preparation, and a routine keeps that of its first call in the session. If
// @rate was 1 then and is 1.75 now, the write stores 2, but its replay would store 1.75.
//
// The types are certain if the statement was prepared just before a step, and the replay prepares it with the same values.
// It prepares a closed statement before each step, and the others before the first.
func (r *Replay) keepsVariableTypes() bool {
	assigns := slices.ContainsFunc(r.steps, func(p plannedStep) bool { return len(p.assigned) > 0 })
	preparedWithin := map[*prepared]bool{}
	for i := range r.steps {
		p := &r.steps[i]
		preparedWithin[p.prepared] = preparedWithin[p.prepared] || p.justPrepared
		switch {
		case !p.stores:
		case p.routineReadsVariables:
			return false
		case p.prepared == nil, !p.readsVariables, !assigns && preparedWithin[p.prepared]:
		case !p.justPrepared, r.isOpen(p.step):
			return false
		}
	}
	return true
}

// isOpen reports whether the client still has a step's prepared statement.
func (r *Replay) isOpen(s step) bool {
	id, _ := protocol.StatementID(r.transcript.bytes(s.payload))
	return r.session.prepared.byID[id] != nil
}

// knowsStart reports whether the settings that the transaction began with are certain, and can be restored.
func (r *Replay) knowsStart(programs Programs) bool {
	s, start := r.session, r.start
	switch {
	case start == nil:
		return true
	case start.uncertain, start.hasTemporary:
		return false
	case s.HasNamedLocks() && start.settings.connection != s.settings.connection: // see lockName.charset
		return false
	case !start.unreported:
		return true
	}
	effects, err := s.programEffects(context.Background(), programs)
	return err == nil && effects&statement.SetsSystemVariables == 0 && start.generation == s.usage.generation
}

// replayedVariables are the system variables that a replayed SET can assign, apart from defaultVariables.
var replayedVariables = []string{"sql_mode", "autocommit", "completion_type", "character_set_client", "collation_connection"}

// isReplayableSet reports whether all effects of a SET statement show in the session's settings or user variables.
func isReplayableSet(st *statement.Statement, tokens sqltext.Tokens) bool {
	isOther := func(name string) bool {
		return !slices.Contains(replayedVariables, name) && !slices.Contains(defaultVariables, name)
	}
	return !slices.ContainsFunc(st.Variables, isOther) && st.Collation != statement.UnknownCollation &&
		!statement.HasOtherScope(tokens) && statement.OnlyDisablesAutocommit(tokens)
}

// rewind gives the session's record the state from before the transaction, until the result is called.
func (r *Replay) rewind() (undo func()) {
	s := r.session
	end := s.sessionPoint()
	user, lost := s.user, s.lost
	temporary := s.held.temporary
	s.user.values, s.lost.except = maps.Clone(user.values), maps.Clone(lost.except)
	for _, v := range r.variables {
		s.lost.set(false, v.name)
		s.user.remove(v.name)
		if v.exists {
			s.user.put(v.name, v.value)
		}
	}
	if r.start != nil {
		s.assume(r.start)
		s.held.temporary = nil
	}
	return func() {
		s.assume(&end)
		s.user, s.lost = user, lost
		s.held.temporary = temporary
	}
}

// restoreSettings gives the server the settings that the transaction has ended with, after its replay has failed.
// Those include every variable that the replay can have assigned.
func (r *Replay) restoreSettings(server server) error {
	if r.start == nil {
		return nil
	}
	s := r.session
	e := &environment{server: server, schema: s.settings.schema}
	if slices.ContainsFunc(r.steps, func(p plannedStep) bool { return p.selectsSchema }) {
		e.schema = ""
	}
	if err := server.exec("SET " + cmp.Or(s.settings.results, useUTF8)); err != nil {
		return err
	}
	if err := e.use(s.settings.schema); err != nil {
		return err
	}
	return s.restoreVariables(e)
}

// equal reports whether statements behave alike under both settings.
func (s *settings) equal(other *settings) bool {
	differs := func(v variable) bool {
		mine, _ := s.effective(v.name)
		theirs, _ := other.effective(v.name)
		return mine != theirs
	}
	return s.schema == other.schema && s.client == other.client && s.connectionCollation() == other.connectionCollation() &&
		s.results == other.results && !slices.ContainsFunc(s.variables, differs) && !slices.ContainsFunc(other.variables, differs)
}
