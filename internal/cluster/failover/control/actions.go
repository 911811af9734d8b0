package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// attachTimeout is how long the server may take to accept the connection of the tail. The tail is
// the agent's semi-sync replica, which reads the server's binary log.
const attachTimeout = 10 * time.Second

// actionTimeouts holds the timeout of each slow action. An action that times out counts as failed
// and is retried.
var actionTimeouts = map[decide.Kind]time.Duration{
	decide.KindInitEngine:    5 * time.Minute,
	decide.KindStartEngine:   7 * 24 * time.Hour, // long, because a separate check aborts a start that makes no progress
	decide.KindStopEngine:    7 * 24 * time.Hour, // long, because a separate check ends a shutdown that makes no progress
	decide.KindStartReplica:  30 * time.Second,
	decide.KindStopReplica:   time.Minute,
	decide.KindAttachTail:    7 * 24 * time.Hour, // attaching may first restart the server; attachTimeout limits the connection itself
	decide.KindDetachTail:    5 * time.Second,
	decide.KindMakeWritable:  10 * time.Second,
	decide.KindMakeReadOnly:  10 * time.Second,
	decide.KindFence:         10 * time.Second,
	decide.KindEnableEvents:  10 * time.Second,
	decide.KindDisableEvents: 10 * time.Second,
	decide.KindRepositionLog: time.Minute,
	decide.KindFetchCopy:     7 * 24 * time.Hour, // long, because a separate check aborts a stalled clone
	decide.KindAdoptCopy:     10 * time.Minute,
	decide.KindSetAside:      20 * time.Minute, // this action initializes a data directory and starts a server on it
}

// execute runs a fast action immediately, or starts a slow one.
func (l *loop) execute(a decide.Action) {
	switch a := a.(type) {
	case decide.CloseGate:
		if a.Brief {
			l.o.Gate.Pause(a.Reason)
		} else {
			l.o.Gate.Close(a.Reason)
		}
		l.clients.pause(a.Brief, l.lead.epoch.Own)
		view := l.view() // the report needs the view from before the gate is marked as closed
		l.report.gateClosed(&view, l.tail.explain(a.Reason), l.health.stalled())
		l.log.Info("gate closed", telemetry.KeyReason, a.Reason)
		l.clients.set(decide.GateClosed)
	case decide.OpenGate:
		if l.clients.paused != l.lead.epoch.Own {
			l.clients.endPause(l.o.Gate, "a new epoch has begun")
		}
		l.o.Gate.Open(l.lead.term)
		l.clients.pause(false, 0)
		l.clients.set(decide.GateOpen)
		l.log.Info("gate opened", telemetry.KeyEpoch, l.lead.epoch.Own)
		l.report.opened(l.lead.epoch.Own, l.outage.latest, time.Now())
	case decide.Drain:
		l.o.Gate.Drain(func() { l.post(func() {}) }) // wake the loop at once, because clients are waiting
		l.clients.set(decide.GateDraining)
	case decide.OpenReads:
		l.o.Gate.OpenReads()
		l.clients.openReads(true)
	case decide.CloseReads:
		l.o.Gate.CloseReads(a.Reason)
		l.clients.openReads(false)
	case decide.RouteTo:
		l.o.Gate.RouteTo(a.Route)
		l.clients.routed(a.Route)
	case decide.SetCandidacy:
		l.o.Consensus.SetCandidacy(a.Candidacy.Electable, a.Candidacy.Delay)
		l.lead.setCandidacy(a.Candidacy)
	case decide.KillEngine:
		if l.health.hang.hung {
			l.report.killedHung(l.lead.epoch.Newest, l.health.silent)
		}
		l.kill(a.Reason)
	case decide.ProposeEpoch:
		l.proposeEpoch(a.Number)
	case decide.HandOver:
		l.handOver(a)
	case decide.AcceptSwitchover:
		l.acceptSwitchover(a.Target)
	case decide.ConfirmSwitchover:
		l.confirmSwitchover()
	case decide.EndSwitchover:
		l.endSwitchover(a.Problem)
	default:
		l.begin(a)
	}
}

func (l *loop) kill(reason string) {
	l.log.Warn("killing mysqld", telemetry.KeyReason, reason)
	l.server.killed()
	l.serverGone()
	l.o.Server.Kill(func(err error) {
		l.log.Error("cannot kill mysqld", telemetry.KeyError, err, telemetry.KeyHint, "check whether the disk of its data directory is hung")
	})
	l.work.abort()
}

// serverGone resets the state of a server that has exited or is about to exit.
func (l *loop) serverGone() {
	l.clients.endPause(l.o.Gate, "mysqld has exited")
	if l.tail.view == decide.TailAttached {
		l.tailGone()
	}
	l.server.gone()
	l.requests.quiet(0)
}

