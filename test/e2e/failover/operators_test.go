package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestClusterSurvivesDisruptiveOperatorsAndClients subjects one cluster to disruptive actions of
// operators and careless clients.
func TestClusterSurvivesDisruptiveOperatorsAndClients(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	// A master is killed after large transactions, and their crash recovery can hang in a buffer pool below 64 MiB.
	s := fixture.Share(t, drill.Options{BufferPool: "128MiB", Extra: "max_connections = 20\n"})
	for _, part := range []struct {
		name string
		run  func(*testing.T, *drill.Cluster)
	}{
		{"every new master is killed", killEachNewMaster},
		{"all nodes are stopped at once, also while they start", stopAll},
		{"an administrator sets global variables", globalVariables},
		{"clients take all connections", exhaustedConnections},
		{"transactions change too many rows", transactionRowLimit},
		{"members stay equal", equalMembers},
		{"followers load the pages that the master has cached", warmFollowers},
	} {
		s.Run(part.name, part.run)
	}
}

// killEachNewMaster kills each node shortly after it becomes the master, and restarts it
// immediately, so that a majority is always running.
func killEachNewMaster(t *testing.T, c *drill.Cluster) {
	w := fixture.LoadAt(t, c, fixture.FullSpeed)
	ctx := fixture.Timeout(t, 3*time.Minute)
	for range fixture.Size(4, 8) {
		m, err := c.Master(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.KillAll(); err != nil {
			t.Fatal(err)
		}
		if err := m.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	fixture.VerifyWorkload(t, c, w)
}

func stopAll(t *testing.T, c *drill.Cluster) {
	w := fixture.LoadAt(t, c, fixture.FullSpeed)
	ctx := fixture.Timeout(t, 4*time.Minute)
	for round := range 2 {
		var wg sync.WaitGroup
		for _, n := range c.Nodes {
			wg.Go(func() {
				if err := n.Stop(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if t.Failed() {
			return
		}
		for _, n := range c.Nodes {
			if pid, err := n.ServerPID(); err == nil {
				t.Errorf("node %d left its server behind: pid %d", n.ID, pid)
			}
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
		if round == 0 { // wait only until mysqld is launched, so that the next round stops servers that are still starting
			if err := drill.Eventually(ctx, func() error { _, err := c.Nodes[0].ServerPID(); return err }); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.WaitAck(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	fixture.VerifyWorkload(t, c, w)
}

// exhaustedConnections makes clients use up the connection limit of every server, and hold those
// connections through a failover and a switchover.
func exhaustedConnections(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 4*time.Minute)
	fixture.RequireConverged(t, c)
	for _, n := range c.Nodes {
		occupy(t, ctx, c, n.RO)
	}
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(withTimeout(t, ctx, time.Minute), func() error { return c.MasterBesides(ctx, m) }); err != nil {
		t.Fatal(err)
	}
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitServing(ctx); err != nil {
		t.Fatal(err)
	}
	if m, err = c.Master(ctx); err != nil {
		t.Fatal(err)
	}
	if err := drill.Switchover.Inject(ctx, c, m); err != nil {
		t.Error(err)
	}
}

// occupy opens sessions until the port refuses a new session.
func occupy(t *testing.T, ctx context.Context, c *drill.Cluster, addr string) {
	t.Helper()
	db, err := c.Open(addr, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	for range 40 {
		conn, err := db.Conn(ctx)
		if err != nil {
			return
		}
		t.Cleanup(func() { conn.Close() })
	}
	t.Fatalf("%s does not limit connections", addr)
}

// equalMembers runs statements that number existing rows with AUTO_INCREMENT. The numbers depend on
// the order in which each server stores the rows, but all members must end up with the same data.
func equalMembers(t *testing.T, c *drill.Cluster) {
	fixture.RequireConverged(t, c)
	ctx := fixture.Timeout(t, 3*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE keyless", "CREATE TABLE keyless.t (a INT)"); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	errs := make([]error, 6)
	for i := range errs {
		wg.Go(func() {
			db, err := c.Open(c.Nodes[i%3].RW, "keyless")
			for j := 0; err == nil && j < 100; j++ {
				_, err = db.ExecContext(ctx, fmt.Sprintf("INSERT INTO t VALUES (%d), (%d)", i*1000+j, i*1000+j))
			}
			if db != nil {
				db.Close()
			}
			errs[i] = err
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	if err := c.Exec(ctx, "CREATE TABLE keyless.numbered (id INT AUTO_INCREMENT PRIMARY KEY) AS SELECT a FROM keyless.t",
		"ALTER TABLE keyless.t ADD COLUMN id INT AUTO_INCREMENT PRIMARY KEY"); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitEqualData(t, c, ctx)
}

// TestClusterSurvivesKillsDuringLargeTransaction kills nodes while a transaction of 100 MB is being
// replicated.
func TestClusterSurvivesKillsDuringLargeTransaction(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{})
	ctx := fixture.Timeout(t, 5*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE big", "CREATE TABLE big.b (id INT AUTO_INCREMENT PRIMARY KEY, v LONGBLOB)"); err != nil {
		t.Fatal(err)
	}
	follower := func(c *drill.Cluster, m *drill.Node) *drill.Node { return c.Nodes[m.ID%3] }
	for _, f := range []drill.Fault{
		{
			Name:   "kill a follower",
			Inject: func(_ context.Context, c *drill.Cluster, m *drill.Node) error { return follower(c, m).KillAll() },
			Repair: func(_ context.Context, c *drill.Cluster, m *drill.Node) error { return follower(c, m).Start() },
		},
		drill.KillMaster,
	} {
		t.Run(f.Name, func(t *testing.T) { faultDuringLargeTransaction(t, ctx, c, f) })
	}
}

func faultDuringLargeTransaction(t *testing.T, ctx context.Context, c *drill.Cluster, f drill.Fault) {
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	db, err := c.Open(m.RW, "big")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	before, err := m.Self(ctx)
	if err != nil {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	go func() {
		_, err := db.ExecContext(ctx, "INSERT INTO b (v) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100) "+
			"SELECT REPEAT(CHAR(65 + i % 26), 1048576) FROM n")
		result <- err
	}()
	if err := drill.Eventually(ctx, func() error {
		now, err := m.Self(ctx)
		if err == nil && now.Log.Chosen < before.Log.Chosen+10 {
			err = errors.New("nothing of the transaction is in the log")
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	fixture.InjectAndHeal(t, ctx, c, f)
	err = <-result
	fixture.RequireConverged(t, c)
	rows := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "SELECT COUNT(*) FROM big.b; DELETE FROM big.b;")
	switch {
	case rows != "100\n" && rows != "0\n":
		t.Errorf("there are %s of the 100 rows", rows)
	case err == nil && rows != "100\n":
		t.Error("an acknowledged transaction is lost")
	}
	t.Logf("the client received %v", err)
}
