package main

import (
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
)

// StartOperation returns an operation that has ended. Without f.refusal, it has changed nothing.
// Otherwise the real decisions run, and their first action fails with that error.
func (f *fakeNode) StartOperation(ctx context.Context, r api.OperationRequest) (api.PlannedOperation, error) {
	if f.refusal == nil {
		f.to = r.Member
		now := time.Now()
		return api.PlannedOperation{Kind: r.Kind, Requested: now, Ended: now}, f.err
	}
	x := &failingExecutor{node: f}
	op, err := operations.New(r, x.status())
	x.op = op
	if err == nil {
		operations.Drive(ctx, x)
	}
	return x.op, err
}

type failingExecutor struct {
	node *fakeNode
	op   api.PlannedOperation
}

func (x *failingExecutor) status() api.Status {
	st := x.node.status
	st.Time = time.Now()
	return st
}

func (x *failingExecutor) Observe(context.Context) (api.PlannedOperation, operations.View) {
	return x.op, operations.View{Status: x.status()}
}

func (x *failingExecutor) Perform(_ context.Context, op api.PlannedOperation, _ operations.Action) error {
	x.node.to = fmt.Sprint(op.Progress.Member)
	return x.node.refusal
}

func (x *failingExecutor) Harm(context.Context, time.Duration) api.Harm { return api.Harm{} }

func (x *failingExecutor) Store(_ context.Context, op api.PlannedOperation) error {
	x.op = op
	return nil
}
