package control

import (
	"reflect"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/paxos"
)

// Snapshot is the state that the loop publishes after each iteration. It is immutable.
type Snapshot struct {
	View     decide.View
	Seen     Observation
	Applied  paxos.Instance // the server has applied the log through this position
	Lag      time.Duration  // the replication lag
	Counted  paxos.Instance // the log position through which the backlog is counted
	Problems []decide.Problem
	// Unresponsive is set while the server is late in responding to a poll. This happens after a
	// shorter delay than it takes to report the server as hung.
	Unresponsive bool

	Data       int    // generation of the server's data; reports about other generations are ignored
	Unverified bool   // the data is new and has not been compared with the master's yet
	CaughtUp   bool   // the new data has caught up with the log
	FromLog    bool   // the new data started empty and is filled from the log
	Skipped    string // see Control.Skipped; empty if no skipped transaction is known

	outage outage
}

// publish stores this iteration's snapshot, and signals changes that should be announced.
func (l *loop) publish() {
	s := &Snapshot{
		View: l.view(), Seen: l.server.seen, Applied: l.server.applied.through,
		Lag: l.server.applied.lag(l.now), Counted: l.server.counted, Problems: l.problems,
		Data: l.data.generation, Unverified: l.data.unverified, CaughtUp: l.data.followed, FromLog: l.data.fromLog,
		Skipped: l.data.gap, outage: l.outage, Unresponsive: l.health.silent > unresponsiveAfter,
	}
	old := l.last.Swap(s)
	if old == nil || old.announcedState() != s.announcedState() || !reflect.DeepEqual(old.Problems, s.Problems) {
		l.moved.Send()
	}
}

// announcedState holds the fields whose change triggers an immediate announcement.
type announcedState struct {
	gate   decide.Gate
	able   bool
	reads  bool
	silent bool
	leader paxos.NodeID
	epoch  uint64
	state  api.State
	// applied is the log position that the server has applied, or zero while the server has a
	// backlog. The change from zero triggers an announcement, so the other members learn at once
	// that the server has caught up.
	applied paxos.Instance
}

func (s *Snapshot) announcedState() announcedState {
	n := announcedState{
		gate: s.View.Gate, able: s.View.Candidacy.Electable, reads: s.View.Reads, leader: s.View.Lead.Leader, epoch: s.View.Epoch.Newest, state: s.State(),
		silent: s.Unresponsive,
	}
	if s.View.Engine.Behind == 0 {
		n.applied = s.Applied
	}
	return n
}

// Serves reports whether this node is the master and admits clients. The snapshot may be nil.
func (s *Snapshot) Serves() bool { return s != nil && s.View.Gate == decide.GateOpen }

// Stalled reports whether the node has the problem engine_stalled. The snapshot may be nil.
func (s *Snapshot) Stalled() bool { return s != nil && s.View.Engine.Stalled }

// InMode reports whether this node is the serving master, and its server is in the given mode:
// read-only if the parameter is true, and writable otherwise.
func (s *Snapshot) InMode(readOnly bool) bool {
	v := &s.View
	if !s.Serves() || v.ReadOnly != readOnly || v.Busy == decide.KindMakeWritable || v.Busy == decide.KindFence {
		return false
	}
	return (readOnly && v.Engine.Fenced) || (!readOnly && v.Engine.Writable)
}

// Intact reports whether this node's log and data are both intact, so that neither needs a rebuild.
func (s *Snapshot) Intact() bool {
	return s.View.Rebuild.Need == decide.NeedNothing && !s.View.Rebuild.Ready
}

// Repairing reports whether this node is out of service until its rows have been repaired.
func (s *Snapshot) Repairing() bool {
	return s.View.Rebuild.Differs != "" && !s.Unverified && s.Intact() && s.View.Engine.Replica == decide.ReplicaRunning
}

// Deprioritized reports whether this node has a lower election priority, because of unverified data
// or a health problem.
func (s *Snapshot) Deprioritized() bool {
	return s.Unverified || slices.ContainsFunc(s.View.Health, func(p decide.Problem) bool { return p.Deprioritized })
}

// State returns the node's state as shown in the admin API.
func (s *Snapshot) State() api.State {
	v := &s.View
	switch {
	case v.Removed:
		return api.StateRemoved
	case v.Engine.Errant != "" || (v.Engine.State == decide.EngineCrashed && v.Engine.Crashes > 1):
		return api.StateFaulty
	case !v.Member && v.Role != 0:
		return api.StateJoining
	case !v.Member:
		return api.StateBlank
	case v.Role == paxos.Witness && v.Engine.State != decide.EngineRunning:
		return api.StateWitness
	case v.Lead.Self && v.Gate == decide.GateOpen:
		return api.StateMaster
	case v.Engine.Dirty || v.Tail != decide.TailOff || v.Engine.State == decide.EngineStopping:
		if v.Lead.Self && v.Engine.State == decide.EngineRunning && v.Switch == nil {
			return api.StatePromoting
		}
		return api.StateDemoting
	case v.Lead.Self && v.Engine.State == decide.EngineRunning && v.ImportState == decide.ImportNone && v.Ineligible() == "":
		return api.StatePromoting
	case v.Engine.Replica == decide.ReplicaBroken && !v.Engine.Retrying:
		return api.StateFaulty
	case v.Engine.State != decide.EngineRunning || v.Engine.Replica != decide.ReplicaRunning:
		return api.StateStarting
	case v.Rebuild.Unverified && !s.CaughtUp:
		return api.StateStarting
	case v.Rebuild.Unverified || v.Rebuild.Differs != "":
		return api.StateVerifying
	}
	return api.StateFollower
}
