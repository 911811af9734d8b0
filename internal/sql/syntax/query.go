package syntax

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxJoined is the number of tables that the server can join in one query block.
const maxJoined = 61

var selectModifiers = strings.Fields(`all distinct distinctrow high_priority straight_join sql_small_result sql_big_result
	sql_buffer_result sql_no_cache sql_cache sql_calc_found_rows`)

// query reads a query or a subquery.
func (p *parser) query(position Position) {
	defer p.leaveScope(p.enterScope())
	p.operands(position)
}

// operands reads query blocks and the set operators between them. It returns the last block, or nil
// after a failure.
func (p *parser) operands(position Position) (last *QueryBlock) {
	if p.is("with") {
		p.withClause()
	}
	parent, outer := p.block, p.position
	defer func() { p.block, p.position = parent, outer }()
	for {
		p.block = parent
		if p.is("(") {
			p.inParentheses(func() { last = p.operands(position) })
		} else {
			last = p.queryBlock(position)
		}
		if last == nil {
			return nil
		}
		p.block = last
		p.clauses()
		if !p.accept("union", "except", "intersect") {
			return last
		}
		p.accept("all", "distinct")
	}
}

// queryBlock reads a block up to its FROM clause.
func (p *parser) queryBlock(position Position) *QueryBlock {
	switch {
	case p.is("select"):
		b := p.beginBlock(position, selectModifiers...)
		p.position = InList
		b.List = p.operand(atClause)
		return b
	case p.is("table"):
		b := p.beginBlock(position)
		p.from()
		return b
	case p.is("values"):
		b := p.beginBlock(position)
		b.List = p.operand(atClause)
		return b
	}
	p.fail()
	return nil
}

// beginBlock consumes the keyword of a block and its modifiers, and makes it the current block.
func (p *parser) beginBlock(position Position, modifiers ...string) *QueryBlock {
	s, start := p.current, p.at
	for p.at++; p.is(modifiers...); {
		p.at++
	}
	p.block = &QueryBlock{Parent: p.block, Position: position, Verb: p.since(start), start: start}
	p.position = InExpression
	s.Blocks = append(s.Blocks, p.block)
	if s.Main == nil && position == Outermost {
		s.Main = p.block
	}
	return p.block
}

// clauses reads the remaining clauses of the current block, in any order.
func (p *parser) clauses() {
	p.position = InExpression
	for b := p.block; ; {
		start := p.at
		switch {
		case p.accept("from"):
			p.from()
		case p.accept("where"):
			b.Where = p.operand(atClause)
		case p.acceptAll("order", "by"):
			b.Order = p.operand(atClause)
		case p.accept("limit"):
			b.Limit = p.operand(atClause)
		case p.acceptAll("group", "by"), p.accept("having"):
			b.Grouped = true
			p.operand(atClause)
		case p.accept("window"):
			p.operand(atClause)
		case p.acceptAll("with", "rollup"):
		case p.accept("into"):
			b.Into = p.into()
		case p.acceptAll("for", "update"), p.acceptAll("for", "share"), p.acceptAll("lock", "in", "share", "mode"):
			p.expression(atClause) // OF, NOWAIT and SKIP LOCKED
			b.Locks = append(b.Locks, p.since(start))
		default:
			b.Tokens = p.since(b.start)
			return
		}
	}
}

// into reads the variables or the file after INTO.
func (p *parser) into() sqltext.Tokens {
	start := p.at
	for p.operand(atClause); p.tokens.Is(p.at-1, "character", "char") && p.accept("set"); {
		p.operand(atClause)
	}
	return p.since(start)
}

// withClause reads a WITH clause. The server keeps one such clause for a whole query, so the clause
// of a parenthesized operand replaces any earlier one, and also applies to the later operands.
func (p *parser) withClause() {
	p.leaveScope(nil)
	if p.visible == nil {
		p.visible = map[string]int{}
	}
	p.at++
	recursive := p.accept("recursive")
	for more := true; more; more = p.accept(",") {
		n, ok := p.name()
		if !ok {
			break
		}
		if p.is("(") {
			p.inParentheses(nil)
		}
		p.expect("as")
		if recursive {
			p.visible[n.Name]++
		}
		p.inParentheses(func() { p.query(InWith) })
		if !recursive {
			p.visible[n.Name]++
		}
		p.scope = append(p.scope, n.Name)
	}
}

