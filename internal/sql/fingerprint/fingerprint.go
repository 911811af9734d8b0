// Package fingerprint reduces SQL statements to a form without literals, comments or differences in
// spelling.
//
// A statement and its digest text in the Performance Schema have the same fingerprint. Two
// statements with the same MySQL digest therefore also have the same fingerprint. Unlike a digest,
// a fingerprint does not depend on the server's version, and ignores the case of names. A
// fingerprint is SQL text in lowercase, and fingerprinting it again does not change it. For
// example:
//
//	select * from t where a in ( ? ) and b = ? limit ? , ?
//
// Stored rules contain this exact form, so it must not change. The general form also ignores
// differences that MySQL's digests keep; see general.go.
package fingerprint

import (
	"bytes"
	"iter"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// MaxLength limits the length of a Pattern, in bytes.
	MaxLength = 4096
	// An exact and a general fingerprint are truncated shortly after these lengths.
	maxExact, maxGeneral = 2 * MaxLength, 1 << 20
)

// Statement holds both fingerprints of a statement.
type Statement struct{ Exact, General []byte }

// Each yields the fingerprints of each statement in a text. They are valid only until the next
// iteration.
func Each(text string, mode sqltext.Mode) iter.Seq[Statement] {
	return func(yield func(Statement) bool) {
		var memory [512]byte
		lexer := sqltext.NewLexer(text, mode)
		for more := true; more; {
			var s Statement
			if s, more = readBoth(&lexer, memory[:0]); len(s.Exact) > 0 && !yield(s) {
				return
			}
		}
	}
}

// readBoth returns the fingerprints of the lexer's next statement, and may use b for them. The second
// result is false at the end of the text.
func readBoth(lexer *sqltext.Lexer, b []byte) (s Statement, more bool) {
	start := *lexer
	var g generalizer
	f, more := read(lexer, b, &g)
	s.General = f.trimmed()
	if g.differs {
		f, _ = read(&start, nil, nil)
	}
	s.Exact = f.trimmed()
	return s, more
}

// form is a fingerprint that is being built. It has a space before and after each token.
type form []byte

func (f form) trimmed() []byte { return f[1:max(1, len(f)-1)] }

// read appends the fingerprint of the lexer's next statement to b: the general one, or the exact one if
// g is nil. The second result is false at the end of the text.
func read(lexer *sqltext.Lexer, b []byte, g *generalizer) (f form, more bool) {
	f = append(b, ' ')
	compound := false // the statement defines a stored program, whose body has semicolons
	for t := lexer.Next(); t.Kind != sqltext.End; {
		if t.Is(";") && !compound {
			return f, true
		}
		compound = compound || (t.Is("begin") && (bytes.HasPrefix(f, []byte(" create ")) || bytes.HasPrefix(f, []byte(" alter "))))
		following := lexer.Next()
		if t.Is("@") && following.From == t.To() && (following.Kind != sqltext.Symbol || following.Is("?")) { // a user variable or a host
			following = lexer.Next()
		}
		switch {
		case introduces(t, following), t.Is(";") && following.Kind == sqltext.End:
		case g != nil && len(f) <= maxGeneral:
			f = g.add(f, t, following)
		case g == nil && len(f) <= maxExact:
			f = f.add(t)
		}
		t = following
	}
	return f, false
}

// introduces reports whether a token is the prefix of a literal, as in X'1F' or _binary 'a'.
func introduces(t, next sqltext.Token) bool {
	return t.Kind == sqltext.Word && ((t.Text[0] == '_' && (next.Kind == sqltext.String || next.Kind == sqltext.Number || next.Is("x", "b"))) ||
		(next.Kind == sqltext.String && t.To() == next.From && t.Is("x", "b", "n")))
}

func (f form) ends(suffix string) bool {
	return len(f) >= len(suffix) && string(f[len(f)-len(suffix):]) == suffix
}

