package queryevent

import "testing"

func TestParsingOfScheduledEventsRespectsSQLMode(t *testing.T) {
	gbk := queryStatus{client: []byte{28, 0}}
	for _, c := range []struct {
		st                 queryStatus
		text, name, status string
	}{
		{queryStatus{}, `ALTER EVENT e COMMENT 'don\'t DISABLE it'`, "e", ""},
		{queryStatus{}, `ALTER DEFINER = 'o\'b'@10.0.0.1 EVENT e DISABLE`, "e", "DISABLE"},
		{queryStatus{}, "ALTER EVENT e ON SCHEDULE EVERY @do DAY DISABLE", "e", "DISABLE"},
		{queryStatus{sqlMode: modeNoBackslashEscapes}, `ALTER DEFINER = 'a\' EVENT e DISABLE`, "e", "DISABLE"},
		{queryStatus{sqlMode: modeANSIQuotes}, `ALTER EVENT "e\" ENABLE`, `e\`, "ENABLE"},
		{gbk, "ALTER EVENT `\x81`` DISABLE", "乣", "DISABLE"},
		{gbk, "CREATE DEFINER=`中`@`%` EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1", "e", "DISABLE"},
	} {
		want := EventChange{Event: EventName{"d", c.name}, Status: c.status}
		if got, ok := parseEventChange(c.text, "d", c.st); !ok || got != want {
			t.Errorf("%q: %+v, %v; want %+v", c.text, got, ok, want)
		}
	}
}
