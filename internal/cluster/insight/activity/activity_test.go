package activity

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/paxos"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// The test compares the statistics with a model that records every execution. The simulated
// server's counters wrap around, and the server restarts occasionally.
func TestStatementStatisticsMatchModel(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t)
	type execution struct {
		at      time.Time
		digest  string
		seconds float64
	}
	rng := rand.New(rand.NewPCG(1, 1))
	var s statements
	var all []execution
	text := strings.Repeat("é", 600)
	server, now := map[string]diagnostics.Digest{}, start
	for round := range 400 {
		now = now.Add(time.Duration(1+rng.IntN(1+rng.IntN(1200))) * time.Second)
		if rng.IntN(100) == 0 {
			clear(server)
		}
		for i := range 60 {
			e := execution{now, strconv.Itoa(rng.IntN(600)), rng.Float64()}
			if i == 0 {
				e.digest, e.seconds = "slow", 4e6
			}
			d, ok := server[e.digest]
			if !ok {
				d = diagnostics.Digest{Digest: e.digest, Text: text, FirstSeen: float64(round)}
			}
			d.Count, d.Picoseconds = d.Count+1, d.Picoseconds+uint64(e.seconds*1e12)
			server[e.digest], all = d, append(all, e)
		}
		var digests []diagnostics.Digest
		for _, d := range server {
			digests = append(digests, d)
		}
		s.add(now, digests)
		if round%10 != 0 {
			continue
		}
		from := now.Add(-time.Duration(rng.Int64N(int64(statementResolutions[rng.IntN(3)].length))))
		q := newTopQuery(api.TimeRange{From: from, To: from.Add(1 + time.Duration(rng.Int64N(int64(now.Sub(from)))))}, now)
		var want, got struct{ executions, slow, seconds float64 }
		for _, e := range all {
			if !e.at.Before(q.From) && e.at.Before(q.To) {
				want.executions, want.seconds = want.executions+1, want.seconds+e.seconds
				if e.digest == "slow" {
					want.slow++
				}
			}
		}
		list, ok := s.read(q, 1)
		for _, x := range list {
			got.executions += float64(x.Executions)
			if x.Digest == "slow" {
				got.slow = float64(x.Executions)
			}
			for _, seconds := range x.Series {
				got.seconds += seconds
			}
		}
		if !ok || got.executions != want.executions || got.slow != want.slow || math.Abs(got.seconds-want.seconds) > 0.01 {
			t.Fatalf("round %d, %+v: got %+v, want %+v", round, q, got, want)
		}
		if b, _ := json.Marshal(list); len(b) > transport.MaxCall || (len(list) > 0 && len(list[0].Text) > maxText) {
			t.Fatalf("an answer has %d bytes", len(b))
		}
	}
	for i, r := range statementResolutions {
		kept := 0
		for _, step := range s.steps[i] {
			kept += len(step.Value)
		}
		if kept > r.slots()*(keptPerStep+2)+keptOpen {
			t.Errorf("%d statements are kept at a step of %v", kept, r.step)
		}
	}
}

func TestClassificationOfStatementDigests(t *testing.T) {
	var s statements
	overflow := []diagnostics.Digest{{Count: 1, FirstSeen: 1}}
	if !s.add(start, overflow) || s.add(start, overflow) {
		t.Error("only a growing overflow row means that the table is full")
	}
	for text, system := range map[string]bool{
		"SELECT @@GLOBAL . `gtid_executed`": true, "SELECT `id` FROM `information_schema` . `processlist`": true,
		"SELECT `WAIT_FOR_EXECUTED_GTID_SET` (...)": true, "SELECT `SLEEP` (?)": false, "SELECT * FROM `shop` . `mysql`": false,
	} {
		if identify(diagnostics.Digest{Text: text}).System != system || identify(diagnostics.Digest{Schema: "shop", Text: text}).System {
			t.Errorf("%s is misclassified", text)
		}
	}
	for _, text := range []string{"SIGNAL SQLSTATE ? SET MYSQL_ERRNO = ? , MESSAGE_TEXT = (_charset) ?", "SIGNAL SQLSTATE ? SET MESSAGE_TEXT = ?"} {
		if !identify(diagnostics.Digest{Schema: "shop", Text: text}).System {
			t.Errorf("%s is misclassified", text)
		}
	}
	for text, applied := range map[string]bool{
		"BEGIN": true, "ALTER TABLE `t` FORCE": true, "XA START ?": true,
		"START TRANSACTION": false, "CREATE TEMPORARY TABLE `t` LIKE `u`": false, "SELECT * FROM `t`": false,
	} {
		d := diagnostics.Digest{Schema: "shop", Text: text}
		onMaster := identify(d)
		d.ReadOnly = true
		if onMaster.System || identify(d).System != applied {
			t.Errorf("%s is misclassified", text)
		}
	}
}

func TestHistoryIsBoundedAndSurvivesARestart(t *testing.T) {
	var old, restarted history
	now, end := start, start.Add(26*time.Hour)
	for i := 0; now.Before(end); i, now = i+1, now.Add(sampleEvery) {
		var members []api.MemberLoad
		for id := range paxos.NodeID(9) {
			members = append(members, api.MemberLoad{ID: id, Load: api.Load{Queries: float64(100 * (i % 2)), Connections: i % 30}, DiskFree: 1 << 40})
		}
		old.add(now, members)
		if end.Sub(now) <= time.Minute || end.Sub(now) > 2*time.Hour { // the simulated node is down between these two periods
			restarted.add(now, members)
		}
	}
	var sent history
	if b, _ := json.Marshal(&old); len(b) > transport.MaxCall || json.Unmarshal(b, &sent) != nil {
		t.Fatalf("the history has %d bytes", len(b))
	}
	restarted.extend(&sent, now)
	for i, r := range loadResolutions {
		h := restarted.read(api.TimeRange{From: now.Add(-r.length), To: now}, now)
		if time.Duration(h.Step) != r.step || len(h.Points) != int(r.length/r.step) || len(restarted[i]) > r.slots() {
			t.Errorf("the last %v have %d points at a step of %v, of %d kept", r.length, len(h.Points), time.Duration(h.Step), len(restarted[i]))
		}
		if m := h.Points[0].Members[8]; r.step >= time.Minute && (math.Abs(m.Queries-50) > 1e-6 || m.Connections != 29) {
			t.Errorf("a step of %v has %+v", r.step, m)
		}
	}
	back := now.Add(-time.Minute)
	old.add(back, nil)
	if len(old.read(api.TimeRange{From: back, To: now}, now).Points) != 1 {
		t.Error("points from before the clock was set back lie in the future")
	}
}

