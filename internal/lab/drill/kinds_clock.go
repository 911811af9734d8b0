package drill

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/host"
)

// driftPPM is the maximum rate error of a clock in parts per million. Two clocks then differ by
// just under 1%, the default of consensus.clock_error.
const driftPPM = 4_950

// driftApart changes the rate of every node's clock, so that the fastest and the slowest clock
// differ by the maximum that the cluster tolerates. Every guarantee must hold at these rates, so
// the fault is never repaired. The rates stay in effect until a later fault changes them.
func driftApart(rng *rand.Rand) Fault {
	return Fault{
		Name: "clock rates differ by the maximum that is allowed",
		Inject: func(_ context.Context, c *Cluster, _ *Node) error {
			var errs []error
			for i, n := range shuffled(c, nil, rng) {
				s := host.Skew{Ahead: n.clock.skew.Ahead, PPM: rng.Int64N(2*driftPPM+1) - driftPPM}
				switch i {
				case 0:
					s.PPM = -driftPPM
				case 1:
					s.PPM = driftPPM
				}
				errs = append(errs, n.clock.set(s))
			}
			return errors.Join(errs...)
		},
	}
}

// jumpAhead advances the master's clock, by about a lease duration or by much more. All guarantees
// must still hold, because the jump only makes the master's lease expire early. The fault never
// advances a follower's clock. The follower would consider the master's lease expired too early,
// which exceeds the clock error that the cluster tolerates.
func jumpAhead(rng *rand.Rand) Fault {
	by := timeBetween(rng, 100*time.Millisecond, 2*time.Second)
	if rng.IntN(3) == 0 {
		by += timeBetween(rng, time.Minute, 48*time.Hour)
	}
	return Fault{
		Name: "the master's clock jumps ahead",
		Inject: func(ctx context.Context, _ *Cluster, m *Node) error {
			if !m.isMaster(ctx) {
				return nil
			}
			return m.clock.set(host.Skew{PPM: m.clock.skew.PPM, Ahead: m.clock.skew.Ahead + by})
		},
	}
}

// slowClock slows the master's clock far beyond the allowed error, and partitions the master. As a
// result, the master still considers its lease valid after another node has acquired a lease.
func slowClock(rng *rand.Rand) Fault {
	var lost netPaths
	var victim *Node
	return Fault{
		Name: "the master's clock almost stops, and the master is partitioned",
		Inject: func(_ context.Context, c *Cluster, m *Node) error {
			victim = m
			if c.net != nil {
				lost = between([]*Node{m}, c.without([]*Node{m}), true)
			}
			return errors.Join(m.clock.set(host.Skew{PPM: -900_000 - rng.Int64N(90_000), Ahead: m.clock.skew.Ahead}), lost.cut())
		},
		Repair: func(context.Context, *Cluster, *Node) error {
			return errors.Join(victim.clock.set(host.Skew{Ahead: victim.clock.skew.Ahead}), lost.restore())
		},
	}
}

func init() {
	add := func(name string, weight int, hold [2]time.Duration, make func(*rand.Rand) Fault) {
		Kinds = append(Kinds, Kind{Name: name, Family: "clock", Weight: weight, Hold: hold, Prepare: func(o *Options) { o.Clocks = true }, Make: make})
	}
	Kinds = append(Kinds, Kind{
		Name: "clock-slow-master", Family: "clock", Weight: 6, Hold: seconds(1, 4),
		Prepare:            func(o *Options) { o.Clocks = true },
		ViolatedAssumption: "clocks differ in rate by no more than consensus.clock_error",
		Make:               slowClock,
	})
	add("clocks-drift", 6, seconds(1, 4), driftApart)
	add("clock-jumps-master", 6, seconds(0, 1), jumpAhead)
}
