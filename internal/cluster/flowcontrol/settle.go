package flowcontrol

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// settleFirstTimeout is how long the first attempt of ShutSettled blocks new log values. The
	// time doubles with each further attempt.
	settleFirstTimeout = 20 * time.Millisecond
	// settlePoll is the interval at which the server is polled.
	settlePoll = 2 * time.Millisecond
	// settleReopen is how long the intake reopens between attempts, so that a commit group can
	// complete.
	settleReopen = 10 * time.Millisecond
)

// ShutSettled blocks new values, like Shut, and waits until the server has committed every admitted
// value. It polls the given callback, which reports whether those commits are complete.
//
// A server commits a group of transactions only when all of them are acknowledged. An admitted
// transaction can therefore be waiting for a blocked transaction of the same group. In that case,
// the intake reopens briefly and is shut again. If ShutSettled fails, it leaves the intake open.
func (in *Intake) ShutSettled(ctx context.Context, settled func(context.Context) (bool, error)) error {
	for limit := settleFirstTimeout; ; limit *= 2 {
		if err := in.Shut(ctx); err != nil {
			return err
		}
		ok, err := retry.Within(ctx, limit, settlePoll, func() (bool, error) { return settled(ctx) })
		if ok {
			return nil
		}
		in.Open()
		if err != nil {
			return err
		}
		if err := retry.Sleep(ctx, settleReopen); err != nil {
			return err
		}
	}
}
