package migration

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// finishWhenCaughtUp requests the cut-over, and retries while the request is refused because of
// replication lag. A cut-over normally waits until the cluster's rows have been compared with the
// source server's. The request skips that wait, because a table lock held by the test would block
// the comparison.
func finishWhenCaughtUp(ctx context.Context, c *drill.Cluster) (res api.FollowResult, err error) {
	_ = drill.Eventually(ctx, func() error {
		res, err = api.FinishFollow.Call(ctx, c.API(), api.FollowFinish{Accept: []string{api.NotCompared}})
		if refused, ok := errors.AsType[*api.Error](err); ok && refused.Name == "behind" {
			return err
		}
		return nil
	})
	return res, err
}

// A cluster replicates from a source server without GTIDs and then cuts over, while an application
// writes continuously through the cluster. The leader and the source server are killed along the
// way. No acknowledged row is lost or duplicated.
func TestMigrationWithoutGTIDsSurvivesKills(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	old := newSourceServer(t, "--gtid-mode=OFF", "--enforce-gtid-consistency=OFF")
	old.exec("CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY AUTO_INCREMENT, n INT, text TEXT)",
		"CREATE TABLE shop.big (id INT PRIMARY KEY AUTO_INCREMENT, text LONGTEXT)", "CREATE TABLE shop.other (id INT PRIMARY KEY) ENGINE=MyISAM",
		"CREATE TABLE shop.child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES shop.orders (id) ON DELETE CASCADE)")
	ctx := fixture.Timeout(t, 5*time.Minute)
	// This test's import does not replicate accounts, so create them as an operator would.
	if err := c.Exec(ctx, "CREATE USER mover IDENTIFIED BY 'secret-1'", "GRANT ALL ON *.* TO mover"); err != nil {
		t.Fatal(err)
	}
	if st, err := api.StartFollow.Call(ctx, c.API(), old.startRequest()); err != nil || !st.Connected {
		t.Fatalf("%+v: %v", st, err)
	}
	var w *writer
	if err := drill.Eventually(ctx, func() error { // the read-write port forwards to the source server
		db, err := sql.Open("mysql", "mover:secret-1@tcp("+c.Nodes[1].RW+")/shop")
		if err != nil {
			return err
		}
		defer db.Close()
		var port int
		if err := db.QueryRowContext(ctx, "SELECT @@port").Scan(&port); err != nil || port != old.port {
			return fmt.Errorf("port %d: %w", port, err)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	w = startWriter(t, c.Nodes[1].RW)
	old.exec("SET GLOBAL max_allowed_packet = 1073741824",
		"INSERT INTO shop.big (text) VALUES (REPEAT('a', 30000000))", "ALTER TABLE shop.orders ADD UNIQUE KEY (n)",
		"INSERT INTO shop.orders (id, n) VALUES (1000000, -1), (1000001, -2)",
		"INSERT INTO shop.child VALUES (1, 1000000), (2, 1000001)", "DELETE FROM shop.orders WHERE id = 1000001")

	reached := func(what string) {
		t.Helper()
		want := w.acked.Load()
		if err := drill.Eventually(ctx, func() error {
			for _, n := range c.Nodes {
				db, err := c.Open(n.RO, "")
				if err != nil {
					return err
				}
				rows, _, err := countOrders(ctx, db)
				_ = db.Close()
				if err != nil || rows < want {
					return fmt.Errorf("node %d has %d rows of %d: %w", n.ID, rows, want, err)
				}
			}
			return nil
		}); err != nil {
			st, _ := api.GetFollowStatus.Call(ctx, c.API())
			t.Fatalf("%s: %v; %+v, %+v", what, err, st, st.Problem)
		}
	}
	reached("at first")
	leader := importLeader(t, c)
	if err := leader.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := leader.Start(); err != nil {
		t.Fatal(err)
	}
	old.Kill()
	old.start()
	reached("after both kills")

	// Make the cut-over fail, by holding a lock that keeps the source server from becoming
	// read-only. The source server must continue to serve clients, and replication must continue.
	lock, err := old.DB.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if _, err := lock.ExecContext(ctx, "LOCK TABLES shop.other WRITE"); err != nil {
		t.Fatal(err)
	}
	importLeader(t, c) // waits until replication has resumed
	if res, err := finishWhenCaughtUp(ctx, c); err == nil || !strings.Contains(err.Error(), "read-only") {
		t.Fatalf("the cut-over succeeded despite a lock: %+v, %v", res, err)
	}
	if _, err := lock.ExecContext(ctx, "UNLOCK TABLES"); err != nil {
		t.Fatal(err)
	}
	awaitProgress := func() {
		t.Helper()
		before := w.acked.Load()
		if err := drill.Eventually(ctx, func() error {
			if w.acked.Load() < before+20 {
				return errors.New("the application makes no progress")
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	awaitProgress()

	res := cutOverWithKills(t, ctx, c, old)
	t.Logf("cut-over: %+v", res)
	awaitProgress()
	back := old.follow(c.Nodes[2].RO, res)
	w.end()
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.Compare(ctx); err != nil {
		t.Error(err)
	}
	db, err := c.Open(c.Nodes[0].RW, "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	rows, different, err := countOrders(ctx, db)
	if err != nil || rows < w.acked.Load() || different != rows {
		t.Errorf("%d rows, %d distinct, %d acknowledged: %v", rows, different, w.acked.Load(), err)
	}
	if back {
		if err := drill.Eventually(ctx, func() error {
			if has, _, err := countOrders(ctx, old.DB); err != nil || has != rows {
				return fmt.Errorf("the source server has %d rows of %d: %w", has, rows, err)
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	}
	var engine string
	var size, children int
	// Check that ON DELETE CASCADE has also deleted the child rows on the cluster. Older MySQL
	// servers write only the deletion of the parent row to the binary log.
	if err := db.QueryRowContext(ctx, "SELECT COUNT(*) FROM shop.child").Scan(&children); err != nil || children != 1 {
		t.Errorf("%d rows with a foreign key, want 1: %v", children, err)
	}
	if err := db.QueryRowContext(ctx, "SELECT engine, (SELECT LENGTH(text) FROM shop.big) FROM information_schema.tables WHERE table_name = 'other'").
		Scan(&engine, &size); err != nil || !strings.EqualFold(engine, "InnoDB") || size != 30000000 {
		t.Errorf("a table of %s, a text of %d bytes: %v", engine, size, err)
	}
	t.Logf("%d rows; the longest pause was %v", rows, time.Duration(w.pause.Load())*time.Millisecond)
}

// cutOverWithKills runs the cut-over. It kills the source server and the leader while the cut-over
// is in progress and blocked by a lock.
func cutOverWithKills(t *testing.T, ctx context.Context, c *drill.Cluster, old *sourceServer) api.FollowResult {
	t.Helper()
	following := c.API()
	lock, err := old.DB.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if _, err := lock.ExecContext(ctx, "LOCK TABLES shop.other WRITE"); err != nil {
		t.Fatal(err)
	}
	leader := importLeader(t, c)
	asked := make(chan error, 1)
	go func() {
		_, err := finishWhenCaughtUp(ctx, c)
		asked <- err
	}()
	if err := drill.Eventually(ctx, func() error {
		if st, err := api.GetFollowStatus.Call(ctx, following); err != nil || st.State != api.FollowFinishing {
			return fmt.Errorf("%+v, %w", st, err)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	old.Kill()
	if err := errors.Join(leader.KillAll(), leader.Start()); err != nil {
		t.Fatal(err)
	}
	old.start()
	t.Logf("the first request returned: %v", <-asked)
	var res api.FollowResult
	if err := drill.Eventually(ctx, func() error {
		st, err := api.GetFollowStatus.Call(ctx, following)
		if err == nil && st.State == api.FollowRunning { // the cut-over timed out, so request it again
			_, err = api.FinishFollow.Call(ctx, following, api.FollowFinish{})
		}
		if err != nil || st.Ended == nil {
			return fmt.Errorf("%+v, %w", st, err)
		}
		res = *st.Ended
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return res
}

// The source server dies while the cluster replicates from it. A forced cut-over must succeed
// without the source server, and report the binary log position after which transactions may be
// missing.
func TestForcedCutOverSucceedsAfterSourceLoss(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	old := newSourceServer(t, "--gtid-mode=OFF", "--enforce-gtid-consistency=OFF")
	old.exec("CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY AUTO_INCREMENT, n INT, text TEXT)", "INSERT INTO shop.orders (n) VALUES (1)")
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.ImportPassword(c, "secret-1")
	if out, err := c.Run(ctx, "import", "--source", "mover@"+old.Addr); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	old.exec("INSERT INTO shop.orders (n) VALUES (2), (3)")
	rows := func(want int64) {
		t.Helper()
		db, err := c.Open(c.Nodes[0].RO, "")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		if err := drill.Eventually(ctx, func() error {
			if n, _, err := countOrders(ctx, db); err != nil || n != want {
				return fmt.Errorf("%d rows, want %d: %w", n, want, err)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	rows(3)
	old.Kill()
	if out, err := c.Run(ctx, "import", "finish"); err == nil || !strings.Contains(err.Error(), "--accept data_loss") {
		t.Errorf("the cut-over was not refused without the source server: %v\n%s", err, out)
	}
	out, err := c.Run(ctx, "import", "finish", "--accept", "data_loss")
	if want := "possibly missing: the source's binary log after old.000001:"; err != nil || !strings.Contains(out, want) {
		t.Errorf("%v\n%s\nwant %q", err, out, want)
	}
	if err := c.Exec(ctx, "INSERT INTO shop.orders (n) VALUES (4)"); err != nil {
		t.Fatal(err)
	}
	rows(4)
}

// importLeader waits until a node replicates from the source server, and returns it. That node is
// the leader.
func importLeader(t *testing.T, c *drill.Cluster) *drill.Node {
	t.Helper()
	var leader *drill.Node
	ctx := fixture.Timeout(t, time.Minute)
	if err := drill.Eventually(ctx, func() error {
		for _, n := range c.Nodes { // ask each node, because a partitioned node does not know the status of the other nodes
			if m, err := n.Self(ctx); err == nil && m.Follow != nil && m.Follow.Connected {
				leader = n
				return nil
			}
		}
		return errors.New("no node replicates from the source server")
	}); err != nil {
		t.Fatal(err)
	}
	return leader
}
