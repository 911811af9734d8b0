package queryevent

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The logged definition of a view or stored program is a mixture. The server generates the parts
// in capitals, and copies the others from the client's statement:
//
//	CREATE ALGORITHM DEFINER SQL SECURITY VIEW NAME (COLUMNS) AS query
//	CREATE DEFINER trigger name ...
//	CREATE DEFINER event name ...
//	CREATE DEFINER FUNCTION NAME(parameters) RETURNS TYPE
//	    CHARACTERISTIC
//	    USING (LIBRARIES)
//	    COMMENT
//	body
//
// The body of a routine in another language than SQL is generated too.

// generatedTokens returns the tokens that the server has generated in the logged definition of a
// view or stored program, and nil for any other statement.
//
// The server doubles a quote in a string, and never escapes it with a backslash. The strings are
// therefore read without escapes, which finds their ends also if the escapes have been removed.
func generatedTokens(text string, client sqltext.Mode) sqltext.Tokens {
	server := client
	server.Encoding, server.NoBackslashEscapes = sqltext.UTF8, true
	s := sqltext.Head(text, server, headTokens)
	switch d := ddl.Parse(s); {
	case d.Verb == ddl.Drop:
	case d.Kind == ddl.View && s.Is(1, "algorithm", "or"):
		l := sqltext.NewLexer(text, server)
		return takeUntil(&l, func(t sqltext.Token) bool { return t.Is("as") })
	case d.Verb != ddl.Create || !s.Is(1, "definer"):
	case d.Kind == ddl.Trigger, d.Kind == ddl.Event:
		return s[:d.Keyword]
	case d.Kind == ddl.Procedure, d.Kind == ddl.Function:
		if open := s.Find(d.Keyword, "("); open >= 0 {
			return append(s[:open], characteristics(text, parametersEnd(text, s[open].From, client), server)...)
		}
	}
	return nil
}

// takeUntil returns the next tokens, including the first for which last returns true.
func takeUntil(l *sqltext.Lexer, last func(sqltext.Token) bool) (s sqltext.Tokens) {
	for t := l.Next(); t.Kind != sqltext.End; t = l.Next() {
		s = append(s, t)
		if last(t) {
			break
		}
	}
	return s
}

// parametersEnd returns the offset after the parameter list that begins at the offset open.
func parametersEnd(text string, open int, client sqltext.Mode) int {
	l, depth := sqltext.NewLexer(text[open:], client), 0
	s := takeUntil(&l, func(t sqltext.Token) bool {
		if t.Is("(") {
			depth++
		} else if t.Is(")") {
			depth--
		}
		return depth == 0
	})
	return open + s[len(s)-1].To()
}

// characteristics returns the generated tokens after a routine's parameters. Each characteristic is
// on an indented line, and the body begins on the first line that is not indented.
func characteristics(text string, from int, server sqltext.Mode) (s sqltext.Tokens) {
	l, end := sqltext.NewLexer(text[from:], server), from
	for {
		rest := strings.TrimLeft(text[end:], " ")
		if strings.HasPrefix(rest, "\n") && !strings.HasPrefix(rest, "\n    ") && !strings.HasPrefix(rest, "\nAS $") {
			return s
		}
		t := l.Next()
		if t.Kind == sqltext.End {
			return s
		}
		t.From += from
		s, end = append(s, t), t.To()
	}
}

// conversion converts the generated tokens of a definition to the client's character set.
type conversion struct {
	st     queryStatus
	client *charset.Set // nil if unknown
	s      sqltext.Tokens
	editor sqltext.Editor
}

// repairDefinition returns the text with its generated parts in the client's character set and
// sql_mode. It returns other statements than definitions unchanged.
func repairDefinition(text string, st queryStatus) (string, error) {
	c := conversion{st: st, client: setOf(st.client), s: generatedTokens(text, st.mode()), editor: sqltext.Editor{Text: text}}
	if slices.ContainsFunc(c.s, func(t sqltext.Token) bool { return !utf8.ValidString(t.Text) }) {
		return text, nil // the event is from a cluster, which has converted it
	}
	for i := 0; i < len(c.s); {
		n := c.convert(i)
		if n == 0 {
			return "", fmt.Errorf("%w: it lacks a character of a name or a comment", ErrUnconvertible)
		}
		i += n
	}
	return c.editor.String(), nil
}

// convert converts the token at index i, and any that belong to it. It returns their number, or 0
// if it has failed.
func (c *conversion) convert(i int) int {
	const definerTokens = 5 // DEFINER = user @ host
	t := c.s[i]
	if t.Is("definer") && c.s.Is(i+1, "=") && c.s.Is(i+3, "@") && i+definerTokens <= len(c.s) {
		if !c.definer(c.s[i : i+definerTokens]) {
			return 0
		}
		return definerTokens
	}
	text, ok := t.Text, true
	switch {
	case t.IsName():
		text, ok = c.name(t)
	case t.Kind != sqltext.String, c.s.Is(i-1, "x"):
	case t.Text[0] == '$':
		text, ok = c.body(t.Text)
	case c.s.Is(i-1, "comment"):
		text, ok = c.text(t)
	default:
		text, ok = c.member(i)
	}
	switch {
	case ok && text == t.Text:
		return 1
	case ok:
		c.editor.Replace(c.s[i:i+1], text)
		return 1
	case t.IsName() && c.s.Is(i+1, "."):
		// The client cannot have written this schema, so it is the default. The server names it for
		// a library.
		c.editor.Remove(c.s[i : i+2])
		return 2
	}
	return 0
}

