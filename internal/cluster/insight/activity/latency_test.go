package activity

import (
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/proxy"
)

func TestStatementWindow(t *testing.T) {
	w := statementWindow{{Start: time.Unix(0, 0)}}
	stats := proxy.StatementStats{Errors: map[uint16]uint64{0: 1, 1: 1, 2: 2, 3: 3, 4: 4, 5: 4, 1062: 5}}
	stats.Latency[0] = 90
	stats.Latency[slices.Index(proxy.LatencyBounds[:], 1)] = 10 // from 0.7 s to 1 s
	load, failures := w.observe(time.Unix(2, 0), stats)
	if *load != (api.StatementLoad{LatencyMS: 850, Errors: 10}) || len(failures) != 6 || failures[0].Code != 1062 || failures[5] != (api.ErrorCount{Count: 2}) {
		t.Errorf("%+v, %v", load, failures)
	}
	for second := int64(4); second < 70; second += 2 {
		if load, failures := w.observe(time.Unix(second, 0), stats); *load != (api.StatementLoad{}) || (len(failures) > 0) != (second <= 60) {
			t.Errorf("after %d s: %+v, %v", second, load, failures)
		}
	}
}
