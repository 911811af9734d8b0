package replicator

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// transferAfter is how long the source must be unreachable before the leader looks for a member
	// that can reach it.
	transferAfter = 3 * time.Second
)

// callReach is the RPC that asks a member whether it can reach the source server.
var callReach = peers.Declare[peers.Nothing, reachResponse]("follow_reach")

type reachResponse struct {
	Node paxos.NodeID `json:"node,omitempty"` // 0 if the member cannot reach the source
}

func (f *Replicator) onReach(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (reachResponse, error) {
	st, ok := f.state()
	if !ok {
		return reachResponse{}, nil
	}
	if err := f.account.ping(ctx, st); err != nil {
		return reachResponse{}, nil //nolint:nilerr // an unreachable source is a valid response
	}
	return reachResponse{f.o.Self}, nil
}

// transferIfUnreachable transfers leadership if this node has been unable to reach the source for
// the duration transferAfter. The new leader is a member that can reach the source. The transfer is
// needed because only the leader reads from the source.
func (f *Replicator) transferIfUnreachable(ctx context.Context) {
	if f.unreachableFor() < transferAfter {
		return
	}
	answers, _ := callReach.AskOthers(ctx, f.o.Peers, peers.Nothing{})
	var candidates []paxos.NodeID
	for _, a := range answers {
		if a.Node != 0 {
			candidates = append(candidates, a.Node)
		}
	}
	if len(candidates) == 0 {
		return
	}
	to := candidates[rand.IntN(len(candidates))] // pick at random, so that retries do not keep picking a member that cannot become the leader
	f.o.Logger.Info("transferring leadership to a member that reaches the source", telemetry.KeyTo, uint64(to))
	if err := f.o.Transfer(to); err != nil {
		f.o.Logger.Warn("leadership transfer failed", telemetry.KeyTo, uint64(to), telemetry.KeyError, err)
	}
}
