package control

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	observeEvery   = 200 * time.Millisecond // the interval at which the server is polled
	observeIdle    = 500 * time.Millisecond // the polling interval while the server has applied the whole log
	observeTimeout = 5 * time.Second        // timeout for one poll
	// healthyAfter is how long a server must run for its crash count to be reset.
	healthyAfter = time.Minute
	// maxDataFaults is the number of consecutive failed starts, or crashes that indicate damage, after
	// which the server's data is considered damaged. A minute of healthy operation resets the count.
	maxDataFaults = 4
	// maxRestartDelay limits the delay after the crash of a server that had started successfully.
	maxRestartDelay = 500 * time.Millisecond
	// maxApplyFailures is how many consecutive times replication must stop on a data difference
	// before the data is replaced.
	maxApplyFailures = 5
	// resumeTimeout is how long a server may take to resume once its full disk has free space
	// again. For diskFullWindow after space has been freed, a stalled server is assumed to be
	// stalled because the disk was full. That window is longer than the interval at which MySQL
	// retries the write.
	resumeTimeout  = 3 * time.Second
	diskFullWindow = 90 * time.Second
)

// server is the state of the local server across restarts of its process.
type server struct {
	view decide.Engine

	run         int // generation of the process; results from older generations are dropped
	waitUntil   time.Time
	startedAt   time.Time
	replicaAt   time.Time // the earliest time at which stopped replication may be restarted
	replicaFail int
	applyFails  bool // replication last stopped because of an applier error
	faults      int  // consecutive crashes that may be due to damaged data

	observing    bool
	seen         Observation
	seenAt       time.Time
	full         fullPoll
	applied      appliedTracker
	counted      paxos.Instance // the log position through which the backlog is counted
	movedAt      time.Time      // when the server was last seen to apply a transaction
	backlogSince time.Time      // when the replicating server began to have a backlog
	diskFullAt   time.Time      // when the data disk was last seen full
	diskFullRun  int            // the process generation when the disk was last seen full
}

// fullPoll describes the last poll that has read the server's GTID set and replication status.
type fullPoll struct {
	run, steps int            // server.run and work.steps when it began
	through    paxos.Instance // the end of the log when it began
	at         time.Time      // when it ended
	valid      bool
}

// prepare updates the recorded state of mysqld when a background action of the given kind, such as
// starting the server, begins.
func (s *server) prepare(k decide.Kind) {
	switch k {
	case decide.KindInitEngine:
		s.view.State = decide.EngineInitializing
	case decide.KindStartEngine:
		s.run++
		s.view.State, s.view.StartFailed = decide.EngineStarting, false
	case decide.KindStopEngine:
		s.view.State = decide.EngineStopping
	case decide.KindMakeWritable, decide.KindFence:
		s.view.Dirty = true
	case decide.KindMakeReadOnly:
		s.view.Writable, s.view.Fenced = false, false
	}
}

// succeeded records the effects of a successful slow action.
func (s *server) succeeded(k decide.Kind, now time.Time) {
	switch k {
	case decide.KindInitEngine, decide.KindStopEngine:
		s.view.State = decide.EngineStopped
	case decide.KindStartEngine:
		s.view.State, s.view.Reason = decide.EngineRunning, ""
		s.startedAt, s.seenAt = now, now.Add(-observeIdle)
	case decide.KindStartReplica:
		s.view.Replica = decide.ReplicaRunning
	case decide.KindStopReplica:
		s.view.Replica = decide.ReplicaOff
	case decide.KindMakeWritable:
		s.view.Writable, s.view.Fenced = true, false
		s.view.Events = false // a demotion that was given up has stopped them
	case decide.KindFence:
		s.view.Writable, s.view.Fenced = false, true
	case decide.KindMakeReadOnly:
		s.view.Dirty = false
	case decide.KindEnableEvents:
		s.view.Events = true
	case decide.KindDisableEvents:
		s.view.Events = false
	}
}

