package node

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/paxos"
)

// ReadBarrier makes a subsequent read of the local state machine linearizable. It waits until the
// state machine has applied every value that was acknowledged to a proposer or reader before the
// call. It works on any member. A leader with a valid lease needs no message. Other members need
// one round trip to the leader, plus the time to apply their backlog. If no leader has a valid
// lease, ReadBarrier keeps waiting until ctx is done.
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