func (c *conversion) encode(text string) (string, bool) {
	if c.client == nil {
		return text, charset.IsASCII(text)
	}
	return c.client.Encode(text)
}

// body returns the body of a routine in another language than SQL. The server has converted each
// byte of a binary client's body to the character with that number.
func (c *conversion) body(text string) (string, bool) {
	if c.client == nil || c.client.Name != "binary" {
		return c.encode(text)
	}
	var b []byte
	for _, r := range text {
		if r > math.MaxUint8 {
			return "", false
		}
		b = append(b, byte(r))
	}
	return string(b), true
}

// name returns a name in the client's character set.
func (c *conversion) name(t sqltext.Token) (string, bool) {
	if t.Kind == sqltext.Word && charset.IsASCII(t.Text) {
		return t.Text, true
	}
	name, ok := c.encode(t.Value())
	if name == t.Value() {
		return t.Text, ok
	}
	return c.st.mode().Name(name), ok && !IsMisread(name, c.st.mode())
}

// IsMisread reports whether the server would read a quoted name as another. If a name has a
// backtick, the server also takes the second byte of a character for one, and drops the next byte.
func IsMisread(name string, mode sqltext.Mode) bool {
	backticks := len(mode.Name(name)) - len(name) - len("``")
	return backticks > 0 && backticks < strings.Count(name, "`")
}

// definer converts a DEFINER clause. If the client's character set cannot express the account, the
// client has not named it. The clause then says what the client's statement has implied.
func (c *conversion) definer(clause sqltext.Tokens) bool {
	user, userOK := c.name(clause[2])
	if !userOK { // unlike other names, it can be a string
		user, userOK = c.encode(clause[2].Value())
		user = c.st.mode().Text(user)
	}
	host, hostOK := c.name(clause[4])
	var account []byte
	for _, part := range [...]string{clause[2].Value(), clause[4].Value()} {
		account = append(append(account, byte(len(part))), part...)
	}
	switch {
	case userOK && hostOK:
		c.editor.Replace(clause[2:], user+"@"+host)
	case slices.Equal(account, c.st.invoker):
		c.editor.Replace(clause[2:], "CURRENT_USER")
	case c.s.Is(0, "alter"): // the view keeps its definer
		c.editor.Remove(clause)
	default:
		return false
	}
	return true
}

// generatedValue returns the value of a string that has the server's backslash escapes.
func generatedValue(t sqltext.Token) string {
	return sqltext.Head(t.Text, sqltext.Mode{}, 1).At(0).Value()
}

// text returns a string in the client's character set and sql_mode.
func (c *conversion) text(t sqltext.Token) (string, bool) {
	value, mode := generatedValue(t), c.st.mode()
	encoded, ok := c.encode(value)
	switch {
	case mode.NoBackslashEscapes && strings.Contains(t.Text+encoded, `\`):
		return mode.Text(encoded) + " ", ok // the space tells RepairEscapes that there are no escapes
	case encoded == value:
		return t.Text, ok
	}
	return mode.Text(encoded), ok
}

// member returns a member of the ENUM or SET that a function returns. A replica converts a string
// to the connection's character set, and then to that of the type. If that would change the member,
// it is written in hexadecimal.
func (c *conversion) member(i int) (string, bool) {
	value, connection := generatedValue(c.s[i]), setOf(c.st.connection)
	text, ok := c.text(c.s[i])
	if ok && c.client != nil && connection != nil {
		_, ok = connection.Encode(value)
		ok = ok && (charset.IsASCII(value) || (c.client.Name != "binary" && connection.Name != "binary"))
	}
	if ok {
		return text, true
	}
	clause := i + slices.IndexFunc(c.s[i:], func(t sqltext.Token) bool { return t.Is("charset") })
	set := charset.ByName(c.s.At(clause + 1).Lower())
	if clause < i || set == nil {
		return "", false
	}
	encoded, ok := set.Encode(value)
	return fmt.Sprintf("x'%x'", encoded), ok
}

// RepairEscapes corrects, in place, a logged CREATE PROCEDURE or CREATE FUNCTION statement. The
// server logs the return type and comment with backslash escapes, even if sql_mode has
// NO_BACKSLASH_ESCAPES. RepairEscapes removes these escapes. It is meant for query events that an
// earlier PhxSQL release stored uncorrected in the replicated log, and does not convert character
// sets. It is idempotent, because it pads a corrected string with spaces, and skips a string that
// is followed by one.
func RepairEscapes(event binlog.Event) {
	text, mode := queryBytes(event.Body()), readStatus(event.Body()).mode()
	if !mode.NoBackslashEscapes {
		return
	}
	escaped := mode
	escaped.NoBackslashEscapes = false
	for _, t := range generatedTokens(string(text), mode) {
		if t.Kind != sqltext.String || t.Text[0] != '\'' || (t.To() < len(text) && text[t.To()] == ' ') {
			continue
		}
		if plain := mode.Text(sqltext.Head(t.Text, escaped, 1).At(0).Value()); len(plain) <= len(t.Text) {
			copy(text[t.From:], plain+strings.Repeat(" ", len(t.Text)-len(plain)))
		}
	}
	event.UpdateChecksum()
}
