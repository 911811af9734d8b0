package membership

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestMemberBehindPurgedLogIsRebuilt keeps a member down until the log entries that it needs are
// purged. When the member restarts, it must clone another member. The master is down by then, so
// the only possible donor is the third member. That member is elected leader, but cannot become the
// master until the clone is complete, because it needs the recipient for a quorum. The long suite
// repeats the rebuild with all members up.
func TestMemberBehindPurgedLogIsRebuilt(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + fixture.SmallLog})
	ctx := fixture.Timeout(t, 4*time.Minute)
	w := fixture.Load(t, c)
	master, err := c.Master(ctx)
	fixture.NoError(t, err)
	late := fixture.OtherNode(c, master)
	donor := fixture.OtherNode(c, master, late)
	purgeWithout := func() {
		fixture.NoError(t, late.KillAll())
		fixture.FillAndPurgeLog(t, c, 20)
		fixture.NoError(t, master.KillAll())
		fixture.NoError(t, donor.KillAll()) // a restart also clears the log entries that a node caches in memory
		fixture.NoError(t, donor.Start())
	}

	purgeWithout()
	fixture.NoError(t, late.Start())
	fixture.NoError(t, drill.Eventually(ctx, late.PauseServer)) // delay the clone until after the election
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		m, err := donor.Self(ctx)
		if err == nil && m.State != api.StatePromoting {
			err = fmt.Errorf("node %d is %s", donor.ID, m.State)
		}
		return err
	}))
	fixture.NoError(t, late.ResumeServer())
	fixture.AwaitRebuilt(t, "the log was trimmed, and the master has failed", late, 1)
	checkCloned(t, late)
	fixture.NoError(t, drill.Eventually(ctx, func() error { return c.Exec(ctx, "INSERT INTO fill.t (b) VALUES ('')") }))
	fixture.NoError(t, master.Start())
	if testenv.Long() {
		fixture.AwaitServing(t, c)
		purgeWithout()
		fixture.NoError(t, master.Start())
		fixture.NoError(t, late.Start())
		fixture.AwaitRebuilt(t, "the log was trimmed", late, 2)
	}
	fixture.VerifyWorkload(t, c, w)
}

// TestClonedMemberListsOnlyWholeBinlogFiles adds a member by cloning, so that the member lacks the
// transactions at the beginning of binlog.000001. The new member must not list that incomplete
// file. The cluster must therefore start a new file, and SHOW BINARY LOGS on the new member must
// begin with binlog.000002.
func TestClonedMemberListsOnlyWholeBinlogFiles(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.SmallLog})
	ctx := fixture.Timeout(t, 4*time.Minute)
	fixture.FillAndPurgeLog(t, c, 20)
	n := fixture.JoinNode(t, c, 2, voters(1, 2))
	checkCloned(t, n)
	db, err := c.Open(n.RO, "")
	fixture.NoError(t, err)
	defer db.Close()
	var file string
	testenv.EventuallyNil(t, "the first listed file has its beginning", func() error {
		if err := db.QueryRowContext(ctx, "SHOW BINARY LOGS").Scan(&file, new(int), new(string)); err != nil {
			return err
		}
		return table.Exec(ctx, db, "SHOW BINLOG EVENTS IN '"+file+"' LIMIT 1")
	})
	if file != "binlog.000002" {
		t.Errorf("the first listed file is %s", file)
	}
}
