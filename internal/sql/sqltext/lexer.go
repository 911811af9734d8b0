package sqltext

import (
	"strconv"
	"strings"
)

// Lexer returns the tokens of a text one by one, without allocating. It skips comments and
// optimizer hints, but tokenizes the contents of the executable comments that the server would
// execute. To look ahead, copy the Lexer value and read from the copy.
type Lexer struct {
	// The caller may change Mode between tokens, because the server's settings can also change
	// between the statements of one text.
	Mode Mode

	text         string
	at           int
	context      context
	executable   bool // inside /*! ... */
	unterminated bool
}

// context tells what kind of token directly precedes the current position, without white space in
// between. It affects how the next token is read.
type context uint8

const (
	afterOther     context = iota
	afterName              // after a name, a dot is a qualifier and not a decimal point
	afterQualifier         // after a qualifying dot, digits begin an identifier
	afterAt                // after @, dots are part of the name
)

// dollarQuotesVersion is the first server version with dollar-quoted strings.
const dollarQuotesVersion = 80100

// NewLexer returns a lexer at the beginning of text.
func NewLexer(text string, mode Mode) Lexer { return Lexer{text: text, Mode: mode} }

// Unterminated reports whether the text has ended inside a string, a quoted identifier or a comment.
func (l *Lexer) Unterminated() bool { return l.unterminated }

// InExecutableComment reports whether the last token is inside /*! ... */.
func (l *Lexer) InExecutableComment() bool { return l.executable }

// Next returns the next token. At the end of the text, it keeps returning a token of kind End.
func (l *Lexer) Next() Token {
	previous, before := l.context, l.at
	l.skipIgnored()
	if l.at != before {
		previous = afterOther
	}
	t := Token{From: l.at, encoding: l.Mode.Encoding}
	if l.at == len(l.text) {
		l.unterminated = l.unterminated || l.executable
		return t
	}
	l.context = afterOther
	switch c := l.text[l.at]; {
	case c == '`', c == '"' && l.Mode.ANSIQuotes:
		t.Kind = Quoted
		l.quoted(c, false)
	case c == '\'', c == '"':
		t.Kind, t.escapes = String, !l.Mode.NoBackslashEscapes
		l.quoted(c, t.escapes)
	case previous == afterOther && (isDigit(c) || c == '.') && l.number():
		t.Kind = Number
	case previous == afterOther && c == '$' && l.dollarQuoted():
		t.Kind = String
	case wordBytes[c], previous == afterAt && c == '.':
		t.Kind, l.context = Word, afterName
		l.word(previous == afterAt)
	default:
		t.Kind = Symbol
		l.symbol(c)
	}
	t.Text = l.text[t.From:l.at]
	return t
}

// Take returns the next n tokens, or all remaining ones if there are fewer.
func (l *Lexer) Take(n int) Tokens {
	var tokens Tokens
	for range n {
		t := l.Next()
		if t.Kind == End {
			break
		}
		tokens = tokens.add(t)
	}
	return tokens
}

// peek returns the byte at an offset from the current position, or 0 after the end.
func (l *Lexer) peek(offset int) byte {
	if l.at+offset < len(l.text) {
		return l.text[l.at+offset]
	}
	return 0
}

func (l *Lexer) skipIgnored() {
	for l.at < len(l.text) {
		switch c := l.text[l.at]; {
		case c > '/' && c < 0x80:
			return
		case l.isSpace(c), c == 0 && l.at+1 == len(l.text): // some clients send the terminating NUL of a C string
			l.at++
		case c == '#', c == '-' && l.peek(1) == '-' && (l.peek(2) <= ' ' || l.peek(2) == 0x7f || l.isSpace(l.peek(2))):
			l.skipLine()
		case c == '/' && l.peek(1) == '*':
			l.comment()
		case c == '*' && l.executable && l.peek(1) == '/':
			l.at, l.executable = l.at+2, false
		default:
			return
		}
	}
}

// skipLine skips a comment that ends at a newline or a NUL byte.
func (l *Lexer) skipLine() {
	for c := l.peek(0); c != '\n' && c != 0; c = l.peek(0) {
		l.at++
	}
}

func (l *Lexer) skipPast(end string) (found bool) {
	_, rest, found := strings.Cut(l.text[l.at:], end)
	l.at = len(l.text) - len(rest)
	return found
}

// comment skips a /* */ comment. For an executable comment that the server would execute, it skips
// only the opening marker, so that the contents are tokenized.
func (l *Lexer) comment() {
	l.at += 2
	if l.peek(0) != '!' {
		l.unterminated = !l.skipPast("*/")
		return
	}
	l.at++
	n := l.digits(0)
	if n < 5 {
		l.executable = true
		return
	}
	if n != 6 || !l.isSpace(l.peek(6)) {
		n = 5
	}
	version, _ := strconv.Atoi(l.text[l.at : l.at+n]) // cannot fail: the text is only digits
	l.at += n
	if version <= l.Mode.Version || (l.Mode.Version == 0 && version < 100000) {
		l.executable = true
		return
	}
	l.skipVersioned()
}

