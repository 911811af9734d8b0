package proxy

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// onFollowers are statements that monitoring tools, reporting tools and users commonly run on
// replicas. MySQL normally writes most of them to the replica's own binary log, where they would be
// errant transactions.
var onFollowers = []string{
	"FLUSH STATUS", "FLUSH TABLES", "FLUSH LOCAL TABLES", "FLUSH PRIVILEGES", "FLUSH BINARY LOGS", "FLUSH OPTIMIZER_COSTS",
	"REPAIR TABLE ro.t", "ANALYZE TABLE ro.t UPDATE HISTOGRAM ON v", "CALL ro.flush()", "PREPARE s FROM 'FLUSH STATUS'; EXECUTE s",
	"CREATE TEMPORARY TABLE ro.x (a INT); INSERT INTO ro.x VALUES (1); ANALYZE TABLE ro.x; OPTIMIZE TABLE ro.x",
}

// Statements on a read-only port must not take any follower out of service, including the follower
// that becomes the next master. The test also checks that a change of master preserves the status
// (ENABLED or DISABLED) of each scheduled event.
func TestReadOnlyClientsCannotDisruptFollowers(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 4*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE ro", "CREATE TABLE ro.t (id INT PRIMARY KEY AUTO_INCREMENT, v INT)", "INSERT INTO ro.t (v) VALUES (1), (2)",
		"CREATE PROCEDURE ro.flush() FLUSH STATUS", "CREATE DATABASE locked", "CREATE EVENT locked.e ON SCHEDULE EVERY 1 DAY DO DO 1",
		"CREATE EVENT ro.`on` ON SCHEDULE EVERY 1 DAY DO DO 1", "CREATE EVENT ro.purge ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM ro.t"); err != nil {
		t.Fatal(err)
	}
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	fixture.MySQLClient(t, ctx, c, m.RW, "CREATE EVENT ro.t\xe4glich ON SCHEDULE EVERY 1 DAY DO DO 1;", "--default-character-set=latin1")
	const list = "SELECT event_name, status FROM information_schema.events WHERE event_schema IN ('ro', 'locked') ORDER BY event_name;"
	want := fixture.MySQLClient(t, ctx, c, m.RW, list)
	if !strings.Contains(want, "purge\tDISABLED") || strings.Count(want, "ENABLED") != 3 {
		t.Fatalf("events: %s", want)
	}
	for range 2 {
		old, err := c.Master(ctx)
		if err != nil {
			t.Fatal(err)
		}
		flushFollowers(t, ctx, c, old)
		awaitEqualGTIDs(t, c)
		if err := old.KillAll(); err != nil {
			t.Fatal(err)
		}
		flushFollowers(t, ctx, c, old) // flush during the failover: there is no master yet, or a new master has just been promoted
		if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }); err != nil {
			t.Fatal(err)
		}
		if err := c.Exec(ctx, "INSERT INTO ro.t (v) VALUES (3)"); err != nil {
			t.Fatal(err)
		}
		if err := old.Start(); err != nil {
			t.Fatal(err)
		}
		fixture.RequireConverged(t, c)
		awaitEqualGTIDs(t, c)
		testenv.EventuallyNil(t, "the events to have their former state", func() error {
			m, err := c.Master(ctx)
			if err != nil {
				return err
			}
			if got := fixture.MySQLClient(t, ctx, c, m.RW, list); got != want {
				return errors.New(got)
			}
			return nil
		})
	}
}

func flushFollowers(t *testing.T, ctx context.Context, c *drill.Cluster, master *drill.Node) {
	t.Helper()
	for _, n := range c.Nodes {
		if n == master {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		fixture.MySQLClient(t, ctx, c, n.RO, strings.Join(onFollowers, ";\n")+";", "--force")
		cancel()
	}
}

// awaitEqualGTIDs waits until all servers have the same gtid_executed. The sets must be equal
// because a client can get a GTID from one server, and then wait for that GTID on another server.
func awaitEqualGTIDs(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Minute)
	testenv.EventuallyNil(t, "all servers to hold the same transactions", func() error {
		sets := map[string]bool{}
		for _, n := range c.Nodes {
			sets[fixture.MySQLClient(t, ctx, c, n.RO, "SELECT @@GLOBAL.gtid_executed;")] = true
		}
		if len(sets) == 1 {
			return nil
		}
		var list []string
		for s := range sets {
			list = append(list, s)
		}
		return errors.New(strings.Join(list, "\nand "))
	})
}
