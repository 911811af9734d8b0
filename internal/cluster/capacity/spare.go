package capacity

import (
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// Roles maps members to their new roles. The role zero removes a member.
type Roles = map[paxos.NodeID]paxos.Role

// Change is what a planned operation takes from the cluster. The zero value takes nothing.
type Change struct {
	// Absent is a member that stops for a while.
	Absent paxos.NodeID `json:"absent,omitempty"`
	// ServerOnly is set if only the absent member's mysqld stops, so that the member keeps its vote.
	ServerOnly bool  `json:"server_only,omitempty"`
	Roles      Roles `json:"roles,omitempty"`
	// AcceptQuorumLoss is the operator's override.
	AcceptQuorumLoss bool `json:"accept_quorum_loss,omitempty"`
}

// CanSpare returns nil if the cluster still accepts writes after a change, even if all members that are leaving
// then stop. Otherwise it returns the refusal.
//
// A failure may already have broken that promise. A change of roles is then accepted if it makes nothing worse and
// the running voters remain a quorum, because it can be the remedy.
func CanSpare(c Cluster, change Change) error {
	before, after := c.count(Change{}), c.count(change)
	worsens := after.lacksVoter || after.margin() < before.margin() || after.running < before.running
	losesQuorum := after.margin() <= 0 && (worsens || 2*after.running <= after.voters)
	switch {
	case change.Absent == 0 && change.Roles == nil:
		return nil
	case losesQuorum && after.lacksVoter:
		return after.refuseAbsence(change.Absent)
	case after.lacksLeader && (c.Paused || after.candidates == 0):
		return NoTarget(c.Paused)
	case losesQuorum && change.Roles != nil && !change.AcceptQuorumLoss:
		return api.Refused("would_lose_majority",
			fmt.Sprintf("of the %d remaining voters only %d are up and in service: the cluster would lose its quorum", after.voters, after.inService),
			after.remedy()+", or remove a member that is down; 'member remove --accept quorum_loss' overrides this check")
	case !change.ServerOnly && ((after.lacksCandidate && after.candidates == 0) || (after.lacksData && after.withData == 0)):
		return api.Refused("no_voter", "no voter that is in service and able to lead would remain",
			"see which members are in maintenance or have problems in 'phxsql status'")
	}
	return nil
}

// tally counts the voters, including witnesses, after a change.
type tally struct {
	voters, running, inService int
	withData, candidates       int      // those in service that are not witnesses, and those that can be the master now
	unavailable                []string // the others that are down or leaving
	// These are set if the change takes away the vote of the absent member, the leader, a running voter with data, or
	// a member that can lead.
	lacksVoter, lacksLeader, lacksData, lacksCandidate bool
}

func (c Cluster) count(change Change) (t tally) {
	for _, m := range c.Members {
		was := m
		if role, changes := change.Roles[m.ID]; changes {
			m.Role = role
		}
		switch {
		case m.ID == change.Absent || m.Role != paxos.Voter:
			t.lacksLeader = t.lacksLeader || m.ID == c.Leader
			t.lacksData = t.lacksData || (was.Alive && was.Role == paxos.Voter)
			t.lacksCandidate = t.lacksCandidate || CanTakeOver(was, Failover, false) == nil
		case CanTakeOver(m, Planned, false) == nil:
			t.candidates++
			t.withData++
		case m.Alive && !m.Leaving:
			t.withData++
		}
		if m.Role == paxos.Voter || m.Role == paxos.Witness {
			t.addVoter(m, m.ID == change.Absent && !change.ServerOnly)
		}
	}
	return t
}

func (t *tally) addVoter(m Member, absent bool) {
	t.voters++
	if m.Alive {
		t.running++
	}
	switch {
	case absent:
		t.lacksVoter = true
	case m.Alive && !m.Leaving:
		t.inService++
	default:
		t.unavailable = append(t.unavailable, fmt.Sprint("member ", m.ID))
	}
}

// margin is positive if the voters in service are a majority.
func (t *tally) margin() int { return 2*t.inService - t.voters }

func (t *tally) remedy() string {
	return "down or in maintenance: " + strings.Join(t.unavailable, ", ") + "; start the node, or run 'phxsql maintenance end MEMBER' first"
}

func (t *tally) refuseAbsence(id paxos.NodeID) error {
	remedy := t.remedy()
	if t.voters <= 2 {
		remedy = "a cluster of one or two voters cannot be restarted without downtime: add or promote a third voter, or stop and start its nodes manually"
	}
	return api.Refused("would_lose_majority",
		fmt.Sprintf("without member %d only %d of the %d voters are up and in service: the cluster would lose its quorum", id, t.inService, t.voters), remedy)
}
