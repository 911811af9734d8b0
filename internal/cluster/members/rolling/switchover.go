package rolling

import (
	"context"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Switchover makes a member the master, or any if its name is empty. It reports what the master is waiting for.
func Switchover(ctx context.Context, c *api.Client, to string, o Options) (api.SwitchoverResult, error) {
	req := o.request(c, api.OperationSwitchover, to)
	req.Timeout = api.Seconds(api.Switchover.Timeout)
	op, err := start(ctx, c, req)
	if err != nil {
		return api.SwitchoverResult{}, err
	}
	st, _ := c.Status(ctx) // without it, only this member is asked
	if op, err = follow(ctx, c, st, op, &report{out: o.Out, omitsLog: true}); err != nil {
		return api.SwitchoverResult{}, err
	}
	return api.SwitchoverResult{Took: took(op), Harm: completeHarm(ctx, c, op)}, nil
}

// reportWaits reports what the master's switchover is waiting for, until the returned function is called.
func reportWaits(ctx context.Context, c *api.Client, r *report) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for retry.Sleep(ctx, time.Second) == nil {
			st, _ := c.Status(ctx) // without a status, there is nothing to report
			master, _ := st.CurrentMaster()
			r.showObstacle(operations.SwitchoverObstacle(master))
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}
