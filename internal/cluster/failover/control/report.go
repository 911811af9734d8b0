package control

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/failover/health"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Reporter receives the loop's events. Each function may be nil, and must not block.
type Reporter struct {
	Record func(events.Event)
	// Loss returns the apparent cause of the loss of a leader.
	Loss func(old paxos.NodeID) (events.Cause, string)
	// Lease returns how long the members wait for an unresponsive leader.
	Lease func() time.Duration
	// Commit registers f to be called once, with the GTID of the next committed transaction. A nil
	// f cancels the registration.
	Commit func(f func(gtid.GTID))
	// Recovery returns how long the recovery phase of this epoch has held the clients.
	Recovery func() time.Duration
	// SetMaster records that this node has become, or has ceased to be, the master of an epoch.
	SetMaster func(epoch uint64, open bool)
	// ResolveInDoubt determines which in-doubt transactions of a crashed or killed mysqld were
	// committed in the replicated log. The parameter newest is the newest epoch, and through is the
	// position through which the log has been read. The parameters log and engine are the GTID sets
	// of the log and of mysqld; engine is nil if unknown.
	ResolveInDoubt func(newest uint64, through paxos.Instance, log, engine *gtid.Set)
}

// reports records the loop's events.
type reports struct {
	to   Reporter
	time timeline

	before  paxos.NodeID // the master of the epoch that precedes this node's epoch
	cause   events.Cause // why this node became the leader
	reason  string
	ended   events.Event // why the gate last closed; zero after it has reopened
	leaving bool         // the node is shutting down and is transferring leadership
	unfit   string       // the health problem that was reported last
}

func (r *reports) record(e events.Event) {
	if r.to.Record != nil {
		r.to.Record(e)
	}
}

func (r *reports) setMaster(epoch uint64, open bool) {
	if r.to.SetMaster != nil {
		r.to.SetMaster(epoch, open)
	}
}

// switchoverStarted adds the start of a switchover to the event log. It adds nothing if the
// switchover is part of this node's shutdown.
func (r *reports) switchoverStarted(epoch uint64, target paxos.NodeID) {
	if !r.leaving {
		r.record(events.Event{Kind: events.SwitchoverRequested, Epoch: epoch, Peer: target})
	}
}

// setPreviousMaster records the master of the preceding epoch. The method below, reports.leave,
// records whether this node is shutting down.
func (r *reports) setPreviousMaster(master paxos.NodeID) { r.before = master }
func (r *reports) leave(yes bool)                        { r.leaving = r.leaving || yes }

// elected records why this node has become the leader, and starts measuring the duration of the
// failover. The parameter last describes the last master that this node saw accept writes. The
// measurement starts at one of these times:
//
//   - When the writes stopped, if this node was the last master and no other member has led since.
//   - When the previous leader stepped down, if it transferred leadership (given is true).
//   - One lease period before the loss was noticed, if the previous leader failed. The cluster had
//     to wait for the lease to expire.
func (r *reports) elected(given bool, d *leadership, last Service, now time.Time) {
	began, expired := now, false
	switch {
	case last.Master == d.term.Node && last.Until.After(d.otherAt):
		r.cause = cmp.Or(r.ended.Cause, events.CauseUnknown)
		r.reason = cmp.Or(r.ended.Reason, "this node was elected again")
		began = last.Until
	case d.otherAt.IsZero():
		r.cause, r.reason = events.CauseUnknown, "there has been no leader since this node started"
	case given:
		r.cause = events.CauseNamedSuccessor
		r.reason = fmt.Sprintf("node %d transferred leadership", d.other)
		began = d.otherAt
	default:
		r.cause, r.reason = events.CauseSilent, "no messages were received from it"
		expired = true
		if r.to.Loss != nil {
			r.cause, r.reason = r.to.Loss(d.other)
		}
		began = d.otherAt
		if r.to.Lease != nil {
			began = began.Add(-r.to.Lease())
		}
	}
	r.time.begin(r.reason, began)
	if expired {
		r.time.mark(markDetected, d.otherAt)
	}
	r.time.mark(markElected, now)
}

