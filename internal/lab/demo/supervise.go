package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// The timings of the supervisor.
const (
	restartAfter    = 2 * time.Second  // delay before restarting a node that has exited
	stopTimeout     = 25 * time.Second // time for a graceful stop before the node is killed
	minUptime       = 5 * time.Second  // an earlier exit counts as a failed start
	maxFailedStarts = 5                // consecutive failed starts after which a node is not restarted
)

// supervisor runs the nodes of one demo.
type supervisor struct {
	l       Layout
	program string // the phxsql binary
	say     func(format string, args ...any)
	pause   time.Duration // delay before restarting a node
}

// run starts all nodes and restarts those that exit, until ctx ends. It returns when no node is
// left. The lock must be held.
func (s *supervisor) run(ctx context.Context) {
	var wg sync.WaitGroup
	for i := 1; i <= s.l.Nodes; i++ {
		wg.Go(func() {
			// The parent-death signal is sent when the thread that started the child exits, so that
			// thread must outlive the child.
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			s.supervise(ctx, i)
		})
	}
	wg.Wait()
}

// supervise runs one node and restarts it when it exits.
func (s *supervisor) supervise(ctx context.Context, i int) {
	failedStarts := 0
	for ctx.Err() == nil {
		start := time.Now()
		how := s.runOnce(ctx, i)
		if ctx.Err() != nil {
			return
		}
		failedStarts++
		if time.Since(start) > minUptime {
			failedStarts = 0
		}
		if failedStarts >= maxFailedStarts {
			s.say("node%d exited (%s) %d times in a row and is not restarted; see %s", i, how, failedStarts, s.l.LogPath(i))
			return
		}
		s.say("node%d exited (%s); restarting it in %v", i, how, s.pause)
		select {
		case <-ctx.Done():
			return
		case <-time.After(s.pause):
		}
	}
}

// runOnce runs a node until it exits or ctx ends, and returns a description of its exit status.
func (s *supervisor) runOnce(ctx context.Context, i int) string {
	log, err := os.OpenFile(s.l.LogPath(i), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err.Error()
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, s.program, "server", "--config", s.l.ConfigPath(i))
	cmd.Stdout, cmd.Stderr = log, log
	// With a separate process group, a terminal's Ctrl-C reaches only the supervisor, which stops
	// the nodes gracefully. Pdeathsig ensures that no node outlives the supervisor.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout
	if err := cmd.Start(); err != nil {
		return err.Error()
	}
	pid := strconv.Itoa(cmd.Process.Pid)
	if err := os.WriteFile(s.l.PIDPath(i), []byte(pid+"\n"), 0o600); err != nil {
		s.say("node%d: write its process id: %v", i, err)
	}
	err = cmd.Wait()
	_ = os.Remove(s.l.PIDPath(i))
	var exit *exec.ExitError
	switch {
	case err == nil:
		return "exit 0"
	case errors.As(err, &exit):
		return exit.String()
	}
	return fmt.Sprint(err)
}
