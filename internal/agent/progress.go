package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// callApplied is the peer call that asks a member to respond once its server has applied the log through a
// position.
var callApplied = peers.Declare[appliedRequest, peers.Nothing]("applied")

type appliedRequest struct {
	Through paxos.Instance `json:"through"`
}

// progress lets members wait for each other's servers to reach a log position.
type progress struct {
	journal journalAdapter
	db      *localServer
	peers   *peers.Peers
	asked   func() // each switchover asks its target, so this announces one
}

func newProgress(j journalAdapter, db *localServer, others *peers.Peers, asked func()) *progress {
	p := &progress{j, db, others, asked}
	callApplied.Handle(others, p.onApplied)
	return p
}

// onApplied responds once the local server has applied the log through the requested position.
func (p *progress) onApplied(ctx context.Context, _ paxos.NodeID, req appliedRequest) (peers.Nothing, error) {
	p.asked()
	if err := p.journal.Wait(ctx, req.Through); err != nil {
		return peers.Nothing{}, err
	}
	return peers.Nothing{}, p.db.WaitExecuted(ctx, p.journal.Executed())
}

// await waits until the given member's server has applied the log through the given position.
func (p *progress) await(ctx context.Context, who paxos.NodeID, through paxos.Instance) error {
	return callApplied.Call(ctx, p.peers, who, appliedRequest{through}, nil)
}
