package determinism

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// This file follows programs.Variables through everything that a command may run, and enforces two
// rules:
//
//   - The log has one time zone for each transaction: the session's zone at the commit. All writes
//     to tables whose expressions depend on the zone must therefore happen in that zone.
//   - A table that depends on a pinned variable is opened only with the variable's global value.
//
// For example, a procedure may save the zone, set it, write to such a table and restore the zone,
// if the write commits by itself. Within a transaction it may do the same only with other tables.
//
// Conditions are not evaluated, so each statement is reached with a set of possible states.

// zone is the index of the time zone in programs.Variables. The pinned variables follow it.
const zone = 0

// The values of variables are literals in lowercase, or symbols for what is not known.
const (
	symbolPrefix = "\x00"
	initialValue = symbolPrefix + "initial" // the session's value, before it has been read
	globalValue  = "default"
)

const (
	// maxStates limits a set of states. Beyond it, states are dropped and the tables are in doubt.
	maxStates = 256
	// maxVisits limits the visits of statements, which double with each level of loops. Beyond it,
	// a loop is followed once.
	maxVisits = 100_000
)

// anyTable stands for a table that the first pass does not know, or that dynamic SQL computes.
var anyTable = table.Name{Name: "?"}

// sessionState is a possible state of a session.
type sessionState struct {
	values [len(programs.Variables)]string
	open   bool // START TRANSACTION is in effect
	manual bool // autocommit is off
	// written is a table that depends on the zone, and to which the transaction has written in the
	// zone writtenIn.
	written   table.Name
	writtenIn string
}

type states map[sessionState]bool

// frame is a compound statement that is being followed.
type frame struct {
	step     *programs.Step
	left     states // at LEAVE or RETURN
	repeated states // at ITERATE
	seen     states // after any statement that a handler covers; nil without a handler
	handlers []*programs.Step
}

type flow struct {
	*examination
	dependents *dependents // read on first use
	frames     []*frame
	saved      map[savedKey]string // the values that local and user variables have copied
	symbols    int
	visits     int
	nested     int // the number of statements within which a function or trigger runs
	alone      bool
	err        error
}

type savedKey struct {
	program *programs.Body // nil for a user variable
	name    string
}

// variableOf returns the index of the target of an assignment in programs.Variables, or -1.
func variableOf(target string) int {
	if name, system := strings.CutPrefix(target, "@@"); system {
		return slices.Index(programs.Variables[:], name)
	}
	return -1
}

// followVariables enforces the rules at the top of this file.
func (x *examination) followVariables(steps []programs.Step) error {
	concerned, count := x.c == nil, 0
	for s := range programs.Statements(steps) {
		sets := slices.ContainsFunc(s.Assignments, func(a programs.Assignment) bool { return variableOf(a.Target) >= 0 })
		concerned = concerned || sets || programs.HasHint(s.Text) || (s.Prepared && s.Program != nil && x.c != nil && x.c.Session.Watched)
		if !s.Is(0, "execute") {
			count++
		}
	}
	if !concerned {
		return nil
	}
	f := flow{examination: x, saved: map[savedKey]string{}, alone: count == 1}
	first, err := f.firstState()
	if err != nil {
		return err
	}
	for s := range f.sequence(steps, states{first: true}) {
		f.checkZone(nil, s)
	}
	return f.err
}

func (f *flow) firstState() (s sessionState, err error) {
	if !f.informed {
		f.global = f.m.globalsAt(time.Time{})
	} else if f.global == nil {
		if f.global, err = f.m.o.Server.GlobalVariables(f.ctx, programs.Variables[:]...); err != nil {
			return s, err
		}
	}
	if f.informed && f.c != nil {
		if err := f.readSession(); err != nil {
			return s, err
		}
	}
	for i, name := range programs.Variables {
		switch value, read := f.session[name]; {
		case read:
			s.values[i] = f.normalize(i, value)
		case i == zone, f.c != nil && !f.informed && f.c.Session.Watched:
			s.values[i] = initialValue
		default:
			s.values[i] = globalValue
		}
	}
	if f.c == nil {
		return s, nil
	}
	s.open, s.manual = f.c.InTransaction, !f.c.Autocommit
	if s.open && !f.informed {
		s.written, s.writtenIn = anyTable, s.values[zone]
	}
	for _, name := range f.written {
		if zoned := f.zonedBase(name); zoned != (table.Name{}) {
			s.written, s.writtenIn = zoned, s.values[zone]
		}
	}
	return s, f.err
}

func (f *flow) readSession() (err error) {
	server := f.m.o.Server
	f.session, err = server.SessionVariables(f.ctx, f.c.Connection, programs.Variables[:]...)
	if err == nil && f.c.InTransaction {
		f.written, err = server.Written(f.ctx, f.c.Connection)
	}
	return err
}

