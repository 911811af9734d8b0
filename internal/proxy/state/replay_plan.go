package state

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// plannedStep is a step with all that its text, and the programs that it may use, say about it.
type plannedStep struct {
	step
	access     statement.Access // its targets have schemas, and the statement's own comes first
	changed    statement.Table  // the first table of its own write, with a schema
	procedures []statement.Rows
	variables  []string // the user variables that it may read
	assigned   []statement.Assignment
	reads      statement.Effects
	snapshot   statement.SnapshotReads
	// readsVariables is set if its own text may read a user variable, and routineReadsVariables if a routine may.
	readsVariables, routineReadsVariables bool

	// listsVariables marks a query for the user variables of all sessions, which Flyway sends in each migration. No
	// snapshot or lock covers those rows, and no other server has the same ones.
	listsVariables bool

	selectsSchema bool
	temporary     []statement.Table // the temporary tables that it creates or drops
	definition    sqltext.Tokens    // the text of CREATE TEMPORARY TABLE

	insert           *statement.PlainInsert // set if it has inserted all of its rows, and can be given an ID
	mixed            *mixedInsert
	upsert           *foundRows
	skips            bool // it is an INSERT IGNORE that has skipped only some of its rows
	stores           bool // it has an effect that its response does not show
	timed            bool // it may read the clock
	forced           bool // it gets its ID
	provesID         bool // it must be checked for that afterward; see proveID
	writesIndirectly bool // a stored program that it may use writes
	upserts          bool // it may have updated a row without effect instead; see statement.IDEffectOf
	rollsBack        bool // to a savepoint
	// independent marks a read that nothing ties to the transaction. It runs again only for its metadata locks.
	independent bool
	// showsFoundRows marks a query whose response determines the value that it leaves in FOUND_ROWS().
	showsFoundRows bool
}

func (p *plannedStep) storesInSession() bool {
	return len(p.assigned) > 0 || p.reads&statement.SetsInsertID != 0 || p.access.SetsInsertID
}

func (p *plannedStep) tableNames() (names []statement.Name) {
	for _, t := range p.access.Named {
		names = append(names, t.Name)
	}
	return names
}

// lastValues are the values that each statement overwrites, including the proxy's own.
const lastValues = statement.ReadsRowCount | statement.ReadsDiagnostics | statement.ReadsFoundRows

// PlanReplay examines the recorded statements of the lost transaction. The catalog of programs must be current.
func (s *Session) PlanReplay(t *Transcript, programs Programs) (*Replay, ReplayFailure) {
	t.suspect = nil
	t.mode, t.caps = s.settings.mode, s.caps
	_, fixedTime := s.settings.get("timestamp")
	_, fixedID := s.settings.get("insert_id")
	switch {
	case t.failure != "":
		return nil, t.failure
	case fixedTime, fixedID, s.tx.redefined, s.tx.mayBeRolledBack, s.tx.savepoints.unknown, s.tx.savepoints.called,
		!s.tx.explicit() && (t.Empty() || s.tx.autocommit() || (t.start != nil && t.start.status&wire.StatusAutocommit != 0)):
		return nil, ReplayStatement
	}
	r := &Replay{session: s, transcript: t, isolation: s.isolation(), start: t.start}
	if !r.knowsStart(programs) || !r.planSteps(programs) || !r.planVariables(programs) || !r.keepsVariableTypes() || r.keepsValueWithoutLock() {
		return nil, ReplayStatement
	}
	return r, ""
}

// planSteps examines each step under the settings that it ran with.
func (r *Replay) planSteps(programs Programs) bool {
	s, t := r.session, r.transcript
	defer r.rewind()()
	independent := r.isolation == readCommitted || r.isolation == readUncommitted
	var c Command
	for i, recorded := range t.steps {
		p := plannedStep{step: recorded}
		restore := r.lend(recorded)
		s.Describe(&c, t.bytes(recorded.payload))
		ok := c.plan(&p, programs)
		restore()
		if !ok {
			t.suspect = &t.steps[i]
			return false
		}
		independent = independent && !p.stores && !p.access.Locks
		p.independent = (independent || p.listsVariables) && !p.failed && p.after == nil
		r.steps = append(r.steps, p)
		if p.after != nil {
			s.assume(p.after)
		}
	}
	return true
}

