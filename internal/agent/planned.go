package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/placement"
	"github.com/phxsql/phxsql/internal/cluster/members/planned"
	"github.com/phxsql/phxsql/paxos"
)

// buildPlanned builds the components that admit planned operations, and return the master role to a preferred member.
func (a *Agent) buildPlanned() {
	a.planned = planned.New(planned.Options{
		Self: a.cfg.Node.ID, Group: a.group, Peers: a.peers, Loop: a.loop, Settings: a.settings.Now, Paused: a.pauses.Paused,
		AwaitVerified: a.awaitVerified, Unverified: a.checker.Unverified, VerifyChanges: a.checker.VerifyChanges,
		Clients: a.sessions, Chosen: a.group.Chosen, Logger: a.log,
		PreviewDeparture: a.departure.Preview, ReviewCounters: a.db.reviewCounters, AwaitRecovery: a.proxy.AwaitRecovery,
		Members: func() []api.MemberStatus {
			st, _ := a.Status(context.Background()) // never fails
			return st.Members
		},
	})
	a.pauses.Admit = a.planned.Admit
	a.preference = placement.New(placement.Options{
		Self: a.cfg.Node.ID, Engine: a.install.Version.Release(), Peers: a.peers, Last: a.loop.Last, Logger: a.log,
		Config: a.settings.Now, Settings: a.journal.Settings, Change: a.settings.Change, Paused: a.pauses.Paused,
		Members: func() paxos.Members { return a.group.Leader().Members }, Switchover: a.planned.MoveTo,
	})
}

// interruptedSessions serves api.ListInterruptedSessions.
func (a *Agent) interruptedSessions(ctx context.Context, q api.HarmQuery) (harm api.Harm, err error) {
	harm.Harmed, harm.Incomplete = a.sessions.Harmed(ctx, time.Now().Add(-q.Last))
	return harm, nil
}
