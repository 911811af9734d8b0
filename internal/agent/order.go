package agent

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// orderCheckEvery is the interval at which a follower checks for a skipped transaction.
const orderCheckEvery = 250 * time.Millisecond

// watchOrder reports a server that skips a transaction during replication, until ctx is canceled.
// It reads the log only if the server lacks a transaction that was chosen one interval ago, and it
// must find the same gap twice.
func watchOrder(ctx context.Context, a *Agent) {
	var earlier, checked *gtid.Set
	var suspicion string
	for range retry.Every(ctx, orderCheckEvery) {
		s, expected := a.loop.Last(), earlier
		earlier = a.journal.Executed()
		if s == nil || s.View.Engine.Replica == decide.ReplicaOff || s.View.Engine.Behind == 0 || expected == nil {
			suspicion = ""
			continue
		}
		executed, err := a.db.executed(ctx)
		if err != nil || executed.ContainsSet(expected) || suspicion == "" && checked != nil && checked.Equal(executed) {
			continue
		}
		err, checked = a.source.CheckOrder(ctx, executed), executed
		switch {
		case !errors.Is(err, relay.ErrSkipped):
			suspicion = ""
		case err.Error() == suspicion:
			a.loop.Skipped(suspicion)
		default:
			suspicion = err.Error()
		}
	}
}

// expediteAfter is how long a promotion waits for its backlog before unselective indexes are hidden.
const expediteAfter = 300 * time.Millisecond

// expediteScans shortens promotions that wait for changes of tables without a key, until ctx ends.
func expediteScans(ctx context.Context, a *Agent) {
	waits := func() bool {
		s := a.loop.Last()
		if s == nil || !s.View.Lead.Self || s.View.Outside != decide.OutsideNone || s.View.Engine.Lagging < expediteAfter {
			return false
		}
		executed, err := a.db.allExecuted(ctx)
		return err == nil && a.source.Settled(executed)
	}
	for range retry.Every(ctx, expediteAfter) {
		if !waits() {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, 10*expediteAfter)
		if err := a.db.Spatial.HideUnselective(attempt, waits); err != nil {
			a.log.Debug("backlog not expedited", telemetry.KeyError, err)
		}
		cancel()
	}
}
