package sessions

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
)

// failingMember is a transport to member 2, whose clients know the connection IDs 7 and 8.
type failingMember struct {
	peers.Transport
	failed bool
}

func (*failingMember) Handle(string, transport.CallHandler) {}

func (m *failingMember) Status() transport.Status {
	return transport.Status{Peers: []transport.PeerStatus{{ID: 2, Connected: !m.failed}}}
}

func (*failingMember) Call(context.Context, paxos.NodeID, string, []byte) ([]byte, error) {
	return []byte("[7, 8]"), nil
}

// A client of a failed member may still send a KILL for its lost session. The next master must not have given
// that ID to another session, so it must learn the ID although the member no longer responds.
func TestConnectionIDsOfFailedMemberStayReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := new(failingMember)
		known := func() []paxos.Member { return []paxos.Member{{ID: 1}, {ID: 2}} }
		m := &Members{Peers: peers.New(peers.Options{Self: 1, Transport: other, Known: known})}
		m.Peers.Put(2, peers.Announcement{}, time.Now())
		check := func(when string, want ...uint32) {
			var held []uint32
			m.HeldIDs(t.Context(), func(_ uint64, ids []uint32) { held = append(held, ids...) })
			if !slices.Equal(held, want) {
				t.Errorf("%s: the IDs %v are reserved, want %v", when, held, want)
			}
		}
		check("before the failure", 7, 8)
		other.failed = true
		check("after the failure", 7, 8)
		time.Sleep(maxReportAge + time.Second)
		check("much later")
	})
}
