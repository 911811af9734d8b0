package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// slowCopy is a configuration that throttles cloning, so that a test has time to interrupt a clone.
const slowCopy = fixture.SmallLog + "[copy]\nrate = \"8MiB\"\n"

// awaitDonor waits until a node has cloned at least 1 MiB from a donor that is not excluded, and
// returns that donor.
func awaitDonor(t *testing.T, c *drill.Cluster, n *drill.Node, excluded ...*drill.Node) *drill.Node {
	t.Helper()
	var donor *drill.Node
	err := drill.Eventually(fixture.Timeout(t, 3*time.Minute), func() error {
		m, err := n.Self(context.Background())
		if err != nil {
			return err
		}
		if m.Rebuild == nil || m.Rebuild.Phase != "copying" || m.Rebuild.Bytes < 1<<20 {
			return fmt.Errorf("node %d is not cloning: %+v %+v", n.ID, m.Rebuild, m.Problems)
		}
		for _, o := range c.Nodes {
			if o.ID == int(m.Rebuild.Donor) {
				donor = o
			}
		}
		for _, o := range excluded {
			if o == donor {
				return fmt.Errorf("node %d is cloning node %d", n.ID, o.ID)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, n.LogTail())
	}
	return donor
}

// TestInterruptedCloneRestarts interrupts a clone three times. It kills the donor's mysqld, then
// the donor's mysqld and agent, and then the recipient. The clone must restart automatically each
// time. If no other follower is available, the master becomes the donor.
func TestInterruptedCloneRestarts(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Extra: slowCopy})
	ctx := fixture.Timeout(t, 5*time.Minute)
	w := fixture.Load(t, c)
	fixture.FillAndPurgeLog(t, c, 20)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	recipient := fixture.OtherNode(c, master)
	fixture.WipeData(t, recipient)
	donor := awaitDonor(t, c, recipient)
	if donor == master {
		t.Errorf("the master is the donor although node %d is available", fixture.OtherNode(c, master, recipient).ID)
	}
	if err := donor.KillServer(); err != nil {
		t.Fatal(err)
	}
	if donor = awaitDonor(t, c, recipient); donor == master {
		t.Log("the master is the donor while the follower restarts")
	} else if err := donor.KillAll(); err != nil {
		t.Fatal(err)
	}
	if donor = awaitDonor(t, c, recipient, fixture.OtherNode(c, master, recipient)); donor != master {
		t.Errorf("node %d is the donor, want the master", donor.ID)
	}
	if err := recipient.KillAll(); err != nil {
		t.Fatal(err)
	}
	if third := fixture.OtherNode(c, master, recipient); !third.Running() {
		if err := third.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if err := recipient.Start(); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitRebuilt(t, "clone interrupted three times", recipient, 1)
	awaitRemoved(t, ctx, filepath.Join(recipient.Dir(), "mysqld", "data.old"))
	if _, err := os.Stat(filepath.Join(recipient.Dir(), "mysqld", "data.copy")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a partial clone remains: %v", err)
	}
	fixture.VerifyWorkload(t, c, w)
}
