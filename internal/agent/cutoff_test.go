package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// A partitioned node must not use stale announcements to report other members as alive, or as the
// master.
func TestPartitionIsDetectedWhenMajorityIsUnreachable(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	const never = -time.Second
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for _, c := range []struct {
		name       string
		roles      []paxos.Role // roles of nodes 1, 2, ...; the test takes the view of node 1
		ages       []time.Duration
		leaderless bool // node 1 knows of no leader
		want       *api.Partition
	}{
		{"all are heard", []paxos.Role{paxos.Voter, paxos.Voter, paxos.Voter}, []time.Duration{0, time.Second, time.Second}, false, nil},
		{"one is silent", []paxos.Role{paxos.Voter, paxos.Voter, paxos.Voter}, []time.Duration{0, time.Hour, time.Second}, true, nil},
		{
			"both are silent", []paxos.Role{paxos.Voter, paxos.Voter, paxos.Voter}, []time.Duration{0, time.Hour, time.Minute}, true,
			&api.Partition{Since: ago(time.Minute), Reachable: []paxos.NodeID{}, OtherVoters: 2, AdminAddrs: []string{"db2", "db3"}},
		},
		{"a moment of silence under a leader", []paxos.Role{paxos.Voter, paxos.Voter, paxos.Voter},
			[]time.Duration{0, 2 * time.Second, 2 * time.Second}, false, nil},
		{
			"the same without one", []paxos.Role{paxos.Voter, paxos.Voter, paxos.Voter}, []time.Duration{0, 2 * time.Second, 2 * time.Second}, true,
			&api.Partition{Since: ago(2 * time.Second), Reachable: []paxos.NodeID{}, OtherVoters: 2, AdminAddrs: []string{"db2", "db3"}},
		},
		{
			"just started", []paxos.Role{paxos.Voter, paxos.Voter, paxos.Voter}, []time.Duration{0, never, never}, true,
			&api.Partition{Reachable: []paxos.NodeID{}, OtherVoters: 2, AdminAddrs: []string{}},
		},
		{
			"a minority of five", []paxos.Role{paxos.Voter, paxos.Voter, paxos.Witness, paxos.Voter, paxos.Voter},
			[]time.Duration{0, time.Second, time.Minute, time.Hour, never}, true,
			&api.Partition{Since: ago(time.Minute), Reachable: []paxos.NodeID{2}, OtherVoters: 4, AdminAddrs: []string{"db3", "db4"}},
		},
		{
			"a learner, whose own voice does not count", []paxos.Role{paxos.Learner, paxos.Voter, paxos.Voter, paxos.Voter},
			[]time.Duration{0, time.Second, time.Minute, time.Hour}, true,
			&api.Partition{Since: ago(time.Minute), Reachable: []paxos.NodeID{2}, OtherVoters: 3, AdminAddrs: []string{"db3", "db4"}},
		},
		{"the only member", []paxos.Role{paxos.Voter}, []time.Duration{0}, true, nil},
	} {
		var ms paxos.Members
		for i, r := range c.roles {
			ms.List = append(ms.List, paxos.Member{ID: paxos.NodeID(i + 1), Role: r})
		}
		reports := map[paxos.NodeID]peerReport{}
		for i, age := range c.ages {
			if age != never && i > 0 {
				reports[paxos.NodeID(i+1)] = peerReport{age: age, admin: "db" + string('1'+rune(i))}
			}
		}
		got := detectCutOff(ms, 1, c.leaderless, now, reports)
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, d)
		}
	}
}