// failed corrects the recorded state of mysqld after a slow action has failed. For example, after a
// failed shutdown the server counts as running again. A failed start is also handled as a crash.
func (s *server) failed(k decide.Kind) {
	switch k {
	case decide.KindInitEngine:
		s.view.State = decide.EngineAbsent
	case decide.KindStartEngine:
		s.view.StartFailed = true
	case decide.KindStopEngine:
		s.view.State = decide.EngineRunning
	case decide.KindMakeWritable, decide.KindFence:
		s.view.Writable, s.view.Fenced = false, false // the mode is unknown, because the failed statement may still take effect
	case decide.KindSetAside:
		s.faults = 0 // the data is not known to be damaged, so retry the server first
	}
}

// gone resets the state of a server that has exited or is about to exit.
func (s *server) gone() {
	s.run++
	e := &s.view
	e.Replica = decide.ReplicaOff
	e.ReplicaError = ""
	e.Writable = false
	e.Dirty = false
	e.Events = false
	e.Applied = false
	e.Fenced = false
	e.Retrying = false
	e.Errant = ""
	s.counted = 0
}

func (s *server) killed() { s.view.State = decide.EngineStopping }

// ended records that the server has exited as requested.
func (s *server) ended(reason string) {
	s.view.State, s.view.Reason = decide.EngineStopped, reason
}

// killedAtStart records the exit of a server that was killed while it was starting. The exit
// callback of Server.Start does not report such an exit.
func (s *server) killedAtStart() {
	if s.view.State == decide.EngineStopping {
		s.view.State = decide.EngineStopped
	}
}

// crashed records an unexpected exit. The duration argument is how long the supervisor delays the
// next start.
func (s *server) crashed(cause error, refused time.Duration, now time.Time) {
	s.view.State, s.view.Reason = decide.EngineCrashed, cause.Error()
	s.view.Crashes++
	s.countFault(cause)
	delay := backoff(s.view.Crashes)
	if !s.view.StartFailed && s.faults == 0 {
		delay = min(delay, maxRestartDelay)
	}
	s.waitUntil = now.Add(max(refused, delay))
}

// replaced records that the server has stopped and its data has been replaced.
func (s *server) replaced() {
	s.view.State = decide.EngineStopped
	s.view.Crashes = 0
	s.view.Reason = ""
	s.faults, s.replicaFail = 0, 0
	s.applied, s.seen = appliedTracker{}, Observation{}
}

// harmless lists the reasons for an exit of mysqld that do not indicate damaged data:
//
//   - The server was killed.
//   - Its start was canceled or timed out.
//   - Its disk is full, or no file descriptor is free.
//   - An option that is fixed at initialization has changed. Replacing the data would do harm here:
//     a new data directory would accept the changed option, and would then differ from the other
//     members' data.
//
// These texts come from mysqld's error log, the operating system and the Go library. The errors of
// PhxSQL itself are wrapped in a HarmlessError instead.
var harmless = []string{
	"signal: killed", "signal: terminated", "context canceled", "deadline exceeded",
	"no space left on device", "disk is full", "disk full", "too many open files",
	"different lower_case_table_names settings", "innodb_page_size start-up parameter",
}

// damagedHeader appears in mysqld's error log if the header of a data file is damaged. InnoDB then
// also reports a wrong innodb_page_size, which in this case is not a harmless change of that
// option.
const damagedHeader = "space id in fsp header"

// isHarmless reports whether an exit or a failed start has a cause that does not indicate damaged
// data.
func isHarmless(cause error) bool {
	cannotFork := errors.Is(cause, syscall.ENOMEM) || errors.Is(cause, syscall.EAGAIN)
	if cannotFork || errors.As(cause, new(HarmlessError)) {
		return true
	}
	text := strings.ToLower(cause.Error())
	return slices.ContainsFunc(harmless, func(h string) bool { return strings.Contains(text, h) }) && !strings.Contains(text, damagedHeader)
}