// The test measures memory use in the worst case: nine members and a full digest table. Every time
// step brings new statements of the maximum length, each with executions in every latency bucket.
func TestMemoryUseIsBoundedInWorstCase(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t) // the test has one goroutine, and is very slow under the race detector
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // collect twice: the first collection finds the unused interned texts, and the second frees them
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	members := make([]api.MemberLoad, 9)
	for i := range members {
		members[i].ID = paxos.NodeID(i)
	}
	wide := new(diagnostics.Latency)
	for i := range wide {
		wide[i] = 1000
	}
	before := heap()
	end := start.Add(25 * time.Hour)
	r := new(Recorder)
	for now := start; now.Before(end); now = now.Add(sampleEvery) {
		r.history.add(now, members)
	}
	for now, n := start, 0; now.Before(end); now = now.Add(statementResolutions[finest(statementResolutions, now, end)].step) {
		digests := make([]diagnostics.Digest, 2*keptPerStep)
		if end.Sub(now) <= digestsEvery {
			digests = make([]diagnostics.Digest, 2000)
		}
		for i := range digests {
			n++
			digests[i] = diagnostics.Digest{Schema: fmt.Sprintf("%64d", n), Digest: fmt.Sprintf("%64d", n), Text: fmt.Sprintf("%1000d", n), Count: 1}
			if i < keptPerStep {
				digests[i].Picoseconds, digests[i].Latency = 1, wide
			}
		}
		r.statements.add(now, digests)
	}
	for step := range copiedMasters * statementResolutions[0].slots() {
		list := make([]stats, keptPerStep)
		for i := range list {
			n := step*keptPerStep + i
			list[i].Statement = api.Statement{Schema: fmt.Sprintf("%-64d", n), Digest: fmt.Sprintf("%-64d", n), Text: fmt.Sprintf("%-1000d", n)}
			list[i].Latency = pack(wide)
		}
		r.masters.add(paxos.NodeID(step%copiedMasters), start.Add(time.Duration(step)*digestsEvery), list)
	}
	used := float64(heap()-before) / (1 << 20)
	runtime.KeepAlive(r)
	t.Logf("%.1f MiB", used)
	if used >= 30 {
		t.Error("the history needs 30 MiB or more")
	}
}

// The master changes at the seconds 100 and 103, which are also the log positions of the epochs 2
// and 3.
func TestOutcomesAreReportedForTheChangeThatCausedThem(t *testing.T) {
	second := 0
	o := sessionOutcomes{epochAfter: func(left paxos.Instance) (paxos.Instance, uint64, error) {
		for i, begin := range []paxos.Instance{100, 103} {
			if left < begin && int(begin) <= second {
				return begin, uint64(i + 2), nil
			}
		}
		return 0, 0, nil
	}}
	outcomes := map[int][]proxy.Outcome{
		10:  {{Left: 9, Closed: state.Authentication}},                     // by a switchover that was canceled
		95:  {{Left: 94, Reached: 95, Migrated: true}},                     // it has returned to the same master
		99:  {{Left: 98, Closed: state.Transaction}},                       // by the drain
		101: {{Left: 99, Replayed: true}, {Left: 99, Replayed: true}},      // the first of these is lost later
		105: {{Left: 99, Closed: state.Lock}, {Left: 102, Replayed: true}}, // only the second belongs to the last change
		900: {{Left: 99, RolledBack: state.ReplaySnapshot}},
	}
	for at := 106; at < 206; at++ {
		outcomes[at] = []proxy.Outcome{{Left: 102, Reached: 104, Migrated: true, KeptLocks: at%2 == 0}}
	}
	var list []events.Event
	for i := range paxos.NodeID(3) {
		list = append(list, events.Event{ID: fmt.Sprint("started ", i), Kind: events.MasterStarted, Epoch: uint64(i + 1), Node: i + 1, Peer: i})
	}
	for ; second < 1000; second++ {
		now := start.Add(time.Duration(second) * time.Second)
		for i := range outcomes[second] {
			outcomes[second][i].At = now
		}
		for _, e := range o.observe(now, []api.MemberStatus{{Master: true}}, outcomes[second]) {
			e.ID = strconv.Itoa(len(list))
			list = append(list, e)
		}
	}
	reports, rest := events.FailoverReports(list)
	if len(list) > 40 || len(rest) != 0 || reports[0].Sessions != nil {
		t.Fatalf("%d events, %d unrelated, and %v in the first epoch", len(list), len(rest), reports[0].Sessions)
	}
	for i, want := range []string{
		"0 migrated, 1 closed (lock), 1 closed (transaction); open transactions: 1 continued, 1 rolled back (snapshot)",
		"100 migrated (50 with named locks); open transactions: 1 continued",
	} {
		if got := reports[i+1].Sessions.String(); got != want {
			t.Errorf("epoch %d: %s, want %s", i+2, got, want)
		}
	}
}
