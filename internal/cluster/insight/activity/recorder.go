// Package activity records the load of the cluster and the statements that cause the load, in a
// fixed amount of memory. It also lists the sessions that are running statements or blocking other
// sessions.
//
// Each member announces its own load, and records the load of all members. Any member can therefore
// show the history, and a restarted member fetches the history from the other members. Statement
// statistics stay on the member that ran the statements, but the others copy the master's last few
// minutes. Each member also saves its history in a fixed number of files. Sample statements contain
// row data, so they stay in mysqld's memory. Nothing here needs a quorum.
package activity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/clients/sessions"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// sampleEvery is the interval at which the load is sampled. digestsEvery is the interval at
	// which the statement digests are sampled.
	sampleEvery, digestsEvery = 2 * time.Second, 10 * time.Second
	// resetEvery is the minimum interval between two resets of the server's statement digest table,
	// which is emptied when it overflows.
	resetEvery = time.Minute
	// callTimeout is how long a member may take to respond, so that a hung member does not fail the
	// whole request.
	callTimeout = 3 * time.Second
	// histogramsWithin limits the time spent reading latency histograms each time the statement
	// digests are read. The limit matters on an overloaded server.
	histogramsWithin = time.Second
)

var (
	callHistory  = peers.Declare[historyQuery, history]("load_history")
	callTop      = peers.Declare[topQuery, topAnswer]("top_sql")
	callPlan     = peers.Declare[api.PlanQuery, api.StatementPlan]("statement_plan")
	callPatterns = peers.Declare[string, []digestPattern]("digest_patterns") // takes a prefix of a digest
	callSessions = peers.Declare[api.SessionQuery, api.ActiveSessions]("active_sessions")
)

// Options configures a Recorder.
type Options struct {
	Self  paxos.NodeID
	Peers *peers.Peers
	Proxy *proxy.Proxy
	// Sessions returns this node's part of a list of sessions.
	Sessions func(context.Context) sessions.Local
	// Server queries this node's mysqld. It is nil on a witness.
	Server *diagnostics.Queries
	// IsMaster reports whether this node accepts writes.
	IsMaster func() bool
	// Status returns this node's view of the cluster.
	Status func(context.Context) (api.Status, error)
	// CommitTime returns the 95th percentile of the recent waits for a quorum.
	CommitTime func() time.Duration
	Record     func(events.Event)
	// EpochAfter is journal.EpochAfter.
	EpochAfter func(paxos.Instance) (begin paxos.Instance, number uint64, err error)
	// Dir is the directory for the saved history. Its parent must exist.
	Dir    string
	Keys   *keystore.Store
	Logger *slog.Logger
}

// Recorder records the load of the cluster, and needs no quorum. It is safe for concurrent use.
type Recorder struct {
	o        Options
	started  time.Time
	load     atomic.Pointer[api.Load]
	split    atomic.Pointer[api.SplitReads]
	sessions sessionCache
	locks    lockWatcher
	failures atomic.Value // []api.ErrorCount

	// explaining is held while a statement is explained.
	explaining chan struct{}
	// restored is closed when Run has read the saved history.
	restored chan struct{}

	mu        sync.Mutex
	history   history
	loadSaved time.Time // the history before this time is saved
	masters   masterCopies

	digestsMu      sync.Mutex // held while the server is queried
	statements     statements
	sampled, reset time.Time
	since          time.Time // the time at which the statement statistics begin
}