// countFault counts an exit that may be due to damaged data. A server that has started has recovered its
// data, so its crash counts only with evidence: a client's statement would crash it on new data too.
func (s *server) countFault(cause error) {
	if isHarmless(cause) || (!s.view.StartFailed && !errors.As(cause, new(DamageError))) {
		s.faults = 0
		return
	}
	s.faults++
}

// dataDamaged reports whether the server cannot run on its data.
func (s *server) dataDamaged() bool {
	return s.faults >= maxDataFaults && s.view.State == decide.EngineCrashed
}

// refresh updates the parts of the server's state that depend on elapsed time. It resets the crash
// count after a period without crashes. It also detects a server that stays stalled although its
// full disk has free space again.
func (s *server) refresh(diskFull, silent bool, now time.Time) {
	s.view.StuckAfterDiskFull = s.stuckAfterDiskFull(diskFull, silent, now)
	if s.view.Behind == 0 || s.view.Replica != decide.ReplicaRunning || s.backlogSince.IsZero() {
		s.backlogSince = now
	}
	s.view.StalledFor = now.Sub(later(s.backlogSince, s.movedAt))
	if s.view.State == decide.EngineRunning && s.view.Crashes > 0 && now.Sub(s.startedAt) > healthyAfter {
		s.view.Crashes, s.faults = 0, 0
	}
}

// stuckAfterDiskFull reports whether the server is still stalled although its full data disk has
// regained free space. The stall occurs because a MySQL thread that finds the disk full retries
// only after a minute (MY_WAIT_FOR_USER_TO_FIX_PANIC in mysys).
func (s *server) stuckAfterDiskFull(diskFull, silent bool, now time.Time) bool {
	if diskFull {
		s.diskFullAt, s.diskFullRun = now, s.run
		return false
	}
	if s.view.State != decide.EngineRunning || s.diskFullAt.IsZero() || s.diskFullRun != s.run || now.Sub(s.diskFullAt) > diskFullWindow {
		return false
	}
	lacks := s.view.Behind > 0 || s.view.Replica == decide.ReplicaBroken || silent
	return lacks && now.Sub(s.diskFullAt) > resumeTimeout && now.Sub(s.movedAt) > resumeTimeout
}

// beginPoll reports whether it is time to query mysqld for its status, and if so records that a
// query is in progress. Only one such query runs at a time. The parameter through is the end of the
// log: a server that has applied all of it is queried less often.
func (s *server) beginPoll(now time.Time, through paxos.Instance) bool {
	pause := observeEvery
	if s.idle(through) {
		pause = observeIdle
	}
	if s.observing || s.view.State != decide.EngineRunning || now.Sub(s.seenAt) < pause {
		return false
	}
	s.observing = true
	return true
}

// idle reports whether the server has applied the log, which ends at the given position.
func (s *server) idle(through paxos.Instance) bool {
	return s.counted == through && s.view.Behind == 0 && s.view.Replica != decide.ReplicaBroken
}

func (s *server) noteFullPoll(p fullPoll) { s.full = p }

// reusableObservation returns the last observation, and whether a poll may repeat it if the read-only mode is still the same. An
// idle server with a large GTID set then prints that set less often. Any new log entry, action or restart ends the reuse.
func (s *server) reusableObservation(now time.Time, through paxos.Instance, steps int) (Observation, bool) {
	f := s.full
	unchanged := f.valid && f.run == s.run && f.steps == steps && f.through == through
	periods := s.seen.Executed.ReadPeriods()
	recent := periods > 1 && now.Sub(f.at) < time.Duration(periods)*observeIdle
	return s.seen, unchanged && recent && s.idle(through) && s.view.Errant == ""
}

// endPoll marks the poll as finished, and reports whether its result is from the current process.
func (s *server) endPoll(run int) bool {
	s.observing = false
	return run == s.run && s.view.State == decide.EngineRunning
}

