package decide

import (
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
