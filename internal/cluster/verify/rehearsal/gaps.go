package rehearsal

import (
	"cmp"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/proxy"
)

// A statement's depth is that of its best sample. Its gaps account for all other executions.

var gapOfOtherValues = api.RehearsalGap{What: api.AspectValues, Why: "it was sent with more values than were sampled"}

// uncheckedAt is the largest aspect that a check of each depth leaves out.
var uncheckedAt = map[api.RehearsalDepth]api.RehearsalAspect{
	api.DepthUnchecked: api.AspectAll, api.DepthPrepared: api.AspectExecution, api.DepthExplained: api.AspectExecution,
	api.DepthRun: api.AspectResults, api.DepthCompared: api.AspectEffects,
}

// addGap needs no limit, because reasons have no values.
func (s *rehearsed) addGap(g api.RehearsalGap) {
	if !slices.Contains(s.gaps, g) {
		s.gaps = append(s.gaps, g)
	}
}

// addGapsOf notes what the last check of a sample has left out.
func (s *rehearsed) addGapsOf(c *sampleCheck) {
	switch {
	case len(c.suspected) > 0:
		s.addGap(api.RehearsalGap{What: api.AspectResults, Why: whyUnconfirmed, Open: true})
	case c.reason != "" && c.reason != whyNewError:
		// Between two builds, nothing shows that chance is the only cause of an undetermined result.
		open := c.open || c.depth == api.DepthUnchecked || (c.undetermined && c.reason != whyVolatile)
		s.addGap(api.RehearsalGap{What: uncheckedAt[c.depth], Why: c.reason, Open: open})
	}
	if c.failure != "" && summaryOfError(s.differences) == "" {
		s.addGap(api.RehearsalGap{What: api.AspectExecution, Why: whySometimes + c.failure, Open: true})
	}
	if c.Use == proxy.Explain && c.depth == api.DepthRun && c.reason != whyNewError {
		s.addGap(api.RehearsalGap{What: api.AspectEffects, Why: whySelect})
	}
	if c.StandIn != "" && c.StandIn != c.reason {
		s.addGap(api.RehearsalGap{What: api.AspectValues, Why: c.StandIn})
	}
}

func summaryOfError(differences []api.RehearsalDifference) string {
	for _, d := range differences {
		if d.Kind == api.DiffersInError {
			return d.Summary
		}
	}
	return ""
}

// allGaps adds the executions that have had no check. If the servers have the same build, what a finished check has
// left out is no reason for doubt.
func (s *rehearsed) allGaps(sameBuild bool) []api.RehearsalGap {
	gaps := slices.Clone(s.gaps)
	for i := range gaps {
		gaps[i].Open = gaps[i].Open && (!sameBuild || s.unsettled)
	}
	for _, reason := range slices.Sorted(maps.Keys(s.skipped)) {
		gaps = append(gaps, api.RehearsalGap{What: api.AspectAll, Why: reason, Open: reason != proxy.SkipFailed})
	}
	switch failed := slices.IndexFunc(s.queue, func(q *queuedSample) bool { return q.failure != "" }); {
	case failed >= 0:
		gaps = append(gaps, api.RehearsalGap{What: api.AspectExecution, Why: "on the candidate, without confirmation, " + s.queue[failed].failure, Open: true})
	case slices.ContainsFunc(s.queue, func(q *queuedSample) bool { return len(q.suspected) > 0 }):
		gaps = append(gaps, api.RehearsalGap{What: api.AspectResults, Why: "a difference awaits its confirmation", Open: true})
	case len(s.queue) > 0 && s.samples == 0:
		gaps = append(gaps, api.RehearsalGap{What: api.AspectAll, Why: cmp.Or(s.reason, whyWaiting), Open: true})
	case len(s.queue) > 0:
		gaps = append(gaps, api.RehearsalGap{What: api.AspectValues, Why: "no round has reached its latest samples"})
	case s.samples == 0 && s.executions > 0:
		gaps = append(gaps, api.RehearsalGap{What: api.AspectAll, Why: whyLimit, Open: true})
	}
	return gaps
}

func isOpen(s api.RehearsedStatement) bool {
	return slices.ContainsFunc(s.Gaps, func(g api.RehearsalGap) bool { return g.Open })
}

// withOpenPrograms keeps a report from passing if a known change may affect stored programs, which no rehearsal runs.
func withOpenPrograms(r api.RehearsalReport, check *api.EngineCheck) api.RehearsalReport {
	affectsPrograms := func(f api.EngineFinding) bool { return f.Name == defects.IgnoredSubqueries }
	if check == nil || check.Cluster == nil || !slices.ContainsFunc(check.Cluster.Notes, affectsPrograms) {
		return r
	}
	r.Open = append(r.Open, "the stored programs in the note "+defects.IgnoredSubqueries+" need a test of your own")
	if r.Verdict == api.RehearsalPassed {
		r.Verdict = api.RehearsalInconclusive
	}
	return r
}
