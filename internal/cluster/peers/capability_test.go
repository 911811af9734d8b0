package peers

import (
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/paxos"
)

type memberList []paxos.Member

func (l memberList) Leader() host.View { return host.View{Members: paxos.Members{List: l}} }

func TestFeatureIsRefusedIfAnyMemberLacksSupport(t *testing.T) {
	const unknown = -1
	for _, c := range []struct {
		name    string
		role    paxos.Role
		age     time.Duration
		has     bool
		refused [3]bool // by DownPolicy
	}{
		{"up and new", paxos.Voter, 0, true, [3]bool{}},
		{"up and old", paxos.Voter, 0, false, [3]bool{true, true, true}},
		{"down and new", paxos.Voter, time.Hour, true, [3]bool{AssumeLacking: true}},
		{"down and old", paxos.Voter, time.Hour, false, [3]bool{UseLastKnown: true, AssumeLacking: true}},
		{"never seen", paxos.Voter, unknown, false, [3]bool{UseLastKnown: true, AssumeLacking: true}},
		{"witness", paxos.Witness, unknown, false, [3]bool{}},
	} {
		p := New(Options{Self: 1, Transport: silent{}, Group: memberList{{ID: 1}, {ID: 2, Role: c.role}}})
		if c.age != unknown {
			p.Put(2, Announcement{Rules: c.has}, time.Now().Add(-c.age))
		}
		for policy, want := range c.refused {
			err := p.Require(Capability{Name: "rules", Has: func(a Announcement) bool { return a.Rules }, DataOnly: true, IfDown: DownPolicy(policy)})
			if e, refused := errors.AsType[*api.Error](err); refused != want || (refused && e.Name != "old_release") {
				t.Errorf("%s, policy %d: got %v, want a refusal: %v", c.name, policy, err, want)
			}
		}
	}
}
