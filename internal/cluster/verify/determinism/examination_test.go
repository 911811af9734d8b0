package determinism

import (
	"context"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/programs"
)

// withCachedPrograms returns a Master that has already examined an ordinary procedure and trigger.
func withCachedPrograms(tb testing.TB) *Master {
	m := New(Options{})
	m.UsePrograms(programs.New(programs.Source{Load: func(context.Context) (all []sqladmin.Program, _ error) {
		for _, text := range []string{
			"CREATE PROCEDURE pays(n INT) BEGIN CREATE TEMPORARY TABLE x (n INT); UPDATE accounts SET time_of = NOW() WHERE id = n LIMIT 1; END",
			"CREATE TRIGGER counts AFTER INSERT ON orders FOR EACH ROW CALL pays(1)",
			"CREATE PROCEDURE zones() SET time_zone = '+08:00'",
		} {
			all = append(all, sqladmin.Program{Schema: "d", Definition: text})
		}
		return all, nil
	}}))
	index := m.programs.Refresh(tb.Context())
	m.tables.names = map[string]keylessName{"accounts": {}}
	for _, text := range []string{"CALL pays(1)", "INSERT INTO orders VALUES (1)"} {
		if err := m.noteHarmless(tb.Context(), &proxy.GuardedCommand{Script: scriptOf(text), Executes: true}, index); err != nil || index.Incomplete {
			tb.Fatalf("the programs are not cached: %v", err)
		}
	}
	return m
}

var ordinaryStatements = []string{
	"SELECT total FROM orders WHERE id = 1", "INSERT INTO orders VALUES (1, 'a')", "UPDATE accounts SET n = n + 1 WHERE id = 1", "CALL pays(2)",
}

func TestOrdinaryStatementsAreNotExamined(t *testing.T) {
	m := withCachedPrograms(t)
	for _, text := range ordinaryStatements {
		script := scriptOf(text)
		examined := false
		if allocations := testing.AllocsPerRun(10, func() { examined = m.needsExamination(script, m.index()) }); examined || allocations > 0 {
			t.Errorf("%s: examined %v, with %v allocations", text, examined, allocations)
		}
	}
	for _, text := range []string{"CALL zones()", "DELETE FROM unknown", "EXECUTE s"} {
		if !m.needsExamination(scriptOf(text), m.index()) {
			t.Errorf("%s is not examined", text)
		}
	}
}

func BenchmarkNeedsExamination(b *testing.B) {
	m := withCachedPrograms(b)
	for _, text := range ordinaryStatements {
		script := scriptOf(text)
		b.Run(script.Statements[0].Verb.Text, func(b *testing.B) {
			for b.Loop() {
				m.needsExamination(script, m.index())
			}
		})
	}
}
