package flowcontrol

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// settleFirstTimeout is how long the first attempt of PauseAndDrain keeps commits paused. The
	// time doubles with each further attempt.
	settleFirstTimeout = 20 * time.Millisecond
	// settlePoll is the interval at which the server is polled.
	settlePoll = 2 * time.Millisecond
	// settleReopen is how long PauseAndDrain lets commits through between two attempts, so that a
	// group commit can complete.
	settleReopen = 10 * time.Millisecond
)

// PauseAndDrain pauses commits, and waits until mysqld has committed every transaction that is
// already in the replicated log. It polls the callback "settled", which must report whether mysqld
// has committed them. If PauseAndDrain fails, commits are not left paused.
//
// In a binary log group commit, mysqld commits the transactions only when all of them are
// acknowledged. If the pause begins in the middle of a group, the transactions that are already in
// the log cannot commit, because the rest of the group is blocked. After a timeout, PauseAndDrain
// therefore lets commits through briefly, and then pauses them again.
func (in *Throttle) PauseAndDrain(ctx context.Context, settled func(context.Context) (bool, error)) error {
	for limit := settleFirstTimeout; ; limit *= 2 {
		if err := in.Pause(ctx); err != nil {
			return err
		}
		ok, err := retry.Within(ctx, limit, settlePoll, func() (bool, error) { return settled(ctx) })
		if ok {
			return nil
		}
		in.Resume()
		if err != nil {
			return err
		}
		if err := retry.Sleep(ctx, settleReopen); err != nil {
			return err
		}
	}
}
