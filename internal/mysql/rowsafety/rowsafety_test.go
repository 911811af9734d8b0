package rowsafety

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// FuzzChecks checks that no SQL text causes a panic. The proxy's tests verify the results of this
// package on a real server.
func FuzzChecks(f *testing.F) {
	add := func(text string) {
		for n := range len(text) + 1 {
			f.Add(text[:n])
		}
	}
	add("USE s; CREATE TRIGGER IF NOT EXISTS s.g BEFORE DELETE ON s.c FOR EACH ROW a: BEGIN UPDATE (p JOIN (q AS r)) SET s.p.id = 1, NEW.v = f(2); " +
		"DELETE FROM p.*, q USING p, q; INSERT p SET v = 1 ON DUPLICATE KEY UPDATE id = 2; CALL s.r; END; DROP TRIGGER g; DROP TABLE a, b")
	add("CREATE TABLE c (a INT PRIMARY KEY REFERENCES p, CONSTRAINT k FOREIGN KEY i (a, b) REFERENCES s.p (x, y) ON DELETE SET NULL ON UPDATE CASCADE); " +
		"ALTER TABLE c DROP PRIMARY KEY, DROP FOREIGN KEY k, CHANGE a b INT PRIMARY KEY; CREATE FUNCTION f() RETURNS INT RETURN 1")
	add("CREATE VIEW v (a, b) AS (SELECT x AS y, p.z w FROM p JOIN v); RENAME TABLE v TO w, c TO d; ALTER TABLE d RENAME p; DROP VIEW w")
	add("WITH w AS (SELECT 1) DELETE d FROM d, w WHERE JSON_TYPE(j->'$[0]') = 'DOUBLE'")
	s := Session{Schema: "s", Query: func(text string) ([][]string, error) {
		if strings.Contains(text, "triggers") {
			return [][]string{{"s", "h", "DELETE FROM p", "", "c", "UPDATE", "BEFORE"}}, nil
		}
		return nil, nil
	}}
	f.Fuzz(func(_ *testing.T, text string) {
		_, _ = s.CheckDefinitions(outlines(text)...)
		_ = Summarize(sqltext.Tokenize(text, s.Mode))
		parsed, _ := schema.ParseTable(schema.Name{}, sqltext.Tokenize(text, s.Mode))
		_ = KeylessWithJSON(parsed)
		_, _ = s.CheckJoins(outlines(text)...)
		_, _ = s.CheckSystemSchema(outlines(text)...)
	})
}

func outlines(text string) []*syntax.Statement {
	return syntax.OfScript(rewrite.ScriptOf(text, sqltext.Mode{}))
}
