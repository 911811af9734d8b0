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
	"github.com/phxsql/phxsql/internal/sql/syntax"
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

// wideSource returns the name of an ENUM or SET column that a CREATE TABLE may copy, and that has a
// member with a 4-byte character. It returns "" if there is no such column.
func (r *review) wideSource(create *syntax.Statement) (column string, err error) {
	sources := sourcesOf(create)
	if len(sources) == 0 {
		return "", nil
	}
	var names []string
	for _, source := range sources {
		if r.program != nil && utf8.ValidString(source.Name) { // the program's character set is not the session's
			names = append(names, fmt.Sprintf("_utf8mb4 X'%x'", source.Name))
		} else {
			names = append(names, r.c.SessionMode().Text(source.Name))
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
	copied := copiedBy(create)
	for _, source := range sources { // information_schema omits temporary tables
		definition, err := r.temporaryDefinition(source)
		if err == nil {
			column, err = r.wideTemporary(source, definition, copied)
		}
		if column != "" || err != nil {
			return column, err
		}
	}
	return "", nil
}

// sourcesOf returns the tables that a CREATE TABLE may read or copy, without duplicates.
func sourcesOf(create *syntax.Statement) []syntax.Name {
	var names []syntax.Name
	for t := range create.AllTables(syntax.Reads) {
		names = append(names, t.Name)
	}
	if source, ok := create.Like(); ok {
		names = append(names, source)
	}
	if create.Unknown {
		names = create.MayName()
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(names, func(n syntax.Name) bool {
		repeated := seen[n.Text()]
		seen[n.Text()] = true
		return repeated
	})
}

// copiedBy returns a function that reports whether a CREATE TABLE may copy a column: it names the
// column, or takes all columns.
func copiedBy(create *syntax.Statement) func(column sqltext.Token) bool {
	query, all := create.Source, create.Source == nil || create.Unknown
	// statement.NameOf treats all non-ASCII names as equal. Two spellings of the same non-ASCII
	// name can differ in case and character set.
	named := map[statement.Name]bool{}
	for i, t := range query {
		all = all || t.Is("table") || (t.Is("*") && query.Is(i+1, "from", ","))
		if t.IsName() {
			named[statement.NameOf(t.Value())] = true
		}
	}
	return func(column sqltext.Token) bool { return all || named[statement.NameOf(column.Value())] }
}

// temporaryDefinition returns the output of SHOW CREATE TABLE for a table, or "" if that is not an
// existing temporary table.
func (r *review) temporaryDefinition(source syntax.Name) (string, error) {
	rows, err := r.Query("SHOW CREATE TABLE " + source.Text())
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
func (r *review) wideTemporary(source syntax.Name, definition string, copied func(column sqltext.Token) bool) (string, error) {
	table := source.Name
	if planned, ok := r.temporaries[table]; ok {
		for _, clause := range planned.DDL.Clauses {
			if c := clause.Definition; definesWideMember(c, r.mode()) && copied(c[0]) {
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
			sqltext.Name(c[0].Value()), source.Text(), strings.Join(numbers, ", "), state.SelectClause))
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
