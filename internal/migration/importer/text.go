package importer

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// lexerMode returns the mode in which the server reads the definition.
func (o Object) lexerMode() sqltext.Mode {
	return sqltext.Mode{Encoding: sqltext.EncodingOf(o.Client)}.WithSQLMode(o.Mode)
}

func (o Object) tokens() sqltext.Tokens { return sqltext.Tokenize(o.Text, o.lexerMode()) }

// autoIncrement returns the table option AUTO_INCREMENT = value, if the definition has it.
func (o Object) autoIncrement() sqltext.Tokens {
	s := o.tokens()
	if i := s.Find(0, "auto_increment"); s.Match(i, "auto_increment", "=") && i+2 < len(s) {
		return s[i : i+3]
	}
	return nil
}

// withoutAutoIncrement returns a table's definition without the next AUTO_INCREMENT value.
func (o Object) withoutAutoIncrement() string {
	e := sqltext.Editor{Text: o.Text}
	e.Remove(o.autoIncrement())
	return e.String()
}

// calls returns the first of the given built-in functions that the definition calls, or "".
func (o Object) calls(functions ...string) string {
	s := o.tokens()
	for i, t := range s {
		if t.Is(functions...) && s.Is(i+1, "(") && !s.Is(i-1, ".") {
			return t.Text
		}
	}
	return ""
}

// references returns the names in the definition that may refer to tables: all qualified names, and
// names that follow a keyword such as FROM.
func (o Object) references() (names []table.Name) {
	s := o.tokens()
	for i, t := range s {
		switch {
		case !t.IsName() || s.Is(i-1, "."):
		case s.Is(i+1, "."):
			names = append(names, table.Name{Schema: t.Value(), Name: s.At(i + 2).Value()})
		case s.Is(i-1, "references", "from", "join", "into", "update", "insert", "replace", "table", "truncate"):
			names = append(names, table.Name{Schema: o.Schema, Name: t.Value()})
		}
	}
	return names
}

// withoutLocations returns a table's definition without the clauses that refer to files and
// connections of the source server.
func (o Object) withoutLocations() string {
	s, e := o.tokens(), sqltext.Editor{Text: o.Text}
	for i := range s {
		value := max(s.Skip(i, "data", "directory", "="), s.Skip(i, "index", "directory", "="), s.Skip(i, "connection", "="))
		switch {
		case value > i && s.At(value).Kind == sqltext.String:
			e.Remove(s[i : value+1])
		case s.Is(i, "tablespace") && s.At(i+1).Kind == sqltext.Quoted:
			e.Remove(s[i:max(s.Skip(i+2, "storage", "disk"), s.Skip(i+2, "storage", "memory"))])
		}
	}
	return e.String()
}

// withoutNotPreserve returns an event without the default clause ON COMPLETION NOT PRESERVE, which is a
// syntax error in the SQL mode HIGH_NOT_PRECEDENCE.
func (o Object) withoutNotPreserve() Object {
	s, e := o.tokens(), sqltext.Editor{Text: o.Text}
	if i := s.Find(0, "completion") - 1; s.Match(i, "on", "completion", "not", "preserve") {
		e.Remove(s[i : i+4])
	}
	o.Text = e.String()
	return o
}

// unsupportedFunctions were removed from MySQL, or read files of the server.
var unsupportedFunctions = strings.Fields(`
	password old_password encrypt encode decode des_encrypt des_decrypt geomfromtext geomfromwkb astext
	aswkt asbinary glength contains mbrequal wait_until_sql_thread_after_gtids master_pos_wait load_file`)

// unsupportedSyntax returns the first construct in a program or view that a cluster cannot execute.
func unsupportedSyntax(text string, mode sqltext.Mode) string {
	s := sqltext.Tokenize(text, mode)
	for i, t := range s {
		switch {
		case t.Is(unsupportedFunctions...) && s.Is(i+1, "(") && !s.Is(i-1, "."), s.Match(i, "sql_cache"):
			return t.Text
		case s.Match(i, "procedure", "analyse"), t.Is("into") && s.Is(i+1, "outfile", "dumpfile"):
			return t.Text + " " + s[i+1].Text
		}
	}
	return ""
}
