package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestFreshReads checks read-your-writes across nodes. A client writes through one node and
// immediately reads from another node. It must always see its write, even while masters are killed.
func TestFreshReads(t *testing.T) {
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{})
	snapshotsOfBatchedFollower(t, c)
	dumpsBesideWrites(t, c)
	loginsSeeAccountChanges(t, c)
	namedLocksAreRefused(t, c)
	freshReads(t, c, fixture.Size(2, 5))
	noStaleAnswer(fixture.Timeout(t, 5*time.Minute), t, c)
}

// dumpsBesideWrites dumps a table on a follower while it is written. The dump's locks block the
// follower's replication. Each dump must succeed, and have the rows that preceded it.
func dumpsBesideWrites(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE dumped", "CREATE TABLE dumped.t (id INT PRIMARY KEY)"))
	master := fixture.Master(t, c, ctx)
	write := fixture.OpenAs(t, master.RW, c.User, c.Password)
	var acknowledged atomic.Int64
	var writer sync.WaitGroup
	writing, stop := context.WithCancel(ctx)
	defer writer.Wait()
	defer stop()
	insert := func() {
		if _, err := write.ExecContext(ctx, fmt.Sprintf("INSERT INTO dumped.t VALUES (%d)", acknowledged.Load()+1)); err != nil {
			t.Error(err)
			stop()
			return
		}
		acknowledged.Add(1)
	}
	insert()
	writer.Go(func() {
		for writing.Err() == nil {
			insert()
		}
	})
	for _, locking := range []string{"--lock-tables", "--lock-all-tables", "--single-transaction"} {
		last := acknowledged.Load()
		args := append(fixture.ClientArgs(t, c, fixture.OtherNode(c, master).RO), locking, "--set-gtid-purged=OFF", "dumped")
		if dump := fixture.RunWithInput(t, fixture.Engine.Command(ctx, "mysqldump", args...), ""); !strings.Contains(dump, fmt.Sprintf("(%d)", last)) {
			t.Errorf("the dump with %s lacks row %d", locking, last)
		}
	}
}

// loginsSeeAccountChanges logs in on a follower right after each change of a password.
func loginsSeeAccountChanges(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Minute)
	master := fixture.Master(t, c, ctx)
	write := fixture.OpenAs(t, master.RW, c.User, c.Password)
	_, err := write.ExecContext(ctx, "CREATE USER changing IDENTIFIED BY 'password-0'; GRANT SELECT ON dumped.* TO changing")
	fixture.NoError(t, err)
	for i := range 10 {
		_, err := write.ExecContext(ctx, fmt.Sprintf("ALTER USER changing IDENTIFIED BY 'password-%d'", i+1))
		fixture.NoError(t, err)
		db := fixture.OpenAs(t, fixture.OtherNode(c, master).RO, "changing", fmt.Sprintf("password-%d", i))
		if _, err := db.ExecContext(ctx, "SELECT COUNT(*) FROM dumped.t"); err == nil {
			t.Errorf("round %d: the former password was accepted", i)
		}
	}
}

// namedLocksAreRefused takes a named lock on a follower in each way, and runs similar statements
// that take none.
func namedLocksAreRefused(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE named", "CREATE TABLE named.t (takes INT PRIMARY KEY)",
		"CREATE TRIGGER named.locks BEFORE INSERT ON named.t FOR EACH ROW DO GET_LOCK('a', 0)",
		"CREATE PROCEDURE named.take() DO GET_LOCK('a', 0)", "CREATE FUNCTION named.takes() RETURNS INT NO SQL RETURN GET_LOCK('a', 0)"))
	conn, err := fixture.OpenAs(t, fixture.OtherNode(c, fixture.Master(t, c, ctx)).RO, c.User, c.Password).Conn(ctx)
	fixture.NoError(t, err)
	defer conn.Close()
	refuses := func(query string, args ...any) bool {
		_, err := conn.ExecContext(ctx, query, args...)
		if err != nil && !strings.Contains(err.Error(), "excludes only the sessions of this node") {
			t.Fatalf("%s: %v", query, err)
		}
		return err != nil
	}
	testenv.Eventually(t, "the follower knows the function", func() bool { return refuses("SELECT named.takes()") })
	for _, query := range []string{"SELECT takes FROM named.t", "LOCK INSTANCE FOR BACKUP", "UNLOCK INSTANCE", "PREPARE s FROM 'DO 1'"} {
		if refuses(query) {
			t.Errorf("%s was refused", query)
		}
	}
	for query, args := range map[string][]any{"CALL named.take()": nil, "PREPARE s FROM 'DO GET_LOCK(1, 0)'": nil, "DO GET_LOCK(?, 0)": {"a"}} {
		if !refuses(query, args...) {
			t.Errorf("%s was accepted", query)
		}
	}
}

