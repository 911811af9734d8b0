package journal

import (
	"slices"
	"testing"
)

// The statements in the log determine which scheduled events are disabled, regardless of the
// DEFINER clause and of the case, quoting and character set of names.
func TestJournalTracksDisabledScheduledEvents(t *testing.T) {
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
