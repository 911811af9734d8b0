package queryevent

import (
	"encoding/binary"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// repairGenerated repairs a statement whose whole text the server has generated. It changes the
// status variables in place, and returns the text. It reports false for any other statement.
func repairGenerated(text string, st queryStatus) (repaired string, generated bool) {
	switch {
	case strings.HasPrefix(text, "SAVEPOINT "), strings.HasPrefix(text, "ROLLBACK TO "):
		generated = utf8.ValidString(text)
	case strings.HasPrefix(text, "DROP EVENT "):
		text, generated = repairExpiry(text, st)
	case strings.HasPrefix(text, "CREATE LIBRARY "):
		text, generated = repairLibrary(text, st)
	case strings.HasPrefix(text, "CREATE TABLE "):
		generated = isGeneratedTable(text, st.serverMode())
		if generated && st.sqlModeAt != nil && strings.Contains(text, `\`) {
			binary.LittleEndian.PutUint64(st.sqlModeAt, st.sqlMode&^modeNoBackslashEscapes)
		}
	default:
		text, generated = repairAccountStatement(text, st)
	}
	if generated {
		st.declareUTF8(text)
	}
	return text, generated
}

// declareUTF8 changes the character sets of the client and of the connection to utf8mb4, unless
// that makes no difference to the text. Both must change, because a replica converts each string
// from the first to the second.
func (st queryStatus) declareUTF8(text string) {
	client, connection := setOf(st.client), setOf(st.connection)
	switch {
	case st.isUTF8() && charset.IsUTF8(binary.LittleEndian.Uint16(st.connection)):
	case charset.IsASCII(text) && (client == nil || client.ExtendsASCII()) && (connection == nil || connection.ExtendsASCII()):
	default:
		binary.LittleEndian.PutUint16(st.client, wire.CharsetUTF8MB4)
		binary.LittleEndian.PutUint16(st.connection, wire.CharsetUTF8MB4)
	}
}

// serverMode returns the lexer settings for text that the server has generated with backslash
// escapes.
func (st queryStatus) serverMode() sqltext.Mode {
	mode := st.mode()
	mode.Encoding, mode.NoBackslashEscapes = sqltext.UTF8, false
	return mode
}

// InUTF8 reports whether a statement is in UTF-8, apart from the strings that the server logs as
// raw bytes. A replica stores those bytes unchanged if the statement is declared as UTF-8.
func InUTF8(s sqltext.Tokens) bool {
	for i, t := range s {
		introduced := s.At(i-1).Kind == sqltext.Word && s[i-1].Text[0] == '_'
		raw := t.Kind == sqltext.String && (introduced || (!s.Is(1, "table") && s.Is(i-1, "as", "attribute", "cipher", "comment", "issuer", "subject")))
		if !raw && !utf8.ValidString(t.Text) {
			return false
		}
	}
	return true
}

// repairAccountStatement recognizes a CREATE USER, ALTER USER or GRANT that the server has
// generated. SET PASSWORD is logged as such an ALTER USER. Grants of roles and ALTER USER ...
// DEFAULT ROLE are logged verbatim.
func repairAccountStatement(text string, st queryStatus) (string, bool) {
	mode := st.mode()
	switch verbatim := sqltext.Head(text, mode, headTokens); {
	case verbatim.Match(0, "create", "user"):
	case verbatim.Match(0, "alter", "user"):
		if verbatim.Is(verbatim.Find(verbatim.SkipIfExists(2)+1, "default", "identified", "password", "require", "comment", "attribute"), "default") {
			return text, false
		}
	// A column list shows that privileges are granted. The text after it may be misread here.
	case !verbatim.Is(0, "grant"), verbatim.Is(verbatim.Find(1, "on", "to", "("), "to"):
		return text, false
	}
	mode.Encoding = sqltext.UTF8
	escaped := escapeRequirements(text, mode)
	s := sqltext.Tokenize(escaped, mode)
	if !InUTF8(s) || (s.Is(0, "grant") && !s.Is(s.Find(1, "on", "to"), "on")) {
		return text, false
	}
	return escaped, true
}

// escapeRequirements escapes the backslashes in the values of a REQUIRE clause, which the server
// logs as raw bytes. In sjis, for example, the second byte of a character can be one.
func escapeRequirements(text string, mode sqltext.Mode) string {
	if mode.NoBackslashEscapes {
		return text
	}
	l, e := sqltext.NewLexer(text, mode), sqltext.Editor{Text: text}
	for t := l.Next(); t.Kind != sqltext.End; t = l.Next() {
		if l.Mode.NoBackslashEscapes && t.Kind == sqltext.String {
			e.ReplaceRange(t.From, t.To(), strings.ReplaceAll(t.Text, `\`, `\\`))
		}
		l.Mode.NoBackslashEscapes = t.Is("subject", "issuer", "cipher")
	}
	return e.String()
}

// expiry matches the statement with which the event scheduler drops an event that has ended. It has
// no space after EXISTS. Older servers omit IF EXISTS.
var expiry = regexp.MustCompile("(?s)^DROP EVENT (IF EXISTS[^ \\t\\r\\n/]|[`\"].+[`\"]\\.[`\"].+[`\"]$)")

// repairExpiry recognizes the DROP EVENT of the event scheduler, whose threads have
// sql_auto_is_null set. If sql_quote_show_create is off, the name follows EXISTS directly, so a
// space is inserted.
func repairExpiry(text string, st queryStatus) (string, bool) {
	if st.options&optionAutoIsNull == 0 || !expiry.MatchString(text) || !utf8.ValidString(text) {
		return text, false
	}
	const verb = "DROP EVENT IF EXISTS"
	if name, ok := strings.CutPrefix(text, verb); ok && name[0] != '`' && name[0] != '"' {
		text = verb + " " + name
	}
	return text, true
}

// repairLibrary removes the escapes from the comment of a CREATE LIBRARY, if sql_mode disables
// them. The library keeps the sql_mode, so that cannot be changed instead.
func repairLibrary(text string, st queryStatus) (string, bool) {
	if st.mode().NoBackslashEscapes {
		s := sqltext.Head(text, st.serverMode(), headTokens)
		if comment := s.At(s.Find(0, "comment") + 1); comment.Kind == sqltext.String {
			text = text[:comment.From] + st.mode().Text(comment.Value()) + text[comment.To():]
		}
	}
	return text, true
}

// generatedKey matches the beginning of a table with a generated invisible primary key.
var generatedKey = regexp.MustCompile(" \\(\n  [`\"]?my_row_id[`\"]? bigint unsigned NOT NULL AUTO_INCREMENT /\\*!80023 INVISIBLE \\*/,\n")

// isGeneratedTable reports whether the server has generated the text of a CREATE TABLE. It does so
// for CREATE TABLE ... SELECT, and for a table to which it adds a primary key. A client could send
// the same text. The proxy refuses that where the difference matters.
func isGeneratedTable(text string, mode sqltext.Mode) bool {
	if !strings.Contains(text, " (\n  ") {
		return false
	}
	s := sqltext.Tokenize(text, mode)
	return (generatedKey.MatchString(text) || StartTransactionClause(s) != nil) && InUTF8(s)
}

// StartTransactionClause returns the two words that the server adds to the logged form of CREATE TABLE ... SELECT,
// or nil. They follow the column list, and table options and partitions can follow them.
func StartTransactionClause(s sqltext.Tokens) sqltext.Tokens {
	if !s.Match(0, "create", "table") {
		return nil
	}
	for i := s.Find(2, "start"); i >= 0; i = s.Find(i+1, "start") {
		if s.Is(i+1, "transaction") {
			return s[i : i+2]
		}
	}
	return nil
}
