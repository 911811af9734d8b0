package rehearsal

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/proxy"
)

// maxListedBytes limits the statements of a report, as JSON.
const maxListedBytes = transport.MaxCall * 3 / 4

// Report returns the outcomes so far. Values are only in fields of package rowdata, which the admin API removes
// for the role viewer.
func (c *Comparison) Report() api.RehearsalReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := api.RehearsalReport{BaselineVersion: c.versions.baseline, CandidateVersion: c.versions.candidate, Variables: c.variables}
	coverage := coverageCounts{}
	coverage.addSkipped(c.unknown)
	var all []api.RehearsedStatement
	for _, s := range c.statements {
		out := s.report()
		out.Gaps = s.allGaps(c.versions.baseline == c.versions.candidate)
		all = append(all, out)
		coverage.add(out.Depth, out.Reason, api.RehearsalCount{Statements: 1, Executions: s.executions})
		coverage.addSkipped(s.skipped)
		if len(out.Differences) > 0 {
			r.Different.Statements++
			r.Different.Executions += out.Executions
		}
	}
	r.Coverage = coverage.list()
	for _, line := range r.Coverage {
		r.Total.Statements += line.Statements
		r.Total.Executions += line.Executions
	}
	r.Statements = mostImportant(all, maxListedBytes)
	r.Omitted = len(all) - len(r.Statements)
	r.Open = c.whyOpen(all, all[len(r.Statements):])
	switch {
	case r.Different.Statements > 0:
		r.Verdict = api.RehearsalDiffers
	case len(r.Open) > 0:
		r.Verdict = api.RehearsalInconclusive
	default:
		r.Verdict = api.RehearsalPassed
	}
	return r
}

// whyOpen returns the reasons why a report cannot pass. Besides open gaps, those are the gaps that it cannot name.
func (c *Comparison) whyOpen(all, omitted []api.RehearsedStatement) (reasons []string) {
	if !slices.ContainsFunc(all, func(s api.RehearsedStatement) bool { return s.Depth == api.DepthCompared }) {
		reasons = append(reasons, "no results were compared")
	}
	if slices.ContainsFunc(all, isOpen) {
		reasons = append(reasons, "the statements that are marked as open need a test of your own")
	}
	if slices.ContainsFunc(omitted, func(s api.RehearsedStatement) bool { return len(s.Gaps) > 0 }) {
		reasons = append(reasons, "the report has no room for all statements that were not fully checked")
	}
	for _, reason := range slices.Sorted(maps.Keys(c.unknown)) {
		if n := c.unknown[reason]; n > 0 && reason != proxy.SkipFailed {
			reasons = append(reasons, fmt.Sprintf("a statement was neither checked nor listed, because %s (executions: %d)", reason, n))
		}
	}
	return reasons
}

func (s *rehearsed) report() api.RehearsedStatement {
	out := api.RehearsedStatement{
		Digest: s.digest, Schema: s.schema, Text: s.text, Executions: s.executions, Depth: s.depth, Reason: s.reason,
		Undetermined: s.undetermined, Samples: s.samples, Differences: slices.Clone(s.differences), OtherPlan: s.otherPlan,
	}
	slices.SortFunc(out.Differences, func(a, b api.RehearsalDifference) int { return cmp.Compare(severity(b.Kind), severity(a.Kind)) })
	commonest := ""
	for _, reason := range slices.Sorted(maps.Keys(s.skipped)) {
		out.Executions += s.skipped[reason]
		if s.skipped[reason] > s.skipped[commonest] {
			commonest = reason
		}
	}
	switch {
	case s.samples > 0:
	case len(s.queue) > 0:
		out.Reason = cmp.Or(s.reason, whyWaiting)
	case s.executions > 0:
		out.Reason = whyLimit
	default:
		out.Reason = commonest
	}
	if s.timed > 0 {
		out.BaselineSeconds = s.times.baseline.Seconds() / float64(s.timed)
		out.CandidateSeconds = s.times.candidate.Seconds() / float64(s.timed)
		out.TimeRatio = out.CandidateSeconds / out.BaselineSeconds
	}
	return out
}

func severity(kind api.RehearsalDifferenceKind) int {
	kinds := []api.RehearsalDifferenceKind{
		api.DiffersInWarning, api.DiffersInTime, api.DiffersInPlan, api.DiffersInResult, api.DiffersByDefect, api.DiffersInError,
	}
	return 1 + slices.Index(kinds, kind)
}

// mostImportant sorts the statements, and returns those that take at most size bytes as JSON.
func mostImportant(all []api.RehearsedStatement, size int) []api.RehearsedStatement {
	importance := func(s api.RehearsedStatement) int {
		switch {
		case len(s.Differences) > 0:
			return 3 + severity(s.Differences[0].Kind)
		case isOpen(s):
			return 3
		case s.OtherPlan != nil || s.Undetermined:
			return 2
		case len(s.Gaps) > 0:
			return 1
		}
		return 0
	}
	slices.SortFunc(all, func(a, b api.RehearsedStatement) int {
		return cmp.Or(cmp.Compare(importance(b), importance(a)), cmp.Compare(b.Executions, a.Executions), cmp.Compare(a.Text, b.Text),
			cmp.Compare(a.Schema, b.Schema))
	})
	for i, s := range all {
		b, _ := json.Marshal(s) // the type has no values that cannot be encoded
		if size -= len(b); size < 0 {
			return all[:i]
		}
	}
	return all
}

type coverageKey struct {
	depth  api.RehearsalDepth
	reason string
}

type coverageCounts map[coverageKey]api.RehearsalCount

func (c coverageCounts) add(depth api.RehearsalDepth, reason string, n api.RehearsalCount) {
	key := coverageKey{depth, reason}
	if n != (api.RehearsalCount{}) {
		c[key] = api.RehearsalCount{Statements: c[key].Statements + n.Statements, Executions: c[key].Executions + n.Executions}
	}
}

func (c coverageCounts) addSkipped(skipped map[string]uint64) {
	for reason, n := range skipped {
		c.add(api.DepthUnchecked, reason, api.RehearsalCount{Executions: n})
	}
}

func (c coverageCounts) list() (list []api.RehearsalCoverage) {
	for key, n := range c {
		list = append(list, api.RehearsalCoverage{Depth: key.depth, Reason: key.reason, RehearsalCount: n})
	}
	slices.SortFunc(list, func(a, b api.RehearsalCoverage) int {
		return cmp.Or(cmp.Compare(depthRank(b.Depth), depthRank(a.Depth)), cmp.Compare(b.Executions, a.Executions), cmp.Compare(a.Reason, b.Reason))
	})
	return list
}
