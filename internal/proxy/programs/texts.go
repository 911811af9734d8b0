package programs

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// This file follows strings through variables, to find the texts of dynamic SQL before it runs.

const (
	// maxCandidates limits the texts that a variable may have. The oldest ones are dropped.
	maxCandidates = 16
	// maxText limits the length of a computed text, and maxDepth the nesting of an expression. The
	// rest is unknown.
	maxText  = 64 << 10
	maxDepth = 32
	// preparedPrefix makes the name of a prepared statement differ from that of any variable.
	preparedPrefix = "\x00"
)

// Assignment is an assignment to a variable.
type Assignment struct {
	// Target is in lowercase. It begins with @ for a user variable, and with @@ for a system
	// variable of the session.
	Target string
	Value  sqltext.Tokens
}

// variable identifies a variable. Only a local variable has a scope.
type variable struct {
	scope *scope
	name  string
}

// texts holds the values that variables and prepared statements may have.
type texts map[variable][]string

var unknown = []string{rowsafety.UnknownPart}

func (t texts) merge(other texts) {
	for v, candidates := range other {
		t[v] = union(t[v], candidates)
	}
}

func union(a, b []string) []string {
	for _, text := range b {
		if !slices.Contains(a, text) {
			a = append(slices.Clip(a), text)
		}
	}
	return a[max(0, len(a)-maxCandidates):]
}

// assignments returns those of SET, DECLARE, FETCH and SELECT ... INTO. It records declared
// variables.
func (in *scope) assignments(t sqltext.Tokens) (list []Assignment) {
	switch {
	case t.Is(0, "set"):
		return in.set(t.From(1).Split(","))
	case t.Is(0, "declare"):
		var value sqltext.Tokens
		if at := t.Find(0, "default"); at > 0 {
			value = t.From(at + 1)
		}
		for i := 1; i == 1 || t.Is(i-1, ","); i += 2 {
			in.locals = append(in.locals, t.At(i).Lower())
			list = append(list, Assignment{t.At(i).Lower(), value})
		}
	case t.Is(0, "select", "fetch") && t.Find(0, "into") > 0:
		columns := t[1:t.Find(1, "into", "from")].Split(",")
		for i, target := range t.From(t.Find(0, "into") + 1).Split(",") {
			a := Assignment{Target: target.At(0).Lower()}
			if target.Is(0, "@") {
				a.Target += target.At(1).Lower()
			}
			if t.Is(0, "select") && i < len(columns) {
				a.Value = columns[i]
			}
			list = append(list, a)
		}
	}
	return list
}

func (in *scope) set(items []sqltext.Tokens) (list []Assignment) {
	global := false // a scope keyword also applies to the assignments after it
	for _, a := range items {
		at := a.Find(0, "=", ":=")
		name := a.At(at - 1).Lower()
		if at == 2 && !a.Is(0, "@", "@@") {
			global = !a.Is(0, "session", "local")
		}
		switch {
		case at < 0:
			continue
		case a.Is(0, "@"):
			name = "@" + name
		case at == 1 && slices.Contains(in.locals, name):
		case a.Is(0, "@@") && (at == 2 || a.Is(1, "session", "local")), at <= 2 && !global:
			name = "@@" + name
		default:
			continue
		}
		list = append(list, Assignment{name, a.From(at + 1)})
	}
	return list
}

func (in *scope) variable(name string) variable {
	if strings.HasPrefix(name, "@") {
		return variable{name: name}
	}
	return variable{in, name}
}

func (e *expander) assign(assignments []Assignment, in *scope) {
	for _, a := range assignments {
		v, value := in.variable(a.Target), e.value(a.Value, in, 0)
		if _, had := e.texts[v]; had || v.scope == nil || !slices.Equal(value, unknown) {
			e.texts[v] = value
		}
	}
}

// source returns the texts that PREPARE may get. Only for these is the session asked for a
// variable.
func (e *expander) source(t sqltext.Tokens, in *scope) []string {
	name := t.At(1).Lower()
	if _, assigned := e.texts[variable{name: "@" + name}]; t.Is(0, "@") && !assigned && e.session.Variable != nil {
		return []string{cmp.Or(e.session.Variable(name), rowsafety.UnknownPart)}
	}
	return e.value(t, in, 0)
}

// value returns the texts that an expression may have.
func (e *expander) value(t sqltext.Tokens, in *scope, depth int) (candidates []string) {
	var alternatives []sqltext.Tokens
	switch {
	case len(t) == 0 || depth > maxDepth:
	case t[len(t)-1].Kind == sqltext.String && (t[0].Kind == sqltext.String || strings.HasPrefix(t[0].Text, "_")):
		return literal(t)
	case len(t) == 1 && t[0].IsName():
		candidates = e.texts[in.variable(t[0].Lower())]
	case len(t) == 2 && t.Is(0, "@"):
		candidates = e.texts[variable{name: "@" + t[1].Lower()}]
	case t.Is(0, "(") && t.SkipParentheses(0) == len(t):
		alternatives = inParentheses(t, 0)
	case t.Is(0, "select"):
		alternatives = t[1:].Split("from")[:1]
	case t.Is(0, "case"):
		for i := t.Find(0, "then", "else"); i >= 0; i = t.Find(i+1, "then", "else") {
			alternatives = append(alternatives, t[i+1:max(t.Find(i+1, "when", "else", "end"), i+1)])
		}
	case t.Is(1, "(") && t.SkipParentheses(1) == len(t):
		return e.function(t[0].Lower(), inParentheses(t, 1), in, depth+1)
	}
	for _, a := range alternatives {
		candidates = union(candidates, e.value(a, in, depth+1))
	}
	if len(candidates) == 0 {
		return unknown
	}
	return candidates
}

// literal returns the value of adjacent strings, which can follow a character set.
func literal(t sqltext.Tokens) []string {
	var text strings.Builder
	for i, k := range t {
		if k.Kind == sqltext.String {
			text.WriteString(k.Value())
		} else if i > 0 {
			return unknown
		}
	}
	return []string{text.String()}
}

// function returns the texts that a call of a function may have.
func (e *expander) function(name string, arguments []sqltext.Tokens, in *scope, depth int) (candidates []string) {
	values := make([][]string, len(arguments))
	for i, a := range arguments {
		values[i] = e.value(a, in, depth)
	}
	switch {
	case name == "concat":
		return concatenate(values, "")
	case name == "concat_ws":
		return concatenate(values[1:], values[0][0])
	case name == "if" && len(values) == 3:
		return union(values[1], values[2])
	case name == "ifnull", name == "coalesce", name == "trim", name == "lower", name == "upper":
		for _, v := range values {
			candidates = union(candidates, v)
		}
	case name == "quote":
		for _, text := range values[0] {
			candidates = append(candidates, sqltext.Text(text))
		}
	case name == "replace" && len(values) == 3 && values[1][0] != "":
		for _, text := range values[0] {
			if strings.Count(text, values[1][0])*len(values[2][0]) > maxText {
				return unknown
			}
			candidates = append(candidates, strings.ReplaceAll(text, values[1][0], values[2][0]))
		}
	default:
		return unknown
	}
	return candidates
}

func concatenate(values [][]string, separator string) []string {
	candidates := []string{""}
	for i, parts := range values {
		var longer []string
		for _, text := range candidates {
			if i > 0 {
				text += separator
			}
			for _, part := range parts {
				if len(text)+len(part) > maxText {
					part = " " + rowsafety.UnknownPart
				}
				longer = append(longer, text[:min(len(text), maxText)]+part)
			}
		}
		candidates = union(nil, longer)
	}
	return candidates
}
