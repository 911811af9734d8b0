// Package operations carries out the planned operations of a cluster: switchovers, the beginning and end of
// maintenance, and restarts. Each is a record in the replicated settings with a goal, an owner and a deadline.
//
// Decide is a pure function from a record and the cluster's status to the next step. Drive is the loop that repeats
// it. The leader drives each running operation, and its successor continues from the record; see Runner. While a
// member's release lacks the records, the command drives the operation instead; see package rolling.
//
// Invariants: a record that has ended never changes its state; each action can be repeated; an operation releases only
// the holds that its record names; an operation moves the master role at most once. Whether the cluster can afford an
// action is decided by package planned.
package operations

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// Action is a request to the cluster. It concerns the member of the current step.
type Action string

// The actions.
const (
	HandOver      Action = "hand over"      // makes the operation's new master, or any other member, the master
	PinMaster     Action = "pin the master" // keeps the role from returning to a preferred member
	PlaceHold     Action = "place the hold"
	ConfirmHold   Action = "confirm the hold"
	ReleaseHolds  Action = "release the holds"
	CheckRestart  Action = "check the restart" // whether the node could start with what is on its disk
	RestartNode   Action = "restart the node"
	RestartEngine Action = "restart mysqld"
)

// The steps of all kinds of operations. They are stored, so their names never change.
const (
	stepPlan     = "plan"   // a restart waits for its turn, and checks the cluster
	stepSelect   = "select" // waits until the next member may leave, or may return from maintenance
	stepCheck    = "check"
	stepHold     = "hold"
	stepDrain    = "drain"
	stepHandOver = "hand_over"
	stepRestart  = "restart"
	stepReturn   = "return"
	stepRelease  = "release"
)

// retryInterval is the pause before an action is repeated.
const retryInterval = time.Second

// View is everything that a decision depends on, apart from the record.
type View struct {
	// Status is the cluster's status. Its Time is the present.
	Status api.Status
	// Active lists the running operations, and those whose member is just returning to service.
	Active []api.PlannedOperation
	// Last is the latest action of the current step. It is zero after a change of the leader.
	Last Attempt
}

// Attempt is the result of an action.
type Attempt struct {
	Action Action
	Err    error
	Ended  time.Time
	Count  int // how often the action has run in a row
}

// Transient marks the error of an action that may succeed if it is repeated.
type Transient struct{ error }

// Unwrap returns the marked error.
func (t Transient) Unwrap() error { return t.error }

func isTransient(err error) bool { return errors.As(err, new(Transient)) }

// Decision is what to do next. If it has neither a record nor an action, the operation waits.
type Decision struct {
	// Next is the record to store.
	Next *api.PlannedOperation
	// ReportsHarm adds the sessions that the step has interrupted to the first new entry of Next.Log.
	ReportsHarm bool
	Action      Action
	// Waiting and Obstacle tell the operator what the operation waits for.
	Waiting  string
	Obstacle *api.Problem
}

// Decide returns the next step of a running operation.
func Decide(op api.PlannedOperation, v View) Decision {
	op.Log, op.Restarted = slices.Clip(op.Log), slices.Clip(op.Restarted) // the caller's record must not change
	d := &decider{op: op, View: v, now: v.Status.Time}
	if op.Kind == api.OperationSwitchover {
		return d.switchOver()
	}
	var isMember bool
	if d.member, isMember = d.find(op.Progress.Member); !isMember && op.Progress.Member != 0 {
		return d.memberRemoved()
	}
	switch op.Kind {
	case api.OperationBeginMaintenance:
		return d.beginMaintenance()
	case api.OperationEndMaintenance:
		return d.endMaintenance()
	case api.OperationRestart, api.OperationRollingRestart:
		return d.restart()
	}
	return d.unknownStep()
}

// decider holds the inputs of one decision. Its methods change op, which is a copy.
type decider struct {
	View
	op     api.PlannedOperation
	member api.MemberStatus // that of the current step
	now    time.Time
}

func (d *decider) find(id paxos.NodeID) (api.MemberStatus, bool) {
	i := slices.IndexFunc(d.Status.Members, func(m api.MemberStatus) bool { return m.ID == id })
	if i < 0 {
		return api.MemberStatus{ID: id}, false
	}
	return d.Status.Members[i], true
}

func (d *decider) name() string           { return d.member.DisplayName() }
func (d *decider) timeout() time.Duration { return time.Duration(d.op.Timeout) }
func (d *decider) elapsed() time.Duration { return d.now.Sub(d.op.Progress.Began) }
func (d *decider) expired() bool          { return d.now.After(d.op.Deadline) }
func (d *decider) store() Decision        { return Decision{Next: &d.op} }

