package programs

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Traits is a set of reasons why a guard may have to see the statements of a program.
type Traits uint8

// The traits of programs.
const (
	// Defines marks DDL, except for temporary tables, and account and XA statements.
	Defines Traits = 1 << iota
	// Executes marks dynamic SQL.
	Executes
	// SetsVariables marks an assignment to one of Variables.
	SetsVariables
	// SearchesRows marks UPDATE and DELETE.
	SearchesRows
	// InsertsRows marks INSERT and REPLACE.
	InsertsRows
)

// TimeZone is the first of Variables.
const TimeZone = "time_zone"

// Variables lists the session variables on which the expressions of a table can depend: the time
// zone, and then table.PinnedVariables. It must not be changed.
var Variables = func() (names [1 + len(table.PinnedVariables)]string) {
	names[0] = TimeZone
	for i, v := range table.PinnedVariables {
		names[1+i] = v.Name
	}
	return names
}()

// Body is the code of a routine, trigger, event or view. It is immutable.
type Body struct {
	Kind ddl.Kind
	// Name has no schema if the definition is known only from the log, and does not name one.
	Name table.Name
	// SQLMode is the sql_mode in which the program runs. For a definition that is known only from the
	// log, it is ANSI if it may be.
	SQLMode string

	invokedBy string // the name that invokes the code; for a trigger, that of its table
	event     string // of a trigger
	traits    Traits
	uses      []statement.Name // see KeyOf
	// code is read on first use, because the tokens are many times larger than the text.
	code func() code
}

// code is a body's parameters and statements.
type code struct {
	parameters []string // in lowercase
	steps      []Step
}

func (b *Body) String() string { return string(b.Kind) + " " + b.Name.Name }

// KeyOf returns a hash that is equal for all spellings of the name of a program or table.
func KeyOf(name string) statement.Name {
	if !charset.IsASCII(name) {
		name = sqltext.FoldRoutineName(name)
	}
	return statement.NameOf(name)
}

// keys returns the keys of the names that invoke a body. A name with accents has two, because KeyOf
// can remove them only from a name in UTF-8.
func (b *Body) keys() []statement.Name {
	return slices.Compact([]statement.Name{KeyOf(b.invokedBy), statement.NameOf(b.invokedBy)})
}

// bodiesOf returns the code that a DDL statement defines. A renamed table counts as a view of its
// former name, so that it keeps its triggers.
func bodiesOf(text string, mode sqltext.Mode, schema, sqlMode string) (bodies []*Body) {
	d := ddl.ParseText(text, mode)
	for _, r := range d.Renames {
		view := "CREATE VIEW " + sqltext.Name(r.New.Name) + " AS TABLE " + sqltext.Name(r.Old.Name)
		bodies = append(bodies, bodiesOf(view, sqltext.Mode{}, "", "")...)
	}
	if d.Is(ddl.Create, ddl.Procedure, ddl.Function, ddl.Trigger, ddl.View) || d.Is(ddl.Alter, ddl.View) {
		bodies = append(bodies, newBody(text, mode, schema, sqlMode))
	}
	return bodies
}

func newBody(text string, mode sqltext.Mode, schema, sqlMode string) *Body {
	t := sqltext.Tokenize(text, mode)
	d := ddl.Parse(t)
	b := &Body{Kind: d.Kind, Name: table.Name{Schema: cmp.Or(schema, d.Object().Schema), Name: d.Object().Name}, SQLMode: sqlMode}
	b.invokedBy = b.Name.Name
	if sqlMode == "" && schema == "" && mode.ANSIQuotes {
		b.SQLMode = "ANSI"
	}
	if d.Kind == ddl.Trigger {
		b.invokedBy, b.event = d.On.Name, t.At(d.Next+1).Lower()
	}
	b.uses = keysOf(t.From(d.Next))
	if d.Kind != ddl.View {
		b.traits = traitsOf(rewrite.Body(t))
	}
	if HasHint(text) {
		b.traits |= SetsVariables
	}
	b.code = sync.OnceValue(func() code { return readCode(text, mode) })
	return b
}

// HasHint reports whether a text may have an optimizer hint that sets one of Variables.
func HasHint(text string) bool {
	if !strings.Contains(text, "/*+") {
		return false
	}
	lower := strings.ToLower(text)
	return slices.ContainsFunc(Variables[:], func(name string) bool { return strings.Contains(lower, name) })
}

func keysOf(t sqltext.Tokens) (keys []statement.Name) {
	for _, k := range t {
		if k.IsName() {
			keys = append(keys, KeyOf(k.Value()))
		}
	}
	slices.Sort(keys)
	return slices.Clone(slices.Compact(keys))
}

// traitsOf searches a body for keywords. It errs toward more traits.
func traitsOf(t sqltext.Tokens) (traits Traits) {
	for i, k := range t {
		switch {
		case t.Is(i+1, "=", ":=") && t.Is(i-1, "set", ",", "@@", ".", "session", "local") && slices.Contains(Variables[:], k.Lower()):
			traits |= SetsVariables
		case t.Is(i-1, ".", "@"):
		case k.Is("create", "alter", "rename", "grant", "revoke", "xa") && !t.Is(i+1, "temporary"):
			traits |= Defines
		case k.Is("execute"):
			traits |= Executes
		case k.Is("update", "delete") && !t.Is(i-1, "for", "key"):
			traits |= SearchesRows
		case k.Is("insert", "replace") && !t.Is(i+1, "("):
			traits |= InsertsRows
		}
	}
	return traits
}

func readCode(text string, mode sqltext.Mode) (c code) {
	t := sqltext.Tokenize(text, mode)
	d := ddl.Parse(t)
	if d.Kind == ddl.View {
		return code{steps: []Step{{Statement: newStatement(text, t.From(d.Next), mode)}}}
	}
	if t.Is(d.Next, "(") {
		for _, parameter := range inParentheses(t, d.Next) {
			c.parameters = append(c.parameters, parameter.At(parameter.SkipAny(0, "in", "out", "inout")).Lower())
		}
	}
	c.steps = stepsOf(text, rewrite.Steps(rewrite.Body(t)), mode)
	return c
}

// inParentheses returns the items of the list whose parenthesis is at i.
func inParentheses(t sqltext.Tokens, i int) []sqltext.Tokens {
	return t[i+1 : max(t.SkipParentheses(i)-1, i+1)].Split(",")
}

func stepsOf(text string, structure []rewrite.Step, mode sqltext.Mode) (steps []Step) {
	for _, s := range structure {
		switch {
		case s.Kind != rewrite.Simple:
			steps = append(steps, Step{Kind: s.Kind, Label: s.Label, Parts: stepsOf(text, s.Parts, mode)})
		case len(s.Tokens) > 0:
			steps = append(steps, Step{Statement: newStatement(text, s.Tokens, mode)})
		}
	}
	return steps
}

// newStatement describes the tokens of one statement in a text.
func newStatement(text string, t sqltext.Tokens, mode sqltext.Mode) *Statement {
	s := &Statement{Tokens: t, Mode: mode}
	if len(t) > 0 {
		s.Text = text[t[0].From:t[len(t)-1].To()]
	}
	if d := ddl.Parse(t); !t.DefinesProgram() && d.Kind != ddl.View {
		s.Summary, s.uses = rowsafety.Summarize(t), keysOf(t)
	}
	return s
}
