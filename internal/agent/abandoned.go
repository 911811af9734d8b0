package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// abandonedAfter is how long this node waits before it rolls back an abandoned transaction. A
// transaction is abandoned if it is idle, and the member that forwards its client's session is
// unreachable. The wait prevents needless rollbacks after this node's own process was suspended:
// all members then appear unreachable until their next status announcements arrive.
const abandonedAfter = 5 * time.Second

// endAbandonedTransactions runs until ctx is canceled. It rolls back idle transactions whose client
// is connected through a member that has become unreachable.
func (a *Agent) endAbandonedTransactions(ctx context.Context) {
	abandoned := a.proxy.Abandoned()
	for retry.Sleep(ctx, abandonedAfter) == nil {
		abandoned.Sweep(func(member uint64) bool {
			_, alive := a.peers.Alive(paxos.NodeID(member))
			return !alive && paxos.NodeID(member) != a.cfg.Node.ID
		})
	}
}
