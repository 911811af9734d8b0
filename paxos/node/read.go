package node

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/paxos"
)

// ReadBarrier waits until the local state machine has applied everything acknowledged to any
// proposer or reader of the group before the call, so that a subsequent read is linearizable. It
// works on any member. A leader with a valid lease needs no message; other members need one round
// trip to the leader, plus the time to apply their backlog. While there is no such leader, it waits
// until ctx is done.
func (n *Node) ReadBarrier(ctx context.Context, id paxos.Group) error {
	g, err := n.group(id)
	if err != nil {
		return fmt.Errorf("read barrier: %w", err)
	}
	i, err := g.log.ReadIndex(ctx)
	if err == nil {
		err = g.waitApplied(ctx, i)
	}
	if err != nil {
		return fmt.Errorf("read barrier of group %d: %w", id, err)
	}
	return nil
}
