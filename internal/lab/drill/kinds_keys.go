package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/lab/powerloss"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

const familyKeys = "keys"

// keysTimeout is how long the nodes may take to serve again, and to report their key volumes.
const keysTimeout = 2 * time.Minute

// keyOccasion makes the key volumes of all nodes fail, and gives the nodes a reason to write their keys.
type keyOccasion struct {
	text   string
	inject func(ctx context.Context, c *Cluster, master *Node, rng *rand.Rand, f powerloss.Fault) error
}

var keyOccasions = []keyOccasion{
	{"during rotations", failKeysInRotation},
	{"and a follower applies a rotation that it has missed", failKeysBeforeReplay},
	{"and the master's mysqld is killed", func(_ context.Context, c *Cluster, m *Node, _ *rand.Rand, f powerloss.Fault) error {
		c.FailKeyDisks(f)
		_ = m.KillServer() // an overlapping fault may have killed it
		return nil
	}},
	{"and the master's node is killed and started", func(_ context.Context, c *Cluster, m *Node, _ *rand.Rand, f powerloss.Fault) error {
		err := m.KillAll()
		c.FailKeyDisks(f)
		return errors.Join(err, m.Start())
	}},
}

func init() {
	add := func(name, text string, f powerloss.Fault) {
		Kinds = append(Kinds, Kind{
			Name: name, Family: familyKeys, Weight: 10, Hold: seconds(0, 3), Unsupported: needsKeyDisks,
			Prepare: func(o *Options) { o.Disks, o.KeyDisks = true, true },
			Make:    func(rng *rand.Rand) Fault { return keyVolumeFault(text, f, rng) },
		})
	}
	add("keys-full", "are full", powerloss.Fault{Full: true})
	add("keys-read-only", "are read-only", powerloss.Fault{ReadOnly: true})
	add("keys-slow", "are slow", powerloss.Fault{Delay: 5 * time.Second})
	add("keys-stick", "hang", powerloss.Fault{Stuck: true})
}

func needsKeyDisks(o Options) string {
	if !o.Encrypted {
		return "it needs --encrypt"
	}
	return needsDisks(o)
}

// FailKeyDisks gives a fault to the key volumes of all nodes, until they are healed or killed. It requires Options.KeyDisks.
func (c *Cluster) FailKeyDisks(f powerloss.Fault) {
	for _, n := range c.Nodes {
		if n.keyDisk != nil { // a node created by Cluster.Add has no simulated disk
			n.keyDisk.Set("", f)
		}
	}
}

// keyVolumeFault requires that all nodes serve while their key volumes fail, and that they report the failure.
func keyVolumeFault(text string, f powerloss.Fault, rng *rand.Rand) Fault {
	occasion := keyOccasions[rng.IntN(len(keyOccasions))]
	var check func() error
	return Fault{
		Name: "the key volumes " + text + " " + occasion.text,
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			check = func() error { return c.awaitKeyVolumeProblems(ctx) }
			return occasion.inject(ctx, c, m, rng, f)
		},
		Check: func() error { return check() },
		Repair: func(_ context.Context, c *Cluster, _ *Node) error {
			c.FailKeyDisks(powerloss.Fault{})
			return nil
		},
	}
}

func (c *Cluster) awaitKeyVolumeProblems(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	if err := c.WaitServing(ctx); err != nil {
		return err
	}
	return Eventually(ctx, func() error {
		return c.Nodes.each(func(n *Node) error {
			m, err := n.Self(ctx)
			reported := slices.ContainsFunc(m.Problems, func(p api.Problem) bool { return p.Name == problem.KeyVolumeUnwritable })
			if err == nil && n.keyDisk != nil && !reported {
				return fmt.Errorf("node %d does not report its key volume", n.ID)
			}
			return err
		})
	})
}

// failKeysInRotation lets the volumes fail at a random moment of rotations, which can be between a check and a write.
func failKeysInRotation(ctx context.Context, c *Cluster, _ *Node, rng *rand.Rand, f powerloss.Fault) error {
	rotating, stop := context.WithTimeout(ctx, 6*time.Second)
	defer stop()
	var rotations sync.WaitGroup
	rotations.Go(func() {
		for rotating.Err() == nil { // once the volumes fail, all rotations are refused
			_, _ = api.RotateKeys.Call(rotating, c.API(), api.RotateRequest{})
			_ = c.Exec(rotating, "ALTER INSTANCE ROTATE BINLOG MASTER KEY", "ALTER INSTANCE ROTATE INNODB MASTER KEY")
			wait(rotating, 50*time.Millisecond)
		}
	})
	wait(ctx, time.Duration(rng.Int64N(int64(3*time.Second))))
	c.FailKeyDisks(f)
	rotations.Wait()
	return nil
}

func failKeysBeforeReplay(ctx context.Context, c *Cluster, m *Node, rng *rand.Rand, f powerloss.Fault) error {
	absent := shuffled(c, m, rng)[0]
	if err := absent.KillAll(); err != nil {
		return err
	}
	rotating, stop := context.WithTimeout(ctx, 20*time.Second)
	defer stop()
	refused := c.Exec(rotating, "ALTER INSTANCE ROTATE INNODB MASTER KEY")
	c.FailKeyDisks(f)
	if err := absent.Start(); err != nil || refused == nil {
		return err
	}
	return refusal(refused) // because of an overlapping fault
}
