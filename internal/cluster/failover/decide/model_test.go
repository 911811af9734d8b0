package decide

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// model simulates the control loop without I/O: it applies actions to the view only. Fast actions
// take effect immediately. A slow action takes effect when model.done is called.
type model struct{ v View }

func (m *model) apply(a Action) {
	v := &m.v
	if a.Kind().Slow() {
		v.Busy = a.Kind()
		if v.Busy == KindMakeWritable || v.Busy == KindFence {
			v.Engine.Dirty = true
		}
		return
	}
	switch a := a.(type) {
	case KillEngine:
		v.Busy, v.Engine.State = "", EngineStopping
		m.engineGone()
	case ProposeEpoch:
		v.Epoch.State, v.Epoch.Own = EpochProposed, a.Number
	case OpenGate:
		v.Gate = GateOpen
	case CloseGate:
		v.Gate, v.Drained = GateClosed, false
	case Drain:
		v.Gate = GateDraining
	case OpenReads:
		v.Reads = true
	case CloseReads:
		v.Reads = false
	case HandOver:
		v.Lead.HandingOver = a.To
	case SetCandidacy:
		v.Candidacy = a.Candidacy
	case RouteTo:
		v.Route = a.Route
	case AcceptSwitchover:
		v.Switch.Accepted, v.Switch.Target = true, a.Target
		v.Failed = Failure{}
	case ConfirmSwitchover:
		v.Switch.Confirming, v.Switch.Confirmed = true, true
	case EndSwitchover:
		v.Switch, v.Failed = nil, Failure{}
	}
}

// engineGone applies the effects of the server's exit to the view.
func (m *model) engineGone() {
	if m.v.Tail == TailAttached {
		m.v.Tail = TailFailed
		m.v.Epoch.State = EpochEnded
	}
	e := &m.v.Engine
	e.Replica = ReplicaOff
	e.Writable = false
	e.Dirty = false
	e.Events = false
	e.Applied = false
	e.Fenced = false
	if e.Stalled {
		e.Stalled, e.Hung = false, false
		m.v.Health = nil
	}
}

// done makes the slow action in progress succeed.
func (m *model) done() {
	v, e := &m.v, &m.v.Engine
	switch v.Busy {
	case KindInitEngine, KindStopEngine:
		e.State = EngineStopped
	case KindStartEngine:
		e.State = EngineRunning
	case KindFetchCopy:
		v.Rebuild.Ready = true
	case KindSetAside:
		v.Rebuild = Rebuild{}
		e.State = EngineStopped
		e.Crashes = 0
	case KindAdoptCopy:
		v.Rebuild = Rebuild{}
		e.State = EngineStopped
		e.Errant = ""
	case KindRepositionLog:
		v.Rebuild.Need = NeedNothing
	case KindStartReplica:
		e.Replica = ReplicaRunning
	case KindStopReplica:
		e.Replica = ReplicaOff
	case KindAttachTail:
		v.Tail = TailAttached
	case KindDetachTail:
		if v.Tail == TailAttached && v.Epoch.State == EpochChosen {
			v.Epoch.State = EpochEnded
		}
		v.Tail = TailOff
	case KindMakeWritable:
		e.Writable, e.Fenced = true, false
	case KindFence:
		e.Writable, e.Fenced = false, true
	case KindMakeReadOnly:
		e.Writable = false
		e.Fenced = false
		e.Dirty = false
	case KindEnableEvents:
		e.Events = true
	case KindDisableEvents:
		e.Events = false
	}
	if v.Failed.Action == v.Busy {
		v.Failed = Failure{}
	}
	v.Busy = ""
}

// fail makes the slow action in progress fail.
func (m *model) fail(reason string) {
	v := &m.v
	if v.Failed.Action != v.Busy {
		v.Failed = Failure{Action: v.Busy}
	}
	v.Failed.Times++
	v.Failed.Wait, v.Failed.Reason = 100*time.Millisecond, reason
	if v.Busy == KindMakeReadOnly || v.Busy == KindFence || v.Busy == KindMakeWritable {
		v.Engine.Writable, v.Engine.Fenced = false, false // the mode is unknown, and the server stays dirty
	}
	v.Busy = ""
}

// set changes one property of the view, as directed by a test script.
func (m *model) set(key string, vals []string) error {
	v, val := &m.v, ""
	if len(vals) > 0 {
		val = vals[0]
	}
	n, _ := strconv.ParseUint(val, 10, 64)
	yes := val == "" || val == "yes"
	d, _ := time.ParseDuration(val)
	switch key {
	case "self":
		v.Self = paxos.NodeID(n)
	case "member":
		v.Member, v.Role = yes, paxos.Voter
	case "removed":
		v.Member = false
		v.Role = 0
		v.Removed = true
	case "role":
		v.Member, v.Role = true, map[string]paxos.Role{"voter": paxos.Voter, "witness": paxos.Witness, "learner": paxos.Learner}[val]
	case "leader":
		v.Lead = Lead{Leader: paxos.NodeID(n)}
		if v.Lead.Leader == v.Self && n != 0 {
			v.Lead.Self = true
			v.Lead.Ready = true
			v.Lead.Lease = true
		}
		v.Epoch.State, v.Epoch.Own = EpochNone, 0 // a new ballot resets the epoch
	case "wants":
		v.Wants = map[string]paxos.Role{"voter": paxos.Voter, "witness": paxos.Witness, "learner": paxos.Learner}[val]
	case "lease":
		v.Lead.Lease = yes
	case "lapsed":
		v.Lead.Lapsed = d
	case "handed-over":
		v.Lead.HandingOver = 0
	case "chosen": // this node's epoch was read back from the log
		v.Epoch.State = EpochChosen
		v.Epoch.Newest = v.Epoch.Own
		v.Epoch.Node = v.Self
	case "newest":
		v.Epoch.Newest = n
	case "by":
		v.Epoch.Node = paxos.NodeID(n)
	default:
		return m.setMore(key, val, n, yes, d)
	}
	return nil
}

