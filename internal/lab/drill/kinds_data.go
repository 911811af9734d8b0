package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// LoseData kills the node and deletes its server's data. The replicated log is kept.
func (n *Node) LoseData() error {
	if err := n.KillAll(); err != nil {
		return err
	}
	n.dataLost = true
	if err := removeAll(filepath.Join(n.DataDir, DataPart)); err != nil {
		return fmt.Errorf("remove data of node %d: %w", n.ID, err)
	}
	return nil
}

// removeAll is os.RemoveAll with retries, because a process that was just killed may still be
// completing writes.
func removeAll(path string) error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return Eventually(ctx, func() error { return os.RemoveAll(path) })
}

// loseData creates a fault that deletes the MySQL data of the selected nodes. Each node must then
// recover automatically, from its log or from another node. The fault is skipped while any node is
// still recovering from an earlier loss; otherwise, repeated faults could delete the last copy of
// the data.
func loseData(name string, at victimSelector) func(*rand.Rand) Fault {
	return func(rng *rand.Rand) Fault {
		var victims []*Node
		return Fault{
			Name: name,
			Inject: func(_ context.Context, c *Cluster, m *Node) error {
				victims = at(c, m, rng)
				if slices.ContainsFunc(c.Nodes, func(n *Node) bool { return n.dataLost }) {
					return refusal(errors.New("another node has not recovered its data yet"))
				}
				return Nodes(victims).each((*Node).LoseData)
			},
			Repair: func(_ context.Context, c *Cluster, _ *Node) error { return Nodes(victims).each((*Node).Heal) },
		}
	}
}

// maxFloodConnections limits the connections that a connection flood opens.
const maxFloodConnections = 400

// connectionsPerNode determines max_connections in drills that use up the master's connections:
// max_connections is connectionsPerNode times the number of nodes. The workloads have fewer clients
// per node than this, so they do not reach the limit on their own.
const connectionsPerNode = 50

// connectionFlood opens connections to the master until max_connections is reached, and keeps them
// open. In half of the cases it then kills the master.
func connectionFlood(rng *rand.Rand) Fault {
	closeAll := func() {}
	return Fault{
		Name: "clients use up all connections of the master",
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			var err error
			if closeAll, err = c.exhaustConnections(ctx, m); err != nil {
				return err
			}
			if rng.IntN(2) == 0 {
				wait(ctx, time.Duration(rng.IntN(1000))*time.Millisecond)
				return m.KillAll()
			}
			return nil
		},
		Repair: func(_ context.Context, _ *Cluster, m *Node) error {
			closeAll()
			return m.Heal()
		},
	}
}

// exhaustConnections opens connections to a node until the node refuses a connection. It returns a
// function that closes all of the connections. If the node is down or paused, no connection is
// opened.
func (c *Cluster) exhaustConnections(ctx context.Context, n *Node) (func(), error) {
	db, err := c.Open(n.RW, "")
	if err != nil {
		return nil, err
	}
	var conns []*sql.Conn
	closeAll := func() {
		for _, conn := range conns {
			_ = conn.Close()
		}
		_ = db.Close()
	}
	if !n.Running() || n.paused {
		return closeAll, nil
	}
	ctx, cancel := context.WithTimeout(ctx, floodTimeout)
	defer cancel()
	for range maxFloodConnections {
		conn, err := db.Conn(ctx)
		if err != nil {
			break // the connection was refused, or there is no master now
		}
		conns = append(conns, conn)
	}
	return closeAll, nil
}

// floodTimeout limits the time spent opening connections.
const floodTimeout = 5 * time.Second

// familyData is the family of faults from which a node recovers by copying another node's data.
const familyData = "data"

func init() {
	brief := seconds(0.2, 3)
	Kinds = append(Kinds,
		Kind{Name: "lose-data-follower", Family: familyData, Weight: 4, Hold: brief, Make: loseData("a follower loses its data directory", onFollower)},
		Kind{Name: "lose-data-master", Family: familyData, Weight: 4, Hold: brief, Make: loseData("the master loses its data directory", onMaster)},
		Kind{
			Name: "crowd", Family: "crowd", Weight: 6, Hold: seconds(1, 5), Make: connectionFlood,
			Prepare: func(o *Options) {
				o.MaxConnections = connectionsPerNode * o.Nodes
			},
		},
	)
}
