package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// abandonedAfter is how long this node keeps an idle transaction open after the member that
// forwarded the client's session has become unreachable. The transaction is then rolled back. The
// delay prevents needless rollbacks after this node's own process was suspended: all members then
// appear unreachable until their next status announcements arrive.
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
