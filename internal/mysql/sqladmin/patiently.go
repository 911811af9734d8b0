package sqladmin

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// patience is how long Patiently repeats a query.
const patience = 10 * time.Minute

// Patiently repeats a query that times out. It is for the steps of long work, which a busy moment must not end.
func Patiently[T any](ctx context.Context, query func(context.Context) (T, error)) (result T, err error) {
	_, _ = retry.Within(ctx, patience, time.Second, func() (bool, error) {
		result, err = query(ctx)
		return !errors.Is(err, context.DeadlineExceeded), nil
	})
	return result, err
}
