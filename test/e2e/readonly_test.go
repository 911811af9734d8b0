package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/drill"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// onFollowers is what monitoring, reports and habit run on replicas. MySQL writes each of them
// into the replica's own binary log.
var onFollowers = []string{
	"FLUSH STATUS", "FLUSH TABLES", "FLUSH LOCAL TABLES", "FLUSH PRIVILEGES", "FLUSH BINARY LOGS", "FLUSH OPTIMIZER_COSTS",
	"REPAIR TABLE ro.t", "ANALYZE TABLE ro.t UPDATE HISTOGRAM ON v", "CALL ro.flush()", "PREPARE s FROM 'FLUSH STATUS'; EXECUTE s",
	"CREATE TEMPORARY TABLE ro.x (a INT); INSERT INTO ro.x VALUES (1); ANALYZE TABLE ro.x; OPTIMIZE TABLE ro.x",
}

// No statement on a read-only port takes a follower out of service, nor the node that leads
// next; and scheduled events are after each change of the master what they were before.
func TestReadOnlyPortsAndEvents(t *testing.T) {
	t.Parallel()
	c := start(t, drill.Options{Extra: steady})
	ctx := limit(t, 4*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE ro", "CREATE TABLE ro.t (id INT PRIMARY KEY AUTO_INCREMENT, v INT)", "INSERT INTO ro.t (v) VALUES (1), (2)",
		"CREATE PROCEDURE ro.flush() FLUSH STATUS", "CREATE DATABASE locked", "CREATE EVENT locked.e ON SCHEDULE EVERY 1 DAY DO DO 1",
		"CREATE EVENT ro.`on` ON SCHEDULE EVERY 1 DAY DO DO 1", "CREATE EVENT ro.purge ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM ro.t"); err != nil {
		t.Fatal(err)
	}
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	mysqlClient(t, ctx, c, m.RW, "CREATE EVENT ro.t\xe4glich ON SCHEDULE EVERY 1 DAY DO DO 1;", "--default-character-set=latin1")
	const list = "SELECT event_name, status FROM information_schema.events WHERE event_schema IN ('ro', 'locked') ORDER BY event_name;"
	want := mysqlClient(t, ctx, c, m.RW, list)
	if !strings.Contains(want, "purge\tDISABLED") || strings.Count(want, "ENABLED") != 3 {
		t.Fatalf("events: %s", want)
	}
	for range 2 {
		old, err := c.Master(ctx)
		if err != nil {
			t.Fatal(err)
		}
		flushFollowers(t, ctx, c, old)
		sameTransactions(t, c)
		if err := old.KillAll(); err != nil {
			t.Fatal(err)
		}
		flushFollowers(t, ctx, c, old) // nobody is the master now, or has just become it
		if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }); err != nil {
			t.Fatal(err)
		}
		if err := c.Exec(ctx, "INSERT INTO ro.t (v) VALUES (3)"); err != nil {
			t.Fatal(err)
		}
		if err := old.Start(); err != nil {
			t.Fatal(err)
		}
		settled(t, c)
		sameTransactions(t, c)
		testenv.EventuallyNil(t, "the events to have their former state", func() error {
			m, err := c.Master(ctx)
			if err != nil {
				return err
			}
			if got := mysqlClient(t, ctx, c, m.RW, list); got != want {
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
		mysqlClient(t, ctx, c, n.RO, strings.Join(onFollowers, ";\n")+";", "--force")
		cancel()
	}
}

// sameTransactions waits until all servers hold the same transactions: whoever waits on one
// for what another one has executed gets it.
func sameTransactions(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := limit(t, time.Minute)
	testenv.EventuallyNil(t, "all servers to hold the same transactions", func() error {
		sets := map[string]bool{}
		for _, n := range c.Nodes {
			sets[mysqlClient(t, ctx, c, n.RO, "SELECT @@GLOBAL.gtid_executed;")] = true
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
