package drill

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/phxsql/phxsql/internal/lab/netlab"
)

// linkShaper selects the traffic shaping of a node's outgoing and incoming packets.
type linkShaper func(rng *rand.Rand) (out, in netlab.Shape)

// timeBetween returns a random duration in [from, to).
func timeBetween(rng *rand.Rand, from, to time.Duration) time.Duration {
	return from + time.Duration(rng.Int64N(int64(to-from)))
}

// slow adds the same random latency in both directions.
func slow(from, to time.Duration) linkShaper {
	return func(rng *rand.Rand) (netlab.Shape, netlab.Shape) {
		s := netlab.Shape{Delay: timeBetween(rng, from, to)}
		return s, s
	}
}

// oneWay returns a linkShaper that degrades a link like the given one, but only in one direction,
// which it chooses at random.
func oneWay(make linkShaper) linkShaper {
	return func(rng *rand.Rand) (out, in netlab.Shape) {
		out, in = make(rng)
		if rng.IntN(2) == 0 {
			return out, netlab.Shape{}
		}
		return netlab.Shape{}, in
	}
}

// lowBandwidth limits the bandwidth in both directions.
func lowBandwidth(rng *rand.Rand) (out, in netlab.Shape) {
	s := netlab.Shape{Rate: 32<<10 + rng.IntN(480<<10)}
	return s, s
}

// lossy drops a fraction of the packets.
func lossy(rng *rand.Rand) (out, in netlab.Shape) {
	s := netlab.Shape{Loss: 0.05 + rng.Float64()/4}
	return s, s
}

// shapeLinks applies traffic shaping to the links of the selected nodes.
func shapeLinks(name string, outage bool, at victimSelector, how linkShaper) func(*rand.Rand) Fault {
	return func(rng *rand.Rand) Fault {
		var victims []*Node
		return Fault{
			Name: name, Outage: outage,
			Inject: func(_ context.Context, c *Cluster, m *Node) error {
				victims = at(c, m, rng)
				var errs []error
				for _, n := range victims {
					errs = append(errs, n.Shape(how(rng)))
				}
				return errors.Join(errs...)
			},
			Repair: func(context.Context, *Cluster, *Node) error { return unshape(victims) },
		}
	}
}

func unshape(nodes []*Node) error {
	var errs []error
	for _, n := range nodes {
		errs = append(errs, n.Shape(netlab.Shape{}, netlab.Shape{}))
	}
	return errors.Join(errs...)
}

// alternateLatency switches the master's link back and forth between high and normal latency. Each
// period lasts about one lease duration.
func alternateLatency(rng *rand.Rand) Fault {
	return Fault{
		Name: "the master's link alternates between high and normal latency", Outage: true,
		Inject: func(ctx context.Context, _ *Cluster, m *Node) error {
			for range 3 + rng.IntN(4) {
				if err := m.Shape(slow(100*time.Millisecond, 1500*time.Millisecond)(rng)); err != nil {
					return err
				}
				wait(ctx, timeBetween(rng, 200*time.Millisecond, 1500*time.Millisecond))
				if err := unshape([]*Node{m}); err != nil {
					return err
				}
				wait(ctx, timeBetween(rng, 50*time.Millisecond, 800*time.Millisecond))
			}
			return nil
		},
	}
}

func init() {
	add := func(name, text string, weight int, outage bool, at victimSelector, how linkShaper) {
		Kinds = append(Kinds, Kind{Name: name, Family: "link", Weight: weight, Hold: seconds(2, 8), Unsupported: needsNamespaces,
			Make: shapeLinks(text, outage, at, how)})
	}
	ms := time.Millisecond
	add("slow-link-master", "the master's link has high latency", 6, false, onMaster, slow(5*ms, 100*ms))
	add("slower-link-master", "the master's link has more latency than leases tolerate", 5, true, onMaster, slow(200*ms, 2000*ms))
	add("slow-way-master", "the master's link has high latency in one direction", 6, true, onMaster, oneWay(slow(100*ms, 1500*ms)))
	add("slow-link-follower", "a follower's link has high latency", 4, false, onFollower, slow(20*ms, 1000*ms))
	add("slow-links", "all links have high latency", 5, false, onAll, slow(5*ms, 60*ms))
	add("thin-link-master", "the master's link has low bandwidth", 5, true, onMaster, lowBandwidth)
	add("thin-link-follower", "a follower's link has low bandwidth", 4, false, onFollower, lowBandwidth)
	add("lossy-link-master", "the master's link loses packets", 5, true, onMaster, lossy)
	add("lossy-links", "all links lose packets", 4, true, onAll, lossy)
	Kinds = append(Kinds, Kind{
		Name: "swing-link-master", Family: "link", Weight: 6, Hold: seconds(0, 0.5), Unsupported: needsNamespaces, Make: alternateLatency,
	})
}
