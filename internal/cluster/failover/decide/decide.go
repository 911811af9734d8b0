package decide

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Timeouts and thresholds of the decisions.
const (
	// LeaseGrace is how long a leader may be without a lease before its server is killed. No
	// clients are served in the meantime. The grace period avoids a needless restart of the server
	// when the same leader regains its lease without a new election.
	LeaseGrace = time.Second
	// MaxFailures is how many consecutive times a step of a promotion may fail before leadership is
	// transferred to another member.
	MaxFailures = 3
	// CatchUpTimeout is how long a new leader waits for its server to apply the transactions of
	// earlier masters. After that time, it looks for a member with a smaller backlog to take over.
	// A leadership transfer takes less time than this.
	CatchUpTimeout = time.Second
	// MinBacklogAdvantage is the minimum difference in backlog, in transactions, for which a new
	// leader transfers leadership to another member. It corresponds to about one second of
	// applying. The minimum does not apply if the other member has no backlog at all.
	MinBacklogAdvantage = 2000
	// applyRate is the assumed number of transactions per second that a candidate applies. A
	// candidate's election delay is the time to apply its backlog at this rate, but at most
	// maxDelay.
	applyRate = 2000
	maxDelay  = 3 * time.Second
	delayStep = 50 * time.Millisecond
	// rankDelay makes the members that the operator prefers as the master stand for election first.
	// A node's election delay grows by rankDelay for each member that is preferred over it.
	rankDelay = 150 * time.Millisecond
	// unverifiedDelay is added to the election delay of a candidate with unverified data.
	unverifiedDelay = time.Second
)

// plan collects the actions of one decision.
type plan struct {
	v       *View
	actions []Action
	slow    bool // a slow action is planned
	closing bool // the gate is already closed, or an earlier action in this plan closes it
	opening bool // the gate is opened by this plan
}

// Decide returns the actions that this node should take now, in order. Actions that safety
// requires, such as closing the gate or killing the server, come first. The list contains at most
// one long-running action (see Kind.Slow). Actions that are already done or in progress are
// omitted.
func Decide(v View) []Action {
	v.normalize()
	p := plan{v: &v, closing: v.Gate == GateClosed}
	p.guard()
	p.switchover()
	p.step()
	p.reads()
	p.candidacy()
	p.route()
	p.report()
	return p.actions
}

func (p *plan) do(a Action) { p.actions = append(p.actions, a) }

// doSlow plans a slow action, unless another slow action is in progress or this action is in
// backoff after a failure.
func (p *plan) doSlow(a Action) {
	f := p.v.Failed
	if p.slow || p.v.Busy != "" || (f.Action == a.Kind() && f.Wait > 0) {
		return
	}
	p.slow = true
	p.do(a)
}

func (p *plan) closeGate(reason string) {
	if !p.closing {
		p.closing = true
		l := p.v.Lead
		p.do(CloseGate{Reason: reason, Brief: p.v.Member && !p.v.Stopping && l.Self &&
			!l.Lease && l.Lapsed <= LeaseGrace && p.v.Engine.State == EngineRunning})
	}
}

// kill plans to stop serving clients and then to kill the server. The kill cancels the long-running
// action in progress. No other long-running action is planned in the same decision.
func (p *plan) kill(reason string) {
	p.closeGate(reason)
	p.slow = true
	p.do(KillEngine{Reason: reason})
	p.v.Engine.State = EngineStopping
}

// guard plans the actions that safety requires: it stops serving clients (closes the gate), and
// kills a server that is hung or may hold in-doubt transactions. It runs first and depends on no
// other step.
func (p *plan) guard() {
	v := p.v
	if reason := v.closeReason(); reason != "" {
		p.closeGate(reason)
	}
	if v.Engine.State != EngineRunning {
		return
	}
	if reason := v.killReason(); reason != "" {
		p.kill(reason)
	}
}

// normalize makes the view consistent by setting Engine.Dirty if the server is writable, or is a
// master in read-only mode (Engine.Fenced). In both states the server may hold in-doubt
// transactions.
func (v *View) normalize() {
	v.Engine.Dirty = v.Engine.Dirty || v.Engine.Writable || v.Engine.Fenced
}

// closeReason returns why this node must stop serving clients as the master (close its gate), or
// "".
func (v *View) closeReason() string {
	switch {
	case !v.Member || v.Role != paxos.Voter:
		return "this node is not a voting member"
	case v.Stopping:
		return "this node is stopping"
	case v.ImportState != ImportNone:
		return "the cluster replicates from another server"
	case !v.Lead.Self:
		return "leadership is lost"
	case !v.Lead.Lease:
		return "the lease has expired"
	case v.Engine.State != EngineRunning:
		return "the server is not running"
	case v.Tail != TailAttached:
		return "the semi-sync connection is not established"
	case v.Epoch.State != EpochChosen:
		return "the epoch of this term has not begun"
	case v.superseded():
		return fmt.Sprintf("epoch %d of node %d has begun", v.Epoch.Newest, v.Epoch.Node)
	case v.Engine.Errant != "":
		return "the server has diverged"
	case !v.Engine.Applied || v.Engine.Replica != ReplicaOff || (!v.Engine.Writable && !v.Engine.Fenced):
		return "the server is not the master"
	case v.Lead.HandingOver != 0:
		return "leadership is being transferred"
	}
	return ""
}

