package decide

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/paxos"
)

// View holds all inputs of a decision. The zero View describes a node that has just started: it is
// not a member, it has no server, and its gate is closed.
type View struct {
	Self   paxos.NodeID
	Member bool       // the membership in the log includes this node
	Role   paxos.Role // meaningful only for a member
	Wants  paxos.Role // the role that a joining node will have; 0 if it is not joining
	// Removed is set if this node has been removed from the cluster.
	Removed bool

	// Rank is this node's position in the operator's preference for the master; 0 is the most
	// preferred.
	Rank int
	// FailoverBlocked is set if this node must not take over, because an operator has paused
	// failover and another member is the master.
	FailoverBlocked bool
	// Paused is set while failover is paused, also on the master.
	Paused bool

	// ImportState is the state of replication from an external server, according to the log.
	ImportState ImportState
	// ReadOnly is set while the cluster is in read-only mode: the master serves clients, but has
	// super_read_only set.
	ReadOnly bool

	Lead   Lead
	Epoch  Epoch
	Engine Engine
	Tail   Tail
	Gate   Gate
	// Drained is set when new client transactions are being delayed (see Drain) and none is still
	// open.
	Drained bool
	// Reads is set while the read-only port is open.
	Reads bool
	// Candidacy and Route are the values of the most recent SetCandidacy and RouteTo actions.
	// Decide emits those actions again only if the values must change.
	Candidacy Candidacy
	Route     Route

	// Busy is the slow action in progress, or empty if there is none.
	Busy Kind
	// Failed is the last long-running action (see Kind.Slow) that failed and has not succeeded
	// since. Accepting or finishing a switchover clears it.
	Failed Failure

	Rebuild Rebuild

	Switch *Switchover
	Peers  []Peer
	// Health lists the problems that the health checks have found.
	Health []Problem

	// Stopping is set while this node shuts down. StopLeft is the time remaining for a graceful
	// shutdown.
	Stopping bool
	StopLeft time.Duration
}

// ImportState is the state of the cluster's replication from an external server. During that
// replication, the external server's transactions are appended to the log, all members apply them,
// and no member is the master.
type ImportState uint8

// The states of replication from an external server.
const (
	ImportNone        ImportState = iota // there is no external source
	ImportReplicating                    // the read-write port forwards to the external source
	ImportCutover                        // the cluster is about to take over from the external source; no writes are accepted
)

// Lead is this node's view of the leadership, according to the consensus layer.
type Lead struct {
	Leader paxos.NodeID // zero if no leader is known
	Self   bool         // this node leads
	Ready  bool         // this leader may propose
	Lease  bool         // the leader's lease is currently valid
	// Lapsed is how long this node has been the leader without a lease.
	Lapsed time.Duration
	// HandingOver is the target of a leadership transfer in progress, or zero.
	HandingOver paxos.NodeID
}

// EpochState is the progress of the log entry that begins the epoch of this node's term.
type EpochState uint8

// The states of an epoch. An epoch belongs to one term: a new ballot resets the state to EpochNone.
const (
	EpochNone     EpochState = iota // not proposed
	EpochProposed                   // proposed, outcome unknown
	EpochChosen                     // chosen, and read back from the log
	EpochEnded                      // unusable, because the semi-sync replica (the tail) of this epoch has stopped
)

// Epoch describes this node's epoch and the newest epoch in the log.
type Epoch struct {
	State  EpochState
	Own    uint64       // the epoch number that this node proposed; not set in state EpochNone
	Newest uint64       // the newest epoch in the chosen log, or zero if there is none
	Node   paxos.NodeID // the node that began the newest epoch
}

// EngineState is the lifecycle state of the server process.
type EngineState uint8

// The states of the server process.
const (
	EngineAbsent       EngineState = iota // no data directory yet
	EngineInitializing                    // the data directory is being initialized
	EngineStopped                         // ready to be started
	EngineStarting
	EngineRunning // the server responds to the agent
	EngineStopping
	EngineCrashed // exited unexpectedly; Engine.Wait is the time until it may be restarted
)

// ReplicaState is the state of replication from the node's own log.
type ReplicaState uint8

// The states of replication.
const (
	ReplicaOff ReplicaState = iota
	ReplicaRunning
	ReplicaBroken // replication is configured, but one of its threads has stopped
)

