package programs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func indexOf(definitions ...string) *Index {
	var bodies []*Body
	for _, text := range definitions {
		bodies = append(bodies, bodiesOf(text, sqltext.Mode{}, "d", "")...)
	}
	return NewIndex(bodies...)
}

var sampleDefinitions = []string{
	"CREATE PROCEDURE plain() l: BEGIN DECLARE EXIT HANDLER FOR SQLSTATE '23000', NOT FOUND DELETE FROM a; " +
		"CASE WHEN 1 THEN DELETE FROM b; ELSE REPEAT DELETE FROM c; UNTIL f() END REPEAT; END CASE; END l",
	"CREATE FUNCTION f() RETURNS INT BEGIN DELETE FROM e; RETURN 1; END",
	"CREATE PROCEDURE café() BEGIN CALL CAFE; DELETE FROM g; END",
	"CREATE PROCEDURE computes(IN name TEXT, n INT) BEGIN SET @q = CONCAT('DELETE FROM ', name); " +
		"IF n THEN SET @q = CONCAT(@q, ' LIMIT ', n); END IF; PREPARE s FROM @q; EXECUTE s; END",
	"CREATE TRIGGER g AFTER UPDATE ON t FOR EACH ROW DELETE FROM h",
	"CREATE VIEW v AS SELECT * FROM t",
	"RENAME TABLE t TO renamed",
}

func TestExpansionHasTheStatementsThatMayRun(t *testing.T) {
	x := indexOf(sampleDefinitions...)
	rows := strings.Repeat("(1), ", maxRowTokens)
	for text, want := range map[string]string{
		"CALL plain()":                 "a; b; c; e",
		"CALL other.plain()":           "",
		"USE other; CALL d.cafe()":     "g",
		"SELECT f(), plain FROM t":     "e",
		"CALL computes('x', 1)":        "x LIMIT phxsql_unknown; x",
		"CALL computes(USER(), 1)":     "phxsql_unknown LIMIT phxsql_unknown; phxsql_unknown",
		"INSERT INTO t VALUES (1)":     "",
		"UPDATE other.t SET n = 1":     "",
		"UPDATE v SET n = 1":           "h",
		"UPDATE renamed SET n = 1":     "h",
		"EXECUTE earlier":              "e",
		"CREATE PROCEDURE p() DO f()":  "",
		"ALTER EVENT e DO CALL d.cafe": "g",
		"CALL sys.execute_prepared_stmt(IF(@a, 'DELETE FROM x', 'CALL d.cafe()'))": "x; g",
		"INSERT INTO t VALUES " + rows + "(f()) ON DUPLICATE KEY UPDATE n = 1":     "e; h",
	} {
		var got []string
		for s := range Statements(x.Expand(rewrite.ScriptOf(text, sqltext.Mode{}), Session{Schema: "d", Prepared: func(string) string { return "DO f()" }})) {
			if table, deletes := strings.CutPrefix(s.Text, "DELETE FROM "); deletes {
				got = append(got, table)
			}
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%.80s deletes from %q, want %q", text, got, want)
		}
	}
}

// Each procedure calls the next one twice, so that a complete expansion would have 2^40 statements.
func TestExpansionIsLimitedButHasEachProgram(t *testing.T) {
	definitions := []string{"CREATE PROCEDURE last() DELETE FROM t"}
	for i := range 40 {
		definitions = append(definitions, fmt.Sprintf("CREATE PROCEDURE p%d() BEGIN CALL p%d; CALL p%[2]d; END", i, i+1))
	}
	steps := indexOf(definitions...).Expand(rewrite.ScriptOf("CALL p0; CALL last", sqltext.Mode{}), Session{})
	if all := slices.Collect(Statements(steps)); len(all) > 2*maxSteps || !all[len(all)-1].Is(0, "delete") {
		t.Errorf("the expansion has %d statements, and ends with %s", len(all), all[len(all)-1].Text)
	}
}

// FuzzExpand checks that no text causes a panic, as a definition or as a command.
func FuzzExpand(f *testing.F) {
	for _, text := range append(slices.Clip(sampleDefinitions),
		"SET @a = (SELECT CASE WHEN 1 THEN REPLACE(QUOTE('a'), 'a', CONCAT_WS()) ELSE _utf8 'b' END), @@session.time_zone = 1",
		"SELECT 1 INTO @a; LOAD DATA INTO t",
		"CREATE EVENT e ON SCHEDULE AT NOW() DO WHILE 1 DO PREPARE s FROM @a; EXECUTE s; END WHILE") {
		for n := range len(text) + 1 {
			f.Add(text[:n])
		}
	}
	f.Fuzz(func(_ *testing.T, text string) {
		x := indexOf(text)
		script := rewrite.ScriptOf("CALL plain(); CALL computes('a'); UPDATE v SET n = f(); "+text, sqltext.Mode{})
		x.Expand(script, Session{Prepared: func(string) string { return text }})
		x.Reachable(KeyOf("plain"))
	})
}
