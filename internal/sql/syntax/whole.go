package syntax

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ParseWhole returns an outline whose Tokens cover all of a text, even if it is Unknown. The text
// can be a statement or the body of a stored program. Several statements become a Block.
func ParseWhole(text string, mode sqltext.Mode) *Statement { return ParseUpTo(text, mode, len(text)) }

// ParseUpTo is like ParseWhole, but reads at most limit tokens, which bounds its use of memory. The
// outline of a longer text is Unknown.
func ParseUpTo(text string, mode sqltext.Mode, limit int) *Statement {
	lexer := sqltext.NewLexer(text, mode)
	tokens := lexer.Take(limit)
	p := newParser(tokens)
	p.inProgram = !tokens.Is(0, "begin") || tokens.SkipAny(1, "work", ";") < len(tokens)
	s := p.statement()
	if !s.Unknown && tokens.SkipAny(p.at, ";") < len(tokens) {
		p.current = &Statement{Kind: Block, Tokens: tokens}
		body := []*Statement{s}
		for p.at = tokens.SkipAny(p.at, ";"); p.at < len(tokens); p.at = tokens.SkipAny(p.at, ";") {
			body = append(body, p.statement())
		}
		s = p.current
		s.Branches = []Branch{{Body: body}}
	}
	if s.Unknown = s.Unknown || lexer.Next().Kind != sqltext.End || lexer.Unterminated(); s.Unknown {
		s.Tokens = tokens
	}
	return s
}

// Text returns the statement with one space in place of white space and comments.
func (s *Statement) Text() string { return s.Tokens.Join() }

// WithoutBody returns the part of a stored program's definition that precedes the body. It returns
// any other statement unchanged.
func (s *Statement) WithoutBody() *Statement {
	body := s.Body()
	if body == nil || len(body.Tokens) == 0 {
		return s
	}
	head := *s
	head.Tokens = s.Tokens[:slices.Index(s.Tokens, body.Tokens[0])]
	head.Branches = nil
	return &head
}

// Mention returns the first of the lowercase phrases, such as "into outfile", that occurs anywhere
// in the statement, as it is written there. It returns "" if there is none. An unquoted name can be
// taken for a keyword, so Mention suits only checks that may report too much.
func (s *Statement) Mention(phrases ...string) string {
	for _, phrase := range phrases {
		words := strings.Fields(phrase)
		for i := range s.Tokens {
			if s.Tokens.Match(i, words...) {
				return s.Tokens[i : i+len(words)].Join()
			}
		}
	}
	return ""
}

// Mentions reports whether Mention finds one of the phrases.
func (s *Statement) Mentions(phrases ...string) bool { return s.Mention(phrases...) != "" }

// Values returns the words, quoted names, strings and numbers of the statement, without quotes.
func (s *Statement) Values() (values []string) {
	for _, t := range s.Tokens {
		if t.Kind != sqltext.Symbol {
			values = append(values, t.Value())
		}
	}
	return values
}

// TableOption returns the value of an option of CREATE TABLE or ALTER TABLE, given its lowercase
// name.
func (s *Statement) TableOption(name string) (value string, ok bool) {
	if s.DDL == nil {
		return "", false
	}
	option := s.DDL.Option(s.Tokens, name)
	return option.At(len(option) - 1).Value(), option != nil
}

// Like returns the table that CREATE TABLE ... LIKE copies.
func (s *Statement) Like() (source Name, ok bool) {
	if s.DDL == nil || !s.DDL.Is(ddl.Create, ddl.Table) || !s.Tokens.Is(s.Tokens.Skip(s.DDL.Next, "("), "like") || len(s.Tables) < 2 {
		return Name{}, false
	}
	return s.Tables[1].Name, true
}

// HistogramAction is what ANALYZE TABLE does to histograms.
type HistogramAction uint8

// The actions on histograms.
const (
	KeepsHistograms HistogramAction = iota
	UpdatesHistograms
	DropsHistograms
)

// Histograms returns the statement's action on histograms.
func (s *Statement) Histograms() HistogramAction {
	switch {
	case s.DDL == nil || s.DDL.Verb != ddl.Analyze:
	case s.Tokens.Is(s.DDL.Next, "update"):
		return UpdatesHistograms
	case s.Tokens.Is(s.DDL.Next, "drop"):
		return DropsHistograms
	}
	return KeepsHistograms
}