// A node that is partitioned only from the master must not report that no member accepts writes.
func TestPartitionIsDetectedWhenOnlyLeaderIsUnreachable(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ms := paxos.Members{List: []paxos.Member{{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter}, {ID: 3, Role: paxos.Voter}}}
	reports := func(leader paxos.NodeID, age time.Duration) map[paxos.NodeID]peerReport {
		return map[paxos.NodeID]peerReport{2: {time.Second, "db2", leader}, 3: {age, "db3", 3}}
	}
	want := &api.Partition{Since: now.Add(-time.Minute), Leader: 3, Reachable: []paxos.NodeID{2}, OtherVoters: 2, AdminAddrs: []string{"db2", "db3"}}
	if d := cmp.Diff(want, detectCutOff(ms, 1, true, now, reports(3, time.Minute))); d != "" {
		t.Error(d)
	}
	for name, got := range map[string]*api.Partition{
		"the leader is heard":         detectCutOff(ms, 1, true, now, reports(3, time.Second)),
		"the other follows nobody":    detectCutOff(ms, 1, true, now, reports(0, time.Minute)),
		"the other follows this node": detectCutOff(ms, 1, true, now, reports(1, time.Minute)),
		"this node follows somebody":  detectCutOff(ms, 1, false, now, reports(3, time.Minute)),
	} {
		if got != nil {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// If the status shows a master, a member that cannot reach that master must not be listed with the
// problem "there is no leader".
func TestUnreachableMasterIsNotReportedAsMissing(t *testing.T) {
	announced := []api.Problem{{Name: "disk_low"}, {Name: "no_leader", Reason: "there is no leader"}}
	members := []api.MemberStatus{{ID: 1, Problems: announced}, {ID: 2}}
	clarifyNoLeader(members)
	if got := members[0].Problems[1].Reason; got != "there is no leader" {
		t.Errorf("without a master: %s", got)
	}
	members[1].Master = true
	clarifyNoLeader(members)
	if got := members[0].Problems[1]; got.Name != "no_leader" || !strings.Contains(got.Reason, "the master, member 2") {
		t.Errorf("beside a master: %+v", got)
	}
	if announced[1].Reason != "there is no leader" {
		t.Error("the announced problems were modified")
	}
}

// A replaced machine that returns must not be advised to recover from the loss of a quorum.
func TestRemovedNodeReportsOnlyItsRemoval(t *testing.T) {
	announced := []api.Problem{{Name: "unreachable"}}
	st := api.Status{Self: 2, Partition: &api.Partition{}, Members: []api.MemberStatus{
		{ID: 1, State: api.StateUnknown, Problems: announced},
		{ID: 2, State: api.StateFollower, Problems: []api.Problem{{Name: "wrong_key"}, {Name: "removed"}, {Name: "disk_low"}}},
	}}
	if reduceIfRemoved(&st) || st.Partition == nil {
		t.Fatal("the status of a member was reduced")
	}
	st.Members[1].State = api.StateRemoved
	if !reduceIfRemoved(&st) || st.Partition != nil || len(st.Members[0].Problems) > 0 || announced[0].Name == "" {
		t.Errorf("the status is %+v", st)
	}
	if d := cmp.Diff([]api.Problem{{Name: "removed"}}, st.Members[1].Problems); d != "" {
		t.Error(d)
	}
}

func TestNodeThatCannotReachLeaderRecommendsReachableMember(t *testing.T) {
	ms := paxos.Members{List: []paxos.Member{{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter}, {ID: 3, Role: paxos.Voter}}}
	reports := map[paxos.NodeID]peerReport{2: {time.Minute, "db2", 2}, 3: {time.Second, "db3", 2}}
	if hint := detectCutOff(ms, 1, true, time.Now(), reports).Problem().Hint; !strings.Contains(hint, "--addr db3 ") {
		t.Error(hint)
	}
}

func TestRefusedPromotionNamesMissingQuorum(t *testing.T) {
	eligible := api.Refused("target_eligible", "", "")
	for _, c := range []struct {
		err       error
		partition *api.Partition
		want      string
	}{
		{eligible, nil, "target_eligible"},
		{eligible, &api.Partition{}, "no_quorum"},
		{api.Refused("confirmation_required", "", ""), &api.Partition{}, "no_quorum"},
		{api.Refused("target_not_voter", "", ""), &api.Partition{}, "target_not_voter"},
		{eligible, &api.Partition{Leader: 2}, "eligible_member"},
	} {
		if got := api.ToError(explainRefusedPromotion(c.err, c.partition)).Name; got != c.want {
			t.Errorf("%s with %+v: %s, want %s", api.ToError(c.err).Name, c.partition, got, c.want)
		}
	}
}
