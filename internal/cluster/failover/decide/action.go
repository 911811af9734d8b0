package decide

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Kind identifies a type of action. Its value appears in logs and in data-driven tests.
type Kind string

// The kinds of actions.
const (
	KindInitEngine    Kind = "init_engine"
	KindStartEngine   Kind = "start_engine"
	KindStopEngine    Kind = "stop_engine"
	KindKillEngine    Kind = "kill_engine"
	KindStartReplica  Kind = "start_replica"
	KindStopReplica   Kind = "stop_replica"
	KindProposeEpoch  Kind = "propose_epoch"
	KindAttachTail    Kind = "attach_tail"
	KindDetachTail    Kind = "detach_tail"
	KindMakeWritable  Kind = "make_writable"
	KindMakeReadOnly  Kind = "make_read_only"
	KindFence         Kind = "fence"
	KindEnableEvents  Kind = "enable_events"
	KindDisableEvents Kind = "disable_events"
	KindOpenGate      Kind = "open_gate"
	KindCloseGate     Kind = "close_gate"
	KindDrain         Kind = "drain"
	KindOpenReads     Kind = "open_reads"
	KindCloseReads    Kind = "close_reads"
	KindHandOver      Kind = "hand_over"
	KindSetCandidacy  Kind = "set_candidacy"
	KindRouteTo       Kind = "route_to"
	KindConfirmSwitch Kind = "confirm_switchover"
	KindAcceptSwitch  Kind = "accept_switchover"
	KindEndSwitch     Kind = "end_switchover"
	KindReport        Kind = "report"
	KindRepositionLog Kind = "place_log"
	KindFetchCopy     Kind = "fetch_copy"
	KindAdoptCopy     Kind = "adopt_copy"
	KindSetAside      Kind = "set_aside"
)

// Slow reports whether actions of this kind are long-running. Slow actions run one at a time; all
// others run immediately, in the order given.
func (k Kind) Slow() bool {
	switch k {
	case KindInitEngine, KindStartEngine, KindStopEngine, KindStartReplica, KindStopReplica,
		KindAttachTail, KindDetachTail, KindMakeWritable, KindMakeReadOnly, KindFence, KindEnableEvents, KindDisableEvents,
		KindRepositionLog, KindFetchCopy, KindAdoptCopy, KindSetAside:
		return true
	}
	return false
}

// Action is one step for the control loop to execute. Only this package defines actions.
type Action interface {
	Kind() Kind
	fmt.Stringer
}

