package sqltext

import (
	"slices"
	"strings"
)

// Kind is the class of a token.
type Kind uint8

// The classes of tokens.
const (
	End    Kind = iota // the end of the text
	Word               // a keyword or an unquoted identifier; directly after @ it can contain dots
	Quoted             // a quoted identifier
	String             // a string literal; a prefix such as N, X or _utf8mb4 is a separate Word
	Number             // an unsigned numeric literal, also 0x1F and 0b01
	Symbol             // @@, := or any other single byte
)

// Token is one lexical unit of a statement.
type Token struct {
	Text string // as written, including quotes
	From int    // offset in the statement
	Kind Kind

	escapes  bool
	encoding Encoding
}

// To returns the offset of the first byte after the token.
func (t Token) To() int { return t.From + len(t.Text) }

// Is reports whether the token is one of the given keywords or symbols, which must be in lowercase.
func (t Token) Is(words ...string) bool {
	if t.Kind != Word && t.Kind != Symbol {
		return false
	}
	for _, w := range words {
		if len(w) == len(t.Text) && strings.EqualFold(w, t.Text) {
			return true
		}
	}
	return false
}

// IsName reports whether the token can be an identifier.
func (t Token) IsName() bool { return t.Kind == Word || t.Kind == Quoted }

// Lower returns Value with ASCII letters in lowercase.
func (t Token) Lower() string {
	value := t.Value()
	b := []byte(value)
	for i := 0; i < len(b); i += t.encoding.Width(value[i:]) {
		if b[i] >= 'A' && b[i] <= 'Z' {
			b[i] += 'a' - 'A'
		}
	}
	return string(b)
}

// Value returns the text without quotes and escape sequences, in the statement's character set.
func (t Token) Value() string {
	if t.Kind != Quoted && t.Kind != String {
		return t.Text
	}
	if tag := dollarTag(t.Text); tag != "" {
		return strings.TrimSuffix(t.Text[len(tag):], tag)
	}
	quote, rest := t.Text[0], t.Text[1:]
	if end := strings.IndexByte(rest, quote); end >= 0 && end == len(rest)-1 && strings.IndexByte(rest, '\\') < 0 {
		return rest[:end]
	}
	var b strings.Builder
	for rest != "" {
		n := t.encoding.Width(rest)
		switch {
		case rest[0] == quote && len(rest) == 1:
		case rest[0] == quote:
			b.WriteByte(quote)
			n = 2
		case rest[0] == '\\' && t.escapes && len(rest) > 1:
			b.WriteString(unescape(rest[:2]))
			n = 2
		default:
			b.WriteString(rest[:n])
		}
		rest = rest[n:]
	}
	return b.String()
}

// unescape returns the value of a two-byte escape sequence.
func unescape(sequence string) string {
	if i := strings.IndexByte("0bnrtZ", sequence[1]); i >= 0 {
		return "\x00\b\n\r\t\x1a"[i : i+1]
	}
	if sequence[1] == '%' || sequence[1] == '_' {
		return sequence // the backslash is kept, so that LIKE sees the escape
	}
	return sequence[1:]
}

// Tokens is a sequence of tokens. Its methods accept out-of-range indexes without a panic.
type Tokens []Token

// Tokenize returns all tokens of a text.
func Tokenize(text string, mode Mode) Tokens { return Head(text, mode, len(text)) }

// Head returns the first n tokens of a text, or all of them if there are fewer.
func Head(text string, mode Mode, n int) Tokens {
	l := NewLexer(text, mode)
	return l.Take(n)
}

// add appends a token. It doubles the capacity, whereas append would copy a long list many times.
func (s Tokens) add(t Token) Tokens {
	if len(s) == cap(s) {
		s = slices.Grow(s, max(len(s), 4))
	}
	return append(s, t)
}

// At returns the token at i, or an End token.
func (s Tokens) At(i int) Token {
	if i < 0 || i >= len(s) {
		return Token{}
	}
	return s[i]
}

// Is reports whether the token at i is one of the given keywords or symbols.
func (s Tokens) Is(i int, words ...string) bool { return i >= 0 && i < len(s) && s[i].Is(words...) }

// Match reports whether the given sequence of keywords or symbols begins at token i. As in Find, a
// word after a dot or an @ is an identifier and does not match.
func (s Tokens) Match(i int, sequence ...string) bool {
	for k, word := range sequence {
		if !s.Is(i+k, word) {
			return false
		}
	}
	return s.At(i).Kind == Symbol || !s.Is(i-1, ".", "@", "@@")
}

