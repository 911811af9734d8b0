package rewrite

import (
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// describeScript lists the statements of a script. Those that are uncertain begin with a question mark.
func describeScript(script *sqltext.Script) (list []string) {
	for i := range script.Statements {
		s := &script.Statements[i]
		text := strings.TrimSpace(s.Text())
		if !s.Certain() {
			text = "?" + text
		}
		list = append(list, text)
	}
	return list
}

func TestTextIsSplitInTheModeOfEachStatement(t *testing.T) {
	const program = "CREATE PROCEDURE p() BEGIN IF a THEN DO 1; END IF; DO CASE WHEN b THEN 2 END; END"
	const loop = "CREATE PROCEDURE p() BEGIN WHILE (a) DO IF b THEN DO 1; END IF; END WHILE; END"
	for _, c := range []struct {
		syntax Syntax
		text   string
		want   []string
	}{
		{Syntax{}, " ; ;", nil},
		{Syntax{}, "/* only a comment */", nil},
		{Syntax{}, "DO 1;; DO ';' ; -- ;\n", []string{"DO 1", "DO ';'"}},
		{Syntax{}, "/*!80000 DO 1; DO 2 */", []string{"/*!80000 DO 1", "DO 2 */"}},
		{Syntax{}, program + "; DO 3", []string{program, "DO 3"}},
		{Syntax{}, loop + "; DO 3", []string{loop, "DO 3"}},
		{Syntax{}, `DO "\""; DO 2`, []string{`DO "\""`, "DO 2"}},
		{Syntax{Mode: sqltext.Mode{ANSIQuotes: true}}, `DO "\"; DO 2`, []string{`DO "\"`, "DO 2"}},
		{Syntax{Mode: sqltext.Mode{Encoding: sqltext.GBK}}, "DO '\x81\\'; DO 2", []string{"DO '\x81\\'", "DO 2"}},
		{Syntax{}, `SET sql_mode = 'NO_BACKSLASH_ESCAPES'; DO '\'; DO 2`, []string{"SET sql_mode = 'NO_BACKSLASH_ESCAPES'", `DO '\'`, "DO 2"}},
		{Syntax{}, `SET sql_mode = @m; DO 'a\_b'; DO '\' -- '`, []string{"SET sql_mode = @m", `DO 'a\_b'`, `?DO '\' -- '`}},
		{Syntax{Doubts: sqltext.DoubtQuotes}, `DO '\"', "\""`, []string{`DO '\"', "\""`}},
		{Syntax{Doubts: sqltext.DoubtQuotes}, `DO "\" -- "`, []string{`?DO "\" -- "`}},
		{Syntax{Doubts: sqltext.DoubtEncoding}, `DO 'é\n'; SET NAMES utf8mb4; DO 'é\n'`, []string{`?DO 'é\n'`, "SET NAMES utf8mb4", `DO 'é\n'`}},
	} {
		var script sqltext.Script
		c.syntax.MultiStatements = true
		Recognize(&script, c.text, c.syntax)
		if got := describeScript(&script); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.text, got, c.want)
		}
	}
}

func TestNumberOfRecognizedStatementsIsLimited(t *testing.T) {
	for extra, want := range []bool{false, true} {
		if got := ScriptOf(strings.Repeat("DO 1;", MaxStatements+extra), sqltext.Mode{}).Truncated; got != want {
			t.Errorf("with %d statements above the limit, the script is truncated: %t", extra, got)
		}
	}
}

func TestRecognizingAQueryAllocatesNothing(t *testing.T) {
	var script sqltext.Script
	if n := testing.AllocsPerRun(10, func() { Recognize(&script, "SELECT c FROM t WHERE id = 1", Syntax{MultiStatements: true}) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
