package control

import (
	"context"
	"log/slog"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Consensus is the loop's interface to the replicated log.
type Consensus interface {
	Propose(data []byte, done func(i paxos.Instance, err error)) error
	Leadership() paxos.Leadership
	LeaseValid() bool
	Changed() <-chan struct{}
	Transfer(to paxos.NodeID) error
	SetCandidacy(able bool, delay time.Duration)
	Members() paxos.Members
	Chosen() paxos.Instance
}

// Journal is the loop's interface to the content of the log, without void entries.
type Journal interface {
	// Position returns the log position through which the journal has read, the newest epoch at
	// that position, and the node that began that epoch.
	Position() (paxos.Instance, uint64, paxos.NodeID)
	// Executed returns the set of all transactions in the log that are not void.
	Executed() *gtid.Set
	// Wait returns when the journal has read through an instance.
	Wait(ctx context.Context, through paxos.Instance) error
}

// Server is the local database server. Its methods block until they are done, except for Kill.
type Server interface {
	ServerUUID() gtid.UUID
	// Init initializes the data directory. If unverified is true, the data will come from other
	// members and must then be compared with theirs.
	Init(ctx context.Context, unverified bool) error
	// Start returns when the server responds. Unless Start fails, exited is called once when the
	// process exits for any reason.
	Start(ctx context.Context, exited func(reason string)) error
	Stop(ctx context.Context) error
	// Kill returns immediately. report is called if the kill fails.
	Kill(report func(error))
	// Crashed returns how long the next start is delayed after a crash.
	Crashed() time.Duration
	StartReplica(ctx context.Context) error
	StopReplica(ctx context.Context) error
	// OwnPrepared makes the server take over the XA transactions that replication has prepared. It
	// may restart a read-only server. The exit callback passed to Start is called only if that
	// restart fails.
	OwnPrepared(ctx context.Context) error
	MakeWritable(ctx context.Context) error
	MakeReadOnly(ctx context.Context) error
	// Fence makes a master read-only; unlike MakeReadOnly, it keeps the clients' sessions.
	Fence(ctx context.Context) error
	EnableEvents(ctx context.Context) error
	DisableEvents(ctx context.Context) error
	Observe(ctx context.Context) (Observation, error)
	// WaitExecuted returns when the server has executed the set.
	WaitExecuted(ctx context.Context, set *gtid.Set) error
}

// Observation is the state that the server reports.
type Observation struct {
	Executed     *gtid.Set
	ReadOnly     bool
	Lag          time.Duration
	Replica      decide.ReplicaState
	ReplicaError string
	// ReplicaErrno is the MySQL error number that has stopped the applier.
	ReplicaErrno int
	// Retrying means that replication has stopped at an imported transaction that may fail on every
	// member; see decide.Engine.
	Retrying bool
}

// Restorer rebuilds a node that cannot catch up from its log.
type Restorer interface {
	// FetchCopy clones another member's data into a directory next to the local data. It returns a
	// log position after all transactions in the clone.
	FetchCopy(ctx context.Context) (paxos.Instance, error)
	// AdoptCopy replaces the data with the clone. keep means that the old data is kept for
	// inspection.
	AdoptCopy(ctx context.Context, keep bool) error
	// SetAside moves aside a data directory on which the server cannot run, and creates a new one.
	SetAside(ctx context.Context) error
	// RepositionLog repositions the log to start after the server's transactions. It reports false if no
	// member's log continues from there, in which case the server needs a clone.
	RepositionLog(ctx context.Context) (bool, error)
	// Restored is called when new data has been verified.
	Restored()
}

// Tail is the semi-sync replica of the local server. Attach returns when it is attached; ended is
// called once if it ends unexpectedly.
type Tail interface {
	Attach(ctx context.Context, epoch uint64, ended func(error)) error
	Detach(ctx context.Context) error
	// Abandon stops the tail without waiting. Detach must still be called.
	Abandon()
}

// Gate controls the client ports.
type Gate interface {
	// Open admits clients for as long as this node leads in the given term.
	Open(term paxos.Ballot)
	Close(reason string)
	// Pause is like Close, but keeps the sessions. It must be followed either by Open in the same
	// epoch, or by Close.
	Pause(reason string)
	// Drain makes each client wait once its transaction ends. done is called when no transaction is
	// open.
	Drain(done func())
	// Drained reports whether all client transactions have ended.
	Drained() bool
	// DrainProgress returns when the migration of sessions has last made progress.
	DrainProgress() time.Time
	OpenReads()
	CloseReads(reason string)
	RouteTo(r decide.Route)
}

// Canaries detect stalls on this node.
type Canaries interface {
	// Judge returns the current problems. Its argument is the time since the previous call.
	Judge(passed time.Duration) []decide.Problem
	// Limit returns how long an operation may stall.
	Limit() time.Duration
}

// Findings are the results of consistency checks for this node's data. The methods return at once.
type Findings interface {
	// Differences returns why the data is known to differ from the master's, or "". The argument is
	// true if another member is serving as the master.
	Differences(master bool) string
	// Authoritative is called when this node has become the master despite differences.
	Authoritative()
}

// Options holds the loop's dependencies. Only the fields documented as such may be nil.
type Options struct {
	Self      paxos.NodeID
	Consensus Consensus
	Journal   Journal
	Server    Server
	Tail      Tail
	Gate      Gate
	Restorer  Restorer
	Peers     *peers.Table
	Canaries  Canaries // may be nil
	Findings  Findings // may be nil
	Reporter  Reporter
	Logger    *slog.Logger

	// Approach lets a member apply most of its backlog while clients continue to write, and returns
	// when that is done. It reports false if the member is too far behind. If nil, the step is
	// skipped.
	Approach func(ctx context.Context, to paxos.NodeID) (near bool)
	// Objection is called during a planned switchover, once the server is read-only. It returns a
	// reason to abandon the switchover, or the zero Problem. It must not block. May be nil.
	Objection func(to paxos.NodeID) decide.Problem
	// AwaitApplied returns when a member has applied the log through an instance.
	AwaitApplied func(ctx context.Context, to paxos.NodeID, through paxos.Instance) error
	// Heard returns a log position that covers everything chosen before the node started, or false
	// if that position is not known yet. Errant transactions can be detected only after the journal
	// has reached that position.
	Heard func() (paxos.Instance, bool)
	// DiskFull reports whether the log is waiting for disk space. May be nil.
	DiskFull func() bool
	// Busy returns the server's CPU time. It is nil if Canaries is nil.
	Busy func() (time.Duration, bool)
	// Restarting reports whether the server is restarting as part of a promotion. May be nil.
	Restarting func() bool
	// Wanted returns the role that a joining node will have, or 0 if the node is not joining. May
	// be nil.
	Wanted func() paxos.Role
	// Rank returns a member's position in the operator's preference for the master; 0 is the most
	// preferred. Nil means no preference.
	Rank func(paxos.NodeID) int
	// Held reports whether an operator has pinned another member as the master. May be nil.
	Held func() bool
	// ReadOnly reports whether the cluster must refuse writes: either the log read so far has put
	// it in read-only mode, or it has no space for writes. May be nil.
	ReadOnly func() bool
	// Outside returns the state of replication from an external server, as far as the log has been
	// read. May be nil.
	Outside func() decide.Outside
	// Expelled reports whether the other members say that this node was removed while it was down.
	// May be nil.
	Expelled func() bool

	// HasData is set if a data directory exists. Unverified is set if the data is new and has not
	// been compared with another member's. FromLog is set if it is empty and will be filled from
	// the log.
	HasData, Unverified, FromLog bool
}
