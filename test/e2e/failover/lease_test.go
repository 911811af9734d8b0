package failover

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestLeaseChangeUnderLoadLosesNoWrites lengthens and shortens the lease while clients write, and
// kills the master once with each lease duration. No acknowledged write may be lost. With the long
// lease, no node may take over before that lease has expired.
func TestLeaseChangeUnderLoadLosesNoWrites(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{})
	w := fixture.Load(t, c)
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.CheckRefused(t, c, "three heartbeats", "config", "set", "consensus.lease", "150ms")
	fixture.CheckRefused(t, c, "while the cluster is running", "config", "set", "consensus.heartbeat", "50ms")

	if _, err := c.Run(ctx, "config", "set", "consensus.lease", "6s"); err != nil {
		t.Fatal(err)
	}
	awaitLease(t, c, 4*time.Second, 6*time.Second)
	// At least 4 s of the lease remained just before the kill. A failover within 2 s would
	// therefore mean that the new master did not wait for the lease to expire.
	if took := failOver(ctx, t, c, w); took < 2*time.Second {
		t.Errorf("another master took over after %v, the lease was 6s long", took)
	}
	awaitLease(t, c, 4*time.Second, 6*time.Second)

	if _, err := c.Run(ctx, "config", "unset", "consensus.lease"); err != nil {
		t.Fatal(err)
	}
	awaitLease(t, c, time.Millisecond, 900*time.Millisecond)
	failOver(ctx, t, c, w)
	changeRoles(ctx, t, c, w)
	out, err := c.Run(ctx, "config", "history")
	if err != nil || strings.Count(out, "consensus.lease") != 2 {
		t.Errorf("the history of the settings: %v\n%s", err, out)
	}
	fixture.VerifyWorkload(t, c, w)
}

// changeRoles makes the master a learner and then a voter again, under load.
func changeRoles(ctx context.Context, t *testing.T, c *drill.Cluster, w *drill.Workload) {
	t.Helper()
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, role := range []string{"learner", "voter"} {
		began := time.Now()
		if err := drill.Eventually(ctx, func() error { // the promotion to voter is refused until the node has caught up
			_, err := c.Run(ctx, "member", "role", fmt.Sprint(m.ID), role)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		if err := drill.Eventually(ctx, func() error {
			st, err := c.Status(ctx)
			for _, s := range st.Members {
				if int(s.ID) == m.ID && (s.Role != role || s.Master) {
					return fmt.Errorf("member %d is a %s, want a %s that follows: %v", m.ID, s.Role, role, err)
				}
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
		if err := w.WaitAck(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		t.Logf("node %d as %s: longest pause %v", m.ID, role, w.Pause(began).Round(time.Millisecond))
		if err := c.WaitServing(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitLease waits until the master's remaining lease time is within the given bounds, and all
// members have applied the latest settings.
func awaitLease(t *testing.T, c *drill.Cluster, low, high time.Duration) {
	t.Helper()
	err := drill.Eventually(fixture.Timeout(t, time.Minute), func() error {
		m, err := c.Master(fixture.Timeout(t, time.Minute))
		if err != nil {
			return err
		}
		self, err := m.Self(context.Background())
		if err != nil {
			return err
		}
		if left := time.Duration(self.Lease.Remaining); left < low || left > high {
			return fmt.Errorf("the lease of node %d has %v left, want %v to %v", m.ID, left, low, high)
		}
		for _, n := range c.Nodes {
			o, err := n.Self(context.Background())
			if err != nil || o.SettingsAt == nil || *o.SettingsAt < *self.SettingsAt {
				return fmt.Errorf("node %d has not applied the latest settings: %v", n.ID, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// failOver kills the master, and restarts it once a new master serves clients. It returns the time
// until there was a new master.
func failOver(ctx context.Context, t *testing.T, c *drill.Cluster, w *drill.Workload) time.Duration {
	t.Helper()
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := m.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, m) }); err != nil {
		t.Fatal(err)
	}
	took := time.Since(began)
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	t.Logf("node %d killed: another master after %v, %v without an acknowledgement", m.ID, took.Round(time.Millisecond), w.Pause(began).Round(time.Millisecond))
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitServing(ctx); err != nil {
		t.Fatal(err)
	}
	return took
}
