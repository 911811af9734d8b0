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

// Consensus is what the loop needs of the replicated log.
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

// Journal is what the loop needs of the log's effective content.
type Journal interface {
	// Position is the instance through which the journal has read, with the
	// newest epoch there and its node.
	Position() (paxos.Instance, uint64, paxos.NodeID)
	// Executed is the set of all transactions that count.
	Executed() *gtid.Set
	// Wait returns when the journal has read through an instance.
	Wait(ctx context.Context, through paxos.Instance) error
}

// Server is the local database server. Its methods return when they are done; Kill
// returns at once.
type Server interface {
	ServerUUID() gtid.UUID
	// Init makes the data; unverified says that others will fill them, who are to be
	// compared with.
	Init(ctx context.Context, unverified bool) error
	// Start returns when the server answers. exited is called once when the
	// process has ended, for whatever reason, unless Start fails.
	Start(ctx context.Context, exited func(reason string)) error
	Stop(ctx context.Context) error
	// Kill returns at once; report is called if it does not work.
	Kill(report func(error))
	// Crashed tells how long another start is refused.
	Crashed() time.Duration
	StartReplica(ctx context.Context) error
	StopReplica(ctx context.Context) error
	// OwnPrepared makes what replication has prepared by XA the server's own. It
	// may start a read-only server anew; exited is called only if it stays away.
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

// Observation is what the server says about itself.
type Observation struct {
	Executed     *gtid.Set
	ReadOnly     bool
	Lag          time.Duration
	Replica      decide.ReplicaState
	ReplicaError string
	// ReplicaErrno is the server's number of the error that stops the applier.
	ReplicaErrno int
	// Retrying is described at decide.Engine.
	Retrying bool
}

// Restorer brings a node back that its log cannot bring back.
type Restorer interface {
	// FetchCopy lays another member's data beside the own. It returns an instance
	// that follows everything they hold.
	FetchCopy(ctx context.Context) (paxos.Instance, error)
	// AdoptCopy puts the copy in the place of the data; keep says that these are worth
	// a look.
	AdoptCopy(ctx context.Context, keep bool) error
	// SetAside puts new data in the place of those that the server cannot run on.
	SetAside(ctx context.Context) error
	// PlaceLog makes the log begin behind what the server holds. It reports false
	// when no log goes on from there: the server needs a copy.
	PlaceLog(ctx context.Context) (bool, error)
	// Restored is told when new data are good.
	Restored()
}

// Tail is the semi-sync replica of the local server. Attach returns when it is
// attached; ended is called once when it ends by itself.
type Tail interface {
	Attach(ctx context.Context, epoch uint64, ended func(error)) error
	Detach(ctx context.Context) error
	// Abandon makes the tail end and returns at once; Detach is still due.
	Abandon()
}

// Gate is the client ports.
type Gate interface {
	// Open lets clients in while this node leads in a term.
	Open(term paxos.Ballot)
	Close(reason string)
	// Pause is Close, but the sessions stay: the next call is Open, in the same epoch, or Close.
	Pause(reason string)
	// Drain has clients wait as their transactions end. Done is called when none is open any more.
	Drain(done func())
	// Drained says that no transaction of a client is open any more.
	Drained() bool
	// DrainProgress returns when the migration of sessions has last made progress.
	DrainProgress() time.Time
	OpenReads()
	CloseReads(reason string)
	RouteTo(r decide.Route)
}

// Canaries find what stands still on this node.
type Canaries interface {
	// Judge is called with the time since it was called last.
	Judge(passed time.Duration) []decide.Problem
	// Limit is how long something may stand still.
	Limit() time.Duration
}

// Findings are the results of consistency checks for this node's data. The methods return at once.
type Findings interface {
	// Differences returns why the data is known to differ from the master's, or "". Master reports
	// that another member is serving.
	Differences(master bool) string
	// Authoritative is called when this node has become the master despite that.
	Authoritative()
}

// Options are what a loop needs. Functions that may be nil say so.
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

	// Approach has a member execute most of what it lacks while clients write on, and returns when
	// that is done. It reports false if the member was too far away for that. Nil: nobody does it.
	Approach func(ctx context.Context, to paxos.NodeID) (near bool)
	// Objection returns a reason to abandon a planned switchover now that the server is read-only, or
	// the zero Problem. It must not block. Nil never objects.
	Objection func(to paxos.NodeID) decide.Problem
	// AwaitApplied asks a member to say when it has executed everything through an instance.
	AwaitApplied func(ctx context.Context, to paxos.NodeID, through paxos.Instance) error
	// Heard returns an instance behind everything that was chosen when the node started,
	// once one is known. Only a journal that has come so far can tell that a server holds too
	// much.
	Heard func() (paxos.Instance, bool)
	// DiskFull reports that the log waits for room; nil when nobody can tell.
	DiskFull func() bool
	// Busy is the time that the server has had on a processor; nil without canaries.
	Busy func() (time.Duration, bool)
	// Restarting reports that the server is started anew within a promotion; nil: never.
	Restarting func() bool
	// Wanted is the role that a node on its way into a cluster will have; nil or 0: it is on
	// no way.
	Wanted func() paxos.Role
	// Rank is a member's place among those that people want to lead: 0 is the best. Nil: they
	// have no wish.
	Rank func(paxos.NodeID) int
	// Held reports that people keep another member the master. Nil: they never do.
	Held func() bool
	// ReadOnly reports whether the cluster is in read-only mode, as far as the log has been read,
	// or has no space for writes. Nil: it never is.
	ReadOnly func() bool
	// Outside tells whether the log says that the cluster follows another server, as far as it
	// has been read. Nil: it never does.
	Outside func() decide.Outside
	// Expelled reports that the others say that this node is no member any more: it was
	// removed while it was down. May be nil.
	Expelled func() bool

	// HasData says that there are data for a server. Unverified says that they are new and
	// were not compared with another member's, and FromLog that they are empty: the log fills
	// them.
	HasData, Unverified, FromLog bool
}