type (
	// InitEngine initializes the server's data directory.
	InitEngine struct{}
	// StartEngine starts the server, using the crash recovery procedure.
	StartEngine struct{}
	// StopEngine cleanly shuts down a server that has no in-doubt transactions.
	StopEngine struct{}
	// KillEngine kills the server with SIGKILL, and cancels the slow action in progress.
	KillEngine struct{ Reason string }
	// StartReplica makes the server replicate from the node's own log.
	StartReplica struct{}
	// StopReplica stops replication. It does not reset the replication configuration, because that
	// would slow down a failover.
	StopReplica struct{}
	// ProposeEpoch proposes the log entry that begins this term's epoch.
	ProposeEpoch struct{ Number uint64 }
	// AttachTail connects the node's binary log reader (the tail) to the server as its semi-sync
	// replica. The tail asks the server for every transaction that is not yet in the replicated
	// log.
	AttachTail struct{ Epoch uint64 }
	// DetachTail stops the tail (the server's semi-sync replica), or cleans up after a tail that
	// has failed.
	DetachTail struct{}
	// MakeWritable clears super_read_only.
	MakeWritable struct{}
	// MakeReadOnly sets super_read_only. It returns when no commit is pending.
	MakeReadOnly struct{}
	// Fence sets super_read_only on a master that continues to serve clients. It returns when no
	// commit is pending.
	Fence struct{}
	// EnableEvents enables scheduled events on this server.
	EnableEvents struct{}
	// DisableEvents disables scheduled events on this server.
	DisableEvents struct{}
	// OpenGate admits sessions of the read-write port to the local server.
	OpenGate struct{}
	// CloseGate immediately stops all responses to clients of the read-write port, and disconnects
	// those clients. If Brief is set, they stay connected. Brief is used when the lease has expired
	// but this node is still the leader, so that the gate may reopen soon.
	CloseGate struct {
		Reason string
		Brief  bool
	}
	// Drain lets sessions finish their open transactions, and delays new transactions.
	Drain struct{}
	// OpenReads admits sessions to the read-only port.
	OpenReads struct{}
	// CloseReads disconnects all sessions of the read-only port.
	CloseReads struct{ Reason string }
	// HandOver transfers leadership to another member.
	HandOver struct {
		To     paxos.NodeID
		Reason string
	}
	// SetCandidacy tells the consensus layer whether this node may lead.
	SetCandidacy struct{ Candidacy Candidacy }
	// RouteTo sets the destination of new sessions of the read-write port.
	RouteTo struct{ Route Route }
	// AcceptSwitchover starts a requested switchover to a validated target, or gives a confirmed one another target.
	AcceptSwitchover struct{ Target paxos.NodeID }
	// ConfirmSwitchover asks for the last time whether the switchover may end the remaining sessions.
	ConfirmSwitchover struct{}
	// EndSwitchover finishes a switchover. A Problem with an empty name means success.
	EndSwitchover struct{ Problem Problem }
	// RepositionLog repositions the node's log so that it starts after the server's transactions.
	RepositionLog struct{}
	// FetchCopy clones another member's data into a directory next to the server's data directory.
	FetchCopy struct{ Reason string }
	// AdoptCopy replaces the server's data with the clone. The old data is moved aside.
	AdoptCopy struct{}
	// SetAside moves aside a data directory on which the server cannot run, and replaces it with an
	// empty data directory.
	SetAside struct{ Reason string }
	// Report describes a current problem. A problem counts as resolved as soon as a decision no
	// longer reports it.
	Report struct{ Problem Problem }
)

// Kind returns KindInitEngine.
func (InitEngine) Kind() Kind { return KindInitEngine }

// Kind returns KindStartEngine.
func (StartEngine) Kind() Kind { return KindStartEngine }

// Kind returns KindStopEngine.
func (StopEngine) Kind() Kind { return KindStopEngine }

// Kind returns KindKillEngine.
func (KillEngine) Kind() Kind { return KindKillEngine }

// Kind returns KindStartReplica.
func (StartReplica) Kind() Kind { return KindStartReplica }

// Kind returns KindStopReplica.
func (StopReplica) Kind() Kind { return KindStopReplica }

// Kind returns KindProposeEpoch.
func (ProposeEpoch) Kind() Kind { return KindProposeEpoch }

// Kind returns KindAttachTail.
func (AttachTail) Kind() Kind { return KindAttachTail }

// Kind returns KindDetachTail.
func (DetachTail) Kind() Kind { return KindDetachTail }

// Kind returns KindMakeWritable.
func (MakeWritable) Kind() Kind { return KindMakeWritable }

// Kind returns KindMakeReadOnly.
func (MakeReadOnly) Kind() Kind { return KindMakeReadOnly }

// Kind returns KindFence.
func (Fence) Kind() Kind { return KindFence }

// Kind returns KindEnableEvents.
func (EnableEvents) Kind() Kind { return KindEnableEvents }

// Kind returns KindDisableEvents.
func (DisableEvents) Kind() Kind { return KindDisableEvents }

// Kind returns KindOpenGate.
func (OpenGate) Kind() Kind { return KindOpenGate }

// Kind returns KindCloseGate.
func (CloseGate) Kind() Kind { return KindCloseGate }

// Kind returns KindDrain.
func (Drain) Kind() Kind { return KindDrain }

// Kind returns KindOpenReads.
func (OpenReads) Kind() Kind { return KindOpenReads }

// Kind returns KindCloseReads.
func (CloseReads) Kind() Kind { return KindCloseReads }

// Kind returns KindHandOver.
func (HandOver) Kind() Kind { return KindHandOver }

// Kind returns KindSetCandidacy.
func (SetCandidacy) Kind() Kind { return KindSetCandidacy }

// Kind returns KindRouteTo.
func (RouteTo) Kind() Kind { return KindRouteTo }