// New returns a Recorder, and registers the calls that it answers for other members.
func New(o Options) *Recorder {
	r := &Recorder{o: o, started: time.Now(), sessions: sessionCache{self: o.Self, server: o.Server, local: o.Sessions}}
	r.since = r.started
	r.locks = lockWatcher{self: o.Self, server: o.Server, local: o.Sessions, isMaster: o.IsMaster, log: o.Logger}
	r.loadSaved = r.started
	r.statements.started = r.started
	r.explaining, r.restored = make(chan struct{}, 1), make(chan struct{})
	callPlan.Handle(o.Peers, r.ownPlan)
	callHistory.Handle(o.Peers, func(_ context.Context, _ paxos.NodeID, q historyQuery) (history, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		return *r.history.part(q), nil
	})
	callTop.Handle(o.Peers, r.ownTop)
	callMasterReads.Handle(o.Peers, r.ownMasterReads)
	callPatterns.Handle(o.Peers, r.sessions.patterns)
	callSessions.Handle(o.Peers, func(ctx context.Context, from paxos.NodeID, q api.SessionQuery) (api.ActiveSessions, error) {
		list, err := r.sessions.list(ctx, from, q)
		list.Deadlock = r.locks.deadlock.Load()
		return list, err
	})
	return r
}

// Load returns this member's latest load, or nil before the first measurement.
func (r *Recorder) Load() *api.Load { return r.load.Load() }

// StatementErrors returns the errors that this member's clients have received in the last minute.
func (r *Recorder) StatementErrors() []api.ErrorCount {
	list, _ := r.failures.Load().([]api.ErrorCount)
	return list
}

// SplitReads returns the latest read counts of this member's read/write splitting port, or nil if
// the port has not served any read.
func (r *Recorder) SplitReads() *api.SplitReads { return r.split.Load() }

// Run samples the load and the statement statistics until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	r.restore(time.Now())
	close(r.restored)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { r.fetchHistory(ctx) })
	wg.Go(func() { r.copyMaster(ctx) })
	if r.o.Server != nil {
		wg.Go(func() { r.locks.run(ctx) })
		wg.Go(func() {
			for range everyStep(ctx, digestsEvery) {
				r.digestsMu.Lock()
				_ = r.sampleDigests(ctx) // ignore the error; if it persists, TopSQL reports it
				r.digestsMu.Unlock()
			}
		})
	}
	var queries uint64
	outcomes := sessionOutcomes{epochAfter: r.o.EpochAfter}
	var reads readWindow
	finished := statementWindow{{Start: r.started}}
	last := r.started
	for range everyStep(ctx, sampleEvery) {
		now, stats := time.Now(), r.o.Proxy.Stats()
		total := stats.RW.Queries + stats.RO.Queries
		clients := slices.DeleteFunc(r.o.Proxy.Clients(), func(c proxy.Client) bool { return c.Link })
		statements, failures := finished.observe(now, stats.Statements)
		r.failures.Store(failures)
		r.load.Store(&api.Load{
			Statements: statements, Sessions: r.locks.current().load,
			Queries: float64(total-queries) / now.Sub(last).Seconds(), Connections: len(clients),
			CommitMS: float64(r.o.CommitTime()) / float64(time.Millisecond),
		})
		queries, last = total, now
		followerReads := r.o.Proxy.FollowerReads() // read this count before the total, so that it cannot exceed the total
		split := reads.observe(now, r.o.Proxy.SplitReads(), followerReads)
		if split != nil {
			split.OnMaster = readsByReason(r.o.Proxy.MasterReads())
		}
		r.split.Store(split)
		if st, err := r.o.Status(ctx); err == nil {
			r.addLoad(now, st.Members)
			for _, e := range outcomes.observe(now, st.Members, r.o.Proxy.TakeOutcomes()) {
				r.o.Record(e)
			}
		}
	}
}

