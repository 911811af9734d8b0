package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/charset"
	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

const createThenInsert = "use CREATE TABLE, then INSERT ... SELECT"

// tableOfQuery refuses a CREATE TABLE ... SELECT that would not replicate exactly. Instead of the
// original statement, the server logs the output of SHOW CREATE TABLE. That output describes some
// columns inexactly, and omits the table options if sql_mode is ANSI.
func (r *review) tableOfQuery(t sqltext.Tokens, d ddl.Statement) error {
	schema, at := d.Object().Schema, d.Next
	options := t.From(t.SkipParentheses(at))
	if t.Is(at, "(") && t.Is(at+1, "select", "table", "with", "(") {
		options = t.From(at)
	}
	// The keyword ROW identifies a VALUES ROW(...) query.
	if !slices.ContainsFunc(options, func(one sqltext.Token) bool { return one.Is("select", "table", "row") }) {
		return nil
	}
	if err := r.checkColumns(t.From(at)[:len(t.From(at))-len(options)], options); err != nil {
		return err
	}
	options = options[:slices.IndexFunc(options, func(one sqltext.Token) bool {
		return one.Is("select", "table", "row", "values", "partition", "ignore", "replace", "as", "with", "(")
	})]
	if len(options) == 0 {
		return nil
	}
	values, err := r.values("@@sql_mode", "@@character_set_database", "@@collation_database")
	if values == nil || !r.ansi && !hasANSI(values[0]) {
		return err
	}
	harmless := []string{"engine", "innodb", "default", "character", "set", "charset", "collate", "=", ","}
	if schema == "" || schema == r.c.Schema {
		harmless = append(harmless, values[1:]...)
	}
	if !slices.ContainsFunc(options, func(one sqltext.Token) bool { return !slices.Contains(harmless, one.Lower()) }) {
		return nil
	}
	return unreplicable("the table options of CREATE TABLE ... SELECT are not replicated in the SQL mode ANSI", createThenInsert)
}

// checkColumns refuses a CREATE TABLE ... SELECT whose columns would not replicate exactly. It
// checks both the explicit column definitions and the tables that the query names.
func (r *review) checkColumns(columns, query sqltext.Tokens) error {
	refuse := func(what string) error {
		return unreplicable("CREATE TABLE ... SELECT does not replicate "+what, createThenInsert)
	}
	for _, c := range columnsOf(columns) {
		if what := inexactPart(c, r.c.session.Mode()); what != "" {
			return refuse(what)
		}
	}
	var names []string
	for _, t := range query {
		if t.IsName() {
			names = append(names, r.c.session.Mode().Text(t.Value()))
		}
	}
	slices.Sort(names)
	// Find ENUM and SET columns that may contain 4-byte characters. The query searches for question
	// marks, because information_schema shows each 4-byte character as a question mark.
	rows, err := r.query(selectClause + `CAST(CONCAT(table_name, '.', column_name) AS BINARY) FROM information_schema.columns
		WHERE table_name IN (` + strings.Join(slices.Compact(names), ", ") + `) AND data_type IN ('enum', 'set') AND column_type LIKE '%?%'
		AND character_set_name IN ('utf8mb4', 'utf16', 'utf16le', 'utf32', 'gb18030') LIMIT 1`)
	if err != nil || len(rows) == 0 {
		return unlessRefused(err)
	}
	return refuse("ENUM and SET members with 4-byte characters, which " + rows[0][0] + " may have")
}

func columnsOf(t sqltext.Tokens) []sqltext.Tokens { return t.From(t.Find(0, "(") + 1).Split(",") }

// floatDigits is the number of significant digits with which the server shows a FLOAT.
const floatDigits = 6

// inexactPart describes the part of a column definition that SHOW CREATE TABLE would print
// inexactly. It returns "" if the whole definition is printed exactly.
func inexactPart(c sqltext.Tokens, mode sqltext.Mode) string {
	for i, t := range c {
		switch {
		case t.Kind == sqltext.String && c.Is(1, "enum", "set") && i < c.SkipParentheses(2) &&
			strings.ContainsFunc(t.Text, func(r rune) bool { return r > 0xffff }):
			return "ENUM and SET members with 4-byte characters"
		case t.Kind == sqltext.String && mode.NoBackslashEscapes && strings.Contains(t.Text, `\`) && hasExpression(c):
			return "an expression with a backslash in the SQL mode NO_BACKSLASH_ESCAPES"
		case t.Is("default") && c.Is(1, "float", "float4") && !c.Is(4, ","):
			digits, _, _ := strings.Cut(strings.ToLower(c.At(c.Skip(i+1, "-")).Value()), "e")
			if len(strings.Trim(strings.ReplaceAll(digits, ".", ""), "-0")) > floatDigits {
				return "a FLOAT default with more than six digits"
			}
		}
	}
	return ""
}

func hasExpression(column sqltext.Tokens) bool {
	for i := range column {
		if column.Is(i, "default", "as", "check") && column.Is(i+1, "(") {
			return true
		}
	}
	return false
}

// tableLike refuses a CREATE TABLE ... LIKE that would not replicate exactly. If the source table
// is temporary, the server logs the output of SHOW CREATE TABLE as if the client had sent that
// text.
func (r *review) tableLike(source sqltext.Tokens) error {
	values, err := r.values("@@sql_mode", "@@character_set_client")
	if values == nil {
		return err
	}
	ansi, utf8 := r.ansi || hasANSI(values[0]), strings.HasPrefix(values[1], "utf8") || values[1] == "binary"
	literal := r.c.session.Mode().NoBackslashEscapes
	_, _, end := source.QualifiedName(0)
	var name strings.Builder
	for _, t := range source[:end] {
		name.WriteString(t.Text)
	}
	result, err := r.server.query("SHOW CREATE TABLE " + name.String())
	if err != nil || len(result.Rows) != 1 {
		return unlessRefused(err)
	}
	fields := protocol.Fields(result.Rows[0])
	if len(fields) != 2 || !bytes.HasPrefix(fields[1], []byte("CREATE TEMPORARY")) {
		return nil
	}
	for _, c := range columnsOf(sqltext.Tokenize(string(fields[1]), sqltext.Mode{ANSIQuotes: true})) {
		if c.Is(1, "enum", "set") && slices.ContainsFunc(c[:c.SkipParentheses(2)], func(t sqltext.Token) bool { return strings.Contains(t.Text, "?") }) {
			return unreplicable("CREATE TABLE ... LIKE of a temporary table does not replicate ENUM and SET members with 4-byte characters, which "+
				c[0].Value()+" may have", "specify the definition explicitly")
		}
	}
	if ansi || !utf8 && !charset.IsASCII(fields[1]) || literal && bytes.Contains(fields[1], []byte(`\`)) {
		return unreplicable("CREATE TABLE ... LIKE of this temporary table is not replicated exactly in this SQL mode and character set",
			"use utf8mb4 without ANSI and NO_BACKSLASH_ESCAPES, or specify the definition explicitly")
	}
	return nil
}

func hasANSI(text string) bool {
	return strings.Contains(strings.ReplaceAll(strings.ToLower(text), "ansi_", ""), "ansi")
}