// tailGone records that the node's semi-sync connection to its mysqld (the tail) has stopped. It
// also ends the current epoch. Transactions that the tail has proposed may still enter the log
// until a new epoch begins, so their outcome is unknown until then.
func (l *loop) tailGone() {
	l.o.Tail.Abandon()
	l.tail.failed()
	l.lead.endEpoch()
}

// proposeEpoch proposes the log entry that begins this leader's epoch, that is, its period as the
// master. The epoch stays in the state EpochProposed while the outcome is unknown, and is proposed
// again only if the proposal has failed.
func (l *loop) proposeEpoch(number uint64) {
	// Record the node of the newest epoch as the previous master. Skip this if the epoch was this
	// node's own, and ended only because the server got a new UUID: the node never served as the
	// master in that epoch.
	if l.lead.epoch.State != decide.EpochEnded || l.lead.serverUUID == l.o.Server.ServerUUID() {
		l.report.setPreviousMaster(l.lead.epoch.Node)
	}
	l.lead.propose(number, l.o.Server.ServerUUID())
	term := l.lead.term
	val := entry.Value{Kind: entry.Epoch, Epoch: number, Node: uint64(l.members.self), ServerUUID: l.lead.serverUUID}
	data := val.Encode()
	outcome := func(i paxos.Instance, err error) {
		if !l.lead.waitsFor(term, number) {
			return
		}
		if err != nil {
			l.log.Debug("epoch not chosen", telemetry.KeyEpoch, number, telemetry.KeyError, err)
			time.AfterFunc(tickSteady, func() {
				l.post(func() {
					if l.lead.waitsFor(term, number) {
						l.lead.refused()
					}
				})
			})
			return
		}
		l.lead.placed(i)
		go func() {
			if l.o.Journal.Wait(l.ctx, i) == nil {
				l.post(func() {}) // wake the loop: the epoch can be read now
			}
		}()
	}
	go func() { // Propose blocks when the pipeline is full
		err := l.o.Consensus.Propose(data, func(i paxos.Instance, err error) { go l.post(func() { outcome(i, err) }) })
		if err != nil {
			l.post(func() { outcome(0, err) })
		}
	}()
}

func (l *loop) handOver(a decide.HandOver) {
	l.log.Info("transferring leadership", telemetry.KeyTo, uint64(a.To), telemetry.KeyReason, a.Reason)
	limit := l.now.Add(transferTimeout)
	if err := l.o.Consensus.Transfer(a.To); err != nil {
		l.log.Warn("leadership transfer failed", telemetry.KeyTo, uint64(a.To), telemetry.KeyError, err)
		limit = l.now
	}
	l.lead.offer(a.To, limit)
}

// begin starts a slow action. Only one slow action runs at a time. The action counts as in progress
// until loop.finished is called, even if the server has exited meanwhile.
func (l *loop) begin(a decide.Action) {
	k := a.Kind()
	ctx, cancel := context.WithTimeout(l.ctx, l.requests.timeout(k, l.now))
	l.work.begin(k, cancel)
	l.server.prepare(k)
	switch k {
	case decide.KindAttachTail:
		l.report.judge(l.o.Journal, nil)
		l.report.setMaster(l.lead.epoch.Own, false)
		l.tail.begin()
	case decide.KindFetchCopy:
		l.data.fetch(l.server.view.Errant != "")
	}
	run := l.server.run
	do := l.slow(a)
	go func() {
		defer cancel()
		err := do(ctx)
		l.post(func() { l.finished(k, run, err) })
	}()
}

// slow returns the function that executes a slow action outside the loop's goroutine.
func (l *loop) slow(a decide.Action) func(context.Context) error {
	s := l.o.Server
	switch a := a.(type) {
	case decide.InitEngine:
		unverified := l.data.unverified
		return func(ctx context.Context) error { return s.Init(ctx, unverified) }
	case decide.StartEngine:
		run := l.server.run
		return func(ctx context.Context) error {
			return s.Start(ctx, func(cause error) { l.post(func() { l.exited(run, cause) }) })
		}
	case decide.StopEngine:
		return s.Stop
	case decide.StartReplica:
		return s.StartReplica
	case decide.StopReplica:
		return s.StopReplica
	case decide.AttachTail:
		return l.attach(a.Epoch)
	case decide.DetachTail:
		return l.o.Tail.Detach
	case decide.MakeWritable:
		return s.MakeWritable
	case decide.MakeReadOnly:
		return s.MakeReadOnly
	case decide.Fence:
		return s.Fence
	case decide.EnableEvents:
		return s.EnableEvents
	case decide.DisableEvents:
		return s.DisableEvents
	case decide.FetchCopy:
		return l.fetchCopy
	case decide.AdoptCopy:
		keep := l.data.keep
		return func(ctx context.Context) error { return l.o.Restorer.AdoptCopy(ctx, keep) }
	case decide.SetAside:
		return l.o.Restorer.SetAside
	case decide.RepositionLog:
		return l.repositionLog
	}
	panic(fmt.Sprintf("control: unknown action %s", a))
}

