package mysqld

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

// process is one run of the server.
type process struct {
	pid           int
	start         time.Time
	exitRequested atomic.Bool   // this package requested the exit
	exited        chan struct{} // closed when the process is gone and reaped
	err           error         // the result of Wait; valid once exited is closed
	end           time.Time     // time of the exit; valid once exited is closed
	oomKills      uint64        // the cgroup's count of OOM kills before the process started
}

// spawn starts cmd so that the kernel kills it when this process dies. The parent death signal is
// tied to the forking thread rather than the process, so a goroutine stays locked to that thread
// until the child exits.
//
// The child has its own process group, so that Ctrl-C on the supervisor's terminal does not reach
// it. SIGINT would start a normal shutdown, in which mysqld reports success for commits that still
// wait for a semi-sync acknowledgement.
func spawn(cmd *exec.Cmd) (*process, error) {
	cmd.SysProcAttr = childAttributes()
	p := &process{start: time.Now(), oomKills: proc.OOMKills(), exited: make(chan struct{})}
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		proc.ResetTimerSlack()
		// Keep the server from inheriting ambient capabilities. The program already calls
		// WithholdCapabilities at startup, but in a build with cgo that call affects only the
		// calling thread.
		_ = proc.WithholdCapabilities()
		release, err := proc.StartTethered(cmd) // file capabilities on mysqld clear the parent death signal
		if err != nil {
			started <- err
			return
		}
		defer release()
		p.pid = cmd.Process.Pid
		started <- nil
		p.err = cmd.Wait()
		p.end = time.Now()
		close(p.exited)
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	return p, nil
}

// signal sends sig unless the process has been reaped.
func (p *process) signal(sig syscall.Signal) error {
	if !p.running() {
		return nil
	}
	err := syscall.Kill(p.pid, sig)
	if err == nil || errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return fmt.Errorf("send %v to mysqld, pid %d: %w", sig, p.pid, err)
}

// kill sends SIGKILL and waits until the process is reaped. An exit that is already under way remains a crash.
func (p *process) kill() error {
	if !p.exiting() {
		p.exitRequested.Store(true)
	}
	if err := p.signal(syscall.SIGKILL); err != nil {
		return err
	}
	select {
	case <-p.exited:
		return nil
	case <-time.After(orphanTimeout):
		return fmt.Errorf("kill mysqld: pid %d does not exit (hint: check whether its disk is hung)", p.pid)
	}
}

func (p *process) running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// exiting reports whether the process has begun to exit. That is so before any of its connections closes.
func (p *process) exiting() bool { return !p.running() || proc.Exiting(p.pid) }

// reason describes how the process exited. It is valid only after the exit.
func (p *process) reason() string {
	if p.err == nil {
		return "exit status 0"
	}
	if exit, ok := errors.AsType[*exec.ExitError](p.err); ok {
		return exit.String() // "signal: killed", "exit status 1"
	}
	return p.err.Error()
}

// crash explains an unexpected exit, normally with the last errors in the error log. The
// parameter offset is the position in the error log at which the output of this process begins.
// After SIGKILL, crash does not read the error log: a killed server logs nothing about its
// exit, so the last lines would be misleading.
func (p *process) crash(errorLog string, offset int64) (c Crash, reason string) {
	var status syscall.WaitStatus
	if exit, ok := errors.AsType[*exec.ExitError](p.err); ok {
		status, _ = exit.Sys().(syscall.WaitStatus)
	}
	switch {
	case status.Signal() != syscall.SIGKILL:
		c, reason = parseCrash(readErrorLog(errorLog, offset))
	case proc.OOMKills() > p.oomKills:
		c.OutOfMemory = true
		reason = "out of memory; raise the memory limit, or lower engine.buffer_pool_size or engine.max_connections"
	default:
		reason = "by another process, or by the kernel for lack of memory"
	}
	c.At = p.end
	if c.Signal == 0 && status.Signaled() {
		c.Signal = status.Signal()
	}
	return c, p.reason() + ": " + reason
}

// openErrorLog opens the server's error log, after rotating it if it is large. The file also
// receives the output that the server prints before it starts logging.
func (c Config) openErrorLog() (f *os.File, size int64, err error) {
	path := c.path(errorLogName)
	if err := moveLargeLog(path, maxErrorLog); err != nil {
		return nil, 0, err
	}
	f, err = os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return nil, 0, fmt.Errorf("open the server's error log: %w", err)
	}
	st, err := f.Stat()
	if err != nil {
		_ = f.Close()
		return nil, 0, fmt.Errorf("open the server's error log: %w", err)
	}
	return f, st.Size(), nil
}
