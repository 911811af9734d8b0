package consistency

import (
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Database is a server whose rows can be read.
type Database interface {
	// Session opens a dedicated session, which end closes.
	Session(ctx context.Context) (session *sql.Conn, end func(), err error)
	// Executed returns the server's executed GTID set.
	Executed(ctx context.Context) (*gtid.Set, error)
}

// Server is the member's own server.
type Server interface {
	Database
	// Repair pauses replication, and calls f with a session that does not write to the binary log.
	//
	// f can call promise to store SQL statements that must run even if the repair is interrupted.
	// An example is the CREATE TRIGGER for a trigger that the repair drops. Calling promise with an
	// empty list clears the stored statements. The node executes any statements that are still
	// stored when f returns, or when the server restarts.
	Repair(ctx context.Context, f func(s *sql.Conn, promise func(statements []string) error) error) error
}

// Log is the replicated log.
type Log interface {
	// Hold blocks new transactions from entering the log, until the caller calls the returned
	// function. It waits until the local server has committed every transaction that is in the log,
	// and returns their GTID set.
	Hold(ctx context.Context) (executed *gtid.Set, open func(), err error)
	// Place appends a round to the log.
	Place(ctx context.Context, round []byte) error
}

// Membership is the consensus layer's view of the cluster.
type Membership interface {
	Leadership() paxos.Leadership
	Members() paxos.Members
}

// State holds the facts about a member that determine whether it can take part in a round.
type State struct {
	Master bool // the node accepts client writes
	// IsReference is true if other members verify their new data, such as a fresh clone, against
	// this member's data. Normally this is true on the master. While the cluster replicates from an
	// external server, there is no master, and IsReference is true on the Paxos leader.
	IsReference bool
	// Unverified is set if the member's data is new and has not yet been verified against the
	// master's.
	Unverified bool
	// Unable is why the member's rows cannot be compared now, or empty if they can.
	Unable string
}

// Options connects an Checker to its node. The functions may be called from any goroutine and must
// not block.
type Options struct {
	Self       paxos.NodeID
	Server     Server
	Log        Log
	Membership Membership
	Peers      *peers.Peers
	State      func() State
	Settings   func() config.Audit
	// Record publishes an event to all members.
	Record func(events.Event)
	// CommitTime is the present commit latency; 0 if it is unknown.
	CommitTime func() time.Duration
	// Checkpoint is the path of the file that records how far the latest consistency check has
	// progressed.
	Checkpoint string
	// Findings is the path of the file that lists the tables in which this member differs from the
	// master. The file is in the server's data directory.
	Findings string
	// Overwritten is the directory in which a repair saves a copy of the rows that it removes.
	Overwritten string
	// Keys encrypts the checkpoint and the saved rows.
	Keys *keystore.Store
	// Enforce takes the node out of service if its data is known to differ from the master's (see
	// Eligibility.Differences), and otherwise returns the node to service. A node that is out of
	// service serves no reads and is not promoted. Enforce waits until the change has taken effect,
	// and is the only function in Options that is allowed to block.
	Enforce func(context.Context) error
	// Rebuild requests a rebuild of this member's data, because a difference cannot be repaired.
	Rebuild func(reason string)
	Logger  *slog.Logger
}

// tick is how often the master tests whether it is time to start a consistency check, or to compare
// a recently altered table.
const tick = 500 * time.Millisecond

// Checker runs one member's part of checks. It takes part in the master's rounds, and starts rounds
// while this node is the master. It is safe for concurrent use.
type Checker struct {
	Eligibility Eligibility

	o        Options
	running  context.Context // canceled when the node stops
	rounds   roundTracker
	requests chan runRequest // buffered
	stepLock chan struct{}   // semaphore, held during a step of a check
	soon     atomic.Bool     // a check is due immediately
	passes   atomic.Uint64   // number of checks started
	altered  *alteredTables
	changes  *changeList
	// changesLock is a semaphore that is held while changes are verified.
	changesLock chan struct{}
	pacer       pacer
	claims      claims

	listed    atomic.Pointer[tableList]
	progress  atomic.Pointer[api.AuditProgress]
	repaired  atomic.Pointer[api.Repaired]
	recording atomic.Pointer[Recording] // nil if results are not being recorded
}

// runRequest asks for a check.
type runRequest struct {
	api.AuditRequest
	answer chan outcome // buffered for one result
}

type outcome struct {
	res api.AuditResult
	err error
}

// New returns the Checker of a node that runs until ctx ends, and registers its RPC handlers.
func New(ctx context.Context, o Options) *Checker {
	a := &Checker{o: o, running: ctx, requests: make(chan runRequest, 8), stepLock: make(chan struct{}, 1), altered: newAlteredTables()}
	a.changes, a.changesLock = newChangeList(), make(chan struct{}, 1)
	a.Eligibility.a = a
	a.Eligibility.findings.load(o.Findings)
	a.Eligibility.overwritten.dir, a.Eligibility.overwritten.limit = o.Overwritten, maxOverwritten
	a.Eligibility.overwritten.now, a.Eligibility.overwritten.keys = o.Peers.Now, o.Keys
	callDiffers.Handle(o.Peers, a.Eligibility.onDiffers)
	callPrepare.Handle(o.Peers, a.onPrepare)
	callResult.Handle(o.Peers, a.onResult)
	callRowSums.Handle(o.Peers, a.onRowSums)
	callRows.Handle(o.Peers, a.onRows)
	callNow.Handle(o.Peers, a.onNow)
	callVerify.Handle(o.Peers, a.onVerify)
	callSettle.Handle(o.Peers, a.onSettle)
	callChangeSums.Handle(o.Peers, a.onChangeSums)
	callCompareChange.Handle(o.Peers, a.onCompareChange)
	file := &checkpointFile{path: o.Checkpoint, keys: o.Keys}
	callStore.Handle(o.Peers, file.store)
	callCheckpoint.Handle(o.Peers, file.load)
	return a
}

// Observe lets the Checker track DDL. The node must call Observe for each SQL statement in the
// replicated log, before any server commits that statement. Observe does not block.
func (a *Checker) Observe(s journal.Statement) {
	a.rounds.observe(s.Query)
	a.altered.observe(s, time.Now())
	if len(a.Eligibility.findings.where(differs)) > 0 {
		a.Eligibility.findings.renamed(alterationsOf(s.Query))
	}
}

// Repaired summarizes the rows that this member has copied from the master in repairs. It returns
// nil if no rows were repaired.
func (a *Checker) Repaired() *api.Repaired { return a.repaired.Load() }

// Serve does the background work of the consistency check until ctx ends. While this node is the
// master, it starts the scheduled and the requested checks. It also compares each table that DDL
// has recently altered. On a follower, it verifies what DDL and account statements have changed.
func (a *Checker) Serve(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { a.serveAltered(ctx) })
	wg.Go(func() { a.serveChanges(ctx) })
	wg.Go(func() { a.watchPace(ctx) })
	wg.Go(func() { a.Eligibility.serveRechecks(ctx) })
	t := retry.NewTicker(tick)
	defer t.Stop()
	var s schedule
	s.restart(time.Now())
	for {
		var asked runRequest
		var from *checkpoint
		select {
		case <-ctx.Done():
			return
		case asked = <-a.requests:
		case now := <-t.C:
			t.Again()
			var due bool
			if from, due = a.due(ctx, &s, now); !due {
				continue
			}
		}
		out := a.runCheck(ctx, from, asked.AuditRequest)
		s = schedule{last: time.Now()}
		if out.err != nil {
			s.resume = s.last.Add(resumeRetry)
			a.o.Logger.Info("audit not finished", telemetry.KeyError, out.err)
		}
		if asked.answer != nil {
			asked.answer <- out
		}
	}
}

// Now runs a check immediately and returns its result. It can be called on any member.
func (a *Checker) Now(ctx context.Context, req api.AuditRequest) (api.AuditResult, error) {
	leader := a.o.Membership.Leadership().Leader
	if leader == 0 {
		return api.AuditResult{}, peers.NotMaster()
	}
	var res api.AuditResult
	err := callNow.Call(ctx, a.o.Peers, leader, req, &res)
	return res, err
}

func (a *Checker) onNow(ctx context.Context, _ paxos.NodeID, req api.AuditRequest) (api.AuditResult, error) {
	if !a.o.State().Master {
		return api.AuditResult{}, peers.NotMaster()
	}
	out := make(chan outcome, 1)
	select {
	case a.requests <- runRequest{req, out}:
	default:
		return api.AuditResult{}, api.Refused("busy", "other audits are already queued", "retry when they have finished; 'phxsql why' shows their results")
	}
	select {
	case o := <-out:
		awaitRepaired(ctx, a.o.Peers, o.res.Diverged)
		return o.res, o.err
	case <-ctx.Done():
		return api.AuditResult{}, ctx.Err()
	case <-a.running.Done():
		return api.AuditResult{}, context.Cause(a.running)
	}
}
