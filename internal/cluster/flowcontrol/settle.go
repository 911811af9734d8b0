package flowcontrol

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// settleFirst is how long values are kept out at the first try. Each further try may take
	// twice as long as the one before.
	settleFirst = 20 * time.Millisecond
	// settleLook is the pause between two looks at the server.
	settleLook = 2 * time.Millisecond
	// settleRest lets through what a server's group waits for.
	settleRest = 10 * time.Millisecond
)

// ShutSettled shuts the intake at a moment when the server has committed all that went through:
// settled looks whether it has, and is called again and again. A server commits a group of
// transactions when all of them are acknowledged, so that one transaction may wait for another
// one that is kept out: then the intake opens for a moment, and is shut again.
// After an error it is open.
func (in *Intake) ShutSettled(ctx context.Context, settled func(context.Context) (bool, error)) error {
	for limit := settleFirst; ; limit *= 2 {
		if err := in.Shut(ctx); err != nil {
			return err
		}
		ok, err := comesTrue(ctx, limit, settled)
		if ok {
			return nil
		}
		in.Open()
		if err != nil {
			return err
		}
		if err := retry.Sleep(ctx, settleRest); err != nil {
			return err
		}
	}
}

// comesTrue reports whether settled has come true before the limit.
func comesTrue(ctx context.Context, limit time.Duration, settled func(context.Context) (bool, error)) (bool, error) {
	for end := time.Now().Add(limit); ; {
		if ok, err := settled(ctx); ok || err != nil {
			return ok, err
		}
		if !time.Now().Before(end) {
			return false, nil
		}
		if err := retry.Sleep(ctx, settleLook); err != nil {
			return false, err
		}
	}
}
