package rolling

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// RestartSelected is like Restart for some of the members. With patch, it restarts only their mysqld
// where that is possible, as an Upgrade does.
func RestartSelected(ctx context.Context, c *api.Client, members []paxos.NodeID, patch bool, o Options) (Result, error) {
	r := restarter{Options: o, client: c, patches: patch, only: map[paxos.NodeID]bool{}}
	for _, id := range members {
		r.only[id] = true
	}
	if err := r.checkSeries(ctx); err != nil {
		return Result{}, err
	}
	return r.run(ctx)
}
