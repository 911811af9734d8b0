package membership

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// unverifiedNode has caught up with a clone whose rows are not verified.
type unverifiedNode struct{ Node }

func (unverifiedNode) State() State { return State{State: api.StateFollower, Intact: true, Near: true} }

func TestNewMemberVotesOnlyWithVerifiedRows(t *testing.T) {
	j := &joinScene{members: paxos.Members{Cluster: "A", List: []paxos.Member{{ID: 1}, {ID: 5, Role: paxos.Learner}}}}
	w := Join{Role: "voter"}
	p := peers.New(peers.Options{Self: 5, Transport: j, Group: j})
	p.Put(1, peers.Announcement{}, time.Now().Add(time.Hour))
	s := &Service{o: Options{Self: 5, Group: j, Node: unverifiedNode{}, Peers: p, PendingJoin: &PendingJoin{join: &w}}}
	if _, err := s.joinStep(t.Context(), w); err != nil || j.promoted.ID != 0 {
		t.Errorf("unverified: requested %+v: %v", j.promoted, err)
	}
	s.o.Node = j
	if _, err := s.joinStep(t.Context(), w); err != nil || j.promoted.ID != 5 {
		t.Errorf("verified: requested %+v: %v", j.promoted, err)
	}
}