// plan completes a step, and reports whether its statement can be repeated.
func (c *Command) plan(p *plannedStep, programs Programs) bool {
	if c.Code() == wire.ComInitDB {
		p.selectsSchema = true
		return true
	}
	only := rewrite.ScriptOf(c.Text, c.Mode).Only()
	if only == nil || len(c.Analysis.Statements) != 1 {
		return false
	}
	tokens := syntax.Of(only).Tokens
	switch st := &c.Analysis.Statements[0]; {
	case st.Schema != "":
		p.selectsSchema = true
		return true
	case st.Kind == statement.CreateTemporary, st.Kind == statement.DropTable:
		return c.planTemporary(p, tokens)
	case st.Kind == statement.Set && !isReplayableSet(st, tokens):
		return false
	case tokens.Is(0, "describe", "desc", "explain") && !statement.DescribesTable(tokens):
		return false
	case statement.ListsUserVariables(syntax.Of(only)):
		p.listsVariables = true
		return true
	}
	return c.planQuery(p, syntax.Of(only), programs)
}

// planQuery is like plan for a statement that can have expressions.
func (c *Command) planQuery(p *plannedStep, outline *syntax.Statement, programs Programs) bool {
	tokens := outline.Tokens
	indirect, ok := c.leavesSessionUnchanged(tokens, programs)
	if !ok {
		return false
	}
	c.planAccess(p, outline, programs)
	p.reads = c.Analysis.Effects
	p.assigned = slices.Clone(c.Analysis.Statements[0].Assigned)
	p.stores = p.access.Writes || p.storesInSession()
	p.rollsBack = tokens.Is(0, "rollback")
	p.showsFoundRows = !p.failed && showsFoundRows(tokens, p.row.to > p.row.from)
	p.timed = p.reads&(statement.ReadsRowCount|statement.ReadsDiagnostics) == 0 &&
		(p.stores || p.access.Calls || indirect != 0 || statement.ReadsClock(c.Analysis.Names))
	c.planInsert(p, outline, indirect)
	if p.access.Sequence && p.access.Clock { // a replay stops the clock for the whole command
		return false
	}
	if outline.Unknown { // the error of invalid SQL must recur, and such a statement stores nothing
		return p.failed
	}
	// A query's use of these values shows in its response, but a write could store other ones unnoticed.
	uncertain := (p.access.Uncertain && (p.access.Writes || !c.assignsKnownValues())) || p.reads&lastValues != 0
	return !uncertain || (!p.stores && !p.access.Calls)
}

// assignsKnownValues reports whether the statement is a SET that gives user variables only literals and copies of known
// system variables. A replay compares the values of system variables.
func (c *Command) assignsKnownValues() bool {
	st := &c.Analysis.Statements[0]
	isUnknown := func(a statement.Assignment) bool { return a.Kind == sqltext.End && c.session.copyOf(a.Variable) == "" }
	return st.Kind == statement.Set && st.Effects&statement.SetsInsertID == 0 && !slices.ContainsFunc(st.Assigned, isUnknown)
}

// showsFoundRows reports whether the result of a successful statement determines FOUND_ROWS(). That value includes the
// rows that an offset has skipped, whose number an empty result does not show.
func showsFoundRows(s sqltext.Tokens, hasRows bool) bool {
	has := func(word string) bool {
		return slices.ContainsFunc(s, func(t sqltext.Token) bool { return t.Is(word) })
	}
	isQuery := s.Is(0, "select", "(", "table", "values") || (s.Is(0, "with") && hasRows)
	return isQuery && !has("sql_calc_found_rows") && (hasRows || !has("limit"))
}

// recreatesFoundRows reports whether a successful replay certainly leaves the same FOUND_ROWS() as the first attempt.
// A statement other than a query can set it from rows that no response has shown.
func (r *Replay) recreatesFoundRows() bool {
	last := &r.steps[len(r.steps)-1]
	return last.showsFoundRows && !last.independent && !last.lockFollows
}