// killReason returns why the running server must be killed, or "".
func (v *View) killReason() string {
	switch {
	case v.Engine.Hung:
		return "the server is hung"
	case !v.Engine.Dirty: // the other reasons concern in-doubt transactions
	case !v.Lead.Self:
		return "leadership is lost"
	case v.Tail != TailAttached:
		return "the semi-sync connection has ended"
	case v.Epoch.State == EpochChosen && v.superseded():
		return fmt.Sprintf("epoch %d of node %d has begun", v.Epoch.Newest, v.Epoch.Node)
	case v.Epoch.State != EpochChosen:
		return "its epoch has ended"
	case v.Lead.Lapsed > LeaseGrace:
		return "the lease has expired"
	case v.Engine.Errant != "":
		return "the server has diverged"
	case v.Stopping && v.StopLeft <= 0:
		return "this node is stopping and commits are still waiting"
	}
	return ""
}

// step plans the next step for this node's current role.
func (p *plan) step() {
	v := p.v
	switch {
	case v.Stopping:
		p.stop()
	case v.Member && v.Role != paxos.Voter:
		p.stepNonVoter()
	case v.Member && v.Lead.Self:
		p.lead()
	case v.Member:
		p.follow()
	case v.Role == paxos.Witness: // this node is joining a cluster as a witness
		p.stepNonVoter()
	default: // this node is not in a cluster yet; start the server in the meantime
		if !p.rebuild() {
			p.engineUp()
		}
	}
}

// stepNonVoter plans the next step of a member that never leads. A witness runs no server, and a
// learner only replicates.
func (p *plan) stepNonVoter() {
	v := p.v
	switch {
	case v.Role == paxos.Learner && v.Wants != paxos.Witness: // skip a learner that will become a witness, because it needs no server
		p.follow()
	case v.Engine.State == EngineRunning && !v.Engine.Dirty:
		if v.Tail != TailOff {
			p.doSlow(DetachTail{})
			return
		}
		p.doSlow(StopEngine{})
	case v.Rebuild.Need == NeedReposition && !v.Engine.Dirty && !v.Lead.Self:
		p.doSlow(RepositionLog{})
	}
}

// rebuild plans the recovery of a node that cannot catch up from its log alone. It returns false if
// no rebuild is needed, or if the rebuild must be postponed.
func (p *plan) rebuild() bool {
	v := p.v
	r := v.Rebuild
	switch {
	case !v.replacingData():
		return false
	case v.Engine.Dirty && v.Engine.State == EngineRunning:
		return true
	case r.Ready:
		p.adopt()
	case r.Need == NeedFresh && v.Lead.Self:
		p.engineUp()
	case r.Need == NeedFresh:
		if down(v.Engine.State) && !v.Engine.Dirty {
			p.doSlow(SetAside{Reason: r.Reason})
		}
	case !p.engineUp():
	case v.Tail != TailOff:
		p.doSlow(DetachTail{})
	case v.Engine.Replica != ReplicaOff:
		p.doSlow(StopReplica{})
	case r.Need == NeedCopy:
		p.closeGate("the server's data is being replaced")
		if v.blocker() == "" {
			p.doSlow(FetchCopy{Reason: r.Reason})
		}
	case !v.Lead.Self:
		p.doSlow(RepositionLog{})
	}
	return true
}

// adopt switches to the cloned data, after stopping the server if it is running.
func (p *plan) adopt() {
	switch v := p.v; v.Engine.State {
	case EngineRunning:
		if v.Tail != TailOff {
			p.doSlow(DetachTail{})
			return
		}
		p.doSlow(StopEngine{})
	default:
		if down(v.Engine.State) && !v.Engine.Dirty {
			p.doSlow(AdoptCopy{})
		}
	}
}

// down reports whether the server has no process.
func down(s EngineState) bool {
	return s == EngineStopped || s == EngineAbsent || s == EngineCrashed
}

// engineUp plans the steps that start the server, and reports whether it is already running.
func (p *plan) engineUp() bool {
	switch e := p.v.Engine; e.State {
	case EngineAbsent:
		p.doSlow(InitEngine{})
	case EngineStopped:
		p.doSlow(StartEngine{})
	case EngineCrashed:
		if e.Wait <= 0 {
			p.doSlow(StartEngine{})
		}
	case EngineRunning:
		return true
	}
	return false
}

