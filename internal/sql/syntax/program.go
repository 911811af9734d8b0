package syntax

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// programStatement reads a statement that only a stored program can have, and reports whether one
// begins at the current token.
func (p *parser) programStatement() bool {
	s := p.current
	switch {
	case p.accept("begin"):
		s.Kind = Block
		p.branch(nil)
		p.endCompound()
	case p.is("if", "case"):
		p.conditional()
	case p.is("loop", "while", "repeat"):
		p.loop()
	case p.accept("declare"):
		p.declare()
	case p.accept("return"):
		s.Kind = Return
		p.operand(0)
	case p.accept("leave", "iterate"):
		s.Kind, s.Label = Jump, p.tokens.At(p.at).Lower()
		p.name()
	case p.accept("open", "fetch", "close"):
		p.skipTo()
	default:
		return false
	}
	return true
}

// branch reads statements up to the keyword that ends their sequence.
func (p *parser) branch(condition sqltext.Tokens) {
	b := Branch{Condition: condition}
	for p.at < len(p.tokens) && (!p.is("end", "else", "elseif", "when", "until") || p.tokens.Is(p.at+1, ":")) {
		b.Body = append(b.Body, p.statement())
		p.expect(";")
	}
	p.current.Branches = append(p.current.Branches, b)
}

// endCompound consumes END, the given keyword, and the label that may follow.
func (p *parser) endCompound(keyword ...string) {
	if p.expect("end") && (len(keyword) == 0 || p.expect(keyword...)) && p.current.Label != "" && !p.atEnd() {
		p.at++
	}
}

// conditional reads an IF or a CASE statement.
func (p *parser) conditional() {
	p.current.Kind = Conditional
	keyword, next := "if", "elseif"
	if p.is("case") {
		keyword, next = "case", "when"
	}
	p.at++
	start := p.at
	if keyword == "case" {
		p.expression(atBody)
		p.expect("when")
	}
	for more := true; more; more = p.accept(next) {
		if len(p.current.Branches) > 0 {
			start = p.at
		}
		p.operand(atBody)
		condition := p.since(start)
		p.expect("then")
		p.branch(condition)
	}
	if p.accept("else") {
		p.branch(nil)
	}
	p.endCompound(keyword)
}

func (p *parser) loop() {
	s, keyword := p.current, p.tokens[p.at].Lower()
	s.Kind = Loop
	p.at++
	var condition sqltext.Tokens
	if keyword == "while" {
		condition = p.operand(atBody)
		p.expect("do")
	}
	p.branch(condition)
	if keyword == "repeat" && p.expect("until") {
		s.Branches[0].Condition = p.operand(atBody)
	}
	p.endCompound(keyword)
}

// declare reads a DECLARE statement after the verb.
func (p *parser) declare() {
	s := p.current
	s.Kind = Declare
	switch t := p.tokens; {
	case p.is("continue", "exit", "undo") && t.Match(p.at+1, "handler", "for"):
		p.at += 3
		s.Kind = Handler
		conditions := p.conditions()
		s.Branches = []Branch{{Condition: conditions, Body: []*Statement{p.statement()}}}
	case t.Match(p.at+1, "cursor", "for"):
		p.at += 3
		s.Source = p.source()
	case p.skipTo("default"):
		p.at++
		p.operand(0)
	}
}

// conditions reads the list of conditions that a handler handles.
func (p *parser) conditions() sqltext.Tokens {
	start := p.at
	for more := true; more; more = p.accept(",") {
		if p.accept("sqlstate") {
			p.accept("value")
		}
		p.accept("not")
		if !p.atEnd() {
			p.at++
		}
	}
	return p.since(start)
}
