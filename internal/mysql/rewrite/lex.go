package rewrite

import "strings"

type kind uint8

const (
	word  kind = iota // a bare name, keyword or number
	ident             // a name in backquotes
	str               // a string in either kind of quotes
	punct             // one byte, or @@
)

// token is a piece of a statement, with its place in the text.
type token struct {
	kind     kind
	from, to int
	text     string // of words in lower case, of the others as written, without quotes
}

func (t token) is(words ...string) bool {
	if t.kind != word && t.kind != punct {
		return false
	}
	for _, w := range words {
		if t.text == w {
			return true
		}
	}
	return false
}

// mariaDB is the first version in a comment that only MariaDB executes.
const mariaDB = 100000

// lexer cuts a text into tokens. What stands in a comment that the server executes, such
// as /*!40101 SET NAMES utf8 */, counts; other comments do not. Bytes of characters that
// are not ASCII count as letters.
type lexer struct {
	text   string
	at     int
	inside bool // in a comment that the server executes
}

// next returns false at the end of the text.
func (l *lexer) next() (token, bool) {
	for l.at < len(l.text) {
		switch c := l.text[l.at]; {
		case isSpace(c):
			l.at++
		case l.inside && l.starts("*/"):
			l.at, l.inside = l.at+2, false
		case c == '#', l.starts("--") && (l.at+2 == len(l.text) || isSpace(l.text[l.at+2])):
			l.skipPast("\n")
		case l.starts("/*"):
			l.comment()
		case c == '\'', c == '"', c == '`':
			return l.quoted(c), true
		case isLetter(c):
			from := l.at
			for l.at < len(l.text) && isLetter(l.text[l.at]) {
				l.at++
			}
			return token{word, from, l.at, strings.ToLower(l.text[from:l.at])}, true
		default:
			from := l.at
			if l.at++; c == '@' && l.starts("@") {
				l.at++
			}
			return token{punct, from, l.at, l.text[from:l.at]}, true
		}
	}
	return token{}, false
}

func (l *lexer) starts(with string) bool { return strings.HasPrefix(l.text[l.at:], with) }

func (l *lexer) skipPast(end string) {
	i := strings.Index(l.text[l.at:], end)
	if i < 0 {
		l.at = len(l.text)
		return
	}
	l.at += i + len(end)
}

// comment goes past a comment, or into one that the server executes.
func (l *lexer) comment() {
	if !l.starts("/*!") {
		l.skipPast("*/")
		return
	}
	at, version := l.at+3, 0
	for at < len(l.text) && at < l.at+9 && l.text[at] >= '0' && l.text[at] <= '9' {
		version = version*10 + int(l.text[at]-'0')
		at++
	}
	if version >= mariaDB {
		l.skipPast("*/")
		return
	}
	l.at, l.inside = at, true
}

func (l *lexer) quoted(quote byte) token {
	from := l.at
	var b strings.Builder
	for l.at++; l.at < len(l.text); l.at++ {
		c := l.text[l.at]
		switch {
		case c == quote && l.at+1 < len(l.text) && l.text[l.at+1] == quote:
			l.at++
		case c == quote:
			l.at++
			return token{quotedKind(quote), from, l.at, b.String()}
		case c == '\\' && quote != '`' && l.at+1 < len(l.text):
			b.WriteByte(c)
			l.at++
			c = l.text[l.at]
		}
		b.WriteByte(c)
	}
	return token{quotedKind(quote), from, l.at, b.String()}
}

func quotedKind(quote byte) kind {
	if quote == '`' {
		return ident
	}
	return str
}

func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

func isLetter(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_' || c == '$' || c >= 0x80
}
