package drill

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/phxsql/phxsql/internal/lab/outage"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// EnvironmentRecord describes one fault of the environment, and its result.
type EnvironmentRecord struct {
	N        int    `json:"n"`
	Kind     string `json:"kind"`
	Text     string `json:"text"`
	Incident string `json:"incident,omitempty"` // a restart or failover during the fault
	Master   int    `json:"master"`             // before the fault
	Holder   int    `json:"holder"`             // the node that had the virtual IP before the fault
	outage.Result
	// Unrecovered is set if the cluster did not recover after the repair, which ends the drill.
	Unrecovered string `json:"unrecovered,omitempty"`
}

func (r EnvironmentRecord) violated() bool { return len(r.Violations) > 0 || r.Unrecovered != "" }

// String describes the fault in one line, followed by a line for each violation.
func (r EnvironmentRecord) String() string {
	text := r.Text
	if r.Incident != "" {
		text += ", and " + r.Incident
	}
	text = fmt.Sprintf("fault %d: %s (master is node %d, holder is node %d): the client failed for %s; problems ended %s after the repair",
		r.N, text, r.Master, r.Holder, formatSeconds(r.Outage), formatSeconds(r.Cleared))
	for _, v := range r.Violations {
		text += fmt.Sprintf("\n  VIOLATION: %s: %s", v.Rule, display.Clip(v.Text, maxPrinted))
	}
	if r.Unrecovered != "" {
		text += "\n  VIOLATION: " + display.Clip(r.Unrecovered, maxPrinted)
	}
	return text
}

// EnvironmentVerdict is the result of an environment drill.
type EnvironmentVerdict struct {
	Seed    uint64              `json:"seed"`
	Command string              `json:"command"`
	Began   time.Time           `json:"began"`
	Took    time.Duration       `json:"took"`
	Records []EnvironmentRecord `json:"faults"`
	// Alarms are the log lines in which an agent crashed or reported a violated guarantee.
	Alarms []string `json:"alarms,omitempty"`
}

// Faults returns the number of injected faults.
func (v *EnvironmentVerdict) Faults() int {
	return len(slices.DeleteFunc(slices.Clone(v.Records), func(r EnvironmentRecord) bool { return r.Kind == noFault.Name }))
}

// Violated reports whether any rule or guarantee was violated.
func (v *EnvironmentVerdict) Violated() bool {
	return len(v.Alarms) > 0 || slices.ContainsFunc(v.Records, EnvironmentRecord.violated)
}

// String summarizes the verdict, with one row for each kind of fault.
func (v *EnvironmentVerdict) String() string {
	byKind := map[string][]EnvironmentRecord{}
	for _, r := range v.Records {
		byKind[r.Kind] = append(byKind[r.Kind], r)
	}
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "fault\tcount\toutages over %v\tlongest while a node served\twith violations\n", outage.Limit)
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		fmt.Fprintf(table, "%s\t%s\n", kind, summarizeKind(byKind[kind]))
	}
	_ = table.Flush() // a strings.Builder does not fail
	for _, line := range v.Alarms {
		fmt.Fprintf(&b, "VIOLATION: %s\n", display.Clip(line, maxPrinted))
	}
	word := "all rules held"
	if v.Violated() {
		word = "a rule was VIOLATED"
	}
	fmt.Fprintf(&b, "%d faults in %v: %s\n", v.Faults(), v.Took.Round(time.Second), word)
	return b.String()
}

func summarizeKind(records []EnvironmentRecord) string {
	var long, violated int
	var misplaced time.Duration
	for _, r := range records {
		if r.Outage > outage.Limit {
			long++
		}
		if r.violated() {
			violated++
		}
		misplaced = max(misplaced, r.Misplaced)
	}
	return fmt.Sprintf("%d\t%d\t%s\t%d", len(records), long, formatSeconds(misplaced), violated)
}