// Engine is the known state of the server.
type Engine struct {
	State EngineState
	// Wait is the remaining backoff after a crash. Crashes counts the crashes since the last
	// healthy period, and Reason describes the last one.
	Wait    time.Duration
	Crashes int
	Reason  string
	// StartFailed is set if the most recent start has failed. That also counts as a crash.
	StartFailed bool

	// Stalled is set while the server runs but does not respond. Hung is also set if it does no
	// work either, so that only a restart can help.
	Stalled, Hung bool

	Replica      ReplicaState
	ReplicaError string
	// Retrying means that the applier has failed on a transaction imported from an external server.
	// The same transaction could fail on every member, so this member is not treated as faulty and
	// may still lead. Otherwise there might be no leader to record in the log that the transaction
	// is to be skipped.
	Retrying bool
	// ReplicaWait is the remaining backoff before broken replication is restarted.
	ReplicaWait time.Duration

	Writable bool // super_read_only is known to be off
	// Fenced is set if the server is ready to serve as the master in read-only mode, with
	// super_read_only on. MySQL writes some statements, such as FLUSH, to the binary log even then.
	// Those statements wait for a quorum like any commit, so a fenced server may hold in-doubt
	// transactions and counts as Dirty.
	Fenced bool
	Events bool // scheduled events are on, or may be
	// Dirty is set if the server may hold in-doubt transactions. The flag is set when the server is
	// made writable. It is cleared when the server is read-only again and all of its transactions
	// are committed in the replicated log.
	Dirty bool

	// Applied is set if the server has applied all transactions of earlier masters, that is, the
	// log up to the entry that begins this node's epoch. It is meaningful only in state
	// EpochChosen.
	Applied bool
	// Behind counts chosen transactions that the server has not executed.
	Behind uint64
	// Lagging is how long this leader has waited for its server to apply the transactions of
	// earlier masters.
	Lagging time.Duration
	// StalledFor is how long the server has applied nothing although it has a backlog.
	StalledFor time.Duration
	// StuckAfterDiskFull is set if the server's data disk was full and has free space again, but
	// the server has not resumed applying its backlog.
	StuckAfterDiskFull bool
	// Errant is the set of GTIDs that the server has executed but that are not in the log. It is
	// computed only when the log is up to date, and is empty if there are no errant transactions.
	Errant string
}

// Need is the kind of rebuild that a node requires.
type Need uint8

// The kinds of rebuild.
const (
	NeedNothing Need = iota
	// NeedReposition means that the other members have trimmed entries that this node's log lacks.
	// The log must be repositioned to start after the server's transactions.
	NeedReposition
	// NeedCopy means that the server needs a clone of another member. Either the server lacks
	// transactions that all members have trimmed from their logs, or it has errant transactions.
	NeedCopy
	// NeedFresh means that the server cannot run on its data. The data is replaced with an empty
	// data directory, which is filled from the log or by a clone.
	NeedFresh
)

// Rebuild is the recovery state of a node that cannot catch up from its log alone.
type Rebuild struct {
	Need   Need
	Reason string
	// Lasted is how long the node has needed this kind of rebuild.
	Lasted time.Duration
	// Ready is set when a complete clone of another member is waiting next to the server's data.
	Ready bool
	// Unverified is set if the server's data is new and has not been compared with another member's
	// yet. VerifyBlocker is why the comparison cannot run; it is empty while the comparison is
	// running.
	Unverified    bool
	VerifyBlocker string
	// Differs is why the server's data is known to differ from the master's data. It is empty if no
	// difference is known.
	Differs string
	// Accepted is set if an operator has chosen this node as the next master, although its data
	// differs from the master's (Differs) or is unverified (Unverified).
	Accepted bool
}

func (r Rebuild) active() bool { return r.Need != NeedNothing || r.Ready }

// SettledAfter delays the clone of a follower that needs one but could still take over from the
// master. During the delay, the follower learns which other followers also need a clone, so that
// they do not all go out of service at once.
const SettledAfter = 3 * time.Second

// lastFollower reports whether this node must postpone the clone that it needs, because it is the
// only follower that could take over from the master. The result is also true until the node has
// needed the clone for the duration SettledAfter, because the state of the other followers is
// uncertain until then. If two followers could take over and both need a clone, the one with the
// lower ID is rebuilt first.
func (v *View) lastFollower() bool {
	e, r := v.Engine, v.Rebuild
	could := v.Member && v.Role == paxos.Voter && !v.Lead.Self && e.State == EngineRunning && e.Replica == ReplicaRunning &&
		e.Errant == "" && !r.Unverified && r.Differs == "" && e.Behind <= MaxSwitchBehind
	if r.Need != NeedCopy || r.Ready || !could {
		return false
	}
	return r.Lasted < SettledAfter || !slices.ContainsFunc(v.Peers, func(p Peer) bool {
		return p.canLead() && !p.Gate && (!p.Rebuilding || p.ID > v.Self)
	})
}

