package decide

import (
	"slices"

	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/paxos"
)

// lead plans a leader's next step toward becoming the master.
func (p *plan) lead() {
	v := p.v
	if v.Lead.HandingOver != 0 {
		return
	}
	if reason := v.unfit(); reason != "" && p.stepDown(reason) {
		return
	}
	if h, ok := v.yields(); ok && p.yieldIfBetter(h.Reason) {
		return
	}
	if to := v.lessLaggedPeer(); to != 0 && p.stepDownTo(to, "this server has a larger backlog than another member") {
		return
	}
	if v.Rebuild.Unverified && !v.Engine.Dirty && v.Switch == nil && p.yieldIfBetter("its data has not been verified against another member yet") {
		return
	}
	if !v.current() && v.Epoch.State != EpochProposed {
		if v.Lead.Ready {
			p.do(ProposeEpoch{Number: v.Epoch.Newest + 1})
		}
	}
	if v.replacingData() {
		p.rebuild()
		return
	}
	if !p.engineUp() || v.Engine.Errant != "" {
		return
	}
	if v.ImportState != ImportNone {
		p.replicateImport()
		return
	}
	if !v.current() || !v.Engine.Applied || v.Ineligible() != "" {
		p.follow() // keep replicating until everything before the epoch is executed, or another member can take over
		return
	}
	p.promote()
}

// replicateImport makes the leader's server run as a replica while the cluster replicates from an
// external server. If the server was the master, it is first made read-only, which waits for all
// pending commits.
func (p *plan) replicateImport() {
	if p.v.Engine.Dirty {
		p.closeGate("the cluster replicates from another server")
		p.doSlow(MakeReadOnly{})
		return
	}
	p.follow()
}

// promote plans the next step in making this node the master. The server must already have applied
// all transactions of earlier masters.
func (p *plan) promote() {
	v := p.v
	switch {
	case v.Engine.Replica != ReplicaOff:
		p.doSlow(StopReplica{})
	case v.Tail == TailOff:
		p.doSlow(AttachTail{Epoch: v.Epoch.Own})
	case v.Tail == TailFailed:
		p.doSlow(DetachTail{})
	case v.Switch != nil && v.Switch.Accepted:
		p.release()
	case v.ReadOnly && v.Engine.Events:
		p.doSlow(DisableEvents{})
	case v.ReadOnly && !v.Engine.Fenced:
		p.doSlow(Fence{})
	case !v.ReadOnly && !v.Engine.Writable:
		p.doSlow(MakeWritable{})
	case v.Gate != GateOpen && v.closeReason() == "":
		p.opening = true
		p.do(OpenGate{})
	case !v.ReadOnly && !v.Engine.Events:
		p.doSlow(EnableEvents{}) // this step may fail without harm, and no client waits for it
	}
}

// unfit returns why a leader should transfer leadership, or "". Even an unfit node remains the
// leader if no other member is able to lead.
func (v *View) unfit() string {
	switch {
	case v.Engine.State != EngineRunning:
		return "the server is not running"
	case v.Engine.Errant != "":
		return "the server has diverged"
	case v.Ineligible() != "":
		return v.Ineligible()
	case v.replacingData():
		return "the server needs a clone of another member"
	case v.Engine.Replica == ReplicaBroken && !v.Engine.Retrying:
		return "replication has stopped before all transactions were applied"
	case v.Failed.Times >= MaxFailures && v.Failed.Action.Slow() && v.Failed.Action != KindEnableEvents:
		return "the promotion failed: " + v.Failed.Reason
	}
	if h, ok := v.severe(); ok {
		return h.Reason
	}
	return ""
}

// stepDown closes the gate, kills the server if it may hold in-doubt transactions, and transfers
// leadership to the best follower. It returns false if no follower can take over.
func (p *plan) stepDown(reason string) bool {
	return p.stepDownTo(p.v.best(), reason)
}

// stepDownTo is like stepDown, but transfers leadership to the given follower. It returns false if
// the follower's ID is zero.
func (p *plan) stepDownTo(to paxos.NodeID, reason string) bool {
	v := p.v
	if to == 0 {
		return false
	}
	p.closeGate(reason)
	if v.Engine.Dirty && v.Engine.State == EngineRunning {
		p.kill(reason)
	}
	p.do(HandOver{To: to, Reason: reason})
	p.engineUp()
	return true
}

// yieldIfBetter plans a leadership transfer to the best follower, for a leader that has a problem
// but can still serve clients. The transfer is not urgent, so it is planned only if that follower
// has normal election priority and little lag. The result is true if the transfer is planned.
func (p *plan) yieldIfBetter(reason string) bool {
	to, _ := p.v.peer(p.v.best())
	return capacity.CanTakeOver(to.member(), capacity.Optional, p.v.Paused) == nil && p.stepDown(reason)
}

// switchover accepts, rejects or finishes a switchover request.
func (p *plan) switchover() {
	v := p.v
	s := v.Switch
	if s == nil {
		return
	}
	if !s.Accepted {
		target, refusal := v.validateSwitchover()
		if refusal.Name != "" {
			p.do(EndSwitchover{Problem: refusal})
		} else if t, _ := v.peer(target); v.electableIn(t) == 0 {
			// Once a switchover is accepted, clients start to be blocked. Accept it only when the
			// target can be elected.
			p.do(AcceptSwitchover{Target: target})
		}
		return
	}
	if over, problem := v.switchOutcome(); over {
		p.do(EndSwitchover{Problem: problem})
	}
}

