package syntax

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// stop is a set of the classes of tokens that end an expression. A closing parenthesis and the end
// of the statement always do.
type stop uint8

const (
	atComma  stop = 1 << iota
	atClause      // the next clause of a query or a write
	atAlias       // the AS of a row alias
	atBody        // THEN, WHEN or DO in a compound statement, or END REPEAT
)

// clauseWords are the reserved words that can follow an expression in a query or a write, apart
// from FROM, LEFT and RIGHT, which also occur in expressions.
var clauseWords = strings.Fields(`where group having window order limit into union except intersect for lock with
	on using join inner cross natural straight_join set`)

// operatorWords are the keywords that an operand follows. A parenthesis after one does not begin a
// call.
var operatorWords = strings.Fields(`and or xor not in exists between like regexp rlike div mod is case when then else
	binary distinct all interval by from for where having on using leading trailing both as limit default return`)

// operand reads an expression that must not be empty.
func (p *parser) operand(stops stop) sqltext.Tokens {
	tokens := p.expression(stops)
	if len(tokens) == 0 {
		p.fail()
	}
	return tokens
}

// expression reads an expression, or a list of them, and records its calls and subqueries.
func (p *parser) expression(stops stop) sqltext.Tokens {
	start := p.at
	cases, braces := 0, 0 // the open CASE expressions and ODBC escapes
	for !p.atEnd() {
		switch t := p.tokens[p.at]; {
		case t.Kind == sqltext.String, t.Kind == sqltext.Number:
		case t.Text == "(":
			p.nested()
			continue
		case t.Text == "{":
			braces++
		case t.Text == "}" && braces > 0:
			braces--
		case t.Text == ")", t.Text == "}", t.Text == "," && stops&atComma != 0:
			return p.since(start)
		case t.Kind == sqltext.Symbol:
		case stops&^atComma != 0 && cases == 0 && p.endsExpression(stops, start):
			return p.since(start)
		case p.is("case"):
			cases++
		case cases > 0 && p.is("end") && p.followsOperand():
			cases--
		case p.is("select", "join"): // a query that this parser has not recognized as such
			p.fail()
		case p.function():
			continue
		}
		p.at++
	}
	return p.since(start)
}

// endsExpression reports whether the current word ends an expression that begins at the given
// index.
func (p *parser) endsExpression(stops stop, start int) bool {
	t, next := p.tokens, p.at+1
	if stops&atBody != 0 {
		return p.is("then", "when") || (p.is("end") && t.Is(next, "repeat")) || (p.is("do") && p.at > start && p.followsOperand())
	}
	switch {
	case p.is("from"): // not in NTH_VALUE(...) FROM FIRST OVER w
		return !t.Is(next, "first", "last") || !t.Is(next+1, "over", "respect") || !t.Is(p.at-1, ")")
	case p.is("left", "right"):
		return !t.Is(next, "(")
	}
	return p.is(clauseWords...) || (stops&atAlias != 0 && p.is("as"))
}

// followsOperand reports whether an operand ends before the current token. If not, a word that is
// not reserved, such as END, is the name of a column or a variable.
func (p *parser) followsOperand() bool {
	if previous := p.tokens.At(p.at - 1); previous.Kind == sqltext.Symbol {
		return previous.Is(")", "?", "}")
	}
	return !p.isKeyword(p.at-1, operatorWords...)
}

// nested reads a parenthesized subquery or list of expressions.
func (p *parser) nested() {
	if !p.groups[p.at].query {
		p.inParentheses(func() { p.expression(0) })
		return
	}
	position := InExpression
	if p.position == InList {
		position = InList
	}
	p.inParentheses(func() { p.query(position) })
}

// function reads the call that begins at the current token, and reports whether there is one.
func (p *parser) function() bool {
	t, start := p.tokens, p.at
	qualified := t.Is(start+1, ".") && t.At(start+2).IsName()
	parenthesis := start + 1
	if qualified {
		parenthesis += 2
	}
	if !t.Is(parenthesis, "(") || t.Is(start-1, "@", "{", "as", "returning") || (!qualified && p.isOperator()) {
		return false
	}
	n, _ := p.name()
	p.arguments(Routine{Name: n})
	return true
}

// isOperator reports whether the current word, which a parenthesis follows, is not a function.
func (p *parser) isOperator() bool {
	switch {
	case p.is("any", "some"):
		return p.groups[p.at+1].query
	case p.is("against", "escape", "columns"): // not reserved
		return p.followsOperand()
	case p.is("default", "mod", "interval"): // an operator or a built-in function
		return false
	}
	return p.is(operatorWords...) || p.is("row", "over", "of", "with", "match")
}

// arguments records a call, and reads its arguments if it has parentheses.
func (p *parser) arguments(call Routine) {
	s := p.current
	i := len(s.Calls)
	call.Block = p.block
	s.Calls = append(s.Calls, call)
	if !p.is("(") {
		return
	}
	var arguments sqltext.Tokens
	if p.beginsQuery(p.at + 1) { // after MOD or DEFAULT
		start := p.at
		p.nested()
		arguments = p.since(start)
	} else {
		arguments = p.inParentheses(func() { p.expression(0) })
	}
	s.Calls[i].Arguments = arguments
	s.Calls[i].Windowed = p.tokens.Is(p.tokens.SkipAny(p.at, "from", "first", "last", "respect", "nulls"), "over")
}
