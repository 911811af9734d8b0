package api

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/paxos"
)

// Harm is what a switchover or the beginning of maintenance has cost the clients.
type Harm struct {
	// Harmed lists the sessions that were closed or lost their transaction.
	Harmed []HarmedSession `json:"harmed,omitempty"`
	// Incomplete gives the reasons why Harmed may lack sessions.
	Incomplete []string `json:"incomplete,omitempty"`
}

// HarmedSession is a client session that has not survived intact.
type HarmedSession struct {
	// Via is the member that the client is connected to.
	Via    paxos.NodeID `json:"via"`
	Client string       `json:"client"` // address and port
	User   string       `json:"user"`
	// Closed is false if the session continues, and only its transaction or statement was rolled back.
	Closed bool   `json:"closed"`
	Reason string `json:"reason"`
}

// maxHarmLines is the number of sessions that DescribeHarm names.
const maxHarmLines = 20

// DescribeHarm returns lines for a terminal that name the harmed sessions, or "" if there are certainly none.
func (r Harm) DescribeHarm() string {
	var b strings.Builder
	for i, s := range r.Harmed {
		if i == maxHarmLines {
			fmt.Fprintf(&b, "and %d more\n", len(r.Harmed)-i)
			break
		}
		effect := "rolled back"
		if s.Closed {
			effect = "closed"
		}
		quoted := strconv.Quote(fmt.Sprintf("%s: session of %s from %s through member %d: %s", effect, s.User, s.Client, s.Via, s.Reason))
		fmt.Fprintln(&b, quoted[1:len(quoted)-1])
	}
	for _, reason := range r.Incomplete {
		fmt.Fprintln(&b, "not checked for harmed sessions:", reason)
	}
	return b.String()
}