func (m *model) setMore(key, val string, n uint64, yes bool, d time.Duration) error {
	v := &m.v
	switch key {
	case "crashed":
		m.engineGone()
		v.Busy = ""
		v.Engine.State = EngineCrashed
		v.Engine.Wait = d
		v.Engine.Reason = "signal: killed"
		v.Engine.Crashes++
	case "stopped":
		v.Engine.State, v.Engine.Wait = EngineStopped, 0
	case "wait":
		v.Engine.Wait = d
	case "retry": // the backoff after a failed step is over
		v.Failed.Wait = 0
	case "replica":
		v.Engine.Replica = map[string]ReplicaState{"off": ReplicaOff, "running": ReplicaRunning, "broken": ReplicaBroken}[val]
	case "replica-wait":
		v.Engine.ReplicaWait = d
	case "applied":
		v.Engine.Applied = yes
	case "behind":
		v.Engine.Behind = n
	case "lagging":
		v.Engine.Lagging = d
	case "still":
		v.Engine.StalledFor = d
	case "stalled":
		v.Engine.Stalled = yes
		v.Health = nil
		if yes {
			v.Health = []Problem{{Name: "engine_stalled", Reason: "mysqld has not responded", Severe: true}}
		}
	case "hung":
		v.Engine.Hung = yes
	case "stranded":
		v.Engine.StuckAfterDiskFull = yes
	case "errant":
		v.Engine.Errant = val
	case "need":
		v.Rebuild.Need, v.Rebuild.Reason = map[string]Need{"place": NeedReposition, "copy": NeedCopy, "fresh": NeedFresh}[val], "it lacks what no log has"
	case "outside": // the state of replication from an external server
		now := map[string]ImportState{"none": ImportNone, "followed": ImportReplicating, "leaves": ImportCutover}[val]
		if now == ImportNone { // the end of external replication ends the epoch, as in package control
			v.Epoch.State, v.Engine.Applied = EpochEnded, false
		}
		v.ImportState = now
	case "read-only":
		v.ReadOnly = yes
	case "held":
		v.FailoverBlocked = yes
	case "rank":
		v.Rank = int(n)
	case "lasted":
		v.Rebuild.Lasted = d
	case "unproved":
		v.Rebuild.Unverified = yes
	case "differs":
		v.Rebuild.Differs = val
	case "accepted":
		v.Rebuild.Accepted = yes
	case "tail":
		if val == "failed" {
			v.Tail, v.Epoch.State = TailFailed, EpochEnded
		}
	case "drained":
		v.Drained = yes
	case "switchover":
		v.Switch = &Switchover{Target: paxos.NodeID(n), Left: 10 * time.Second, DrainLeft: time.Second}
	case "left":
		v.Switch.Left = d
	case "approaching":
		v.Switch.CatchingUp = yes
	case "far":
		v.Switch.CatchingUp, v.Switch.TooFarBehind = false, yes
	case "drain-left":
		v.Switch.DrainLeft = d
	case "stopping":
		v.Stopping, v.StopLeft = true, d
	case "well":
		v.Health = nil
	case "on-probation":
		v.Health = []Problem{{Name: "on_probation", Reason: "it was unfit a moment ago", Deprioritized: true}}
	case "disk-low":
		v.Health = []Problem{{Name: "disk_low", Reason: "the disk is almost full", Deprioritized: true, Yield: true}}
	case "sick":
		v.Health = []Problem{{Name: "disk_stall", Reason: "the log's disk does not answer", Severe: true}}
	default:
		return fmt.Errorf("unknown key %q", key)
	}
	return nil
}

// peer adds a peer to the view, from a line such as "2 alive able behind=10 gate applied".
func (m *model) peer(line string) {
	f := strings.Fields(line)
	id, _ := strconv.ParseUint(f[0], 10, 64)
	p := Peer{ID: paxos.NodeID(id), Role: paxos.Voter}
	for _, w := range f[1:] {
		switch {
		case w == "alive":
			p.Alive = true
		case w == "able":
			p.Electable = true
		case w == "wary":
			p.Deprioritized = true
		case w == "gate":
			p.Gate = true
		case w == "applied":
			p.Applied = true
		case w == "current":
			p.Current = true
		case w == "near":
			p.Near = true
		case w == "declined":
			p.Declined = true
		case w == "rebuilding":
			p.Rebuilding = true
		case w == "witness":
			p.Role = paxos.Witness
		case strings.HasPrefix(w, "behind="):
			p.Behind, _ = strconv.ParseUint(w[len("behind="):], 10, 64)
		}
	}
	for i := range m.v.Peers {
		if m.v.Peers[i].ID == p.ID {
			m.v.Peers[i] = p
			return
		}
	}
	m.v.Peers = append(m.v.Peers, p)
}
