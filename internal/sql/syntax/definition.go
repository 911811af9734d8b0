package syntax

import (
	"cmp"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// definition reads a DDL statement, and reports whether one begins at the current token.
func (p *parser) definition() bool {
	if !p.is("create", "alter", "drop", "rename", "truncate", "analyze", "optimize", "repair") {
		return false
	}
	s, start := p.current, p.at
	tokens := p.tokens[start:p.definitionHead()]
	d := ddl.Parse(tokens)
	if d.Verb == ddl.NotDDL {
		return false
	}
	s.Kind, s.DDL = Definition, &d
	for _, n := range d.Tables() {
		s.Tables = append(s.Tables, Table{Name: Name{n.Schema, n.Name, tokens[n.From:n.To]}, Role: Defines})
	}
	if d.Unknown {
		p.fail()
		return true
	}
	p.at = start + min(d.Next, len(tokens))
	switch {
	case tokens.DefinesProgram():
		p.storedProgram(d.Kind)
	case d.Kind == ddl.View && p.skipTo("as"):
		p.at++
		s.Source = p.source()
		p.skipTo() // WITH CHECK OPTION
	case d.Is(ddl.Create, ddl.Table), d.Is(ddl.Alter, ddl.Table):
		p.tableDefinition(&d)
	default:
		p.skipTo()
	}
	return true
}

// definitionHead returns the index of the next semicolon. For a stored program, it returns an
// earlier index that is still after all names in the head, since its body can have further
// definitions.
func (p *parser) definitionHead() int {
	const longestHead = 256
	end := p.at
	limit := len(p.tokens)
	if head := p.tokens[p.at:min(p.at+longestHead, limit)]; head.DefinesProgram() {
		limit = p.at + len(head)
	}
	for end < limit && p.tokens[end].Text != ";" {
		end++
	}
	return end
}

// tableDefinition reads CREATE TABLE or ALTER TABLE after the name.
func (p *parser) tableDefinition(d *ddl.Statement) {
	creates := d.Verb == ddl.Create
	if creates && (p.is("like") || p.tokens.Match(p.at, "(", "like")) {
		p.at = p.tokens.SkipAny(p.at, "(", "like")
		p.table(Refers)
		p.accept(")")
		return
	}
	for !p.atEnd() {
		if creates && p.atQuery() {
			p.current.Source = p.source()
			return
		}
		p.definitionPart(d)
	}
}

// definitionPart consumes at least one token of a table's definition.
func (p *parser) definitionPart(d *ddl.Statement) {
	s := p.current
	switch {
	case p.accept("references"): // an unqualified parent is in the schema of the child
		if p.table(Refers) {
			parent := &s.Tables[len(s.Tables)-1]
			parent.Schema = cmp.Or(parent.Schema, d.Object().Schema)
		}
	case p.is("union") && p.tokens.Is(p.tokens.Skip(p.at+1, "="), "("): // the tables of a MERGE table
		p.skipTo("(")
		p.inParentheses(func() {
			for !p.is(")") && p.table(Refers) && p.accept(",") {
			}
		})
	case p.is("(") && p.isKeyword(p.at-1, "default", "as", "check"):
		p.nested()
	case p.is("("):
		p.inParentheses(func() {
			for !p.atEnd() && !p.is(")") {
				p.definitionPart(d)
			}
		})
	default:
		p.at++
	}
}

// storedProgram reads the definition of a stored program after its name.
func (p *parser) storedProgram(kind ddl.Kind) {
	switch kind {
	case ddl.Event:
		if !p.skipTo("do") { // ALTER EVENT needs no body
			return
		}
		p.at++
	case ddl.Trigger:
		p.skipTo("each")
		if p.acceptAll("each", "row") && p.accept("follows", "precedes") && !p.atEnd() {
			p.at++
		}
	default:
		if !p.routineHead(kind) {
			return
		}
	}
	outer := p.inProgram
	p.inProgram = true
	p.current.Branches = []Branch{{Body: []*Statement{p.statement()}}}
	p.inProgram = outer
}

// routineHead consumes the parameters and characteristics of a routine, and reports whether a body
// in SQL follows. What a routine in another language does is unknown.
func (p *parser) routineHead(kind ddl.Kind) bool {
	if p.is("returns") { // a loadable function
		p.skipTo()
		return false
	}
	p.inParentheses(nil)
	if kind == ddl.Function {
		p.skipTo("language", "return", "begin", "if", "case", "loop", "repeat", "while", ":")
		if p.is(":") {
			p.at--
		}
	}
	for !p.tokens.Is(p.at+1, ":") && (p.tokens.At(p.at).Kind == sqltext.String || p.is("comment", "language", "sql", "not", "deterministic",
		"contains", "no", "reads", "modifies", "data", "security", "definer", "invoker")) {
		p.at++
		if p.tokens.Is(p.at-1, "language") && !p.is("sql") {
			return p.fail()
		}
	}
	return true
}
