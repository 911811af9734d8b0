package api

import (
	"net/url"
	"testing"
	"time"
)

func TestTimeRangeQueriesAreParsed(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	for query, want := range map[string][2]time.Duration{ // the expected bounds, as durations before now; zero means an error is expected
		"":         {5 * time.Minute, 0},
		"last=90h": {HistoryLength, 0},
		"from=2026-01-02T18:00:00%2B08:00&to=2027-01-01T00:00:00Z": {2 * time.Hour, 0},
		"last=1h&to=2026-01-02T11:00:00Z":                          {2 * time.Hour, time.Hour},
		"last=-1h":                                                 {},
		"last=1h&from=2026-01-02T11:00:00Z":                        {},
		"from=yesterday":                                           {},
		"to=2025-01-01T00:00:00Z":                                  {},
	} {
		q, _ := url.ParseQuery(query)
		var r RangeQuery
		err := decodeParams(&r, q)
		if err == nil {
			err = r.resolve(now)
		}
		if got := [2]time.Duration{now.Sub(r.From), now.Sub(r.To)}; (err != nil) != (want[0] == 0) || (err == nil && got != want) {
			t.Errorf("%q: %v, %v", query, got, err)
		}
	}
}
