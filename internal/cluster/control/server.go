package control

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/internal/mysql/errcode"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	observeEvery = 200 * time.Millisecond // how often the server is asked how far it is
	observeStill = 500 * time.Millisecond // the same while it has executed all that the log has
	observeLimit = 5 * time.Second        // how long one answer may take
	// healthyAfter is how long a server must run for its crashes to be forgotten.
	healthyAfter = time.Minute
	// faultTimes is how often in a row a server must end, without a healthy minute in
	// between, before its data are held to be at fault.
	faultTimes = 4
	// differTimes is how often in a row replication must stop on a difference of the
	// data before they are replaced.
	differTimes = 5
	// A server whose disk was full is given strandedAfter to go on when there is room again.
	// strandedFor is for how long it may wait because of that: longer than MySQL does.
	strandedAfter = 3 * time.Second
	strandedFor   = 90 * time.Second
)

// server is the local server, through the lives of its process.
type server struct {
	view decide.Engine

	run         int // counts lives; what belongs to an older one is dropped
	waitUntil   time.Time
	startedAt   time.Time
	replicaAt   time.Time // when a broken replica may be started again
	replicaFail int
	applyFails  bool // the last stop was an error of the applier
	faults      int  // how often in a row it has ended for what may be a fault of its data

	observing bool
	seen      Observation
	seenAt    time.Time
	applied   applied
	counted   paxos.Instance // what it lacks is counted through it
	movedAt   time.Time      // when it was last seen to have executed something
	stillAt   time.Time      // since when it replicates and lacks something
	roomAt    time.Time      // when the disk of its data was last seen full
	roomRun   int            // the life at that time
}

// prepare notes what is true from the moment a slow action begins.
func (s *server) prepare(k decide.Kind) {
	switch k {
	case decide.KindInitEngine:
		s.view.State = decide.EngineInitialising
	case decide.KindStartEngine:
		s.run++
		s.view.State = decide.EngineStarting
	case decide.KindStopEngine:
		s.view.State = decide.EngineStopping
	case decide.KindMakeWritable, decide.KindFence:
		s.view.Dirty = true
	case decide.KindMakeReadOnly:
		s.view.Writable, s.view.Fenced = false, false
	}
}

