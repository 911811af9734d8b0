package controlsim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	operationTimeout = 8 * time.Second
	operationMaxWait = 20 * time.Second // longer than switchover.limit
)

// requests holds the commands that start a recorded operation. The other commands use the routes that wait for their result.
var requests = map[string]api.OperationRequest{
	"order switchover":             {Kind: api.OperationSwitchover},
	"order switchover to":          {Kind: api.OperationSwitchover, MaxWait: api.Seconds(operationMaxWait)},
	"order forced switchover to":   {Kind: api.OperationSwitchover, Interruption: api.Interruption{AcceptLongOperation: true}},
	"order maintenance":            {Kind: api.OperationBeginMaintenance},
	"order end of maintenance":     {Kind: api.OperationEndMaintenance},
	"order end of any maintenance": {Kind: api.OperationEndMaintenance, AcceptOtherOwner: true},
	"order restart":                {Kind: api.OperationRestart},
	"order gentle restart":         {Kind: api.OperationRestart, Interruption: api.Interruption{NoInterrupt: true}},
	"order rolling restart":        {Kind: api.OperationRollingRestart},
	"order gentle rolling restart": {Kind: api.OperationRollingRestart, Interruption: api.Interruption{NoInterrupt: true}},
}

// operation is what the checker knows about a recorded operation.
type operation struct {
	api.PlannedOperation                      // the latest record in the log
	boots                map[paxos.NodeID]int // the processes when it was recorded
	moved                bool                 // the master role has moved as its goal demands
	maintenance          *maintenance
}

// order starts an operation and follows it through any running member, as the command does.
func (n *node) order(ctx context.Context, c *command) error {
	w, req := n.w, requests[c.kind]
	req.By, req.Timeout = c.operator, api.Seconds(operationTimeout)
	if c.kind != "order switchover" && req.Kind != api.OperationRollingRestart {
		req.Member = fmt.Sprint(c.target.id)
	}
	if req.AcceptLongOperation { // the operator first looks at what would be interrupted
		_, err := n.planned.Preview(ctx, api.SwitchoverQuery{To: req.Member})
		w.do(func() { w.note("preview: %s", outcome(err)) })
	}
	started, err := n.operations.Start(ctx, req)
	if err != nil {
		return err
	}
	var op api.PlannedOperation
	err = retry.Until(c.terminal, heartbeat, func() bool {
		op = read(w, func() api.PlannedOperation { return w.operations[started.ID-1].PlannedOperation })
		return !op.Running()
	})
	if err != nil {
		return api.Unavailable("terminal_lost", "the operator has lost the terminal", "")
	}
	return op.Err()
}

// cancelOperation cancels one of the running operations, whoever owns it.
func (n *node) cancelOperation(ctx context.Context, c *command) error {
	running := read(n.w, n.w.runningOperations)
	if len(running) == 0 {
		return api.NotFound("unknown_operation", "no operation is running", "")
	}
	id := read(n.w, func() uint64 { return running[int(c.target.id)%len(running)].ID })
	_, err := n.operations.Cancel(ctx, api.CancelRequest{ID: id, By: c.operator})
	return err
}

func (w *world) runningOperations() []*operation {
	return slices.DeleteFunc(slices.Clone(w.operations), func(op *operation) bool { return !op.Running() })
}

// observeRecords is called for each change of the settings.
func (w *world) observeRecords(c entry.Change) {
	var changed []api.PlannedOperation
	for key, text := range c.Set {
		if strings.HasPrefix(key, journal.OperationPrefix) {
			changed = append(changed, must(journal.Key[api.PlannedOperation](key).Decode(text)))
		}
	}
	slices.SortFunc(changed, func(a, b api.PlannedOperation) int { return int(a.ID) - int(b.ID) })
	for _, record := range changed {
		if int(record.ID) > len(w.operations) {
			w.addOperation(record)
		}
		op := w.operations[record.ID-1]
		if !op.Running() {
			w.violate("operation %d changes after it has ended", op.ID)
		}
		op.PlannedOperation = record
		if op.Running() {
			w.note("operation %d: %s %d", op.ID, op.Progress.Step, op.Progress.Member)
		} else {
			w.endOperation(op)
		}
	}
}