// freshReads kills the master the given number of times, and checks throughout that reads on a
// follower see the client's latest write, with default settings.
func freshReads(t *testing.T, c *drill.Cluster, kills int) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Duration(kills+3)*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE IF NOT EXISTS fresh", "CREATE TABLE IF NOT EXISTS fresh.seen (id INT PRIMARY KEY, v BIGINT)"); err != nil {
		t.Fatal(err)
	}
	raiseConnectTimeout(ctx, t, c)
	for range kills {
		if err := c.WaitHealthy(ctx); err != nil {
			t.Fatal(err)
		}
		master, err := c.Master(ctx)
		if err != nil {
			t.Fatal(err)
		}
		stop := make(chan struct{})
		var running sync.WaitGroup
		var seen, late atomic.Int64
		for i, n := range c.Nodes {
			if n == master {
				continue
			}
			write, err := c.Open(fixture.OtherNode(c, master, n).RW, "fresh")
			if err != nil {
				t.Fatal(err)
			}
			defer write.Close()
			read, err := c.Open(n.RO, "fresh")
			if err != nil {
				t.Fatal(err)
			}
			defer read.Close()
			for w := range 4 {
				running.Go(func() {
					for v := 1; ; v++ {
						select {
						case <-stop:
							return
						default:
						}
						switch err := seesOwnWrite(ctx, write, read, 100*i+w, v); {
						case err == nil:
							seen.Add(1)
						case strings.Contains(err.Error(), "stale"):
							t.Errorf("a read of node %d: %v", n.ID, err)
						default:
							if late.Add(1) == 1 {
								t.Logf("a read of node %d: %v", n.ID, err)
							}
						}
					}
				})
			}
		}
		wait := func(n int64) {
			if err := drill.Eventually(ctx, func() error {
				if seen.Load() < n {
					return errors.New("too few reads")
				}
				return nil
			}); err != nil {
				t.Error(err)
			}
		}
		wait(200)
		if err := master.KillAll(); err != nil {
			t.Fatal(err)
		}
		wait(seen.Load() + 200)
		close(stop)
		running.Wait()
		t.Logf("%d reads saw the last write, %d failed", seen.Load(), late.Load())
		if err := master.Start(); err != nil {
			t.Fatal(err)
		}
	}
}

// seesOwnWrite writes a value through one node and reads it from another.
func seesOwnWrite(ctx context.Context, write, read *sql.DB, id, v int) error {
	if _, err := write.ExecContext(ctx, "REPLACE INTO seen VALUES (?, ?)", id, v); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	var got int
	if err := read.QueryRowContext(ctx, "SELECT v FROM seen WHERE id = ?", id).Scan(&got); err != nil && !errors.Is(err, sql.ErrNoRows) {
		return fmt.Errorf("read: %w", err)
	}
	if got != v {
		return fmt.Errorf("stale: %d, want %d", got, v)
	}
	return nil
}

// noStaleAnswer checks that a fresh read fails, instead of returning stale data, when the node
// cannot confirm that its data is current. Reads that request old data must still succeed.
func noStaleAnswer(ctx context.Context, t *testing.T, c *drill.Cluster) {
	t.Helper()
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	if out, err := c.Run(ctx, "config", "set", "proxy.connect_timeout", "3s"); err != nil {
		t.Fatal(err, out)
	}
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	last := fixture.OtherNode(c, master, master) // the node that stays up must be a follower, because a master without a quorum stops its mysqld
	lost := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *drill.Node) bool { return n == last })
	db, err := c.Open(last.RO, "fresh")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	one := func() error {
		var n int
		return conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM seen").Scan(&n)
	}
	if _, err := conn.ExecContext(ctx, "SET @phxsql_reads = 'fresh'"); err != nil {
		t.Fatal(err)
	}
	if err := one(); err != nil { // a successful fresh read tells the node when its data was last current
		t.Fatal(err)
	}
	for _, n := range lost {
		if err := n.KillAll(); err != nil {
			t.Fatal(err)
		}
	}
	for _, x := range []struct {
		mode string
		ok   bool
	}{{"any", true}, {"default", false}, {"fresh", false}, {"no such thing", false}, {"1h", true}, {"any", true}} {
		if _, err := conn.ExecContext(ctx, fmt.Sprintf("SET @phxsql_reads = '%s'", x.mode)); err != nil {
			t.Errorf("%s: %v", x.mode, err)
		}
		if err := drill.Eventually(ctx, func() error { // retry, because a master keeps responding until its lease expires
			if err := one(); (err == nil) != x.ok || (err != nil && !strings.Contains(err.Error(), "fresh data")) {
				return fmt.Errorf("without a quorum, a read in mode %q: %w", x.mode, err)
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	}
	for _, n := range lost {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
}
