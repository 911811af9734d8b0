package drill

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/phxsql/phxsql/internal/lab/powerloss"
)

// Disk faults. All of them require Options.Disks.
var (
	MasterLosesPower = powerFailure("the master loses power", false, onMaster)(nil)
	AllLosePower     = powerFailure("all nodes lose power at once", true, onAll)(nil)
	MasterLogHangs   = breakDisk("the master's log disk hangs", LogPart, powerloss.Fault{Stuck: true}, onMaster)(nil)
	MasterDataHangs  = breakDisk("the master's data disk hangs", DataPart, powerloss.Fault{Stuck: true}, onMaster)(nil)
	MasterLogFills   = breakDisk("the master's log disk is full", LogPart, powerloss.Fault{Full: true}, onMaster)(nil)
	MasterDataFills  = breakDisk("the master's data disk is full", DataPart, powerloss.Fault{Full: true}, onMaster)(nil)
)

// powerFailure cuts the power of the selected nodes. In half of the cases all unsynced data is
// lost; in the other half, only part of it is lost.
func powerFailure(name string, outage bool, at victimSelector) func(*rand.Rand) Fault {
	return func(rng *rand.Rand) Fault {
		var victims []*Node
		return Fault{
			Name: name, Outage: outage,
			Inject: func(_ context.Context, c *Cluster, m *Node) error {
				victims = at(c, m, orDefaultRand(rng))
				chance := rng
				if rng != nil && rng.IntN(2) == 0 {
					chance = nil
				}
				return c.LosePower(victims, chance)
			},
			Repair: func(_ context.Context, c *Cluster, _ *Node) error { return Nodes(victims).each((*Node).Heal) },
		}
	}
}

// orDefaultRand returns rng, or a generator with a fixed seed if rng is nil.
func orDefaultRand(rng *rand.Rand) *rand.Rand {
	if rng == nil {
		return rand.New(rand.NewPCG(1, 1))
	}
	return rng
}

// breakDisk creates a fault that affects the given part of the disk, such as LogPart, on each
// selected node.
func breakDisk(name, part string, f powerloss.Fault, at victimSelector) func(*rand.Rand) Fault {
	return func(rng *rand.Rand) Fault {
		var victims []*Node
		return Fault{
			Name: name, Outage: true,
			Inject: func(_ context.Context, c *Cluster, m *Node) error {
				victims = at(c, m, orDefaultRand(rng))
				for _, n := range victims {
					if n.disk != nil { // a node created by Cluster.Add has no simulated disk
						n.disk.Set(part, f)
						n.dataWasFull = n.dataWasFull || (f.Full && part != LogPart)
					}
				}
				return nil
			},
			Repair: func(context.Context, *Cluster, *Node) error {
				if f.Fail && part != DataPart {
					return Nodes(victims).each((*Node).healAfterFailedSync)
				}
				return Nodes(victims).each((*Node).Heal)
			},
		}
	}
}

// exitWait is how long an agent may take to exit after a sync of its log has failed.
const exitWait = 10 * time.Second

// healAfterFailedSync lets the agent exit first. Heal would not restart one that is still shutting down.
func (n *Node) healAfterFailedSync() error {
	n.healDisk()
	if n.Running() {
		select {
		case <-n.agent.Exited():
		case <-time.After(exitWait): // the fault was too short to hit a sync
		}
	}
	return n.Heal()
}

// needsDisks implements Kind.Unsupported for disk faults, which require simulated disks.
func needsDisks(Options) string {
	if err := powerloss.Possible(); err != nil {
		return "it needs simulated disks: " + err.Error()
	}
	return ""
}

const familyDisk = "disk"

func init() {
	add := func(name string, weight int, hold [2]time.Duration, make func(*rand.Rand) Fault) {
		Kinds = append(Kinds, Kind{
			Name: name, Family: familyDisk, Weight: weight, Hold: hold, Unsupported: needsDisks,
			Prepare: func(o *Options) { o.Disks = true }, Make: make,
		})
	}
	brief, long := seconds(0, 3), seconds(4, 10)
	add("power-master", 15, brief, powerFailure("the master loses power", false, onMaster))
	add("power-follower", 8, brief, powerFailure("a follower loses power", false, onFollower))
	add("power-majority", 10, brief, powerFailure("a majority loses power", true, onMajority))
	add("power-all", 15, brief, powerFailure("all nodes lose power at once", true, onAll))
	for _, p := range []struct{ name, text, part string }{
		{"log", "the log disk", LogPart}, {"data", "the data disk", DataPart}, {"disk", "the whole disk", ""},
	} {
		for _, w := range []struct {
			who string
			at  victimSelector
		}{{"master", onMaster}, {"follower", onFollower}} {
			text := p.text + " of a " + w.who
			who := w.who
			at := w.at
			add(p.name+"-sticks-"+who, 6, long, breakDisk(text+" hangs", p.part, powerloss.Fault{Stuck: true}, at))
			add(p.name+"-full-"+who, 6, long, breakDisk(text+" is full", p.part, powerloss.Fault{Full: true}, at))
			add(p.name+"-slow-"+who, 4, long, breakDisk(text+" is slow", p.part, powerloss.Fault{Delay: 300 * time.Millisecond}, at))
		}
		add(p.name+"-fails-master", 4, brief, breakDisk(p.text+" of the master fails its syncs", p.part, powerloss.Fault{Fail: true}, onMaster))
	}
}
