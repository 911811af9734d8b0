package applier

import (
	"context"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// guessAfter is how long Blockers.Watch looks for the exact blockers before it also ends possible ones.
const guessAfter = 2 * time.Second

// Tolerance says how long clients may block an operation. It reports whether they must be ended after the operation
// has taken the given time, and the reason for sqladmin.Sessions.EndBlockers. A nil Tolerance ends nobody.
type Tolerance func(waited time.Duration) (reason string, exceeded bool)

// Tolerate returns a Tolerance with a fixed limit.
func Tolerate(limit time.Duration, reason string) Tolerance {
	return func(waited time.Duration) (string, bool) { return reason, waited >= limit }
}

// Blockers ends the clients whose locks delay an operation of the node.
type Blockers struct{ diagnostics.Queries }

// Watch ends the clients that block some sessions beyond the tolerance, until stop is called. The parameter waiters
// selects those sessions from the process list.
func (b Blockers) Watch(ctx context.Context, waiters string, tolerance Tolerance) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		var overdue time.Duration
		for began := time.Now(); tolerance != nil && retry.Sleep(ctx, readerCheckEvery) == nil; {
			reason, exceeded := tolerance(time.Since(began))
			if !exceeded {
				continue
			}
			overdue += readerCheckEvery
			if err := b.clear(ctx, waiters, reason, overdue > guessAfter); err != nil && ctx.Err() == nil {
				b.Logger().Warn("cannot end blocking sessions", telemetry.KeyError, err)
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// clear ends the clients that block the waiters now. If guess is set and the server does not show whom they wait
// for, it ends all clients that may be in the way. Without guess, it spares those that wait for another blocker.
func (b Blockers) clear(ctx context.Context, waiters, reason string, guess bool) error {
	if guess { // only about a wait that is seen both before and after the exact lookup
		possible, err := b.PossibleBlockers(ctx, waiters)
		guess = err != nil || len(possible) > 0
	}
	clients, others, err := b.Blockers(ctx, waiters, 0)
	if !guess && len(clients) > 1 {
		clients, err = b.Unblocked(ctx, clients)
	}
	if guess && len(clients) == 0 && !others {
		clients, err = b.PossibleBlockers(ctx, waiters)
	}
	if guess && wire.HasCode(err, wire.CodeCannotConvert) { // a client's statement makes INNODB_TRX unreadable
		clients, err = b.ClientsWhere(ctx, "TRUE")
	}
	if err != nil {
		return err
	}
	return b.EndBlockers(ctx, clients, reason)
}
