package failover

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestClientLocksDoNotBlockFailover checks that client locks block neither a failover nor a
// switchover. For the failover, clients of the read-only ports hold locks that block replication on
// every follower, and the master is killed. A reader's lock must not prevent the promotion of a new
// master.
func TestClientLocksDoNotBlockFailover(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	s := fixture.Share(t, drill.Options{})
	s.Run("blocking readers are ended", blockingReadersAreToldWhy)
	s.Run("writers go before readers", writersGoBeforeReaders)
	s.Run("read-only mode ends only its blockers", readOnlyModeEndsOnlyBlockers)
	s.Run("read-only mode is canceled", laterCommandCancelsReadOnlyMode)
	s.Run("failover with locks of readers", readersAndFailover)
	s.Run("switchover with locks of clients", clientsAndSwitchover)
}

// readOnlyModeEndsOnlyBlockers delays read-only mode with an idle session and with a running write.
func readOnlyModeEndsOnlyBlockers(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE f", "CREATE TABLE f.a (id INT PRIMARY KEY)", "CREATE TABLE f.b LIKE f.a"))
	m := fixture.Master(t, c, ctx)
	forwarded := fixture.OtherNode(c, m).RW
	bystanders := []*sql.Conn{holdSession(t, ctx, c, m.RO, "BEGIN", "SELECT * FROM f.b")}
	for _, addr := range []string{m.RW, forwarded} {
		bystanders = append(bystanders, holdSession(t, ctx, c, addr, "BEGIN", "SELECT * FROM f.b FOR SHARE"))
	}
	idle := holdSession(t, ctx, c, forwarded, "LOCK TABLES f.a WRITE")
	writer := holdSession(t, ctx, c, m.RW)
	written := make(chan error, 1)
	go func() { written <- table.Exec(ctx, writer, "INSERT INTO f.b VALUES (1)") }()
	awaitRows(t, ctx, c, m.RW, "information_schema.processlist WHERE info LIKE 'INSERT INTO f.b%' AND state = 'update'", "the write does not wait")

	if out := fixture.MustRun(t, ctx, c, "read-only", "on"); strings.Count(out, "closed: session of") != 2 {
		t.Errorf("the report does not name the two blockers:\n%s", out)
	}
	defer fixture.MustRun(t, ctx, c, "read-only", "off")
	for _, err := range []error{<-written, table.Exec(ctx, idle, "UNLOCK TABLES")} {
		if err == nil || !strings.Contains(err.Error(), "has delayed read-only mode") {
			t.Errorf("a blocker has got %v", err)
		}
	}
	for _, conn := range bystanders {
		fixture.NoError(t, table.Exec(ctx, conn, "COMMIT"))
	}
}

// laterCommandCancelsReadOnlyMode turns the mode off while the command that turns it on waits for a table lock.
// The holder, and a write that waits for the same lock, must survive.
func laterCommandCancelsReadOnlyMode(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE canceled", "CREATE TABLE canceled.t (id INT PRIMARY KEY)"))
	m := fixture.Master(t, c, ctx)
	holder := holdSession(t, ctx, c, m.RW, "LOCK TABLES canceled.t WRITE")
	writer := holdSession(t, ctx, c, m.RW, "BEGIN")
	written, turnedOn := make(chan error, 1), make(chan error, 1)
	go func() { written <- table.Exec(ctx, writer, "INSERT INTO canceled.t VALUES (1)") }()
	awaitRows(t, ctx, c, m.RW, "information_schema.processlist WHERE info LIKE 'INSERT INTO canceled%' AND state LIKE 'Waiting%'", "the write does not wait")
	var canceledAfter time.Duration
	go func() {
		began := time.Now()
		_, err := c.Run(ctx, "read-only", "on")
		canceledAfter = time.Since(began)
		turnedOn <- err
	}()
	awaitRows(t, ctx, c, m.RW, "information_schema.processlist WHERE info LIKE 'SET GLOBAL super_read_only%' OR @@super_read_only", "the mode does not change")
	fixture.MustRun(t, ctx, c, "read-only", "off")
	if err := <-turnedOn; err != nil && !strings.Contains(err.Error(), "a later command") { // on a slow machine, it has finished first
		t.Errorf("the earlier command has got %v", err)
	}
	if err := table.Exec(ctx, holder, "UNLOCK TABLES"); err != nil && canceledAfter < 2*time.Second { // within switchover.drain
		t.Errorf("the holder of the lock has got %v", err)
	}
	fixture.NoError(t, <-written)
	fixture.NoError(t, table.Exec(ctx, writer, "COMMIT"))
}

