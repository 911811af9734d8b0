package textdiff

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Tally counts the outcomes of statements. The zero value is empty.
type Tally struct {
	// Executed, Rejected and Refused count the statements that have succeeded, that the stock
	// server has rejected too, and that only the cluster has refused.
	Executed, Rejected, Refused int

	facts     int
	refusals  map[string]int
	lastError map[string]error // by statement; nil once the statement has succeeded
}

func (t *Tally) count(statement string, answer error) {
	if t.refusals == nil {
		t.refusals, t.lastError = map[string]int{}, map[string]error{}
	}
	switch message := refusal(answer); {
	case answer == nil:
		t.Executed++
	case message != "":
		t.Refused++
		t.refusals[message]++
	default:
		t.Rejected++
	}
	if last, seen := t.lastError[statement]; !seen || last != nil {
		t.lastError[statement] = answer
	}
}

// NeverExecuted lists the statements of the stories that have always failed, each with an error.
func (t *Tally) NeverExecuted() (statements []string) {
	for _, statement := range slices.Sorted(maps.Keys(t.lastError)) {
		if err := t.lastError[statement]; err != nil {
			statements = append(statements, fmt.Sprintf("%q: %q", statement, err))
		}
	}
	return statements
}

func (t *Tally) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d statements executed, %d rejected as by the stock server, %d refused; %d definitions compared",
		t.Executed, t.Rejected, t.Refused, t.facts)
	for _, message := range slices.Sorted(maps.Keys(t.refusals)) {
		fmt.Fprintf(&b, "\n%6d %q", t.refusals[message], message)
	}
	return b.String()
}
