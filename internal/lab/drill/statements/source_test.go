package statements

import (
	"reflect"
	"strings"
	"testing"
)

func TestStatementsAreDeterministic(t *testing.T) {
	draw := func(seed uint64) []Session {
		var all []Session
		for client := range 6 {
			for number := range 20 {
				all = append(all, NewSession(seed, client, number, client%2 == 1))
			}
		}
		return all
	}
	if !reflect.DeepEqual(draw(1), draw(1)) {
		t.Error("one seed gives two lists of statements")
	}
	if reflect.DeepEqual(draw(1), draw(2)) {
		t.Error("two seeds give one list of statements")
	}
}

// The generated sessions cover every scenario and every kind of statement that the workload is
// meant to test.
func TestSessionsCoverAllStatementKinds(t *testing.T) {
	var all strings.Builder
	scenarios := map[string]bool{}
	for client := range 6 {
		for number := range 300 {
			s := NewSession(3, client, number, client%2 == 1)
			for _, n := range s.Scenarios {
				scenarios[n] = true
			}
			for _, step := range s.Steps {
				if strings.Contains(step.Text, "%!") || strings.Contains(step.Text, "//") {
					t.Fatalf("statement %q", step.Text)
				}
				if n := strings.Count(step.Text, "?"); step.Args != nil && n != len(step.Args) {
					t.Fatalf("%q has %d arguments", step.Text, len(step.Args))
				}
				all.WriteString(step.Text + "\n")
			}
		}
	}
	for _, s := range append(writers, readers...) {
		if !scenarios[s.name] {
			t.Errorf("no session has the scenario %q", s.name)
		}
	}
	for _, want := range []string{
		"SET sql_mode", "SET default_week_format", "SET div_precision_increment", "SET time_zone", "SET NAMES latin1", "SET NAMES gbk",
		"SET foreign_key_checks = 0", "STORED", "DEFAULT (WEEK(day))",
		"FLUSH STATUS", "ANALYZE TABLE", "OPTIMIZE TABLE", "REPAIR TABLE", "CHECKSUM TABLE", "CREATE EVENT", " DISABLE", "CREATE VIEW",
		"CREATE TRIGGER", "CREATE FUNCTION", "CREATE ROLE", "GRANT SELECT",
		"CREATE TEMPORARY TABLE", "PARTITION BY", "LOCK TABLES", "GET_LOCK", "XA PREPARE", "PREPARE s", "; COMMIT", "JSON_SET", "SPATIAL",
		"FULLTEXT", "ALGORITHM=INSTANT", "ALGORITHM=INPLACE", "ALGORITHM=COPY", "\xd3\xc3\xbb\xa7",
	} {
		if !strings.Contains(all.String(), want) {
			t.Errorf("no session sends %q", want)
		}
	}
}
