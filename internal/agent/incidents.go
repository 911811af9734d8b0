package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/incident"
	"github.com/phxsql/phxsql/internal/proxy"
)

func newExaminer(a *Agent) *incident.Examiner {
	return incident.New(incident.Options{
		Self: a.cfg.Node.ID, Peers: a.peers, LastCrash: a.db.LastCrash, History: a.events.Newest, Record: a.events.Record, Logger: a.log,
		Statements:   func() []proxy.Running { return a.proxy.Unanswered() },
		MemoryHolder: func() uint32 { return a.memoryGuard.Culprit() },
		RefuseFor:    func() time.Duration { return a.settings.Now().Proxy.RefuseCrashingFor.D() },
		AddRule: func(ctx context.Context, rule api.Rule, lifetime time.Duration) error {
			return a.rules.AddAutomatic(ctx, rule, lifetime)
		},
	})
}
