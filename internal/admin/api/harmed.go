package api

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Harm is what a planned operation has cost, or would cost, the clients.
type Harm struct {
	// Harmed lists the sessions that were closed or lost their transaction.
	Harmed []HarmedSession `json:"harmed,omitempty"`
	// Incomplete gives the reasons why Harmed may lack sessions.
	Incomplete []string `json:"incomplete,omitempty"`
}

// HarmedSession is a client session, or other work, that has not survived intact.
type HarmedSession struct {
	// Via is the member that the client is connected to.
	Via    paxos.NodeID `json:"via"`
	Client string       `json:"client"` // address and port
	User   string       `json:"user"`
	// Work names work that is not a client's session, such as a scheduled event. Via is then the member that runs it.
	Work string `json:"work,omitempty"`
	// Resumes is set for work that loses nothing, because it can continue on another member.
	Resumes bool `json:"resumes,omitempty"`
	// Closed is false if the session continues, and only its transaction or statement was rolled back.
	Closed bool `json:"closed"`
	// Uncertain is set in a preview if the session may also stay intact.
	Uncertain bool   `json:"uncertain,omitempty"`
	Reason    string `json:"reason"`
	// At is when the session was interrupted. A preview has none.
	At time.Time `json:"at,omitzero"`
}

// String returns one line for a terminal.
func (s HarmedSession) String() string {
	if s.Work != "" {
		return printable(fmt.Sprintf("%s on member %d: %s", s.Work, s.Via, s.Reason))
	}
	return printable(fmt.Sprintf("session of %s from %s through member %d: %s", s.User, s.Client, s.Via, s.Reason))
}

func (s HarmedSession) effect() string {
	if s.Resumes || s.Work != "" {
		return "interrupted"
	}
	if s.Closed {
		return "closed"
	}
	return "rolled back"
}

// certainty is higher for a session that is certain to be harmed.
func (s HarmedSession) certainty() int {
	if s.Uncertain {
		return 0
	}
	return 1
}

// printable escapes the control characters in a client's text.
func printable(text string) string {
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// HarmQuery asks for the sessions that were interrupted recently.
type HarmQuery struct {
	// Last is the period before the request. The default is one hour.
	Last time.Duration
}

func (q *HarmQuery) params() []param { return []param{{"last", &q.Last}} }

func (q *HarmQuery) check() error { //nolint:unparam // implements queryRequest
	q.Last = cmp.Or(q.Last, time.Hour)
	return nil
}

// DescribeHarm returns lines for a terminal that name the harmed sessions, or "" if there are certainly none.
func (r Harm) DescribeHarm() string {
	var b strings.Builder
	for _, s := range r.Harmed {
		fmt.Fprintf(&b, "%s: %v\n", s.effect(), s)
	}
	return b.String() + r.describeIncomplete()
}

// DescribeHistory is like DescribeHarm, but sorts the sessions by time, and shows it.
func (r Harm) DescribeHistory() string {
	var b strings.Builder
	for _, s := range slices.SortedStableFunc(slices.Values(r.Harmed), func(x, y HarmedSession) int { return x.At.Compare(y.At) }) {
		if !s.At.IsZero() {
			b.WriteString(s.At.UTC().Format(time.RFC3339) + "  ")
		}
		fmt.Fprintf(&b, "%s: %v\n", s.effect(), s)
	}
	return b.String() + r.describeIncomplete()
}

// DescribeForecast is like DescribeHarm, for the sessions that would be harmed.
func (r Harm) DescribeForecast() string {
	var b strings.Builder
	for _, s := range r.Harmed {
		verb := "would"
		if s.Uncertain {
			verb = "might"
		}
		fmt.Fprintf(&b, "%s be %s: %v\n", verb, s.effect(), s)
	}
	return b.String() + r.describeIncomplete()
}

func (r Harm) describeIncomplete() string {
	var b strings.Builder
	for _, reason := range r.Incomplete {
		fmt.Fprintln(&b, "the list of sessions is incomplete:", reason)
	}
	return b.String()
}
