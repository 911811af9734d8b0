package membership

import (
	"errors"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
)

// The cluster secret alone is not sufficient for a peer to be admitted.
func TestClusterSecretAloneDoesNotAdmitPeer(t *testing.T) {
	ms := paxos.Members{Cluster: "A", List: []paxos.Member{{ID: 1, Log: "one"}, {ID: 2, Log: "two"}}}
	hello := func(node paxos.NodeID, cluster, log string) transport.Hello {
		return transport.Hello{Node: node, Cluster: cluster, Log: log}
	}
	for name, c := range map[string]struct {
		ms             paxos.Members
		invited, joins bool
		h              transport.Hello
		want           error
	}{
		"a member":                              {ms: ms, h: hello(2, "A", "two")},
		"a member that does not know it yet":    {ms: ms, h: hello(2, "", "two")},
		"a member of another cluster":           {ms: ms, h: hello(2, "B", "two"), want: transport.ErrWrongCluster},
		"a member whose log was wiped":          {ms: ms, h: hello(2, "", "new"), want: transport.ErrWrongLog},
		"a member with another's log":           {ms: ms, h: hello(2, "A", "one"), want: transport.ErrWrongLog},
		"somebody unknown":                      {ms: ms, h: hello(3, "", "three"), want: transport.ErrNotMember},
		"somebody who was removed":              {ms: ms, h: hello(3, "A", "three"), want: transport.ErrNotMember},
		"an invited node":                       {ms: ms, invited: true, h: hello(3, "", "three")},
		"an invited node of another cluster":    {ms: ms, invited: true, h: hello(3, "B", "three"), want: transport.ErrWrongCluster},
		"anybody, to a blank node":              {h: hello(3, "B", "three")},
		"somebody new, to a node on its way":    {ms: ms, joins: true, h: hello(3, "A", "three")},
		"another cluster, to a node on its way": {ms: ms, joins: true, h: hello(3, "B", "three"), want: transport.ErrWrongCluster},
	} {
		if err := checkHello(c.ms, c.invited, c.joins, c.h); !errors.Is(err, c.want) || (err == nil) != (c.want == nil) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// Node 4 is joining, and node 3 is not in the membership that it has read.
func TestJoiningNodeRefusesNonMemberOnceItIsMember(t *testing.T) {
	for name, c := range map[string]struct {
		read    []paxos.Member
		invited []api.InitMember
		want    error
	}{
		"an old membership":            {[]paxos.Member{{ID: 1}}, []api.InitMember{{ID: 1}}, nil},
		"removed before the join":      {[]paxos.Member{{ID: 1}, {ID: 4}}, []api.InitMember{{ID: 1}}, transport.ErrNotMember},
		"removed during the join":      {[]paxos.Member{{ID: 1}, {ID: 4}}, []api.InitMember{{ID: 1}, {ID: 3}}, transport.ErrNotMember},
		"in a repeated invitation":     {[]paxos.Member{{ID: 1}, {ID: 4}}, []api.InitMember{{ID: 3}, {ID: 4}}, nil},
		"not in a repeated invitation": {[]paxos.Member{{ID: 1}, {ID: 4}}, []api.InitMember{{ID: 1}, {ID: 4}}, transport.ErrNotMember},
	} {
		r := NewRoster(RosterOptions{Self: 4, Group: &readyLeader{members: paxos.Members{Cluster: "A", List: c.read}},
			PendingJoin: &PendingJoin{join: &Join{Cluster: "A", Members: c.invited}}})
		if err := r.Admit(transport.Hello{Node: 3, Cluster: "A"}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
