package drill

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/lab/history"
)

func TestScheduleIsDeterministic(t *testing.T) {
	type drawn struct {
		kind      string
		hold      time.Duration
		gap       time.Duration
		overlap   Overlap
		faultSeed uint64
	}
	draw := func(seed uint64) []drawn {
		s := NewSchedule(seed, Kinds)
		var out []drawn
		for range 3000 {
			p := s.Next()
			out = append(out, drawn{p.Kind.Name, p.Hold, p.Gap, p.Overlap, p.Seed})
		}
		return out
	}
	if !reflect.DeepEqual(draw(1), draw(1)) {
		t.Error("one seed gives two schedules")
	}
	if reflect.DeepEqual(draw(1), draw(2)) {
		t.Error("two seeds give one schedule")
	}
	seen, row := map[string]bool{}, 0
	for _, d := range draw(3) {
		seen[d.kind] = true
		row++
		if d.overlap == NoOverlap {
			row = 0
		}
		if row >= maxEpisodeFaults {
			t.Fatalf("more than %d faults in one episode", maxEpisodeFaults)
		}
	}
	if len(seen) != len(Kinds) {
		t.Errorf("3000 faults are of %d of the %d kinds", len(seen), len(Kinds))
	}
}

func TestFaultKindsAreSelectedByNameAndFamily(t *testing.T) {
	lab := Options{Nodes: 3, Namespaces: true}
	all, err := FindKinds(nil, lab)
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, k := range Kinds {
		if names[k.Name] || k.Weight < 1 || k.Hold[1] < k.Hold[0] || k.Family == "" {
			t.Errorf("kind %q is invalid", k.Name)
		}
		names[k.Name] = true
		if f := k.Make(rand.New(rand.NewPCG(1, 1))); f.Name == "" || f.Inject == nil {
			t.Errorf("kind %q makes an incomplete fault", k.Name)
		}
	}
	if slices.ContainsFunc(all, func(k Kind) bool { return k.ViolatedAssumption != "" }) {
		t.Error("a fault outside the failure model is selected by default")
	}
	if some, err := FindKinds([]string{"clock-slow-master"}, lab); err != nil || len(some) != 1 {
		t.Errorf("a fault requested by name is not selected: %d, %v", len(some), err)
	}
	loopback, err := FindKinds(nil, Options{Nodes: 3})
	if err != nil || len(loopback) >= len(all) || slices.ContainsFunc(loopback, func(k Kind) bool { return k.Family == "partition" }) {
		t.Errorf("on loopback there are %d kinds of %d: %v", len(loopback), len(all), err)
	}
	some, err := FindKinds([]string{"orderly", "kill-all"}, lab)
	if err != nil || len(some) != 4 {
		t.Errorf("a family of three and a name give %d kinds: %v", len(some), err)
	}
	for _, names := range [][]string{{"cut-master"}, {"partition"}, {"earthquake"}} {
		if _, err := FindKinds(names, Options{Nodes: 3}); err == nil {
			t.Errorf("%v was not refused", names)
		}
	}
}

func TestFamiliesWithoutDisksMountNone(t *testing.T) {
	families := FamiliesWithoutDisks()
	for _, k := range Kinds {
		var o Options
		if k.Prepare != nil {
			k.Prepare(&o)
		}
		if listed := slices.Contains(families, k.Family); !k.OnRequest && listed == o.Disks {
			t.Errorf("kind %q: simulated disks: %v, listed: %v", k.Name, o.Disks, listed)
		}
	}
}

func TestWorkloadsAreChosenByName(t *testing.T) {
	if all, err := FindLoads(nil); err != nil || len(all) != len(Loads) {
		t.Error(len(all), err)
	}
	if two, err := FindLoads([]string{"bank", "set"}); err != nil || len(two) != 2 || two[0].Name != "bank" {
		t.Error(two, err)
	}
	if _, err := FindLoads([]string{"bonk"}); err == nil {
		t.Error("an unknown workload was accepted")
	}
}

func TestLostAndUnexpectedRowsAreDetected(t *testing.T) {
	outcomes := map[int64]Outcome{1: Acknowledged, 2: Refused, 3: Unknown, 4: Unknown}
	if w := checkSet(1, "rows", outcomes, map[int64]bool{1: true, 3: true}); len(w) != 0 {
		t.Error(w)
	}
	w := checkSet(1, "rows", outcomes, map[int64]bool{2: true, 7: true})
	if len(w) != 3 || !strings.Contains(w[0], "missing, such as [1]") || !strings.Contains(w[2], "present, such as [2]") ||
		!strings.Contains(w[1], "never written, such as [7]") {
		t.Error(w)
	}
}