// Skip checks whether the given sequence of keywords or symbols begins at token i. If so, it
// returns the index after the sequence. Otherwise it returns i.
func (s Tokens) Skip(i int, sequence ...string) int {
	if s.Match(i, sequence...) {
		return i + len(sequence)
	}
	return i
}

// SkipAny skips a run of the given keywords or symbols, in any order, starting at token i. It
// returns the index after that run.
func (s Tokens) SkipAny(i int, words ...string) int {
	for s.Is(i, words...) {
		i++
	}
	return i
}

// SkipParentheses returns the index after the parenthesized list that begins at i, or else i.
func (s Tokens) SkipParentheses(i int) int {
	if !s.Is(i, "(") {
		return i
	}
	if end := s.Find(i+1, ")"); end >= 0 {
		return end + 1
	}
	return len(s)
}

// SkipIfExists returns the index after an IF [NOT] EXISTS clause that begins at i, or else i.
func (s Tokens) SkipIfExists(i int) int {
	return s.Skip(s.Skip(i, "if", "exists"), "if", "not", "exists")
}

// From returns the tokens from i on.
func (s Tokens) From(i int) Tokens { return s[min(max(i, 0), len(s)):] }

// Find searches for any of the given keywords or symbols outside parentheses, starting at the given
// index. It returns the index of the first match, or -1. A word after a dot or an @ is an
// identifier and does not match.
func (s Tokens) Find(from int, words ...string) int {
	depth := 0
	for i := max(from, 0); i < len(s); i++ {
		switch {
		case depth == 0 && s[i].Is(words...) && (s[i].Kind == Symbol || !s.Is(i-1, ".", "@", "@@")):
			return i
		case s[i].Is("("):
			depth++
		case s[i].Is(")"):
			depth--
		}
	}
	return -1
}

// Split divides the tokens at each separator that is outside parentheses.
func (s Tokens) Split(separator string) []Tokens {
	var parts []Tokens
	for i := s.Find(0, separator); i >= 0; i = s.Find(0, separator) {
		parts, s = append(parts, s[:i]), s[i+1:]
	}
	return append(parts, s)
}

// QualifiedName reads an object name of the form "name" or "schema.name", starting at token i. It
// also returns the index of the next token. If token i is not an identifier, that index is i.
func (s Tokens) QualifiedName(i int) (schema, name string, next int) {
	switch {
	case !s.At(i).IsName():
		return "", "", i
	case s.Is(i+1, ".") && s.At(i+2).IsName():
		return s[i].Value(), s[i+2].Value(), i + 3
	}
	return "", s[i].Value(), i + 1
}

// Object returns the index of the keyword, such as TABLE or TRIGGER, that names the kind of object
// in a CREATE, ALTER or DROP statement. It returns -1 for other statements.
func (s Tokens) Object() int {
	if !s.Is(0, "create", "alter", "drop") {
		return -1
	}
	for i := 1; i < len(s); {
		switch {
		case s.Is(i, "or", "replace", "temporary", "unique", "fulltext", "spatial", "aggregate", "undo", "online", "ignore",
			"json", "relational", "duality", "materialized", "external", "(", ")"):
			i++
		case s.Is(i, "algorithm", "definer", "sql"): // ALGORITHM = x, DEFINER = user, SQL SECURITY x
			i += 3
		case s.Is(i, "@") && s.At(i+1).From > s[i].To(): // the definer has an empty host
			i++
		case s.Is(i, "@"): // the definer's host
			i += 2
		default:
			return i
		}
	}
	return -1
}

// DefinesProgram reports whether the tokens begin the definition of a stored program, whose body
// can contain other statements.
func (s Tokens) DefinesProgram() bool {
	return (s.Is(0, "create") && s.Is(s.Object(), "procedure", "function", "trigger", "event")) ||
		(s.Is(0, "alter") && s.Is(s.Object(), "event"))
}

// Join returns the text of the tokens, with one space in place of white space and comments.
func (s Tokens) Join() string { return s.JoinFunc(func(t Token) string { return t.Text }) }

// JoinFunc is like Join, but calls a function for the text of each token.
func (s Tokens) JoinFunc(text func(Token) string) string {
	var b strings.Builder
	for i, t := range s {
		if i > 0 && t.From > s[i-1].To() {
			b.WriteByte(' ')
		}
		b.WriteString(text(t))
	}
	return b.String()
}
