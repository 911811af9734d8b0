package consistency

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// The scenarios in testdata check which members are judged wrong. Commands:
//
//	judge master=N     one line per member, NODE SUM...: the checksums of the chunks; ? is
//	                   unknown, - is a missing table
//	confirm master=N   the same, with the second comparison after a line "again"
func TestChecksumComparisonScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/stories", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var master int
			d.ScanArgs(t, "master", &master)
			one, two, _ := strings.Cut(d.Input, "again\n")
			chunks, first := parseResults(t, one)
			out := ""
			if d.Cmd == "judge" {
				for _, x := range Judge(len(chunks), first, paxos.NodeID(master)) {
					out += fmt.Sprintf("piece %d: %v wrong, %v right%s\n", x.Chunk, x.Wrong, x.Right, outvoted[x.Outvoted])
				}
				return orNothing(out)
			}
			_, second := parseResults(t, two)
			for _, v := range Confirm(chunks, Judge(len(chunks), first, paxos.NodeID(master)), Judge(len(chunks), second, paxos.NodeID(master))) {
				out += fmt.Sprintf("node %d differs from %v in %d pieces%s\n", v.Node, v.Right, len(v.Where), outvoted[v.Outvoted])
			}
			return orNothing(out)
		})
	})
}

// Two followers with the same rows must count as agreeing against the master, even if the followers
// run different MySQL versions.
func TestFollowersOfDifferentVersionsOutvoteMaster(t *testing.T) {
	for computed, want := range map[string]bool{"8.4.3/unquoted 02": true, "8.0.40/unquoted 01": true, "8.0.40/unquoted 02": false} {
		got := Judge(1, []Result{
			{Node: 1, Sums: []Sum{{Add: "1", Computed: "8.0.40/unquoted 01"}}},
			{Node: 2, Sums: []Sum{{Add: "2", Computed: "8.0.40/unquoted 01"}}},
			{Node: 3, Sums: []Sum{{Add: "2", Computed: computed}}},
		}, 1)
		if len(got) != 1 || got[0].Outvoted != want {
			t.Errorf("%s: %+v, want outvoted: %v", computed, got, want)
		}
	}
}

var outvoted = map[bool]string{true: ", outvoted"}

func orNothing(s string) string {
	if s == "" {
		return "nothing differs\n"
	}
	return s
}

func parseResults(t *testing.T, text string) (chunks []Chunk, results []Result) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		var r Result
		if _, err := fmt.Sscan(words[0], &r.Node); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		for _, w := range words[1:] {
			r.Sums = append(r.Sums, map[string]Sum{"?": {Unknown: "changed"}, "-": {Missing: true}}[w])
			if w != "?" && w != "-" {
				r.Sums[len(r.Sums)-1] = Sum{Rows: 1, Add: w}
			}
		}
		results = append(results, r)
		chunks = make([]Chunk, max(len(chunks), len(r.Sums)))
	}
	return chunks, results
}

// Three properties hold for any checksums and any absent members. The master is never judged wrong.
// A member is judged wrong exactly if its checksum differs from the master's. No member is judged
// wrong if the master's checksum is unknown.
func TestChecksumMismatchIsNeverAttributedToMaster(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 7).Draw(t, "members")
		master := paxos.NodeID(rapid.IntRange(1, n).Draw(t, "master"))
		var results []Result
		sums := map[paxos.NodeID]Sum{}
		for id := paxos.NodeID(1); int(id) <= n; id++ {
			if rapid.IntRange(0, 9).Draw(t, "answers") == 0 {
				continue
			}
			s := Sum{Add: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "sum")}
			if rapid.IntRange(0, 4).Draw(t, "knows") == 0 {
				s = Sum{Unknown: "changed"}
			}
			sums[id] = s
			results = append(results, Result{Node: id, Sums: []Sum{s}})
		}
		masterSum, there := sums[master]
		wrong := map[paxos.NodeID]bool{}
		for _, d := range Judge(1, results, master) {
			for _, id := range d.Wrong {
				wrong[id] = true
			}
		}
		for id, s := range sums {
			want := there && masterSum.Unknown == "" && s.Unknown == "" && s != masterSum
			if wrong[id] != want || (id == master && wrong[id]) {
				t.Fatalf("master %d: node %d is wrong: %v, want %v; sums %v", master, id, wrong[id], want, sums)
			}
		}
	})
}

func ints(vs ...string) []table.KeyValue {
	var out []table.KeyValue
	for _, v := range vs {
		out = append(out, table.KeyValue{Int: &v})
	}
	return out
}

func TestChecksumRoundEncoding(t *testing.T) {
	name := "böse'\"\\\n"
	r := Round{ID: "x", Pass: 3, Executed: "aa:1-7", Rate: 5, Chunks: []Chunk{
		{Table: Table{"s", "t"}, Range: table.Range{Key: []string{"a", "b"},
			After: []table.KeyValue{{Text: &name}, {Raw: []byte{0, 255}}}, Through: ints("1", "18446744073709551615")}},
		{Table: Table{"s", "u"}}, {Table: Table{"mysql", "user"}, Range: table.Range{Key: []string{noKey}}, Rule: accountRule, Engine: "9.7.4"},
	}}
	b, err := r.Encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := DecodeRound(b)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(r, got); diff != "" {
		t.Error(diff)
	}
	r.Executed = strings.Repeat("x", MaxRound)
	if _, err := r.Encode(); err == nil {
		t.Error("a round beyond the limit is encoded")
	}
	for _, bad := range []string{"", "{}", `{"id":"x","pieces":[{"key":["a"],"after":[]}]}`, `{"id":"x","pieces":[{"after":[{"int":"1"}]}]}`} {
		if got, err := DecodeRound([]byte(bad)); err == nil {
			t.Errorf("%s is read as %+v", bad, got)
		}
	}
}

func FuzzDecodeRound(f *testing.F) {
	f.Add([]byte(`{"id":"x","pieces":[{"schema":"s","name":"t","key":["a"],"after":[{"int":"1"}]}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := DecodeRound(b)
		if err != nil {
			return
		}
		for _, p := range r.Chunks {
			if f := p.Filter(); strings.Count(f.Where, "?") < len(f.Args) {
				t.Errorf("%s with %d values", f.Where, len(f.Args))
			}
			_ = p.String()
		}
	})
}
