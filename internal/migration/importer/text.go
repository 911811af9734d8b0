package importer

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// references returns the tables, views and routines that a definition may refer to.
func references(o Object) (names []table.Name) {
	for _, r := range o.Outline().References() {
		if r.Own || (r.Schema == "" && r.Kind != ddl.Table) { // an unqualified routine is in the object's own schema, or built in
			continue
		}
		if name := (table.Name{Schema: cmp.Or(r.Schema, o.Schema), Name: r.Name}); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// unsupportedFunctions are built-in functions that were removed from MySQL, or that read files on
// the server.
var unsupportedFunctions = strings.Fields(`
	password old_password encrypt encode decode des_encrypt des_decrypt geomfromtext geomfromwkb astext
	aswkt asbinary glength contains mbrequal wait_until_sql_thread_after_gtids master_pos_wait load_file`)

// unsupportedSyntax returns a construct in a program or view that a cluster cannot execute, or "".
func unsupportedSyntax(s *syntax.Statement) string {
	for _, r := range s.References() {
		if r.Kind == ddl.Function && r.Schema == "" && !r.Quoted && slices.Contains(unsupportedFunctions, strings.ToLower(r.Name)) {
			return r.Name
		}
	}
	return s.Mention("sql_cache", "procedure analyse", "into outfile", "into dumpfile")
}
