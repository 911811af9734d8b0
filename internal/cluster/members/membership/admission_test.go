package membership

import (
	"errors"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// A node that cannot join is rejected immediately, with a hint that lists free IDs. A replacement
// may reuse the address of the dead member.
func TestAdmissionChecksIDAndAddressOfNewNode(t *testing.T) {
	ms := paxos.Members{Cluster: "c", List: []paxos.Member{
		{ID: 1, Role: paxos.Voter, Addr: "db1:3308", Name: "a"}, {ID: 2, Role: paxos.Voter, Addr: "db2:3308", Name: "b"},
		{ID: 5, Role: paxos.Voter, Addr: "db5:3308", Name: "b"},
	}}
	s := &journal.Settings{Values: map[string]journal.Setting{string(RetiredKey): {Value: "3,7"}}}
	for _, c := range []struct {
		req     api.AddRequest
		refused string // expected error name
		dead    bool
	}{
		{api.AddRequest{ID: 8, Peer: "db8:3308"}, "", false},
		{api.AddRequest{ID: 5, Peer: "db5:3308"}, "", false}, // repeated request
		{api.AddRequest{ID: 5, Peer: "other:3308"}, "id_taken", false},
		{api.AddRequest{ID: 3, Peer: "db3:3308"}, "id_taken", false},
		{api.AddRequest{ID: 8, Peer: "db2:3308"}, "address_taken", false},
		{api.AddRequest{ID: 8, Peer: "db2:3308", Replace: "1"}, "address_taken", false},
		{api.AddRequest{ID: 8, Peer: "db2:3308", Replace: "2"}, "", true},
		{api.AddRequest{ID: 8, Peer: "db8:3308", Replace: "a"}, "", false},
		{api.AddRequest{ID: 8, Peer: "db2:3308", Replace: "b"}, "ambiguous_member", false},
		{api.AddRequest{ID: 8, Peer: "db8:3308", Replace: "3"}, "", false}, // the replaced member has already left
		{api.AddRequest{ID: 8, Peer: "db8:3308", Replace: "4"}, "unknown_member", false},
		{api.AddRequest{ID: 5, Peer: "db5:3308", Replace: "5"}, "bad_replace", false},
	} {
		c.req.Role = "voter"
		n, err := admit(ms, s, c.req)
		var refused *api.Error
		errors.As(err, &refused)
		if (c.refused == "" && err != nil) || (c.refused != "" && (refused == nil || refused.Name != c.refused)) || n.dead != c.dead {
			t.Errorf("%+v: %+v, %v, want %q", c.req, n, err, c.refused)
		}
		if c.refused == "id_taken" && !strings.Contains(refused.Hint, "8, 9, 10") {
			t.Errorf("%+v: the free ids are not named: %s", c.req, refused.Hint)
		}
	}
}
