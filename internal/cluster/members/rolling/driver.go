package rolling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// driver is the operations.Executor of an operation that the cluster does not record, because it has no
// leader, or because the operation changes the MySQL series. It keeps the record in memory, so the operation ends with
// the command.
type driver struct {
	client *api.Client
	report report
	// restart, if set, replaces the request to restart a node.
	restart func(context.Context, api.MemberStatus) error

	op     api.PlannedOperation
	status api.Status // the latest one
	hold   *assumedHold
}

// assumedHold stands for the operation's hold on its current member, because the member records only the caller.
type assumedHold struct {
	placed time.Time
	// isShared is set if the member was already in maintenance, which the operation must then not end.
	isShared bool
	// hadRefusal is set if the member's status showed the refusal of an earlier request.
	hadRefusal bool
	isLeft     bool // the operation has left a shared maintenance to its other owner
	isShown    bool // a status has shown the maintenance
}

func (d *driver) run(ctx context.Context, req api.OperationRequest) (_ api.PlannedOperation, err error) {
	if d.status, err = d.client.Status(ctx); err != nil {
		return d.op, err
	}
	d.status.Time = time.Now()
	if d.op, err = operations.New(req, d.status); err != nil {
		return d.op, err
	}
	if d.restart != nil {
		d.op.Progress.Boots = nil // an earlier restart has not changed the series
	} else if req.Kind.Restarts() {
		engines, err := api.ListEngines.Call(ctx, d.client)
		if err != nil {
			return d.op, err
		}
		if err := operations.CheckSeries(d.op, engines); err != nil {
			return d.op, err
		}
	}
	operations.Drive(ctx, d)
	return d.op, d.finish(ctx)
}

// finish releases a hold that the operation does not keep, and returns the operation's error.
func (d *driver) finish(ctx context.Context) error {
	err := d.op.Err()
	switch {
	case d.op.Running() && d.hold != nil && d.op.Kind == api.OperationBeginMaintenance:
		return hint.Add(errors.New("the command was interrupted, but the maintenance continues"),
			"repeat the command to go on waiting, or cancel with 'phxsql maintenance end MEMBER'")
	case d.op.Running():
		err = errInterrupted
	}
	if d.hold == nil || d.op.KeepsHold || isRefusal(err, "canceled") {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), operations.StatusDelay)
	defer cancel()
	if d.release(ctx) != nil {
		fmt.Fprintf(d.report.out, "%[1]s stays out of service until 'phxsql maintenance end %[1]s'\n", d.status.NameOf(d.op.Progress.Member))
	}
	_ = retry.Until(ctx, pollInterval, func() bool {
		d.Observe(ctx)
		return d.hold == nil || d.hold.isLeft
	})
	return err
}

var errInterrupted = api.Unavailable("not_back", "the command was interrupted while it waited for the member",
	"a restart that has begun finishes by itself; repeat the command when 'phxsql status' shows no problems")

func (d *driver) member() api.MemberStatus {
	m, _ := api.FindMember(d.status.Members, fmt.Sprint(d.op.Progress.Member)) // operations.Decide has found it
	return m
}

func (d *driver) Observe(ctx context.Context) (api.PlannedOperation, operations.View) {
	limited, cancel := context.WithTimeout(ctx, time.Duration(d.op.Timeout))
	defer cancel()
	st, err := d.client.Status(limited)
	if err != nil || st.Cluster != d.status.Cluster { // a node that has lost its data lists only itself
		st = d.status
		for i := range st.Members {
			st.Members[i].Alive = false
		}
	}
	st.Time = time.Now()
	d.status = st
	d.showHold()
	view := operations.View{Status: st}
	if d.op.Running() {
		next, op := operations.Decide(d.op, view), d.op
		op.Waiting, op.Obstacle = next.Waiting, next.Obstacle
		d.report.update(op)
	}
	return d.op, view
}

// showHold adds the assumed hold to the status, until the maintenance has ended.
func (d *driver) showHold() {
	m := d.member().Maintenance
	switch {
	case d.hold == nil:
	case m != nil:
		d.hold.isShown = true
		if own := operations.HoldOf(d.op); !d.hold.isLeft && !slices.Contains(m.Holds, own) {
			m.Holds = append(m.Holds, own)
		}
		if d.hold.hadRefusal && time.Since(d.hold.placed) < operations.StatusDelay {
			m.Refusal = nil
		}
	case d.member().Alive && d.hold.isShown:
		d.hold = nil
	}
}

func (d *driver) Perform(ctx context.Context, op api.PlannedOperation, a operations.Action) (err error) {
	m := d.member()
	if a == operations.RestartNode && d.restart != nil {
		return d.restart(ctx, m)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(op.Timeout+op.MaxWait))
	defer cancel()
	begin := api.MaintenanceRequest{Member: fmt.Sprint(m.ID), Interruption: op.Interruption}
	switch a {
	case operations.HandOver:
		defer reportWaits(ctx, d.client, &d.report)()
		_, err = api.Switchover.Call(ctx, d.client, api.SwitchoverRequest{Interruption: op.Interruption})
	case operations.PlaceHold:
		begin.DrainWait = op.DrainWait
		if _, err = api.SetMaintenance.Call(ctx, d.client, begin); err == nil {
			d.hold = &assumedHold{placed: time.Now(), isShared: m.Maintenance != nil, hadRefusal: m.Maintenance != nil && m.Maintenance.Refusal != nil}
		}
	case operations.ConfirmHold:
		_, err = api.SetMaintenance.Call(ctx, d.client, begin)
	case operations.ReleaseHolds:
		err = d.release(ctx)
	case operations.RestartNode, operations.RestartEngine:
		req := api.RestartRequest{Member: begin.Member, DrainWait: op.DrainWait, EngineOnly: a == operations.RestartEngine}
		_, err = api.RestartMember.Call(ctx, d.client, req)
	case operations.PinMaster, operations.CheckRestart: // only recorded operations have these actions
	}
	return err
}

func (d *driver) release(ctx context.Context) error {
	m := d.member()
	if d.hold != nil && d.hold.isShared {
		d.hold.isLeft = true
		return nil
	}
	_, err := api.SetMaintenance.Call(ctx, d.client,
		api.MaintenanceRequest{Member: fmt.Sprint(m.ID), End: true, AcceptOtherOwner: d.op.AcceptOtherOwner})
	return err
}

func (d *driver) Harm(ctx context.Context, period time.Duration) api.Harm {
	harm, err := api.ListInterruptedSessions.Call(ctx, d.client, api.HarmQuery{Last: period})
	if err != nil {
		harm.Incomplete = []string{api.OneLine(err.Error())}
	}
	return harm
}

func (d *driver) Store(_ context.Context, op api.PlannedOperation) error {
	if op.Progress.Member != d.op.Progress.Member {
		d.hold = nil
	}
	d.op = op
	d.report.update(op)
	return nil
}