// succeeded notes what a slow action has changed.
func (s *server) succeeded(k decide.Kind, now time.Time) {
	switch k {
	case decide.KindInitEngine, decide.KindStopEngine:
		s.view.State = decide.EngineStopped
	case decide.KindStartEngine:
		s.view.State, s.view.Reason = decide.EngineRunning, ""
		s.startedAt, s.seenAt = now, now.Add(-observeStill)
	case decide.KindStartReplica:
		s.view.Replica = decide.ReplicaRunning
	case decide.KindStopReplica:
		s.view.Replica = decide.ReplicaOff
	case decide.KindMakeWritable:
		s.view.Writable, s.view.Fenced = true, false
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

// failed takes back what prepare said. A failed start is a crash.
func (s *server) failed(k decide.Kind) {
	switch k {
	case decide.KindInitEngine:
		s.view.State = decide.EngineAbsent
	case decide.KindStopEngine:
		s.view.State = decide.EngineRunning
	case decide.KindMakeWritable, decide.KindFence:
		s.view.Writable, s.view.Fenced = false, false // the statement may still take effect
	case decide.KindSetAside:
		s.faults = 0 // the data are not known to be at fault: the server is tried again first
	}
}

// gone forgets what was true of a server that has ended or is about to.
func (s *server) gone() {
	s.run++
	e := &s.view
	e.Replica, e.ReplicaError, e.Writable, e.Dirty, e.Events, e.Applied = decide.ReplicaOff, "", false, false, false, false
	e.Fenced, e.Retrying, e.Errant, s.counted = false, false, "", 0
}

func (s *server) killed() { s.view.State = decide.EngineStopping }

// ended notes an end that was asked for.
func (s *server) ended(reason string) {
	s.view.State, s.view.Reason = decide.EngineStopped, reason
}

// killedAtStart notes the end of one that was killed before it answered: nobody else reports
// that.
func (s *server) killedAtStart() {
	if s.view.State == decide.EngineStopping {
		s.view.State = decide.EngineStopped
	}
}

// crashed notes an end that nobody asked for. The supervisor refuses another start for a while.
func (s *server) crashed(reason string, refused time.Duration, now time.Time) {
	s.view.State, s.view.Reason = decide.EngineCrashed, reason
	s.view.Crashes++
	s.countFault(reason)
	s.waitUntil = now.Add(max(refused, backoff(s.view.Crashes)))
}

// replaced notes that the server has other data, and has ended.
func (s *server) replaced() {
	s.view.State, s.view.Crashes, s.view.Reason = decide.EngineStopped, 0, ""
	s.faults, s.replicaFail = 0, 0
	s.applied, s.seen = applied{}, Observation{}
}

// harmless ends of a server are no fault of its data: somebody killed it, its start took long or
// was refused, its disk is full, or an option that is fixed at initialization has been changed. New
// data would accept such an option, and then differ from the other members'.
var harmless = []string{
	"signal: killed", "signal: terminated", "does not answer", "context canceled", "deadline exceeded", "replaced by another series",
	"no space left on device", "disk is full", "disk full",
	"different lower_case_table_names settings", "innodb_page_size start-up parameter",
}

// damagedHeader accompanies the complaint about the page size if that was read from a damaged file.
const damagedHeader = "space id in fsp header"

// countFault counts an end of the server that may be a fault of its data.
func (s *server) countFault(reason string) {
	reason = strings.ToLower(reason)
	if slices.ContainsFunc(harmless, func(h string) bool { return strings.Contains(reason, h) }) && !strings.Contains(reason, damagedHeader) {
		s.faults = 0
		return
	}
	s.faults++
}

// spoiled reports that the server cannot run on its data.
func (s *server) spoiled() bool {
	return s.faults >= faultTimes && s.view.State == decide.EngineCrashed
}

// look forgets old crashes, and notes a server that does not go on although there is room on
// its disk again.
func (s *server) look(diskFull, silent bool, now time.Time) {
	s.view.Stranded = s.stranded(diskFull, silent, now)
	if s.view.Behind == 0 || s.view.Replica != decide.ReplicaRunning || s.stillAt.IsZero() {
		s.stillAt = now
	}
	s.view.Still = now.Sub(later(s.stillAt, s.movedAt))
	if s.view.State == decide.EngineRunning && s.view.Crashes > 0 && now.Sub(s.startedAt) > healthyAfter {
		s.view.Crashes, s.faults = 0, 0
	}
}

// stranded reports that the server ran when the disk of its data was full, and executes
// nothing of what it lacks although there is room again: a thread of MySQL that found the
// disk full looks again only after a minute (MY_WAIT_FOR_USER_TO_FIX_PANIC in mysys).
func (s *server) stranded(diskFull, silent bool, now time.Time) bool {
	if diskFull {
		s.roomAt, s.roomRun = now, s.run
		return false
	}
	if s.view.State != decide.EngineRunning || s.roomAt.IsZero() || s.roomRun != s.run || now.Sub(s.roomAt) > strandedFor {
		return false
	}
	lacks := s.view.Behind > 0 || s.view.Replica == decide.ReplicaBroken || silent
	return lacks && now.Sub(s.roomAt) > strandedAfter && now.Sub(s.movedAt) > strandedAfter
}

// ask reports that it is time to ask the server how far it is, and that nobody does yet. The log
// goes through the given instance.
func (s *server) ask(now time.Time, through paxos.Instance) bool {
	pause := observeEvery
	if s.counted == through && s.view.Behind == 0 && s.view.Replica != decide.ReplicaBroken {
		pause = observeStill
	}
	if s.observing || s.view.State != decide.EngineRunning || now.Sub(s.seenAt) < pause {
		return false
	}
	s.observing = true
	return true
}

// answered ends what ask began, and reports whether the answer is of the present life.
func (s *server) answered(run int) bool {
	s.observing = false
	return run == s.run && s.view.State == decide.EngineRunning
}

// saw notes what the server has executed, and the end of the log at that time or later.
// Errant says that the log is known well enough to tell what the server holds too much.
func (s *server) saw(o Observation, end place, errant bool) {
	if s.seen.Executed == nil || !s.seen.Executed.Equal(o.Executed) {
		s.movedAt = end.at
	}
	s.seen, s.seenAt = o, end.at
	s.view.Behind, s.counted = minus(end.all, o.Executed).Count(), end.through
	s.applied.note(end, o.Executed)
	s.view.Errant = ""
	if errant && !end.all.ContainsSet(o.Executed) {
		s.view.Errant = minus(o.Executed, end.all).String()
	}
}

func minus(a, b *gtid.Set) *gtid.Set {
	c := a.Clone()
	c.Subtract(b)
	return c
}

// cannotApply reports whether the applier has stopped repeatedly, so that the server cannot reach the end of the log.
func (s *server) cannotApply() bool {
	return s.view.Replica == decide.ReplicaBroken && s.applyFails && s.replicaFail >= differTimes
}

// judge notes what an answer that came while no slow action ran says of the server's role.
// It reports true when replication stops repeatedly with an error that only other data can resolve.
func (s *server) judge(o Observation, now time.Time, log *slog.Logger) (differs bool) {
	e := &s.view
	if e.Writable && o.ReadOnly {
		e.Writable = false // an earlier super_read_only that was given up came through late
	}
	if e.Fenced && !o.ReadOnly {
		e.Fenced = false // the reverse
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
	differs = s.applyFails && !errcode.Transient(o.ReplicaErrno) && s.replicaFail >= differTimes
	if e.Replica == decide.ReplicaRunning {
		s.replicaFail++
		s.replicaAt = now.Add(backoff(s.replicaFail))
		log.Warn("replication has stopped", telemetry.KeyReason, o.ReplicaError)
	}
	e.Replica, e.ReplicaError = decide.ReplicaBroken, o.ReplicaError
	return differs
}

// hasApplied says whether the server has executed everything before the own epoch.
func (s *server) hasApplied(yes bool) { s.view.Applied = yes }

// at is the server as decisions see it at a time.
func (s *server) at(now time.Time) decide.Engine {
	e := s.view
	e.Wait, e.ReplicaWait = until(s.waitUntil, now), until(s.replicaAt, now)
	return e
}

func until(t, now time.Time) time.Duration { return max(0, t.Sub(now)) }

// backoff is the pause before try n (from 1) of something that failed: none at
// first, then doubling from 100 ms to 15 s.
func backoff(n int) time.Duration {
	if n <= 1 {
		return 0
	}
	b := retry.Backoff{Min: 100 * time.Millisecond, Max: 15 * time.Second}
	return b.Delay(n - 2)
}

// replicates reports that the server replicates, or should.
func (s *server) replicates() bool { return s.view.Replica != decide.ReplicaOff }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
