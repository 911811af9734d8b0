package drill

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"
)

// netPaths are (sender, receiver) pairs whose packets are dropped.
type netPaths [][2]*Node

func (w netPaths) cut() error {
	var errs []error
	for _, p := range w {
		errs = append(errs, p[0].Cut(p[1]))
	}
	return errors.Join(errs...)
}

func (w netPaths) restore() error {
	var errs []error
	for _, p := range w {
		errs = append(errs, p[0].Uncut(p[1]))
	}
	return errors.Join(errs...)
}

// between returns the network paths from each node of the first group to each node of the second.
// If the last argument is true, it also returns the reverse paths.
func between(as, bs []*Node, both bool) netPaths {
	var w netPaths
	for _, a := range as {
		for _, b := range bs {
			if a == b {
				continue
			}
			w = append(w, [2]*Node{a, b})
			if both {
				w = append(w, [2]*Node{b, a})
			}
		}
	}
	return w
}

// without returns the nodes that are not in group.
func (c *Cluster) without(group []*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return slices.Contains(group, n) })
}

// partition creates a fault that drops all packets on the network paths selected by the given
// function.
func partition(name string, outage bool, choose func(*Cluster, *Node, *rand.Rand) netPaths) func(*rand.Rand) Fault {
	return func(rng *rand.Rand) Fault {
		var lost netPaths
		return Fault{
			Name: name, Outage: outage,
			Inject: func(_ context.Context, c *Cluster, m *Node) error {
				lost = choose(c, m, rng)
				return lost.cut()
			},
			Repair: func(context.Context, *Cluster, *Node) error { return lost.restore() },
		}
	}
}

// isolateGroup partitions the selected nodes from all others.
func isolateGroup(at victimSelector) func(*Cluster, *Node, *rand.Rand) netPaths {
	return func(c *Cluster, m *Node, rng *rand.Rand) netPaths {
		group := at(c, m, rng)
		return between(group, c.without(group), true)
	}
}

func init() {
	add := func(name, text string, weight int, outage bool, choose func(*Cluster, *Node, *rand.Rand) netPaths) {
		Kinds = append(Kinds, Kind{Name: name, Family: "partition", Weight: weight, Hold: seconds(1, 8), Unsupported: needsNamespaces,
			Make: partition(text, outage, choose)})
	}
	add("cut-master", "partition the master from its peers", 14, false, isolateGroup(onMaster))
	add("cut-follower", "partition a follower from its peers", 8, false, isolateGroup(onFollower))
	add("cut-minority", "partition a minority that includes the master", 8, false, isolateGroup(onMinority))
	add("cut-all", "partition every node from every other", 5, true,
		func(c *Cluster, _ *Node, _ *rand.Rand) netPaths { return between(c.Nodes, c.Nodes, false) })
	add("deaf-master", "the master can send, but not receive", 8, true,
		func(c *Cluster, m *Node, _ *rand.Rand) netPaths {
			return between(c.without([]*Node{m}), []*Node{m}, false)
		})
	add("mute-master", "the master can receive, but not send", 8, true,
		func(c *Cluster, m *Node, _ *rand.Rand) netPaths {
			return between([]*Node{m}, c.without([]*Node{m}), false)
		})
	add("one-way", "one node cannot receive from one other node", 8, true, func(c *Cluster, _ *Node, rng *rand.Rand) netPaths {
		return netPaths{[2]*Node(shuffled(c, nil, rng)[:2])}
	})
	add("bridge", "two partitions that only one node bridges", 8, true, func(c *Cluster, _ *Node, rng *rand.Rand) netPaths {
		ns := shuffled(c, nil, rng)
		half := len(ns) / 2
		return between(ns[:half], ns[half+1:], true)
	})
	Kinds = append(Kinds, Kind{Name: "flap", Family: "partition", Weight: 8, Hold: seconds(0, 0.5), Unsupported: needsNamespaces, Make: flap})
}

// flap repeatedly partitions and reconnects the master.
func flap(rng *rand.Rand) Fault {
	return Fault{
		Name: "the master's network flaps", Outage: true,
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			w := between([]*Node{m}, c.without([]*Node{m}), true)
			for range 3 + rng.IntN(6) {
				if err := w.cut(); err != nil {
					return err
				}
				wait(ctx, time.Duration(100+rng.IntN(1500))*time.Millisecond)
				if err := w.restore(); err != nil {
					return err
				}
				wait(ctx, time.Duration(50+rng.IntN(800))*time.Millisecond)
			}
			return nil
		},
	}
}
