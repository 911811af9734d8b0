package membership

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestMemberBehindPurgedLogIsRebuilt keeps a member down until the log entries that it needs are
// purged. When the member restarts, it must clone another member.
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

// TestClonedMemberListsOnlyWholeBinlogFiles adds a member by cloning, so that the member lacks the
// transactions at the beginning of binlog.000001. The cluster must rotate the binary log, and SHOW
// BINARY LOGS on the new member must begin with binlog.000002.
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
