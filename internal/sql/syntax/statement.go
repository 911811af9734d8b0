package syntax

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// statement reads one statement, and stops at the semicolon that ends it.
func (p *parser) statement() *Statement {
	s, outer := &Statement{}, p.current
	p.current = s
	p.depth++
	if p.inProgram && p.tokens.At(p.at).IsName() && p.tokens.Is(p.at+1, ":") {
		s.Label = p.tokens[p.at].Lower()
		p.at += 2
	}
	start := p.at
	switch {
	case p.depth > MaxDepth:
		p.at = len(p.tokens) // the ends of the enclosing blocks cannot be found
		p.fail()
	case !p.inProgram || !p.programStatement():
		p.simpleStatement()
	}
	if !p.atEnd() {
		p.fail()
		p.skipToEnd()
	}
	s.Tokens = p.since(start)
	p.depth--
	p.current = outer
	if outer != nil && s.Unknown {
		outer.Unknown = true
	}
	return s
}

// simpleStatement reads a statement that a client can send.
func (p *parser) simpleStatement() {
	s := p.current
	switch {
	case p.is("with", "select", "table", "values", "(", "update", "delete"):
		p.queryOrChange()
	case p.is("insert", "replace"):
		p.insert()
	case p.accept("call"):
		p.call()
	case p.accept("set"):
		s.Kind, s.Assignments = Set, p.assignments(atComma)
	case p.accept("do"):
		s.Kind = Do
		p.expression(0)
	case p.accept("use"):
		s.Kind = Use
		p.name()
	case p.accept("show"):
		p.show()
	case p.accept("explain", "describe", "desc"):
		p.explain()
	case p.acceptAll("load", "data"), p.acceptAll("load", "xml"):
		p.load()
	case !p.definition():
		p.other()
	}
}

func (p *parser) queryOrChange() {
	defer p.leaveScope(p.enterScope())
	start := p.at
	if p.is("with") {
		p.withClause()
		p.current.With = p.since(start)
	}
	switch {
	case p.is("update"):
		p.update()
	case p.is("delete"):
		p.delete()
	default:
		p.current.Kind = Query
		p.operands(Outermost)
	}
}

func (p *parser) call() {
	p.current.Kind = Call
	if n, ok := p.name(); ok {
		p.arguments(Routine{Name: n, Procedure: true})
	}
}

// show reads a SHOW statement after its verb.
func (p *parser) show() {
	s := p.current
	s.Kind = Show
	p.at = p.tokens.SkipAny(p.at, "extended", "full")
	switch {
	case p.acceptAll("create", "table"), p.acceptAll("create", "view"):
		p.table(Refers)
	case p.accept("columns", "fields", "index", "indexes", "keys"):
		if p.expect("from", "in") && p.table(Refers) && p.accept("from", "in") {
			s.Tables[0].Schema = p.tokens.At(p.at).Value()
		}
	}
	if p.skipTo("where") {
		p.at++
		p.expression(0)
	}
}

// explain reads EXPLAIN or one of its synonyms after the verb.
func (p *parser) explain() {
	s := p.current
	s.Kind = Explain
	p.accept("analyze")
	for _, option := range [][]string{{"format", "="}, {"into", "@"}, {"for", "schema"}, {"for", "database"}, {"for", "connection"}} {
		if p.acceptAll(option...) && !p.atEnd() {
			p.at++
		}
	}
	switch {
	case p.atQuery(), p.is("insert", "replace", "update", "delete"):
		s.Branches = []Branch{{Body: []*Statement{p.statement()}}}
	case !p.atEnd():
		s.Kind = Show
		p.table(Refers)
		p.skipTo()
	}
}

// plainVerbs begin the statements that have neither tables nor expressions, apart from the forms
// that the method other reads itself.
var plainVerbs = strings.Fields(`begin commit rollback start savepoint release xa prepare execute deallocate drop lock unlock
	binlog change clone flush grant help import install reset restart revoke shutdown stop uninstall`)

// other reads a statement of the kind Other.
func (p *parser) other() {
	t := p.tokens
	switch keyword := t.SkipAny(p.at+1, "local", "no_write_to_binlog"); {
	case p.is("lock", "check", "checksum", "flush") && t.Is(keyword, "table", "tables"):
		p.at = keyword + 1
		if !p.atEnd() && !p.is("with") {
			p.tableList(Refers)
		}
		p.skipTo()
	case p.acceptAll("cache", "index"), p.acceptAll("load", "index", "into", "cache"):
		p.tableList(Refers)
	case p.accept("handler"):
		p.handlerStatement()
	case p.accept("kill", "purge", "signal", "resignal", "get"):
		p.expression(0)
	case p.accept(plainVerbs...):
		p.skipTo()
	default:
		p.fail()
	}
}

// handlerStatement reads HANDLER after the verb. Only HANDLER ... OPEN names a table; the other
// forms name a handler.
func (p *parser) handlerStatement() {
	n, ok := p.name()
	if ok && p.is("open") {
		p.current.Tables = append(p.current.Tables, Table{Name: n, Role: Reads})
	}
	if p.skipTo("where", "=", "<", ">") {
		p.at++
		p.expression(0)
	}
}

// assignments reads a SET list. The parameter stops tells where a value ends.
func (p *parser) assignments(stops stop) (list []Assignment) {
	for {
		start := p.at
		p.skipTo("=", ":=", ",")
		a := Assignment{Target: p.since(start)}
		if p.accept("=", ":=") {
			a.Value = p.operand(stops)
		}
		if len(a.Target) == 0 {
			p.fail()
		}
		list = append(list, a)
		if !p.accept(",") {
			return list
		}
	}
}

// source reads the query of an INSERT, a definition or a cursor.
func (p *parser) source() sqltext.Tokens {
	start := p.at
	p.query(Outermost)
	return p.since(start)
}
