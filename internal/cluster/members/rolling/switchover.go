package rolling

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// waitReportInterval is how often a command repeats what a switchover is waiting for.
const waitReportInterval = 10 * time.Second

// Switchover makes a member the master, or any if its name is empty. It reports what the master is waiting for, and
// repeats a request that was refused for a passing reason until Options.MaxWait is over.
func Switchover(ctx context.Context, c *api.Client, to string, o Options) (api.SwitchoverResult, error) {
	defer reportWaits(ctx, c, o.Out)()
	for began := time.Now(); ; {
		asked := time.Now()
		res, err := api.Switchover.Call(ctx, c, api.SwitchoverRequest{To: to, Interruption: o.Interruption})
		if err == nil {
			res.Took += api.Seconds(asked.Sub(began))
			return res, nil
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return res, api.Unavailable("unknown_outcome", "the command was interrupted, but the switchover continues",
				"'phxsql status' shows the master, and 'phxsql why' the outcome").Because(err)
		}
		if !passes(api.ToError(err).Name) || time.Since(began) >= o.MaxWait || retry.Sleep(ctx, time.Second-time.Since(asked)) != nil {
			return res, err
		}
	}
}

// protectsClients reports whether the name is that of a refusal because of the work of clients.
func protectsClients(name string) bool {
	return name == api.LongOperationName || name == api.WouldInterruptName
}

// passes reports whether waiting can remove the cause of a refusal.
func passes(name string) bool {
	return protectsClients(name) || name == "target_behind" || name == "altered_table_unverified"
}

// reportWaits polls the status for a waitReport, until the returned function is called.
func reportWaits(ctx context.Context, c *api.Client, out io.Writer) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		report := waitReport{out: out}
		for retry.Sleep(ctx, time.Second) == nil {
			if st, err := c.Status(ctx); err == nil {
				report.update(st)
			}
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}

// waitReport tells the operator what a switchover is waiting for.
type waitReport struct {
	out  io.Writer
	last time.Time
}

func (w *waitReport) update(st api.Status) {
	master, _ := st.CurrentMaster()
	i := slices.IndexFunc(master.Notices, func(p api.Problem) bool { return p.Name == problem.SwitchoverWaiting })
	if i >= 0 && time.Since(w.last) >= waitReportInterval {
		w.last = time.Now()
		fmt.Fprintln(w.out, api.OneLine(master.Notices[i].Reason))
	}
}