func TestBalanceCheckFindsMismatch(t *testing.T) {
	if w := checkBalances(1, map[int64]int64{1: 5, 2: 5}, map[int64]int64{1: 5, 2: 6}); len(w) != 1 ||
		!strings.Contains(w[0], "account 2 has the balance 5, but the ledger gives 6") {
		t.Error(w)
	}
}

func TestWritePauseIsLongestGapBetweenAcknowledgments(t *testing.T) {
	r := &Recorder{acks: []int64{10, 20, 60, 70, 200}}
	for _, c := range []struct{ from, to, want int64 }{{0, 100, 40}, {15, 65, 40}, {60, 75, 10}, {70, 300, 130}, {71, 90, 19}} {
		if got := r.Pause(c.from, c.to); int64(got) != c.want {
			t.Errorf("from %d to %d: %d, want %d", c.from, c.to, got, c.want)
		}
	}
}

func TestRecorderWritesHistoryAsJSONLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "h.jsonl")
	r, err := NewRecorder(path)
	if err != nil {
		t.Fatal(err)
	}
	r.Write("set", 1, 2, Acknowledged, 7, nil)
	r.Write("set", 3, 4, Unknown, 8, os.ErrDeadlineExceeded)
	r.Read("bank", 5, 6, map[string]int{"total": 1})
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want := `{"load":"set","begin":1,"end":2,"outcome":"acknowledged","what":7}
{"load":"set","begin":3,"end":4,"outcome":"unknown","what":8,"error":"i/o timeout"}
{"load":"bank","begin":5,"end":6,"outcome":"read","what":{"total":1}}
`
	if string(got) != want {
		t.Errorf("got %s", got)
	}
}

func TestFailoverPhasesAreParsedFromLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node2.log")
	text := `time=2026-11-22T20:22:04.029Z level=INFO msg="gate opened" node=2 epoch=4
time=2026-11-22T20:22:04.029Z level=INFO msg="this node is the master" node=2 epoch=4 duration=11.87806s ` +
		`phases.reason="the old leader is gone" phases.elected=837.98ms phases.gate_open=177.84ms
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := readFailovers(2, path)
	if err != nil {
		t.Fatal(err)
	}
	want := []Failover{{
		Node: 2, Open: time.Date(2026, 11, 22, 20, 22, 4, 29e6, time.UTC), Reason: "the old leader is gone", Took: "11.87806s",
		Phases: []Phase{{"elected", "837.98ms"}, {"gate_open", "177.84ms"}},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestFailoverPhasesIncludeTimeToFirstCommit(t *testing.T) {
	begun := time.Unix(100, 0)
	at := func(ms int64) time.Time { return begun.Add(time.Duration(ms) * time.Millisecond) }
	fs := []Failover{{Open: at(10), Took: "1s", Phases: []Phase{{"elected", "5ms"}}}, {Open: at(100)}, {Open: at(200)}, {Open: at(900)}}
	ms := int64(time.Millisecond)
	addFirstCommits(fs, begun, []int64{5 * ms, 250 * ms, 12 * ms, 300 * ms})
	for i, want := range []string{"2ms", "", "50ms", ""} {
		got := ""
		for _, p := range fs[i].Phases {
			if p.Name == firstCommit {
				got = p.Took
			}
		}
		if got != want {
			t.Errorf("failover %d: the first commit took %q, want %q", i, got, want)
		}
	}
	want := map[string][]time.Duration{"all": {time.Second}, "elected": {5 * time.Millisecond}, firstCommit: {2 * time.Millisecond, 50 * time.Millisecond}}
	if got := phaseTimes(fs); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestReportPageShowsFaultsAndFindings(t *testing.T) {
	sec := int64(time.Second)
	v := &Verdict{
		Seed: 42, Command: "phxsql drill --random-seed 42", Nodes: 3, Took: 12 * time.Second,
		Faults: []FaultRecord{{N: 1, Kind: "kill-master", Text: "kill <it>", Master: 2,
			InjectedAt: 2 * sec, RepairedAt: 4 * sec, HealthyAt: 5 * sec, Pause: 1500 * time.Millisecond}},
		Changes:  []Change{{sec, 1, api.StateFollower}, {sec, 2, api.StateMaster}, {3 * sec, 2, stateSilent}},
		Findings: []Finding{{Load: "set", Summary: "10 inserts", Violations: []string{"node 1: one row is lost"}}},
	}
	path := filepath.Join(t.TempDir(), "report.html")
	if err := writePage(path, v, []int64{sec, sec, 5 * sec}, 10*sec); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"seed 42", "a guarantee was violated", "kill &lt;it&gt;", "node 2 is silent from 3.00s to 10.00s",
		"one row is lost", `class="fault" x="350"`} {
		if !strings.Contains(string(b), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}

func TestSummaryStatesWhetherGuaranteesHeld(t *testing.T) {
	for _, c := range []struct {
		v    Verdict
		want string
	}{
		{Verdict{OK: true, Findings: []Finding{{Load: "set"}}}, "all guarantees held"},
		{Verdict{Findings: []Finding{{Load: "set", Violations: []string{"lost"}}}}, "a guarantee was VIOLATED"},
		{Verdict{Violations: []string{"no service"}}, "a guarantee was VIOLATED"},
		{Verdict{Findings: []Finding{{Load: "set"}}}, "some checks could not be completed"},
	} {
		if got := c.v.String(); !strings.Contains(got, c.want) {
			t.Errorf("%+v is formatted as %s", c.v, got)
		}
	}
}

// The JSON field names must not change: users' scripts read verdict.json, and a soak test can
// resume from a state file written by an earlier release.
func TestJSONNamesAreStable(t *testing.T) {
	text, err := json.Marshal([]any{
		Verdict{Violations: []string{"v"}, Faults: []FaultRecord{{InjectedAt: 1, RepairedAt: 2, HealthyAt: 3}}},
		Finding{Summary: "s", Violations: []string{"v"}, Notes: []string{"n"}}, Result{Recovery: 4},
	})
	for _, want := range []string{`"networks":`, `"faults":[`, `"broken":1,"mended":2,"well":3`, `"broken":["v"]`,
		`"facts":"s"`, `"wrong":["v"],"noted":["n"]`, `"Back":4`} {
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %s: %v", text, want, err)
		}
	}
}

func TestSoakResumesFromSavedState(t *testing.T) {
	dir := t.TempDir()
	s := Soak{Dir: dir}
	st, err := s.load(7)
	if err != nil || st.Seed != 7 || st.Done != 0 {
		t.Fatal(st, err)
	}
	st.add(&Verdict{Seed: 7, OK: true, Faults: []FaultRecord{{Kind: "kill-all", RepairedAt: 1, HealthyAt: 2, Pause: 3}, {Kind: "kill-all"}}})
	if err := s.save(st); err != nil {
		t.Fatal(err)
	}
	again, err := s.load(99)
	if err != nil || !reflect.DeepEqual(again, st) || again.Done != 2 || len(again.Results) != 1 {
		t.Errorf("got %+v, want %+v: %v", again, st, err)
	}
	again.add(&Verdict{Seed: 8, Command: "phxsql drill --random-seed 8"})
	if again.OK() || !strings.Contains(again.String(), "VIOLATION: seed 8") {
		t.Error(again)
	}
}

func TestPacerLimitsRateOfOperations(t *testing.T) {
	p, begin := newPacer(100), time.Unix(1000, 0)
	at := func(after time.Duration) time.Duration { return p.turn(begin.Add(after)).Sub(begin) }
	ms := time.Millisecond
	for i, want := range []time.Duration{0, 10 * ms, 20 * ms} { // all operations request a time slot at the same moment
		if got := at(0); got != want {
			t.Errorf("turn %d is at %v, want %v", i, got, want)
		}
	}
	if got := at(500 * ms); got != 500*ms {
		t.Errorf("a later caller waits until %v", got)
	}
	if got := at(500 * ms); got != 510*ms {
		t.Errorf("unused slots accumulated: the next is at %v", got)
	}
	if newPacer(0) != nil {
		t.Error("rate 0 spaces operations")
	}
	newPacer(0).wait(t.Context()) // returns immediately
}

func TestOverlappingFaultsShareOneResult(t *testing.T) {
	got := results([]FaultRecord{
		{Kind: "a", Family: "f", RepairedAt: 10, HealthyAt: 15, Pause: 4},
		{Kind: "b", Family: "f", Overlap: Concurrent, RepairedAt: 30, Pause: 9},
		{Kind: "c", Family: "g", RepairedAt: 30, HealthyAt: 37, Pause: 3},
		{Kind: "d", Family: "g", Outage: true, Refused: "no", RepairedAt: 40, HealthyAt: 41, Pause: 2},
		{Kind: "e", RepairedAt: 50}, // the cluster did not recover
	})
	want := []Result{
		{Fault: "a", Family: "f", Pause: 4, Recovery: 5},
		{Fault: overlapping, Family: overlapping, Outage: true, Pause: 9, Recovery: 7},
		{Fault: "d (refused)", Family: "g", Outage: true, Pause: 2, Recovery: 1},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestPercentileUsesNearestRank(t *testing.T) {
	var ds []time.Duration
	for i := range 200 {
		ds = append(ds, time.Duration(i+1))
	}
	for _, c := range []struct {
		ds      []time.Duration
		percent int
		want    time.Duration
	}{{ds, 50, 100}, {ds, 99, 198}, {ds, 100, 200}, {ds[:1], 50, 1}, {ds[:3], 50, 2}, {ds[:3], 99, 3}} {
		if got := percentile(c.ds, c.percent); got != c.want {
			t.Errorf("percentile %d of %d values is %d, want %d", c.percent, len(c.ds), got, c.want)
		}
	}
}

func TestSoakSummaryIsFormattedAsMarkdown(t *testing.T) {
	var st SoakState
	fault := func(kind, family string, pause time.Duration, outage bool) FaultRecord {
		return FaultRecord{Kind: kind, Family: family, Pause: pause, Outage: outage, RepairedAt: 1, HealthyAt: 1 + int64(time.Second)}
	}
	st.add(&Verdict{
		Seed: 1, OK: true, Took: time.Minute, Failovers: make([]Failover, 3),
		Faults: []FaultRecord{fault("kill-master", "kill", time.Second, false), fault("kill-master", "kill", 3*time.Second, false),
			fault("kill-all", "kill", 9*time.Second, true)},
		Findings: []Finding{{Load: "set", Acked: 40}, {Load: "bank", Acked: 2}},
	})
	text := st.Markdown()
	for _, want := range []string{
		"3 faults on 1 clusters in 1m0s, 3 promotions, 42 operations acknowledged: all guarantees held",
		"| kill | 3 |", "| set | 40 | 0 |",
		"| kill | 2 | 1.00s | 3.00s | 3.00s | 1.00s | 1.00s | 1.00s |",
		"| kill, service may stop | 1 | 9.00s |", "| kill-all | 1 | 9.00s |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the summary lacks %q:\n%s", want, text)
		}
	}
	st.add(&Verdict{Seed: 2, Command: "phxsql drill --random-seed 2", Findings: []Finding{{Load: "set", Acked: 1, Violations: []string{"lost"}}}})
	if text = st.Markdown(); !strings.Contains(text, "1 clusters violated a guarantee") || !strings.Contains(text, "| set | 41 | 1 |") {
		t.Errorf("a violation is not in the summary:\n%s", text)
	}
}

func TestStaleReadsAreSeparatedFromOtherAnomalies(t *testing.T) {
	rest, old := withoutStale([]history.Anomaly{{Name: history.StaleRead}, {Name: history.G0},
		{Name: history.GSingle + history.RealTimeTag}, {Name: history.LostWrite}})
	if len(old) != 2 || len(rest) != 2 || rest[0].Name != history.G0 || rest[1].Name != history.LostWrite {
		t.Errorf("other anomalies %v, stale reads %v", rest, old)
	}
}

// If the master fails before it responds to a write, the proxy returns an error that can say
// whether the write was executed. An executed write must be present, and a write that was not
// executed must be absent.
func TestErrorsAfterLostResponseAreClassified(t *testing.T) {
	for _, c := range []struct {
		err  error
		want Outcome
	}{
		{nil, Acknowledged},
		{&mysql.MySQLError{Number: 1213, Message: "Deadlock found"}, Refused},
		{&mysql.MySQLError{Number: 1053, Message: "phxsql: another node is the master now; nothing was done: connect again"}, Refused},
		{&mysql.MySQLError{Number: 1053, Message: "phxsql: its outcome is not known"}, Unknown},
		{&mysql.MySQLError{Number: 1105, Message: "phxsql: the statement was carried out, but the master was lost"}, Acknowledged},
		{&mysql.MySQLError{Number: 1105, Message: "Unknown error"}, Unknown},
		{mysql.ErrInvalidConn, Unknown},
	} {
		if got := Classify(c.err); got != c.want {
			t.Errorf("%v: %s, want %s", c.err, outcomeWords[got], outcomeWords[c.want])
		}
	}
}
