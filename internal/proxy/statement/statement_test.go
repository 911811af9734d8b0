package statement

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// uncertain is the set of effects that the analysis assumes for every text that it cannot tokenize
// with certainty, except for ReadsData.
const uncertain = All &^ (ReadsData | ReadsInsertID | ReadsFoundRows | ReadsRowCount | ReadsDiagnostics | ReadsPrepared | TestsNull)

var examples = []struct {
	text     string
	kind     Kind
	effects  Effects
	assigned int
}{
	{"SELECT 'a@b', 'GET_LOCK(' AS diagnostics, @x -- @y := 1", Select, 0, 0},
	{"SELECT 1, @c.d := 2 INTO @a, @`b`", Select, 0, 3},
	{"SELECT `get_lock`/**/(name, 0) FROM t", Select, TakesLocks, 0},
	{"SELECT GET_LOCK('a', 0) AS got", Select, 0, 0},
	{"SELECT @@SESSION.identity, ROW_COUNT()", Select, ReadsInsertID | ReadsRowCount, 0},
	{"UPDATE t SET a = 1; SELECT ROW_COUNT()", Compound, 0, 0},
	{"-- x\nCALL p(@out)", Call, 0, 1},
	{"SHOW GLOBAL VARIABLES", Show, ReadsGTIDs, 0},
	{`SHOW VARIABLES LIKE 'GTID\_e%'`, Show, ReadsGTIDs, 0},
	{"SHOW VARIABLES WHERE Variable_name <> 'version'", Show, ReadsGTIDs, 0},
	{"SHOW VARIABLES WHERE Variable_name IN ('gtid_mode', 'version') OR Variable_name LIKE 'ssl%'", Show, 0, 0},
	{"SELECT * FROM performance_schema.global_variables", Select, ReadsGTIDs, 0},
	{"SELECT WAIT_FOR_EXECUTED_GTID_SET(?, 1)", Select, WaitsForGTIDs, 0},
	{"SELECT WAIT_FOR_EXECUTED_GTID_SET(?), @@gtid_executed", Select, WaitsForGTIDs | ReadsGTIDs, 0},
	{"ROLLBACK WORK TO s", Show, 0, 0},
	{"/*!40101 SET @phxsql_reads = 'any', @b = @b + 1 */", Set, SetsReadPolicy, 2},
	{`SET sql_mode = 'NO_BACKSLASH_ESCAPES'; DO '\', @a := FOUND_ROWS()`, Compound, uncertain | ReadsFoundRows, 0},
	{`SET sql_mode = ''; DO '\', @a := ROW_COUNT()`, Compound, uncertain, 0},
	{`SET sql_mode = ''; DO 1; -- é`, Compound, uncertain, 0},
	{`PREPARE p FROM "DO 1"; EXECUTE p; DEALLOCATE PREPARE p; DO "a"`, Compound, uncertain, 0},
	{`SET sql_mode = ''; DO "a"; EXECUTE p`, Compound, uncertain | ReadsPrepared, 0},
	{`SET sql_mode = ''; DO "a"; DROP PREPARE p`, Compound, uncertain | ReadsPrepared, 0},
	{`SET sql_mode = ''; PREPARE p FROM 'DO FOUN\D_ROWS()'; EXECUTE p`, Compound, uncertain | ReadsPrepared | ReadsFoundRows | ReadsInsertID | TestsNull, 0},
	{"CREATE PROCEDURE p() SET @a = GET_LOCK('a', 0)", Other, 0, 0},
}

func TestStatementKindAndEffectsAreDetected(t *testing.T) {
	var a Analysis
	for _, e := range examples {
		a.Analyze(e.text, sqltext.Mode{}, true)
		if a.Kind() != e.kind || a.Effects&^ReadsData != e.effects || len(a.Statements[0].Assigned) != e.assigned {
			t.Errorf("%q: %+v", e.text, a)
		}
	}
}

func TestUnreadableTextMayUseAnyTable(t *testing.T) {
	defined := Programs("CREATE FUNCTION f() RETURNS INT BEGIN FUTURE STATEMENT; RETURN 1; END", sqltext.Mode{})
	for _, a := range []Access{defined[0].Inputs.Access, AccessOf(syntax.ParseText("SELECT 1 FROM a FUTURE CLAUSE b", sqltext.Mode{}), Bindings{})} {
		var reads SnapshotReads
		reads.Add(&a.Snapshot, "s")
		if !a.Writes || !a.Uncertain || !slices.ContainsFunc(reads.Tables, func(r Rows) bool { return r.Includes(ObjectOf("other", "b")) }) {
			t.Errorf("got %+v", a)
		}
	}
}