// recordProgress computes the server's backlog: the GTIDs that are in the log but that the server
// has not executed. The parameter o is the polled state of the server. The parameter end is the end
// of the log, and must not have been sampled before the poll. If errant is true, recordProgress
// also looks for errant transactions, which requires this node's log to be up to date.
func (s *server) recordProgress(o Observation, end logSample, errant bool) {
	if s.seen.Executed == nil || !s.seen.Executed.Equal(o.Executed) {
		s.movedAt = end.at
	}
	s.seen, s.seenAt = o, end.at
	s.view.Behind, s.counted = end.all.Minus(o.Executed).Count(), end.through
	s.applied.note(end, o.Executed)
	s.view.Errant = ""
	if errant && !end.all.ContainsSet(o.Executed) {
		s.view.Errant = o.Executed.Minus(end.all).String()
	}
}

// cannotApply reports whether the applier has stopped repeatedly, so that the server cannot reach the end of the log.
func (s *server) cannotApply() bool {
	return s.view.Replica == decide.ReplicaBroken && s.applyFails && s.replicaFail >= maxApplyFailures
}

// reconcile corrects the recorded state of mysqld (read-only or writable, replicating or not) to
// match the polled state o. The poll must not overlap an action that changes this state. The result
// is true if replication stops repeatedly with an error that only replacing the data can resolve.
func (s *server) reconcile(o Observation, now time.Time, log *slog.Logger) (differs bool) {
	e := &s.view
	if e.Writable && o.ReadOnly {
		e.Writable = false // a statement that turns super_read_only on was abandoned, but has taken effect anyway
	}
	if e.Fenced && !o.ReadOnly {
		e.Fenced = false // a statement that turns super_read_only off was abandoned, but has taken effect anyway
	}
	if e.Replica == decide.ReplicaOff {
		return false
	}
	e.Retrying = o.Retrying
	if o.Replica == decide.ReplicaRunning {
		if e.Replica == decide.ReplicaBroken {
			log.Info("replication resumed")
		}
		e.Replica, e.ReplicaError = decide.ReplicaRunning, ""
		if now.Sub(s.replicaAt) > healthyAfter {
			s.replicaFail = 0
		}
		return false
	}
	if o.Retrying {
		if e.Replica == decide.ReplicaRunning {
			s.replicaAt = now.Add(observeEvery)
		}
		e.Replica = decide.ReplicaBroken
		return false
	}
	s.applyFails = o.ReplicaErrno != 0
	differs = s.applyFails && !o.LacksKey && !wire.IsTransientApplierError(o.ReplicaErrno) && s.replicaFail >= maxApplyFailures
	if e.Replica == decide.ReplicaRunning {
		s.replicaFail++
		s.replicaAt = now.Add(backoff(s.replicaFail))
		log.Warn("replication has stopped", telemetry.KeyReason, o.ReplicaError)
	}
	e.Replica, e.ReplicaError = decide.ReplicaBroken, o.ReplicaError
	return differs
}

// hasApplied records whether the server has applied everything before this node's epoch.
func (s *server) hasApplied(yes bool) { s.view.Applied = yes }

// at returns the server's state at the given time, for decide.View.
func (s *server) at(now time.Time) decide.Engine {
	e := s.view
	e.Wait, e.ReplicaWait = until(s.waitUntil, now), until(s.replicaAt, now)
	return e
}

func until(t, now time.Time) time.Duration { return max(0, t.Sub(now)) }

// backoff returns the delay after the nth consecutive failure. There is no delay after the first
// failure. The delay then doubles from 100 ms up to 15 s.
func backoff(n int) time.Duration {
	if n <= 1 {
		return 0
	}
	b := retry.Backoff{Min: 100 * time.Millisecond, Max: 15 * time.Second}
	return b.Delay(n - 2)
}

// replicates reports whether replication is running or should be.
func (s *server) replicates() bool { return s.view.Replica != decide.ReplicaOff }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
