package drill

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"time"
)

// victimSelector selects the nodes that a fault affects, given the master before the fault.
type victimSelector func(c *Cluster, master *Node, rng *rand.Rand) []*Node

func onMaster(_ *Cluster, m *Node, _ *rand.Rand) []*Node { return []*Node{m} }

// shuffled returns the nodes other than except, in random order.
func shuffled(c *Cluster, except *Node, rng *rand.Rand) []*Node {
	var ns []*Node
	for _, n := range c.Nodes {
		if n != except {
			ns = append(ns, n)
		}
	}
	rng.Shuffle(len(ns), func(i, j int) { ns[i], ns[j] = ns[j], ns[i] })
	return ns
}

// onFollower selects one follower as the target of a fault. The drill later checks that clients of
// the other nodes' splitting ports got no errors from that fault; see checkFollowerFaults.
func onFollower(c *Cluster, m *Node, rng *rand.Rand) []*Node {
	victims := shuffled(c, m, rng)[:1]
	c.faultyFollower = victims[0].ID
	return victims
}

// onMinority selects the master and as many random followers as possible without reaching a
// majority.
func onMinority(c *Cluster, m *Node, rng *rand.Rand) []*Node {
	return append(shuffled(c, m, rng)[:(len(c.Nodes)-1)/2-1], m)
}

// onMajority selects just enough random nodes to form a majority. They may include the master.
func onMajority(c *Cluster, _ *Node, rng *rand.Rand) []*Node {
	return shuffled(c, nil, rng)[:len(c.Nodes)/2+1]
}

func onAll(c *Cluster, _ *Node, rng *rand.Rand) []*Node { return shuffled(c, nil, rng) }

// processFault creates a fault that calls the given function on each selected node. The repair
// heals those nodes.
func processFault(name string, outage bool, at victimSelector, do func(*Node) error) func(*rand.Rand) Fault {
	return func(rng *rand.Rand) Fault {
		var victims []*Node
		return Fault{
			Name: name, Outage: outage,
			Inject: func(_ context.Context, c *Cluster, m *Node) error {
				victims = at(c, m, rng)
				return Nodes(victims).each(func(n *Node) error {
					if !n.Running() {
						return nil // an earlier fault has already killed this node
					}
					return do(n)
				})
			},
			Repair: func(_ context.Context, c *Cluster, _ *Node) error { return Nodes(victims).each((*Node).Heal) },
		}
	}
}

// killServer kills the node's mysqld if it is running.
func killServer(n *Node) error {
	if _, err := n.ServerPID(); err != nil {
		return nil //nolint:nilerr // no server is running
	}
	return ignoreGone(n.KillServer())
}

// hangServer pauses the node's mysqld if it is running.
func hangServer(n *Node) error {
	if _, err := n.ServerPID(); err != nil {
		return nil //nolint:nilerr // no server is running
	}
	return ignoreGone(n.PauseServer())
}

func pauseBoth(n *Node) error { return errors.Join(n.Pause(), hangServer(n)) }

func init() {
	brief, long := seconds(0.2, 3), seconds(1, 7)
	kill := func(name, text string, weight int, outage bool, at victimSelector, do func(*Node) error) {
		Kinds = append(Kinds, Kind{Name: name, Family: "kill", Weight: weight, Hold: brief, Make: processFault(text, outage, at, do)})
	}
	kill("kill-master", "kill the master's agent and mysqld", 20, false, onMaster, (*Node).KillAll)
	kill("kill-master-agent", "kill the master's agent", 10, false, onMaster, (*Node).KillAgent)
	kill("kill-master-mysqld", "kill the master's mysqld", 10, false, onMaster, killServer)
	kill("kill-follower", "kill a follower's agent and mysqld", 8, false, onFollower, (*Node).KillAll)
	kill("kill-follower-agent", "kill a follower's agent", 5, false, onFollower, (*Node).KillAgent)
	kill("kill-follower-mysqld", "kill a follower's mysqld", 5, false, onFollower, killServer)
	kill("kill-majority", "kill a majority", 8, true, onMajority, (*Node).KillAll)
	kill("kill-all", "kill all nodes", 8, true, onAll, (*Node).KillAll)
	kill("kill-all-mysqld", "kill every mysqld", 5, true, onAll, killServer)
	pause := func(name, text string, weight int, outage bool, at victimSelector, do func(*Node) error) {
		Kinds = append(Kinds, Kind{Name: name, Family: "pause", Weight: weight, Hold: long, Make: processFault(text, outage, at, do)})
	}
	pause("pause-master", "pause the master's agent", 10, false, onMaster, (*Node).Pause)
	pause("pause-master-node", "pause the master's agent and mysqld", 8, false, onMaster, pauseBoth)
	pause("pause-follower", "pause a follower's agent", 8, false, onFollower, (*Node).Pause)
	pause("pause-majority", "pause the agents of a majority", 6, true, onMajority, (*Node).Pause)
	pause("pause-all", "pause all agents and servers", 5, true, onAll, pauseBoth)
	Kinds = append(Kinds,
		Kind{Name: "hang-master-mysqld", Family: "hang", Weight: 8, Hold: seconds(4, 14),
			Make: processFault("hang the master's mysqld", true, onMaster, hangServer)},
		Kind{Name: "hang-follower-mysqld", Family: "hang", Weight: 5, Hold: long,
			Make: processFault("hang a follower's mysqld", false, onFollower, hangServer)},
		Kind{Name: "stutter-master", Family: "pause", Weight: 8, Hold: seconds(0, 0.5), Make: stutter},
		Kind{Name: "crawl-master", Family: "pause", Weight: 8, Hold: seconds(0, 1), Make: crawl},
		Kind{Name: "restart-master", Family: "orderly", Weight: 6, Hold: seconds(0, 1), Make: restartMaster},
		Kind{Name: "switchover", Family: "orderly", Weight: 10, Hold: seconds(0, 0.5), Make: switchOver},
	)
}

