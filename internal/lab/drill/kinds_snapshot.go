package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// familySnapshot is the family of faults in which a node starts from an older copy of its disk.
const familySnapshot = "snapshot"

// settleTime is how long the cluster runs without faults after a node starts. In this time, all
// other members record the node's start, which lets them recognize an older copy of its disk later.
const settleTime = 2 * time.Second

// exposureTime is how long revertToMinority lets clients write while a minority of the nodes is
// down, so that those nodes miss writes. It is measured from the first acknowledged write.
const exposureTime = 1500 * time.Millisecond

// copyDir replaces the contents of the destination directory with a copy of the source directory's
// contents. The destination directory itself is kept, because it can be a mount point.
func copyDir(ctx context.Context, from, to string) error {
	entries, err := os.ReadDir(to)
	if errors.Is(err, os.ErrNotExist) {
		err = os.Mkdir(to, 0o750)
	}
	for _, e := range entries {
		err = errors.Join(err, removeAll(filepath.Join(to, e.Name())))
	}
	if err != nil {
		return fmt.Errorf("empty %s: %w", to, err)
	}
	if out, err := exec.CommandContext(ctx, "cp", "-a", "--sparse=always", from+"/.", to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}

// SaveDisk kills the node and copies its data directory to a new directory.
func SaveDisk(ctx context.Context, n *Node, to string) error {
	if err := killAndWait(ctx, n); err != nil {
		return err
	}
	return copyDir(ctx, n.DataDir, to)
}

// RevertDisk kills the node and replaces its data directory with a copy from SaveDisk.
func RevertDisk(ctx context.Context, n *Node, from string) error {
	if err := killAndWait(ctx, n); err != nil {
		return err
	}
	return copyDir(ctx, from, n.DataDir)
}

// killAndWait kills the node, and waits until its mysqld has closed all of its files.
func killAndWait(ctx context.Context, n *Node) error {
	pid, serverErr := n.ServerPID()
	if err := n.KillAll(); err != nil || serverErr != nil {
		return err
	}
	return Eventually(ctx, func() error {
		if open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid)); len(open) > 0 {
			return fmt.Errorf("the server of node %d has not exited", n.ID)
		}
		return nil
	})
}

// healAndSettle starts all nodes and waits until they are healthy. It then waits for settleTime, so
// that the nodes record each other's latest start. They need these records to recognize an older
// copy of a node's disk.
func (c *Cluster) healAndSettle(ctx context.Context) error {
	if err := c.Heal(); err != nil {
		return err
	}
	if err := awaitRestart(ctx, func() error { return c.unhealthy(ctx, true) }); err != nil {
		return err
	}
	wait(ctx, settleTime)
	return nil
}

// diskFault is the state of a fault that reverts a node's disk to an earlier snapshot. It holds the
// affected node and the directories of the saved snapshots. Before the disk is reverted, all
// members see the node run with data that is newer than the snapshot. They can therefore detect the
// revert.
type diskFault struct {
	c      *Cluster
	victim *Node
	saved  []string
}

func (f *diskFault) save(ctx context.Context) error {
	dir := fmt.Sprintf("%s.copy%d", f.victim.DataDir, len(f.saved))
	f.saved = append(f.saved, dir)
	return SaveDisk(ctx, f.victim, dir)
}

// revertToMinority builds a quorum in which no node has the latest committed writes. The steps are:
//
//   - Kill a minority of the nodes, not including f.victim.
//   - Let the remaining nodes commit more writes, and then kill them too.
//   - Revert the disk of f.victim to an older snapshot.
//   - Start only f.victim and the minority that missed the writes.
func (f *diskFault) revertToMinority(ctx context.Context, rng *rand.Rand, snapshot string) error {
	others := slices.DeleteFunc(slices.Clone(f.c.Nodes), func(n *Node) bool { return n == f.victim })
	rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	behind := others[:len(f.c.Nodes)/2]
	if err := behind.each((*Node).KillAll); err != nil {
		return err
	}
	if err := f.c.awaitCommit(ctx); err != nil {
		return err
	}
	wait(ctx, exposureTime)
	if err := errors.Join(others.each((*Node).KillAll), RevertDisk(ctx, f.victim, snapshot)); err != nil {
		return err
	}
	if err := errors.Join(behind.each((*Node).Heal), f.victim.Heal()); err != nil {
		return err
	}
	return awaitRestart(ctx, func() error { return f.abstains(ctx, behind) })
}

