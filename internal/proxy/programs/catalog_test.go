package programs

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func clockAt(second int64) func() time.Time {
	return func() time.Time { return time.Unix(second, 0) }
}

func TestCatalogTracksSideEffectsOfStoredPrograms(t *testing.T) {
	stored := []sqladmin.Program{
		{Schema: "s", Definition: "CREATE TRIGGER g AFTER UPDATE ON t FOR EACH ROW CALL take()"},
		{Schema: "s", Definition: "CREATE PROCEDURE take() DO GET_LOCK('a', 0)"},
	}
	c := New(Source{Load: func(context.Context) ([]sqladmin.Program, error) { return stored, nil }})
	expect := func(schema, name string, since int64, want statement.Effects, wantComplete bool) {
		t.Helper()
		var used statement.NameSet
		var a statement.Analysis
		a.Analyze("UPDATE "+schema+"."+name+" SET a = 1", sqltext.Mode{}, false)
		used.Add(a.Names...)
		if got, complete := c.KnownEffectsSince(&used, time.Unix(since, 0)); got != want || complete != wantComplete {
			t.Errorf("%s.%s since %d: effects %d, complete %v", schema, name, since, got, complete)
		}
	}
	expect("s", "t", 0, 0, false)
	c.load(t.Context(), clockAt(10))
	expect("s", "T", 0, statement.TakesLocks, true)
	expect("other", "t", 0, 0, true)
	c.Observe("RENAME TABLE t TO u", sqltext.Mode{})
	c.Observe("ALTER TABLE u ADD a INT, RENAME TO v", sqltext.Mode{})
	expect("s", "v", 0, statement.TakesLocks, true)
	stored = nil
	c.load(t.Context(), clockAt(20))
	expect("s", "v", 15, statement.TakesLocks, true)
	expect("s", "v", 25, 0, true)
	c.Invalidate()
	expect("s", "v", 25, 0, false)

	createAndDrop := func(format string, at int64) {
		for i := range maxRetired {
			c.Observe(fmt.Sprintf(format, i), sqltext.Mode{})
		}
		c.load(t.Context(), clockAt(at))
		c.load(t.Context(), clockAt(at+int64(retention.Seconds())))
		if c.retired.size > maxRetired {
			t.Errorf("%d dropped programs are remembered, limit %d", c.retired.size, maxRetired)
		}
	}
	createAndDrop("CREATE VIEW v%d AS SELECT 1", 30)
	expect("other", "t", 15, 0, true) // views that change no session state cause no eviction
	createAndDrop("CREATE PROCEDURE p%d() SET @a = 1", 40)
	expect("s", "v", 15, statement.TakesLocks|statement.SetsUserVariables|statement.SetsAnyVariable, true)
	expect("s", "v", 45, 0, true)
}

// The server resolves routine names without regard to accents.
func TestRoutineNamesIgnoreAccents(t *testing.T) {
	for _, c := range []struct {
		definition, text string
		reached          bool
	}{
		{"PROCEDURE `qé`() SET @p = 2", "CALL qe()", true},
		{"PROCEDURE qe() SET @p = 2", "CALL s.`QÈ`", true},
		{"PROCEDURE qé() SET @p = 2", "CALL qè", true},
		{"FUNCTION fé() RETURNS INT RETURN @p := 2", "SELECT fe ()", true},
		{"FUNCTION fe() RETURNS INT RETURN @p := 2", "SELECT s.fé()", true},
		{"FUNCTION fé() RETURNS INT RETURN @p := 2", "SELECT * FROM v", true},
		{"PROCEDURE qe() SET @p = 2", "INSERT INTO é (a) VALUES (1)", false},
		{"PROCEDURE qe() SET @p = 2", "CALL other()", false},
		{"PROCEDURE qé() SET @p = 2", "SELECT COUNT(*) FROM t", false},
	} {
		catalog := New(Source{})
		catalog.Observe("CREATE VIEW v AS SELECT fe()", sqltext.Mode{})
		catalog.Observe("CREATE "+c.definition, sqltext.Mode{})
		var a statement.Analysis
		a.Analyze(c.text, sqltext.Mode{}, false)
		if effects, _ := catalog.Effects(a.Names); (effects&statement.SetsUserVariables != 0) != c.reached {
			t.Errorf("with %s, %s has the effects %b", c.definition, c.text, effects)
		}
	}
}

// A column name is not mistaken for a call, even if a stored function that writes data has the same
// name.
func TestWritesThroughStoredFunctionsAreDetected(t *testing.T) {
	catalog := New(Source{})
	for _, definition := range []string{
		"CREATE FUNCTION total() RETURNS INT BEGIN DELETE FROM t; RETURN 1; END",
		"CREATE TRIGGER g AFTER INSERT ON u FOR EACH ROW DO total()",
		"CREATE OR REPLACE VIEW plain AS SELECT total FROM u",
		"CREATE VIEW calling AS SELECT total()",
	} {
		catalog.Observe(definition, sqltext.Mode{})
	}
	for text, want := range map[string]bool{"SELECT total FROM u": false, "TABLE plain": false, "DO s.total()": true, "TABLE calling": true} {
		if effects, _ := catalog.Effects(statement.WritesOf(text, sqltext.Mode{}).Names); (effects&statement.MayWrite != 0) != want {
			t.Errorf("%s has the effects %b", text, effects)
		}
	}
}

func TestTriggersCountOnlyForTheirEvents(t *testing.T) {
	catalog := New(Source{})
	for _, definition := range []string{
		"CREATE TRIGGER i AFTER INSERT ON t FOR EACH ROW DO 1",
		"CREATE TRIGGER u AFTER UPDATE ON t FOR EACH ROW DO GET_LOCK('a', 0)",
		"CREATE TRIGGER d AFTER DELETE ON s.t FOR EACH ROW SET @a = 1",
		"CREATE TRIGGER chained AFTER UPDATE ON other FOR EACH ROW DO purged()",
		"CREATE FUNCTION purged() RETURNS INT BEGIN DELETE FROM v; RETURN 1; END",
		"CREATE VIEW v AS SELECT * FROM t",
	} {
		catalog.Observe(definition, sqltext.Mode{})
	}
	const (
		inserts = statement.TriggersOnInsert
		updates = statement.TakesLocks
		deletes = statement.SetsUserVariables
	)
	for text, want := range map[string]statement.Effects{
		"SELECT 1 AS sys FROM t, v FOR UPDATE":             0,
		"INSERT v VALUES ()":                               inserts,
		"LOAD DATA INFILE 'f' INTO TABLE t":                inserts,
		"REPLACE t VALUES ()":                              inserts | deletes,
		"INSERT t SET a = 1 ON DUPLICATE KEY UPDATE a = 2": inserts | updates,
		"WITH c AS (SELECT 1) DELETE FROM t":               deletes,
		"SELECT purged()":                                  deletes,
		"UPDATE other SET a = 1":                           deletes,
	} {
		var a statement.Analysis
		a.Analyze(text, sqltext.Mode{}, false)
		if got, _ := catalog.Effects(a.Names); got&(inserts|updates|deletes) != want {
			t.Errorf("%s: effects %b, want %b", text, got, want)
		}
	}
}
