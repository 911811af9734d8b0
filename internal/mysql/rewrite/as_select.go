package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Select is a SELECT without locks that substitutes for a write or a locking read. Its parts keep
// their hints, executable comments and parameters, since a literal can have another type than a
// parameter. It calls the same functions as the original, so it is not necessarily free of side
// effects.
type Select struct {
	Text string
	// Parameters has, for each ? in Text, the position of that parameter in the original.
	Parameters []int
	// OmitsOnDuplicate is set if the original has ON DUPLICATE KEY UPDATE.
	OmitsOnDuplicate bool
}

// AsSelect returns a SELECT of the rows that a statement reads, and of the values that it computes.
// It reports false if there is nothing to select, or if it cannot read the statement.
func AsSelect(text string, mode sqltext.Mode) (Select, bool) { return asSelect(text, mode, true) }

// AsSelectOfRows is like AsSelect, but omits the values that an UPDATE assigns.
func AsSelectOfRows(text string, mode sqltext.Mode) (Select, bool) {
	return asSelect(text, mode, false)
}

func asSelect(text string, mode sqltext.Mode, assigned bool) (Select, bool) {
	s := syntax.ParseWhole(text, mode)
	if s.Unknown {
		return Select{}, false
	}
	b, found := newSelectBuilder(text, mode, s), true
	switch s.Kind {
	case syntax.Query:
		b.copy("", s.Tokens)
	case syntax.Update:
		b.replaceVerb(s)
		if assigned {
			b.addValues(valuesOf(s))
		}
		b.copy(" FROM", s.Main.From)
		last := s.Assignments[len(s.Assignments)-1].Value
		b.copy("", s.Tokens[b.indexOf(last)+len(last):])
	case syntax.Delete:
		b.replaceVerb(s)
		b.copy(" FROM", s.Tokens[b.indexOf(s.Main.From):])
	case syntax.Insert, syntax.Replace, syntax.Set, syntax.Do:
		if s.Source != nil {
			b.copy("", s.Source)
		} else {
			b.out.WriteString("SELECT 1")
			found = b.addValues(valuesOf(s))
		}
	default:
		found = false
	}
	return Select{strings.TrimSpace(b.out.String()), b.parameters, s.OnDuplicate != nil}, found
}

// valuesOf returns the expressions that a statement inserts, assigns or evaluates.
func valuesOf(s *syntax.Statement) (values []sqltext.Tokens) {
	if s.Kind == syntax.Do {
		return s.Tokens.From(1).Split(",")
	}
	for _, row := range s.Rows {
		values = append(values, row.Split(",")...)
	}
	for _, a := range s.Assignments {
		values = append(values, a.Value)
	}
	return values
}

// selectBuilder assembles a SELECT from parts of a statement.
type selectBuilder struct {
	text   []byte // the statement, with spaces in place of what no SELECT may have
	tokens sqltext.Tokens
	marks  []int // the offsets of the parameters

	out        strings.Builder
	parameters []int
}

// newSelectBuilder erases the locking clauses, INTO with user variables, and the final semicolons.
func newSelectBuilder(text string, mode sqltext.Mode, s *syntax.Statement) *selectBuilder {
	b := &selectBuilder{text: []byte(text), tokens: s.Tokens}
	erase := func(tokens sqltext.Tokens) {
		for _, t := range tokens {
			copy(b.text[t.From:], strings.Repeat(" ", len(t.Text)))
		}
	}
	for _, block := range s.Blocks {
		erase(slices.Concat(block.Locks...))
		if block.Into.Is(0, "@") {
			erase(s.Tokens[b.indexOf(block.Into)-1:][:len(block.Into)+1])
		}
	}
	for _, t := range sqltext.Tokenize(text, mode) {
		if t.Is("?") {
			b.marks = append(b.marks, t.From)
		} else if t.Is(";") {
			b.text[t.From] = ' '
		}
	}
	return b
}

// indexOf returns the position of a part of the statement, which must not be empty, among its
// tokens.
func (b *selectBuilder) indexOf(part sqltext.Tokens) int {
	i, _ := slices.BinarySearchFunc(b.tokens, part[0].From, func(t sqltext.Token, from int) int { return t.From - from })
	return i
}

// extent returns the offsets of a part of the statement, with the comments around it.
func (b *selectBuilder) extent(part sqltext.Tokens) (from, to int) {
	i := b.indexOf(part)
	from, to = b.tokens.At(i-1).To(), len(b.text)
	if i+len(part) < len(b.tokens) {
		to = b.tokens[i+len(part)].From
	}
	return from, to
}

// replaceVerb begins the SELECT with the common table expressions and the optimizer hints of an
// UPDATE or DELETE.
func (b *selectBuilder) replaceVerb(s *syntax.Statement) {
	b.copy("", s.With)
	b.out.WriteString("SELECT ")
	if hint, _, ok := strings.Cut(strings.TrimSpace(string(b.text[s.Main.Verb[0].To():])), "*/"); ok && strings.HasPrefix(hint, "/*+") {
		b.out.WriteString(hint + "*/ ")
	}
	b.out.WriteString("*")
}

// addValues selects expressions. It omits DEFAULT, and literals and parameters that stand alone,
// and reports whether there is anything else.
func (b *selectBuilder) addValues(values []sqltext.Tokens) (found bool) {
	for _, value := range values {
		if len(value) == 0 {
			continue
		}
		if from, to := b.extent(value); len(value) > 1 || strings.Contains(string(b.text[from:to]), "/*!") {
			b.copy(",", value)
			found = true
		}
	}
	return found
}

// copy appends a keyword, and then a part of the statement with its parameters.
func (b *selectBuilder) copy(keyword string, part sqltext.Tokens) {
	if len(part) == 0 {
		return
	}
	from, to := b.extent(part)
	b.out.WriteString(keyword + string(b.text[from:to]))
	if to == len(b.text) { // the text can end in a comment
		b.out.WriteString("\n")
	}
	b.out.WriteString(" ")
	for n, _ := slices.BinarySearch(b.marks, from); n < len(b.marks) && b.marks[n] < to; n++ {
		b.parameters = append(b.parameters, n)
	}
}
