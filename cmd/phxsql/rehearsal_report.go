package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// rehearsalListLength is the number of statements without differences that a list of the report shows.
const rehearsalListLength = 10

// renderRehearsalReport prints the differences and the coverage of a rehearsal.
func renderRehearsalReport(w io.Writer, r api.RehearsalReport) {
	if r.BaselineVersion != "" {
		fmt.Fprintf(w, "Baseline: MySQL %s\nCandidate: MySQL %s\n\n", singleLine(r.BaselineVersion), singleLine(r.CandidateVersion))
	}
	renderRehearsalVariables(w, r.Variables)
	shown := 0
	for _, s := range r.Statements {
		if len(s.Differences) > 0 {
			shown++
			renderRehearsedStatement(w, shown, s)
		}
	}
	if shown < r.Different.Statements {
		fmt.Fprintf(w, "%d more statements with differences do not fit into the report.\n\n", r.Different.Statements-shown)
	}
	renderRehearsalList(w, "Changed plans that have lost no index", r.Statements, func(s api.RehearsedStatement) string {
		if s.OtherPlan == nil || len(s.Differences) > 0 {
			return ""
		}
		return s.OtherPlan.Summary
	})
	renderGaps(w, r.Statements)
	renderRehearsalTimes(w, r.Statements)
	renderRehearsalCoverage(w, r)
}

func renderRehearsedStatement(w io.Writer, n int, s api.RehearsedStatement) {
	fmt.Fprintf(w, "%d. %s\n   database %s, executions: %d", n, singleLine(s.Text), orDash(singleLine(s.Schema)), s.Executions)
	if s.TimeRatio > 0 {
		fmt.Fprintf(w, ", time: %s -> %s (ratio %.1f)", latencyText(s.BaselineSeconds), latencyText(s.CandidateSeconds), s.TimeRatio)
	}
	fmt.Fprintln(w)
	var samples []string
	for _, d := range s.Differences {
		fmt.Fprintf(w, "   %s: %s\n", d.Kind, singleLine(d.Summary))
		if d.Baseline != "" {
			fmt.Fprintln(w, "     baseline:  "+singleLine(string(d.Baseline)))
		}
		if d.Candidate != "" {
			fmt.Fprintln(w, "     candidate: "+singleLine(string(d.Candidate)))
		}
		if !slices.Contains(samples, string(d.Sample)) {
			samples = append(samples, string(d.Sample))
		}
	}
	for _, sample := range samples {
		fmt.Fprintln(w, "   sample:\n     "+strings.ReplaceAll(cmp.Or(sample, "(requires the role admin)"), "\n", "\n     "))
	}
	fmt.Fprintln(w)
}

// renderRehearsalList prints the first statements that have a note, and their notes.
func renderRehearsalList(w io.Writer, title string, all []api.RehearsedStatement, note func(api.RehearsedStatement) string) {
	list := slices.DeleteFunc(slices.Clone(all), func(s api.RehearsedStatement) bool { return note(s) == "" })
	if len(list) == 0 {
		return
	}
	if len(list) > rehearsalListLength {
		title += fmt.Sprintf(" (%d of %d; see -o json)", rehearsalListLength, len(list))
		list = list[:rehearsalListLength]
	}
	fmt.Fprintln(w, title)
	for _, s := range list {
		fmt.Fprintf(w, "  %s\n    %s\n", statementCell(s.Text), singleLine(note(s)))
	}
	fmt.Fprintln(w)
}

func renderRehearsalVariables(w io.Writer, variables []api.RehearsalVariable) {
	if len(variables) == 0 {
		return
	}
	t := newTable(w)
	fmt.Fprintln(t, "Variables that differ and affect applications\nVARIABLE\tBASELINE\tCANDIDATE")
	for _, v := range variables {
		fmt.Fprintf(t, "%s\t%s\t%s\n", singleLine(v.Name), orDash(singleLine(v.Baseline)), orDash(singleLine(v.Candidate)))
	}
	fmt.Fprintln(t)
	_ = t.Flush()
}

