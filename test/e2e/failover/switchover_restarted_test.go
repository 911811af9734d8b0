package failover

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// A member cannot be elected for one lease duration after it restarts. With a lease of 6 s, a
// switchover to a restarted member must wait until the member can be elected. With a lease of one
// minute, the switchover must be refused. In both cases, a third member must not become the master.
func TestSwitchoverToRecentlyRestartedMember(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 3*time.Minute)
	switchToRestarted := func(lease string) (*drill.Node, error) {
		if _, err := c.Run(ctx, "config", "set", "consensus.lease", lease); err != nil {
			t.Fatal(err)
		}
		fixture.RequireConverged(t, c)
		target := c.Nodes[fixture.Master(t, c, ctx).ID%len(c.Nodes)]
		if err := errors.Join(target.Stop(ctx), target.Start(), c.WaitHealthy(ctx)); err != nil {
			t.Fatal(err)
		}
		_, err := api.Switchover.Call(ctx, c.API(), api.SwitchoverRequest{To: strconv.Itoa(target.ID)})
		return target, err
	}
	first, err := switchToRestarted("6s")
	if err != nil || fixture.Master(t, c, ctx) != first {
		t.Fatalf("node %d did not become the master: %v", first.ID, err)
	}
	second, err := switchToRestarted("1m")
	if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Name != "target_restarted" || fixture.Master(t, c, ctx) != first {
		t.Fatalf("want target_restarted and the same master, got %v", err)
	}
	if _, err := api.Switchover.Call(ctx, c.API(), api.SwitchoverRequest{}); err != nil || fixture.Master(t, c, ctx) == second {
		t.Fatalf("the member that can be elected did not take over: %v", err)
	}
}
