// Package outage checks what a cluster reported about itself against what an outside client
// experienced. It is pure: the drill collects the observations.
//
// The rules are:
//
//   - While the client has been failing at the virtual IP for more than Limit, every node that
//     responds reports a problem that names the cause, and at least one node responds.
//   - The client never fails at the virtual IP for more than Limit while it succeeds at the address
//     of some node.
//   - No problem is reported before a fault, or later than ClearLimit after its repair.
package outage

import (
	"cmp"
	"regexp"
	"slices"
	"time"
)

// The time limits of the rules.
const (
	Limit      = 10 * time.Second
	ClearLimit = 30 * time.Second
)

// VirtualIP is the value of Attempt.Node for an attempt at the virtual IP.
const VirtualIP = 0

// Span is a period. Its bounds are relative to the start of the drill.
type Span struct {
	Begin time.Duration `json:"begin"`
	End   time.Duration `json:"end"`
}

func (s Span) length() time.Duration { return s.End - s.Begin }

func (s Span) contains(o Span) bool { return s.Begin <= o.Begin && o.End <= s.End }

func (s Span) overlaps(o Span) bool { return s.Begin <= o.End && o.Begin <= s.End }

// Attempt is one attempt of the client to connect, log in and write.
type Attempt struct {
	Span
	Node  int    `json:"node"`            // the node whose own address was used, or VirtualIP
	Error string `json:"error,omitempty"` // empty if the attempt succeeded
}

// Report is one request for a node's status.
type Report struct {
	Span
	Node     int      `json:"node"`
	Problems []string `json:"problems,omitempty"` // each in the form "name: reason"
	Error    string   `json:"error,omitempty"`    // set if the node did not respond
}

// Cause describes the problems that correctly explain an outage during a period.
type Cause struct {
	Span
	Problem *regexp.Regexp `json:"problem"`
}

// Episode holds the observations before, during and after one fault.
type Episode struct {
	// Fault lasts from the injection to the repair. It is nil if nothing was injected.
	Fault    *Span     `json:"fault"`
	Causes   []Cause   `json:"causes"`
	Attempts []Attempt `json:"attempts"`
	Reports  []Report  `json:"reports"`
}

// runs returns the periods in which all attempts at one address failed, or all succeeded. A period
// lasts from the beginning of its first attempt to that of its last.
func runs(attempts []Attempt, node int, failed bool) []Span {
	attempts = slices.DeleteFunc(slices.Clone(attempts), func(a Attempt) bool { return a.Node != node })
	slices.SortFunc(attempts, func(a, b Attempt) int { return cmp.Compare(a.Begin, b.Begin) })
	var spans []Span
	continued := false
	for _, a := range attempts {
		matches := (a.Error != "") == failed
		switch {
		case matches && continued:
			spans[len(spans)-1].End = a.Begin
		case matches:
			spans = append(spans, Span{a.Begin, a.Begin})
		}
		continued = matches
	}
	return spans
}

// served returns the periods in which the client succeeded at the address of at least one node.
func served(attempts []Attempt) []Span {
	var spans []Span
	seen := map[int]bool{VirtualIP: true}
	for _, a := range attempts {
		if !seen[a.Node] {
			seen[a.Node] = true
			spans = append(spans, runs(attempts, a.Node, false)...)
		}
	}
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.Begin, b.Begin) })
	var merged []Span
	for _, s := range spans {
		if last := len(merged) - 1; last >= 0 && merged[last].overlaps(s) {
			merged[last].End = max(merged[last].End, s.End)
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}
