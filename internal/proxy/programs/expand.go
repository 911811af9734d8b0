package programs

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A guard must judge a statement wherever it runs. Expand therefore replaces a command with
// everything that it may run. For CALL p('t'), where p prepares CONCAT('DELETE FROM ', name), that
// is the CALL, the statements of p, DELETE FROM t, and the statements of the triggers of t. The
// guards see only these statements.

const (
	// maxSteps limits an expansion. Beyond it, a program that has already been expanded is omitted.
	maxSteps = 10_000
	// maxTokens limits the tokens that are read of one statement of a client. maxRowTokens applies
	// to INSERT and REPLACE, which can be many and long.
	maxTokens    = 1 << 18
	maxRowTokens = 1 << 10
)

// Step is a part of what a command may run.
type Step struct {
	Kind rewrite.StepKind
	// Statement is set for a simple step. Its Parts are the functions and triggers that can run
	// during it.
	Statement *Statement
	Parts     []Step
	Label     string
	// Program is set for the sequence that is a program's whole body. The body of an event follows the
	// statement that defines it, although it runs later, in a session of its own.
	Program *Body
}

// Statement is a statement or a condition.
type Statement struct {
	sqltext.Tokens
	rowsafety.Summary
	// Text includes optimizer hints. In dynamic SQL, rowsafety.UnknownPart stands for what cannot
	// be known in advance.
	Text   string
	Mode   sqltext.Mode
	Schema string // the default schema, or "" if it is not known
	// Program is nil for a statement of the client.
	Program *Body
	// Prepared is set if EXECUTE runs the statement.
	Prepared    bool
	Assignments []Assignment

	uses []statement.Name
}

// Qualified returns a name in the statement with its schema, if that is known.
func (s *Statement) Qualified(name table.Name) table.Name {
	return table.Name{Schema: cmp.Or(name.Schema, s.Schema), Name: name.Name}
}

// Indirect reports whether the statement is not part of the client's own text.
func (s *Statement) Indirect() bool { return s.Program != nil || s.Prepared }

// IsUnknown reports whether a name or keyword of dynamic SQL cannot be known in advance.
func IsUnknown(word string) bool { return strings.Contains(word, rowsafety.UnknownPart) }

// Statements returns all statements of the steps, in the order of their texts.
func Statements(steps []Step) iter.Seq[*Statement] {
	return func(yield func(*Statement) bool) { eachStatement(steps, yield) }
}

func eachStatement(steps []Step, yield func(*Statement) bool) bool {
	for _, s := range steps {
		if (s.Statement != nil && !yield(s.Statement)) || !eachStatement(s.Parts, yield) {
			return false
		}
	}
	return true
}

// Session is what Expand needs to know about the client's session.
type Session struct {
	Schema string // "" if it is not known
	// Prepared returns the text of a statement that PREPARE has created earlier, or "" if that is
	// not known.
	Prepared func(name string) string
	// Variable returns the text in a user variable before the command, or "" if that is not known.
	// It may be nil.
	Variable func(name string) string
}

// Expand returns what a script may run. It does not evaluate conditions, and follows a recursion
// only once.
func (x *Index) Expand(script *sqltext.Script, session Session) []Step {
	e := expander{index: x, session: session, running: map[*Body]bool{}, texts: texts{}}
	return e.script(script, &scope{schema: session.Schema}, false)
}

type expander struct {
	index   *Index
	session Session
	running map[*Body]bool // has an entry for each program that has been expanded
	texts   texts
	steps   int
	inEvent bool
}

// scope is the client's text, or one invocation of a program.
type scope struct {
	program *Body
	schema  string
	locals  []string
}

func (e *expander) script(script *sqltext.Script, in *scope, prepared bool) (steps []Step) {
	for i := range script.Statements {
		s := &script.Statements[i]
		own := e.read(script.Text, s)
		own.Prepared = prepared
		steps = append(steps, e.statement(*own, in)...)
	}
	return steps
}

// read describes a statement of a script. Of a long list of rows, it keeps only the calls of stored
// functions.
func (e *expander) read(text string, s *sqltext.Statement) *Statement {
	var kept sqltext.Tokens
	var calls []table.Name
	var previous sqltext.Token
	limit := maxTokens
	if s.Verb.Is("insert", "replace") {
		limit = maxRowTokens
	}
	updates := false
	for t := range s.All() {
		switch name := (table.Name{Name: previous.Value()}); {
		case len(kept) < limit:
			kept = append(kept, t)
		case t.Is("(") && previous.IsName() && !slices.Contains(calls, name) && e.index.HasFunction(name):
			calls = append(calls, name)
		case t.Is("update") && previous.Is("key"):
			updates = true
		}
		previous = t
	}
	own := newStatement(text, kept, s.Mode())
	own.Calls = append(own.Calls, calls...)
	if updates && len(own.Changes) > 0 {
		own.Changes = append(own.Changes, rowsafety.Change{Table: own.Changes[0].Table, Event: "update"})
	}
	return own
}

func (e *expander) sequence(steps []Step, in *scope) (expanded []Step) {
	for _, s := range steps {
		switch s.Kind {
		case rewrite.Simple:
			expanded = append(expanded, e.statement(*s.Statement, in)...)
			continue
		case rewrite.Sequence:
			s.Parts = e.sequence(s.Parts, in)
		case rewrite.Choice:
			branches := s.Parts
			s = e.choice(len(branches), func(i int) []Step { return e.sequence(branches[i].Parts, in) })
		default:
			before := maps.Clone(e.texts)
			s.Parts = e.sequence(s.Parts, in)
			e.texts.merge(before)
		}
		expanded = append(expanded, s)
	}
	return expanded
}

