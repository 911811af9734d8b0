package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func sum(t *testing.T, show, input string) (string, bool) {
	t.Helper()
	var b bytes.Buffer
	s := newSummary(&b, show)
	for line := range strings.Lines(input) {
		s.line(line)
	}
	ok := s.finish()
	return b.String(), ok
}

const good = `{"Action":"start","Package":"p"}
{"Action":"run","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Test":"TestA","Output":"=== RUN   TestA\n"}
{"Action":"output","Package":"p","Test":"TestA","Output":"failover: 0.8s\n"}
{"Action":"pass","Package":"p","Test":"TestA","Elapsed":0.1}
{"Action":"output","Package":"p","Test":"TestB","Output":"    b_test.go:1: no namespace here\n"}
{"Action":"skip","Package":"p","Test":"TestB","Elapsed":0}
{"Action":"pass","Package":"p","Elapsed":0.5}
`

func TestPassingRunIsReportedAsSuccess(t *testing.T) {
	out, ok := sum(t, "", good)
	want := "ok    p 0.5s\nSKIP  p TestB\n    b_test.go:1: no namespace here\n1 passed, 0 failed, 1 skipped\n"
	if !ok || out != want {
		t.Errorf("%v\n%s", ok, out)
	}
}

func TestDurationExcludesWaitForOtherTests(t *testing.T) {
	out, _ := sum(t, "", `{"Action":"attr","Package":"p","Test":"TestA","Key":"waited","Value":"1m0s"}
{"Action":"pass","Package":"p","Test":"TestA","Elapsed":70}
`)
	if !strings.Contains(out, "p TestA 10.0s\n") {
		t.Errorf("%s", out)
	}
}

func TestOutputOfSelectedPackagesIsStreamed(t *testing.T) {
	if out, _ := sum(t, "p", good); !strings.Contains(out, "failover: 0.8s\n") || strings.Contains(out, "=== RUN") {
		t.Errorf("%s", out)
	}
}

func TestEveryKindOfFailureIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		in   string
		want []string
	}{
		"test": {good + `{"Action":"output","Package":"q","Test":"TestC","Output":"    c_test.go:1: wrong\n"}
{"Action":"fail","Package":"q","Test":"TestC","Elapsed":0.1}
{"Action":"fail","Package":"q","Elapsed":0.2}
`, []string{"FAIL  q TestC\n    c_test.go:1: wrong\nFAIL  q 0.2s\n", "1 passed, 1 failed, 1 skipped\n"}},
		"build": {good + `{"ImportPath":"q","Action":"build-output","Output":"q.go:1: undefined: x\n"}
{"ImportPath":"q","Action":"build-fail"}
{"Action":"start","Package":"q"}
{"Action":"output","Package":"q","Output":"FAIL\tq [build failed]\n"}
{"Action":"fail","Package":"q","Elapsed":0,"FailedBuild":"q"}
`, []string{"q.go:1: undefined: x\n", "FAILED  q\nFAIL\tq [build failed]\n1 passed, 1 failed, 1 skipped\n"}},
		"panic": {good + `{"Action":"output","Package":"q","Test":"TestD","Output":"panic: lost\n"}
{"Action":"fail","Package":"q","Elapsed":0.2}
`, []string{"UNFINISHED  q TestD\npanic: lost\n1 passed, 1 failed, 1 skipped\n"}},
		"repeat": {good + `{"Action":"output","Package":"q","Test":"TestC",` +
			`"Output":"    c_test.go:1: seed 7 breaks \"order\"; repeat with: go run ./q -seed 7\n"}
{"Action":"output","Package":"q","Test":"TestC","Output":"    more\n"}
{"Action":"fail","Package":"q","Test":"TestC","Elapsed":0.1}
{"Action":"fail","Package":"q","Elapsed":0.2}
`, []string{"more\n1 passed, 1 failed, 1 skipped; seed 7 breaks \"order\"; repeat with: go run ./q -seed 7\n"}},
		"nothing":  {"", []string{"no test has run\n0 passed, 0 failed, 0 skipped\n"}},
		"not json": {"go: no such package\n", []string{"go: no such package\n", "no test has run"}},
	} {
		out, ok := sum(t, "", c.in)
		if ok {
			t.Errorf("%s: reported as a success", name)
		}
		for _, w := range c.want {
			if !strings.Contains(out, w) {
				t.Errorf("%s: no %q in:\n%s", name, w, out)
			}
		}
	}
}

