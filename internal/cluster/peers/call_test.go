package peers

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
)

// silent is a transport to nodes that do not answer.
type silent struct {
	Transport
	connected []paxos.NodeID
}

func (s silent) Handle(string, transport.CallHandler) {}

func (s silent) Call(ctx context.Context, _ paxos.NodeID, _ string, _ []byte) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (s silent) Status() transport.Status {
	var all []transport.PeerStatus
	for _, id := range []paxos.NodeID{2, 3} {
		all = append(all, transport.PeerStatus{ID: id, Connected: slices.Contains(s.connected, id)})
	}
	return transport.Status{Peers: all}
}

// KILL and 'phxsql session list' must not wait the whole AskLimit for a dead node.
func TestRequestsToDisconnectedNodesTimeOutEarly(t *testing.T) {
	for _, c := range []struct {
		connected []paxos.NodeID
		want      time.Duration
	}{{nil, disconnectedTimeout}, {[]paxos.NodeID{2}, AskLimit}} {
		synctest.Test(t, func(t *testing.T) {
			p := New(Options{Self: 1, Transport: silent{connected: c.connected},
				Known: func() []paxos.Member { return []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}} }})
			began := time.Now()
			if got, failed := callPing.AskOthers(t.Context(), p, ping{}); len(got) != 0 || len(failed) != 2 || time.Since(began) != c.want {
				t.Errorf("%d answers and %d errors after %v, want 2 errors after %v", len(got), len(failed), time.Since(began), c.want)
			}
		})
	}
}
