package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/cluster/failover/placement"
	"github.com/phxsql/phxsql/paxos"
)

// newPreference builds the component that returns the master role to a preferred member.
func newPreference(a *Agent) *placement.Preference {
	return placement.New(placement.Options{
		Self: a.cfg.Node.ID, Engine: a.install.Version.Release(), Settings: a.settings, Journal: a.journal.Journal, Peers: a.peers,
		Members: func() paxos.Members { return a.group.Leader().Members }, Last: a.loop.Last, Logger: a.log,
		Switchover: func(ctx context.Context, to paxos.NodeID) error {
			_, err := a.switchovers.onSwitchover(ctx, a.cfg.Node.ID, switchoverRequest{To: to})
			return err
		},
	})
}
