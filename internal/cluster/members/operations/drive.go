package operations

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// pollInterval is how often a waiting operation looks at the cluster.
const pollInterval = 100 * time.Millisecond

// Executor connects Drive to a cluster.
type Executor interface {
	// Observe returns the record and the present state of the cluster.
	Observe(context.Context) (api.PlannedOperation, View)
	// Perform carries out an action. It marks an error as Transient if the action should be repeated.
	Perform(context.Context, api.PlannedOperation, Action) error
	// Harm returns the sessions that were interrupted in the given period before now.
	Harm(ctx context.Context, period time.Duration) api.Harm
	// Store replaces the record. After an error, Drive decides again.
	Store(context.Context, api.PlannedOperation) error
}

// Drive carries out an operation until it has ended or ctx is canceled.
func Drive(ctx context.Context, x Executor) {
	var last Attempt
	var step api.OperationProgress // that of last
	for ctx.Err() == nil {
		op, view := x.Observe(ctx)
		if !op.Running() || ctx.Err() != nil {
			return
		}
		if p := op.Progress; p.Step != step.Step || p.Member != step.Member || p.Epoch != step.Epoch {
			last, step = Attempt{}, p
		}
		view.Last = last
		switch d := Decide(op, view); {
		case d.Next != nil:
			if d.ReportsHarm {
				began := time.Now()
				addHarm(d.Next, len(op.Log), x.Harm(ctx, view.Status.Time.Sub(op.Progress.Began)))
				if !d.Next.Running() { // the report has waited for the sessions to move
					d.Next.Ended = d.Next.Ended.Add(time.Since(began))
				}
			}
			if x.Store(ctx, *d.Next) == nil {
				continue
			}
		case d.Action != "":
			if d.Action != last.Action {
				last = Attempt{Action: d.Action}
			}
			began := time.Now()
			last.Err = x.Perform(ctx, op, d.Action)
			last.Ended = view.Status.Time.Add(time.Since(began))
			last.Count++
			continue
		}
		_ = retry.Sleep(ctx, pollInterval)
	}
}

// addHarm adds the interrupted sessions to an entry of the log, and to the failure, if any.
func addHarm(op *api.PlannedOperation, entry int, harm api.Harm) {
	op.Log[entry].Harm = harm
	if op.Failure != nil {
		op.Failure = &api.ToError(harm.AddTo(op.Err())).Problem
	}
}
