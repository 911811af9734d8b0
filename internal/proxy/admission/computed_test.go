package admission

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// An exact prediction replaces the client's variable, so anything that could make it wrong must prevent it.
func TestPredictionIsExactOnlyIfNothingCanChangeIt(t *testing.T) {
	for before, want := range map[string]string{
		"":                                       "@q",
		"DO 1; USE d; SET @other = 1;":           "@q",
		"SET @a = 'x'; SET @Q = CONCAT(@A, @b);": "CONCAT(('x'), (@b))",
		"SET @q = REPEAT('x', 2);":               "REPEAT('x', 2)",
		"SET @a = 'x', @q = @a;":                 "(@a)",
		"DELETE FROM t; SET @q = LOWER('X');":    "LOWER('X')",

		"DELETE FROM t;":                                                 "",
		"SET @q = 'x'; INSERT INTO t SET a = 1;":                         "",
		"SET @q = 'x'; SET @b = f();":                                    "",
		"SET @q = 'x', @b = (@q := 'y');":                                "",
		"SET @q = 'x'; DO @q := 'y';":                                    "",
		"SET @q = d.concat('x');":                                        "",
		"SET @q = concat ('x');":                                         "",
		"SET @q = FROM_UNIXTIME(0);":                                     "",
		"SET @q = UUID();":                                               "",
		"SET @q = @@sql_mode;":                                           "",
		"SET @q = (SELECT a FROM t);":                                    "",
		"SELECT 'x' INTO @q FROM t;":                                     "",
		"SET sql_mode = 'ANSI'; SET @q = 1 || 0;":                        "",
		"EXECUTE e; SET @q = 1 || 0;":                                    "",
		"SET @q = 'x';" + strings.Repeat("SET @q = CONCAT(@q, @q);", 64): "",
	} {
		found := predictPrepares(rewrite.ScriptOf(before+"PREPARE s FROM @q", sqltext.Mode{}))
		if p := found[0]; p.exact != (want != "") || (p.exact && p.expression != want) {
			t.Errorf("%.100s: predicted %.100s (exact: %t), want %q", before, p.expression, p.exact, want)
		}
	}
}
