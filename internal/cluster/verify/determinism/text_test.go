package determinism

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestVariablesAreReadAheadOnlyIfTheCommandKeepsThem(t *testing.T) {
	for text, want := range map[string]string{
		"ALTER TABLE t ADD n INT":                                   "read",
		"USE d; DROP INDEX i ON t; OPTIMIZE TABLE t":                "read",
		"CREATE VIEW v AS SELECT f()":                               "read",
		"CREATE TABLE t (n INT) ROW_FORMAT = COMPACT":               "read",
		"CREATE TABLE t SELECT f()":                                 "unless programs set them",
		"CREATE TABLE t AS TABLE v":                                 "unless programs set them",
		"CREATE TABLE t VALUES ROW(f())":                            "unless programs set them",
		"INSERT INTO u VALUES (1); ALTER TABLE t FORCE":             "unless programs set them",
		"SET Old_Alter_Table = 1; ALTER TABLE t FORCE":              "",
		"CREATE TABLE t SELECT /*+ SET_VAR(time_zone='UTC') */ 1":   "",
		"CALL p(); ALTER TABLE t FORCE":                             "",
		"EXECUTE s; ALTER TABLE t FORCE":                            "",
		"DROP TABLE t; CREATE TEMPORARY TABLE t (n INT)":            "",
		"CREATE PROCEDURE p() BEGIN DO 1; ALTER TABLE t FORCE; END": "",
	} {
		var got string
		switch s := readScript(scriptOf(text)); {
		case !concerns(scriptOf(text)) || !s.logsVariables || !keepsVariables(scriptOf(text), s):
		case s.queries:
			got = "unless programs set them"
		default:
			got = "read"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestPotentiallyReplicationUnsafeStatementsAreDetected(t *testing.T) {
	var m Master
	session := &proxy.GuardedSession{}
	for text, want := range map[string]bool{
		"SELECT created_at, serial FROM calls":          false,
		"insert into t values ('alter auto_increment')": false,
		"BEGIN;":                               false,
		"SET NAMES utf8mb4":                    false,
		"SELECT 1; alter table t add i serial": true,
		"SELECT 'ADD i SERIAL' INTO @s":        true,
		"/* x */ ALTER TABLE t ADD i SERIAL":   true,
		"call p()":                             true,
		"SET @@div_precision_increment = 2":    true,
	} {
		if got := m.Checks(scriptOf(text), session); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
	if query := scriptOf("SELECT c FROM sbtest1 WHERE id = 1"); testing.AllocsPerRun(10, func() { m.Checks(query, session) }) > 0 {
		t.Error("an ordinary query allocates")
	}
}

func TestAutoIncrementAndStoredExpressionsAreDetectedInDDL(t *testing.T) {
	for text, want := range map[string]string{
		"USE a; /*!40101 ALTER TABLE `t` ADD i SERIAL */; ALTER TABLE b.u CHANGE x y INT AUTO_INCREMENT": "a.t i b.u x ",
		"ALTER TABLE t AUTO_INCREMENT = 5; CREATE TABLE u (i SERIAL)":                                    "",
	} {
		got := ""
		for _, n := range readScript(scriptOf(text)).numbered {
			got += fmt.Sprintf("%s.%s %s ", n.Schema, n.Table, n.Column)
		}
		if got != want {
			t.Errorf("%s: got %q", text, got)
		}
	}
	for text, want := range map[string]bool{
		"ALTER TABLE t ADD b DOUBLE AS (a / 3) STORED":        true,
		"CREATE INDEX i ON t ((a / 3))":                       true,
		"ALTER TABLE t ADD b DOUBLE AS (a / 3)":               false,
		"ALTER TABLE t ADD b DOUBLE DEFAULT (a / 3)":          false,
		"ALTER TABLE t ADD b TEXT AS (CONCAT(a, '/')) STORED": false,
	} {
		if s := readScript(scriptOf(text)); slices.ContainsFunc(s.expressions, pinned[0].Affects) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
	const dynamic = `SET @s = IF(@n, 'DO 1', "ALTER TABLE s.t ADD i SERIAL")`
	if got := fmt.Sprint(alteredTables(dynamic), readScript(scriptOf(dynamic)).quotesNumbering); got != "[s.t] true" {
		t.Errorf("got %s", got)
	}
}

// A multi-statement command can change div_precision_increment between its statements. The check
// must detect whether any statement could run with a value other than the global value, which is 4
// here.
func TestSessionVariableIsTrackedThroughMultiStatementQuery(t *testing.T) {
	const insert = "INSERT INTO t (a) VALUES (1)"
	for _, c := range []struct {
		text                 string // $ stands for the variable
		sessionDiffers, want bool
	}{
		{insert, false, false},
		{insert, true, true},
		{insert + "; SET $ = DEFAULT", false, false},
		{insert + "; SET $ = DEFAULT", true, true},
		{"SET @a = 1; SET @b = 2; " + insert + "; SET $ = 4", true, true},
		{"SET @a = 1; SET $ = 8; " + insert, false, true},
		{"SET $ = 8; " + insert + "; SET $ = 4", false, true},
		{"SET $ = 4 + 4; " + insert, false, true},
		{"SET $ = DEFAULT, @b = (SELECT b FROM t)", true, true},
		{"SET @@GLOBAL.$ = 4; " + insert, true, true},
		{"SET NAMES utf8mb4; SET $ = DEFAULT; " + insert, true, false},
		{"SET @@$ = 4; " + insert, true, false},
		{"SELECT /*+ SET_VAR($ = 4) */ * FROM t", true, false},
		{"SELECT /*+ SET_VAR($ = 4) */ 1; " + insert, true, true},
	} {
		const name = "div_precision_increment"
		s := readScript(scriptOf(strings.ReplaceAll(c.text, "$", name)))
		got, err := s.assigned[name].differs("4", func() (bool, error) { return c.sessionDiffers, nil })
		if got != c.want || err != nil || s.onlySets {
			t.Errorf("%s, session differs %v: got %v, %v; only SET statements: %v", c.text, c.sessionDiffers, got, err, s.onlySets)
		}
	}
}

func TestAllTargetsOfAWriteAreFound(t *testing.T) {
	for text, want := range map[string]string{
		"UPDATE d.t a SET x = 1":                                "t",
		"DELETE FROM t WHERE x = 1":                             "t",
		"UPDATE IGNORE t SET x = 1":                             "t",
		"DELETE a FROM t AS a JOIN u":                           "t",
		"UPDATE t JOIN u SET u.x = 1":                           "u",
		"WITH c AS (SELECT 1) DELETE FROM t":                    "t",
		"UPDATE (SELECT 1 FROM u WHERE 1) d JOIN t SET t.x = 1": "t",
		"WITH c AS (SELECT 1) SELECT * FROM t, c FOR UPDATE":    "",
	} {
		searched := slices.Collect(searchedTables(scriptOf(text).Only()))
		changed, _, _ := readXA(noPrograms.Expand(scriptOf(text+"; XA PREPARE 'a'"), programs.Session{}))
		var prepared []string
		for _, name := range changed {
			prepared = append(prepared, name.Name)
		}
		if !slices.Equal(searched, strings.Fields(want)) || !slices.Equal(prepared, searched) {
			t.Errorf("%s: searches %v and prepares changes of %v, want %q", text, searched, prepared, want)
		}
	}
	plain := scriptOf("UPDATE `t` SET k = k + 1 WHERE id = 1").Only()
	if testing.AllocsPerRun(10, func() { searchedTables(plain)(func(string) bool { return true }) }) > 1 || plain.Outline != nil {
		t.Error("a plain write is parsed")
	}
}

func scriptOf(text string) *sqltext.Script { return rewrite.ScriptOf(text, sqltext.Mode{}) }
