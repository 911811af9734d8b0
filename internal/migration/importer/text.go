package importer

import (
	"strings"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// autoIncrement returns the tokens of the table option "AUTO_INCREMENT = n", if the table's
// definition has that option.
func autoIncrement(o Object) sqltext.Tokens {
	s := o.Tokens()
	if i := s.Find(0, "auto_increment"); s.Match(i, "auto_increment", "=") && i+2 < len(s) {
		return s[i : i+3]
	}
	return nil
}

// withoutAutoIncrement returns a table's definition without the next AUTO_INCREMENT value.
func withoutAutoIncrement(o Object) string {
	e := sqltext.Editor{Text: o.Text}
	e.Remove(autoIncrement(o))
	return e.String()
}

// withoutDefiner returns the definition of a view or stored program without its DEFINER clause.
func withoutDefiner(o Object) string {
	s, e := o.Tokens(), sqltext.Editor{Text: o.Text}
	head := s[:max(s.Object(), 0)]
	if i := head.Find(0, "definer"); head.Is(i+1, "=") {
		if end := head.Find(i, "sql"); end > 0 {
			head = head[:end]
		}
		e.Remove(head[i:])
	}
	return e.String()
}

// definer returns the account in the DEFINER clause of a view or stored program.
func definer(o Object) (name acl.Name, ok bool) {
	s := o.Tokens()
	head := s[:max(s.Object(), 0)]
	i := head.Find(0, "definer")
	if i < 0 || !head.Is(i+1, "=") {
		return name, false
	}
	name = acl.Name{User: head.At(i + 2).Value(), Host: "%"} // MariaDB prints no host for a role
	if head.Is(i+3, "@") {
		name.Host = head.At(i + 4).Value()
	}
	return name, true
}

// references returns the names in the definition that may refer to tables: all qualified names, and
// names that follow a keyword such as FROM.
func references(o Object) (names []table.Name) {
	s := o.Tokens()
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

// unsupportedFunctions are built-in functions that were removed from MySQL, or that read files on
// the server.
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
