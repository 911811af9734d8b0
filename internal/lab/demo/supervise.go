package demo

import (
	"context"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// The timings of the supervisor.
const (
	restartAfter    = 2 * time.Second  // delay before restarting a node that has exited
	stopTimeout     = 25 * time.Second // time for a graceful stop before the node is killed
	minUptime       = 5 * time.Second  // a node that exits sooner than this after its start has failed to start
	maxFailedStarts = 5                // consecutive failed starts after which a node is not restarted
)

// supervisor runs the nodes of one demo.
type supervisor struct {
	l       Layout
	program string // the phxsql binary
	logf    func(format string, args ...any)
	pause   time.Duration // delay before restarting a node
}

// run starts all nodes and restarts any node that exits, until ctx ends. It returns when all nodes
// have stopped. The caller must hold the demo's lock.
func (s *supervisor) run(ctx context.Context) {
	var wg sync.WaitGroup
	for i := 1; i <= s.l.Nodes; i++ {
		wg.Go(func() { s.supervise(ctx, i) })
	}
	wg.Wait()
}

// supervise runs one node and restarts it when it exits.
func (s *supervisor) supervise(ctx context.Context, i int) {
	failedStarts := 0
	for ctx.Err() == nil {
		start := time.Now()
		status := s.runOnce(ctx, i)
		if ctx.Err() != nil {
			return
		}
		failedStarts++
		if time.Since(start) > minUptime {
			failedStarts = 0
		}
		if failedStarts >= maxFailedStarts {
			s.logf("node%d exited (%s) %d times in a row and is not restarted; see %s", i, status, failedStarts, s.l.node(i).LogFile)
			return
		}
		s.logf("node%d exited (%s); restarting it in %v", i, status, s.pause)
		if retry.Sleep(ctx, s.pause) != nil {
			return
		}
	}
}

// environment accepts that the keys of a node are beside its data, because a demo is one directory.
func (s *supervisor) environment(i int) []string {
	if c, err := s.l.Config(i); err != nil || !c.Encryption.On() {
		return nil
	}
	return []string{"PHXSQL_ENCRYPTION_ACCEPT_SHARED_VOLUME=true"}
}

// runOnce runs a node until it exits or ctx ends, and returns a description of its exit status.
func (s *supervisor) runOnce(ctx context.Context, i int) string {
	n := s.l.node(i)
	p, err := launch.Start(launch.Command{
		Program: s.program, Args: []string{"server", "--config", n.ConfigFile}, LogFile: n.LogFile, ParentDeath: syscall.SIGTERM,
		Env: s.environment(i),
	})
	if err != nil {
		return err.Error()
	}
	if err := os.WriteFile(s.l.PIDPath(i), []byte(strconv.Itoa(p.PID())+"\n"), 0o600); err != nil {
		s.logf("node%d: write its process ID: %v", i, err)
	}
	defer os.Remove(s.l.PIDPath(i))
	select {
	case <-p.Exited():
	case <-ctx.Done():
		stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if p.Stop(stop) != nil {
			p.Kill()
		}
	}
	return p.ExitStatus()
}