func readersAndFailover(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE h", "CREATE TABLE h.t (id INT PRIMARY KEY)", "INSERT INTO h.t VALUES (1)"); err != nil {
		t.Fatal(err)
	}
	const update = "UPDATE h.t SET id = id + 1"
	// The locks keep the followers from applying these statements.
	blocked := []string{"ALTER TABLE h.t ADD COLUMN c INT, ALGORITHM=INSTANT", "ALTER TABLE h.t DROP COLUMN c", update}
	for _, lock := range [][]string{
		{"FLUSH TABLES WITH READ LOCK"},
		{"LOCK TABLES h.t READ"},
		{"START TRANSACTION", "SELECT * FROM h.t"},
	} {
		t.Run(lock[len(lock)-1], func(t *testing.T) { failOverWithLock(t, ctx, c, lock, blocked...) })
		if t.Failed() {
			return
		}
	}
	// The backup lock also prevents STOP REPLICA on a follower that has applied everything.
	t.Run("backup lock", func(t *testing.T) { failOverWithLock(t, ctx, c, []string{"LOCK INSTANCE FOR BACKUP"}, update) })
}

// failOverWithLock takes a lock on every follower, executes statements, and kills the master.
func failOverWithLock(t *testing.T, ctx context.Context, c *drill.Cluster, lock []string, statements ...string) {
	fixture.RequireConverged(t, c)
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		if n == m {
			continue
		}
		reader := holdSession(t, ctx, c, n.RO, lock...)
		defer reader.Close()
	}
	if err := c.Exec(ctx, statements...); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := m.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(withTimeout(t, ctx, time.Minute), func() error { return c.MasterBesides(ctx, m) }); err != nil {
		t.Error(err)
	} else {
		t.Logf("another master after %v", time.Since(began).Round(time.Millisecond))
	}
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
}

