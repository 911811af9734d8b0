package syntax_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

func TestUnknownStatementsChangeAndCallTooMuch(t *testing.T) {
	for text, want := range map[string]string{
		"UPDATE a JOIN b SET a.x = f(1)":                  "a[x] f()",
		"UPDATE a JOIN b SET a.x = 1 WHERE":               "a[x]",
		"UPDATE a JOIN b SET a.x = 1,":                    "a[] b[]",
		"UPDATE a FOR PORTION, b SET x = 1":               "a[] FOR[] PORTION[] b[] x[]",
		"DELETE FROM a WHERE x IN (SELECT f(y) FROM b":    "a[] IN() f()",
		"DELETE a FROM b FOR PORTION, s.c a":              "a[] b[] FOR[] PORTION[] c[] a[]",
		"INSERT INTO a SELECT * FROM b WHERE":             "a[]",
		"BEGIN SELECT 1 FROM b; oops DELETE FROM a; END":  "a[]",
		"BEGIN SELECT 1 FROM b FOR UPDATE; oops CALL s.p": "p()",
	} {
		s := syntax.ParseBody(sqltext.Tokenize(text, sqltext.Mode{}))
		var got []string
		for _, table := range s.MayChange() {
			got = append(got, fmt.Sprint(table.Name.Name, table.Updated))
		}
		for call := range s.MayCall() {
			got = append(got, call.Name.Name+"()")
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: got %v, want %s", text, got, want)
		}
	}
}

func TestDefinitionEndsAtItsOwnSemicolon(t *testing.T) {
	for n := range 400 { // the end falls on each side of the prefixes that are tried
		definition := "CREATE PROCEDURE p() BEGIN DO " + strings.Repeat("-", n%3) + "1;" + strings.Repeat(" DO 1;", n) + " END"
		definition = strings.ReplaceAll(definition, "--", "- -")
		lexer := sqltext.NewLexer(definition+"; COMMIT", sqltext.Mode{})
		if s, end := syntax.ReadDefinition(lexer.Next(), &lexer); s.Unknown || end != len(definition) || !lexer.Next().Is("commit") {
			t.Fatalf("%s ends at %d", definition, end)
		}
	}
}
