package replicator

import (
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

func TestCheckRefusesMemberThatCannotImport(t *testing.T) {
	for want, features := range map[bool][]peers.Feature{true: nil, false: peers.Features()} {
		p := peers.New(peers.Options{
			Self: 1, Transport: &loopback{},
			Known:    func() []paxos.Member { return []paxos.Member{{ID: 2, Role: paxos.Voter}} },
			Recorded: func(paxos.NodeID) peers.FeatureRecord { return peers.FeatureRecord{} },
		})
		p.Put(2, peers.Announcement{Features: features}, time.Now().Add(-time.Hour))
		f := &Replicator{node: &node{Options{Peers: p}}}
		_, err := f.onCheck(t.Context(), 1, api.FollowCheck{Addrs: []string{"127.0.0.1:0"}})
		if e, refused := errors.AsType[*api.Error](err); refused != want || (refused && e.Name != "old_release") {
			t.Errorf("a member with the features %v is down: got %v", features, err)
		}
	}
}
