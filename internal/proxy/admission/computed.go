package admission

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// PREPARE s FROM @q hides its text from the proxy. This file finds the text before the query runs. It follows
// the query's own assignments, and lets the server evaluate the resulting expression. An exact text
// replaces the variable, so that all stages see it. An approximate one is only checked.

// maxExpression limits the length of a predicted expression. A longer one counts as unknown.
const maxExpression = 64 << 10

// prediction is an SQL expression for the value that a user variable will have.
type prediction struct {
	expression string
	// exact is false if the expression has a placeholder for a part that cannot be known in advance, or if
	// a statement may change the variable unnoticed, as a trigger can.
	exact bool
}

var unknownValue = prediction{expression: "'" + rowsafety.UnknownPart + "'"}

// predictor follows the user variables through the statements of a query.
type predictor struct {
	assigned map[string]prediction // by the name in lowercase
	// recent lists the variables that have been assigned since the last call of disturb.
	recent []string
	// disturbed is set once a statement may have changed variables unnoticed.
	disturbed bool
	// settingsChanged is set once a statement may have changed how expressions are evaluated.
	settingsChanged bool
}

// computedPrepare is a statement PREPARE ... FROM @variable.
type computedPrepare struct {
	prediction
	statement *sqltext.Statement
	source    sqltext.Tokens // the variable
	text      string         // the value of the prediction in UTF-8, or "" if it has none
}

// predictPrepares returns the statements of a script that prepare the value of a variable.
func predictPrepares(script *sqltext.Script) (found []computedPrepare) {
	last := len(script.Statements) - 1
	for last >= 0 && !preparesVariable(&script.Statements[last]) {
		last--
	}
	p := predictor{assigned: map[string]prediction{}}
	for i := range last + 1 {
		s := &script.Statements[i]
		t := s.Head(maxExpression)
		if preparesVariable(s) {
			found = append(found, computedPrepare{prediction: p.variable(t[4]), statement: s, source: t[3:]})
			continue
		}
		p.settingsChanged = p.settingsChanged || !s.Certain() || len(t) == maxExpression
		p.follow(t)
	}
	return found
}

// preparesVariable reports whether a statement is PREPARE ... FROM @variable.
func preparesVariable(s *sqltext.Statement) bool {
	if !s.Verb.Is("prepare") {
		return false
	}
	p, _ := syntax.Parse(s.Head(6)).Preparation() // one token more than that form has
	return p.Variable != ""
}

// follow records the assignments of a statement.
func (p *predictor) follow(t sqltext.Tokens) {
	switch into := t.Find(0, "into"); {
	case t.Is(0, "prepare", "deallocate", "use"):
	case t.Is(0, "set"):
		p.set(t[1:].Split(","))
	case t.Is(0, "do") && isPure(t[1:]):
	case t.Is(0, "select") && into > 0 && t.Is(into+1, "@"):
		p.selectInto(t, into)
	default:
		p.disturb()
		p.settingsChanged = p.settingsChanged || t.Is(0, "execute", "call")
	}
}

// set follows a SET statement, which evaluates all expressions before it assigns them.
func (p *predictor) set(assignments []sqltext.Tokens) {
	values := map[string]prediction{}
	certain := true
	for _, a := range assignments {
		switch {
		case !a.Is(0, "@") || !a.Is(2, "=", ":="):
			p.settingsChanged = true
			certain = false
			continue
		case !isPure(a[3:]) || !charset.IsASCII(a[1].Text):
			certain = false
		}
		values[a[1].Lower()] = p.value(a[3:])
	}
	p.assign(values)
	if !certain {
		p.disturb()
	}
}

// selectInto follows SELECT ... INTO. Its values are never exact, because it can find no row.
func (p *predictor) selectInto(t sqltext.Tokens, into int) {
	columns := t[1:t.Find(1, "into", "from")].Split(",")
	values := map[string]prediction{}
	for i, target := range t.From(into + 1).Split(",") {
		if i < len(columns) && target.Is(0, "@") {
			values[target.At(1).Lower()] = p.value(columns[i])
		}
	}
	p.assign(values)
	p.disturb()
}

