package fingerprint_test

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func fingerprints(text string, mode sqltext.Mode) (all []string) {
	for f := range fingerprint.Each(text, mode) {
		all = append(all, string(f.Exact))
	}
	return all
}

func patternMatches(p fingerprint.Pattern, text string, mode sqltext.Mode) bool {
	for f := range fingerprint.Each(text, mode) {
		return p.Matcher().Matches(f)
	}
	return false
}

// longQuery has more than fingerprint.MaxLength bytes without its literals.
var longQuery = "SELECT " + strings.Repeat("some_table.some_column, ", 1000) + "id FROM t WHERE "

func TestMultiStatementTextYieldsOneFingerprintPerStatement(t *testing.T) {
	for text, want := range map[string]string{
		"":                              "",
		"; /* ; */ SELECT ';' ;; DO 1;": "select ?|do ?",
		"CREATE PROCEDURE p() BEGIN DO 1; DO 2; END;": "create procedure p ( ) begin do ? ; do ? ; end",
		"BEGIN; SELECT `a b`, `1`, T.null":            "begin|select `a b` , `1` , t . `null`",
	} {
		if got := strings.Join(fingerprints(text, sqltext.Mode{}), "|"); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestPatternMatchesWholeStatementOrPrefix(t *testing.T) {
	for _, c := range []struct {
		pattern, statement string
		want               bool
	}{
		{"SELECT * FROM t", "select * from `T`;", true},
		{"SELECT * FROM t", "SELECT * FROM t WHERE a = 1", false},
		{"SELECT * FROM t ...", "SELECT * FROM t WHERE a = 1", true},
		{"SELECT * FROM t...", "SELECT * FROM t", true},
		{"SELECT * FROM t ...", "SELECT * FROM t2", false},
		{"SELECT * FROM t WHERE a IN (1, ...", "SELECT * FROM t WHERE a IN (1, 2) LIMIT 1", true},
		{"SELECT * FROM t LIMIT ?, ...", "SELECT * FROM t LIMIT 10, 20", true},
		{"SELECT * FROM t LIMIT ?, ...", "SELECT * FROM t LIMIT 10", false},
		{"UPDATE t SET a = a + 1", "UPDATE t SET a = a - 1", false},
		{"UPDATE t SET a = 1", "UPDATE t SET a = -1", true},
		{"INSERT INTO t VALUES (1, 2), (3, 4)", "INSERT INTO t VALUES (1, 2)", false},
		{"SELECT 'wait...'", "SELECT 2", true},
		{"\ufeffSELECT a\r\nFROM t -- why\r\n", "SELECT a FROM t", true},
		{"UPDATE t SET a = TRUE WHERE b = 0", "UPDATE t SET a = FALSE WHERE b = TRUE", true},
		{"SELECT a IS TRUE", "SELECT a IS FALSE", false},
		{"SELECT a IN (UNHEX('1'), UNHEX('2'))", "SELECT a IN (UNHEX('1'))", true},
		{"SELECT a IN (UNHEX(?), ...)", "SELECT a IN (" + strings.Repeat("UNHEX('1'), ", 5000) + "UNHEX('1'))", true},
		{"SELECT a IN (" + strings.Repeat("UNHEX('1'), ", 500) + "UNHEX('1'))", "SELECT a IN (UNHEX('1'))", true},
		{"SELECT a IN (UNHEX('1'))", "SELECT a IN (UNHEX('1'), HEX('2'))", false},
		{"SELECT (a, b) IN ((1, 2))", "SELECT (a, b) IN ((1, 2), (3, 4), (5, 6))", true},
		{"SELECT f(a, a)", "SELECT f(a)", false},
		{"SELECT a IN (UNHEX(1), UNHEX(2), UNHEX ...", "SELECT a IN (UNHEX(1), UNHEX(2), UNHEX(3))", true},
		{"INSERT t VALUES (DEFAULT, 1), (DEFAULT, 2)", "INSERT t VALUES (DEFAULT, 1), (7, DEFAULT), (DEFAULT, TRUE)", true},
		{"INSERT t VALUES (1, NOW()), (2, NOW()), (3, NOW())", "INSERT t VALUES (1, NOW()), (2, NOW())", true},
		{"INSERT t VALUES ROW(1, 2), ROW(1, 2)", "INSERT t VALUES ROW(1, 2), ROW(1, 2), ROW(1, 2), ROW(1, 2)", true},
		{`SELECT 1 FROM t, "u"`, "SELECT 1 FROM t, u", true},
		{`PREPARE s FROM "DO 1"`, "PREPARE s FROM 'DO 2'", true},
		{`SELECT "a" FROM "t" WHERE "b" = 1`, "SELECT a FROM t WHERE b = 2", true},
		{`SELECT a FROM t WHERE b = "x" AND c IN ("y", "z")`, "SELECT a FROM t WHERE b = 2 AND c IN (3)", true},
		{"SELECT a%s, b % s FROM t WHERE c LIKE '%s'", "SELECT a % s, b%s FROM t WHERE c LIKE ':x'", true},
		{longQuery + "a > 1", longQuery + "a > 2", true},
		{longQuery + "a > 1", longQuery + "id = 1", false},
		{longQuery + "a > 1", strings.Replace(longQuery, "id FROM", "id, id FROM", 1) + "a > 1", false},
	} {
		p, err := fingerprint.Parse(c.pattern)
		if got := err == nil && patternMatches(p, c.statement, sqltext.Mode{}); got != c.want {
			t.Errorf("%.90q (%.90q, %v) matches %.90q: %v", c.pattern, p, err, c.statement, got)
		}
	}
}

func TestParseRejectsInvalidText(t *testing.T) {
	for _, text := range []string{"", "...", "/* */;", "SELECT 1; SELECT 2", "SELECT 'a", "SELECT \xff", longQuery + "...",
		"SELECT a FROM t WHE…", "SELECT a FROM t WHERE b = 'x…", "SELECT … FROM t", "SELECT ... FROM t", "SELECT a FROM t WHERE b = ‘x’",
		"SELECT a FROM t WHERE b = %s", "SELECT a FROM t LIMIT %d", "SELECT f(%(name)s)", "SELECT a FROM t WHERE b=:b", "SELECT $1", "SELECT ?1",
		"SELECT a FROM t WHERE b = {b}", "SELECT a FROM t WHERE b = #{b}", "SELECT [a] FROM t", `SELECT "a" FROM t`, `SELECT COUNT("a") FROM t`,
		"SELEC 1", "3fa85f64", "SELECT (1", "SELECT a FROM t WHERE", "EXECUTE s",
	} {
		if p, err := fingerprint.Parse(text); err == nil {
			t.Errorf("%.30q: %q", text, p)
		}
	}
}

// Parsing the text of a pattern must give the same pattern, because clients such as the web console
// send back the patterns that they have received.
func FuzzPatternIsStable(f *testing.F) {
	f.Add("SELECT @a, -1, _binary 'x', `a``b` <> x'1f' FROM t WHERE a IN (1, 2) AND b IS NULL ...")
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := fingerprint.Parse(text); err == nil && !strings.ContainsAny(string(p), "#;.") {
			if again, err := fingerprint.Parse(string(p)); again != p {
				t.Fatalf("%q becomes %q (%v)", p, again, err)
			}
		}
	})
}
