package failover

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestReadsAreLinearizable reads and writes single rows through all read-write and splitting ports.
// Meanwhile, faults make the master lose its lease while its clients stay connected. If the lease
// expires between the execution of a query and the response, the master must withhold the result,
// because it could be stale.
func TestReadsAreLinearizable(t *testing.T) {
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Namespaces: true, Split: true})
	r, err := c.StartRegisters(context.Background(), testenv.Seed(t, 1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Stop)
	isolate, pause := drill.IsolateMaster, drill.PauseMaster
	isolate.Hold, pause.Hold = 3*time.Second, 3*time.Second
	for _, f := range []drill.Fault{isolate, pause, drill.PauseMasterBriefly, drill.KillMaster, drill.KillMasterServer, drill.Switchover, isolate} {
		if err := r.InjectFault(fixture.Timeout(t, 2*time.Minute), f); err != nil {
			t.Fatal(err)
		}
	}
	r.Stop()
	all, unknown := r.Counts()
	t.Logf("%d operations, %d of unknown outcome, %d reads on splitting ports", all, unknown, r.SplitReads())
	testenv.Eventually(t, "followers have served reads of the splitting ports", func() bool {
		st, _ := c.Status(t.Context())
		return slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.Split != nil && m.Split.FollowerReads > 0 })
	})
	if err := r.Verify(); err != nil {
		t.Error(err)
	}
	fixture.RequireConverged(t, c)
}
