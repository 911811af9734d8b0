package control

import (
	"context"
	"log/slog"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/proc"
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

// Journal is the loop's interface to the content of the log. It omits void entries, which a deposed
// master added after a newer epoch had begun.
type Journal interface {
	// Position returns the log position through which the journal has read, the newest epoch at
	// that position, and the node that began that epoch.
	Position() (paxos.Instance, uint64, paxos.NodeID)
	// Executed returns the set of all transactions in the log that are not void.
	Executed() *gtid.Set
	// Wait blocks until the journal has read the log through the given position.
	Wait(ctx context.Context, through paxos.Instance) error
}

// HarmlessError wraps the cause of a failed start or an exit of the server, if that cause does not
// indicate damaged data.
type HarmlessError struct{ Err error }

func (e HarmlessError) Error() string { return e.Err.Error() }

func (e HarmlessError) Unwrap() error { return e.Err }

// DamageError wraps the cause of a running server's exit, if the server's report indicates damaged data.
type DamageError struct{ Err error }

func (e DamageError) Error() string { return e.Err.Error() }

// Server is the local database server. Its methods block until they are done, except for Kill.
type Server interface {
	ServerUUID() gtid.UUID
	// Init initializes the data directory. If unverified is true, the data will come from other
	// members, and must be compared with their data afterward.
	Init(ctx context.Context, unverified bool) error
	// Start starts the server, and returns when the server responds. Unless Start fails, the
	// callback exited is called once when the process exits for any reason. Its argument is never
	// nil. It is a HarmlessError if the node has killed the server on purpose.
	Start(ctx context.Context, exited func(cause error)) error
	Stop(ctx context.Context) error
	// Kill kills the server without waiting for it to exit. The callback report is called if the
	// kill fails.
	Kill(report func(error))
	// Crashed is called after the server has crashed. It returns how long to wait before the next
	// start.
	Crashed() time.Duration
	StartReplica(ctx context.Context) error
	StopReplica(ctx context.Context) error
	// OwnPrepared makes the XA transactions that replication has prepared available to the server's
	// own clients. This sometimes requires restarting the server, which is still read-only. That
	// restart does not trigger the exit callback passed to Start, unless the restart fails.
	OwnPrepared(ctx context.Context) error
	MakeWritable(ctx context.Context) error
	MakeReadOnly(ctx context.Context) error
	// Fence makes a master read-only. Unlike MakeReadOnly, it does not disconnect the clients.
	Fence(ctx context.Context) error
	EnableEvents(ctx context.Context) error
	DisableEvents(ctx context.Context) error
	Observe(ctx context.Context) (Observation, error)
	// ObserveReadOnly returns only Observation.ReadOnly. Its cost does not depend on the size of the GTID set.
	ObserveReadOnly(ctx context.Context) (bool, error)
	// WaitExecuted blocks until the server has executed all transactions in the GTID set.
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
	// LacksKey is set if that error is due to the keyring, and not to the data.
	LacksKey bool
	// Retrying means that the applier has failed on a transaction imported from an external server.
	// The same transaction may fail on every member, so this member is not treated as faulty; see
	// decide.Engine.Retrying.
	Retrying bool
}

// Restorer rebuilds a node that cannot catch up from its log.
type Restorer interface {
	// FetchCopy clones another member's data into a directory next to the local data. It returns a
	// log position such that the clone contains no later transaction.
	FetchCopy(ctx context.Context) (paxos.Instance, error)
	// AdoptCopy replaces the data with the clone. If keep is true, the old data is kept for
	// inspection.
	AdoptCopy(ctx context.Context, keep bool) error
	// SetAside moves aside a data directory on which the server cannot run, and creates a new one.
	SetAside(ctx context.Context) error
	// RepositionLog repositions the log to start after the server's last transaction. It returns
	// false if no member's log still has the entries that follow. The server then needs a clone.
	RepositionLog(ctx context.Context) (bool, error)
	// Restored is called when new data has been verified.
	Restored()
}

// Tail is the semi-sync replica of the local server. Attach returns once the tail is connected. Its
// callback, ended, is called once if the tail stops unexpectedly.
type Tail interface {
	Attach(ctx context.Context, epoch uint64, ended func(error)) error
	Detach(ctx context.Context) error
	// Abandon stops the tail without waiting. Detach must still be called.
	Abandon()
}

// Gate controls whether the client ports admit sessions to the local server.
type Gate interface {
	// Open admits clients for as long as this node leads in the given term.
	Open(term paxos.Ballot)
	Close(reason string)
	// Pause stops serving clients, like Close, but keeps their sessions connected. It must be
	// followed either by Open in the same epoch, or by Close.
	Pause(reason string)
	// Drain lets each client finish its open transaction, and delays new transactions. The callback
	// done is called when no transaction is open.
	Drain(done func())
	// Drained reports whether all client transactions have ended.
	Drained() bool
	// DrainProgress returns the time at which the migration of sessions last made progress.
	DrainProgress() time.Time
	OpenReads()
	CloseReads(reason string)
	RouteTo(r decide.Route)
}

// HealthChecks are the health checks that detect stalls on this node.
type HealthChecks interface {
	// Problems returns the current problems. Its argument is the time since the previous call.
	Problems(passed time.Duration) []decide.Problem
	// Limit returns how long an operation may stall.
	Limit() time.Duration
}

// Findings are the results of consistency checks for this node's data. The methods return at once.
type Findings interface {
	// Differences describes how this node's data is known to differ from the master's, or returns
	// "". The caller sets the parameter master if another member is serving as the master. Only
	// then does the result include disputed tables: those in which the followers agreed with each
	// other, but not with this node, while this node was the master.
	Differences(master bool) string
	// Authoritative is called when this node has become the master although its rows were known to
	// differ. From then on, its rows count as correct, and the other members are compared with
	// them.
	Authoritative()
}

// Options holds the loop's dependencies. A field may be nil only if its comment says so.
type Options struct {
	Self         paxos.NodeID
	Consensus    Consensus
	Journal      Journal
	Server       Server
	Tail         Tail
	Gate         Gate
	Restorer     Restorer
	Peers        *peers.Table
	HealthChecks HealthChecks // may be nil
	Findings     Findings     // may be nil
	Reporter     Reporter
	Logger       *slog.Logger

	// AwaitCatchUp waits until the target of a switchover has applied most of its backlog, while
	// clients continue to write. It returns false if the target is too far behind. If AwaitCatchUp
	// is nil, this step of a switchover is skipped.
	AwaitCatchUp func(ctx context.Context, to paxos.NodeID) (near bool)
	// PrepareDrain, if set, runs before a switchover stops the writes. It waits up to the given time for
	// open transactions, and lets idle sessions leave. It reports whether there was anything to do.
	PrepareDrain func(ctx context.Context, wait time.Duration) bool
	// AwaitApplied blocks until a member has applied the log through the given position.
	AwaitApplied func(ctx context.Context, to paxos.NodeID, through paxos.Instance) error
	// StartupPosition returns a log position that covers all transactions committed before this
	// node started. It returns false if the position is not known yet. Until the node has read its
	// log that far, the server can have committed transactions that the node has not seen in the
	// log. They would be mistaken for errant transactions.
	StartupPosition func() (paxos.Instance, bool)
	// DiskFull reports whether the log is waiting for disk space. May be nil.
	DiskFull func() bool
	// Busy returns the CPU time that the server has used. Busy is nil if HealthChecks is nil.
	Busy func() (time.Duration, bool)
	// Threads returns what the server's threads are doing. If it is nil, a hung server is not
	// restarted. It requires Busy.
	Threads func() proc.ThreadStates
	// StallsFollow reports whether the last masters have stalled one after the other. May be nil.
	StallsFollow func() bool
	// Restarting reports whether the server is restarting as part of a promotion. May be nil.
	Restarting func() bool
	// Wanted returns the role that a joining node will have, or 0 if the node is not joining. May
	// be nil.
	Wanted func() paxos.Role
	// Rank returns a member's position in the operator's preference for the master; 0 is the most
	// preferred. The field is nil if there is no preference.
	Rank func(paxos.NodeID) int
	// FailoverBlocked reports whether this node must not take over, because an operator has paused
	// failover and another member is the master. May be nil.
	FailoverBlocked func() bool
	// Paused reports whether failover is paused. May be nil.
	Paused func() bool
	// ReadOnly reports whether the cluster must refuse writes, either because it lacks disk space
	// or because it is in read-only mode. The mode is a cluster setting, and reflects the log
	// entries that this node has read so far. May be nil.
	ReadOnly func() bool
	// ImportState returns the state of replication from an external server, as far as the log
	// has been read. May be nil.
	ImportState func() decide.ImportState
	// Removed reports whether the other members say that this node was removed while it was down.
	// May be nil.
	Removed func() bool

	// HasData is set if a data directory exists. Unverified is set if the data is new and has not
	// been compared with another member's data. FromLog is set if the data directory is empty and
	// will be filled from the log.
	HasData, Unverified, FromLog bool
}
