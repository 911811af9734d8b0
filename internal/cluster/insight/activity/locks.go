package activity

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/clients/sessions"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// After a sample of the locks, the next one waits locksDuty times as long as it took, up to maxLocksPause.
	locksDuty     = 50
	maxLocksPause = 3 * time.Second
	// locksValidFor is how long the last sample is reported if no other succeeds.
	locksValidFor = 15 * time.Second
	// deadlockEvery is the minimum interval between two readings of the latest deadlock.
	deadlockEvery = 10 * time.Second
)

// lockWatcher samples the sessions of this node's server. Its findings are only reported: a lock follows the
// workload, so neither a failover nor another node would help.
type lockWatcher struct {
	self     paxos.NodeID
	server   *diagnostics.Queries
	local    func(context.Context) sessions.Local
	isMaster func() bool
	log      *slog.Logger

	latest   atomic.Pointer[lockReport]
	deadlock atomic.Pointer[api.Deadlock]

	blockers blockers
	// deadlockSeen is when the count of deadlocks last rose, and deadlockRead when the latest one was last read.
	deadlockSeen, deadlockRead time.Time
}

type lockReport struct {
	at        time.Time
	load      *api.SessionLoad
	deadlocks uint64
	problems  []api.Problem
}

// current returns the latest report, or the zero value if it is outdated.
func (w *lockWatcher) current() lockReport {
	if r := w.latest.Load(); r != nil && time.Since(r.at) < locksValidFor {
		return *r
	}
	return lockReport{}
}

func (w *lockWatcher) run(ctx context.Context) {
	var due time.Time
	for range retry.Every(ctx, sampleEvery) {
		now := time.Now()
		undecided := len(w.blockers) > 0 && len(w.current().problems) == 0 // a pause would delay the report
		if now.Before(due) && !undecided {
			continue
		}
		if err := w.measure(ctx, now); err != nil {
			w.log.Debug("lock waits not read", telemetry.KeyError, err)
		}
		due = now.Add(min(locksDuty*time.Since(now), maxLocksPause))
	}
}

func (w *lockWatcher) measure(ctx context.Context, now time.Time) error {
	processes, err := w.server.States(ctx)
	if err != nil {
		return err
	}
	locks, err := w.server.LastingContention(ctx, processes, sampleEvery)
	if err != nil {
		return err
	}
	counters, err := w.server.TransactionCounters(ctx)
	if err != nil {
		return err
	}
	s, before := lockSample{now, processes, locks}, w.current()
	r := &lockReport{at: now, load: s.load(), deadlocks: counters.Deadlocks}
	r.load.HistoryLength = counters.HistoryLength
	if last := w.latest.Load(); last != nil && r.deadlocks > last.deadlocks {
		r.load.Deadlocks = thousandths(float64(r.deadlocks-last.deadlocks) / now.Sub(last.at).Seconds())
		w.deadlockSeen = now
	}
	if before.load == nil {
		w.blockers = blockers{}
	}
	if lasting := w.blockers.observe(s); len(lasting) > 0 && w.isMaster() {
		clients := w.local(ctx).Clients
		for _, p := range lasting {
			r.problems = append(r.problems, s.report(p, clients))
		}
	}
	w.latest.Store(r)
	if len(r.problems) > 0 && len(before.problems) == 0 {
		p := r.problems[0]
		w.log.Warn("sessions wait behind a lock", telemetry.KeyProblem, p.Name, telemetry.KeyReason, p.Reason, telemetry.KeyHint, p.Hint)
	}
	return w.readDeadlock(ctx, now)
}

// readDeadlock stores the latest deadlock, if there is a new one.
func (w *lockWatcher) readDeadlock(ctx context.Context, now time.Time) error {
	if !w.deadlockSeen.After(w.deadlockRead) || now.Sub(w.deadlockRead) < deadlockEvery {
		return nil
	}
	w.deadlockRead = now
	parties, err := w.server.LastDeadlock(ctx)
	if len(parties) == 0 {
		return err
	}
	d := &api.Deadlock{Member: w.self, Time: w.deadlockSeen.UTC()}
	for _, p := range parties {
		d.Transactions = append(d.Transactions, api.DeadlockTransaction{
			Connection: p.Connection, Statement: rowdata.Value(p.Statement), RolledBack: p.RolledBack,
		})
	}
	w.deadlock.Store(d)
	return nil
}

func (s lockSample) load() *api.SessionLoad {
	var l api.SessionLoad
	oldest := s.Transactions[preparedXA]
	for id, p := range s.processes {
		if diagnostics.IsSystem(p) {
			continue
		}
		oldest = max(oldest, s.Transactions[id])
		if s.Waits[id].Lock != "" {
			l.Waiting++
		} else if p.Statement != "" {
			l.Running++
		}
	}
	if !s.Approximate {
		l.OldestTransaction = &oldest
	}
	return &l
}

// Problems returns a problem for each session that has long been blocking others on the master.
func (r *Recorder) Problems() []api.Problem { return slices.Clone(r.locks.current().problems) }

// ServerLoad returns the sessions of this node's server, or nil if they are unknown, and its deadlocks since its start.
func (r *Recorder) ServerLoad() (*api.SessionLoad, uint64) {
	latest := r.locks.current()
	return latest.load, latest.deadlocks
}
