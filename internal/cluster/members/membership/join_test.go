package membership

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
)

// joinScene is a caught-up node in a cluster that member 1 leads. It records promotion requests.
type joinScene struct {
	Group
	Node
	peers.Transport
	members  paxos.Members
	promoted promoteRequest
}

func (j *joinScene) Leader() host.View {
	return host.View{Leadership: paxos.Leadership{Leader: 1}, Members: j.members}
}

func (*joinScene) State() State {
	return State{State: api.StateFollower, Intact: true, Near: true, Verified: true}
}

func (*joinScene) Handle(string, transport.CallHandler) {}

func (*joinScene) Status() transport.Status {
	return transport.Status{Peers: []transport.PeerStatus{{ID: 1, Connected: true}}}
}

func (j *joinScene) Call(_ context.Context, _ paxos.NodeID, _ string, payload []byte) ([]byte, error) {
	return []byte("{}"), json.Unmarshal(payload, &j.promoted)
}

// A learner has its role as soon as it is added. Its join must still remove the replaced member.
func TestLearnerReplacesMember(t *testing.T) {
	j := &joinScene{members: paxos.Members{Cluster: "A", List: []paxos.Member{{ID: 1}, {ID: 3}, {ID: 5, Role: paxos.Learner}}}}
	w := Join{Role: "learner", Replace: 3}
	p := peers.New(peers.Options{Self: 5, Transport: j, Group: j})
	p.Put(1, peers.Announcement{}, time.Now().Add(time.Hour))
	s := &Service{o: Options{Self: 5, Group: j, Node: j, Peers: p, PendingJoin: &PendingJoin{join: &w}}}
	if done, err := s.joinStep(t.Context(), w); done || err != nil || j.promoted != (promoteRequest{ID: 5, Role: "learner", Replace: 3}) {
		t.Errorf("with member 3: done %v, requested %+v: %v", done, j.promoted, err)
	}
	j.members.List = slices.Delete(j.members.List, 1, 2)
	if done, err := s.joinStep(t.Context(), w); !done || err != nil {
		t.Errorf("without member 3: done %v: %v", done, err)
	}
}
