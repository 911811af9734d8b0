package drill

import (
	"strings"
	"testing"
	"time"
)

// The check of a restored backup rejects data that is too old or too new for the requested point in
// time.
func TestRestoreCheckRejectsDataFromWrongPointInTime(t *testing.T) {
	history := timeline{time.Unix(0, 0), map[string][]record{"ddl": {
		{Begin: 10, End: 20, Outcome: "acknowledged", What: "CREATE TABLE t1 (id INT)"},
		{Begin: 30, End: 40, Outcome: "unknown", What: "CREATE VIEW v1 AS SELECT 1"},
		{Begin: 50, End: 60, Outcome: "acknowledged", What: "DROP TABLE t1"},
	}}}
	for _, c := range []struct {
		at      int64
		present string
		valid   bool
	}{
		{5, "", true}, {5, "t1", false}, {15, "", true}, {15, "t1", true}, {25, "", false}, {25, "t1 v1", false},
		{45, "t1", true}, {45, "t1 v1", true}, {55, "", true}, {65, "t1", false},
	} {
		if violations := compareObjects(history.asOf("ddl", time.Unix(0, c.at)), strings.Fields(c.present)); (len(violations) == 0) != c.valid {
			t.Errorf("%+v: %v", c, violations)
		}
	}
}
