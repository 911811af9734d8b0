package accounts

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// grantsRetryDelay is how long the master waits before it retries a failed grant. A grant can keep
// failing, because a client may hold a lock indefinitely.
const grantsRetryDelay = 10 * time.Second

// granter runs on the master, and grants privileges that client accounts should have but that
// mysqld does not grant itself. It gives administrators created by an earlier release the
// privileges of this release. It also expands grants on schema patterns to cover new schemas.
type granter struct {
	renewed bool           // the administrators have been updated since this node became the master
	through paxos.Instance // the log position at which no grant was missing
	pause   time.Time
}

// step grants any missing privileges. The parameter through is the current log position.
func (g *granter) step(ctx context.Context, a *Keeper, through paxos.Instance) {
	if !a.o.Master() {
		g.renewed = false
		return
	}
	if through == g.through && g.renewed || time.Now().Before(g.pause) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err := error(nil)
	if !g.renewed {
		err = a.o.Clients.RenewAdmins(ctx)
	}
	if err == nil {
		g.renewed = true
		err = a.o.Revocations.grantPatterns(ctx)
	}
	if err != nil {
		g.pause = time.Now().Add(grantsRetryDelay)
		a.o.Logger.Warn("client privileges not granted yet", telemetry.KeyError, err, telemetry.KeyHint, "retried automatically")
		return
	}
	g.through = through
}