// choice expands alternatives, each of which begins with the same values of variables.
func (e *expander) choice(n int, alternative func(int) []Step) Step {
	choice := Step{Kind: rewrite.Choice}
	before, after := e.texts, texts{}
	for i := range n {
		e.texts = maps.Clone(before)
		choice.Parts = append(choice.Parts, Step{Kind: rewrite.Sequence, Parts: alternative(i)})
		after.merge(e.texts)
	}
	e.texts = after
	return choice
}

func (e *expander) statement(s Statement, in *scope) []Step {
	e.steps++
	s.Schema, s.Program = in.schema, in.program
	s.Assignments = in.assignments(s.Tokens)
	steps := []Step{{Statement: &s, Parts: e.during(&s, in.schema, nil, map[*Body]bool{})}}
	e.assign(s.Assignments, in)
	switch {
	case s.Is(0, "use"):
		in.schema = s.At(1).Value()
	case s.Is(0, "prepare") && s.Is(2, "from"):
		e.texts[variable{name: preparedPrefix + s.At(1).Lower()}] = e.source(s.From(3), in)
	case s.Is(0, "execute") && !s.Prepared:
		steps = append(steps, e.execute(&s, in))
	case s.Is(0, "call"):
		steps = append(steps, e.call(&s, in)...)
	case s.DefinesProgram() && s.Is(s.Object(), "event") && !e.inEvent: // an event cannot define the body of one
		e.inEvent = true
		steps = append(steps, e.program(newBody(s.Text, s.Mode, "", ""), in.schema, nil)...)
		e.inEvent = false
	}
	return steps
}

func (e *expander) execute(s *Statement, in *scope) Step {
	name := s.At(1).Lower()
	own := &scope{program: in.program, schema: in.schema}
	candidates, here := e.texts[variable{name: preparedPrefix + name}]
	if !here { // the statement keeps the default schema of its preparation
		candidates = []string{cmp.Or(e.session.Prepared(name), rowsafety.UnknownPart)}
		own.schema = ""
	}
	return e.choice(len(candidates), func(i int) []Step { return e.script(rewrite.ScriptOf(candidates[i], s.Mode), own, true) })
}

func (e *expander) call(s *Statement, in *scope) []Step {
	schema, name, next := s.QualifiedName(1)
	called := s.Qualified(table.Name{Schema: schema, Name: name})
	found := e.index.find(ddl.Procedure, called)
	if len(found) == 0 {
		return nil
	}
	var arguments [][]string
	if s.Is(next, "(") {
		for _, argument := range inParentheses(s.Tokens, next) {
			arguments = append(arguments, e.value(argument, in, 0))
		}
	}
	return []Step{e.choice(len(found), func(i int) []Step { return e.program(found[i], called.Schema, arguments) })}
}

// program expands one invocation. The schema applies if the program's own is not known.
func (e *expander) program(b *Body, schema string, arguments [][]string) []Step {
	if running, seen := e.running[b]; running || (seen && e.steps > maxSteps) {
		return nil
	}
	e.running[b] = true
	c := b.code()
	in := &scope{program: b, schema: cmp.Or(b.Name.Schema, schema), locals: slices.Clip(c.parameters)}
	for i := range min(len(arguments), len(c.parameters)) {
		e.texts[variable{in, c.parameters[i]}] = arguments[i]
	}
	parts := e.sequence(c.steps, in)
	maps.DeleteFunc(e.texts, func(v variable, _ []string) bool { return v.scope == in })
	e.running[b] = false
	return []Step{{Kind: rewrite.Sequence, Program: b, Parts: parts}}
}

// during expands the functions and triggers that a statement may run. If the statement is the query
// of a view, events lists the changes that are made through the view.
func (e *expander) during(s *Statement, schema string, events []string, seen map[*Body]bool) (steps []Step) {
	for _, name := range s.Calls {
		name.Schema = cmp.Or(name.Schema, schema)
		for _, b := range e.index.find(ddl.Function, name) {
			steps = append(steps, e.program(b, name.Schema, nil)...)
		}
	}
	for _, key := range s.uses {
		for _, b := range e.index.bodies[key] {
			if seen[b] || (b.Kind != ddl.Trigger && b.Kind != ddl.View) {
				continue
			}
			own, changes := cmp.Or(b.Name.Schema, schema), events
			for _, c := range s.Changes {
				if maySpell(c.Table.Name, b.invokedBy) && (b.Name.Schema == "" || maySpell(cmp.Or(c.Table.Schema, schema, own), own)) {
					changes = append(slices.Clip(changes), c.Event)
				}
			}
			visible := schema == "" || maySpell(own, schema) || slices.Contains(s.uses, KeyOf(own))
			switch {
			case visible && b.Kind == ddl.View:
				seen[b] = true
				steps = append(steps, e.during(b.code().steps[0].Statement, own, changes, seen)...)
			case visible && slices.Contains(changes, b.event):
				seen[b] = true
				steps = append(steps, e.program(b, own, nil)...)
			}
		}
	}
	return steps
}