// hasOnlyCopy reports whether this node is the leader and needs a clone, but no other member can be
// the donor. The node then keeps using its own data, provided that the data contains all
// transactions in the log.
func (v *View) hasOnlyCopy() bool {
	return v.Lead.Self && v.Rebuild.Need == NeedCopy && !v.Rebuild.Ready && !v.HasHealthyPeer() && v.Ineligible() == ""
}

// replacingData reports whether the server's data is being replaced.
func (v *View) replacingData() bool {
	return v.Rebuild.active() && !v.lastFollower() && !v.hasOnlyCopy()
}

// Tail is the state of the one semi-sync replica of the local server.
type Tail uint8

// The states of the tail.
const (
	TailOff Tail = iota
	TailAttached
	TailFailed // ended unexpectedly
)

// Gate is the state of access from the read-write port to the local server.
type Gate uint8

// The states of the gate.
const (
	GateClosed   Gate = iota // no session reaches the local server
	GateOpen                 // sessions are admitted
	GateDraining             // sessions finish their transactions; new transactions wait
)

// Candidacy is whether, and after what delay, a node stands for election.
type Candidacy struct {
	Electable bool
	Delay     time.Duration
}

// RouteKind is where new sessions of the read-write port go.
type RouteKind uint8

// The routes of the read-write port.
const (
	RouteNone     RouteKind = iota // no master is known: sessions wait, then are refused
	RouteLocal                     // to the local server
	RouteRemote                    // to the read-write port of the member in Route.Node
	RouteExternal                  // to the external source server
)

// Route is the destination of new sessions of the read-write port.
type Route struct {
	Kind RouteKind
	Node paxos.NodeID
}

// Failure is a slow action that failed.
type Failure struct {
	Action Kind
	Times  int           // consecutive failures
	Wait   time.Duration // time until the action may be retried
	Reason string
}

// Peer is another member's state, according to its last announcement.
type Peer struct {
	ID            paxos.NodeID
	Role          paxos.Role
	Alive         bool // the peer has announced itself recently
	Electable     bool // the peer's server is healthy
	Deprioritized bool // the peer is deprioritized: it leads only if no other member can
	Leaving       bool // the peer is stopping, restarting or in maintenance
	Gate          bool // the peer admits clients as the master
	Rank          int  // see View.Rank
	Behind        uint64
	// Near is set if the peer's lag in seconds is low, regardless of the number of transactions in
	// its backlog. Under full load, even a short lag amounts to many transactions.
	Near bool
	// Current is set if the peer has read the log through the start of this leader's epoch. Only
	// then does the peer's backlog (Behind) include all transactions of earlier masters, so that it
	// can be compared with this node's backlog.
	Current bool
	// Applied is set if the peer has applied everything in this node's log.
	Applied bool
	// Rebuilding is set if the peer needs a clone of another member.
	Rebuilding bool
	// Declined is set if a recent leadership transfer to the peer has failed.
	Declined bool
	// ElectableIn is the time until a restarted peer takes part in elections again.
	ElectableIn time.Duration
}

func (p Peer) member() capacity.Member {
	return capacity.Member{ID: p.ID, Role: p.Role, Alive: p.Alive, Electable: p.Electable, Leaving: p.Leaving, Healthy: !p.Deprioritized && p.nearlyCaughtUp()}
}

// canLead reports whether the peer could take over in a failover.
func (p Peer) canLead() bool {
	return capacity.CanTakeOver(p.member(), capacity.Failover, false) == nil
}

// Switchover is a planned change of master, requested from the current master.
type Switchover struct {
	Target   paxos.NodeID // zero means the best follower
	Accepted bool
	// Shutdown is set if the master stops in any case, so that any member that can lead will do.
	Shutdown bool
	// Excluded are members that count as down, whatever they have announced.
	Excluded []paxos.NodeID
	// CatchingUp is set in the first phase of the switchover, in which the target applies most of
	// its backlog while clients continue to write. TooFarBehind is set if the target did not catch
	// up in time.
	CatchingUp, TooFarBehind bool
	// Confirming is set from ConfirmSwitchover on. Confirmed is set if nothing has spoken against the switchover
	// then. It has ended no work before, and completes afterward unless no member can take over.
	Confirming, Confirmed bool
	// Left is the time until the request times out. DrainLeft is the time until open transactions
	// are aborted.
	Left      time.Duration
	DrainLeft time.Duration
}

// Problem describes a fault, with a reason and a hint for the operator.
type Problem struct {
	Name   string
	Reason string
	Hint   string
	// Severe is set if the problem makes the node unable to lead.
	Severe bool
	// Deprioritized is set if the problem lowers the node's priority, so that the node leads only
	// if no other member can. If Yield is also set, a leader with this problem transfers leadership
	// to a member with normal priority.
	Deprioritized, Yield bool
	// Blocks is set if neither replication nor a clone can succeed until an operator has solved the problem.
	Blocks bool
}