// follow plans the steps that make the server replicate from the node's own log.
func (p *plan) follow() {
	v := p.v
	if p.rebuild() {
		return
	}
	if !p.engineUp() || v.Engine.Dirty {
		return
	}
	switch {
	case v.Tail != TailOff:
		p.doSlow(DetachTail{})
	case v.Engine.StuckAfterDiskFull:
		p.kill("its disk was full and has free space again, but it has not resumed")
	case v.Engine.Errant != "":
		if v.Engine.Replica != ReplicaOff {
			p.doSlow(StopReplica{})
		}
	case v.Engine.Events:
		p.doSlow(DisableEvents{})
	default:
		p.replicate()
	}
}

// replicate starts replication, or restarts it after a backoff if it is broken.
func (p *plan) replicate() {
	switch e := p.v.Engine; e.Replica {
	case ReplicaOff:
		p.doSlow(StartReplica{})
	case ReplicaBroken:
		if e.ReplicaWait <= 0 {
			p.doSlow(StartReplica{})
		}
	}
}

// stop plans the shutdown of the server. A master has already tried a switchover. If that has failed, or the
// node has been elected since, it transfers leadership now, so that the others need not wait for its lease.
func (p *plan) stop() {
	v := p.v
	if to := v.best(); to != 0 && v.Lead.Self && v.Lead.HandingOver == 0 && !v.Engine.Dirty {
		p.do(HandOver{To: to, Reason: "this node is stopping"})
	}
	if v.Engine.State == EngineStarting {
		p.kill("this node is stopping")
		return
	}
	if v.Engine.State != EngineRunning {
		return
	}
	switch {
	case v.demotionFailed():
		p.kill("this node is stopping: " + v.Failed.Reason)
	case v.Engine.Dirty && v.StopLeft > 0:
		p.doSlow(MakeReadOnly{})
	case v.Engine.Dirty: // nothing to do here, because plan.guard kills a dirty server
	case v.Tail != TailOff:
		p.doSlow(DetachTail{})
	case v.StopLeft <= 0:
		p.kill("this node is stopping and the server does not shut down")
	default:
		p.doSlow(StopEngine{})
	}
}

// reads opens or closes the read-only port. The port is open only while the server responds and
// its data is trusted: the data may lag, but must not be unverified, differ from the master's or
// include errant transactions.
func (p *plan) reads() {
	v := p.v
	reason := ""
	switch {
	case !v.Member:
		reason = "this node is not a member"
	case v.Stopping:
		reason = "this node is stopping"
	case v.Engine.State != EngineRunning:
		reason = "the server is not running"
	case v.Engine.Stalled:
		reason = "the server does not respond"
	case v.Engine.Errant != "":
		reason = "the server has diverged"
	case v.Rebuild.Differs != "":
		reason = "the server's data differs from the master's"
	case v.Rebuild.active() && !v.hasOnlyCopy():
		reason = "the server's data is being replaced"
	case v.Rebuild.Unverified:
		reason = "the server's data is new and has not been verified against another member yet"
	}
	switch {
	case reason != "" && v.Reads:
		p.do(CloseReads{Reason: reason})
	case reason == "" && !v.Reads:
		p.do(OpenReads{})
	}
}

// candidacy tells the consensus layer whether this node may lead, and with what election delay.
func (p *plan) candidacy() {
	v := p.v
	_, severe := v.severe()
	want := Candidacy{Electable: v.Member && v.Role == paxos.Voter && !v.Stopping && !severe &&
		v.Engine.State == EngineRunning && v.Engine.Errant == "" && !v.replacingData() && v.Ineligible() == "" &&
		(v.Lead.Self || (!v.FailoverBlocked && (v.Engine.Replica == ReplicaRunning || v.Engine.Retrying) && !(v.Rebuild.Unverified && v.hasBetterCandidate())))}
	if want.Electable && !v.Lead.Self {
		want.Delay = min(maxDelay, time.Duration(v.Engine.Behind)*time.Second/applyRate).Truncate(delayStep)
		want.Delay = min(maxDelay, want.Delay+time.Duration(v.Rank)*rankDelay)
		if v.deprioritized() {
			want.Delay = maxDelay // let other members be elected first
		}
		if v.Rebuild.Unverified && !v.Rebuild.Accepted {
			want.Delay = maxDelay + unverifiedDelay // wait even longer than deprioritized members
		}
	}
	if want != v.Candidacy {
		p.do(SetCandidacy{Candidacy: want})
	}
}

// route routes new sessions to the master.
func (p *plan) route() {
	v := p.v
	want := Route{}
	if v.Member && v.ImportState == ImportReplicating {
		want = Route{Kind: RouteExternal}
	} else if v.ImportState != ImportNone { // set no route, so that new sessions wait for a master
	} else if v.Lead.Self {
		if p.opening || (v.Gate == GateOpen && !p.closing) {
			want = Route{Kind: RouteLocal}
		}
	} else if m, ok := v.peer(v.Lead.Leader); ok && m.Alive && m.Gate {
		want = Route{Kind: RouteRemote, Node: m.ID}
	}
	if want != v.Route {
		p.do(RouteTo{Route: want})
	}
}
