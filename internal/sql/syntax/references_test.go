package syntax_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

func TestReferences(t *testing.T) {
	for text, want := range map[string]string{
		"SELECT x.c, s.f(1), s.t.c FROM a x, b":                   "table .a, table .b, function s.f, table s.t",
		"CREATE PROCEDURE s.p() BEGIN CALL q; DROP SCHEMA d; END": "procedure s.p, database d., procedure .q",
		"CREATE TABLE s.t (a INT REFERENCES u (a))":               "table s.t, table s.u",
		"GRANT ALL ON d.* TO 'u'":                                 "table .d, database d.",
		"SHOW STATUS":                                             "",
		"DO 1; TABLE t":                                           "table .t",
		"BEGIN":                                                   "",
		"BEGIN RAISE e; CALL s.p; END":                            "procedure s.p, table .RAISE, table .e, table .CALL, table s.p, table .END",
	} {
		var got []string
		for _, r := range syntax.ParseWhole(text, sqltext.Mode{}).References() {
			got = append(got, fmt.Sprintf("%s %s.%s", r.Kind, r.Schema, r.Name))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: %s", text, strings.Join(got, ", "))
		}
	}
}

// The tables of a text stay among its references if an unreadable statement precedes it, and a text
// that is read only in part is Unknown.
func TestUnreadableTextKeepsItsReferences(t *testing.T) {
	for _, text := range samples(t) {
		var names []string
		for table := range syntax.ParseWhole(text, sqltext.Mode{}).AllTables(syntax.AnyRole) {
			names = append(names, table.Name.Name)
		}
		damaged := syntax.ParseWhole("RAISE e; "+text, sqltext.Mode{})
		for _, name := range names {
			if !damaged.Unknown || !slices.ContainsFunc(damaged.References(), func(r syntax.Reference) bool { return r.Name == name }) {
				t.Errorf("%s: lost %s", text, name)
			}
		}
		for limit := range len(damaged.Tokens) - 3 {
			s := syntax.ParseUpTo(text, sqltext.Mode{}, limit)
			s.WithoutBody().WithSchemas(text, func(syntax.Reference) string { return "x" })
			if !s.Unknown {
				t.Errorf("%s: complete after %d tokens", text, limit)
			}
		}
	}
}

func TestSchemasAreReplacedButNotAliases(t *testing.T) {
	const text = "CREATE VIEW`s`.v AS SELECT s.t.a, s.t FROM s.t JOIN other.u s"
	got := syntax.ParseWhole(text, sqltext.Mode{}).WithSchemas(text, func(r syntax.Reference) string {
		if r.Schema != "s" {
			return ""
		}
		return "x"
	})
	if got = strings.Join(strings.Fields(got), " "); got != "CREATE VIEW x.v AS SELECT x.t.a, s.t FROM x.t JOIN other.u s" {
		t.Error(got)
	}
}

func TestHeadings(t *testing.T) {
	for text, want := range map[string]syntax.Heading{
		"/* c */ Rollback WORK TO s": {Verb: "rollback", Object: "to"},
		"DROP PREPARE s":             {Verb: "drop", Object: "prepare"},
		"(SELECT 1)":                 {Object: "select"},
		"CREATE OR REPLACE ALGORITHM = MERGE DEFINER = a@b SQL SECURITY INVOKER VIEW v": {Verb: "create", Object: "view", IsDDL: true, Defines: ddl.View},
	} {
		if got := syntax.HeadingOf(text, sqltext.Mode{}); got != want {
			t.Errorf("%s: %+v", text, got)
		}
	}
}
