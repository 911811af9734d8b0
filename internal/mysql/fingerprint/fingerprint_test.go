package fingerprint_test

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/fingerprint"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

func fingerprints(text string, mode sqltext.Mode) (all []string) {
	for f := range fingerprint.Each(text, mode) {
		all = append(all, string(f))
	}
	return all
}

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
	} {
		p, err := fingerprint.Parse(c.pattern)
		if got := err == nil && p.Matches([]byte(fingerprints(c.statement, sqltext.Mode{})[0])); got != c.want {
			t.Errorf("%q (%q, %v) matches %q: %v", c.pattern, p, err, c.statement, got)
		}
	}
}

func TestParseRejectsInvalidText(t *testing.T) {
	for _, text := range []string{"", "...", "/* */;", "SELECT 1; SELECT 2", "SELECT 'a", "SELECT \xff", "SELECT " + strings.Repeat("a, ", 2000)} {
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
