package mysqlsuite

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestEveryKnownDifferenceHasAReason(t *testing.T) {
	known := Known()
	for test, reason := range known {
		if reason == "" || !strings.Contains(test, ".") {
			t.Errorf("%q is known to differ because %q", test, reason)
		}
	}
	for _, test := range Few() {
		if known[test] != "" {
			t.Errorf("%s runs each time, but is known to differ", test)
		}
	}
}

func TestNewAndResolvedDifferencesAreReported(t *testing.T) {
	listed := ""
	for listed = range Known() {
		break
	}
	faults := Judge([]Result{
		{Test: "main.new", Verdict: Differs}, {Test: "main.good", Verdict: Same}, {Test: listed, Verdict: Same},
		{Test: "main.not_run", Verdict: Skipped},
	})
	if len(faults) != 2 || !strings.HasPrefix(faults[0], "main.new differs") || !strings.HasPrefix(faults[1], listed) {
		t.Errorf("faults: %q", faults)
	}
}

func TestResultsFileRoundTrips(t *testing.T) {
	file := filepath.Join(t.TempDir(), "results.tsv")
	if none, err := ReadResults(file); len(none) != 0 || err != nil {
		t.Errorf("no file: %v, %v", none, err)
	}
	want := []Result{{"main.a", Differs, 1200 * time.Millisecond, `line 3: "a\tb", not ""`, []string{"DO 1;", "DO 2;"}}, {"json.b", Same, 0, "", []string{}}}
	if err := os.WriteFile(file, []byte(want[0].String()+"\n"+want[1].String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadResults(file); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

// A regression test is skipped if it needs something that an already running server cannot provide.
// The requirement can be in the test's own file, or in a file that the test includes.
func TestCasesWithUnmetRequirementsAreSkipped(t *testing.T) {
	dir := t.TempDir()
	for file, text := range map[string]string{
		"t/plain.test":               "# SET GLOBAL x = 1\nSELECT 1;\n--source include/wait_condition.inc\n",
		"t/includes.test":            "--source include/deep.inc\n",
		"t/own.test":                 "SELECT 1;\n",
		"t/own-master.opt":           "--x",
		"suite/gis/t/dump.test":      "--exec $MYSQL_DUMP test\n",
		"include/deep.inc":           "source include/debug.inc;\n",
		"include/debug.inc":          "SET GLOBAL debug = '';\n",
		"include/wait_condition.inc": "--source include/debug.inc\n",
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tests, err := Tests(dir)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, one := range tests {
		if got[one.Name], err = one.SkipReason(); err != nil {
			t.Error(err)
		}
	}
	want := map[string]string{"main.plain": "", "main.includes": "needs a debug build",
		"main.own": "needs options of its own", "gis.dump": "runs programs beside the server"}
	for name, reason := range want {
		if r, ok := got[name]; !ok || r != reason {
			t.Errorf("%s: %q, not %q", name, r, reason)
		}
	}
}

func TestDifferenceIsIgnoredOnlyForNondeterministicCases(t *testing.T) {
	first := [2]outcome{{output: "wrong"}, {output: "right"}}
	for _, c := range []struct {
		cluster, single string // the outputs of the second run
		want            Verdict
	}{{"wrong", "right", Differs}, {"right", "right", Differs}, {"other", "other", Same}, {"wrong", "other", Skipped}} {
		if got, reason := judgeRuns(first, [2]outcome{{output: c.cluster}, {output: c.single}}); got != c.want {
			t.Errorf("%+v: %s (%s)", c, got, reason)
		}
	}
}

func TestOnlyListedStatementsAreExcused(t *testing.T) {
	const output = "EXPLAIN SELECT a FROM t1;\n-> Table scan (cost=1)\nSELECT a FROM t1;\n7\nDROP TABLE t1;\n"
	for cluster, want := range map[outcome]string{
		{output: strings.Replace(output, "cost=1", "cost=2", 1)}:          "",
		{output: strings.Replace(output, "7", "8", 1)}:                    "SELECT a FROM t1;",
		{output: "not ok\n", ended: "mysqltest: At line 1: Query failed"}: "(stops) At line 1: Query failed",
	} {
		r := Result{Test: "main.limit", Verdict: Differs, Statements: differingStatements(cluster, outcome{output: output})}
		got := strings.Join(Judge([]Result{r}), "\n")
		if (got == "") != (want == "") || !strings.HasSuffix(got, want) {
			t.Errorf("%+v: got %q, want a fault for %q", cluster, got, want)
		}
	}
}
