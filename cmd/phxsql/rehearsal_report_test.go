package main

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestRehearsalReportInTerminal(t *testing.T) {
	const hostile = "a\x1b[2J\nNo differences found"
	report := api.RehearsalReport{
		Verdict:   api.RehearsalDiffers,
		Total:     api.RehearsalCount{Statements: 2, Executions: 10_000},
		Different: api.RehearsalCount{Statements: 1, Executions: 9999},
		Coverage:  []api.RehearsalCoverage{{Depth: api.DepthUnchecked, Reason: "it fails", RehearsalCount: api.RehearsalCount{Statements: 1, Executions: 1}}},
		Variables: []api.RehearsalVariable{{Name: "explain_format", Baseline: hostile}},
		Statements: []api.RehearsedStatement{
			{Text: hostile, Schema: hostile, TimeRatio: 12, BaselineSeconds: 0.001, CandidateSeconds: 0.012, Differences: []api.RehearsalDifference{
				{Kind: api.DiffersInResult, Summary: hostile, Baseline: hostile, Candidate: hostile, Sample: "USE `a`;\nSELECT 1;"},
				{Kind: api.DiffersInTime, Summary: "slower"},
			}},
			{Text: "select nosuch", Depth: api.DepthUnchecked, Gaps: []api.RehearsalGap{{What: api.AspectAll, Why: "it fails", Open: true}}},
			{Text: "select rand", Depth: api.DepthRun, Reason: "it varies"},
		},
	}
	var b strings.Builder
	renderRehearsal(&b, api.Rehearsal{Verdict: report.Verdict, Report: report})
	got := b.String()
	for _, want := range []string{
		"1ms -> 12ms (ratio 12.0)", "\n     USE `a`;\n     SELECT 1;\n", "requires the role admin",
		"explain_format", "Not checked, inconclusive (everything): it fails\n  select nosuch\n",
		"(results): it varies\n  select rand\n",
		"<0.1%", "Differences in 1 of 2 statements (>99.9% of the traffic)",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
	if strings.Contains(got, "\x1b") || strings.Contains(got, "\nNo differences") {
		t.Errorf("a client's text controls the terminal:\n%q", got)
	}

	b.Reset()
	report.Verdict = api.RehearsalInconclusive
	renderRehearsal(&b, api.Rehearsal{Verdict: api.RehearsalDiffers, Failure: "the candidate cannot replicate", Report: report})
	if strings.Contains(b.String(), "Inconclusive") {
		t.Errorf("two verdicts:\n%s", &b)
	}
}
