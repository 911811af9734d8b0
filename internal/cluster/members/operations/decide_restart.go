package operations

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// restart takes each member through the steps select, check, hand_over, hold, drain, restart, return and release, as far
// as they apply. A member that has restarted for another reason since the request goes straight to the step return.
func (d *decider) restart() Decision {
	switch step := d.op.Progress.Step; step {
	case stepPlan:
		return d.plan()
	case stepSelect:
		return d.selectMember()
	case stepCheck, stepHandOver, stepHold, stepDrain:
		if d.hasRebooted() {
			return d.enter(stepReturn)
		}
		return d.prepareRestart(step)
	case stepRestart:
		return d.requestRestart()
	case stepReturn:
		return d.awaitReturn()
	case stepRelease:
		return d.release(d.nextMember)
	}
	return d.unknownStep()
}

func (d *decider) hasRebooted() bool {
	boot, known := d.op.Progress.Boots[d.member.ID]
	return known && d.member.Alive && d.member.Boot != boot
}

const waitingForMaster = "waiting for a master"

// lacksMaster reports whether the master is changing, so that any member can be the next.
func (d *decider) lacksMaster() bool {
	_, hasMaster := d.Status.CurrentMaster()
	return d.op.Progress.HadMaster && !hasMaster
}

// plan waits for earlier restarts, checks the cluster, and lists the members to restart.
func (d *decider) plan() Decision {
	for _, other := range d.Active {
		if (other.Kind.Restarts() && other.ID < d.op.ID) || !other.Running() {
			return d.extend(fmt.Sprintf("waiting for operation %d of %s", other.ID, other.Owner()))
		}
	}
	if d.lacksMaster() || d.expired() {
		return d.awaitUntilDeadline(waitingForMaster)
	}
	todo, err := d.membersToRestart()
	if err != nil {
		return d.fail(err)
	}
	if err := checkCapacity(d.Status, todo, d.op.EngineOnly || d.op.Patch); err != nil {
		return d.fail(err)
	}
	d.op.Progress.Remaining = nil
	for _, m := range todo {
		d.op.Progress.Remaining = append(d.op.Progress.Remaining, m.ID)
	}
	_, d.op.Progress.HadMaster = d.Status.CurrentMaster()
	return d.nextMember()
}

// membersToRestart returns the members in order. The restart of one member accepts an unhealthy cluster, because it can
// be the remedy.
func (d *decider) membersToRestart() ([]api.MemberStatus, error) {
	if d.op.Kind == api.OperationRestart {
		m, _ := d.find(d.op.Target)
		if !m.Alive {
			return nil, NotUp(m)
		}
		return []api.MemberStatus{m}, nil
	}
	all, err := RestartOrder(d.Status)
	return slices.DeleteFunc(all, func(m api.MemberStatus) bool {
		return !Selects(d.op, m.ID) || (d.op.SkipVersion != "" && m.Version == d.op.SkipVersion) || (d.op.EngineOnly && m.State == api.StateWitness)
	}), err
}

// nextMember is done with the current member, if any, and turns to the next.
func (d *decider) nextMember() Decision {
	p := &d.op.Progress
	p.Remaining = slices.DeleteFunc(slices.Clone(p.Remaining), func(id paxos.NodeID) bool { return id == p.Member })
	p.Member, p.Releases = 0, nil
	if len(p.Remaining) > 0 {
		return d.enter(stepSelect)
	}
	what := fmt.Sprintf("all %d nodes are", len(d.op.Restarted))
	if d.op.Target != 0 || len(d.op.Only) > 0 || len(d.op.Restarted) < len(d.Status.Members) {
		what = fmt.Sprintf("%d of %d nodes", len(d.op.Restarted), len(d.Status.Members))
	}
	masterName := "-"
	if m, ok := d.Status.CurrentMaster(); ok {
		masterName = m.DisplayName()
	}
	d.log("%s restarted (%v); the master is %s", what, d.now.Sub(d.op.Requested).Round(100*time.Millisecond), masterName)
	return d.finish()
}

// selectMember chooses the next member. Whichever member is the master now comes last, so that the role moves only once.
func (d *decider) selectMember() Decision {
	p := &d.op.Progress
	if d.lacksMaster() {
		return d.awaitUntilDeadline(waitingForMaster)
	}
	master, _ := d.Status.CurrentMaster()
	next := max(0, slices.IndexFunc(p.Remaining, func(id paxos.NodeID) bool { return id != master.ID }))
	d.member, _ = d.find(p.Remaining[next])
	if waiting := d.readmission(); waiting != "" {
		return Decision{Waiting: waiting}
	}
	p.Member, p.EnginePID = d.member.ID, 0
	if _, known := p.Boots[p.Member]; !known {
		boots := map[paxos.NodeID]string{p.Member: d.member.Boot}
		maps.Copy(boots, p.Boots)
		p.Boots = boots
	}
	if d.op.EngineOnly || d.op.Patch {
		p.EnginePID = unknownPID
	}
	if p.EnginePID == 0 && d.op.ID != 0 {
		return d.leaveBy(stepCheck)
	}
	return d.leave()
}

// leave begins the first step that affects clients. With NoInterrupt, the member itself hands over the master role,
// after it has checked its own sessions.
func (d *decider) leave() Decision {
	if d.Status.IsMaster(d.member) && !d.op.NoInterrupt {
		return d.leaveBy(stepHandOver)
	}
	return d.leaveBy(d.stepOfFollower())
}