func (f *flow) normalize(variable int, value string) string {
	if variable != zone && strings.EqualFold(value, f.global[programs.Variables[variable]]) {
		return globalValue
	}
	return strings.ToLower(value)
}

func (f *flow) fail(err error) { f.err = cmp.Or(f.err, err) }

func (f *flow) sequence(steps []programs.Step, in states) states {
	for i := 0; i < len(steps) && f.err == nil; i++ {
		in = f.step(&steps[i], in)
	}
	return in
}

func (f *flow) step(step *programs.Step, in states) (out states) {
	switch {
	case step.Kind == rewrite.Simple:
		out = f.statement(step, in)
		for _, enclosing := range f.frames {
			if enclosing.seen != nil {
				f.add(enclosing.seen, out)
			}
		}
	case step.Kind == rewrite.Choice:
		out = states{}
		for i := range step.Parts {
			f.add(out, f.step(&step.Parts[i], in))
		}
	case step.Kind == rewrite.Handler && len(f.frames) > 0:
		enclosing := f.frames[len(f.frames)-1]
		enclosing.handlers, enclosing.seen = append(enclosing.handlers, step), maps.Clone(in)
		return in
	case step.Program != nil && step.Program.Kind == ddl.Event:
		f.event(step, in)
		return in
	default:
		out = f.compound(step, in)
	}
	return out
}

// event follows the body of an event, which gets the zone of the session that defines it.
func (f *flow) event(step *programs.Step, in states) {
	first := states{}
	for s := range in {
		var own sessionState
		for i := range own.values {
			own.values[i] = globalValue
		}
		own.values[zone] = s.values[zone]
		first[own] = true
	}
	f.compound(step, first)
}

// compound follows a sequence or a loop. The statements of a handler are checked, but do not affect
// later statements, because they run only after an error.
func (f *flow) compound(step *programs.Step, in states) states {
	own := &frame{step: step, left: states{}, repeated: states{}}
	f.frames = append(f.frames, own)
	out := f.sequence(step.Parts, in)
	if step.Kind == rewrite.Loop {
		f.add(own.repeated, out)
		out = maps.Clone(own.repeated)
		if f.visits < maxVisits {
			f.add(out, f.sequence(step.Parts, out))
		}
		f.add(out, in)
	}
	seen := own.seen
	own.seen = nil
	for _, handler := range own.handlers {
		f.sequence(handler.Parts, seen)
	}
	f.frames = f.frames[:len(f.frames)-1]
	f.add(own.left, out)
	return own.left
}

func (f *flow) add(to, from states) {
	for s := range from {
		if len(to) < maxStates {
			to[s] = true
		} else if !to[s] {
			f.doubts.all = true
		}
	}
}

// jump follows LEAVE, ITERATE or RETURN.
func (f *flow) jump(s *programs.Statement, in states) {
	for _, target := range slices.Backward(f.frames) {
		labeled := !s.Is(0, "return") && target.step.Label == s.At(1).Lower()
		switch {
		case labeled && s.Is(0, "iterate"):
			f.add(target.repeated, in)
		case labeled || target.step.Program != nil:
			f.add(target.left, in)
		default:
			continue
		}
		return
	}
}

var variableHint = regexp.MustCompile(`set_var\s*\(\s*(\w+)\s*=\s*['"]?([^'")\s]*)`)

// statement follows a simple step. Its functions and triggers can run before, between and after its
// rows.
//
// The server restores the variables of a SET_VAR hint before it commits. If the statement is a
// whole transaction, MySQL normally logs the hint's zone itself, so the node keeps that zone and
// has the table compared.
func (f *flow) statement(step *programs.Step, in states) states {
	s := step.Statement
	f.visits++
	hints := map[int]string{}
	if programs.HasHint(s.Text) && !s.DefinesProgram() {
		for _, hint := range variableHint.FindAllStringSubmatch(strings.ToLower(s.Text), -1) {
			if i := variableOf("@@" + hint[1]); i >= 0 {
				hints[i] = f.normalize(i, hint[2])
			}
		}
	}
	values := f.assignedValues(s, in)
	out := states{}
	for before := range in {
		hinted := before
		for i, value := range hints {
			hinted.values[i] = value
		}
		for after := range f.rows(step, hinted) {
			if f.alone && hints[zone] != "" && !after.open && !after.manual && after.written != (table.Name{}) {
				f.trustsHint = true
				f.doubt(after.written)
				after = f.commit(s, after)
			}
			for i := range hints {
				after.values[i] = before.values[i]
			}
			out[f.finish(s, after, values)] = true
		}
	}
	if s.Is(0, "leave", "iterate", "return") {
		f.jump(s, out)
		return nil
	}
	return out
}

