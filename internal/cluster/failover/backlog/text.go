package backlog

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	maxText   = 160 // maximum number of characters in a statement or a name
	maxTokens = maxText
)

// describeStatement returns the type of a statement and its table. It includes the SQL text only
// for DDL on tables, because other statements may contain passwords outside of string literals.
func describeStatement(s sqltext.Tokens, schema string) api.Operation {
	s = s[:min(len(s), maxTokens)]
	d := ddl.Parse(s)
	op := api.Operation{Kind: kindOf(s.At(0), s.At(max(d.Keyword, 1)))}
	if d.Kind != ddl.Table && d.Kind != ddl.Index {
		return op
	}
	// Omit the text of CREATE TABLE. In the binary log, CREATE TABLE ... SELECT names each column
	// after its expression, so column names can contain literals.
	if !d.Is(ddl.Create, ddl.Table) {
		op.Statement = printable(withoutLiterals(s))
	}
	if t := d.Table(); t.Name != "" {
		op.Table = tableText(cmp.Or(t.Schema, schema), t.Name)
	}
	return op
}

// kindOf joins the keywords that name a type of statement.
func kindOf(verb, object sqltext.Token) string {
	if verb.Kind != sqltext.Word {
		return "statement"
	}
	kind := verb.Text
	if object.Is("table", "tables", "index", "database", "schema", "tablespace", "user", "view", "trigger", "procedure", "function", "event") {
		kind += " " + object.Text
	}
	return printable(strings.ToUpper(kind))
}

// withoutLiterals joins tokens, with ? for each string and each hexadecimal or bit literal.
func withoutLiterals(s sqltext.Tokens) string {
	var b strings.Builder
	for i, t := range s {
		if i > 0 && t.From > s[i-1].To() {
			b.WriteByte(' ')
		}
		if t.Kind == sqltext.String || (t.Kind == sqltext.Number && strings.ContainsAny(t.Text, "xb")) {
			b.WriteByte('?')
		} else {
			b.WriteString(t.Text)
		}
	}
	if len(s) == maxTokens {
		b.WriteString("...")
	}
	return b.String()
}

func tableText(schema, name string) string {
	if schema == "" {
		return printable(name)
	}
	return printable(schema + "." + name)
}

// printable returns at most maxText characters of valid UTF-8 without control characters.
func printable(text string) string {
	var out []rune
	for _, r := range text {
		if len(out) == maxText {
			return string(out[:maxText-3]) + "..."
		}
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			r = '?'
		}
		out = append(out, r)
	}
	return string(out)
}
