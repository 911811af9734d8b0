package rebuild

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Group is the replicated log; see host.Group.
type Group interface {
	Leader() host.View
	Chosen() paxos.Instance
	Install(ctx context.Context, through paxos.Instance, ms paxos.Members) error
	Status(ctx context.Context) (host.Status, error)
}

// State describes this node's data.
type State struct {
	State   api.State
	Behind  uint64 // number of transactions that the server has yet to apply
	Intact  bool   // neither the log nor the data needs a rebuild
	Witness bool   // the node is a witness, or is joining as a witness
	Runs    bool   // the server is running
	// AwaitsEpoch is set if the node is a new leader that waits for the log entry that begins its
	// epoch to be chosen. The node's data must also be eligible for promotion. In this state, the
	// server still runs as a replica, and has no in-doubt transactions.
	AwaitsEpoch bool
	// Executed is the server's executed GTID set, or nil if it is unknown.
	Executed *gtid.Set
	// Data is the data generation, which increases whenever the data is replaced. Results for an
	// older generation do not apply to the current data.
	Data int
	// Unverified is set if the data is new and has not yet been compared with the master's data.
	// CaughtUp is set once the new data has caught up with the log. FromLog is set if the data
	// directory started empty and is populated by replaying the log.
	Unverified, CaughtUp, FromLog bool
}

// Node is the interface through which a Rebuilder queries the local node and reports results.
type Node interface {
	// Altering reports whether a concurrent ALTER TABLE prevents cloning.
	Altering(ctx context.Context) bool
	// Harmless returns the server's errant transactions that changed no data; see package errant.
	Harmless(ctx context.Context) *gtid.Set
	// Inherit tells the node about the donor's harmless errant transactions, which the cloned data
	// contains. It is called before the clone replaces the server's data.
	Inherit(harmless *gtid.Set)
	// State returns the state of the node's data, or false if the state is not known yet.
	State() (State, bool)
	// Replaced is called after the server's data has been replaced.
	Replaced()
	// Lacks tells the node that it cannot catch up from the log, because all other members have
	// trimmed the next entries that the node needs. The parameter oldest is the first position that
	// their logs still hold.
	Lacks(oldest paxos.Instance)
	// PreferCopy tells the node that cloning is faster than replaying the log. The parameter data
	// is the value of State.Data for which the estimate was made. The node ignores the call if its
	// data has been replaced in the meantime.
	PreferCopy(data int, reason string)
	// These methods report the outcome of comparing the node's data with the master's:
	//   - Verified: the data matches. The parameter how says how that was established.
	//   - Refuse: the data differs. The parameter where locates the difference.
	//   - Unverifiable: the comparison is blocked. An empty reason means that it is running.
	Verified(data int, how string)
	Refuse(data int, where string, master paxos.NodeID)
	Unverifiable(reason string)
}

// Options configures a Rebuilder.
type Options struct {
	Self         paxos.NodeID
	Version      func() string // the MySQL release that this node runs
	Admin        string        // advertised address of this node's admin API
	Credentials  *identity.Credentials
	Rate         int64 // combined limit for outgoing clones, in bytes per second; see SetRate
	ReplayRate   int64 // assumed replay rate, in bytes of log per second
	Server       *mysqld.Server
	Journal      *journal.Journal
	Group        Group
	Base         BaseStore
	Verification VerificationFile
	Peers        *peers.Peers
	Node         Node
	// Compare asks the master to compare the next batch of this node's rows with the master's rows,
	// starting at the given cursor; see consistency.Checker.
	Compare func(ctx context.Context, master paxos.NodeID, from *consistency.Cursor) (consistency.VerifyAnswer, error)
	// CommitTime returns this node's commit latency if it is the master, or 0 if it is unknown.
	CommitTime func() time.Duration
	// KeepRole prevents the server from switching between master and replica until release is
	// called. It returns false if a switch is imminent.
	KeepRole func() (release func(), ok bool)
	Logger   *slog.Logger
}

// Rebuilder receives and serves clones. It is safe for concurrent use.
type Rebuilder struct {
	o        Options
	clone    cloneProgress
	replay   replayProgress
	donors   donors
	verifier verifier
	budget   budget
	pacer    *pacer
	account  account
}

// New returns a Rebuilder and registers its RPC handlers.
func New(o Options) *Rebuilder {
	s := &Rebuilder{o: o, pacer: newPacer(o.Rate), account: account{server: o.Server.Agents, keep: o.KeepRole}}
	callOffer.Handle(o.Peers, s.onOffer)
	callLocate.Handle(o.Peers, s.onLocate)
	callDistance.Handle(o.Peers, s.onDistance)
	return s
}

// Run runs the background tasks for log gaps, clones and verification until ctx ends.
func (s *Rebuilder) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { s.watchLogGap(ctx) })
	wg.Go(func() { s.watchPace(ctx) })
	wg.Go(func() { s.watchAccount(ctx) })
	wg.Go(func() { s.watchReplay(ctx) })
	wg.Go(func() { s.runVerification(ctx) })
	wg.Wait()
}

// SetRate sets the combined limit for outgoing clones, in bytes per second. It also applies to
// clones in progress.
func (s *Rebuilder) SetRate(maxRate int64) { s.pacer.limit(maxRate) }

// Progress returns the progress of the current rebuild for display, or nil if there is none.
func (s *Rebuilder) Progress() *api.RebuildProgress {
	return s.replay.status(s.verifier.status(s.clone.status()))
}

// Through returns a log position that covers the latest clone: no transaction in the cloned data
// has a later position.
func (s *Rebuilder) Through() paxos.Instance { return s.clone.throughInstance() }