func (r *Recorder) addLoad(now time.Time, members []api.MemberStatus) {
	var loads []api.MemberLoad
	for _, m := range members {
		if m.Alive && m.Load != nil {
			loads = append(loads, api.MemberLoad{ID: m.ID, Load: *m.Load, Lag: m.LagSeconds, DiskFree: m.DiskFree})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.add(now.Add(sampleEvery/2), loads) // add half an interval, because a tick can arrive just before its time step begins
}

// fetchHistory asks the other members for the load history from before this node started. It waits
// until one of those members is reachable.
func (r *Recorder) fetchHistory(ctx context.Context) {
	for range retry.Every(ctx, sampleEvery) {
		st, err := r.o.Status(ctx)
		if err != nil || !slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.ID != r.o.Self && m.Alive && m.Load != nil }) {
			continue
		}
		var got []history
		for _, x := range loadResolutions {
			parts, _ := callHistory.AskOthers(ctx, r.o.Peers, historyQuery{x.step})
			got = append(got, parts...)
		}
		r.mu.Lock()
		for i := range got {
			r.history.extend(&got[i], time.Now())
			r.loadSaved = time.Time{}
		}
		r.mu.Unlock()
		if len(got) > 0 || time.Since(r.started) > time.Minute {
			return
		}
	}
}

// History returns the load of all members in a time range. It serves api.GetLoadHistory.
func (r *Recorder) History(span api.TimeRange) api.History {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history.read(span, time.Now())
}

// sampleDigests reads the server's statistics. The caller holds digestsMu.
func (r *Recorder) sampleDigests(ctx context.Context) error {
	now := time.Now()
	digests, err := r.o.Server.Digests(ctx, min(now.Sub(r.sampled), api.HistoryLength)+digestsEvery)
	if err != nil {
		return err
	}
	r.sampled = now
	for _, d := range r.statements.busiest(digests) {
		if d.Latency, err = r.o.Server.Latency(ctx, d.Schema, d.Digest); err != nil || time.Since(now) > histogramsWithin {
			break // record the totals without histograms; api.Percentiles reports how many executions were measured
		}
	}
	// The digests are read just after a time step begins, but their growth belongs to the previous
	// step. Subtract a second, so that a reading at 12:00:10 is recorded in the step that began at
	// 12:00:00.
	if full := r.statements.add(now.Add(-time.Second), digests); full && now.Sub(r.reset) > resetEvery {
		r.reset = now
		return r.o.Server.ResetDigests(ctx)
	}
	return nil
}

// topAnswer is one member's part of api.TopSQL.
type topAnswer struct {
	Statements []stats  `json:"statements"`
	Incomplete []string `json:"incomplete"`
}

// startSlack is a tolerance for members that started recently. A member's statistics are marked as
// incomplete only if the member started more than startSlack after the beginning of the requested
// time range.
const startSlack = time.Minute

func (r *Recorder) ownTop(ctx context.Context, _ paxos.NodeID, q topQuery) (a topAnswer, err error) {
	select {
	case <-r.restored:
	default:
		return a, errors.New("it is starting")
	}
	r.digestsMu.Lock()
	defer r.digestsMu.Unlock()
	if r.o.Server != nil && time.Since(r.sampled) > sampleEvery && q.To.After(r.sampled) {
		if err := r.sampleDigests(ctx); err != nil {
			a.Incomplete = append(a.Incomplete, fmt.Sprintf("member %d: %v", r.o.Self, err))
		}
	}
	if r.since.After(q.From.Add(startSlack)) {
		a.Incomplete = append(a.Incomplete, fmt.Sprintf("the history of member %d begins %v ago", r.o.Self, time.Since(r.since).Round(time.Second)))
	}
	var ok bool
	if a.Statements, ok = r.statements.read(q, r.o.Self); !ok {
		return a, errors.New("the time range or its step is not supported")
	}
	return a, nil
}

// TopSQL returns the statements that took the most time on all members in a time range. It serves
// api.GetTopSQL.
func (r *Recorder) TopSQL(ctx context.Context, span api.TimeRange) api.TopSQL {
	q := newTopQuery(span, time.Now())
	masterReads := make(chan []api.MasterRead, 1)
	go func() { masterReads <- r.masterReads(ctx) }()
	all, incomplete := r.rank(ctx, q)
	res := api.TopSQL{TimeRange: q.TimeRange, Step: api.Seconds(q.Step), Statements: []api.StatementStats{}, Incomplete: incomplete}
	res.MasterReads = <-masterReads
	addDigests(res.MasterReads, all)
	for _, s := range all.top(maxListed) {
		res.Statements = append(res.Statements, s.StatementStats)
	}
	return res
}

