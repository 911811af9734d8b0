package mysqld

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// supervisor starts and stops server processes, one at a time, and records how they exited.
type supervisor struct {
	log      *slog.Logger
	errorLog string // path of the server's error log
	plugins  pluginLink

	// work is locked while the server is being started or its data is being replaced. Other
	// operations lock it to prevent a restart or a replacement of the data. Kill does not lock it.
	work sync.Mutex

	mu      sync.Mutex // guards the fields below
	proc    *process   // the most recently started process; nil before the first start
	ready   bool       // whether the current process has responded to a query
	crashes Crashes
	closed  bool
	// recorded is closed once the most recently started server has exited, and the field crashes
	// has been updated. It is nil before the first start.
	recorded chan struct{}
}

// spawn starts a process and makes it the current one.
func (s *supervisor) spawn(ctx context.Context, cmd *exec.Cmd) (*process, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if s.closed {
		return nil, os.ErrClosed
	}
	p, err := spawn(cmd)
	if err != nil {
		return nil, err
	}
	s.proc, s.ready = p, false
	return p, nil
}

// markReady records that the current process is ready for use.
func (s *supervisor) markReady() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ready = true
}

// current returns the process if it is running and ready, otherwise nil.
func (s *supervisor) current() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil || !s.ready || !s.proc.running() {
		return nil
	}
	return s.proc
}

// close kills the process and prevents further starts. It returns false if the supervisor was
// already closed.
func (s *supervisor) close() (first bool, err error) {
	s.mu.Lock()
	first = !s.closed
	s.closed = true
	s.mu.Unlock()
	if !first {
		return false, nil
	}
	return true, s.Kill()
}

func (s *supervisor) checkStart() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil && s.proc.running() {
		return fmt.Errorf("start mysqld: %w", ErrRunning)
	}
	if s.crashes.Wait(time.Now()) > 0 {
		return &CrashLoopError{s.crashes}
	}
	return nil
}

// watch records the exit of the process in the background.
func (s *supervisor) watch(p *process, offset int64) {
	recorded := make(chan struct{})
	s.mu.Lock()
	s.recorded = recorded
	s.mu.Unlock()
	go func() {
		defer close(recorded)
		<-p.exited
		s.recordExit(p, offset)
	}()
}

// awaitRecord waits until the exit of the current process has been recorded, for at most
// recordTimeout. It returns immediately if the process is running. The wait ensures that a caller
// who has noticed the exit gets the up-to-date reason and restart delay from Crashes.
func (s *supervisor) awaitRecord() {
	s.mu.Lock()
	p, recorded := s.proc, s.recorded
	s.mu.Unlock()
	if recorded == nil || !p.exiting() {
		return
	}
	select {
	case <-recorded:
	case <-time.After(recordTimeout):
	}
}

// recordExit records the exit of a process as a crash, unless the exit was requested.
func (s *supervisor) recordExit(p *process, offset int64) {
	if p.exitRequested.Load() {
		return
	}
	crash, reason := p.crash(s.errorLog, offset)
	s.mu.Lock()
	s.crashes = s.crashes.add(p.end, p.end.Sub(p.start), reason)
	s.crashes.Last = crash
	if s.ready { // a client's statement can crash all members in turn, and a delay would then leave no master
		s.crashes.Retry = p.end
	}
	count := s.crashes.Count
	s.mu.Unlock()
	s.log.Error("mysqld exited unexpectedly", "pid", p.pid, "crashes", count, "reason", reason)
}

// Running reports whether the server process is running and has responded at least once.
func (s *supervisor) Running() bool { return s.current() != nil }

// PID returns the process ID of the running server, or 0.
func (s *supervisor) PID() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil || !s.proc.running() {
		return 0
	}
	return s.proc.pid
}

// Exited returns a channel that is closed when the most recently started server exits. It is
// already closed if no server is running.
func (s *supervisor) Exited() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil {
		none := make(chan struct{})
		close(none)
		return none
	}
	return s.proc.exited
}

// Exit describes how a server exited.
type Exit struct {
	At        time.Time
	Requested bool   // caused by Kill, Shutdown or an aborted start
	Reason    string // such as "signal: killed"
}

// LastExit describes the exit of the most recently started server. It returns false while the
// server is running, and before the first start. Once LastExit has reported a crash, the result of
// Crashes includes that crash.
func (s *supervisor) LastExit() (Exit, bool) {
	s.awaitRecord()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil || s.proc.running() {
		return Exit{}, false
	}
	return Exit{At: s.proc.end, Requested: s.proc.exitRequested.Load(), Reason: s.proc.reason()}, true
}

// Crashes returns the server's recent crashes.
func (s *supervisor) Crashes() Crashes {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.crashes
}

// LastCrash returns the server's last crash, or the zero value. It includes a crash whose effect on a connection
// the caller has seen.
func (s *supervisor) LastCrash() Crash {
	s.awaitRecord()
	return s.Crashes().Last
}

// Kill sends SIGKILL to the server and waits until it has exited. It is always safe, because the
// next start rolls back unacknowledged transactions. A Start in progress fails.
func (s *supervisor) Kill() error {
	defer s.awaitRecord() // the server may just have crashed
	s.mu.Lock()
	p := s.proc
	s.mu.Unlock()
	if p == nil || !p.running() {
		return nil
	}
	return p.kill()
}

func (s *supervisor) forgetCrashes() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.crashes = Crashes{} // reset the count, because the earlier crashes occurred on data that has been replaced
}

// forAdmin returns the subset of the supervisor's operations that the packages sqladmin and account
// may use.
func (s *supervisor) forAdmin() sqladmin.Supervisor {
	current := func() *sqladmin.ServerProcess {
		if p := s.current(); p != nil {
			return &sqladmin.ServerProcess{Exited: p.exited, Kill: p.kill}
		}
		return nil
	}
	return sqladmin.Supervisor{Work: &s.work, PID: s.PID, Kill: s.Kill, Current: current}
}
