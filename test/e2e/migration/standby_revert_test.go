package migration

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The primary cluster's disk is reverted to an earlier snapshot. The primary then reuses, for new
// transactions, GTIDs that its standby has already applied. The standby must stop replicating and
// keep its rows. The test checks this twice: while the primary has fewer transactions than the
// standby, and after it has more.
func TestStandbyStopsReplicatingAfterPrimaryRevertsToOldSnapshot(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	primary, standby := fixture.Start(t, drill.Options{Nodes: 1}), fixture.Start(t, drill.Options{Nodes: 1})
	ctx, node := fixture.Timeout(t, 10*time.Minute), primary.Nodes[0]
	insert := func(first, last int) {
		for n := first; n <= last; n++ {
			fixture.NoError(t, primary.Exec(ctx, fmt.Sprintf("INSERT INTO shop.orders VALUES (%d)", n)))
		}
	}
	restart := func(offline func() error) {
		fixture.NoError(t, node.Stop(ctx))
		fixture.NoError(t, offline())
		fixture.NoError(t, node.Start())
		fixture.NoError(t, primary.WaitServing(ctx))
		testenv.Eventually(t, "the standby's report", func() bool { return fixture.CheckValue(primary, node, "SELECT @@GLOBAL.super_read_only", "0") == nil })
	}
	replicated := func() (rows string) {
		db := fixture.OpenAs(t, standby.Nodes[0].RO, "mover", "secret-1")
		// Ignore errors, because callers poll until they get the expected value.
		_ = db.QueryRowContext(ctx, "SELECT GROUP_CONCAT(n ORDER BY n) FROM shop.orders").Scan(&rows)
		_ = db.Close()
		return rows
	}
	reports := func(reason string) {
		testenv.EventuallyNil(t, reason, func() error {
			if out, _ := standby.Run(ctx, "status"); !strings.Contains(strings.Join(strings.Fields(out), " "), reason) {
				return fmt.Errorf("status: %s", out)
			}
			return nil
		})
	}
	fixture.NoError(t, primary.Exec(ctx, "CREATE USER mover IDENTIFIED BY 'secret-1'",
		"GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO mover",
		"CREATE DATABASE shop", "CREATE TABLE shop.orders (n INT PRIMARY KEY)"))
	fixture.ImportPassword(standby, "secret-1")
	fixture.MustRun(t, ctx, standby, "import", "--source", "mover@"+node.RW)
	insert(1, 1)
	testenv.Eventually(t, "the first row", func() bool { return replicated() == "1" })
	snapshot := node.Dir() + ".snapshot"
	restart(exec.CommandContext(ctx, "cp", "-a", node.Dir(), snapshot).Run)
	insert(2, 4)
	testenv.Eventually(t, "replication after a restart", func() bool { return replicated() == "1,2,3,4" })
	restart(func() error {
		fixture.NoError(t, os.RemoveAll(node.Dir()))
		return os.Rename(snapshot, node.Dir())
	})
	reports("it lacks transaction")
	insert(101, 120)
	reports("but this cluster's at")
	fixture.MustRun(t, ctx, standby, "import", "finish", "--accept", "data_loss")
	if rows := replicated(); rows != "1,2,3,4" {
		t.Errorf("the standby has the rows %s", rows)
	}
}