func (d *decider) log(format string, args ...any) {
	d.op.Log = append(d.op.Log, api.OperationEntry{At: d.now, Text: fmt.Sprintf(format, args...)})
}

// enter begins a step.
func (d *decider) enter(step string) Decision {
	begin(&d.op, step, d.now)
	return d.store()
}

// begin sets the step of an operation, and the deadline of that step.
func begin(op *api.PlannedOperation, step string, now time.Time) {
	limit := op.Timeout
	switch step {
	case stepSelect:
		if op.Kind != api.OperationEndMaintenance {
			limit *= 2 // the wait for load balancers ends after one timeout, without a failure
		}
	case stepDrain, stepHandOver:
		limit += op.MaxWait
	}
	op.Progress.Step = step
	op.Progress.Began = now
	op.Deadline = now.Add(time.Duration(limit))
}

func withHarm(d Decision) Decision {
	d.ReportsHarm = true
	return d
}

func (d *decider) finish() Decision {
	master, _ := d.Status.CurrentMaster()
	d.op.Master = master.ID
	end(&d.op, api.OperationDone, nil, d.now)
	return d.store()
}

func (d *decider) fail(err error) Decision {
	if d.op.Kind.Restarts() && d.op.Progress.Member != 0 {
		err = fmt.Errorf("restart %s: %w", d.name(), err)
	}
	end(&d.op, api.OperationFailed, err, d.now)
	return d.store()
}

// end gives an operation its final state. The error is nil if it has reached its goal.
func end(op *api.PlannedOperation, state api.OperationState, err error, now time.Time) {
	op.State, op.Ended = state, now
	op.Progress.Boots = nil
	if err == nil {
		return
	}
	op.Failure = &api.Problem{Name: api.ToError(err).Name, Reason: api.OneLine(err.Error()), Hint: hint.Of(err)}
	op.FailureStatus = http.StatusInternalServerError
	if named, ok := errors.AsType[*api.Error](err); ok {
		op.FailureStatus = named.Status
	}
}

func (d *decider) timedOut() error {
	if d.Last.Err != nil {
		return d.Last.Err
	}
	return api.Unavailable("timeout", "the operation has not completed its step "+d.op.Progress.Step+" in time",
		"see the problems in 'phxsql status', then repeat the command")
}

func (d *decider) unknownStep() Decision {
	return d.fail(api.Refused("old_release", "the leader's release cannot continue this operation", "finish the upgrade, then repeat the command"))
}

// extend waits without using up the timeout.
func (d *decider) extend(waiting string) Decision {
	if d.op.Deadline.Sub(d.now) >= d.timeout() {
		return Decision{Waiting: waiting}
	}
	d.op.Deadline = d.now.Add(d.timeout() + max(d.timeout()/4, 2*time.Second))
	return Decision{Next: &d.op, Waiting: waiting}
}

// awaitMember waits for the member until the deadline, and then fails with the given error. The time in which the member
// closes its connections or shuts mysqld down does not count, because the member limits those steps itself.
func (d *decider) awaitMember(waiting string, timeout error) Decision {
	switch {
	case IsShuttingDown(d.member):
		return d.extend(waiting)
	case d.expired():
		return d.fail(timeout)
	}
	return Decision{Waiting: waiting}
}

func (d *decider) succeeded(a Action) bool { return d.Last.Action == a && d.Last.Err == nil }

// perform asks for an action that has not succeeded yet, and repeats it after a transient failure.
func (d *decider) perform(a Action) Decision {
	switch {
	case d.Last.Action == a && d.Last.Err != nil && !isTransient(d.Last.Err):
		return d.fail(d.Last.Err)
	case d.expired():
		return d.fail(d.timedOut())
	}
	return d.paced(a)
}

// paced asks for an action, unless it has just run.
func (d *decider) paced(a Action) Decision {
	if d.Last.Action == a && d.now.Sub(d.Last.Ended) < retryInterval {
		return Decision{}
	}
	return Decision{Action: a}
}

func (d *decider) memberRemoved() Decision {
	if d.op.Kind != api.OperationRollingRestart {
		return d.fail(api.NotFound("unknown_member", d.name()+" is no longer a member", "'phxsql member list' shows the members"))
	}
	d.log("%s is no longer a member", d.name())
	return d.nextMember()
}
