package syntax

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// MaxDepth limits the nesting of parentheses, and that of compound statements. A statement that is
// nested more deeply is Unknown.
const MaxDepth = 2000

// TooDeep reports whether a text has more than MaxDepth levels of parentheses. It does not
// allocate.
func TooDeep(text string, mode sqltext.Mode) bool {
	if strings.Count(text, "(") <= MaxDepth {
		return false
	}
	lexer, depth := sqltext.NewLexer(text, mode), 0
	for t := lexer.Next(); t.Kind != sqltext.End && depth <= MaxDepth; t = lexer.Next() {
		switch t.Text {
		case "(":
			depth++
		case ")":
			depth = max(depth-1, 0)
		}
	}
	return depth > MaxDepth
}

// Parse returns the outline of the first statement in the tokens. If there is none, the result is
// an Unknown statement without tokens.
func Parse(tokens sqltext.Tokens) *Statement { return newParser(tokens).statement() }

// ParseText is like Parse, but tokenizes a text.
func ParseText(text string, mode sqltext.Mode) *Statement {
	lexer := sqltext.NewLexer(text, mode)
	s := Parse(lexer.Take(len(text)))
	s.Unknown = s.Unknown || lexer.Unterminated()
	return s
}

// Of returns the outline of a statement of a script. It parses the statement only once, so callers
// share the result, and must not modify it. Of must not be called concurrently for one statement.
func Of(s *sqltext.Statement) *Statement {
	outline, ok := s.Outline.(*Statement)
	if !ok {
		tokens := s.Tokens()
		outline = Parse(tokens)
		outline.Unknown = outline.Unknown || tokens.SkipAny(len(outline.Tokens), ";") < len(tokens)
		s.Outline = outline
	}
	return outline
}

// OfScript returns the outlines of all statements of a script; see Of.
func OfScript(script *sqltext.Script) []*Statement {
	outlines := make([]*Statement, len(script.Statements))
	for i := range outlines {
		outlines[i] = Of(&script.Statements[i])
	}
	return outlines
}

// ReadDefinition returns the outline of a stored program's definition, whose end only the parser
// can find. The lexer must stand after the given verb. It is advanced past the final semicolon,
// whose offset is returned, or to the end of the text.
func ReadDefinition(verb sqltext.Token, rest *sqltext.Lexer) (s *Statement, end int) {
	// Further statements can follow, so read a growing prefix, which keeps the total cost linear.
	ahead, tokens := *rest, sqltext.Tokens{verb}
	for n := 32; ; n *= 4 {
		more := ahead.Take(n)
		tokens = append(tokens, more...)
		if s = Parse(tokens); len(s.Tokens) < len(tokens) || len(more) < n {
			break
		}
	}
	for range s.Tokens {
		end = rest.Next().From
	}
	return s, end
}

// ParseAll returns the outlines of all statements in the tokens, except for empty ones.
func ParseAll(tokens sqltext.Tokens) (statements []*Statement) {
	p := newParser(tokens)
	for p.at = tokens.SkipAny(0, ";"); p.at < len(tokens); p.at = tokens.SkipAny(p.at, ";") {
		statements = append(statements, p.statement())
	}
	return statements
}

// ParseBody returns the outline of a stored program's body, as information_schema shows it.
func ParseBody(tokens sqltext.Tokens) *Statement {
	p := newParser(tokens)
	p.inProgram = true
	s := p.statement()
	s.Unknown = s.Unknown || tokens.SkipAny(p.at, ";") < len(tokens)
	return s
}

// parser reads tokens from left to right, and never goes back. A method that finds something
// unexpected calls fail and returns, so every loop must consume a token or end.
type parser struct {
	tokens sqltext.Tokens
	groups []group // by the index of the opening parenthesis
	at     int

	inProgram bool
	depth     int // of the statements that enclose the current one

	current  *Statement
	block    *QueryBlock // the innermost block that is being read
	position Position    // of a block that begins at the current token
	// visible counts the definitions of each common table expression that are in scope.
	visible map[string]int
	scope   []string // the common table expressions that the innermost query defines
}

// group describes a pair of parentheses.
type group struct {
	end   int32 // the index of the closing parenthesis; 0 if there is none, or if the pair is nested too deeply
	query bool  // the content is a query
}

func newParser(tokens sqltext.Tokens) *parser {
	p := &parser{tokens: tokens}
	p.findGroups()
	return p
}

// findGroups pairs the parentheses. Only the tokens after an inner pair show whether ((SELECT ...
// begins a query, an expression or a join, so this must be known before the parser gets there.
func (p *parser) findGroups() {
	open := make([]int32, 0, 16)
	for i, t := range p.tokens {
		if t.Kind != sqltext.Symbol {
			continue
		}
		switch last := len(open) - 1; {
		case t.Text == "(":
			if p.groups == nil {
				p.groups = make([]group, len(p.tokens))
			}
			open = append(open, int32(i))
		case t.Text == ";":
			open = open[:0]
		case t.Text == ")" && last >= 0:
			start := int(open[last])
			if last < MaxDepth {
				p.groups[start] = group{end: int32(i), query: p.enclosesQuery(start)}
			}
			open = open[:last]
		}
	}
}

