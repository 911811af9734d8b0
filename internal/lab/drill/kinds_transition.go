package drill

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// errNotYet means that an awaited condition does not hold yet.
var errNotYet = errors.New("not yet")

// These kinds kill or stop a node during a state transition.
func init() {
	brief := seconds(0.2, 3)
	Kinds = append(Kinds,
		Kind{Name: "kill-new-master", Family: "kill", Weight: 10, Hold: brief, Make: killNewMaster},
		Kind{Name: "kill-while-starting", Family: "kill", Weight: 10, Hold: brief, Make: killWhileStarting},
		Kind{Name: "kill-while-rejoining", Family: "kill", Weight: 8, Hold: brief, Make: killWhileRejoining},
		Kind{Name: "stop-while-starting", Family: "orderly", Weight: 5, Hold: brief, Make: stopWhileStarting},
		Kind{Name: "kill-in-switchover", Family: "kill", Weight: 8, Hold: brief, Make: killInSwitchover},
	)
}

// killNewMaster kills the master, and then kills its most likely successor during the promotion.
func killNewMaster(rng *rand.Rand) Fault {
	return Fault{
		Name: "kill the master, and its successor during promotion", Outage: true,
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			if err := m.KillAll(); err != nil {
				return err
			}
			until := time.Now().Add(time.Duration(rng.IntN(4000)) * time.Millisecond)
			successor := shuffled(c, m, rng)[0]
			for time.Now().Before(until) && ctx.Err() == nil {
				if n := c.promoting(ctx, m); n != nil {
					successor = n
					break
				}
				wait(ctx, 10*time.Millisecond)
			}
			return successor.KillAll()
		},
		Repair: func(_ context.Context, c *Cluster, _ *Node) error { return c.Nodes.each((*Node).Heal) },
	}
}

// killWhileStarting kills the master, and kills it again shortly after each restart.
func killWhileStarting(rng *rand.Rand) Fault {
	return Fault{
		Name: "kill the master, and again while it starts", Outage: true,
		Inject: func(ctx context.Context, _ *Cluster, m *Node) error {
			for range 1 + rng.IntN(3) {
				if err := m.KillAll(); err != nil {
					return err
				}
				if err := m.Start(); err != nil {
					return err
				}
				wait(ctx, time.Duration(rng.IntN(2500))*time.Millisecond)
			}
			return m.KillAll()
		},
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.Heal() },
	}
}

// stopWhileStarting kills a node, restarts it, and stops it gracefully during startup. The node
// must exit within stopTimeout.
func stopWhileStarting(rng *rand.Rand) Fault {
	var victim *Node
	return Fault{
		Name: "kill a node, and stop it gracefully while it starts", Outage: true,
		Inject: func(ctx context.Context, c *Cluster, _ *Node) error {
			victim = shuffled(c, nil, rng)[0]
			if err := victim.KillAll(); err != nil {
				return err
			}
			if err := victim.Start(); err != nil {
				return err
			}
			wait(ctx, time.Duration(rng.IntN(2500))*time.Millisecond)
			if !victim.Running() { // it has exited because of a disk fault
				return nil
			}
			return victim.Stop(ctx)
		},
		Repair: func(context.Context, *Cluster, *Node) error { return victim.Heal() },
	}
}

// killWhileRejoining kills a follower, lets it fall behind, restarts it, and kills it again while
// it catches up. It does this up to three times.
func killWhileRejoining(rng *rand.Rand) Fault {
	var victim *Node
	return Fault{
		Name: "kill a follower, and again each time while it catches up",
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			victim = onFollower(c, m, rng)[0]
			for range 1 + rng.IntN(3) {
				if err := victim.KillAll(); err != nil {
					return err
				}
				wait(ctx, time.Duration(500+rng.IntN(2000))*time.Millisecond)
				if err := victim.Start(); err != nil {
					return err
				}
				victim.waitRejoining(ctx, 8*time.Second)
				wait(ctx, time.Duration(rng.IntN(700))*time.Millisecond)
			}
			return victim.KillAll()
		},
		Repair: func(context.Context, *Cluster, *Node) error { return victim.Heal() },
	}
}

// waitRejoining waits until the node is a follower or the master again, or until limit has passed.
func (n *Node) waitRejoining(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_ = Eventually(ctx, func() error { // on timeout, the node is killed in its current state
		m, err := n.Self(ctx)
		if err == nil && m.State != api.StateFollower && m.State != api.StateMaster {
			return errNotYet
		}
		return err
	})
}

// killInSwitchover starts a switchover, and kills the old or the new master during it.
func killInSwitchover(rng *rand.Rand) Fault {
	var victim *Node
	return Fault{
		Name: "kill the master or its successor during a switchover", Outage: true,
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			successor := shuffled(c, m, rng)[0]
			victim = m
			if rng.IntN(2) == 0 {
				victim = successor
			}
			delay := time.Duration(rng.IntN(600)) * time.Millisecond
			return c.killDuringCommand(ctx, victim, delay, "switchover", "--to", nodeName(successor))
		},
		Repair: func(context.Context, *Cluster, *Node) error { return victim.Heal() },
	}
}

// killDuringCommand starts an operator's command, and kills a node and the command after a delay.
func (c *Cluster) killDuringCommand(ctx context.Context, victim *Node, delay time.Duration, args ...string) error {
	ctx, cancel := context.WithCancel(ctx)
	var command sync.WaitGroup
	defer command.Wait()
	defer cancel()
	command.Go(func() { _, _ = c.Run(ctx, args...) }) // any outcome is acceptable
	wait(ctx, delay)
	return victim.KillAll()
}
