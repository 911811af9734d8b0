package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
)

// buildOperations builds the component that records planned operations, and carries them out on the leader.
func (a *Agent) buildOperations() {
	a.operations = operations.NewRunner(operations.Options{
		Self: a.cfg.Node.ID, Group: a.group, Peers: a.peers, Settings: a.journal.Settings, Change: a.settings.Change,
		Planned: a.planned, Restarter: a.restart, Engines: a.restart.Engines, Pin: a.preference.Pin, Harmed: a.sessions.Harmed, Logger: a.log,
		Status: func() api.Status {
			st, _ := a.Status(context.Background()) // never fails
			return st
		},
	})
}

// switchOver serves api.Switchover. The switchover continues if its caller goes away.
func (a *Agent) switchOver(ctx context.Context, r api.SwitchoverRequest) (api.SwitchoverResult, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), api.Switchover.Timeout)
	defer cancel()
	defer context.AfterFunc(a.tasks.ctx, cancel)()
	return a.operations.Switchover(ctx, r)
}
