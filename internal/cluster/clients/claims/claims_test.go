package claims

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
)

// claimant is the connection to node 2, whose claims never end.
type claimant struct {
	peers.Transport
	answersPing bool
}

func (claimant) Handle(string, transport.CallHandler) {}

func (c claimant) Call(ctx context.Context, _ paxos.NodeID, method string, _ []byte) ([]byte, error) {
	if method == "ping" && c.answersPing {
		return []byte("{}"), nil
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (claimant) Status() transport.Status {
	return transport.Status{Peers: []transport.PeerStatus{{ID: 2, Connected: true}}}
}

func TestPhaseDoesNotWaitForSilentMembers(t *testing.T) {
	for _, c := range []struct {
		master, answersPing, planned bool
		want                         time.Duration
	}{{true, false, false, maxSilence}, {true, true, false, time.Minute}, {false, false, false, time.Second}, {true, false, true, peers.AliveFor}} {
		synctest.Test(t, func(t *testing.T) {
			p := peers.New(peers.Options{Self: 1, Transport: claimant{answersPing: c.answersPing},
				Known: func() []paxos.Member { return []paxos.Member{{ID: 1}, {ID: 2}} }})
			began := time.Now()
			p.Put(2, peers.Announcement{Member: api.MemberStatus{Master: c.master}}, began)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			(&Cluster{Peers: p}).AwaitMembers(ctx, 1, c.planned)
			if got := time.Since(began); got < c.want || got > c.want+maxSilence {
				t.Errorf("%+v: the phase has waited for %v", c, got)
			}
		})
	}
}
