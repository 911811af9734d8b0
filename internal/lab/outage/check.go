package outage

import (
	"fmt"
	"slices"
	"time"
)

// Rule names one of the rules in the package comment.
type Rule string

// The rules that an Episode can violate.
const (
	CauseNotReported Rule = "cause not reported"
	AddressNotMoved  Rule = "virtual IP not moved"
	FalseAlarm       Rule = "problem without a fault"
)

// Violation is a violated rule, with the evidence.
type Violation struct {
	Rule Rule   `json:"rule"`
	Text string `json:"text"`
}

// Result is the result of checking an Episode.
type Result struct {
	// Outage is the longest time for which the client failed at the virtual IP.
	Outage time.Duration `json:"outage"`
	// Misplaced is the longest time for which it failed there while some node served it.
	Misplaced time.Duration `json:"misplaced"`
	// Cleared is the time from the repair to the last report of a problem.
	Cleared    time.Duration `json:"cleared"`
	Violations []Violation   `json:"violations,omitempty"`
}

// Check applies the rules to an episode.
func Check(e Episode) Result {
	var r Result
	serving := served(e.Attempts)
	for _, outage := range runs(e.Attempts, VirtualIP, true) {
		r.Outage = max(r.Outage, outage.length())
		r.checkCause(e, outage)
		r.checkAddress(e, outage, serving)
	}
	r.checkSilence(e)
	return r
}

func (r *Result) violate(rule Rule, format string, args ...any) {
	r.Violations = append(r.Violations, Violation{rule, fmt.Sprintf(format, args...)})
}

// checkCause checks the reports that were requested after an outage had lasted for Limit.
func (r *Result) checkCause(e Episode, outage Span) {
	overdue := Span{outage.Begin + Limit, outage.End}
	responded := false
	silent := map[int]bool{}
	nodes := map[int]bool{}
	for _, report := range e.Reports {
		nodes[report.Node] = true
		switch {
		case !overdue.contains(report.Span):
		case report.Error != "":
			silent[report.Node] = true
		case e.explains(report):
			responded = true
		default:
			r.violate(CauseNotReported, "the client had failed for %v (%s), and node %d reported %q",
				rounded(report.Begin-outage.Begin), e.errorAt(report.Begin), report.Node, report.Problems)
			return
		}
	}
	if outage.length() > Limit && !responded && len(silent) == len(nodes) {
		r.violate(CauseNotReported, "the client failed for %v (%s), and no node returned its status", rounded(outage.length()), e.errorAt(outage.End))
	}
}

// explains reports whether a report has a problem that names a current cause.
func (e Episode) explains(report Report) bool {
	return slices.ContainsFunc(e.Causes, func(c Cause) bool {
		return c.overlaps(report.Span) && slices.ContainsFunc(report.Problems, c.Problem.MatchString)
	})
}

// errorAt returns the error of the latest attempt at the virtual IP that began by the given time.
func (e Episode) errorAt(at time.Duration) string {
	var latest Attempt
	for _, a := range e.Attempts {
		if a.Node == VirtualIP && a.Begin <= at && a.Begin >= latest.Begin {
			latest = a
		}
	}
	return latest.Error
}

// checkAddress checks for how long an outage continued while some node could serve.
func (r *Result) checkAddress(e Episode, outage Span, serving []Span) {
	for _, s := range serving {
		both := Span{max(s.Begin, outage.Begin), min(s.End, outage.End)}
		r.Misplaced = max(r.Misplaced, both.length())
		if both.length() > Limit {
			r.violate(AddressNotMoved, "for %v, the client failed at the virtual IP (%s) and succeeded at a node's address",
				rounded(both.length()), e.errorAt(both.End))
		}
	}
}

// checkSilence checks that problems are reported only because of the fault.
func (r *Result) checkSilence(e Episode) {
	for _, report := range e.Reports {
		if len(report.Problems) == 0 {
			continue
		}
		if e.Fault == nil || report.End < e.Fault.Begin {
			r.violate(FalseAlarm, "there was no fault, and node %d reported %q", report.Node, report.Problems)
			return
		}
		late := report.Begin - e.Fault.End
		r.Cleared = max(r.Cleared, late)
		if late > ClearLimit {
			r.violate(FalseAlarm, "%v after the repair, node %d reported %q", rounded(late), report.Node, report.Problems)
			return
		}
	}
}

func rounded(d time.Duration) time.Duration { return d.Round(100 * time.Millisecond) }