// blocker returns the name of a problem that blocks replication and clones, or "".
func (v *View) blocker() string {
	for _, p := range v.Health {
		if p.Blocks {
			return p.Name
		}
	}
	return ""
}

// current reports whether this node is the leader, and the epoch that it proposed is the newest
// epoch in the log.
func (v *View) current() bool {
	return v.Lead.Self && v.Epoch.State == EpochChosen && !v.superseded()
}

// superseded reports whether the newest epoch in the log differs from the epoch that this node
// proposed.
func (v *View) superseded() bool { return v.Epoch.Own != v.Epoch.Newest || v.Epoch.Node != v.Self }

func (v *View) peer(id paxos.NodeID) (Peer, bool) {
	for _, p := range v.Peers {
		if p.ID == id {
			return p, true
		}
	}
	return Peer{}, false
}

// HasHealthyPeer reports whether another member is healthy and has data.
func (v *View) HasHealthyPeer() bool {
	return slices.ContainsFunc(v.Peers, func(p Peer) bool {
		return p.Role != paxos.Witness && p.Alive && (p.Electable || p.Gate)
	})
}

// hasBetterCandidate reports whether a live member with verified data is the master or could lead.
func (v *View) hasBetterCandidate() bool {
	return slices.ContainsFunc(v.Peers, func(p Peer) bool {
		return (p.canLead() && !p.Deprioritized) || (p.Alive && p.Gate)
	})
}

// severe returns the first health problem that forbids leading.
func (v *View) severe() (Problem, bool) {
	for _, h := range v.Health {
		if h.Severe {
			return h, true
		}
	}
	return Problem{}, false
}

// deprioritized reports whether a health problem makes other members preferable as the leader.
func (v *View) deprioritized() bool {
	return slices.ContainsFunc(v.Health, func(h Problem) bool { return h.Deprioritized })
}

// yields returns the first health problem that should make a leader transfer leadership to a
// healthy member.
func (v *View) yields() (Problem, bool) {
	for _, h := range v.Health {
		if h.Yield {
			return h, true
		}
	}
	return Problem{}, false
}

// best returns the follower that should take over, or zero if no follower is alive and able to
// lead. Healthy followers with little lag that can be elected immediately are considered first.
// Candidates are compared by these criteria, in order:
//
//   - normal election priority, rather than priority lowered by health problems or unverified data;
//   - the operator's preference, if both members have little lag;
//   - the smallest backlog;
//   - the lowest ID.
func (v *View) best() paxos.NodeID {
	if ready := v.bestOf(func(p Peer) bool { return p.ElectableIn == 0 && p.member().Healthy }); ready != 0 {
		return ready
	}
	return v.bestOf(func(Peer) bool { return true })
}

// bestOf is like best, restricted to the peers that satisfy a condition.
func (v *View) bestOf(suits func(Peer) bool) paxos.NodeID {
	var best Peer
	for _, p := range v.Peers {
		switch {
		case p.ID == v.Self || !p.canLead() || p.Declined || !suits(p):
		case best.ID == 0, p.before(best):
			best = p
		}
	}
	return best.ID
}

// lessLaggedPeer returns the best follower that could serve clients sooner than this leader,
// because its backlog is much smaller. It returns zero if there is no such follower, or if the
// leader has not yet waited for CatchUpTimeout.
//
// These leadership transfers cannot go on forever: backlogs cannot grow while there is no master,
// and each transfer goes to a member with at most a quarter of the leader's backlog.
func (v *View) lessLaggedPeer() paxos.NodeID {
	e := v.Engine
	if !v.current() || e.Applied || e.Behind == 0 || e.Lagging < CatchUpTimeout {
		return 0
	}
	wary := v.deprioritized()
	return v.bestOf(func(p Peer) bool {
		enough := p.Behind == 0 || (p.Behind <= e.Behind/4 && e.Behind-p.Behind >= MinBacklogAdvantage)
		return p.Current && enough && (wary || !p.Deprioritized)
	})
}

// before reports whether p is a better choice of leader than o. Both must be able to lead.
func (p Peer) before(o Peer) bool {
	switch {
	case p.Deprioritized != o.Deprioritized:
		return !p.Deprioritized
	case p.Rank != o.Rank && p.nearlyCaughtUp() && o.nearlyCaughtUp():
		return p.Rank < o.Rank
	case p.Behind != o.Behind:
		return p.Behind < o.Behind
	}
	return p.ID < o.ID
}
