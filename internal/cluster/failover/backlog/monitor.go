package backlog

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

const (
	period = time.Second
	// scanBudget limits the time spent reading the log in each period.
	scanBudget = 500 * time.Millisecond
	// staleAfter is the age at which a measurement is no longer reported. Measurements become that
	// old if the server hangs, for example.
	staleAfter = 10 * time.Second
)

// State is what the control loop knows about the local server.
type State struct {
	Replicating bool
	// Lagging is true if the server has had a backlog for long enough that the backlog should be
	// measured.
	Lagging  bool
	Executed *gtid.Set
	Pending  uint64
	// Alter is the statement that the server executes concurrently with the master, or nil.
	Alter *queryevent.Execution
}

// Options are the dependencies of a Monitor.
type Options struct {
	State   func() State
	Journal *journal.Journal
	Log     journal.Log
	Replica *applier.Replica
	Logger  *slog.Logger
}

// Report is the result of one measurement. Its fields are nil if there is nothing to report.
type Report struct {
	Backlog *api.Backlog
	// Alter is the progress of the concurrent ALTER TABLE. Once the master has committed that
	// statement, it is reported in Backlog instead.
	Alter *api.Operation

	at time.Time
}

// Monitor measures the backlog of the local server. While there is no backlog, it neither queries
// the server nor reads the log. The Report method is safe for concurrent use. All state other than
// the latest report is used only by Run.
type Monitor struct {
	o      Options
	report atomic.Pointer[Report]

	estimator  estimator
	scanner    *scanner     // nil while there is no backlog
	executed   uint64       // number of transactions that the server had executed at the previous measurement
	stalled    *transaction // a small transaction that has occupied the applier for a whole measurement period
	alter      *queryevent.Execution
	alterSince time.Time
	alterRan   bool // true once the concurrent ALTER TABLE has reported progress; any later lock wait is for the statement's final exclusive lock
}

// NewMonitor returns a Monitor. It reports nothing until Run is called.
func NewMonitor(o Options) *Monitor { return &Monitor{o: o} }

// Report returns the latest measurement.
func (m *Monitor) Report() Report {
	if r := m.report.Load(); r != nil && time.Since(r.at) < staleAfter {
		return *r
	}
	return Report{}
}

// Run measures until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for range retry.Every(ctx, period) {
		r, err := m.measure(ctx, m.o.State())
		if err != nil {
			m.o.Logger.Debug("backlog not measured", telemetry.KeyError, err)
			m.forget()
		}
		r.at = time.Now()
		m.report.Store(&r)
	}
}

func (m *Monitor) forget() {
	m.scanner = nil
	m.stalled = nil
	m.executed = 0
	m.estimator.idle()
}

func (m *Monitor) measure(ctx context.Context, s State) (r Report, err error) {
	if !s.Replicating {
		s = State{}
	}
	if s.Alter != m.alter {
		m.alter = s.Alter
		m.alterSince = time.Now()
		m.alterRan = false
	}
	var appliers []applier.Thread
	if s.Alter != nil || s.Lagging {
		if appliers, err = m.o.Replica.Appliers(ctx); err != nil {
			return r, err
		}
	}
	alter, appliers := splitAlter(appliers)
	if s.Alter != nil {
		op := describeStatement(string(s.Alter.Text), s.Alter.Mode(), s.Alter.Schema)
		op.Elapsed = api.Seconds(time.Since(m.alterSince))
		op.Progress = progress(alter.Completed, alter.Estimated)
		op.Waiting = alter.WaitsForLock
		r.Alter, m.alterRan = &op, m.alterRan || alter.Completed > 0
	}
	if !s.Lagging {
		m.forget()
		return r, nil
	}
	o, err := m.readLog(ctx, s)
	if err == nil && o.current != nil {
		err = m.readProgress(ctx, &o, appliers)
	}
	if err != nil {
		return r, err
	}
	if r.Alter != nil && o.current != nil && o.lock == "" && o.current.op.Table == r.Alter.Table && o.current.op.Statement == r.Alter.Statement {
		if err := m.readCommittedAlter(ctx, &o, alter); err != nil {
			return r, err
		}
		r.Alter = nil
	}
	o.at = time.Now()
	r.Backlog = m.estimator.estimate(o)
	return r, nil
}

