package logtext

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// MaxLength is the length in bytes at which a text is truncated.
const MaxLength = 16 << 10

// omitted stands for the rest of a statement.
const omitted = " ..."

// Validity is what the server's response has shown about a statement's syntax. In an invalid statement, any
// token can be a password or a part of one, as in IDENTIFIED BY 'it's mine'.
type Validity uint8

// The degrees of validity.
const (
	Invalid  Validity = iota // the server has reported a syntax error
	Unproven                 // the statement has failed otherwise, perhaps before it was parsed
	Aborted                  // the statement has failed for a reason other than its text, such as a timeout
	Valid                    // the statement has succeeded
)

// WithoutValues returns a statement without its comments, and with ? in place of each literal.
func WithoutValues(s *sqltext.Statement, v Validity) string { return hide(s, v, Other) }

// WithNames is like WithoutValues, but keeps the names of accounts in account statements and in DDL, and the
// decimal numbers in the definitions of tables.
func WithNames(s *sqltext.Statement, v Validity) string { return hide(s, v, ClassOf(s)) }

// hide keeps the literals that describe the object of a statement of the given class.
func hide(s *sqltext.Statement, v Validity, keep Class) string {
	if v == Invalid {
		return verbOf(s) + omitted
	}
	tokens := s.Head(MaxLength)
	end := safeLength(s, tokens, v)
	query := 0
	if class := ClassOf(s); class == DDL || class == Account {
		query = definitionLength(tokens)
	}
	namesInDoubt := v == Unproven || (v == Aborted && MentionsSecret(s.Text()))
	names := operands{tokens: tokens, writes: ClassOf(s) != Other}
	var b strings.Builder
	for i, t := range tokens[:end] {
		if i > 0 && t.From > tokens[i-1].To() {
			b.WriteByte(' ')
		}
		mayBeValue := namesInDoubt && i >= query && names.hides(i)
		kept := describesObject(tokens, i, keep) && (i < query || t.Kind != sqltext.Number)
		if mayBeValue || (isLiteral(s, t) && !kept) {
			b.WriteByte('?')
		} else {
			b.WriteString(display.Prefix(t.Text, MaxLength))
		}
		if b.Len() > MaxLength {
			return display.Clip(b.String(), MaxLength)
		}
	}
	if end < len(tokens) || end == MaxLength {
		b.WriteString(omitted)
	}
	return b.String()
}

// definitionLength returns the number of tokens before the query or the stored program in a statement. Those can
// have the values of rows.
func definitionLength(tokens sqltext.Tokens) int {
	object := tokens.Object()
	if object < 0 {
		return len(tokens)
	}
	if tokens.DefinesProgram() || tokens.Is(object, "view") {
		return object
	}
	for i := object + 1; i < len(tokens); i++ {
		if tokens.Is(i, "select") || tokens.Match(i, "values", "row") || (tokens.Is(i, "table") && tokens.Is(0, "create")) {
			return i
		}
	}
	return len(tokens)
}

// verbOf returns the first token, unless it could be anything.
func verbOf(s *sqltext.Statement) string {
	if ClassOf(s) == Other {
		return "?"
	}
	return s.Verb.Text
}

// safeLength returns the number of leading tokens among which a password can only be a literal.
func safeLength(s *sqltext.Statement, tokens sqltext.Tokens, v Validity) int {
	quotesInDoubt := !s.Certain() || (v != Valid && unterminated(s))
	secretFollows := v != Valid && !s.Verb.Is("select", "insert", "update", "delete", "replace", "with", "(") &&
		(ClassOf(s) == Account || MentionsSecret(s.Text()))
	for i, t := range tokens {
		switch {
		case quotesInDoubt && (t.Kind == sqltext.String || t.Kind == sqltext.Quoted):
			return i
		case secretFollows && introducesSecret(t, tokens.At(i+1)):
			return i + 1
		}
	}
	return len(tokens)
}

func unterminated(s *sqltext.Statement) bool {
	rest := s.Rest
	for t := rest.Next(); t.Kind != sqltext.End && t.From < s.To; {
		if rest.Unterminated() {
			return true
		}
		t = rest.Next()
	}
	return false
}

func introducesSecret(t, next sqltext.Token) bool {
	return t.Is("identified", "by", "as", "replace", "=", ":=") ||
		(t.Kind == sqltext.Word && strings.HasSuffix(t.Lower(), "password") && !next.Is("for"))
}

func isLiteral(s *sqltext.Statement, t sqltext.Token) bool {
	mayBeString := t.Kind == sqltext.Quoted && t.Text[0] == '"' && s.Doubts&sqltext.DoubtQuotes != 0
	return t.Kind == sqltext.String || t.Kind == sqltext.Number || mayBeString
}

// describesObject reports whether a literal is at a place where the grammar has no password.
func describesObject(tokens sqltext.Tokens, i int, class Class) bool {
	t, before := tokens[i], tokens.At(i-1)
	switch {
	case class != DDL && class != Account:
		return false
	case t.Kind == sqltext.Number:
		return class == DDL && !strings.ContainsAny(t.Text, "xb") && !before.Is("by", "password")
	case before.Is("@"), tokens.Is(i+1, "@") && !before.Is("by", "as", "replace", "password"):
		return true
	}
	return class == Account && before.Is("user", "role", "exists", "grant", "revoke", "on", "to", "from", "for", ",")
}

// secretWords occur in each statement that takes a password or a key: mysql:// begins the connection string
// of a FEDERATED table, and aes_ the names of the encryption functions.
var secretWords = []string{"identified", "password", "mysql://", "aes_"}

// MentionsSecret reports whether a text, including its strings and comments, has a word that suggests a password.
func MentionsSecret(text string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(secretWords, func(word string) bool { return strings.Contains(text, word) })
}
