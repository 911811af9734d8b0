package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// abandonedAfter is how long a transaction may stay idle after the member that forwarded its
// session to this node has become unreachable. The transaction is then rolled back. All members
// also appear unreachable just after this node's own process was suspended. The delay is long
// enough to hear from them again in that case.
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