func (p *predictor) assign(values map[string]prediction) {
	maps.Copy(p.assigned, values)
	p.recent = slices.AppendSeq(p.recent, maps.Keys(values))
}

func (p *predictor) disturb() {
	for _, name := range p.recent {
		p.assigned[name] = prediction{expression: p.assigned[name].expression}
	}
	p.disturbed, p.recent = true, nil
}

func (p *predictor) variable(name sqltext.Token) prediction {
	if value, ok := p.assigned[name.Lower()]; ok {
		return value
	}
	return prediction{expression: "@" + name.Text, exact: !p.disturbed}
}

// value predicts an expression. If that is not pure, the result approximates its first call of CONCAT.
func (p *predictor) value(t sqltext.Tokens) (v prediction) {
	if isPure(t) {
		v = p.substitute(t)
	} else {
		v = p.approximate(t)
	}
	if len(v.expression) > maxExpression {
		return unknownValue
	}
	return v
}

// substitute replaces the variables of a pure expression with their predictions.
func (p *predictor) substitute(t sqltext.Tokens) prediction {
	var b strings.Builder
	exact := !p.settingsChanged
	for i := 0; i < len(t) && b.Len() <= maxExpression; i++ {
		if i > 0 && t[i].From > t[i-1].To() {
			b.WriteByte(' ')
		}
		if !t.Is(i, "@") {
			b.WriteString(t[i].Text)
			continue
		}
		i++
		v := p.variable(t.At(i))
		exact = exact && v.exact
		b.WriteString("(" + v.expression + ")")
	}
	return prediction{expression: b.String(), exact: exact}
}

func (p *predictor) approximate(t sqltext.Tokens) prediction {
	const maxArguments = 256
	for i := range t {
		if !t.Is(i, "concat", "concat_ws") || !t.Is(i+1, "(") {
			continue
		}
		arguments := t[i+2 : max(t.SkipParentheses(i+1)-1, i+2)].Split(",")
		var parts []string
		for _, argument := range arguments[:min(len(arguments), maxArguments)] {
			part := unknownValue
			if isPure(argument) {
				part = p.value(argument)
			}
			parts = append(parts, "IFNULL("+part.expression+", "+unknownValue.expression+")")
		}
		return prediction{expression: t[i].Text + "(" + strings.Join(parts, ", ") + ")"}
	}
	return unknownValue
}

// pureWords are the words, other than functions, that a pure expression can have.
var pureWords = strings.Fields(`and as binary case char else end false is like not null or then true using when
	ascii latin1 utf8 utf8mb3 utf8mb4 _ascii _binary _latin1 _utf8 _utf8mb3 _utf8mb4 b n x`)

// isPure reports whether an expression depends only on literals and user variables, and has no effects.
func isPure(t sqltext.Tokens) bool {
	for i, k := range t {
		switch {
		case t.Is(i-1, "@"):
			if t.Is(i+1, ".") || !charset.IsASCII(k.Text) {
				return false
			}
		case k.Is(":=", "@@", "?", ".", ";"), k.Kind == sqltext.Quoted:
			return false
		case k.Kind != sqltext.Word, strings.HasPrefix(k.Text, "0x"):
		case t.Is(i+1, "(") && t[i+1].From == k.To():
			const notScalar = builtin.Keyword | builtin.Aggregate | builtin.Window
			if f := builtin.Lookup(k.Text, builtin.Oldest); !k.Is("in") && (!f.PureExcept(0) || f.Has(notScalar)) {
				return false
			}
		case !k.Is(pureWords...) && !k.Is("if", "in"):
			return false
		}
	}
	return len(t) > 0
}

