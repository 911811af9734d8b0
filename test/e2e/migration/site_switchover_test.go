package migration

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// requireReadOnly waits until the cluster has a master, which must refuse a write.
func requireReadOnly(t *testing.T, ctx context.Context, c *drill.Cluster, write string) {
	t.Helper()
	testenv.EventuallyNil(t, "error 1290", func() error {
		err := c.Exec(ctx, write)
		if err == nil {
			t.Fatal("a read-only cluster has accepted a write")
		}
		if refused := new(mysql.MySQLError); errors.As(err, &refused) && refused.Number == 1290 {
			return nil
		}
		return err
	})
}

// A primary cluster and its standby exchange their roles repeatedly, without --accept data_loss or a new copy.
// Meanwhile, a client and a scheduled event keep writing. The primary's master is killed while that
// cluster is in read-only mode.
func TestPlannedSiteSwitchover(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	primary, standby := fixture.Start(t, drill.Options{Nodes: 3}), fixture.Start(t, drill.Options{Nodes: 1})
	ctx := fixture.Timeout(t, 10*time.Minute)
	if err := primary.Exec(ctx, "CREATE USER mover IDENTIFIED BY 'secret-1'",
		"GRANT SELECT, INSERT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO mover",
		"CREATE DATABASE shop", "CREATE TABLE shop.orders (n INT PRIMARY KEY, text TEXT)", "CREATE TABLE shop.ticks (id INT AUTO_INCREMENT PRIMARY KEY)",
		"CREATE DEFINER = mover EVENT shop.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO shop.ticks VALUES ()"); err != nil {
		t.Fatal(err)
	}
	from := func(c *drill.Cluster) string {
		var addrs []string
		for _, n := range c.Nodes {
			addrs = append(addrs, n.RW)
		}
		return "mover@" + strings.Join(addrs, ",")
	}
	count := func(c *drill.Cluster, table string) (n int64) {
		db := fixture.OpenAs(t, c.Nodes[0].RO, "mover", "secret-1")
		_ = db.QueryRowContext(ctx, "SELECT COUNT(*) FROM shop."+table).Scan(&n) // on an error n stays 0, and callers poll until they get the expected count
		_ = db.Close()
		return n
	}
	fixture.ImportPassword(primary, "secret-1")
	fixture.ImportPassword(standby, "secret-1")
	fixture.MustRun(t, ctx, standby, "standby", "create", "--source", from(primary))
	w := startWriter(t, primary.Nodes[0].RW) // whenever this node's cluster is the standby, the node forwards these writes to the other cluster
	progress := func() {
		orders, ticks := w.acked.Load(), count(primary, "ticks")
		testenv.Eventually(t, "writes of the client and the event", func() bool { return w.acked.Load() > orders+20 && count(primary, "ticks") > ticks })
	}
	for round := range 6 {
		progress()
		readOnlyKeepsSessions(t, ctx, primary)
		if round%4 == 0 {
			master, err := primary.Master(ctx)
			if err == nil {
				err = master.KillServer()
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		requireReadOnly(t, ctx, primary, "INSERT INTO shop.ticks VALUES ()")
		testenv.EventuallyNil(t, "the promotion", func() error { // retry, because the promotion is refused until the standby has reconnected
			if out, err := standby.Run(ctx, "standby", "promote"); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
		requireReadOnly(t, ctx, primary, "INSERT INTO shop.ticks VALUES ()")
		if out, err := primary.Run(ctx, "read-only", "off"); err == nil || !strings.Contains(err.Error(), "has taken over") {
			t.Fatalf("the former primary resumes writes: %v\n%s", err, out)
		}
		primary, standby = standby, primary
		fixture.MustRun(t, ctx, standby, "standby", "rejoin", "--source", from(primary))
	}
	progress()
	w.end()
	// This session will hold a table lock that would block read-only mode. Turning that mode on
	// must therefore end the session.
	locker := fixture.OpenAs(t, primary.Nodes[0].RW, "mover", "secret-1")
	if _, err := locker.ExecContext(ctx, "LOCK TABLES shop.orders WRITE"); err != nil {
		t.Fatal(err)
	}
	fixture.MustRun(t, ctx, primary, "read-only", "on")
	testenv.Eventually(t, "equal rows", func() bool {
		return count(primary, "orders") >= w.acked.Load() && count(standby, "orders") == count(primary, "orders") &&
			count(standby, "ticks") == count(primary, "ticks")
	})
	fixture.MustRun(t, ctx, primary, "read-only", "off")
	if err := primary.Exec(ctx, "INSERT INTO shop.ticks VALUES ()"); err != nil {
		t.Error(err)
	}
}

// readOnlyKeepsSessions turns read-only mode on while a transaction is open. The transaction's
// session must survive, and its commit must fail.
func readOnlyKeepsSessions(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	conn, err := fixture.OpenAs(t, c.Nodes[0].RW, "mover", "secret-1").Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, s := range []string{"BEGIN", "INSERT INTO shop.orders VALUES (-1, '')"} {
		if _, err := conn.ExecContext(ctx, s); err != nil {
			t.Fatal(err)
		}
	}
	fixture.MustRun(t, ctx, c, "read-only", "on")
	_, err = conn.ExecContext(ctx, "COMMIT")
	if refused := new(mysql.MySQLError); !errors.As(err, &refused) || refused.Number != 1290 {
		t.Fatalf("COMMIT in read-only mode: %v", err)
	}
	if st, err := c.Status(ctx); err != nil || !st.ReadOnly || len(st.Problems) > 0 {
		t.Fatalf("status in read-only mode: %+v, %v", st, err)
	}
}
