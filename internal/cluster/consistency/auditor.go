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
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/platform/ticks"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Holder is a server whose rows are read.
type Holder interface {
	// Session opens a session of its own; end closes it for good.
	Session(ctx context.Context) (session *sql.Conn, end func(), err error)
	// Executed is the set of transactions that it holds.
	Executed(ctx context.Context) (*gtid.Set, error)
}

// Server is the member's own server.
type Server interface {
	Holder
	// Repair calls f with a session that writes past the binary log in a replica that
	// stands still. Promise stores statements that the server executes if f, or the server,
	// ends before it is called with none.
	Repair(ctx context.Context, f func(s *sql.Conn, promise func(statements []string) error) error) error
}

// Log is the replicated log.
type Log interface {
	// Hold keeps new transactions from the log until open is called. It returns when none
	// is on its way, with the set of all that stand in it.
	Hold(ctx context.Context) (executed *gtid.Set, open func(), err error)
	// Place puts a round into the log.
	Place(ctx context.Context, round []byte) error
}

// Membership is the cluster as the consensus knows it.
type Membership interface {
	Leadership() paxos.Leadership
	Members() paxos.Members
}

// State is what a member says of itself when it is asked to take part.
type State struct {
	Master bool // clients may write here
	// Proves says that other members' new data are compared with this one's: it is the master, or
	// leads while the cluster follows a server outside of it and has no master.
	Proves bool
	// Unproved says that its data are new and were not compared with the master's yet.
	Unproved bool
	// Unable is why its rows cannot be compared now; empty: they can.
	Unable string
}

// Options are what an Auditor needs of its node. The functions are called from any
// goroutine and return at once.
type Options struct {
	Self       paxos.NodeID
	Server     Server
	Log        Log
	Membership Membership
	Peers      *peers.Peers
	State      func() State
	Settings   func() config.Audit
	// Readable reports that every member reads notices of the log.
	Readable func() bool
	// Record tells all members what happened.
	Record func(events.Event)
	// CommitTime is the present commit latency; 0 if it is unknown.
	CommitTime func() time.Duration
	// Checkpoint is the file in which this member stores the position of the latest pass.
	Checkpoint string
	// Findings is the file, within the server's data directory, that lists its differing tables.
	Findings string
	// Overwritten is the directory for the rows that repairs remove.
	Overwritten string
	// Enforce returns when the node has acted on the present result of Eligibility.Differences. Unlike the
	// other functions, it may wait.
	Enforce func(context.Context) error
	// Rebuild reports a difference that cannot be repaired.
	Rebuild func(reason string)
	Logger  *slog.Logger
}

// tick is how often a master looks whether a pass or an altered table is due.
const tick = 500 * time.Millisecond

// Auditor is one member's part in audits: it answers the master's rounds, and begins them
// while this node is the master. It is safe for concurrent use.
type Auditor struct {
	Eligibility Eligibility

	o        Options
	running  context.Context // of the node
	member   member
	requests chan passRequest // has room for a few
	one      chan struct{}    // holds something while a step of a pass is under way
	soon     atomic.Bool      // a pass is due at once
	passes   atomic.Uint64    // counts them
	altered  *alteredTables
	pacer    pacer
	claims   claims

	listed    atomic.Pointer[tableList]
	progress  atomic.Pointer[api.AuditProgress]
	repaired  atomic.Pointer[api.Repaired]
	recording atomic.Pointer[Recording] // nil: what is found is not recorded
}

// passRequest asks for a pass.
type passRequest struct {
	api.AuditRequest
	answer chan outcome // has room for one
}

type outcome struct {
	res api.AuditResult
	err error
}