// enterScope begins a query, and returns the scope of the enclosing one.
func (p *parser) enterScope() (outer []string) {
	outer, p.scope = p.scope, nil
	return outer
}

func (p *parser) leaveScope(outer []string) {
	for _, name := range p.scope {
		p.visible[name]--
	}
	p.scope = outer
}

// from reads the joined tables of the current block.
func (p *parser) from() {
	b, start := p.block, p.at
	if !p.accept("dual") {
		p.joins()
	}
	b.From = p.since(start)
	if b.Joined > maxJoined {
		p.fail()
	}
}

// joins reads table references with the operators and conditions between them.
func (p *parser) joins() {
	for p.tableReference() {
		for p.joinCondition() {
		}
		for p.accept("natural", "inner", "cross", "left", "right", "outer") {
		}
		if !p.accept(",", "join", "straight_join") {
			return
		}
	}
}

// joinCondition reads an ON or USING clause, or the end of an ODBC escape, and reports whether
// there is one.
func (p *parser) joinCondition() bool {
	switch {
	case p.tokens.Match(p.at, "on", "duplicate", "key"):
		return false
	case p.accept("on"):
		p.operand(atClause | atComma)
	case p.is("using") && p.tokens.Is(p.at+1, "("):
		p.at++
		p.inParentheses(nil)
	default:
		return p.accept("}")
	}
	return true
}

// tableReference reads a table, a derived table, a table function or a parenthesized join.
func (p *parser) tableReference() bool {
	for p.acceptAll("{", "oj") {
	}
	p.accept("lateral")
	switch {
	case p.is("(") && !p.groups[p.at].query:
		p.inParentheses(p.joins)
		return true
	case p.is("("):
		p.inParentheses(func() { p.query(InFrom) })
		p.alias()
		if p.is("(") {
			p.inParentheses(nil)
		}
	case p.is("json_table") && p.tokens.Is(p.at+1, "("):
		p.at++
		p.inParentheses(func() {
			p.operand(atComma)
			p.skipTo(")")
		})
		p.alias()
	case p.is(afterTable...) || !p.joinedTable():
		return p.fail()
	}
	p.block.Joined++
	return true
}

// joinedTable reads the name of a table or a common table expression, with its alias and hints.
func (p *parser) joinedTable() bool {
	n, ok := p.name()
	if !ok {
		return false
	}
	t := Table{Name: n, Role: Reads, Block: p.block}
	t.Hinted = p.partitions()
	t.Alias = p.alias()
	t.Hinted = p.partitions() || t.Hinted // a DELETE has them after the alias
	for p.is("use", "force", "ignore") && p.tokens.Is(p.at+1, "index", "key") && p.skipTo("(") {
		p.inParentheses(nil)
		t.Hinted = true
	}
	if p.accept("tablesample") && p.skipTo("(") {
		p.inParentheses(nil)
	}
	if n.Schema != "" || p.visible[n.Name] == 0 {
		p.current.Tables = append(p.current.Tables, t)
	}
	return true
}

// partitions consumes a PARTITION clause, and reports whether there is one.
func (p *parser) partitions() bool {
	found := p.accept("partition")
	if found {
		p.inParentheses(nil)
	}
	return found
}

// afterTable lists the reserved words that can follow a table, and therefore are not its alias.
var afterTable = append(strings.Fields("from left right use force ignore partition select"), clauseWords...)

// alias consumes the alias of a table, if there is one.
func (p *parser) alias() string {
	explicit := p.accept("as")
	t := p.tokens.At(p.at)
	if !t.IsName() || p.is(afterTable...) || (p.is("tablesample") && p.tokens.Is(p.at+1, "system", "bernoulli")) {
		if explicit {
			p.fail()
		}
		return ""
	}
	p.at++
	return t.Value()
}