// readCommittedAlter records in o the progress and lock waits of an ALTER TABLE that this follower
// started early, and that the master has now committed. The statement is part of the backlog from
// then on, because ordinary replication waits for it to finish.
func (m *Monitor) readCommittedAlter(ctx context.Context, o *observation, alter applier.Thread) error {
	if !alter.WaitsForLock {
		o.completed = alter.Completed
		o.total = alter.Estimated
		o.began = m.alterSince
		return nil
	}
	if m.alterRan {
		o.completed = 1
		o.total = 1
		o.began = m.alterSince
	}
	holder, err := m.o.Replica.LockHolder(ctx, alter.Session)
	o.lock, o.lockDelay = metadataLock(holder)+heldBy(holder), known(applier.LockTolerance)
	return err
}

// splitAlter separates the applier worker that runs the concurrent ALTER TABLE from the workers of
// ordinary replication.
func splitAlter(appliers []applier.Thread) (alter applier.Thread, others []applier.Thread) {
	for _, a := range appliers {
		if a.Channel == applier.AlterChannel {
			alter = a
		} else {
			others = append(others, a)
		}
	}
	return alter, others
}

// readLog determines which transactions are pending.
func (m *Monitor) readLog(ctx context.Context, s State) (o observation, err error) {
	ctx, cancel := context.WithTimeout(ctx, scanBudget)
	defer cancel()
	o = observation{executed: s.Executed.Count(), pending: s.Pending}
	// The applier counts as stalled if it has made no progress since the previous measurement.
	//
	// The first measurement of a backlog has no previous one, but is taken only after the server
	// has lagged for a while. If only a few transactions are pending even then, the first of them
	// must be slow, so the applier also counts as stalled.
	stalled := o.executed == m.executed || (m.scanner == nil && o.pending <= fewTransactions)
	m.executed = o.executed
	if m.scanner == nil {
		if m.scanner, err = newScanner(m.o.Journal, m.o.Log, s.Executed); err != nil {
			return o, err
		}
	}
	if o.scanned, err = m.scanner.advance(ctx, s.Executed); err != nil {
		return o, err
	}
	o.queued = m.scanner.long
	switch {
	case len(o.queued) > 0 && o.queued[0].isNext(s.Executed):
		o.current, o.queued = o.queued[0], o.queued[1:]
	case stalled:
		if m.stalled == nil || s.Executed.Contains(m.stalled.gtid) {
			m.stalled, err = m.oldest(ctx, s.Executed)
		}
		o.current = m.stalled
	}
	return o, err
}

func (m *Monitor) oldest(ctx context.Context, executed *gtid.Set) (*transaction, error) {
	s, err := newScanner(m.o.Journal, m.o.Log, executed)
	if err != nil {
		return nil, err
	}
	return s.oldest(ctx, executed)
}

// readProgress queries the progress of the current transaction, and whether the applier is waiting
// for a lock.
func (m *Monitor) readProgress(ctx context.Context, o *observation, appliers []applier.Thread) (err error) {
	if o.current.cause == api.CauseStatement {
		for _, a := range appliers {
			if a.Estimated > 0 {
				o.completed, o.total = a.Completed, a.Estimated
			}
		}
	} else {
		var waits bool
		if o.completed, waits, err = m.o.Replica.AppliedRows(ctx); err != nil {
			return err
		}
		o.total = o.current.changes
		if waits {
			o.lock, o.lockDelay = "a row lock", known(applier.LockTolerance)
		}
	}
	i := slices.IndexFunc(appliers, func(a applier.Thread) bool { return a.WaitsForLock })
	if i < 0 {
		return nil
	}
	holder, err := m.o.Replica.LockHolder(ctx, appliers[i].Session)
	o.lock, o.lockDelay = metadataLock(holder)+heldBy(holder), known(applier.LockTolerance)
	if m.alter != nil { // the delay is unknown: the concurrent ALTER TABLE may hold the lock, and a promotion kills only client sessions that hold locks
		o.lock, o.lockDelay = metadataLock(holder)+" while an ALTER TABLE runs", api.Estimate{}
	}
	return err
}

func metadataLock(h applier.LockHolder) string {
	if h.Session == 0 {
		return "a metadata lock"
	}
	return "a metadata lock on " + tableText(h.Table.Schema, h.Table.Name)
}

func heldBy(h applier.LockHolder) string {
	if h.Session == 0 {
		return ""
	}
	return fmt.Sprintf(" that session %d holds", h.Session)
}
