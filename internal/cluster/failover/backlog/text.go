package backlog

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

const (
	maxText   = 160 // maximum number of characters in a statement or a name
	maxTokens = maxText
)

// describeStatement returns the type of a statement and its table. It includes the SQL text only
// for DDL on tables, because other statements may contain passwords outside of string literals.
func describeStatement(text string, mode sqltext.Mode, schema string) api.Operation {
	d := ddl.ParseHead(text, mode, maxTokens)
	op := api.Operation{Kind: kindOf(syntax.HeadingOf(text, mode))}
	if d.Kind != ddl.Table && d.Kind != ddl.Index {
		return op
	}
	// Omit the text of CREATE TABLE. In the binary log, CREATE TABLE ... SELECT names each column
	// after its expression, so column names can contain literals.
	if !d.Is(ddl.Create, ddl.Table) {
		op.Statement = printable(ddl.WithoutStrings(text, mode, maxTokens))
	}
	if t := d.Table(); t.Name != "" {
		op.Table = tableText(cmp.Or(t.Schema, schema), t.Name)
	}
	return op
}

// shownObjects are the words after a verb that are part of a statement's type.
var shownObjects = strings.Fields("table tables index database schema tablespace user view trigger procedure function event")

// kindOf joins the keywords that name a type of statement.
func kindOf(h syntax.Heading) string {
	if h.Verb == "" {
		return "statement"
	}
	kind := h.Verb
	if slices.Contains(shownObjects, h.Object) {
		kind += " " + h.Object
	}
	return printable(strings.ToUpper(kind))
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