// enclosesQuery reports whether the parenthesis at i encloses a query. The inner pairs must be
// known.
func (p *parser) enclosesQuery(i int) bool {
	inner := p.groups[i+1]
	if !inner.query {
		return p.beginsQuery(i + 1)
	}
	return p.tokens.Is(int(inner.end)+1, ")", "union", "except", "intersect", "order", "limit", "for", "lock", "into")
}

// beginsQuery reports whether the token at i is a keyword that begins a query.
func (p *parser) beginsQuery(i int) bool {
	t := p.tokens
	if t.Is(i, "with") { // not the WITH of a duality view or of a full-text search
		return t.Is(i+1, "recursive") || (t.At(i+1).IsName() && t.Is(i+2, "as", "("))
	}
	return p.isKeyword(i, "select", "table") || (t.Is(i, "values") && t.Is(i+1, "row"))
}

// atQuery reports whether a query, with or without parentheses, begins at the current token.
func (p *parser) atQuery() bool { return p.beginsQuery(p.at) || (p.is("(") && p.groups[p.at].query) }

// isKeyword reports whether token i is one of the words, and not a part of a qualified name or of a
// variable.
func (p *parser) isKeyword(i int, words ...string) bool {
	return p.tokens.Is(i, words...) && (p.tokens[i].Kind == sqltext.Symbol || !p.isNamePart(i))
}

// isNamePart reports whether the word at i is an identifier even if it is reserved.
func (p *parser) isNamePart(i int) bool {
	t := p.tokens
	touches := func(k int) bool { return t.At(k).To() == t.At(k+1).From }
	if t.Is(i+1, ".") && touches(i) && touches(i+1) && t.At(i+2).Kind == sqltext.Word {
		return true
	}
	return t.Is(i-1, ".", "@@") || (t.Is(i-1, "@") && touches(i-1))
}

func (p *parser) is(words ...string) bool { return p.isKeyword(p.at, words...) }

// accept consumes the current token if it is one of the words.
func (p *parser) accept(words ...string) bool {
	found := p.is(words...)
	if found {
		p.at++
	}
	return found
}

// acceptAll consumes a sequence of words if all of them follow.
func (p *parser) acceptAll(sequence ...string) bool {
	found := p.is(sequence[0]) && p.tokens.Match(p.at, sequence...)
	if found {
		p.at += len(sequence)
	}
	return found
}

// expect consumes one of the words, or fails.
func (p *parser) expect(words ...string) bool { return p.accept(words...) || p.fail() }

// fail marks the current statement as Unknown, and returns false.
func (p *parser) fail() bool {
	p.current.Unknown = true
	return false
}

func (p *parser) atEnd() bool { return p.at >= len(p.tokens) || p.tokens[p.at].Text == ";" }

// since returns the tokens from an earlier position up to the current one.
func (p *parser) since(start int) sqltext.Tokens { return p.tokens[start:p.at:p.at] }

// inParentheses consumes a pair of parentheses, and returns their content. It calls read at the
// first token of the content, and fails unless read consumes all of it. If read is nil, the content
// is skipped.
func (p *parser) inParentheses(read func()) sqltext.Tokens {
	if !p.expect("(") {
		return nil
	}
	start, end := p.at, int(p.groups[p.at-1].end)
	if end == 0 {
		p.fail()
		p.skipToEnd()
		return nil
	}
	if read != nil {
		read()
		if p.at != end {
			p.fail()
		}
	}
	p.at = max(p.at, end+1)
	return p.tokens[start:end:end]
}

// skipTo advances to one of the words outside parentheses, or to the end of the statement. It
// reports whether it has found a word.
func (p *parser) skipTo(words ...string) bool {
	for !p.atEnd() && !p.is(words...) {
		if p.is("(") {
			p.inParentheses(nil)
		} else {
			p.at++
		}
	}
	return !p.atEnd()
}

func (p *parser) skipToEnd() {
	for !p.atEnd() {
		p.at++
	}
}

// name consumes "name", "schema.name" or ".name", or fails.
func (p *parser) name() (n Name, ok bool) {
	start := p.at
	p.accept(".")
	schema, name, next := p.tokens.QualifiedName(p.at)
	if next == p.at {
		return n, p.fail()
	}
	p.at = next
	return Name{schema, name, p.since(start)}, true
}

// table consumes the name of a table that no query block joins.
func (p *parser) table(role Role) bool {
	n, ok := p.name()
	if ok {
		p.current.Tables = append(p.current.Tables, Table{Name: n, Role: role})
	}
	return ok
}

// tableList consumes the rest of a statement that lists tables, each of which options can follow.
func (p *parser) tableList(role Role) {
	for p.table(role) && p.skipTo(",") {
		p.at++
	}
}