// attach returns a function that connects the node to its mysqld as a semi-sync replica (the tail).
// If the server has not been writable yet, the function first calls Server.OwnPrepared. That lets
// the server's clients finish the XA transactions that were prepared through replication.
func (l *loop) attach(epoch uint64) func(context.Context) error {
	n, clean := l.tail.run, !l.server.view.Dirty
	return func(ctx context.Context) error {
		if clean {
			if err := l.o.Server.OwnPrepared(ctx); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(ctx, attachTimeout)
		defer cancel()
		return l.o.Tail.Attach(ctx, epoch, func(err error) {
			l.post(func() {
				if l.tail.ends(n, err) {
					l.log.Warn("binary log stream ended", telemetry.KeyReason, fmt.Sprint(err))
					l.tailGone()
				}
			})
		})
	}
}

// ErrPostponed is the result of a slow action that has changed nothing, and has not failed. If the action is still
// needed, it begins again at once, so it must wait before it returns this error.
var ErrPostponed = errors.New("the step is postponed")

// finished handles the completion of a slow action.
func (l *loop) finished(k decide.Kind, run int, err error) {
	l.work.end()
	l.now = time.Now()
	if run != l.server.run && k != decide.KindDetachTail { // the server process on which the action ran has exited
		if k == decide.KindAttachTail && err == nil {
			l.tail.failed()
		}
		if k == decide.KindStartEngine && err != nil {
			l.server.killedAtStart()
		}
		return
	}
	if errors.Is(err, ErrPostponed) {
		return
	}
	if err != nil {
		l.failed(k, err)
		return
	}
	l.work.succeeded(k)
	l.succeeded(k)
}

// marks maps each slow action of a promotion to the milestone that its success reaches. The
// milestones divide the promotion into the phases whose durations are reported; see timeline.
var marks = map[decide.Kind]string{
	decide.KindStopReplica: markStopped, decide.KindAttachTail: markAttached, decide.KindMakeWritable: markWritable,
	decide.KindFence: markWritable,
}

func (l *loop) succeeded(k decide.Kind) {
	if k == decide.KindStopEngine {
		l.serverGone()
	}
	l.server.succeeded(k, l.now)
	if mark := marks[k]; mark != "" {
		l.report.time.mark(mark, l.now)
	}
	switch k {
	case decide.KindStartEngine:
		l.waitApplied()
	case decide.KindAttachTail:
		if !l.tail.attached() {
			l.tailGone()
		}
	case decide.KindDetachTail:
		if l.tail.view == decide.TailAttached {
			l.tailGone() // the end of the tail also ends the epoch
		}
		l.tail.detached()
	case decide.KindMakeReadOnly:
		l.writesDrained()
	case decide.KindAdoptCopy, decide.KindSetAside:
		l.serverGone()
		l.data.replaced()
		l.server.replaced()
	}
}

// failed records a failure and the time of the retry. A failed start of the server counts as a
// crash.
func (l *loop) failed(k decide.Kind, err error) {
	l.log.Warn("step failed", telemetry.KeyAction, string(k), telemetry.KeyError, err)
	l.server.failed(k)
	switch k {
	case decide.KindStartEngine:
		l.crashed(err)
		return
	case decide.KindFetchCopy:
		if l.data.fallBackToLog() {
			l.log.Info("replaying the log instead of cloning", telemetry.KeyError, err)
			return
		}
	}
	l.work.failed(k, err, l.now)
}

// exited handles the exit of the server process.
func (l *loop) exited(run int, cause error) {
	l.now = time.Now()
	switch {
	case l.server.view.State == decide.EngineStopping: // the loop has requested the exit
	case run != l.server.run:
		return
	case errors.As(cause, new(HarmlessError)): // the agent has killed the server on purpose, so this is not a crash
		l.work.abort()
	default:
		l.crashed(cause)
		return
	}
	l.serverGone()
	l.server.ended(cause.Error())
	l.log.Info("mysqld exited", telemetry.KeyExit, cause.Error())
}

func (l *loop) crashed(cause error) {
	reason := cause.Error()
	if l.clients.gate == decide.GateClosed { // if the gate is open, the MasterEnded event reports the crash instead
		l.report.record(events.Event{Kind: events.Crashed, Reason: reason})
	}
	l.serverGone()
	delay := l.o.Server.Crashed()
	l.server.crashed(cause, delay, time.Now()) // counted from the earlier l.now, the delay would end before the supervisor's
	l.work.abort()
	if !l.server.view.StartFailed { // a failed start has already been logged
		l.log.Warn("mysqld exited unexpectedly", telemetry.KeyExit, reason, telemetry.KeyAttempt, l.server.view.Crashes)
	}
}
