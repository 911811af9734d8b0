package queryevent

import (
	"maps"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

func TestSessionVariablesRoundTrip(t *testing.T) {
	const text = "ALTER TABLE t COMMENT 'phxsql'"
	event := AppendIn(nil, Session{Schema: "s", SQLMode: modeANSIQuotes}, text, 1, time.Unix(1, 0))
	if HasTimeZone(event) || Variables(event) != nil {
		t.Error("a plain event has a time zone or variables")
	}
	want := map[string]string{"default_week_format": "3", "innodb_ft_user_stopword_table": ""}
	event = WithVariables(WithTimeZone(event, "+08:00"), want)
	if q, ok := Parse(event); !ok || q.Text != text || q.Schema != "s" || !q.Mode.ANSIQuotes || !binlog.Verify(event) {
		t.Errorf("the event has become %+v", q)
	}
	if got := Variables(WithText(event, "DROP TABLE t")); !HasTimeZone(event) || !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
	want["max_sort_length"] = "9"
	if got := Variables(WithVariables(event, map[string]string{"max_sort_length": "9"})); !maps.Equal(got, want) {
		t.Errorf("two objects give %v", got)
	}
}
