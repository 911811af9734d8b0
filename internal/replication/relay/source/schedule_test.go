package source

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// disabledEvents checks that the journal and a real server agree on which scheduled events are
// disabled.
func disabledEvents(t *testing.T, r *rig) {
	for _, q := range []string{
		"CREATE DATABASE ev", "CREATE EVENT ev.off ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1", "CREATE EVENT ev.`on` ON SCHEDULE EVERY 1 DAY DO SELECT 1",
		"CREATE EVENT IF NOT EXISTS ev.off ON SCHEDULE EVERY 1 DAY DO SELECT 1", "ALTER EVENT ev.off COMMENT 'x'",
		"CREATE EVENT ev.a ON SCHEDULE EVERY 1 DAY STARTS CURRENT_TIMESTAMP + INTERVAL 1 HOUR DO SELECT 1",
		"ALTER EVENT ev.a DISABLE", "ALTER EVENT ev.a RENAME TO ev.b",
		"CREATE EVENT ev.c ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1", "ALTER EVENT ev.c ENABLE", "ALTER EVENT ev.c DISABLE", "DROP EVENT ev.c",
	} {
		r.master.exec(q)
	}
	r.drain()
	const list = "SELECT GROUP_CONCAT(event_name ORDER BY event_name) FROM information_schema.events WHERE event_schema = 'ev' AND status = 'DISABLED'"
	var got []string
	var names []queryevent.EventName
	if err := json.Unmarshal(r.journal.Disabled().Encode(), &names); err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		if n.Schema == "ev" {
			got = append(got, n.Name)
		}
	}
	slices.Sort(got)
	if want := r.master.one(list); strings.Join(got, ",") != want || want == "" {
		t.Errorf("disabled by the log: %v, on the server: %s", got, want)
	}
	r.master.exec("DROP DATABASE ev")
}
