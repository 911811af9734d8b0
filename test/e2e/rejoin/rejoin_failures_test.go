package rejoin

import (
	"context"
	"errors"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// failureMode describes how a node fails, and how the test brings it back. The test does only what
// an init system would do, such as starting the process again.
type failureMode struct {
	name string
	// isolates is true if the test partitions the node from the others before it sends any
	// statement.
	isolates bool
	// returns is true if the node recovers immediately by itself, so that the test need not restart
	// it.
	returns bool
	inject  func(ctx context.Context, c *drill.Cluster, n *drill.Node) error
	revive  func(ctx context.Context, n *drill.Node) error
}

func restart(_ context.Context, n *drill.Node) error { return n.Start() }

func nothingToDo(context.Context, *drill.Node) error { return nil }

// outlastLease sleeps for longer than a lease. It determines how long an injected pause or
// partition lasts.
func outlastLease(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(2 * time.Second):
	}
}

var (
	killAgent = failureMode{
		name: "SIGKILL to the agent", revive: restart,
		inject: func(_ context.Context, _ *drill.Cluster, n *drill.Node) error { return n.KillAgent() },
	}
	killMysqld = failureMode{
		name: "SIGKILL to mysqld", returns: true, revive: nothingToDo,
		inject: func(ctx context.Context, _ *drill.Cluster, n *drill.Node) error {
			old, err := n.ServerPID()
			if err != nil {
				return nil // the agent has just killed mysqld itself
			}
			if err := n.KillServer(); err != nil && !errors.Is(err, syscall.ESRCH) {
				return err
			}
			return drill.Eventually(ctx, func() error {
				pid, err := n.ServerPID()
				if err == nil && pid == old {
					err = errors.New("the server that was killed is still there")
				}
				return err
			})
		},
	}
	killBoth = failureMode{
		name: "SIGKILL to both", revive: restart,
		inject: func(_ context.Context, _ *drill.Cluster, n *drill.Node) error { return n.KillAll() },
	}
	pauseAgent = failureMode{
		name: "SIGSTOP to the agent, SIGCONT",
		inject: func(ctx context.Context, _ *drill.Cluster, n *drill.Node) error {
			err := n.Pause()
			outlastLease(ctx)
			return err
		},
		revive: func(_ context.Context, n *drill.Node) error { return n.Resume() },
	}
	stopNode = failureMode{
		name: "SIGTERM", revive: restart,
		inject: func(ctx context.Context, _ *drill.Cluster, n *drill.Node) error { return n.Stop(ctx) },
	}
	partitioned = failureMode{
		name: "partitioned, healed", isolates: true, revive: nothingToDo,
		inject: func(ctx context.Context, _ *drill.Cluster, _ *drill.Node) error {
			outlastLease(ctx)
			return nil
		},
	}
	powerLoss = failureMode{
		name: "power cut", revive: restart,
		inject: func(_ context.Context, c *drill.Cluster, n *drill.Node) error {
			return c.LosePower([]*drill.Node{n}, rand.New(rand.NewPCG(uint64(n.ID), 11)))
		},
	}
	failureModes = []failureMode{killAgent, killMysqld, killBoth, pauseAgent, stopNode, partitioned, powerLoss}
)