func (f form) add(t sqltext.Token) form {
	switch {
	case t.Is("@"):
		return append(f, "@? "...)
	case t.Kind == sqltext.String, t.Kind == sqltext.Number, t.Is("?"), t.Is("null") && !f.ends(" is ") && !f.ends(" is not ") && !f.ends(" . "):
		return f.addValue()
	case t.Is("null") && !f.ends(" . "):
		return append(f, "null "...)
	case t.Text == "``": // a digest text omits an empty name
		return f
	case t.IsName():
		return f.addName(t)
	case t.Is(">") && f.ends(" < "):
		return append(f[:len(f)-2], "! = "...)
	case t.Is(")"):
		return append(f, ") "...).reduceList()
	}
	return append(append(f, t.Text...), ' ')
}

// addValue adds the placeholder "?" for a literal, and removes any + or - signs before it. A list
// of more than two literals is shortened to two placeholders.
func (f form) addValue() form {
	for (f.ends(" - ") || f.ends(" + ")) && f[:len(f)-2].expectsOperand() {
		f = f[:len(f)-2]
	}
	if f.ends("? , ? , ") { // as in MySQL, this also shortens a list that begins with a user variable (@?)
		return f[:len(f)-2]
	}
	return append(f, "? "...)
}

// expectsOperand reports whether a following + or - is a sign rather than an operator.
func (f form) expectsOperand() bool {
	last := f[bytes.LastIndexByte(f[:len(f)-1], ' ')+1 : len(f)-1]
	switch string(last) {
	case "select", "where", "and", "or", "xor", "not", "between", "like", "regexp", "interval", "div", "mod", "case", "when", "then", "else",
		"default", "return", "if", "elseif", "while", "until", "every", "at", "starts", "ends":
		return true
	}
	return len(last) == 1 && strings.IndexByte("(,=<>|&+-*/%^", last[0]) >= 0
}

// reduceList shortens the list that a closing parenthesis has just ended. An IN list of literals
// becomes one placeholder, and more than two rows of literals become two rows.
func (f form) reduceList() form {
	const one, several = "( ? ) ", "( ? , ? ) "
	switch {
	case f.ends(" in " + several):
		return append(f[:len(f)-len(several)], one...)
	case f.ends(one + ", " + one + ", " + one):
		return f[:len(f)-len(", "+one)]
	case f.ends(several + ", " + several + ", " + several):
		return f[:len(f)-len(", "+several)]
	}
	return f
}

// addName adds a keyword or an identifier, in lowercase. It treats both alike, because only the
// server's parser can tell them apart.
func (f form) addName(t sqltext.Token) form {
	from, name := len(f), t.Value()
	plain := name != "" && name[0] > '9' && !strings.EqualFold(name, "null")
	for i := range len(name) {
		c := name[i]
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		plain = plain && ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '$')
		f = append(f, c)
	}
	if !plain {
		f = append(f[:from], sqltext.Name(string(f[from:]))...)
	} else if synonym, ok := synonyms[string(f[from:])]; ok {
		f = append(f[:from], synonym...)
	}
	return append(f, ' ')
}

// synonyms maps each keyword that has synonyms in MySQL's lexer to one canonical spelling.
var synonyms = func() map[string]string {
	m := map[string]string{}
	for _, group := range []string{
		"any some", "bigint int8", "char character", "columns fields", "curdate current_date", "curtime current_time",
		"database schema", "databases schemas", "decimal dec", "describe explain", "distinct distinctrow", "double float8", "float float4",
		"geometrycollection geomcollection", "int integer int4", "io_thread relay_thread", "mediumint middleint int3", "ndb ndbcluster",
		"now current_timestamp localtime localtimestamp", "regexp rlike", "smallint int2", "std stddev stddev_pop", "substring substr mid",
		"tinyint int1", "user session_user system_user", "varchar varcharacter", "variance var_pop",
		"second sql_tsi_second", "minute sql_tsi_minute", "hour sql_tsi_hour", "day sql_tsi_day", "week sql_tsi_week", "month sql_tsi_month",
		"quarter sql_tsi_quarter", "year sql_tsi_year",
	} {
		words := strings.Fields(group)
		for _, word := range words[1:] {
			m[word] = words[0]
		}
	}
	return m
}()
