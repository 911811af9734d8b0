package rewrite

import (
	"slices"
	"strings"
)

// PickedBy tells which columns of its table an UPDATE compares with one value each, so that it finds
// no rows but those that have all of them. It answers nothing for other statements, and where it is
// not sure: a text with a backslash may mean two things.
func PickedBy(text string) (table string, columns []string) {
	l := lexer{text: text}
	one, more := l.statement()
	if more {
		if _, more = l.next(); more {
			return "", nil
		}
	}
	set := one.find(1, "set")
	where := one.find(set+1, "where")
	if !one.is(0, "update") || set < 0 || where < 0 || strings.Contains(text, `\`) || strings.Contains(text, "/*!") {
		return "", nil
	}
	target := one.tokens[1:set]
	for len(target) > 1 && target[0].is("low_priority", "ignore") {
		target = target[1:]
	}
	table, n := qualified(target)
	if rest := target[n:]; n == 0 || len(rest) > 2 || len(rest) == 2 && !rest[0].is("as") || slices.ContainsFunc(rest, func(t token) bool { return !t.names() }) {
		return "", nil
	}
	for rest := one.tokens[where+1:]; ; rest = rest[1:] {
		column, n := qualified(rest)
		if n == 0 {
			return "", nil
		}
		rest = rest[n:]
		if n = one.constant(rest); n > 0 {
			columns = append(columns, column)
		} else if n = nullTest(rest); n == 0 {
			return "", nil
		}
		if rest = rest[n:]; len(rest) == 0 || rest[0].is("limit", "order") {
			return table, columns
		}
		if !rest[0].is("and") {
			return "", nil
		}
	}
}

func (t token) names() bool { return t.kind == ident || t.kind == word && !isNumber(t.text) }

func isNumber(s string) bool { return strings.Trim(s, "0123456789") == "" }

// qualified reads a name with those before it, such as schema.table, and returns the last one and how
// many tokens they are.
func qualified(tokens []token) (name string, n int) {
	for len(tokens) > n && tokens[n].names() {
		name = tokens[n].text
		if n++; len(tokens) <= n || !tokens[n].is(".") {
			return strings.ToLower(name), n
		}
		n++
	}
	return "", 0
}

// constant returns how many tokens a comparison for equality with one value has, or 0.
func (s statement) constant(tokens []token) int {
	if len(tokens) < 2 || !tokens[0].is("=") {
		return 0
	}
	switch v := tokens[1]; {
	case v.is("?"), v.kind == word && isNumber(v.text):
		return 2
	case v.kind == str && s.text[v.from] == '\'': // the others may be names
		return 2
	}
	return 0
}

// nullTest returns how many tokens a test for NULL has, or 0.
func nullTest(tokens []token) int {
	switch s := (statement{tokens: tokens}); {
	case !s.is(0, "is"):
	case s.is(1, "null"):
		return 2
	case s.is(1, "not") && s.is(2, "null"):
		return 3
	}
	return 0
}
