package queryevent

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestCreatedAndDroppedRoutinesAreRecognized(t *testing.T) {
	for _, c := range []struct {
		text   string
		change RoutineChange
		want   Routine
	}{
		{"DROP PROCEDURE p", RoutineDropped, Routine{Procedure, "", "p"}},
		{"drop function if exists d.f", RoutineDropped, Routine{Function, "d", "f"}},
		{"Drop\tProcedure\nIf Exists `a``b` . `c.d`;", RoutineDropped, Routine{Procedure, "a`b", "c.d"}},
		{`DROP PROCEDURE "d"."p"`, RoutineDropped, Routine{Procedure, "d", "p"}},
		{"DROP PROCEDURE 1p.$q_2 /* generated */", RoutineDropped, Routine{Procedure, "1p", "$q_2"}},
		{"/*!50003 DROP PROCEDURE IF EXISTS `p` */", RoutineDropped, Routine{Procedure, "", "p"}},
		{"/* x */ -- y\n# z\nDROP /*! FUNCTION*/ /* . */ d/**/./**/f", RoutineDropped, Routine{Function, "d", "f"}},
		{"DROP PROCEDURE größe", RoutineDropped, Routine{Procedure, "", "größe"}},
		{"DROP PROCEDURE `if`", RoutineDropped, Routine{Procedure, "", "if"}},
		{"DROP PROCEDURE `procedure`.`function`", RoutineDropped, Routine{Procedure, "procedure", "function"}},
		{"CREATE DEFINER=`u`@`h` PROCEDURE `p`()\nBEGIN END", RoutineCreated, Routine{Procedure, "", "p"}},
		{"CREATE DEFINER=`u`@`%` FUNCTION `d`.`f`(a INT) RETURNS INT RETURN 1", RoutineCreated, Routine{Function, "d", "f"}},
		{"CREATE DEFINER = 'u'@localhost PROCEDURE IF NOT EXISTS p()", RoutineCreated, Routine{Procedure, "", "p"}},
		{"CREATE DEFINER=CURRENT_USER() PROCEDURE p()", RoutineCreated, Routine{Procedure, "", "p"}},
		{"CREATE OR REPLACE PROCEDURE p()", RoutineCreated, Routine{Procedure, "", "p"}},
		{"CREATE AGGREGATE FUNCTION f RETURNS INT SONAME 'x'", RoutineCreated, Routine{Function, "", "f"}},
		{"CREATE DEFINER=`a@b`@`h` VIEW procedure_v AS SELECT 1", RoutineUntouched, Routine{}},
		{"CREATE TABLE `PROCEDURE` (a INT)", RoutineUntouched, Routine{}},
		{"DROP TABLE IF EXISTS `procedure`", RoutineUntouched, Routine{}},
		{"BEGIN", RoutineUntouched, Routine{}},
		{"INSERT INTO t VALUES ('DROP PROCEDURE p')", RoutineUntouched, Routine{}},
		{"`DROP` PROCEDURE p", RoutineUntouched, Routine{}},
		{"", RoutineUntouched, Routine{}},
		{"/* DROP PROCEDURE p", RoutineUnreadable, Routine{}},
		{"DROP", RoutineUnreadable, Routine{}},
		{"DROP PROCEDURE", RoutineUnreadable, Routine{}},
		{"DROP PROCEDURE `p", RoutineUnreadable, Routine{}},
		{"DROP PROCEDURE ``", RoutineUnreadable, Routine{}},
		{"DROP PROCEDURE d.", RoutineUnreadable, Routine{}},
		{"DROP PROCEDURE IF p", RoutineUnreadable, Routine{}},
		{"CREATE DEFINER `u` PROCEDURE p()", RoutineUnreadable, Routine{}},
	} {
		if got, change := parseRoutine(c.text, sqltext.Mode{}, false); change != c.change || (change != RoutineUnreadable && got != c.want) {
			t.Errorf("%q: %d, %+v", c.text, change, got)
		}
	}
}

// A statement may be truncated at any byte. The parser must never return a wrong routine name for
// the truncated text.
func TestTruncatedStatementIsNotMisread(t *testing.T) {
	for _, text := range []string{
		"/* x */ DROP PROCEDURE IF EXISTS `d`.`proc``e`;", "drop function dd.ff ", "CREATE DEFINER=`u`@`h` PROCEDURE dd.pp ()",
	} {
		want, change := parseRoutine(text, sqltext.Mode{}, false)
		for n := range len(text) {
			got, is := parseRoutine(text[:n], sqltext.Mode{}, true)
			if is != RoutineUnreadable && (is != change || got != want) {
				t.Errorf("%q: %d, %+v", text[:n], is, got)
			}
		}
	}
}

func FuzzParseRoutine(f *testing.F) {
	f.Add("DROP PROCEDURE IF EXISTS `a``b`.c", false)
	f.Add("CREATE DEFINER=`u`@`h` FUNCTION f() RETURNS INT RETURN 1", true)
	f.Add("/*!50003 DROP /* x */ FUNCTION # y\n z */", false)
	f.Fuzz(func(t *testing.T, text string, cut bool) {
		r, change := parseRoutine(text, sqltext.Mode{}, cut)
		if change >= numRoutineChanges {
			t.Fatalf("%q: %d", text, change)
		}
		if change != RoutineDropped && change != RoutineCreated {
			return
		}
		if r.Name == "" || (r.Type != Procedure && r.Type != Function && r.Type != Library) {
			t.Fatalf("%q: %+v", text, r)
		}
		quote := func(s string) string { return "`" + strings.ReplaceAll(s, "`", "``") + "`" }
		name := quote(r.Name)
		if r.Schema != "" {
			name = quote(r.Schema) + "." + name
		}
		if again, is := parseRoutine("DROP "+r.Type+" "+name, sqltext.Mode{}, false); is != RoutineDropped || again != r {
			t.Fatalf("%q: %+v, quoted: %+v", text, r, again)
		}
	})
}
