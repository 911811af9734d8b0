package determinism

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// shape describes texts of any size. Its second and fourth parts are repeated, with a different
// number for each #.
type shape [5]string

func (s shape) text(n int) string {
	var opening, closing []string
	for i := range n {
		opening = append(opening, strings.ReplaceAll(s[1], "#", fmt.Sprint(i)))
		closing = append(closing, strings.ReplaceAll(s[3], "#", fmt.Sprint(n-1-i)))
	}
	return s[0] + strings.Join(opening, "") + s[2] + strings.Join(closing, "") + s[4]
}

var shapes = []shape{
	{"UPDATE t SET a = 1 WHERE ", "JSON_TYPE(", "j", ")", ""},
	{"UPDATE ", "(", "t AS mysql", ")", " SET a = 1"},
	{"CREATE TABLE t (a INT DEFAULT ", "(", "1", ")", ")"},
	{"CREATE TABLE t (a INT ", "CHECK (", "1", ")", " error"},
	{"CREATE VIEW v AS ", "(", "SELECT * FROM mysql.db", ")", ""},
	{"CREATE VIEW v AS SELECT ", "f#(", "1", ")", " FROM mysql.db"},
	{"", "SELECT * FROM mysql.user, (", "SELECT 1", ") d", ""},
	{"CREATE PROCEDURE p() ", "BEGIN DELETE FROM t#; ", "", "END; ", ""},
	{"PREPARE s FROM ", "$q#$CALL p(", "1", ")$q#$", ""},
	{"UPDATE t, mysql.db SET ", "c# = f#(), ", "a = 1", "", ""},
	{"CREATE TABLE t (", "c# INT AS (1) STORED UNIQUE, ", "a INT", "", ") SELECT 1"},
	{"ALTER TABLE t ", "ADD FOREIGN KEY (c#) REFERENCES p# (a) ON DELETE CASCADE, ", "ENGINE = MyISAM", "", ""},
	{"", "CREATE PROCEDURE p#() BEGIN CALL q#(); END; ", "", "", ""},
	{"SET ", "@v# = 1, ", "time_zone = 'UTC'", "", ""},
}

// readAsGuards passes a text to the parts of the guards that need no server.
func readAsGuards(text string) {
	script, mode := scriptOf(text), sqltext.Mode{}
	readScript(script)
	alteredTables(text)
	definitionsIn(text)
	readXA(noPrograms.Expand(script, programs.Session{}))
	new(rewrite.Session).Rewrite(text, rewrite.Context{MultiStatements: true})
	s := rowsafety.Session{Schema: "d", Query: func(string) ([][]string, error) { return nil, nil }}
	statements := syntax.OfScript(script)
	_, _ = s.CheckSystemSchema(statements...)
	_, _ = s.CheckDefinitions(statements...)
	_, _ = s.CheckJoins(statements...)
	for range fingerprint.Each(text, mode) {
	}
}

func TestGuardsAllocateInProportionToTheText(t *testing.T) {
	allocated := func(text string) float64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		readAsGuards(text)
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc-before.TotalAlloc) / float64(len(text))
	}
	for _, s := range shapes {
		// Quadratic growth would multiply the cost of a byte by eight.
		if small, large := allocated(s.text(1900/8)), allocated(s.text(1900)); large > 3*small {
			t.Errorf("%s: the bytes allocated for each byte grow from %.0f to %.0f", s.text(2), small, large)
		}
	}
}