// stepOfFollower returns how a member leaves that is not the master. A restart cannot be called off, so the member first
// leaves as for maintenance, which waits for the long operations of its clients. That is omitted if it could obstruct a
// restart that is a remedy, and if the operation is not recorded, because nobody might release the hold.
func (d *decider) stepOfFollower() string {
	_, hasMaster := d.Status.CurrentMaster()
	isRoutine := hasMaster && d.member.State.Steady() && d.op.ID != 0
	if d.op.NoInterrupt || (isRoutine && d.op.Progress.EnginePID == 0 && !d.op.AcceptLongOperation) {
		return stepHold
	}
	return stepRestart
}

// unknownPID stands for the mysqld that is to restart until its member is a follower, because a demotion can restart it.
const unknownPID = -1

func (d *decider) prepareRestart(step string) Decision {
	switch step {
	case stepCheck:
		return d.checkRestart()
	case stepHandOver:
		if _, moved := d.movedMaster(); !moved {
			return d.handOver()
		}
		d.log("switched over from %s to another member (%v)", d.name(), d.elapsed().Round(time.Millisecond))
		d.member.State = api.StateFollower // its demotion is no fault
		return withHarm(d.enter(d.stepOfFollower()))
	case stepHold:
		if d.Last.Err != nil && api.ToError(d.Last.Err).Name == "would_lose_virtual_ip" && !d.op.NoInterrupt {
			return d.enter(stepRestart) // the address returns with the member
		}
		if d.lacksMaster() && !d.isHeld() {
			return d.awaitUntilDeadline(waitingForMaster)
		}
		if d.isElected() && !d.op.NoInterrupt && !d.succeeded(PlaceHold) {
			return d.reselect()
		}
		return d.hold()
	}
	if !d.isDrained() {
		return d.drain()
	}
	d.log("%s %s", d.name(), api.ServiceDrained.Describe())
	return withHarm(d.enter(stepRestart))
}

// checkRestart keeps a restart that the member would refuse from disturbing its clients.
func (d *decider) checkRestart() Decision {
	switch {
	case d.lacksMaster():
		return d.awaitUntilDeadline(waitingForMaster)
	case !d.member.Alive:
		return d.awaitMember(d.name()+" is unreachable", NotUp(d.member))
	case !d.succeeded(CheckRestart):
		return d.perform(CheckRestart)
	case d.Status.IsMaster(d.member) && len(d.op.Progress.Remaining) > 1:
		return d.reselect()
	}
	return d.leave()
}

// isElected reports whether the member has become the master since it was selected.
func (d *decider) isElected() bool { return d.Status.IsMaster(d.member) && !d.isHeld() }

// reselect postpones a member that has been elected, unless the operation has already moved the role.
func (d *decider) reselect() Decision {
	if d.op.Progress.Epoch != 0 {
		return d.fail(api.Refused("is_master", "it is the master again", "see 'phxsql why', then repeat the command"))
	}
	d.op.Progress.Member = 0
	return d.enter(stepSelect)
}

func (d *decider) requestRestart() Decision {
	p, m := &d.op.Progress, d.member
	action := RestartNode
	if p.EnginePID != 0 {
		action = RestartEngine
	}
	hasFailed := d.Last.Action == action && d.Last.Err != nil && !isTransient(d.Last.Err)
	switch {
	case hasFailed && action == RestartEngine && d.op.Patch && api.ToError(d.Last.Err).Name == api.NeedsNodeRestart:
		d.log("%s restarts as a whole: %s", d.name(), api.ToError(d.Last.Err).Reason)
		p.EnginePID = 0
		return d.store()
	case hasFailed:
		return d.fail(d.Last.Err)
	case d.succeeded(action), d.hasRebooted():
		p.Step = stepReturn // its duration includes the request
		d.op.Deadline = d.now.Add(d.timeout())
		return d.store()
	case d.lacksMaster():
		return d.awaitUntilDeadline("")
	case d.isElected():
		return d.reselect()
	case !m.Alive, d.Status.IsMaster(m), action == RestartEngine && isBecomingFollower(m):
		return d.awaitMember("", NotBack(m))
	case action == RestartEngine && m.Engine.PID != 0 && m.Engine.PID != p.EnginePID:
		p.EnginePID = m.Engine.PID
		return d.store()
	}
	return d.perform(action)
}

func isBecomingFollower(m api.MemberStatus) bool {
	return m.State == api.StateMaster || m.State == api.StateDemoting || m.State == api.StateStarting
}

func (d *decider) awaitReturn() Decision {
	p, m := &d.op.Progress, d.member
	what := d.name()
	switch {
	case d.hasRebooted():
	case m.Alive && p.EnginePID != 0 && m.Engine.PID != 0 && m.Engine.PID != p.EnginePID:
		what = "mysqld of " + what
	case p.EnginePID == 0 && m.Alive && m.Balancers.Interval > 0 && m.Maintenance == nil:
		return d.awaitMember(waitingForRemoval(m), NotBack(m))
	default:
		return d.awaitMember("", NotBack(m))
	}
	// The other members would probably lose their keyrings in the same way, as with a new release of MySQL.
	if missing, found := FirstProblem(m, problem.KeyringMissing); found {
		return d.fail(api.Refused(missing.Name, missing.Reason, missing.Hint))
	}
	if !HasReturned(d.Status, m, p.HadMaster) {
		return d.awaitMember("", NotBack(m))
	}
	d.log("%s was restarted (%v)", what, d.elapsed().Round(100*time.Millisecond))
	d.op.Restarted = append(d.op.Restarted, api.RestartedMember{Node: m.ID, Name: d.name(), Took: api.Seconds(d.elapsed())})
	if !d.isHeld() {
		return withHarm(d.nextMember())
	}
	p.Releases = []api.Hold{HoldOf(d.op)}
	return withHarm(d.enter(stepRelease))
}