// abstains returns nil if the node whose disk was reverted has stopped voting (it reports the
// problem lost_state), and mysqld is running on that node and on the given nodes. The given nodes
// have missed writes. The drill must show that none of these nodes becomes the master. That is
// meaningful only while mysqld is running, because a node without mysqld cannot become the master
// anyway.
func (f *diskFault) abstains(ctx context.Context, behind Nodes) error {
	for _, n := range append(Nodes{f.victim}, behind...) {
		switch m, err := n.Self(ctx); {
		case err != nil:
			return err
		case n == f.victim && !lostState(m):
			return fmt.Errorf("node %d does not report lost_state", n.ID)
		case m.Engine.State != "running":
			return fmt.Errorf("the server of node %d is %s", n.ID, m.Engine.State)
		}
	}
	return nil
}

// awaitRestart is like the function Eventually, but polls less often, so that polling does not slow
// down the start of mysqld.
func awaitRestart(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, healthyTimeout)
	defer cancel()
	return Eventually(ctx, func() error {
		err := f()
		if err != nil {
			wait(ctx, watchInterval)
		}
		return err
	})
}

// withSnapshot creates a fault that copies the disk of a random node, restarts that node, and then
// calls inject. The copy is therefore already outdated when inject runs.
func withSnapshot(name string, inject func(context.Context, *diskFault, *rand.Rand) error) func(*rand.Rand) Fault {
	return func(rng *rand.Rand) Fault {
		f := &diskFault{}
		return Fault{
			Name: name, Outage: true,
			Inject: func(ctx context.Context, c *Cluster, _ *Node) error {
				f.c, f.victim = c, c.Nodes[rng.IntN(len(c.Nodes))]
				if err := c.healAndSettle(ctx); err != nil { // only one disk at a time may be outdated
					return err
				}
				if err := f.save(ctx); err != nil {
					return err
				}
				if err := c.healAndSettle(ctx); err != nil {
					return err
				}
				return inject(ctx, f, rng)
			},
			Repair: func(_ context.Context, c *Cluster, _ *Node) error {
				err := c.Heal()
				for _, dir := range f.saved {
					err = errors.Join(err, removeAll(dir))
				}
				return err
			},
		}
	}
}

func revertDisk(ctx context.Context, f *diskFault, rng *rand.Rand) error {
	return f.revertToMinority(ctx, rng, f.saved[0])
}

// duplicateDisk simulates a member that runs from two copies of its disk in turn. It starts the
// member from an older snapshot, and waits until the cluster is healthy. It then switches back to
// the original disk, which lacks what the member has stored in the meantime.
func duplicateDisk(ctx context.Context, f *diskFault, rng *rand.Rand) error {
	if err := f.save(ctx); err != nil {
		return err
	}
	if err := RevertDisk(ctx, f.victim, f.saved[0]); err != nil {
		return err
	}
	if err := f.c.healAndSettle(ctx); err != nil {
		return err
	}
	return f.revertToMinority(ctx, rng, f.saved[1])
}

func init() {
	unfit := func(o Options) string {
		if o.Nodes < 3 {
			return "it needs at least three nodes"
		}
		return ""
	}
	Kinds = append(Kinds,
		Kind{
			Name: "revert-disk", Family: familySnapshot, Weight: 2, Hold: seconds(2, 3), Unsupported: unfit, OnRequest: true,
			Make: withSnapshot("a node returns with an older disk while the newest writes are only on stopped nodes", revertDisk),
		},
		Kind{
			Name: "duplicate-disk", Family: familySnapshot, Weight: 2, Hold: seconds(2, 3), Unsupported: unfit, OnRequest: true,
			Make: withSnapshot("two copies of a node's disk are used alternately", duplicateDisk),
		},
	)
}
