package rolling

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// pollInterval is how often a command reads the record of its operation, or the status.
	pollInterval = 100 * time.Millisecond
	// obstacleInterval is how often a command repeats which work of clients it is waiting for.
	obstacleInterval = 10 * time.Second
	// switchoverPatience is how long a command follows a switchover while no member can report on it.
	switchoverPatience = 10 * time.Second
)

// run starts an operation, and prints its progress until it has ended.
func run(ctx context.Context, c *api.Client, req api.OperationRequest, out io.Writer) (api.PlannedOperation, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return api.PlannedOperation{}, err
	}
	addFallbacks(c, st)
	op, err := start(ctx, c, req)
	if needsNoLeader := req.Kind == api.OperationEndMaintenance || req.EngineOnly; needsNoLeader && isRefusal(err, "no_leader") {
		return (&driver{client: c, report: report{out: out}}).run(ctx, req)
	}
	if err != nil {
		return op, err
	}
	return follow(ctx, c, st, op, &report{out: out})
}

// addFallbacks lets a client continue while the member that it has asked restarts.
func addFallbacks(c *api.Client, st api.Status) {
	for _, m := range st.Members {
		c.AddFallbacks(m.AdminAddr)
	}
}

func start(ctx context.Context, c *api.Client, req api.OperationRequest) (api.PlannedOperation, error) {
	op, err := api.StartOperation.Call(ctx, c, req)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		err = api.Unavailable("unknown_outcome", "the command was interrupted, but the cluster may have recorded the operation",
			"see 'phxsql operation list'").Because(err)
	}
	return op, peers.ExplainSkippedRelease(err)
}

// Follow prints the progress of an operation until it has ended, and returns its record and its error.
func Follow(ctx context.Context, c *api.Client, id uint64, out io.Writer) (api.PlannedOperation, error) {
	op, err := api.GetOperation.Call(ctx, c, api.OperationQuery{ID: id})
	if err != nil {
		return op, err
	}
	st, _ := c.Status(ctx) // without it, only this member is asked
	fmt.Fprintf(out, "operation %d of %s, until %s\n", op.ID, op.Owner(), op.Goal)
	return follow(ctx, c, st, op, &report{out: out, showsTime: true})
}

// follow polls a record. It tolerates errors for a while, because members restart.
func follow(ctx context.Context, c *api.Client, st api.Status, op api.PlannedOperation, r *report) (api.PlannedOperation, error) {
	patience := time.Duration(op.Timeout)
	if op.Kind == api.OperationSwitchover {
		patience = switchoverPatience
	}
	answered, running := time.Now(), time.Now()
	for {
		r.update(op)
		switch isReleasing := len(op.Holds) > 0 && !op.KeepsHold && time.Since(running) < operations.StatusDelay; {
		case op.Overdue:
			return op, lost(op, errors.New("its deadline has passed, and no leader has ended it"))
		case op.Running():
			running = time.Now()
		case !isReleasing:
			return op, op.Err()
		}
		if retry.Sleep(ctx, pollInterval) != nil {
			return op, interrupted(op)
		}
		switch now, err := readRecord(ctx, c, st, op.ID); {
		case err == nil && now.Progress.Revision >= op.Progress.Revision: // another member may know less
			op, answered = now, time.Now()
		case err != nil && ctx.Err() == nil && time.Since(answered) > patience:
			return op, lost(op, err)
		}
	}
}

// readRecord asks the other members if the client's own is down or partitioned, or has not read the record yet.
func readRecord(ctx context.Context, c *api.Client, st api.Status, id uint64) (api.PlannedOperation, error) {
	op, err := api.GetOperation.Call(ctx, c, api.OperationQuery{ID: id})
	if err == nil {
		return op, nil
	}
	for _, m := range st.Members {
		if m.ID == st.Self || m.AdminAddr == "" {
			continue
		}
		if op, err := api.GetOperation.Call(ctx, c.At(m.AdminAddr), api.OperationQuery{ID: id}); err == nil {
			return op, nil
		}
	}
	return op, err
}

func interrupted(op api.PlannedOperation) error {
	if !op.Running() {
		return op.Err()
	}
	what := map[api.OperationKind]string{
		api.OperationSwitchover: "switchover", api.OperationBeginMaintenance: "maintenance", api.OperationEndMaintenance: "end of the maintenance",
		api.OperationRestart: "restart", api.OperationRollingRestart: "rolling restart",
	}[op.Kind]
	return api.Unavailable("unknown_outcome", "the command was interrupted, but the "+what+" continues",
		fmt.Sprintf("'phxsql operation follow %[1]d' shows its progress, and 'phxsql operation cancel %[1]d' stops it", op.ID))
}

func lost(op api.PlannedOperation, cause error) error {
	return api.Unavailable("unknown_outcome", fmt.Sprintf("the outcome of operation %d is not known: %s", op.ID, api.OneLine(cause.Error())),
		"see 'phxsql status' and 'phxsql operation list'")
}

// completeHarm returns all sessions that an operation has interrupted, also if its record has no room for them.
func completeHarm(ctx context.Context, c *api.Client, op api.PlannedOperation) api.Harm {
	if !op.OmitsSessions() {
		return op.Harm()
	}
	st, err := c.Status(ctx)
	if err != nil {
		return op.Harm()
	}
	harm, err := api.ListInterruptedSessions.Call(ctx, c, api.HarmQuery{Last: st.Time.Sub(op.Requested)})
	if err != nil {
		return op.Harm()
	}
	return harm
}

// report prints the progress of an operation.
type report struct {
	out       io.Writer
	showsTime bool // entries can be old, so they get their time
	omitsLog  bool // the caller prints the result
	entries   int  // the number of entries that have been printed
	waiting   string
	obstacle  time.Time // when an obstacle was last printed
}

func (r *report) update(op api.PlannedOperation) {
	for ; r.entries < len(op.Log) && !r.omitsLog; r.entries++ {
		e := op.Log[r.entries]
		if r.showsTime {
			fmt.Fprint(r.out, e.At.Local().Format(time.DateTime), "  ")
		}
		fmt.Fprintln(r.out, e.Text)
		fmt.Fprint(r.out, e.ListedHarm().DescribeHarm())
	}
	if op.Waiting != "" && op.Waiting != r.waiting {
		r.waiting = op.Waiting
		fmt.Fprintln(r.out, op.Waiting)
	}
	r.showObstacle(op.Obstacle)
}

func (r *report) showObstacle(p *api.Problem) {
	if p != nil && time.Since(r.obstacle) >= obstacleInterval {
		r.obstacle = time.Now()
		fmt.Fprintln(r.out, api.OneLine(p.Reason))
	}
}