// renderGaps lists all statements for each thing that was left unchecked.
func renderGaps(w io.Writer, all []api.RehearsedStatement) {
	var gaps []api.RehearsalGap
	texts := map[api.RehearsalGap][]string{}
	for _, s := range all {
		if len(s.Gaps) == 0 && len(s.Differences) == 0 && s.Depth != api.DepthCompared { // the report of an earlier release
			s.Gaps = []api.RehearsalGap{{What: api.AspectResults, Why: s.Reason}}
		}
		for _, g := range s.Gaps {
			if texts[g] == nil {
				gaps = append(gaps, g)
			}
			texts[g] = append(texts[g], statementCell(s.Text))
		}
	}
	for _, g := range gaps {
		title := "Not checked"
		if g.Open {
			title = "Not checked, inconclusive"
		}
		fmt.Fprintf(w, "%s (%s): %s\n  %s\n\n", title, g.What, singleLine(g.Why), strings.Join(texts[g], "\n  "))
	}
}

func renderRehearsalTimes(w io.Writer, all []api.RehearsedStatement) {
	list := slices.DeleteFunc(slices.Clone(all), func(s api.RehearsedStatement) bool { return s.TimeRatio == 0 })
	if len(list) == 0 {
		return
	}
	slices.SortStableFunc(list, func(a, b api.RehearsedStatement) int { return cmp.Compare(b.TimeRatio, a.TimeRatio) })
	t := newTable(w)
	fmt.Fprintf(t, "Highest ratios of times (the median of %d statements is %.1f)\n", len(list), list[len(list)/2].TimeRatio)
	fmt.Fprintln(t, "RATIO\tBASELINE\tCANDIDATE\tEXECUTIONS\tSTATEMENT")
	for _, s := range list[:min(len(list), rehearsalListLength)] {
		fmt.Fprintf(t, "%.1f\t%s\t%s\t%d\t%s\n", s.TimeRatio, latencyText(s.BaselineSeconds), latencyText(s.CandidateSeconds), s.Executions,
			statementCell(s.Text))
	}
	fmt.Fprintln(t)
	_ = t.Flush()
}

func renderRehearsalCoverage(w io.Writer, r api.RehearsalReport) {
	if r.Total.Executions == 0 {
		return
	}
	t := newTable(w)
	fmt.Fprintf(t, "Coverage of %d executions of %d statements\n", r.Total.Executions, r.Total.Statements)
	fmt.Fprintln(t, "CHECK\tTRAFFIC\tSTATEMENTS\tWHY NOT MORE")
	for _, c := range r.Coverage {
		traffic := percentText(c.Executions, r.Total.Executions)
		share := percentText(uint64(c.Statements), uint64(r.Total.Statements))
		fmt.Fprintf(t, "%s\t%s\t%d (%s)\t%s\n", c.Depth, traffic, c.Statements, share, orDash(singleLine(c.Reason)))
	}
	fmt.Fprintln(t)
	_ = t.Flush()
}

// percentText never rounds a part to nothing or to the whole.
func percentText(part, whole uint64) string {
	percent := 100 * float64(part) / float64(max(whole, 1))
	switch {
	case part > 0 && percent < 0.1:
		return "<0.1%"
	case part < whole && percent > 99.9:
		return ">99.9%"
	}
	return fmt.Sprintf("%.1f%%", percent)
}

func rehearsalVerdictText(r api.RehearsalReport) string {
	var compared uint64
	for _, c := range r.Coverage {
		if c.Depth == api.DepthCompared {
			compared += c.Executions
		}
	}
	partial := slices.DeleteFunc(slices.Clone(r.Statements), func(s api.RehearsedStatement) bool { return len(s.Gaps) == 0 && s.Depth == api.DepthCompared })
	switch {
	case r.Verdict == api.RehearsalDiffers:
		return fmt.Sprintf("Differences in %d of %d statements (%s of the traffic).",
			r.Different.Statements, r.Total.Statements, percentText(r.Different.Executions, r.Total.Executions))
	case r.Verdict == api.RehearsalPassed:
		return fmt.Sprintf("No differences found. Samples were compared for %s of the traffic; %d of %d statements are listed as not fully checked.",
			percentText(compared, r.Total.Executions), len(partial), r.Total.Statements)
	case r.Total.Executions == 0:
		return "Inconclusive: no client has sent a statement."
	}
	return "Inconclusive: " + cmp.Or(singleLine(strings.Join(r.Open, "; ")), "some statements were not compared") + "."
}