func TestSideEffectsOfStoredProgramsAreDetected(t *testing.T) {
	for body, want := range map[string]Effects{
		"DECLARE n INT; SET n = @in, x = '%@%'; UPDATE t SET a = 1; SELECT ROW_COUNT()": 0,
		"IF x THEN DELETE FROM t; END IF; SELECT ROW_COUNT()":                           ReadsRowCount,
		"SET x = 1, @a = 2":                SetsUserVariables,
		"GET DIAGNOSTICS @n = NUMBER":      SetsUserVariables,
		"SET time_zone = 'UTC'":            SetsSystemVariables,
		"CREATE TEMPORARY TABLE t (a INT)": CreatesTemporaryTables,
		"SAVEPOINT s; DO GET_LOCK('a', 0)": SetsSavepoint | TakesLocks,
		"GRANT EXECUTE ON d.* TO u":        0,
		"SELECT 1 FROM t WHERE id IS NULL": TestsNull,
		"SELECT 1 FROM t WHERE @a IS NULL": 0,
		"EXECUTE s":                        All &^ (ReadsDiagnostics | SetsInsertID),
	} {
		p := Programs("CREATE DEFINER = `a`@`%` PROCEDURE s.p(x INT) BEGIN "+body+"; END", sqltext.Mode{})
		if len(p) == 0 || p[0].Name != NameOf("P") || p[0].Effects&(All|SelectsSchema) != want|SelectsSchema {
			t.Errorf("%s: %+v, want %d", body, p, want)
		}
	}
}

func TestOrderOfStatementsInProgramsIsFollowed(t *testing.T) {
	const create, drop = "CREATE TEMPORARY TABLE w (a INT); ", "; DROP TEMPORARY TABLE w"
	for _, c := range []struct {
		body string
		want Effects
	}{
		{"IF x THEN UPDATE t SET a = 1; ELSE DELETE FROM t; END IF; SELECT ROW_COUNT()", 0},
		{"IF x THEN UPDATE t SET a = 1; ELSEIF y THEN DELETE FROM t; END IF; SELECT ROW_COUNT()", ReadsRowCount},
		{"DELETE FROM t; IF CASE WHEN x THEN 1 END THEN DO 1; END IF; SELECT ROW_COUNT()", 0},
		{"CASE x WHEN 1 THEN SET @a = 1; WHEN 2 THEN SELECT COUNT(*) INTO @a FROM t; END CASE; DO @a", 0},
		{"SELECT a INTO @a FROM t; DO @a", ReadsUserVariables},
		{"SET @a = 1, @b = @a", ReadsUserVariables},
		{"SELECT @a, (SELECT @a := 0) FROM t", ReadsUserVariables},
		{"WHILE x DO SET @a = 1; END WHILE; DO @a", ReadsUserVariables},
		{"REPEAT DO 1; UNTIL @a END REPEAT", ReadsUserVariables},
		{"b: BEGIN LEAVE b; SET @a = 1; END b; DO @a", ReadsUserVariables},
		{"DECLARE CONTINUE HANDLER FOR NOT FOUND SET @a = 1; DO @a", ReadsUserVariables},
		{"DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; SET @a = f(); DO @a", ReadsUserVariables},
		{"DECLARE EXIT HANDLER FOR SQLEXCEPTION ROLLBACK; SET @a = f(); DO @a", 0},
		{create + "l: LOOP IF x THEN LEAVE l; END IF; END LOOP" + drop, 0},
		{"l: BEGIN " + create + "IF x THEN LEAVE l; END IF" + drop + "; END", KeepsTemporaryTables},
		{create + "IF x THEN DO 1" + drop + "; END IF", KeepsTemporaryTables},
		{"DECLARE EXIT HANDLER FOR 1062 DO 0; " + create + "DO 1" + drop, KeepsTemporaryTables},
	} {
		p := Programs("CREATE PROCEDURE p(x INT) COMMENT 'if' BEGIN "+c.body+"; END", sqltext.Mode{})
		if got := p[0].Effects & (ReadsRowCount | ReadsUserVariables | KeepsTemporaryTables); got != c.want || p[0].Inputs.AnyVariable {
			t.Errorf("%s: effects %b, want %b", c.body, got, c.want)
		}
	}
}

// A leading SQL comment must not change the result of the analysis.
func FuzzAnalyze(f *testing.F) {
	for _, e := range examples {
		f.Add(e.text)
	}
	f.Add(";;SET ROLE;SET;CREATE TEMPORARY;PREPARE;DROP TABLE ,;RENAME")
	f.Fuzz(func(t *testing.T, text string) {
		var a, b Analysis
		a.Analyze(text, sqltext.Mode{}, true)
		b.Analyze("# '; SET @a = 1\n"+text, sqltext.Mode{}, true)
		Programs(text, sqltext.Mode{})
		Programs("CREATE PROCEDURE p() "+text, sqltext.Mode{})
		InputsOf(rewrite.ScriptOf(text, sqltext.Mode{}))
		if a.Effects != b.Effects || a.Kind() != b.Kind() {
			t.Errorf("%+v, with a comment %+v", a, b)
		}
	})
}
