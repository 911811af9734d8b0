package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// abandonedAfter is how long a forwarded transaction may be idle while the forwarding member is
// unreachable. After that time, the transaction is rolled back. If this node itself was paused, the
// time is long enough to receive new announcements from the other members.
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