// resolvePrepares returns the texts of the command's statements PREPARE ... FROM @variable, in their order.
// The script has the text that the client has sent. The error is a *Replaced if some of the variables must be
// replaced with their values.
func resolvePrepares(c *state.Command, script *sqltext.Script, conn state.Conn) ([]rowsafety.PreparedText, error) {
	if c.Code() != wire.ComQuery || !c.Analysis.Has(statement.Prepare, statement.Compound) {
		return nil, nil
	}
	prepares := predictPrepares(script)
	if len(prepares) == 0 || (len(script.Statements) > 1 && !c.MultiStatements()) || readsLastResult(&script.Statements[0]) {
		return nil, nil
	}
	if err := evaluate(c, conn, prepares); err != nil {
		return nil, err
	}
	var texts []rowsafety.PreparedText
	e := sqltext.Editor{Text: script.Text}
	for _, p := range prepares {
		texts = append(texts, rowsafety.PreparedText{Text: p.text, Approximate: strings.Contains(p.text, rowsafety.UnknownPart)})
		first := p.statement == &script.Statements[0]
		if first {
			c.SetPreparedVariable(p.text)
		}
		if literal, ok := p.literal(c); ok && p.concernsProxy(first) {
			e.Replace(p.source, literal)
		}
	}
	if text := e.String(); text != script.Text && len(text) < wire.MaxPayload/2 {
		return nil, &Replaced{c.WithText(text)}
	}
	return texts, nil
}

// refuseComputed applies the rules for a client's statements to the texts of variables that no literal
// has replaced. That includes any text outside ASCII from a client that does not use UTF-8.
func refuseComputed(c *state.Command, conn state.Conn, prepared []rowsafety.PreparedText) error {
	for _, p := range prepared {
		text := p.Text // in UTF-8, but the rules send names back to the client's session
		if set := c.ClientCharset(); set != nil {
			if encoded, ok := set.Encode(text); ok {
				text = encoded
			}
		}
		if !sqltext.Head(text, c.Mode, 1).Is(0, reviewedVerbs...) {
			continue
		}
		r := review{c: c, Inspection: c.Inspect(conn)}
		s := &programs.Statement{Tokens: sqltext.Tokenize(text, c.Mode), Mode: c.Mode, Prepared: true}
		if err := cmp.Or(r.indirect(s), r.Restore()); err != nil {
			return err
		}
	}
	return nil
}

// readsLastResult reports whether a statement may read what a query of the proxy's own would overwrite.
func readsLastResult(s *sqltext.Statement) bool {
	return slices.ContainsFunc(s.Head(maxExpression), func(t sqltext.Token) bool {
		return t.Is("row_count", "warnings", "errors", "diagnostics", "warning_count", "error_count")
	})
}

// evaluate sets the text of each statement.
func evaluate(c *state.Command, conn state.Conn, prepares []computedPrepare) error {
	in := c.Inspect(conn)
	for i := range prepares {
		p := &prepares[i]
		if p.prediction == unknownValue {
			continue
		}
		values, err := in.Values("(" + p.expression + ")")
		if err != nil {
			return err
		}
		if values != nil {
			p.text = values[0]
		}
	}
	return in.Restore()
}

// literal returns a string that PREPARE is certain to read in the same way as the variable.
func (p *computedPrepare) literal(c *state.Command) (string, bool) {
	s := p.statement
	switch {
	case !p.exact, p.text == "":
		return "", false
	case s.Doubts&sqltext.DoubtEscapes != 0 && strings.Contains(p.text, `\`):
		return "", false
	case !charset.IsASCII(p.text) && (!c.UsesUTF8MB4() || s.Doubts&sqltext.DoubtEncoding != 0 || !utf8.ValidString(p.text)):
		return "", false
	}
	return s.Mode().Text(p.text), true
}

// concernsProxy reports whether a stage may have to see the text. That is rare for queries and DML. The
// Binder reads the variable of a query's first statement itself; see state.Command.SubstitutePrepare.
func (p *computedPrepare) concernsProxy(first bool) bool {
	mode := p.statement.Mode()
	if !isQueryOrDML(sqltext.Head(p.text, mode, 1).At(0)) || (!first && strings.Contains(p.text, "@@")) {
		return true
	}
	_, warnings := rewrite.Prepared(p.text, mode)
	return len(warnings) > 0
}

func isQueryOrDML(verb sqltext.Token) bool {
	return verb.Is("select", "insert", "replace", "update", "delete", "with", "table", "values", "do", "(")
}