// skipVersioned skips an executable comment that requires a later server version. Such a comment
// can contain one level of nested comments.
func (l *Lexer) skipVersioned() {
	for l.at < len(l.text) {
		switch c := l.text[l.at]; {
		case c == '/' && l.peek(1) == '*':
			l.at += 2
			l.skipPast("*/")
		case c == '*' && l.peek(1) == '/':
			l.at += 2
			return
		default:
			l.at++
		}
	}
	l.unterminated = true
}

func (l *Lexer) quoted(quote byte, escapes bool) {
	text := l.text
	for i := l.at + 1; i < len(text); i++ {
		if i-l.at > shortQuoted && l.Mode.Encoding < GBK { // no multibyte character contains a quote or a backslash
			i = skipToQuote(text, i, quote, escapes)
		}
		switch c := text[i]; {
		case c >= 0x80:
			i += l.Mode.Encoding.Width(text[i:]) - 1
		case c == '\\' && escapes, c == quote && i+1 < len(text) && text[i+1] == quote:
			i++
		case c == quote:
			l.at = i + 1
			return
		}
	}
	l.at, l.unterminated = len(text), true
}

// shortQuoted is the length up to which a loop over the bytes is faster than skipToQuote.
const shortQuoted = 16

// skipToQuote returns the offset of the next quote, or of the backslash that escapes it, or else of the last byte.
// The byte at the offset from must not be escaped.
func skipToQuote(text string, from int, quote byte, escapes bool) int {
	n := strings.IndexByte(text[from:], quote)
	if n < 0 {
		return len(text) - 1
	}
	if escapes {
		backslashes := n - len(strings.TrimRight(text[from:from+n], `\`))
		n -= backslashes % 2
	}
	return from + n
}

func (l *Lexer) dollarQuoted() bool {
	tag := dollarTag(l.text[l.at:])
	if tag == "" || (l.Mode.Version != 0 && l.Mode.Version < dollarQuotesVersion) {
		return false
	}
	l.at += len(tag)
	l.unterminated = !l.skipPast(tag)
	return true
}

// dollarTag returns the $$ or $tag$ at the beginning of text, if any.
func dollarTag(text string) string {
	for i := 1; text[0] == '$' && i < len(text) && wordBytes[text[i]]; i++ {
		if text[i] == '$' {
			return text[:i+1]
		}
	}
	return ""
}

// digits returns the offset of the first byte at or after offset that is not a digit.
func (l *Lexer) digits(offset int) int {
	for isDigit(l.peek(offset)) {
		offset++
	}
	return offset
}

// number consumes a numeric literal. It reports false for an identifier that begins with digits.
func (l *Lexer) number() bool {
	whole := l.digits(0)
	n := whole
	if l.peek(n) == '.' {
		if n = l.digits(n + 1); n == 1 {
			return false
		}
	}
	if l.peek(n)|0x20 == 'e' {
		exponent := n + 1
		if c := l.peek(exponent); c == '+' || c == '-' {
			exponent++
		}
		if end := l.digits(exponent); end > exponent {
			n = end
		}
	}
	if n == whole && wordBytes[l.peek(n)] {
		n = l.radixLiteral()
	}
	l.at += n
	return n > 0
}

// radixLiteral returns the length of a literal such as 0x1F or 0b01, or 0.
func (l *Lexer) radixLiteral() int {
	digits, n := "", 2
	switch {
	case l.peek(0) != '0':
	case l.peek(1) == 'x':
		digits = "0123456789abcdefABCDEF"
	case l.peek(1) == 'b':
		digits = "01"
	}
	for strings.IndexByte(digits, l.peek(n)) >= 0 {
		n++
	}
	if n == 2 || wordBytes[l.peek(n)] {
		return 0
	}
	return n
}

func (l *Lexer) word(dots bool) {
	text, i := l.text, l.at
	for ; i < len(text) && (wordBytes[text[i]] || (dots && text[i] == '.')); i++ {
		if text[i] >= 0x80 {
			if l.isSpace(text[i]) {
				break
			}
			i += l.Mode.Encoding.Width(text[i:]) - 1
		}
	}
	l.at = i
}

func (l *Lexer) symbol(c byte) {
	l.at++
	switch {
	case c == '@' && l.peek(0) == '@', c == ':' && l.peek(0) == '=':
		l.at++
	case c == '@':
		l.context = afterAt
	case c == '.':
		l.context = afterQualifier
	}
}

func (l *Lexer) isSpace(c byte) bool {
	switch c {
	case 0xa0:
		return l.Mode.Encoding == Latin1
	case 0xff:
		return l.Mode.Encoding == CP866
	}
	return c == ' ' || (c >= '\t' && c <= '\r')
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// wordBytes marks the bytes of unquoted identifiers.
var wordBytes = func() (table [256]bool) {
	for c := range table {
		table[c] = (c|0x20 >= 'a' && c|0x20 <= 'z') || isDigit(byte(c)) || c == '_' || c == '$' || c >= 0x80
	}
	return table
}()
