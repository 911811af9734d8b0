package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Fault is a failure that can be injected into a cluster, with the action that repairs it.
type Fault struct {
	Name string
	// Inject injects the fault. The master argument is the master before the fault.
	Inject func(ctx context.Context, c *Cluster, master *Node) error
	// Repair undoes the fault after the duration in Hold. It is nil if nothing needs repair. Repair
	// may restart a killed process, as an init system would. It must not perform an operator's
	// recovery steps, because the cluster must recover by itself.
	Repair func(ctx context.Context, c *Cluster, master *Node) error
	// Check, if not nil, returns an error if the cluster's response to Inject was worse than it
	// promises. It is called only for a fault that overlaps no other.
	Check func() error
	// Hold is how long the fault lasts.
	Hold time.Duration
	// Outage is set if the fault is expected to make the cluster unavailable until Repair is
	// called.
	Outage bool
}

// The faults of the drill.
var (
	KillMaster = Fault{
		Name:   "kill the master's agent and mysqld",
		Inject: func(_ context.Context, _ *Cluster, m *Node) error { return m.KillAll() },
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.Start() },
	}
	KillMasterServer = Fault{
		Name:   "kill the master's mysqld",
		Inject: func(_ context.Context, _ *Cluster, m *Node) error { return m.KillServer() },
	}
	KillMasterAgent = Fault{
		Name:   "kill the master's agent",
		Inject: func(_ context.Context, _ *Cluster, m *Node) error { return m.KillAgent() },
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.Start() },
	}
	PauseMaster = Fault{
		Name:   "pause the master's agent",
		Inject: func(_ context.Context, _ *Cluster, m *Node) error { return m.Pause() },
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.Resume() },
		Hold:   10 * time.Second,
	}
	// PauseMasterBriefly pauses the master's agent five times, each time for about one lease
	// duration. The aim is that the lease expires while responses to clients are in flight.
	PauseMasterBriefly = Fault{
		Name: "pause the master's agent for about a lease, five times",
		Inject: func(ctx context.Context, _ *Cluster, m *Node) error {
			for i := range 5 {
				if err := m.Pause(); err != nil {
					return err
				}
				wait(ctx, time.Duration(700+100*i)*time.Millisecond)
				if err := m.Resume(); err != nil {
					return err
				}
				wait(ctx, 200*time.Millisecond)
			}
			return nil
		},
	}
	// PauseMasterServer pauses the master's mysqld. The agent keeps running, and must detect that
	// mysqld hangs.
	PauseMasterServer = Fault{
		Name:   "pause the master's mysqld",
		Inject: func(_ context.Context, _ *Cluster, m *Node) error { return m.PauseServer() },
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.ResumeServer() },
		Hold:   15 * time.Second,
	}
	PauseFollower = Fault{
		Name:   "pause a follower's agent",
		Inject: func(_ context.Context, c *Cluster, m *Node) error { return c.other(m).Pause() },
		Repair: func(_ context.Context, c *Cluster, _ *Node) error {
			for _, n := range c.Nodes {
				if n.paused {
					return n.Resume()
				}
			}
			return errors.New("no node is paused")
		},
		Hold: 10 * time.Second,
	}
	KillAll = Fault{
		Name:   "kill all nodes",
		Inject: func(_ context.Context, c *Cluster, _ *Node) error { return c.Nodes.each((*Node).KillAll) },
		Repair: func(_ context.Context, c *Cluster, _ *Node) error { return c.Nodes.each((*Node).Start) },
		Outage: true,
	}
	IsolateMaster = Fault{
		Name:   "partition the master from its peers",
		Inject: func(_ context.Context, _ *Cluster, m *Node) error { return m.Isolate() },
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.Rejoin() },
		Hold:   6 * time.Second,
	}
	Switchover = Fault{
		Name: "planned switchover",
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			_, err := c.Run(ctx, "switchover", "--to", fmt.Sprint(c.other(m).ID))
			return err
		},
	}
)

// other returns a node other than the given node.
func (c *Cluster) other(m *Node) *Node {
	return c.Nodes[m.ID%len(c.Nodes)]
}

// promoting returns a node that reports that it is the master or is being promoted. It skips the
// given node, and returns nil if no other node qualifies.
func (c *Cluster) promoting(ctx context.Context, except *Node) *Node {
	ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	for _, n := range c.Nodes {
		if n == except || n.paused {
			continue
		}
		if m, err := n.Self(ctx); err == nil && (m.State == api.StatePromoting || m.Master) {
			return n
		}
	}
	return nil
}

func nodeName(n *Node) string { return fmt.Sprint(n.ID) }

// errRefused marks the error of an operation that the cluster refused. Such a refusal does not fail
// the drill.
var errRefused = errors.New("refused")

func refusal(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errRefused, err)
}

// wait sleeps for d or until ctx ends. It is used for faults that last for a fixed time.
func wait(ctx context.Context, d time.Duration) {
	_ = retry.Sleep(ctx, d) // it fails only when ctx ends
}

// faultTimeout is the time limit for injecting one fault and recovering from it.
const faultTimeout = 90 * time.Second

// InjectFault injects one fault while the workload runs, and waits until the cluster accepts writes and
// every node is healthy again.
func (w *Workload) InjectFault(ctx context.Context, f Fault) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, faultTimeout)
	defer cancel()
	c, ok := w.target.(*Cluster)
	if !ok {
		return Result{}, fmt.Errorf("%s: the target is not a cluster", f.Name)
	}
	master, err := c.Master(ctx)
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", f.Name, err)
	}
	c.opt.Logf("%s (master is node %d)", f.Name, master.ID)
	var start time.Time
	if err := w.AtFullSpeed(ctx, func() error {
		start = time.Now()
		return f.Inject(ctx, c, master)
	}); err != nil {
		return Result{}, fmt.Errorf("%s: %w", f.Name, err)
	}
	hold := time.After(f.Hold)
	if !f.Outage {
		if err := w.WaitAck(ctx, time.Now()); err != nil {
			return Result{}, fmt.Errorf("%s: %w\n%s", f.Name, err, c.Nodes.logTails())
		}
	}
	<-hold
	pause := w.Pause(start)
	repaired := time.Now()
	if f.Repair != nil {
		if err := f.Repair(ctx, c, master); err != nil {
			return Result{}, fmt.Errorf("%s: repair: %w", f.Name, err)
		}
	}
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		return Result{}, fmt.Errorf("%s: after the repair: %w\n%s", f.Name, err, c.Nodes.logTails())
	}
	if f.Outage {
		pause = w.Pause(start)
	}
	if err := c.WaitServing(ctx); err != nil {
		return Result{}, fmt.Errorf("%s: %w", f.Name, err)
	}
	r := Result{Fault: f.Name, Pause: pause, Recovery: time.Since(repaired)}
	c.opt.Logf("%s: %v without commits, all nodes healthy after %v", f.Name, r.Pause.Round(time.Millisecond), r.Recovery.Round(time.Millisecond))
	return r, nil
}
