package clientlog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

// restartWith configures the access log as a starting node does. It reports whether the proxy is to log commands.
func restartWith(f *file, at paxos.Instance, enabled, writes bool) bool {
	f.coverage = loadCoverage(f.path+".json", f.log)
	l := &Logs{files: map[Name]*file{Connections: f, Slow: f, Access: f}}
	c := config.Default()
	c.AccessLog.Enabled, c.AccessLog.Writes = enabled, writes
	defer drain(f)
	return l.Configure(at, &c).Access
}

func TestInterruptionsAreReported(t *testing.T) {
	f := testFile(t, 1)
	steps := []struct {
		enabled, writes bool
		gap             string
		during          time.Time
	}{
		{}, {enabled: true}, {gap: "was off"}, {writes: true, gap: "was off"}, {enabled: true, writes: true},
		{enabled: true, gap: "writes were not"}, {enabled: true, writes: true}, {enabled: true}, {gap: "until now"},
	}
	for i, s := range steps {
		restartWith(f, paxos.Instance(i+1), s.enabled, s.writes)
		steps[i].during = time.Now()
		if s.enabled && !restartWith(f, 0, false, false) {
			t.Errorf("step %d: earlier settings have turned the log off", i)
		}
	}
	for i, s := range steps {
		_, gaps := readAll(t, api.ClientLogQuery{From: s.during, To: s.during, User: "nobody", Limit: i % 2}, f)
		if (len(gaps) == 0) != (s.gap == "") || !strings.Contains(fmt.Sprint(gaps), s.gap) {
			t.Errorf("step %d: %q, want %q", i, gaps, s.gap)
		}
	}
	records, gaps := readAll(t, api.ClientLogQuery{}, f)
	if len(records) != 7 || records[0].Event != api.RecordStarted || records[1].Event != api.RecordStopped || len(gaps) != 3 {
		t.Errorf("%+v, %q", records, gaps)
	}
	if _, gaps := readAll(t, api.ClientLogQuery{Limit: 2}, f); len(gaps) != 1 {
		t.Errorf("gaps among the last two records: %q", gaps)
	}
}

func TestRecordsLostToSmallerBudgetAreReported(t *testing.T) {
	f, start := testFile(t, 1), time.Now()
	restartWith(f, 1, true, false)
	for range 300 {
		put(f, api.ClientRecord{Time: time.Now(), Event: api.RecordDDL, Statement: rowdata.Value(strings.Repeat("x", 10_000))})
	}
	f.setBudget(2 << 20)
	put(f, api.ClientRecord{Time: time.Now(), Event: api.RecordDDL})
	if _, gaps := readAll(t, api.ClientLogQuery{From: start}, f); !strings.Contains(fmt.Sprint(gaps), "no longer kept") {
		t.Errorf("%q", gaps)
	}
}