func (w *world) addOperation(record api.PlannedOperation) {
	op := &operation{PlannedOperation: record, boots: map[paxos.NodeID]int{}}
	w.operations = append(w.operations, op)
	w.note("operation %d of %s: %s", op.ID, op.By, op.Goal)
	for _, m := range w.machines {
		op.boots[m.id] = m.boots
		if m.node != nil && !m.node.started.Before(record.Requested.Add(-admissionTime)) {
			op.boots[m.id]-- // it has started while the request was on its way
		}
	}
	if op.Kind == api.OperationBeginMaintenance {
		op.maintenance = w.requestMaintenance(w.machine(op.Target), op.By)
	}
}

func (w *world) endOperation(op *operation) {
	w.note("operation %d ends: %s", op.ID, outcome(op.Err()))
	w.outcomes[fmt.Sprintf("operation %s: %s", op.Kind, outcome(op.Err()))]++
	isDone := op.State == api.OperationDone
	switch op.Kind {
	case api.OperationBeginMaintenance:
		op.maintenance.ended = time.Now()
		op.maintenance.hasFailed = !isDone
		op.maintenance.isWithdrawn = op.State == api.OperationCanceled
		if isDone {
			m := w.machine(op.Target)
			w.promise(m, op.maintenance, m.holdConfirmed)
		}
	case api.OperationEndMaintenance:
		if isDone {
			w.withdrawMaintenance(w.machine(op.Target), op.By, op.AcceptOtherOwner, op.Requested)
		}
	case api.OperationRestart, api.OperationRollingRestart:
		w.checkRestarts(op)
	case api.OperationSwitchover:
	}
}

// checkRestarts checks that an operation reports only restarts that have happened, and omits no member.
func (w *world) checkRestarts(op *operation) {
	for _, r := range op.Restarted {
		if w.machine(r.Node).boots <= op.boots[r.Node] {
			w.violate("operation %d reports a restart of node %d that has not happened", op.ID, r.Node)
		}
	}
	for _, m := range w.log.members.List {
		isRestarted := slices.ContainsFunc(op.Restarted, func(r api.RestartedMember) bool { return r.Node == m.ID })
		if op.State == api.OperationDone && !isRestarted && (op.Target == 0 || op.Target == m.ID) {
			w.violate("operation %d is done, but has not restarted node %d", op.ID, m.ID)
		}
	}
}

// runnerKey marks the context of the task that carries out the operations.
type runnerKey struct{}

func (op *operation) handsOver() bool { return op.Progress.Step == "hand_over" }

// noteNewMaster marks the operations whose handover is complete, whatever has moved the role.
func (w *world) noteNewMaster(id paxos.NodeID) {
	for _, op := range w.operations {
		if op.Kind == api.OperationSwitchover && op.Target != 0 {
			op.moved = op.moved || id == op.Target
		} else {
			op.moved = op.moved || (op.handsOver() && id != op.Progress.Member)
		}
	}
}

// needsMove reports whether an operation still needs the given switchover. Its cancellation may not have taken effect.
func (w *world) needsMove(req control.SwitchRequest) bool {
	return slices.ContainsFunc(w.operations, func(op *operation) bool {
		to := op.Target
		if op.Kind != api.OperationSwitchover {
			to = 0
		}
		return op.mayMove() && to == req.To
	})
}

// mayMove reports whether an operation may move the master role now.
func (op *operation) mayMove() bool {
	isCurrent := op.Running() || (op.State == api.OperationCanceled && time.Since(op.Ended) < heartbeat)
	return isCurrent && op.handsOver() && !op.moved
}

func (w *world) acceptsLongOperation() bool {
	return slices.ContainsFunc(w.operations, func(op *operation) bool { return op.AcceptLongOperation && op.mayMove() })
}
