package membership

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestFlowControlThrottlesCommits suspends the mysqld of both followers for 95% of the time.
// Commits on the master must slow down but continue. The throttling must end when the followers
// keep up again.
func TestFlowControlThrottlesCommits(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Extra: "[flow]\nmax_lag = \"2s\"\n"})
	w := fixture.Load(t, c)
	ctx := fixture.Timeout(t, 4*time.Minute)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var pids []int
	for _, n := range c.Nodes {
		if n == master {
			continue
		}
		pid, err := n.ServerPID()
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		throttleProcesses(func() []int { return pids }, 25*time.Millisecond, 475*time.Millisecond, end)
	}()
	flow := func(want string, ok func(rate int64, waited time.Duration) bool) {
		t.Helper()
		err := drill.Eventually(ctx, func() error {
			m, err := master.Self(ctx)
			if err != nil || m.Flow == nil {
				return fmt.Errorf("node %d reports no flow control status: %v", master.ID, err)
			}
			if !ok(m.Flow.Rate, time.Duration(m.Flow.Waited)) {
				return fmt.Errorf("want commits that are %s: %+v", want, *m.Flow)
			}
			t.Logf("%s: %+v", want, *m.Flow)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
	flow("throttled", func(rate int64, waited time.Duration) bool { return rate > 0 && waited > 0 })
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		t.Error(err)
	}
	close(end)
	<-ended
	flow("not throttled", func(rate int64, _ time.Duration) bool { return rate == 0 })
	fixture.VerifyWorkload(t, c, w)
}

// throttleProcesses slows processes down with SIGSTOP and SIGCONT, until the channel end is closed.
// In each cycle, the processes are suspended for the duration rest, and run for the duration run.
func throttleProcesses(pids func() []int, run, rest time.Duration, end <-chan struct{}) {
	for {
		now := pids()
		signal := func(s syscall.Signal) {
			for _, pid := range now {
				_ = syscall.Kill(pid, s) // ignore the error: if the process has exited, its agent restarts it
			}
		}
		signal(syscall.SIGSTOP)
		select {
		case <-end:
		case <-time.After(rest):
		}
		signal(syscall.SIGCONT)
		select {
		case <-end:
			return
		case <-time.After(run):
		}
	}
}

// TestFlowControlLetsNewNodeCatchUp adds a node whose mysqld is throttled, under a continuous load
// that this mysqld cannot keep up with. The node must receive the data, be verified and become a
// voter, while commits continue.
func TestFlowControlLetsNewNodeCatchUp(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Nodes: 1})
	w := fixture.Load(t, c)
	first := c.Nodes[0]
	watch := startLatencyProbe(t, c, first, 64)
	// Let the load run, so that the new node has a backlog to apply.
	if err := w.WaitAck(fixture.Timeout(t, time.Minute), time.Now().Add(20*time.Second)); err != nil {
		t.Fatal(err)
	}
	token, err := c.Run(fixture.Timeout(t, time.Minute), "token", "create")
	if err != nil {
		t.Fatal(err)
	}
	n, err := c.Add(2)
	if err != nil {
		t.Fatal(err)
	}
	_, _, before := watch.lap()
	began := time.Now()
	if err := n.Join(token); err != nil {
		t.Fatal(err)
	}
	end, ended := make(chan struct{}), make(chan struct{})
	var runs atomic.Bool // the new node's mysqld is running
	go func() {
		defer close(ended)
		throttleProcesses(func() []int {
			if pid, err := n.ServerPID(); err == nil && runs.Load() {
				return []int{pid}
			}
			return nil
		}, 60*time.Millisecond, 90*time.Millisecond, end)
	}()
	unthrottle := sync.OnceFunc(func() { close(end); <-ended })
	t.Cleanup(unthrottle)
	ctx := fixture.Timeout(t, 8*time.Minute)
	waited := false
	behind := uint64(0)
	err = drill.Eventually(ctx, func() error {
		st, err := c.Status(ctx)
		if err != nil {
			return err
		}
		for _, m := range st.Members {
			if m.Flow != nil && m.Flow.For == 2 {
				waited = true
			}
			if m.ID == 2 {
				behind = max(behind, m.LagTransactions)
				runs.Store(m.Engine.State == "running")
				if m.Role == "voter" && m.State == api.StateFollower {
					return nil
				}
				return fmt.Errorf("node 2 is %s %s, %d transactions behind: %+v", m.Role, m.State, m.LagTransactions, m.Problems)
			}
		}
		return fmt.Errorf("node 2 is not known")
	})
	_, p99, during := watch.lap()
	t.Logf("%d commits in 20s before; joined after %v: %d commits meanwhile, p99 %v, at most %d transactions behind; throttled for it: %v; longest pause %v",
		before, time.Since(began).Round(time.Second), during, p99, behind, waited, w.Pause(began))
	if err != nil {
		t.Fatalf("%v\n%s", err, n.LogTail())
	}
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		t.Error(err)
	}
	// The new node can also become the master under this load.
	err = drill.Eventually(fixture.Timeout(t, 2*time.Minute), func() error {
		_, err := c.Run(ctx, "switchover", "--to", "2")
		return err
	})
	if err != nil {
		t.Error(err)
	}
	watch.stop()
	unthrottle()
	fixture.VerifyWorkload(t, c, w)
}