// rows follows the tables that a statement uses, and its functions and triggers.
func (f *flow) rows(step *programs.Step, s sessionState) states {
	current := states{f.useTables(step.Statement, s): true}
	if len(step.Parts) == 0 {
		return current
	}
	f.nested++
	defer func() { f.nested-- }()
	for pass := 0; pass == 0 || (pass == 1 && f.visits < maxVisits); pass++ {
		for i := range step.Parts {
			f.add(current, f.step(&step.Parts[i], current))
		}
		for _, s := range slices.Collect(maps.Keys(current)) {
			current[f.useTables(step.Statement, s)] = true
		}
	}
	return current
}

// assignedValues evaluates a statement's assignments, and records those that copy a variable. A
// value that is not known gets a new symbol.
func (f *flow) assignedValues(s *programs.Statement, in states) map[int]string {
	values := map[int]string{}
	for _, a := range s.Assignments {
		value, known := f.evaluate(s, a, in)
		i := variableOf(a.Target)
		switch {
		case i >= 0 && known && value == globalValue && i == zone:
			values[i] = cmp.Or(strings.ToLower(f.global[timeZone]), globalValue)
		case i >= 0 && known:
			values[i] = f.normalize(i, value)
		case i >= 0:
			f.symbols++
			values[i] = symbolPrefix + strconv.Itoa(f.symbols)
		case known:
			f.saved[keyOfSaved(s, a.Target)] = value
		default:
			delete(f.saved, keyOfSaved(s, a.Target))
		}
	}
	return values
}

func keyOfSaved(s *programs.Statement, name string) savedKey {
	if strings.HasPrefix(name, "@") {
		return savedKey{name: name}
	}
	return savedKey{s.Program, name}
}

// evaluate returns the assigned value if it is a literal, a variable that has the same value in all
// states, or a copy of one.
func (f *flow) evaluate(s *programs.Statement, a programs.Assignment, in states) (value string, known bool) {
	t := a.Value
	last := t.At(len(t) - 1)
	switch i := variableOf("@@" + last.Lower()); {
	case len(t) == 1 && (last.Is("default") || last.Kind == sqltext.Number || last.Kind == sqltext.String):
		// The branches of a condition can assign different literals to a variable, so only a system
		// variable keeps one.
		return last.Lower(), variableOf(a.Target) >= 0 && !programs.IsUnknown(last.Text)
	case len(t) == 1:
		value, known = f.saved[keyOfSaved(s, last.Lower())]
	case len(t) == 2 && t.Is(0, "@"):
		value, known = f.saved[keyOfSaved(s, "@"+last.Lower())]
	case i < 0 || !t.Is(0, "@@") || len(t) > 4:
	case t.Is(1, "global"):
		return globalValue, true
	default:
		for state := range in {
			if known && value != state.values[i] {
				return "", false
			}
			value, known = state.values[i], true
		}
	}
	return value, known
}

// finish applies a statement's assignments and its effect on the transaction.
func (f *flow) finish(s *programs.Statement, state sessionState, values map[int]string) sessionState {
	for i, value := range values {
		state.values[i] = value
	}
	if values[zone] != "" {
		f.noteZone(s, state)
	}
	for _, a := range s.Assignments {
		if a.Target == "@@autocommit" {
			on := len(a.Value) == 1 && slices.Contains([]string{"1", "on", "true"}, a.Value[0].Lower())
			state.open = state.open && !(on && state.manual)
			state.manual = !on
		}
	}
	chains := s.Find(0, "chain") > 0 && !s.Is(s.Find(0, "chain")-1, "no")
	switch {
	case f.nested > 0:
	case s.Is(0, "rollback") && s.Find(0, "to") < 0:
		state.written, state.writtenIn = table.Name{}, ""
		state.open = chains
	case s.Is(0, "begin"), s.Match(0, "start", "transaction"), s.Is(0, "xa") && s.Is(1, "start", "begin"):
		state = f.commit(s, state)
		state.open = true
	case s.Is(0, "commit"), s.Is(0, "xa") && s.Is(1, "prepare", "commit"), commitsImplicitly(s.Tokens):
		state = f.commit(s, state)
		state.open = s.Is(0, "commit") && chains
	case !state.open && !state.manual:
		state = f.commit(s, state)
	}
	return state
}

func commitsImplicitly(t sqltext.Tokens) bool {
	return t.Is(0, "create", "alter", "drop", "rename", "truncate", "grant", "revoke") && !t.Is(1, "temporary", "prepare")
}