// Kind returns KindConfirmSwitch.
func (ConfirmSwitchover) Kind() Kind { return KindConfirmSwitch }

// Kind returns KindAcceptSwitch.
func (AcceptSwitchover) Kind() Kind { return KindAcceptSwitch }

// Kind returns KindEndSwitch.
func (EndSwitchover) Kind() Kind { return KindEndSwitch }

// Kind returns KindReport.
func (Report) Kind() Kind { return KindReport }

// Kind returns KindRepositionLog.
func (RepositionLog) Kind() Kind { return KindRepositionLog }

// Kind returns KindFetchCopy.
func (FetchCopy) Kind() Kind { return KindFetchCopy }

// Kind returns KindAdoptCopy.
func (AdoptCopy) Kind() Kind { return KindAdoptCopy }

// Kind returns KindSetAside.
func (SetAside) Kind() Kind { return KindSetAside }

func (a SetAside) String() string      { return fmt.Sprintf("%s reason=%q", a.Kind(), a.Reason) }
func (a RepositionLog) String() string { return string(a.Kind()) }
func (a FetchCopy) String() string     { return fmt.Sprintf("%s reason=%q", a.Kind(), a.Reason) }
func (a AdoptCopy) String() string     { return string(a.Kind()) }
func (a InitEngine) String() string    { return string(a.Kind()) }
func (a StartEngine) String() string   { return string(a.Kind()) }
func (a StopEngine) String() string    { return string(a.Kind()) }
func (a KillEngine) String() string    { return fmt.Sprintf("%s reason=%q", a.Kind(), a.Reason) }
func (a StartReplica) String() string  { return string(a.Kind()) }
func (a StopReplica) String() string   { return string(a.Kind()) }
func (a ProposeEpoch) String() string  { return fmt.Sprintf("%s number=%d", a.Kind(), a.Number) }
func (a AttachTail) String() string    { return fmt.Sprintf("%s epoch=%d", a.Kind(), a.Epoch) }
func (a DetachTail) String() string    { return string(a.Kind()) }
func (a MakeWritable) String() string  { return string(a.Kind()) }
func (a MakeReadOnly) String() string  { return string(a.Kind()) }
func (a Fence) String() string         { return string(a.Kind()) }
func (a EnableEvents) String() string  { return string(a.Kind()) }
func (a DisableEvents) String() string { return string(a.Kind()) }
func (a OpenGate) String() string      { return string(a.Kind()) }
func (a CloseGate) String() string     { return fmt.Sprintf("%s reason=%q", a.Kind(), a.Reason) }
func (a Drain) String() string         { return string(a.Kind()) }
func (a OpenReads) String() string     { return string(a.Kind()) }
func (a CloseReads) String() string    { return fmt.Sprintf("%s reason=%q", a.Kind(), a.Reason) }
func (a HandOver) String() string {
	return fmt.Sprintf("%s to=%d reason=%q", a.Kind(), a.To, a.Reason)
}
func (a SetCandidacy) String() string {
	return fmt.Sprintf("%s able=%v delay=%v", a.Kind(), a.Candidacy.Electable, a.Candidacy.Delay.Round(time.Millisecond))
}
func (a RouteTo) String() string           { return fmt.Sprintf("%s %s", a.Kind(), a.Route) }
func (a ConfirmSwitchover) String() string { return string(a.Kind()) }

func (a AcceptSwitchover) String() string { return fmt.Sprintf("%s target=%d", a.Kind(), a.Target) }
func (a EndSwitchover) String() string {
	if a.Problem.Name == "" {
		return fmt.Sprintf("%s done", a.Kind())
	}
	return fmt.Sprintf("%s failed=%s reason=%q", a.Kind(), a.Problem.Name, a.Problem.Reason)
}
func (a Report) String() string {
	return fmt.Sprintf("%s %s reason=%q", a.Kind(), a.Problem.Name, a.Problem.Reason)
}

func (r Route) String() string {
	switch r.Kind {
	case RouteLocal:
		return "local"
	case RouteRemote:
		return fmt.Sprintf("remote node=%d", r.Node)
	case RouteExternal:
		return "outside"
	}
	return "none"
}
