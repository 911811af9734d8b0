package rehearsal

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

var callSamples = peers.Declare[samplesRequest, samplesResponse]("rehearsal.samples")

// maxLease limits how long a member goes on sampling after the host of a rehearsal has failed.
const maxLease = 5 * time.Minute

type samplesRequest struct {
	Lease time.Duration `json:"lease"`
}

type samplesResponse struct {
	Sampled []proxy.Sampled `json:"sampled,omitempty"`
}

// ServeSamples lets other members collect the samples of this node's proxy. It must be called before the
// transport starts.
func ServeSamples(p *peers.Peers, from *proxy.Proxy) {
	callSamples.Handle(p, func(_ context.Context, _ paxos.NodeID, req samplesRequest) (samplesResponse, error) {
		return samplesResponse{from.TakeSamples(min(req.Lease, maxLease))}, nil
	})
}

// Collect takes the samples of all members, and makes them go on sampling for the duration of the lease. A lease
// of 0 ends the sampling. A statement can appear once for each member. The second result has a line for each
// member whose clients are not covered.
func Collect(ctx context.Context, p *peers.Peers, lease time.Duration) (sampled []proxy.Sampled, unreachable []string) {
	replies := callSamples.AskEach(ctx, p, p.Nodes(), samplesRequest{lease})
	responses, unreachable := peers.Split(replies)
	for _, r := range responses {
		sampled = append(sampled, r.Sampled...)
	}
	return sampled, unreachable
}
