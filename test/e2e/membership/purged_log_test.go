package membership

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestMemberBehindPurgedLogIsRebuilt keeps a member down until the log entries that it
// needs are purged; it must then clone another member. TestInterruptedCloneRestarts covers data
// loss and kills during the clone.
func TestMemberBehindPurgedLogIsRebuilt(t *testing.T) {
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + fixture.SmallLog})
	ctx := fixture.Timeout(t, 4*time.Minute)
	w := fixture.Load(t, c)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	late := fixture.OtherNode(c, master)
	if err := late.KillAll(); err != nil {
		t.Fatal(err)
	}
	fixture.FillAndPurgeLog(t, c, 20)
	for _, n := range c.Nodes { // a restart also clears the log entries that the nodes cache in memory
		if n == late {
			continue
		}
		if err := n.KillAll(); err != nil {
			t.Fatal(err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if err := late.Start(); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitRebuilt(t, "the log was trimmed meanwhile", late, 1)
	checkCloned(t, late)
	fixture.VerifyWorkload(t, c, w)
}
