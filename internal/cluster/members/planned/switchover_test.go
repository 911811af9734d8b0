package planned

import (
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

func TestSwitchoverResolvesTargetToMember(t *testing.T) {
	s := Coordinator{o: Options{Members: func() []api.MemberStatus {
		return []api.MemberStatus{{ID: 1, Name: "db3", PeerAddr: "db1:3308"},
			{ID: 2, Name: "b", PeerAddr: "db2:3308"}, {ID: 3, PeerAddr: "db3:3308"}, {ID: 4, PeerAddr: "db2:4308"}}
	}}}
	for who, want := range map[string]paxos.NodeID{"3": 3, "b": 2, "DB1": 1, "db3": 1, "db2": 0, "db9": 0} {
		if got, err := s.Find(who); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s is member %d (%v), want %d", who, got, err, want)
		}
	}
}
