package mysqld

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"time"
)

// supervisor starts and ends the processes of a server, one at a time, and knows how
// they ended.
type supervisor struct {
	log      *slog.Logger
	errorLog string // path of what the server writes

	// work is held by whoever starts or replaces the server, and by whoever relies on it
	// neither ending nor changing its data meanwhile. Kill does not ask for it.
	work sync.Mutex

	mu      sync.Mutex // guards what follows
	proc    *process   // the last one started; nil before the first
	ready   bool       // proc has answered
	held    *process   // the one in which a HeldAlter may be running
	crashes Crashes
	closed  bool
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

// answered notes that the current process is ready for use.
func (s *supervisor) answered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ready = true
}

// current is the process that runs and has answered; nil if there is none.
func (s *supervisor) current() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil || !s.ready || !s.proc.running() {
		return nil
	}
	return s.proc
}

// altering reports whether a HeldAlter may be running.
func (s *supervisor) altering() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held != nil && s.held.running()
}

func (s *supervisor) setAltering(p *process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held = p
}

// close ends the process and starts no other one. It reports false if that was done before.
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

// watch notes the end of a server that nobody asked for.
func (s *supervisor) watch(p *process, offset int64) {
	<-p.exited
	if p.wanted.Load() {
		return
	}
	reason := p.crashReason(s.errorLog, offset)
	s.mu.Lock()
	s.crashes = s.crashes.add(p.end, p.end.Sub(p.start), reason)
	count := s.crashes.Count
	s.mu.Unlock()
	s.log.Error("mysqld exited unexpectedly", "pid", p.pid, "crashes", count, "reason", reason)
}

// Running reports whether the server's process lives and has answered once.
func (s *supervisor) Running() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.proc != nil && s.ready && s.proc.running()
}

// PID is the process id of a running server, else 0.
func (s *supervisor) PID() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil || !s.proc.running() {
		return 0
	}
	return s.proc.pid
}

// Exited returns a channel that is closed when the server that was started
// last has ended; it is closed already when none runs.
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

// Exit describes how a server ended.
type Exit struct {
	At     time.Time
	Wanted bool   // Kill, Shutdown or a given-up start ended it
	Reason string // such as "signal: killed"
}

// LastExit tells how the server that was started last ended; false while it
// runs, and before the first one.
func (s *supervisor) LastExit() (Exit, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil || s.proc.running() {
		return Exit{}, false
	}
	return Exit{At: s.proc.end, Wanted: s.proc.wanted.Load(), Reason: s.proc.reason()}, true
}

// Crashes tells how often the server ended by itself of late.
func (s *supervisor) Crashes() Crashes {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.crashes
}

// Kill ends the server at once, with SIGKILL, and returns when it is gone. It
// is always safe: what was not confirmed is undone by the next start. A Start
// under way fails.
func (s *supervisor) Kill() error {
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
	s.crashes = Crashes{} // those of other data
}