// leavesSessionUnchanged reports whether the statement changes at most the variables that it names. It also
// returns the effects of its programs.
func (c *Command) leavesSessionUnchanged(tokens sqltext.Tokens, programs Programs) (indirect statement.Effects, ok bool) {
	lexer := sqltext.NewLexer(c.Text, c.Mode)
	verb := lexer.Next()
	if verb.Is("call") { // the procedure is not a function
		_, _, arguments := tokens.QualifiedName(1)
		lexer.Take(arguments)
		verb = tokens.At(arguments)
	}
	text := statement.RepetitionOf(verb, lexer, c.Schema)
	indirect, complete := programs.Effects(slices.Concat(c.Analysis.Names, text.Names))
	if !complete || verb.Is("load") || text.Exports || c.autoIsNull() || indirect&(unsafeEffects|lastValues|statement.ReadsInsertID) != 0 {
		return 0, false
	}
	for _, call := range text.OtherCalls {
		if effects, _ := programs.Effects([]statement.Name{call}); effects&statement.NeedsMaster == 0 { // it is not a stored function
			return 0, false
		}
	}
	return indirect, true
}

// planAccess combines the statement with the programs that it may use.
func (c *Command) planAccess(p *plannedStep, outline *syntax.Statement, programs Programs) {
	bindings := c.bindings()
	own := statement.AccessOf(outline, bindings)
	for t := range outline.AllTables(syntax.Changes) {
		p.changed = statement.Table{Schema: cmp.Or(t.Schema, c.Schema), Name: t.Name.Name}
		break
	}
	cascades, _ := c.session.Variable("enable_cascade_triggers") // the text does not name the tables of those triggers
	own.Uncertain = own.Uncertain || statement.IsSystemSchema(c.Schema) || cascades == "ON"
	inputs, _ := c.inputs(programs)
	inputs[0].Access = own
	used := usedInputs(inputs, own.Calls)
	p.snapshot.Add(new(statement.SnapshotReadsOf(outline, bindings)), c.Schema)
	addSnapshotReads(&p.snapshot, used)
	for _, in := range used {
		if in.AnyVariable || len(in.Variables) > 0 || slices.ContainsFunc(in.Arguments, func(a statement.Argument) bool { return !isOutput(a, inputs) }) {
			p.readsVariables = p.readsVariables || !in.Stored
			p.routineReadsVariables = p.routineReadsVariables || in.Routine
		}
		if in.Procedure != "" {
			p.procedures = append(p.procedures, statement.Rows{Object: statement.ObjectOf(in.Schema, in.Procedure)})
		}
		p.access.Add(&in.Access, in.Schema)
		p.writesIndirectly = p.writesIndirectly || (in.Stored && in.Access.Writes)
		for _, target := range in.Access.Targets {
			target.Schema = cmp.Or(target.Schema, in.Schema, c.Schema)
			p.access.Targets = append(p.access.Targets, target)
		}
		if in.AnyVariable {
			p.variables = append(p.variables, anyVariable)
		}
	}
	p.variables = append(p.variables, variablesOf(inputs)...)
}

// bindings returns what the constants of the command's text depend on.
func (c *Command) bindings() statement.Bindings {
	isPlain := func(s *settings) bool {
		plain := []string{"utf8mb4", "utf8mb3", "utf8", "latin1", "ascii", "binary"}
		return s != nil && slices.Contains(plain, s.client) && slices.Contains(plain, s.connection)
	}
	plain := isPlain(c.settings) && isPlain(c.session.settings) && (c.prepared == nil || isPlain(c.prepared.settings))
	alone := len(c.Analysis.Statements) == 1 // otherwise an earlier statement can change the character sets
	return statement.Bindings{Parameters: c.Parameters(), PlainStrings: plain && alone}
}

// usedInputs omits the procedures unless the text or another program has a CALL. A table or a column then has their name.
func usedInputs(inputs []*statement.Inputs, textCalls bool) []*statement.Inputs {
	if textCalls || slices.ContainsFunc(inputs, func(in *statement.Inputs) bool { return in.Access.Calls && in.Procedure == "" }) {
		return inputs
	}
	return slices.DeleteFunc(slices.Clone(inputs), func(in *statement.Inputs) bool { return in.Procedure != "" })
}

// anyVariable represents the user variables whose names are not known.
const anyVariable = ""

// keepsValueWithoutLock reports whether the session has a value from a table, although a rollback to a savepoint or
// an error may have released that table's locks since.
func (r *Replay) keepsValueWithoutLock() bool {
	kept := false
	for i := range r.steps {
		p := &r.steps[i]
		keeps := p.storesInSession() && (p.access.Locks || len(p.access.Named) > 0)
		kept = kept || keeps
		if (kept && p.rollsBack) || (keeps && p.failed) {
			return true
		}
	}
	return false
}
