package api

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// Partition reports that a node cannot reach a majority of the voters, or cannot reach the leader
// that the other members follow. Either the network is partitioned, or the unreachable members have
// failed. The node then knows neither their state nor which member is the master.
type Partition struct {
	// Since is when the node last heard from a majority or from the leader, by the clock of
	// Status.Time. It is absent if the node has had no such contact since it started.
	Since time.Time `json:"since,omitzero"`
	// Leader is the leader that other members follow, but that this node cannot reach. It is 0 if
	// this node cannot reach a majority.
	Leader paxos.NodeID `json:"leader,omitempty"`
	// Reachable lists the other voters that this node can reach. OtherVoters is the total number of
	// other voters.
	Reachable   []paxos.NodeID `json:"hears"`
	OtherVoters int            `json:"other_voters"`
	// AdminAddrs lists the known admin addresses of other members, which may have a more current
	// view of the cluster. Those that this node can reach come first.
	AdminAddrs []string `json:"ask"`
}

// Problem describes the partition.
func (c *Partition) Problem() Problem {
	since := "since it started"
	if !c.Since.IsZero() {
		since = "since " + c.Since.UTC().Format("2006-01-02 15:04:05") + " UTC"
	}
	others := "HOST:3309"
	if len(c.AdminAddrs) > 0 {
		others = strings.Join(c.AdminAddrs, ",")
	}
	if c.Leader != 0 {
		reachable, _, _ := strings.Cut(others, ",")
		return Problem{
			problem.CutOff,
			fmt.Sprintf("this node has had no contact with member %d %s, although the others follow it: "+
				"clients of its read-write port are refused, and its data is becoming stale",
				c.Leader, since),
			"query another member: add --addr " + reachable + " to the command. Repair the network between the two machines",
		}
	}
	heard := "none"
	if len(c.Reachable) > 0 {
		heard = strconv.Itoa(len(c.Reachable))
	}
	return Problem{
		problem.CutOff,
		fmt.Sprintf("this node reaches %s of the %d other voters, and has had no quorum %s: "+
			"clients of its read-write port are refused, its data is becoming stale, and the others may have a master",
			heard, c.OtherVoters, since),
		"on a machine that can reach them, query the other members: add --addr " + others + " to the command. " +
			"If none responds, start them or repair the network; only if a majority is permanently lost, see 'phxsql recover-quorum --help'",
	}
}
