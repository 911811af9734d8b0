package operations

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/noderestart"
)

// StatusDelay is how long the status may take to show the effect of an action.
const StatusDelay = 3 * time.Second

// HoldOf returns the hold that an operation places.
func HoldOf(op api.PlannedOperation) api.Hold {
	return api.Hold{By: op.By, Operation: op.ID, ForRestart: op.Kind.Restarts()}
}

func (d *decider) isHeld() bool { return slices.Contains(d.member.Holds(), HoldOf(d.op)) }

func (d *decider) isDrained() bool {
	return d.isHeld() && d.member.Alive && d.member.Service == api.ServiceDrained && !d.member.Master
}

func (d *decider) beginMaintenance() Decision {
	switch step := d.op.Progress.Step; {
	case step == stepSelect:
		if waiting := d.readmission(); waiting != "" {
			return Decision{Waiting: waiting}
		}
		return d.leaveBy(stepHold)
	case step == stepHold:
		return d.hold()
	case step != stepDrain:
		return d.unknownStep()
	case !d.isDrained():
		return d.drain()
	case d.succeeded(ConfirmHold) && d.now.Sub(d.Last.Ended) < retryInterval:
		return d.declareSafe()
	}
	if d.Last.Action == ConfirmHold && d.Last.Err != nil { // another member may have failed meanwhile
		d.Last.Err = fmt.Errorf("%s has no clients, but do not stop it: %w", d.name(), d.Last.Err)
	}
	d.op.KeepsHold = true
	return d.perform(ConfirmHold)
}

func (d *decider) declareSafe() Decision {
	d.log("%s %s", d.name(), api.ServiceDrained.Describe())
	if n := d.member.Maintenance.Interrupted; n > 0 {
		d.log("sessions that were interrupted in a transaction or statement: %d", n)
	}
	d.log("%s is in maintenance: it is safe to stop its machine", d.name())
	d.op.KeepsHold = true
	return withHarm(d.finish())
}

// readmission returns what to wait for until the load balancers use the members that have returned, or "". A leaving
// node waits too, but not if it restarts only mysqld, and only after the leader has checked the quorum.
func (d *decider) readmission() string {
	i := slices.IndexFunc(d.Status.Members, func(m api.MemberStatus) bool { return m.ID != d.member.ID && m.Alive && m.Balancers.Readmitting })
	if i < 0 || d.member.Service.Withdrawn() || d.elapsed() >= d.timeout() {
		return ""
	}
	return "waiting until the load balancers have readmitted " + d.Status.Members[i].DisplayName()
}

// leaveBy begins the step with which the member leaves.
func (d *decider) leaveBy(step string) Decision {
	if d.expired() {
		return d.fail(d.timedOut())
	}
	if d.Status.IsMaster(d.member) && step != stepCheck {
		d.op.Progress.Epoch = d.member.Epoch
	}
	return d.enter(step)
}

func (d *decider) hold() Decision {
	switch {
	case d.isHeld():
		began := d.op.Progress.Began
		begin(&d.op, stepDrain, d.now)
		d.op.Progress.Began = began // the drain has begun with the hold
		return d.store()
	case !d.member.Alive:
		return d.awaitMember(d.name()+" is unreachable", NotUp(d.member))
	case !d.succeeded(PlaceHold):
		return d.perform(PlaceHold)
	case d.now.Sub(d.Last.Ended) > StatusDelay:
		return d.fail(noderestart.MaintenanceEnded(d.name()))
	}
	return Decision{}
}

// drain waits until the held member has no clients. If their work prevents that, the operation gives up its hold.
func (d *decider) drain() Decision {
	m := d.member
	if !m.Alive {
		return d.awaitDrain("is unreachable", "is unreachable")
	}
	if !d.isHeld() {
		return d.fail(noderestart.MaintenanceEnded(d.name()))
	}
	if p := m.Maintenance.Refusal; p != nil && protectsClients(p.Name) {
		if d.elapsed() >= time.Duration(d.op.MaxWait) {
			return d.fail(api.Refused(p.Name, p.Reason, p.Hint))
		}
		return Decision{Obstacle: cmp.Or(SwitchoverObstacle(m), p)} // the member retries by itself
	}
	state := m.Service.Describe()
	if m.Maintenance.Obstacle != "" {
		return d.awaitDrain(state, "is still the master: "+m.Maintenance.Obstacle)
	}
	return d.awaitDrain(state, state)
}

// awaitDrain waits with a description of the member's state. A maintenance continues after its timeout.
func (d *decider) awaitDrain(state, timeout string) Decision {
	remedy := "see its problems in 'phxsql status', then repeat the command"
	if d.op.Kind == api.OperationBeginMaintenance {
		remedy = "repeat the command to go on waiting, or cancel with 'phxsql maintenance end MEMBER'"
		d.op.KeepsHold = d.expired() && !IsShuttingDown(d.member)
	}
	next := d.awaitMember(d.name()+" "+state, api.Unavailable("not_drained", d.name()+" "+timeout, remedy))
	switch m := d.member; {
	case m.Alive && m.Service == api.ServiceWithdrawn && m.Balancers.Interval > 0:
		next.Waiting = waitingForRemoval(m)
	case m.Alive && m.Service == api.ServiceServing:
		next.Waiting = ""
	}
	next.Obstacle = SwitchoverObstacle(d.member)
	return next
}

func waitingForRemoval(m api.MemberStatus) string {
	return "waiting until the load balancers have removed " + m.DisplayName()
}

func (d *decider) endMaintenance() Decision {
	if d.op.Progress.Step == stepRelease {
		return d.release(d.finish)
	}
	holds, err := d.endedHolds()
	switch {
	case err != nil:
		return d.fail(err)
	case !d.mayEndMaintenance():
		return d.awaitMember("waiting until "+d.name()+" is up and has caught up", NotBack(d.member))
	}
	d.op.Progress.Releases = holds
	return d.enter(stepRelease)
}

// endedHolds returns the holds that the end of maintenance releases. It spares those that were requested later.
func (d *decider) endedHolds() ([]api.Hold, error) {
	holds := slices.DeleteFunc(slices.Clone(d.member.Holds()), func(h api.Hold) bool { return d.op.ID != 0 && h.Operation > d.op.ID })
	if d.op.AcceptOtherOwner {
		return holds, nil
	}
	return api.EndedBy(holds, d.op.By)
}

// mayEndMaintenance reports whether the member has caught up, or still has clients. Waiting for its lag would then
// let it close their connections.
func (d *decider) mayEndMaintenance() bool {
	m := d.member
	return HasReturned(d.Status, m, d.op.Progress.HadMaster) || (m.Alive && m.Maintenance != nil && m.Service != api.ServiceDrained)
}

// release releases the holds of the step. It calls then when the member serves, or is held only by others.
func (d *decider) release(then func() Decision) Decision {
	m, holds := d.member, d.member.Holds()
	isReleased := func(h api.Hold) bool { return slices.Contains(d.op.Progress.Releases, h) }
	switch {
	case m.Alive && !d.succeeded(ReleaseHolds):
		return d.perform(ReleaseHolds)
	case !m.Alive, slices.ContainsFunc(holds, isReleased), len(holds) == 0 && m.Leaving():
		return d.awaitMember("", NotBack(m))
	case len(holds) > 0:
		d.log("%s stays out of service, because it is held by %s", d.name(), api.DescribeOwners(holds))
	case d.op.Kind == api.OperationEndMaintenance || d.op.NoInterrupt:
		d.log("%s serves clients", d.name())
	}
	return then()
}
