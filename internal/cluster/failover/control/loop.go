package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/verify/errant"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The loop's intervals and limits.
const (
	tickSteady = 100 * time.Millisecond // loop interval while nothing is in progress
	tickMoving = 10 * time.Millisecond  // loop interval during a promotion or a switchover
	maxRounds  = 16                     // limit on consecutive decisions per iteration; needing more is a bug
)

// loop is the node's control loop: it repeatedly calls decide.Decide and executes the resulting
// actions. Only the goroutine that runs loop.serve may use its fields, except for the fields inbox,
// last and moved. Other goroutines post functions to the inbox, which that goroutine then runs.
type loop struct {
	o   Options
	log *slog.Logger

	inbox
	last  atomic.Pointer[Snapshot]
	moved notify.Wakeup // signals a change that should be announced to the other members

	ctx         context.Context
	now         time.Time // the time of this iteration, or of the last posted event
	refreshedAt time.Time // the time of the last refresh
	caughtUp    bool      // the journal includes everything that was chosen when the node started
	problems    []decide.Problem

	members     members
	lead        leadership
	server      server
	tail        tailState
	data        data
	health      healthState
	clients     clients
	importWatch importWatch
	work        work
	requests    requests
	report      reports
	outage      outage
}

func newLoop(o Options) *loop {
	l := &loop{
		o: o, log: o.Logger, inbox: newInbox(), moved: notify.NewWakeup(),
		members: members{self: o.Self}, lead: newLeadership(),
		report: reports{to: o.Reporter, time: timeline{log: o.Logger}},
		data:   data{unverified: o.Unverified, inherited: o.Unverified, fromLog: o.FromLog},
	}
	if o.HasData {
		l.server.succeeded(decide.KindInitEngine, time.Time{})
	}
	return l
}

// serve runs until ctx is canceled or the node has stopped.
func (l *loop) serve(ctx context.Context) {
	defer close(l.done)
	l.ctx = ctx
	l.takeAll() // run the functions that were queued before the first decision
	phase := retry.NewPhase()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := l.o.Consensus.Changed()
		l.iterate()
		if l.requests.stopped(l.work.busy, l.server.view.State) {
			return
		}
		timer.Reset(phase.UntilTick(l.pace()))
		select {
		case <-ctx.Done():
			return
		case f := <-l.calls:
			f()
		case <-changed:
		case <-timer.C:
		}
		l.takeAll()
	}
}

func (l *loop) pace() time.Duration {
	if (l.lead.view.Self && l.clients.gate != decide.GateOpen && l.importWatch.view != decide.ImportReplicating) ||
		l.requests.switchover != nil || l.requests.stopping {
		return tickMoving
	}
	return tickSteady
}

// iterate refreshes the state and executes decisions until no actions remain, then publishes a
// snapshot.
func (l *loop) iterate() {
	for range maxRounds {
		l.refresh(time.Now())
		view := l.view()
		acts := decide.Decide(view)
		if err := decide.Check(view, acts); err != nil {
			panic(fmt.Sprintf("control: %v", err))
		}
		l.problems = nil
		moved := false
		for _, a := range acts {
			if r, ok := a.(decide.Report); ok {
				l.problems = append(l.problems, r.Problem)
				continue
			}
			moved = true
			l.log.Debug("decided", telemetry.KeyAction, a.String())
			l.execute(a)
		}
		if !moved {
			break
		}
	}
	l.observe()
	l.publish()
}

// view assembles the input of decide.Decide from the loop's parts.
func (l *loop) view() decide.View {
	v := decide.View{
		Self: l.members.self, Member: l.members.member, Role: l.members.role, Wants: l.members.wants, Removed: l.members.removed, Peers: l.members.peers,
		ImportState: l.importWatch.view, ReadOnly: l.o.ReadOnly != nil && l.o.ReadOnly(),
		Rank: l.o.rank(l.members.self), FailoverBlocked: l.o.FailoverBlocked != nil && l.o.FailoverBlocked(), Paused: l.o.Paused != nil && l.o.Paused(),
		Lead: l.lead.view, Epoch: l.lead.epoch, Candidacy: l.lead.candidacy,
		Engine: l.server.at(l.now), Tail: l.tail.view, Rebuild: l.data.view, Health: l.health.list,
		Gate: l.clients.gate, Drained: l.clients.drained, Reads: l.clients.reads, Route: l.clients.route,
		Busy: l.work.busy, Failed: l.work.at(l.now),
		Switch: l.requests.at(l.now), Stopping: l.requests.stopping,
	}
	v.Engine.Stalled, v.Engine.Hung = l.health.has(problem.EngineStalled), l.health.hang.hung
	if v.Stopping {
		v.StopLeft = until(l.requests.stopAt, l.now)
	}
	if v.Epoch.State == decide.EpochChosen && !v.Engine.Applied {
		v.Engine.Lagging = l.now.Sub(l.lead.chosenAt)
	}
	return v
}

// observe polls the server's state in the background, with at most one query in flight.
func (l *loop) observe() {
	read, _, _ := l.o.Journal.Position()
	if !l.server.beginPoll(l.now, read) {
		return
	}
	run, steps := l.server.run, l.work.steps
	last, reusable := l.server.reusableObservation(l.now, read, steps)
	go func() {
		ctx, cancel := context.WithTimeout(l.ctx, observeTimeout)
		defer cancel()
		if reusable {
			if readOnly, err := l.o.Server.ObserveReadOnly(ctx); err == nil && readOnly == last.ReadOnly {
				l.post(func() { l.observed(run, steps, last, nil) })
				return
			}
		}
		o, err := l.o.Server.Observe(ctx)
		l.post(func() {
			l.server.noteFullPoll(fullPoll{run: run, steps: steps, through: read, at: time.Now(), valid: err == nil})
			l.observed(run, steps, o, err)
		})
	}()
}

// observed processes the result of polling mysqld. If a slow action ran during the poll, the polled
// read-only mode and replication status may be outdated. They are then ignored, and only the
// server's progress is recorded.
func (l *loop) observed(run, steps int, o Observation, err error) {
	if !l.server.endPoll(run) {
		return
	}
	if err != nil {
		l.log.Debug("mysqld does not respond", telemetry.KeyError, err)
		if wire.IsServerError(err) || errors.Is(err, errant.ErrReused) {
			l.health.refused()
		}
		return
	}
	now := time.Now()
	read, _, _ := l.o.Journal.Position()
	known := l.caughtUp && l.tail.view == decide.TailOff && !l.server.view.Dirty
	l.server.recordProgress(o, logSample{read, l.o.Journal.Executed(), now}, known && read >= l.data.cloneEnd && !l.lead.view.Self)
	l.health.answered()
	if known {
		l.report.judge(l.o.Journal, o.Executed)
	}
	l.checkNewDataCaughtUp(read)
	if steps != l.work.steps || l.work.busy != "" {
		return
	}
	if l.server.reconcile(o, l.now, l.log) {
		l.applyKeepsFailing(o.ReplicaError)
	}
}
