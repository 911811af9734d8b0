package rehearsal

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestReportAccountsForEveryExecution(t *testing.T) {
	c := NewComparison(Limits{})
	verdict := func(want api.RehearsalVerdict) {
		t.Helper()
		if got := c.Report(); got.Verdict != want {
			t.Fatalf("want %s: %+v", want, got)
		}
	}
	round := func(outcome checkOutcome) {
		for _, q := range c.nextBatch() {
			q.of.record(&sampleCheck{queuedSample: q, checkOutcome: outcome}, 0)
		}
	}
	samples := []proxy.Sample{sampleOf(proxy.Run, "SELECT 1")}
	add := func(digest string) {
		c.Add([]proxy.Sampled{{Digest: digest, Count: 10, Skipped: map[string]uint64{proxy.SkipFailed: 1}, Samples: samples}})
	}
	verdict(api.RehearsalInconclusive)
	c.Add([]proxy.Sampled{{Digest: "skipped", Count: 3, Skipped: map[string]uint64{proxy.SkipFailed: 3}}})
	add("equal")
	round(checkOutcome{depth: api.DepthCompared})
	verdict(api.RehearsalPassed)
	c.Add([]proxy.Sampled{{Count: 7, Skipped: map[string]uint64{"encrypted": 5}}})
	verdict(api.RehearsalInconclusive)
	add("different")
	verdict(api.RehearsalInconclusive)
	for range sightings {
		verdict(api.RehearsalInconclusive)
		round(checkOutcome{depth: api.DepthRun, reason: whyNewError, differences: []api.RehearsalDifference{{Kind: api.DiffersInError}}})
	}
	verdict(api.RehearsalDiffers)

	line := func(depth api.RehearsalDepth, reason string, statements int, executions uint64) api.RehearsalCoverage {
		return api.RehearsalCoverage{Depth: depth, Reason: reason, RehearsalCount: api.RehearsalCount{Statements: statements, Executions: executions}}
	}
	want := []api.RehearsalCoverage{
		line(api.DepthCompared, "", 1, 9), line(api.DepthRun, whyNewError, 1, 9),
		line(api.DepthUnchecked, "encrypted", 0, 5), line(api.DepthUnchecked, proxy.SkipFailed, 1, 5), line(api.DepthUnchecked, whyLimit, 0, 2),
	}
	got := c.Report()
	if !reflect.DeepEqual(got.Coverage, want) || got.Total != (api.RehearsalCount{Statements: 3, Executions: 30}) ||
		got.Statements[0].Digest != "different" || c.Pending() {
		t.Errorf("%+v", got)
	}
}

// One compared sample must not hide the other executions of its fingerprint.
func TestGapsSurviveComparedSample(t *testing.T) {
	compared := checkOutcome{depth: api.DepthCompared}
	failed := checkOutcome{depth: api.DepthRun, reason: whyNewError, differences: []api.RehearsalDifference{{Kind: api.DiffersInError, Summary: "fails"}}}
	for name, test := range map[string]struct {
		in    proxy.Sampled
		first checkOutcome
		gaps  int
		want  api.RehearsalVerdict
	}{
		"repeats":      {proxy.Sampled{Count: 5, Repeats: 3}, compared, 0, api.RehearsalPassed},
		"other values": {proxy.Sampled{Count: 5}, compared, 1, api.RehearsalPassed},
		"skipped":      {proxy.Sampled{Count: 3, Skipped: map[string]uint64{"long": 1}}, compared, 1, api.RehearsalInconclusive},
		"slow":         {proxy.Sampled{Count: 2}, checkOutcome{depth: api.DepthExplained, reason: whyTooSlow, open: true}, 1, api.RehearsalInconclusive},
		"single error": {proxy.Sampled{Count: 2}, failed, 1, api.RehearsalInconclusive},
	} {
		c := NewComparison(Limits{})
		c.versions = both[string]{"8.4.2", "9.7.4"}
		test.in.Digest, test.in.Samples = "a", []proxy.Sample{sampleOf(proxy.Run, "SELECT 1"), sampleOf(proxy.Run, "SELECT 2")}
		c.Add([]proxy.Sampled{test.in})
		for outcome := test.first; c.Pending(); outcome = compared {
			q := c.nextBatch()[0]
			q.of.record(&sampleCheck{queuedSample: q, checkOutcome: outcome}, 0)
		}
		if r := c.Report(); r.Verdict != test.want || len(r.Statements[0].Gaps) != test.gaps {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestComparisonKeepsLimitedSamples(t *testing.T) {
	c := NewComparison(Limits{})
	large := sampleOf(proxy.Run, strings.Repeat("x", 1<<20))
	for i := range maxStatements + 100 {
		c.Add([]proxy.Sampled{{Digest: "frequent", Count: 1, Samples: []proxy.Sample{sampleOf(proxy.Run, fmt.Sprint("SELECT ", i))}}})
		c.Add([]proxy.Sampled{{Digest: fmt.Sprint(i), Count: 1, Samples: []proxy.Sample{large}}})
	}
	if n := len(c.statements[statementKey{digest: "frequent"}].queue); n != initialSamples || c.keptBytes > maxKeptBytes+sampleSize(large) {
		t.Errorf("%d samples of one statement, %d bytes", n, c.keptBytes)
	}
	if r := c.Report(); r.Total.Executions != 2*(maxStatements+100) {
		t.Errorf("%+v", r.Total)
	}
}

// The mysql client runs a shell command for \! outside a string, even in a comment that the server skips.
func TestSampleScriptHasNoCommandsOfTheClient(t *testing.T) {
	for _, c := range []struct {
		text string
		mode sqltext.Mode
		want string
	}{
		{"SELECT 1,\n\t'é';", sqltext.Mode{}, "SELECT 1,  'é';"},
		{`SELECT 1 /*!99999 \! id */`, sqltext.Mode{}, `PREPARE sample FROM 'SELECT 1 /*!99999 \\! id */';` + "\nEXECUTE sample;"},
		{"SELECT 'a\nb' # c", sqltext.Mode{}, `PREPARE sample FROM 'SELECT ''a\nb'' # c';` + "\nEXECUTE sample;"},
		{`DO '\'`, sqltext.Mode{NoBackslashEscapes: true}, "SET @sample = X'444F20275C27';\nPREPARE sample FROM @sample;\nEXECUTE sample;"},
		{"DO '\x1b'", sqltext.Mode{}, "SET @sample = X'444F20271B27';\nPREPARE sample FROM @sample;\nEXECUTE sample;"},
	} {
		if got := sampleScript("", proxy.Sample{Text: []byte(c.text)}, c.mode, true); got != c.want {
			t.Errorf("%q:\n%s", c.text, got)
		}
	}
}

func TestProgramThatMayFailKeepsReportFromPassing(t *testing.T) {
	for note, want := range map[string]api.RehearsalVerdict{"reserved_words": api.RehearsalPassed, "ignored_subqueries": api.RehearsalInconclusive} {
		check := &api.EngineCheck{Cluster: &api.EngineReport{Notes: []api.EngineFinding{{Name: note}}}}
		if got := withOpenPrograms(api.RehearsalReport{Verdict: api.RehearsalPassed}, check); got.Verdict != want {
			t.Errorf("%s: %+v", note, got)
		}
	}
}