// The end of the CI output alone must show what failed.
func TestFailuresAreRepeatedAtTheEnd(t *testing.T) {
	in := good
	for i := range 100 {
		in += fmt.Sprintf(`{"Action":"output","Package":"q","Test":"TestC","Output":"line %d\n"}`+"\n", i)
	}
	in += `{"Action":"fail","Package":"q","Test":"TestC","Elapsed":0.1}
{"Action":"pass","Package":"q","Test":"TestD","Elapsed":0.1}
{"Action":"fail","Package":"q","Elapsed":0.2}
`
	for _, show := range []string{"", "q"} {
		out, ok := sum(t, show, in)
		_, end, found := strings.Cut(out, "FAIL  q 0.2s\nSKIP  p TestB\n    b_test.go:1: no namespace here\nFAILED  q TestC\nline 0\n")
		if ok || !found || !strings.Contains(end, "line 11\n    ... 76 more lines above\nline 88\n") ||
			!strings.HasSuffix(end, "line 99\n2 passed, 1 failed, 1 skipped\n") || strings.Count(out, "line 50\n") != 1 {
			t.Errorf("shown %q: %s", show, out)
		}
	}
}

func TestFailuresOfSeveralRunsAreCollected(t *testing.T) {
	name := filepath.Join(t.TempDir(), "recap")
	for _, test := range []string{"TestA", "TestB"} {
		s := newSummary(&bytes.Buffer{}, "")
		s.line(`{"Action":"output","Package":"p","Test":"` + test + `","Output":"wrong\n"}`)
		s.line(`{"Action":"fail","Package":"p","Test":"` + test + `"}`)
		if err := s.appendRecap(name); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(name); err != nil || string(got) != "FAILED  p TestA\nwrong\nFAILED  p TestB\nwrong\n" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestOutputIsBounded(t *testing.T) {
	s := newSummary(&bytes.Buffer{}, "")
	line := `{"Action":"output","Package":"p","Test":"T","Output":"` + strings.Repeat("x", 1000) + `"}`
	for range 3000 {
		s.line(line)
	}
	if n := s.kept["p T"]; n > maxKept {
		t.Errorf("%d bytes kept", n)
	}
}

func TestUnexpectedSkipFailsOnlyInStrictMode(t *testing.T) {
	for _, c := range []struct {
		reason     string
		strict, ok bool
		want       string
	}{
		{"needs root", false, true, "SKIP  p TestB\nneeds root\n1 passed, 0 failed, 1 skipped\n"},
		{"needs root", true, false, "FAILED  p TestB: unexpected skip\nneeds root\n1 passed, 1 failed, 0 skipped\n"},
		{testenv.OtherSuite + "make s3", true, true, "left to 'make s3': 1\n1 passed, 0 failed, 0 skipped\n"},
	} {
		var out strings.Builder
		s := newSummary(&out, "")
		s.strict = c.strict
		s.line(`{"Action":"pass","Package":"p","Test":"TestA"}`)
		s.line(`{"Action":"output","Package":"p","Test":"TestB","Output":"` + c.reason + `\n"}`)
		s.line(`{"Action":"skip","Package":"p","Test":"TestB"}`)
		if ok := s.finish(); ok != c.ok || out.String() != c.want {
			t.Errorf("%q, strict %v: ok is %v, output:\n%s", c.reason, c.strict, ok, out.String())
		}
	}
}

func TestTimeoutIsReportedAfterAnotherTestFailed(t *testing.T) {
	out, ok := sum(t, "", `{"Action":"fail","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Test":"TestHang","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"p"}
`)
	if ok || !strings.Contains(out, "UNFINISHED  p TestHang\npanic: test timed out") {
		t.Error(out)
	}
}

func TestRunFailsIfNoSubtestMatches(t *testing.T) {
	out, ok := sum(t, "", `{"Action":"pass","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Output":"testing: warning: no tests to run\n"}
{"Action":"pass","Package":"p"}
`)
	if ok || !strings.Contains(out, "no test has run") {
		t.Error(out)
	}
}
