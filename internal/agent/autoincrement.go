package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/cluster/failover/autoincrement"
)

// newAutoIncrement returns the component that carries AUTO_INCREMENT counters through a switchover,
// and connects it to the server's changes of role.
func newAutoIncrement(a *Agent) *autoincrement.Keeper {
	k := autoincrement.New(autoincrement.Options{
		Server: a.db.Client, Programs: a.programs.Index, Settings: a.journal.Settings, Change: a.settings.Change, Logger: a.log,
	})
	a.db.reviewCounters, a.db.restoreCounters = k.Review, k.Restore
	a.db.saveCounters = func(ctx context.Context) {
		if a.loop.Last().View.Switch != nil { // in another demotion, this node may be unable to write to the log
			k.Save(ctx)
		}
	}
	return k
}