// TestAbandonedLockWaitDoesNotBlockFollower checks that a follower keeps replicating after a client
// disconnects in the middle of LOCK TABLES. The client has locked w.a, and is waiting for w.b,
// which a prepared XA transaction has locked. The follower must still apply an INSERT into w.a, and
// the XA ROLLBACK that follows it.
func TestAbandonedLockWaitDoesNotBlockFollower(t *testing.T) {
	testenv.OnlyLong(t) // the test lasts until the client's lock wait times out
	c := fixture.Start(t, drill.Options{})
	ctx := fixture.Timeout(t, 4*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE w", "CREATE TABLE w.a (id INT PRIMARY KEY)", "CREATE TABLE w.b (id INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	m, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	holdSession(t, ctx, c, m.RW, "XA START 'x'", "INSERT INTO w.b VALUES (1)", "XA END 'x'", "XA PREPARE 'x'").Close()
	fixture.RequireConverged(t, c)
	follower := c.Nodes[m.ID%len(c.Nodes)]
	db, err := c.Open(follower.RO, "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	leave, cancel := context.WithCancel(ctx)
	defer cancel()
	gone := make(chan error, 1)
	go func() {
		_, err := db.ExecContext(leave, "LOCK TABLES w.a READ, w.b READ")
		gone <- err
	}()
	awaitRows(t, ctx, c, follower.RO, "information_schema.processlist WHERE state LIKE 'Waiting for table%'", "the client does not wait")
	cancel()
	if err := <-gone; err == nil {
		t.Fatal("the client got its locks")
	}
	if err := c.Exec(ctx, "INSERT INTO w.a VALUES (1)", "XA ROLLBACK 'x'"); err != nil {
		t.Fatal(err)
	}
	awaitRows(t, withTimeout(t, ctx, 2*time.Minute), c, follower.RO, "w.a", "the follower has not executed the insert")
	fixture.RequireConverged(t, c)
}

// awaitRows polls the server at addr until "SELECT COUNT(*) FROM <rows>" is above zero. The last
// parameter is the message with which the test fails if the count stays zero.
func awaitRows(t *testing.T, ctx context.Context, c *drill.Cluster, addr, rows, none string) {
	t.Helper()
	if err := drill.Eventually(ctx, func() error {
		n, err := count(ctx, c, addr, "SELECT COUNT(*) FROM "+rows)
		if err == nil && n == 0 {
			err = errors.New(none)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// count runs a query through a port, and returns the single number that the query yields.
func count(ctx context.Context, c *drill.Cluster, addr, query string) (n int, err error) {
	db, err := c.Open(addr, "")
	if err != nil {
		return 0, err
	}
	defer db.Close()
	return n, db.QueryRowContext(ctx, query).Scan(&n)
}

// holdSession runs statements in a new session, and leaves the session open.
func holdSession(t *testing.T, ctx context.Context, c *drill.Cluster, addr string, statements ...string) *sql.Conn {
	t.Helper()
	db, err := c.Open(addr, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	conn, err := db.Conn(ctx)
	for _, s := range statements {
		if err == nil {
			_, err = conn.ExecContext(ctx, s)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

func withTimeout(t *testing.T, ctx context.Context, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(ctx, d)
	t.Cleanup(cancel)
	return ctx
}

// TestFailoverWhenMysqldHangs suspends the master's mysqld to simulate a hung disk. The mysqld
// process exists and its agent is healthy, but mysqld does not respond.
func TestFailoverWhenMysqldHangs(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{})
	fixture.InjectUnderLoad(t, c, drill.PauseMasterServer, 1)
}

// clientsAndSwitchover runs switchovers while clients of the master hold each kind of lock or state
// that a session can hold.
func clientsAndSwitchover(t *testing.T, c *drill.Cluster) {
	fixture.RequireConverged(t, c)
	ctx := fixture.Timeout(t, 3*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE s", "CREATE TABLE s.t (id INT PRIMARY KEY, v INT)", "INSERT INTO s.t VALUES (1, 0)",
		"CREATE EVENT s.e ON SCHEDULE EVERY 1 SECOND DO UPDATE s.t SET v = v + 1"); err != nil {
		t.Fatal(err)
	}
	for _, lock := range [][]string{
		{"FLUSH TABLES WITH READ LOCK"},
		{"LOCK TABLES s.t WRITE"},
		{"START TRANSACTION", "UPDATE s.t SET v = v + 1"},
		{"CREATE TEMPORARY TABLE s.tmp (a INT)", "SELECT GET_LOCK('x', 10)"},
		{"XA START 'x'", "UPDATE s.t SET v = v + 1", "XA END 'x'"},
		{"LOCK INSTANCE FOR BACKUP"},
	} {
		t.Run(lock[len(lock)-1], func(t *testing.T) {
			fixture.AwaitServing(t, c)
			m, err := c.Master(ctx)
			if err != nil {
				t.Fatal(err)
			}
			for _, addr := range []string{m.RW, m.RO} {
				if addr == m.RO && lock[0] != "FLUSH TABLES WITH READ LOCK" && lock[0] != "LOCK INSTANCE FOR BACKUP" {
					continue
				}
				defer holdSession(t, ctx, c, addr, lock...).Close()
			}
			began := time.Now()
			if err := drill.Switchover.Inject(ctx, c, m); err != nil {
				t.Error(err)
			}
			t.Logf("switchover from node %d took %v", m.ID, time.Since(began).Round(time.Millisecond))
		})
	}
	if err := c.Exec(ctx, "DROP EVENT s.e"); err != nil {
		t.Fatal(err)
	}
	fixture.RequireConverged(t, c)
}
