package accounts

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// grantsRetryDelay is how long the master waits before it retries a failed GRANT. The delay is long
// because a client's lock can make the statement fail indefinitely.
const grantsRetryDelay = 10 * time.Second

// granter runs on the master, and grants missing privileges to client accounts in two cases:
//   - An earlier release created an administrator account. The account gets all privileges that
//     the current release gives to administrators.
//   - An account has a grant on a schema pattern. The account gets the same grant on each new
//     schema that matches the pattern.
type granter struct {
	renewed bool           // true once the administrators' privileges have been updated since this node became the master
	through paxos.Instance // log position of the last check that left no grant missing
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
