package replicator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// observeFor is how long a member observes its read-write port.
	observeFor = time.Second
)

// callClients is the RPC that asks a member whether clients use its read-write port.
var callClients = peers.Declare[peers.Nothing, bool]("follow_clients")

// Clients describes how much clients are using a node's read-write port.
type Clients struct {
	Sessions int64  // the sessions that are open or waiting
	Bytes    uint64 // the total received from clients
}

// onClients reports whether clients are using this node's read-write port. It samples the port
// twice, observeFor apart. The port is in use if both samples show sessions. The port is also in
// use if clients sent data between the samples. This second test detects applications that open a
// short connection for each request. A health check that only connects does not count.
func (f *Replicator) onClients(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (bool, error) {
	before := f.o.Clients()
	err := retry.Sleep(ctx, observeFor)
	after := f.o.Clients()
	return (before.Sessions > 0 && after.Sessions > 0) || after.Bytes > before.Bytes, err
}

// checkNoClients refuses to abort the import while clients use the cluster's read-write ports.
// During the import, these ports forward to the source. After an abort, the same clients would
// write to the cluster's copy of the data instead. Members that do not answer are ignored.
func (f *Replicator) checkNoClients(ctx context.Context) error {
	now, _ := f.o.Journal.Settings()
	st, ok := ReadState(now)
	if !ok || st.Aborting || settings.ReadOnlyKey.IsSet(now) {
		return nil
	}
	others := make(chan []bool, 1)
	go func() {
		used, _ := callClients.AskOthers(ctx, f.o.Peers, peers.Nothing{})
		others <- used
	}()
	own, err := f.onClients(ctx, f.o.Self, peers.Nothing{})
	if used := append(<-others, own); err != nil || !slices.Contains(used, true) {
		return err
	}
	return api.Refused("clients_connected",
		fmt.Sprintf("clients reach %s through the cluster's read-write ports; after an abort they would write to the copy instead", st.Addr()),
		"point them back at the source first, or use --accept connected_clients")
}
