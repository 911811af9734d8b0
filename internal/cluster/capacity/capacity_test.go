package capacity

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

func nameOf(err error) string {
	if err == nil {
		return "ok"
	}
	return api.ToError(err).Name
}

// clusterOf returns a cluster that member 1 leads, with one word for the state of each member.
func clusterOf(states string) Cluster {
	c := Cluster{Leader: 1}
	for i, state := range strings.Fields(states) {
		m := map[string]Member{
			"up":          {Role: paxos.Voter, Alive: true, Electable: true, Healthy: true},
			"lagging":     {Role: paxos.Voter, Alive: true, Electable: true},
			"down":        {Role: paxos.Voter, Electable: true, Healthy: true},
			"restarting":  {Role: paxos.Voter, Alive: true, Leaving: true},
			"maintenance": {Role: paxos.Voter, Alive: true, Electable: true, Leaving: true},
			"rebuilding":  {Role: paxos.Voter, Alive: true},
			"witness":     {Role: paxos.Witness, Alive: true},
			"learner":     {Role: paxos.Learner, Alive: true},
		}[state]
		m.ID = paxos.NodeID(i + 1)
		c.Members = append(c.Members, m)
	}
	return c
}

const majority = "would_lose_majority"

// Members 1 and 2 are healthy voters, member 3 has the state of the column, and member 4 is a learner.
func TestEachOperationBesideEachState(t *testing.T) {
	spare := func(change Change) func(Cluster) string {
		return func(c Cluster) string { return nameOf(CanSpare(c, change)) }
	}
	moveTo := func(id int, move Move) func(Cluster) string {
		return func(c Cluster) string {
			if refusal := CanTakeOver(c.Members[id-1], move, false); refusal != nil {
				return strings.TrimPrefix(refusal.Name, "target_")
			}
			return "ok"
		}
	}
	states := []string{"up", "lagging", "down", "restarting", "maintenance", "rebuilding", "witness"}
	always := []string{"ok", "ok", "ok", "ok", "ok", "ok", "ok"}
	needsVote := []string{"ok", "ok", majority, majority, majority, "ok", "ok"}
	for _, row := range []struct {
		operation string
		decide    func(Cluster) string
		want      []string
	}{
		{"restart or maintenance of the master", spare(Change{Absent: 1}), needsVote},
		{"restart or maintenance of 2", spare(Change{Absent: 2}), needsVote},
		{"restart or maintenance of 3", spare(Change{Absent: 3}), always},
		{"restart or maintenance of the learner", spare(Change{Absent: 4}), always},
		{"restart of the mysqld of 2", spare(Change{Absent: 2, ServerOnly: true}), always},
		{"removal of the master", spare(Change{Roles: Roles{1: 0}}), needsVote},
		{"removal of 2", spare(Change{Roles: Roles{2: 0}}), needsVote},
		{"forced removal of 2", spare(Change{Roles: Roles{2: 0}, AcceptQuorumLoss: true}), always},
		{"removal of 3", spare(Change{Roles: Roles{3: 0}}), always},
		{"demotion of 2", spare(Change{Roles: Roles{2: paxos.Learner}}), needsVote},
		{"promotion of the learner", spare(Change{Roles: Roles{4: paxos.Voter}}), always},
		{"replacement of 2", spare(Change{Roles: Roles{4: paxos.Voter, 2: 0}}), always},
		{"switchover to 2", moveTo(2, Planned), always},
		{"switchover to 3", moveTo(3, Planned), []string{"ok", "ok", "down", "leaving", "leaving", "not_able", "not_voter"}},
		{"automatic move to 3", moveTo(3, Optional), []string{"ok", "not_able", "down", "leaving", "leaving", "not_able", "not_voter"}},
		{"failover to 3", moveTo(3, Failover), []string{"ok", "ok", "down", "not_able", "ok", "not_able", "not_voter"}},
	} {
		for i, state := range states {
			if got := row.decide(clusterOf("up up " + state + " learner")); got != row.want[i] {
				t.Errorf("%s while 3 is %s: %s, want %s", row.operation, state, got, row.want[i])
			}
		}
	}
}

func TestSmallAndDegradedClusters(t *testing.T) {
	for _, c := range []struct {
		states string
		change Change
		want   string
	}{
		{"up", Change{Absent: 1}, majority},
		{"up", Change{Roles: Roles{1: 0}}, "no_target"},
		{"up learner", Change{Roles: Roles{2: paxos.Voter}}, "ok"},
		{"up up", Change{Absent: 2}, majority},
		{"up up", Change{Roles: Roles{2: 0}}, "ok"},
		{"up up up down", Change{Absent: 2}, majority},
		{"up rebuilding witness", Change{Absent: 1}, "no_target"},
		{"up maintenance witness witness witness", Change{Absent: 1}, "no_target"},
		{"maintenance up witness witness witness", Change{Absent: 2}, "no_voter"},
		{"up maintenance maintenance up down", Change{Absent: 2}, majority},
		{"up maintenance maintenance up down", Change{Roles: Roles{2: 0}}, majority},
		{"maintenance rebuilding witness witness witness", Change{Roles: Roles{2: 0}}, "no_voter"},
		// These can be the remedy.
		{"rebuilding rebuilding rebuilding", Change{Absent: 2}, "ok"},
		{"up maintenance down", Change{Roles: Roles{3: 0}}, "ok"},
		{"up maintenance down learner", Change{Roles: Roles{4: 0}}, "ok"},
		{"up maintenance down", Change{Roles: Roles{2: 0}}, majority},
	} {
		if got := nameOf(CanSpare(clusterOf(c.states), c.change)); got != c.want {
			t.Errorf("%+v in the cluster %q: %s, want %s", c.change, c.states, got, c.want)
		}
	}
}

func TestPauseRefusesOnlyWhatMovesTheMaster(t *testing.T) {
	c := clusterOf("up up up")
	c.Paused = true
	if err := CanSpare(c, Change{Absent: 1}); nameOf(err) != "no_target" || !strings.Contains(api.ToError(err).Hint, "phxsql resume") {
		t.Errorf("maintenance of the master: %v", err)
	}
	if err := CanSpare(c, Change{Absent: 2}); err != nil {
		t.Errorf("maintenance of a follower: %v", err)
	}
	if CanTakeOver(c.Members[1], Planned, true) == nil {
		t.Error("a switchover is accepted")
	}
}