// noteZone is called after an assignment to the zone.
func (f *flow) noteZone(s *programs.Statement, state sessionState) {
	// MySQL may log the zone of the transaction's first statement, which the node must then replace.
	f.changeZone = f.changeZone || !f.alone || s.Indirect() || state.open
	switch {
	case state.written == table.Name{}, state.writtenIn == state.values[zone], f.c == nil:
	case !f.informed && state.writtenIn == initialValue:
		f.fail(errNeedsSession)
	case state.writtenIn == strings.ToLower(f.session[timeZone]): // an error can prevent the restoration of the zone
		f.doubts.zone, f.doubts.zoned = state.writtenIn, state.written
	}
}

func (f *flow) commit(s *programs.Statement, state sessionState) sessionState {
	f.checkZone(s, state)
	state.written, state.writtenIn = table.Name{}, ""
	return state
}

// checkZone reports a hazard if the transaction has written in another zone than the current one.
func (f *flow) checkZone(s *programs.Statement, state sessionState) {
	switch {
	case state.written == table.Name{}, state.writtenIn == state.values[zone]:
	case state.written == anyTable:
		f.doubt(anyTable)
	default:
		f.fail(f.hazard(s, state.written,
			fmt.Sprintf("time_zone cannot change in a transaction that has written to %v, whose expressions depend on it; commit first", state.written)))
	}
}

func (f *flow) doubt(name table.Name) {
	switch {
	case name != anyTable:
		f.doubts.add(name)
	case f.informed || f.c == nil:
		f.doubts.all = true
	default:
		f.fail(errNeedsSession)
	}
}

// useTables checks the tables that a statement opens, and records those that it writes.
func (f *flow) useTables(s *programs.Statement, state sessionState) sessionState {
	for i := range pinned {
		if state.values[1+i] != globalValue {
			f.checkPinned(s, i)
		}
	}
	if f.c != nil && !f.c.Executes {
		return state
	}
	var targets []table.Name
	for _, change := range s.Changes {
		targets = append(targets, s.Qualified(change.Table))
	}
	if programs.IsUnknown(s.At(0).Text) {
		targets = append(targets, anyTable)
	}
	for _, name := range targets {
		if zoned := f.zonedBase(name); zoned != (table.Name{}) {
			f.checkZone(s, state)
			if f.c == nil {
				f.noteWrite(zoned, state.values[zone])
			}
			if zoned != anyTable || state.written == (table.Name{}) {
				state.written, state.writtenIn = zoned, state.values[zone]
			}
		}
	}
	return state
}

// zonedBase returns a table that depends on the zone and that a write to the name changes. It
// returns anyTable if that is not known, and the zero value if there is none.
func (f *flow) zonedBase(name table.Name) table.Name {
	name.Schema = cmp.Or(name.Schema, f.schema)
	if name.Schema == "" || name.Name == anyTable.Name || programs.IsUnknown(name.Schema+name.Name) {
		return anyTable
	}
	bases, err := f.m.basesOf(f.ctx, name)
	f.fail(err)
	for _, base := range bases {
		if base.zoned {
			return base.name
		}
	}
	return table.Name{}
}

// checkPinned checks a statement that may run with a non-global value of a pinned variable.
func (f *flow) checkPinned(s *programs.Statement, variable int) {
	if s.DefinesProgram() || s.Is(0, "leave", "iterate") {
		return
	}
	if f.dependents == nil {
		all, err := f.m.allDependents(f.ctx)
		if err != nil {
			f.fail(err)
			return
		}
		f.dependents = all
	}
	p := pinned[variable]
	dependent := dependentOf(s, f.dependents[variable])
	if s.Is(0, "create", "alter") && !s.Is(1, "temporary") && slices.ContainsFunc(storedExpressions(s.Tokens), p.Affects) {
		dependent = definedTable
	}
	if dependent != "" {
		schema, name, _ := strings.Cut(dependent, ".")
		f.fail(f.hazard(s, table.Name{Schema: schema, Name: name}, pinnedReason(p.Name, f.global[p.Name], dependent)))
	}
}

// dependentOf is like dependentIn, for one statement. It ignores the procedure of a CALL, whose
// statements follow.
func dependentOf(s *programs.Statement, names map[string]string) string {
	if len(names) == 0 {
		return ""
	}
	t := s.Tokens
	if t.Is(0, "call") {
		_, _, next := t.QualifiedName(1)
		t = t.From(next)
	}
	computed := func(n syntax.Name) bool { return programs.IsUnknown(n.Schema + n.Name) }
	if programs.IsUnknown(s.Text) && slices.ContainsFunc(syntax.Parse(s.Tokens).MayName(), computed) {
		return slices.Min(slices.Collect(maps.Values(names)))
	}
	if s.Schema == "" {
		names = inAnySchema(names)
	}
	return dependentInTokens(slices.Values(t), s.Schema, names)
}
