package admission

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// SHOW CREATE TABLE and information_schema show each 4-byte ("wide") character in a member of an ENUM or
// SET as a question mark. The functions in this file find the columns that have such members.

func hasWideCharacter(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r > 0xffff })
}

// members returns the members of an ENUM or SET column definition, and nil for any other definition.
func members(column sqltext.Tokens) []sqltext.Tokens {
	if end := column.SkipParentheses(2); column.Is(1, "enum", "set") && end > 3 {
		return column[3 : end-1].Split(",")
	}
	return nil
}

// definesWideMember reports whether a client's ENUM or SET column definition has a member with a
// 4-byte character.
func definesWideMember(column sqltext.Tokens, mode sqltext.Mode) bool {
	return slices.ContainsFunc(members(column), func(m sqltext.Tokens) bool {
		text := m.At(0).Text
		if n := radixLiteral(m, 0); n != nil {
			return hasWideCharacter(string(n.Bytes()))
		}
		if mode.Encoding == sqltext.GBK {
			text, _ = charset.ReadText([]byte(text), charset.GB18030)
		}
		return hasWideCharacter(text)
	})
}

// wideSource returns the name of an ENUM or SET column that the query may copy, and that has a
// member with a 4-byte character. It returns "" if there is no such column.
func (r *review) wideSource(query sqltext.Tokens) (column string, err error) {
	var names []string
	for _, t := range query {
		switch {
		case !t.IsName():
		case r.program != nil && utf8.ValidString(t.Text): // the program's character set is not the session's
			names = append(names, fmt.Sprintf("_utf8mb4 X'%x'", t.Value()))
		default:
			names = append(names, r.c.SessionMode().Text(t.Value()))
		}
	}
	slices.Sort(names)
	rows, err := r.Query(state.SelectClause + `CAST(CONCAT(table_name, '.', column_name) AS BINARY) FROM information_schema.columns
		WHERE table_name IN (` + strings.Join(slices.Compact(names), ", ") + `) AND data_type IN ('enum', 'set') AND column_type LIKE '%?%'
		AND character_set_name IN ('utf8mb4', 'utf16', 'utf16le', 'utf32', 'gb18030') LIMIT 1`)
	if len(rows) > 0 {
		return rows[0][0], nil
	}
	if err := state.UnlessRefused(err); err != nil {
		return "", err
	}
	for _, source := range tableNames(query) { // information_schema omits temporary tables
		definition, err := r.temporaryDefinition(source)
		if err == nil {
			column, err = r.wideTemporary(source, definition, func(column sqltext.Token) bool { return mayCopy(query, column) })
		}
		if column != "" || err != nil {
			return column, err
		}
	}
	return "", nil
}

// tableNames returns the names in a query that may refer to tables, without duplicates.
func tableNames(query sqltext.Tokens) (names []sqltext.Tokens) {
	seen, begun := map[string]bool{}, false
	for i := range query {
		begun = begun || query.Is(i, "from", "table", "like")
		if !begun || !query.Is(i, "from", "table", "like", "join", "straight_join", "oj", ",", "(") || !query.At(i+1).IsName() {
			continue
		}
		if name := nameText(query[i+1:]); !seen[name] {
			seen[name], names = true, append(names, query[i+1:])
		}
	}
	return names
}

// nameText returns the qualified name at the start of the tokens, as the client wrote it.
func nameText(t sqltext.Tokens) string {
	_, _, end := t.QualifiedName(0)
	var name strings.Builder
	for _, part := range t[:end] {
		name.WriteString(part.Text)
	}
	return name.String()
}

// mayCopy reports whether a query may select a column: it names the column, or selects all columns.
func mayCopy(query sqltext.Tokens, column sqltext.Token) bool {
	for i, t := range query {
		all := t.Is("table") || (t.Is("*") && query.Is(i+1, "from", ",")) || (t.Is("like") && i <= 1)
		// Compare the names with statement.NameOf, which treats all non-ASCII names as equal. Two
		// spellings of the same non-ASCII name can differ in case and character set.
		if all || (t.IsName() && statement.NameOf(t.Value()) == statement.NameOf(column.Value())) {
			return true
		}
	}
	return false
}

// temporaryDefinition returns the output of SHOW CREATE TABLE for the name at the start of the tokens, or
// "" if that is not an existing temporary table.
func (r *review) temporaryDefinition(source sqltext.Tokens) (string, error) {
	rows, err := r.Query("SHOW CREATE TABLE " + nameText(source))
	if len(rows) != 1 || len(rows[0]) != 2 || !strings.HasPrefix(rows[0][1], "CREATE TEMPORARY") {
		return "", state.UnlessRefused(err)
	}
	return rows[0][1], nil
}

// wideTemporary searches a temporary table for an ENUM or SET column that has a member with a
// 4-byte character. It returns the column's name, or "" if there is no such column. The parameter
// "copied" selects the columns to search, and "definition" is the table's SHOW CREATE TABLE output.
// If an earlier statement of the same multi-statement command creates the table, wideTemporary
// examines that CREATE statement instead of the definition.
func (r *review) wideTemporary(source sqltext.Tokens, definition string, copied func(column sqltext.Token) bool) (string, error) {
	_, table, _ := source.QualifiedName(0)
	if planned, ok := r.temporaries[table]; ok {
		for _, c := range columnsOf(planned) {
			if definesWideMember(c, r.mode()) && copied(c[0]) {
				return c[0].Value(), nil
			}
		}
		delete(r.temporaries, table) // avoid endless recursion: the table's query can name a table of the same name
		defer func() { r.temporaries[table] = planned }()
		return r.wideSource(planned)
	}
	for _, c := range columnsOf(sqltext.Tokenize(definition, sqltext.Mode{ANSIQuotes: true})) {
		numbers := doubtfulMembers(c)
		if len(numbers) == 0 || !copied(c[0]) {
			continue
		}
		// Read the real text of the members. A recursive common table expression takes its column
		// types from the nonrecursive SELECT, so the server converts each number to the ENUM or SET
		// member with that value. This works even if the table is empty.
		rows, err := r.Query(fmt.Sprintf(`WITH RECURSIVE phxsql_members (seed, v) AS (
			SELECT 1, t.%s FROM (SELECT 1) d LEFT JOIN %s t ON FALSE
			UNION ALL SELECT 0, n FROM phxsql_members, (VALUES %s) j (n) WHERE seed)
			%s CAST(CONVERT(v USING utf8mb4) AS BINARY) FROM phxsql_members WHERE NOT seed LIMIT 65535`,
			sqltext.Name(c[0].Value()), nameText(source), strings.Join(numbers, ", "), state.SelectClause))
		if err := state.UnlessRefused(err); err != nil {
			return "", err
		}
		if len(rows) != len(numbers) || slices.ContainsFunc(rows, func(row []string) bool { return hasWideCharacter(row[0]) }) {
			return c[0].Value(), nil
		}
	}
	return "", nil
}

// doubtfulMembers finds the members of an ENUM or SET column whose displayed text has a question
// mark, which may stand for a 4-byte character. It returns their numeric values as rows of a VALUES
// statement.
func doubtfulMembers(column sqltext.Tokens) (rows []string) {
	for i, m := range members(column) {
		n := uint64(i + 1)
		if column.Is(1, "set") {
			n = 1 << i
		}
		if strings.Contains(m.At(0).Text, "?") {
			rows = append(rows, fmt.Sprintf("ROW(%d)", n))
		}
	}
	return rows
}