// Seen returns the applications' statements in the history, which omits those that took little time. The second result
// explains any gaps.
func (r *Recorder) Seen(ctx context.Context) (list []api.Statement, incomplete []string) {
	now := time.Now()
	all, incomplete := r.rank(ctx, newTopQuery(api.TimeRange{From: now.Add(-api.HistoryLength), To: now}, now))
	for _, s := range all.top(len(all)) {
		if !s.System && s.Text != "" {
			list = append(list, s.Statement)
		}
	}
	return list, incomplete
}

// rank sends a query for statement statistics to all members, and adds up their responses. The
// second result explains any gaps in the statistics, such as a member that did not respond.
func (r *Recorder) rank(ctx context.Context, q topQuery) (all ranking, incomplete []string) {
	all = ranking{}
	replies, err := askServers(ctx, r.o, callTop, q)
	if err != nil {
		return all, []string{err.Error()}
	}
	for _, reply := range replies {
		if reply.Err != nil {
			r.mu.Lock()
			reply.Value = r.masters.read(q, reply.Node, reply.Err)
			r.mu.Unlock()
		}
		incomplete = append(incomplete, reply.Value.Incomplete...)
		for _, s := range reply.Value.Statements {
			s.Truncated = truncated(s.Text)
			if !strings.HasPrefix(s.Digest, q.Digest) {
				continue
			}
			all.add(s.Statement, s)
		}
	}
	return all, slices.Compact(incomplete)
}

// ActiveSessions lists the sessions of all members, those that block others first. It serves
// api.ListActiveSessions.
func (r *Recorder) ActiveSessions(ctx context.Context, q api.SessionQuery) api.ActiveSessions {
	replies, err := askServers(ctx, r.o, callSessions, q)
	answers, failed := peers.Split(replies)
	if err != nil {
		failed = []string{err.Error()}
	}
	res := api.ActiveSessions{Sessions: []api.ActiveSession{}, Incomplete: failed}
	for _, a := range answers {
		res.Sessions, res.Incomplete = append(res.Sessions, a.Sessions...), append(res.Incomplete, a.Incomplete...)
		res.Total = res.Total + a.Total
		res.Running = res.Running + a.Running
		res.Waiting = res.Waiting + a.Waiting
		if a.Deadlock != nil && (res.Deadlock == nil || a.Deadlock.Time.After(res.Deadlock.Time)) {
			res.Deadlock = a.Deadlock
		}
	}
	res.Sessions = mergeSessions(res.Sessions)
	slices.SortFunc(res.Sessions, byImportance)
	res.Sessions = res.Sessions[:min(len(res.Sessions), q.Limit)]
	return res
}

// askServers sends a request to every member that runs a mysqld, including this member. It does not
// wait for members that are known to be unreachable.
func askServers[Req, Res any](ctx context.Context, o Options, method peers.Method[Req, Res], req Req) ([]peers.Reply[Res], error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	members, err := servers(ctx, o)
	var alive []paxos.NodeID
	var unreachable []peers.Reply[Res]
	for _, m := range members {
		if m.Alive {
			alive = append(alive, m.ID)
		} else {
			unreachable = append(unreachable, peers.Reply[Res]{Node: m.ID, Err: errUnreachable})
		}
	}
	return append(method.CallEach(ctx, o.Peers, alive, req), unreachable...), err
}

var errUnreachable = errors.New("it is unreachable")

// servers returns the members that run a mysqld.
func servers(ctx context.Context, o Options) ([]api.MemberStatus, error) {
	st, err := o.Status(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(st.Members, func(m api.MemberStatus) bool { return m.Role == api.RoleName(paxos.Witness) }), nil
}
