package agent

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/relay/source"
)

// orderCheckEvery is the interval at which a follower checks for a skipped transaction.
const orderCheckEvery = 250 * time.Millisecond

// orderWatcher detects that the local server has skipped a transaction during replication, and
// reports this to the control loop.
type orderWatcher struct {
	loop    *control.Control
	journal journalAdapter
	source  *source.Source
	db      *localServer
}

func newOrderWatcher(a *Agent) orderWatcher { return orderWatcher{a.loop, a.journal, a.source, a.db} }

// Run watches for transactions that the server has skipped during replication, until ctx is
// canceled. Each check first tests whether the server has applied everything that was in the log at
// the previous check. Only if it has not does Run search the log for a skipped transaction. Run
// reports the transaction once two checks have found it.
func (w orderWatcher) Run(ctx context.Context) {
	var earlier, checked *gtid.Set
	var suspicion string
	for range retry.Every(ctx, orderCheckEvery) {
		s, expected := w.loop.Last(), earlier
		earlier = w.journal.Executed()
		if s == nil || s.View.Engine.Replica == decide.ReplicaOff || s.View.Engine.Behind == 0 || expected == nil {
			suspicion = ""
			continue
		}
		executed, err := w.db.executed(ctx)
		if err != nil || executed.ContainsSet(expected) || (suspicion == "" && checked != nil && checked.Equal(executed)) {
			continue
		}
		err, checked = w.source.CheckOrder(ctx, executed), executed
		switch {
		case !errors.Is(err, source.ErrSkipped):
			suspicion = ""
		case err.Error() == suspicion:
			w.loop.Skipped(suspicion)
		default:
			suspicion = err.Error()
		}
	}
}

// expediteAfter is how long a new leader's server may spend applying its backlog before
// scanExpediter tries to speed it up.
const expediteAfter = 300 * time.Millisecond

// scanExpediter speeds up a promotion that is waiting for the applier to change rows in tables
// without a primary key. The applier finds each row through the table's first index, even if many
// rows have the same value in that index. scanExpediter makes indexes of low selectivity INVISIBLE,
// so that the applier uses a better index.
type scanExpediter struct {
	loop   *control.Control
	source *source.Source
	db     *localServer
	log    *slog.Logger
}

func newScanExpediter(a *Agent) scanExpediter { return scanExpediter{a.loop, a.source, a.db, a.log} }

// Run expedites promotions until ctx is canceled.
func (e scanExpediter) Run(ctx context.Context) {
	waits := func() bool {
		s := e.loop.Last()
		if s == nil || !s.View.Lead.Self || s.View.ImportState != decide.ImportNone || s.View.Engine.Lagging < expediteAfter {
			return false
		}
		executed, err := e.db.ExecutedSet(ctx)
		return err == nil && e.source.Settled(executed)
	}
	for range retry.Every(ctx, expediteAfter) {
		if !waits() {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, 10*expediteAfter)
		if err := e.db.Spatial.HideUnselective(attempt, waits); err != nil {
			e.log.Debug("backlog not expedited", telemetry.KeyError, err)
		}
		cancel()
	}
}