// opened records in the event log that this node has begun to accept clients as the master. It also
// arranges for the first commit to be recorded. The event includes the duration of the outage,
// measured from when any master last accepted writes, which may be several elections ago.
func (r *reports) opened(epoch uint64, last Service, now time.Time) {
	took, phases := r.time.finish(now, epoch)
	r.setMaster(epoch, true)
	ended := r.ended
	r.ended = events.Event{}
	if r.to.Record == nil || (phases == nil && ended.Kind == "") {
		return
	}
	e := events.Event{At: now, Kind: events.MasterStarted, Epoch: epoch, Cause: r.cause, Reason: r.reason, Peer: r.before, Took: took, Phases: phases}
	if last.Master != 0 {
		e.Peer = last.Master
		e.LastEpoch = last.Epoch
		e.Took = now.Sub(last.Until)
	}
	switch {
	case phases == nil && ended.Epoch == epoch:
		r.record(events.Event{At: now, Kind: events.MasterResumed, Epoch: epoch, Took: e.Took + ended.Took})
		return
	case phases == nil: // a new epoch without an election
		e.Cause, e.Reason = ended.Cause, ended.Reason
	case r.before == 0:
		e.Cause, e.Reason = events.CauseFirst, "the cluster is new"
	}
	r.record(e)
	to := r.to
	r.to.Commit(func(g gtid.GTID) {
		at := time.Now()
		first := events.Event{At: at, Kind: events.FirstCommit, Epoch: epoch, Took: at.Sub(now), GTID: g.String()}
		if to.Recovery != nil {
			first.Phases = []events.Phase{{Name: events.PhaseRecovery, Took: min(to.Recovery(), first.Took)}}
		}
		to.Record(first)
	})
}

// gateClosed records that this node stops admitting clients as the master, and why. The view v is
// from just before the gate closed. The parameter stalled is how long the server had been
// unresponsive.
func (r *reports) gateClosed(v *decide.View, reason string, stalled time.Duration) {
	if v.Gate == decide.GateClosed {
		return
	}
	if r.to.Commit != nil {
		r.to.Commit(nil)
	}
	r.setMaster(v.Epoch.Own, false)
	e := events.Event{Kind: events.MasterEnded, Epoch: v.Epoch.Own, Reason: reason, Took: stalled}
	if v.Switch != nil && v.Switch.Accepted {
		e.Peer = v.Switch.Target
	}
	e.Cause, e.Reason = endCause(v, r.leaving, reason)
	if e.Cause == events.CauseHealth {
		e.Problem = v.Health[slices.IndexFunc(v.Health, endsService)].Name
	}
	r.ended = e
	r.record(e)
}

func endsService(h decide.Problem) bool { return h.Severe || h.Yield }

// endCause returns why this node is no longer the master, as a cause and as text.
func endCause(v *decide.View, leaving bool, reason string) (events.Cause, string) {
	unfit := slices.IndexFunc(v.Health, endsService)
	switch {
	case leaving || v.Stopping:
		return events.CauseStop, "this node was shut down"
	case v.Switch != nil && v.Switch.Accepted && v.Lead.Self && v.Engine.State == decide.EngineRunning:
		if low := slices.IndexFunc(v.Health, health.IsDiskLow); low >= 0 {
			return events.CauseSwitchover, health.DiskLowPrefix + v.Health[low].Reason
		}
		return events.CauseSwitchover, "planned switchover"
	case !v.Member || v.Role != paxos.Voter:
		return events.CauseRemoved, reason
	case v.Engine.State == decide.EngineCrashed:
		return events.CauseServerDied, "mysqld exited unexpectedly: " + v.Engine.Reason
	case v.Engine.State != decide.EngineRunning:
		return events.CauseServerDied, reason
	case unfit >= 0:
		return events.CauseHealth, v.Health[unfit].Name + ": " + v.Health[unfit].Reason
	case v.Engine.Errant != "":
		return events.CauseDiverged, "the server holds transactions that the log does not: " + v.Engine.Errant
	case !v.Lead.Self:
		return events.CauseDeposed, fmt.Sprintf("%s: node %d is the leader", reason, v.Lead.Leader)
	case !v.Lead.Lease:
		return events.CauseLease, "the quorum did not respond in time: the network, the other members' disks or this process stalled"
	case v.ImportState != decide.ImportNone:
		return events.CauseSwitchover, "planned: the cluster replicates from another server"
	case v.Tail != decide.TailAttached:
		return events.CauseTailEnded, reason
	}
	return events.CauseHandedOver, reason
}

// unable records an event when a health problem makes this node unfit to be the master.
func (r *reports) unable(h *healthState, epoch uint64) {
	names, reasons := h.unfit()
	if names != r.unfit && names != "" {
		r.record(events.Event{Kind: events.UnfitForMaster, Epoch: epoch, Cause: events.CauseHealth, Reason: reasons})
	}
	r.unfit = names
}

// killedHung records that this node kills its server, which has not responded for the given time.
func (r *reports) killedHung(epoch uint64, silent time.Duration) {
	r.record(events.Event{
		Kind: events.HungServerKilled, Epoch: epoch,
		Reason: fmt.Sprintf("mysqld has not responded for %v and does no work, so the node restarts it", silent.Truncate(time.Second)),
	})
}

// judge determines, through Reporter.ResolveInDoubt, which in-doubt transactions of a crashed or
// killed mysqld were committed. The parameter engine is the server's GTID set, or nil if it is
// unknown.
func (r *reports) judge(j Journal, engine *gtid.Set) {
	if r.to.ResolveInDoubt == nil {
		return
	}
	through, newest, _ := j.Position()
	r.to.ResolveInDoubt(newest, through, j.Executed(), engine)
}
