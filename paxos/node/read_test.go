package node

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// TestFollowerReadsSeeAcknowledgedValues reads every node's state machine after each acknowledged
// proposal.
func TestFollowerReadsSeeAcknowledgedValues(t *testing.T) {
	testenv.NotShort(t)
	t.Parallel()
	c := newCluster(t, func(c *cluster) { c.lease = longLease })
	lead := c.leader(0)
	var want []uint64
	for v := range uint64(50) {
		if _, _, err := lead.Propose(testContext(t), 0, binary.LittleEndian.AppendUint64(nil, v)); err != nil {
			t.Fatal(err)
		}
		want = append(want, v)
		for id := paxos.NodeID(1); id <= 3; id++ {
			if err := c.nodes[id].ReadBarrier(testContext(t), 0); err != nil {
				t.Fatalf("node %d: %v", id, err)
			}
			if got := c.recorders[id][0].snapshot(); !slices.Equal(got, want) {
				t.Fatalf("node %d shows %v after its barrier, want %v", id, got, want)
			}
		}
	}
}
