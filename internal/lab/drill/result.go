package drill

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Result summarizes how the cluster handled one fault, or several overlapping faults.
type Result struct {
	Fault    string
	Family   string        `json:",omitempty"`
	Outage   bool          `json:",omitempty"` // the cluster may be unavailable until the fault is repaired
	Pause    time.Duration // longest time without an acknowledged write
	Recovery time.Duration `json:"Back"` // from the repair until every node was healthy
}

// evidenceSource is a workload that can list the statements that may have caused a violation.
type evidenceSource interface {
	Evidence(violations []string) []string
}

// evidence returns the statements that may have caused the violations in a verdict.
func evidence(loads []Load, v *Verdict) []string {
	if !v.Violated() {
		return nil
	}
	texts := slices.Clone(v.Violations)
	for _, f := range v.Findings {
		texts = append(texts, f.Violations...)
	}
	var out []string
	for _, l := range loads {
		if w, ok := l.(evidenceSource); ok {
			out = append(out, w.Evidence(texts)...)
		}
	}
	return out
}

// overlapping is the family name under which overlapping faults are reported, because their
// downtime cannot be attributed to a single fault.
const overlapping = "several at once"

// results returns one Result for each fault from which the cluster recovered. Faults that
// overlapped share one Result.
func results(faults []FaultRecord) []Result {
	var rs []Result
	first := 0
	for i, b := range faults {
		if b.HealthyAt == 0 {
			continue
		}
		r := Result{Fault: b.Kind, Family: b.Family, Outage: b.Outage, Pause: b.Pause, Recovery: time.Duration(b.HealthyAt - b.RepairedAt)}
		if b.Refused != "" {
			r.Fault += " (refused)"
		}
		for _, o := range faults[first:i] {
			r.Fault = overlapping
			r.Family = overlapping
			r.Outage = true
			r.Pause = max(r.Pause, o.Pause)
		}
		rs = append(rs, r)
		first = i + 1
	}
	return rs
}

// Summary formats the count and the median and worst timings for each kind of fault.
func Summary(rs []Result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-40s %5s %22s %22s\n", "fault", "count", "without commits", "healthy after repair")
	names, by := grouped(rs, func(r Result) string { return r.Fault })
	for _, name := range names {
		pause, recovery := sorted(by[name])
		fmt.Fprintf(&b, "%-40s %5d %22s %22s\n", name, len(by[name]), medianAndWorst(pause), medianAndWorst(recovery))
	}
	return b.String()
}

// grouped groups results by name, and returns the names in order of first appearance.
func grouped(rs []Result, name func(Result) string) ([]string, map[string][]Result) {
	var names []string
	by := map[string][]Result{}
	for _, r := range rs {
		n := name(r)
		if by[n] == nil {
			names = append(names, n)
		}
		by[n] = append(by[n], r)
	}
	return names, by
}

// sorted returns the Pause and Recovery durations of the results, each in ascending order.
func sorted(rs []Result) (pause, recovery []time.Duration) {
	for _, r := range rs {
		pause, recovery = append(pause, r.Pause), append(recovery, r.Recovery)
	}
	slices.Sort(pause)
	slices.Sort(recovery)
	return pause, recovery
}

func medianAndWorst(ds []time.Duration) string {
	return formatSeconds(ds[len(ds)/2]) + ", worst " + formatSeconds(ds[len(ds)-1])
}

// percentile returns the nearest-rank percentile of sorted durations.
func percentile(ds []time.Duration, percent int) time.Duration {
	return ds[max(0, (len(ds)*percent+99)/100-1)]
}

// markdown renders results as the rows of a table, a row for each name.
func markdown(head string, rs []Result, name func(Result) string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| %s | count | without commits: median | p99 | longest | all healthy after the repair: median | p99 | longest |\n| --- |%s\n",
		head, strings.Repeat(" ---: |", 7))
	names, by := grouped(rs, name)
	slices.Sort(names)
	for _, n := range names {
		fmt.Fprintf(&b, "| %s | %d |", n, len(by[n]))
		pause, recovery := sorted(by[n])
		for _, ds := range [][]time.Duration{pause, recovery} {
			fmt.Fprintf(&b, " %s | %s | %s |", formatSeconds(percentile(ds, 50)), formatSeconds(percentile(ds, 99)), formatSeconds(ds[len(ds)-1]))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// familyName returns the fault family under which a result is reported. It appends ", service may
// stop" if the fault is allowed to cause an outage.
func familyName(r Result) string {
	if r.Outage && r.Family != overlapping {
		return r.Family + ", service may stop"
	}
	return r.Family
}
