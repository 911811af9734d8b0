package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// abandonedAfter is how long a transaction must have no traffic while its member is unreachable,
// before it is rolled back. It is long enough to hear the members again after a pause of this node.
const abandonedAfter = 5 * time.Second

// endAbandonedTransactions rolls back the transactions that unreachable members have left open on
// this node, until ctx is canceled.
func (a *Agent) endAbandonedTransactions(ctx context.Context) {
	abandoned := a.proxy.Abandoned()
	for retry.Sleep(ctx, abandonedAfter) == nil {
		abandoned.Sweep(func(member uint64) bool {
			_, alive := a.peers.Alive(paxos.NodeID(member))
			return !alive && paxos.NodeID(member) != a.cfg.Node.ID
		})
	}
}