// MaxSwitchBehind is the largest backlog, in transactions, that a target may have when a switchover
// starts. The limit exists because the master delays new transactions while the target applies its
// backlog. A larger backlog is allowed if the target's lag in seconds is low; see Peer.Near.
const MaxSwitchBehind = 5000

// targetBehind is the problem reported when a switchover is refused because the target's backlog
// would make clients wait too long.
var targetBehind = Problem{Name: "target_behind", Reason: "the target has not executed enough of the log",
	Hint: "wait until its replication lag in 'phxsql status' is low"}

// nearlyCaughtUp reports whether a member can apply its backlog within a few seconds.
func (p Peer) nearlyCaughtUp() bool { return p.Near || p.Behind <= MaxSwitchBehind }

// validateSwitchover checks a new switchover request, and chooses the target if the request names
// no target.
func (v *View) validateSwitchover() (paxos.NodeID, Problem) {
	if !v.current() || v.Gate != GateOpen {
		return 0, Problem{Name: "not_master", Reason: "this node is not the serving master", Hint: "retry when 'phxsql status' shows a master"}
	}
	target := v.Switch.Target
	if target == 0 {
		target = v.switchTarget()
	}
	t, ok := v.peer(target)
	switch refusal := v.refuseTarget(t); {
	case target == 0:
		r := capacity.NoTarget(v.Paused)
		return 0, Problem{Name: r.Name, Reason: r.Reason, Hint: r.Hint}
	case target == v.Self:
		return 0, Problem{Name: "already_master", Reason: "the target is already the master", Hint: "specify another member"}
	case !ok:
		return 0, Problem{Name: "unknown_target", Reason: "the target is not a member", Hint: "'phxsql status' lists the members"}
	case refusal.Name != "":
		return 0, refusal
	case !t.nearlyCaughtUp():
		return 0, targetBehind
	case !v.electableInTime(t):
		return 0, targetRestarted(v.electableIn(t))
	}
	return target, Problem{}
}

// refuseTarget returns why a peer cannot be the target of the requested switchover, or the zero Problem.
func (v *View) refuseTarget(p Peer) Problem {
	move := capacity.Planned
	if v.Switch.Shutdown {
		move = capacity.Failover
	}
	p.Alive = p.Alive && !slices.Contains(v.Switch.Excluded, p.ID)
	if r := capacity.CanTakeOver(p.member(), move, v.Paused); r != nil {
		return Problem{Name: r.Name, Reason: r.Reason, Hint: r.Hint}
	}
	return Problem{}
}

// switchOutcome reports whether an accepted switchover has finished, and with what result.
func (v *View) switchOutcome() (bool, Problem) {
	s := v.Switch
	t, _ := v.peer(s.Target)
	switch {
	case v.Lead.Leader == s.Target && t.Gate:
		return true, Problem{}
	case v.Lead.Leader != 0 && !v.Lead.Self && v.Lead.Leader != s.Target:
		return true, Problem{Name: "other_leader", Reason: "another member has taken over", Hint: "'phxsql status' shows the new master; retry if needed"}
	case s.Left <= 0 && v.Lead.Leader == s.Target:
		return true, Problem{Name: "target_slow", Reason: "the target is the leader, but did not begin accepting writes in time",
			Hint: "see its problems in 'phxsql status'"}
	case s.Left <= 0:
		return true, Problem{Name: "timeout", Reason: "the switchover timed out; the old master continues to serve",
			Hint: "long transactions or a slow target delay it; allow more time"}
	case !v.Lead.Self:
		return false, Problem{} // the transfer is in progress
	case s.TooFarBehind && v.Gate == GateOpen:
		return true, targetBehind
	case v.refuseTarget(t).Name != "", v.Epoch.Node == s.Target: // in the second case, the target has given the role back
		return true, Problem{Name: "target_lost", Reason: "the target has become unable to lead", Hint: "see its problems in 'phxsql status'"}
	case t.Declined:
		return true, Problem{Name: "target_declined", Reason: "the target did not take leadership", Hint: "check its log, then retry"}
	case v.Failed.Action == KindMakeReadOnly && v.Failed.Times > 0:
		return true, Problem{Name: "cannot_quiesce",
			Reason: "pending commits did not finish: " + v.Failed.Reason, Hint: "the quorum may be slow; try again"}
	}
	return false, Problem{}
}

// release plans the master's next step in a switchover. The steps are: let the target catch up, let
// open transactions finish, stop serving clients, make the server read-only (which waits for all
// commits), wait until the target has applied the log, and transfer leadership.
func (p *plan) release() {
	v, s := p.v, p.v.Switch
	if over, _ := v.switchOutcome(); over {
		return // the next decision resumes normal service
	}
	t, _ := v.peer(s.Target)
	switch {
	case v.Gate == GateOpen && s.CatchingUp:
	case v.Gate == GateOpen && s.DrainLeft > 0:
		p.do(Drain{})
	case v.Gate == GateDraining && !v.Drained && s.DrainLeft > 0:
		return
	case v.Engine.Dirty:
		p.closeGate("planned switchover")
		p.doSlow(MakeReadOnly{})
	case t.Applied:
		p.closeGate("planned switchover")
		p.do(HandOver{To: s.Target, Reason: "planned switchover"})
	}
}