// New returns the auditor of a node that runs until ctx ends, and has the peers' calls
// answered.
func New(ctx context.Context, o Options) *Auditor {
	a := &Auditor{o: o, running: ctx, requests: make(chan passRequest, 8), one: make(chan struct{}, 1), altered: newAlteredTables()}
	a.Eligibility.a = a
	a.Eligibility.findings.load(o.Findings)
	a.Eligibility.overwritten.dir, a.Eligibility.overwritten.limit = o.Overwritten, maxOverwritten
	peers.Handle(o.Peers, callDiffers, a.Eligibility.onDiffers)
	peers.Handle(o.Peers, callPrepare, a.onPrepare)
	peers.Handle(o.Peers, callResult, a.onResult)
	peers.Handle(o.Peers, callRowSums, a.onRowSums)
	peers.Handle(o.Peers, callRows, a.onRows)
	peers.Handle(o.Peers, callNow, a.onNow)
	peers.Handle(o.Peers, callProve, a.onProve)
	file := &checkpointFile{path: o.Checkpoint}
	peers.Handle(o.Peers, callStore, file.store)
	peers.Handle(o.Peers, callCheckpoint, file.load)
	return a
}

// Observe takes each statement of the log, before any server commits it. It returns at once.
func (a *Auditor) Observe(s journal.Statement) {
	a.member.observe(s.Query)
	a.altered.observe(s, time.Now())
	if len(a.Eligibility.findings.where(differs)) > 0 {
		a.Eligibility.findings.renamed(alterationsOf(s.Query))
	}
}

// Repaired is what this member has taken from the master; nil if nothing.
func (a *Auditor) Repaired() *api.Repaired { return a.repaired.Load() }

// Serve runs passes and compares altered tables while this node is the master, until ctx ends.
func (a *Auditor) Serve(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { a.serveAltered(ctx) })
	wg.Go(func() { a.watchPace(ctx) })
	wg.Go(func() { a.Eligibility.serveRechecks(ctx) })
	t := ticks.New(tick)
	defer t.Stop()
	var s schedule
	s.restart(time.Now())
	for {
		var asked passRequest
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
		out := a.runPass(ctx, from, asked.AuditRequest)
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

// schedule determines when the master starts a pass by itself.
type schedule struct {
	last   time.Time // the start of the interval
	resume time.Time // when to look for an interrupted pass; zero: not before the interval ends
}

// restart is for a new master, which waits a whole interval unless a pass was interrupted.
func (s *schedule) restart(now time.Time) { s.last, s.resume = now, now.Add(resumeAfter) }

// due reports whether a pass is due, and returns its checkpoint if it resumes an earlier one.
func (a *Auditor) due(ctx context.Context, s *schedule, now time.Time) (*checkpoint, bool) {
	switch c := a.o.Settings(); {
	case !a.o.State().Master:
		s.restart(now)
	case !c.Enabled:
	case a.soon.Swap(false):
		return nil, true
	case now.Sub(s.last) >= c.Interval.D():
		return a.interrupted(ctx), true
	case !s.resume.IsZero() && !now.Before(s.resume):
		s.resume = time.Time{}
		from := a.interrupted(ctx)
		return from, from != nil
	}
	return nil, false
}

// Now runs a pass at once and returns what it found; it may be asked of any member.
func (a *Auditor) Now(ctx context.Context, req api.AuditRequest) (api.AuditResult, error) {
	leader := a.o.Membership.Leadership().Leader
	if leader == 0 {
		return api.AuditResult{}, notMaster()
	}
	var res api.AuditResult
	err := a.o.Peers.Call(ctx, leader, callNow, req, &res)
	return res, err
}

func (a *Auditor) onNow(ctx context.Context, _ paxos.NodeID, req api.AuditRequest) (api.AuditResult, error) {
	if !a.o.State().Master {
		return api.AuditResult{}, notMaster()
	}
	out := make(chan outcome, 1)
	select {
	case a.requests <- passRequest{req, out}:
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

func notMaster() *api.Error {
	return api.Unavailable("not_master", "this node is not the master", "retry when 'phxsql status' shows a master")
}

func errOldMembers() *api.Error {
	return api.Refused("old_members", "not all members are known to support audits", "start all members, with this release or a newer one")
}
