package relay

import (
	"slices"
	"strings"
	"testing"
)

// What the log's statements come to is which events are disabled, whoever made them and
// however the names are written.
func TestDisabledEvents(t *testing.T) {
	j := logOf(t, []logged{
		{sql: "CREATE DEFINER=`r`@`%` EVENT off ON SCHEDULE EVERY 1 HOUR DISABLE DO SELECT 1"},
		{sql: "CREATE DEFINER=`r`@`%` EVENT `on` ON SCHEDULE EVERY (1 + 1) HOUR COMMENT 'DISABLE' DO BEGIN ALTER EVENT x DISABLE; END"},
		{sql: "CREATE EVENT later ON SCHEDULE AT NOW() DO SELECT 1"}, {sql: "ALTER EVENT LATER disable"},
		{sql: "CREATE EVENT kept ON SCHEDULE EVERY 1 DAY DISABLE ON SLAVE DO SELECT 1"}, {sql: "ALTER EVENT kept COMMENT 'ENABLE'"},
		{sql: "CREATE EVENT IF NOT EXISTS kept ON SCHEDULE EVERY 1 DAY DO SELECT 1", noop: true},
		{sql: "CREATE EVENT back ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1"}, {sql: "ALTER DEFINER = CURRENT_USER() EVENT d.back ENABLE DO SELECT 2"},
		{sql: "CREATE EVENT old ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1"}, {sql: "ALTER EVENT old ON COMPLETION PRESERVE RENAME TO e.new"},
		{sql: "CREATE EVENT o2 ON SCHEDULE EVERY 1 DAY DO SELECT 1"}, {sql: "ALTER EVENT o2 RENAME TO n2 DISABLE COMMENT 'x'"},
		{sql: "CREATE EVENT gone ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1"}, {sql: "DROP EVENT IF EXISTS `gone`"},
		{sql: "CREATE EVENT f.a ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1"}, {sql: "DROP DATABASE f"},
		{sql: "CREATE EVENT t\xe4glich ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1", latin1: true},
		{sql: "CREATE EVENT wöchentlich ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1"}, {sql: "ALTER EVENT w\xf6chentlich ENABLE", latin1: true},
		{sql: "CREATE EVENT cut ON SCHEDULE EVERY 1 DAY DISABLE COMMENT 'x"},
	})
	if err := j.WaitThrough(t.Context(), j.log.Chosen()); err != nil {
		t.Fatal(err)
	}
	want := []string{"d.cut", "d.kept", "d.later", "d.n2", "d.off", "d.täglich", "e.new"}
	kept, err := DecodeDisabledEvents(j.Disabled().Encode())
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []*DisabledEvents{j.Disabled(), kept} {
		var got []string
		for n := range d.names {
			got = append(got, n.Schema+"."+n.Name)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	}
	if d := j.Disabled(); !d.Has("D", "Täglich") || d.Has("d", "on") || (*DisabledEvents)(nil).Has("d", "off") {
		t.Error("names are not found as the server finds them")
	}
}

// disabledEvents holds what the journal says against a real server.
func disabledEvents(t *testing.T, r *rig) {
	for _, q := range []string{
		"CREATE DATABASE ev", "CREATE EVENT ev.off ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1", "CREATE EVENT ev.`on` ON SCHEDULE EVERY 1 DAY DO SELECT 1",
		"CREATE EVENT IF NOT EXISTS ev.off ON SCHEDULE EVERY 1 DAY DO SELECT 1", "ALTER EVENT ev.off COMMENT 'x'",
		"CREATE EVENT ev.a ON SCHEDULE EVERY 1 DAY STARTS CURRENT_TIMESTAMP + INTERVAL 1 HOUR DO SELECT 1", "ALTER EVENT ev.a DISABLE", "ALTER EVENT ev.a RENAME TO ev.b",
		"CREATE EVENT ev.c ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1", "ALTER EVENT ev.c ENABLE", "ALTER EVENT ev.c DISABLE", "DROP EVENT ev.c",
	} {
		r.master.exec(q)
	}
	r.drain()
	const list = "SELECT GROUP_CONCAT(event_name ORDER BY event_name) FROM information_schema.events WHERE event_schema = 'ev' AND status = 'DISABLED'"
	var got []string
	for n := range r.journal.Disabled().names {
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