// stutter repeatedly pauses the master's agent for about the lease duration.
func stutter(rng *rand.Rand) Fault {
	return Fault{
		Name: "repeatedly pause the master's agent for about a lease", Outage: true,
		Inject: func(ctx context.Context, _ *Cluster, m *Node) error {
			for range 3 + rng.IntN(3) {
				if err := m.pulse(ctx, time.Duration(500+rng.IntN(900))*time.Millisecond, time.Duration(50+rng.IntN(400))*time.Millisecond); err != nil {
					return err
				}
			}
			return nil
		},
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.Heal() },
	}
}

// crawl pauses the master's agent until another node has become the master, and then lets the
// paused agent run only in very short bursts. This provokes a race. Client commands have queued up
// during the pause, and the agent may process them before it learns that it is no longer the
// master.
func crawl(rng *rand.Rand) Fault {
	return Fault{
		Name: "pause the master's agent until another takes over, then resume it slowly",
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			if !m.Running() {
				return nil
			}
			if err := m.ignoreExited(m.Pause()); err != nil {
				return err
			}
			short, cancel := context.WithTimeout(ctx, takeoverLimit)
			defer cancel()
			_ = Eventually(short, func() error { return c.MasterBesides(short, m) }) // the error is ignored: overlapping faults may prevent the failover
			wait(ctx, time.Duration(500+rng.IntN(2000))*time.Millisecond)            // let clients see the failover and use their old connections
			for range 200 {
				if err := m.pulse(ctx, time.Duration(2+rng.IntN(10))*time.Millisecond, time.Duration(30+rng.IntN(470))*time.Microsecond); err != nil {
					return err
				}
			}
			return nil
		},
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.Heal() },
	}
}

// pulse pauses the node's agent for the duration stopped, resumes it, and then waits for the
// duration running. It is not an error if the agent is not running, or exits meanwhile.
func (n *Node) pulse(ctx context.Context, stopped, running time.Duration) error {
	if !n.Running() {
		return nil
	}
	if err := n.ignoreExited(n.Pause()); err != nil {
		return err
	}
	wait(ctx, stopped)
	if err := n.ignoreExited(n.Resume()); err != nil {
		return err
	}
	wait(ctx, running)
	return nil
}

// ignoreExited discards an error from sending a signal if the agent has already exited. An agent
// exits, for example, when its disk fails.
func (n *Node) ignoreExited(err error) error {
	if errors.Is(err, os.ErrProcessDone) || !n.Running() {
		return nil
	}
	return err
}

// takeoverLimit is how long a fault waits for another node to take over.
const takeoverLimit = 20 * time.Second

// restartMaster stops the master gracefully, and starts it again.
func restartMaster(*rand.Rand) Fault {
	return Fault{
		Name: "stop the master gracefully",
		Inject: func(ctx context.Context, _ *Cluster, m *Node) error {
			if !m.Running() || m.paused {
				return nil
			}
			return m.Stop(ctx)
		},
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return m.Heal() },
	}
}

// switchOver requests a switchover. The cluster may refuse it.
func switchOver(rng *rand.Rand) Fault {
	return Fault{
		Name: "planned switchover",
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			_, err := c.Run(ctx, "switchover", "--to", nodeName(shuffled(c, m, rng)[0]))
			return refusal(err)
		},
	}
}
