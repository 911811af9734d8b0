package applier

import (
	"context"
	"database/sql"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

const (
	backupLock = "LOCK INSTANCE FOR BACKUP"
	globalLock = "FLUSH TABLES WITH READ LOCK"
	tableLock  = "LOCK TABLES d.t READ"
	rowLock    = "SELECT * FROM d.t FOR SHARE"
)

// stopReason is an operation that stops replication threads.
type stopReason struct {
	name    string
	run     func(context.Context) error
	ends    []string // the locks whose holder it ends
	refused string   // the lock that makes it fail
	final   bool     // replication stays stopped
	broken  bool     // it follows an error of the applier
}

// lockRig is a source and a replica whose clients take locks.
type lockRig struct {
	source, replica *Server
	from            Source
	clients         *sql.DB
	told            atomic.Int32 // the number of clients that were given a reason
}

func TestEveryReasonToStopUnderEveryLock(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	g := newLockRig(t)
	r := g.replica
	locks := []string{backupLock, globalLock, tableLock, rowLock}
	for _, reason := range []stopReason{
		{name: "promotion", ends: locks, final: true, run: func(ctx context.Context) error { return r.Replica.Stop(ctx, false) }},
		{name: "other variables", ends: locks, run: func(ctx context.Context) error { return r.Variables.Use(ctx, "", "", nil) }},
		{name: "new workers", ends: locks, run: func(ctx context.Context) error { return r.Variables.Restart(ctx, "") }},
		{name: "local write", refused: backupLock, run: func(ctx context.Context) error { return r.Replica.WithoutApplier(ctx, noWork) }},
		{name: "new relay logs", refused: backupLock, run: func(ctx context.Context) error { return r.Batches.ResetRetrievedSet(ctx, "") }},
		{name: "new password", run: func(ctx context.Context) error { return r.Replica.SetCredentials(ctx, g.from) }},
		{name: "applier error", ends: []string{backupLock}, broken: true, run: r.Batches.resumeAfterError},
	} {
		for _, lock := range locks {
			t.Run(reason.name+"/"+lock, func(t *testing.T) { g.cross(t, reason, lock) })
		}
	}
	t.Run("new workers behind FLUSH TABLES", g.restartBehindFlush)
	t.Run("promotion with a hidden index", g.stopWithHiddenIndex)
}

func newLockRig(t *testing.T) *lockRig {
	g := &lockRig{}
	g.source, g.replica = pairWith(t, sqltest.Config{})
	g.from = forward(t, g.source)
	g.replicate(t, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, n INT)", "INSERT INTO d.t VALUES (1, 0)",
		"CREATE USER reader IDENTIFIED BY 'Secret-1'", "GRANT SELECT, LOCK TABLES, RELOAD, BACKUP_ADMIN ON *.* TO reader")
	g.clients = sqltest.Connect(t, g.replica, "reader", "Secret-1")
	g.replica.Sessions.Disconnect = func(uint32, string) { g.told.Add(1) }
	g.replica.Replica.maxDelay.Store(new(func() time.Duration { return time.Millisecond }))
	return g
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (g *lockRig) replicate(t *testing.T, statements ...string) {
	t.Helper()
	must(t, table.Exec(sqltest.Context(t), g.source.DB(), statements...))
	must(t, g.replica.Replica.AwaitExecuted(sqltest.Context(t), sqltest.Executed(t, g.source)))
}

// client returns a session of the replica that has begun a transaction with the given statement.
func (g *lockRig) client(t *testing.T, statement string) *sql.Conn {
	conn, err := g.clients.Conn(t.Context())
	must(t, err)
	t.Cleanup(func() { reconnect.Discard(conn) })
	must(t, table.Exec(t.Context(), conn, "BEGIN", statement))
	return conn
}

func (g *lockRig) hasSession(t *testing.T, condition string) bool {
	return sqltest.Scan[bool](t, g.replica, "SELECT COUNT(*) > 0 FROM information_schema.processlist WHERE "+condition)
}

// cross runs an operation while the applier has other variables than the global ones, and a client holds a lock.
func (g *lockRig) cross(t *testing.T, reason stopReason, lock string) {
	ctx, r := sqltest.Context(t), g.replica
	must(t, r.Variables.Use(ctx, "", "", map[string]string{"div_precision_increment": "0"}))
	if reason.broken {
		g.breakApplier(t)
	}
	holder, bystander := g.client(t, lock), g.client(t, "DO 1")
	sqltest.Exec(t, g.source, "UPDATE d.t SET n = n + 1")
	testenv.Eventually(t, "a worker waits", func() bool {
		return lock == backupLock || reason.broken ||
			g.hasSession(t, sqladmin.WaitsForLock+" OR EXISTS (SELECT 1 FROM performance_schema.data_lock_waits)")
	})

	ends := slices.Contains(reason.ends, lock)
	if reason.broken && !ends { // the lock does not prevent the stop, but would be in the way directly after the start
		defer r.Replica.maxDelay.Store(r.Replica.maxDelay.Swap(nil))
	}
	done := make(chan error, 1)
	go func() { done <- reason.run(ctx) }()
	testenv.Eventually(t, "the operation ends or waits", func() bool {
		return len(done) > 0 || (!ends && lock != backupLock && g.hasSession(t, "info LIKE '% REPLICA %' AND id <> CONNECTION_ID()"))
	})
	if st, err := r.Replica.Status(ctx); err != nil || (st.Err() != nil) != reason.final {
		t.Errorf("status: %v, %v", st.Err(), err)
	}
	g.checkSessions(t, holder, bystander, ends)
	if err := <-done; (err != nil) != (lock == reason.refused) {
		t.Errorf("the operation has returned %v", err)
	}
	if reason.final {
		must(t, r.Replica.Start(ctx, g.from))
	}
	g.checkVariables(t)
}

// checkSessions checks who was ended, and releases the lock.
func (g *lockRig) checkSessions(t *testing.T, holder, bystander *sql.Conn, ends bool) {
	err := table.Exec(t.Context(), holder, "ROLLBACK", "UNLOCK TABLES", "UNLOCK INSTANCE")
	if told := g.told.Swap(0); (err != nil) != ends || (told > 0) != ends {
		t.Errorf("the holder has got %v, and %d reasons; it should be ended: %v", err, told, ends)
	}
	if err := bystander.PingContext(t.Context()); err != nil {
		t.Errorf("a session without the lock was ended: %v", err)
	}
}

// checkVariables replicates DDL that needs the global variables. Like the node's source, it relies on Overridden.
func (g *lockRig) checkVariables(t *testing.T) {
	if g.replica.Variables.Overridden() {
		must(t, g.replica.Variables.Use(sqltest.Context(t), "", "", nil))
	}
	g.replicate(t, "ALTER TABLE d.t ADD b VARCHAR(30) AS (id / 3) STORED")
	const query = "SELECT CONCAT(n, ' ', b) FROM d.t"
	if got, want := sqltest.Scan[string](t, g.replica, query), sqltest.Scan[string](t, g.source, query); got != want {
		t.Errorf("the replica has stored %s, want %s", got, want)
	}
	g.replicate(t, "ALTER TABLE d.t DROP b")
}

// breakApplier stops the applier with an error that does not recur, and that seems to follow a lock wait.
func (g *lockRig) breakApplier(t *testing.T) {
	ctx, r := sqltest.Context(t), g.replica
	negateKey := func(conn *sql.Conn) error { return table.Exec(ctx, conn, "UPDATE d.t SET id = -id") }
	must(t, r.WriteLocally(ctx, negateKey))
	sqltest.Exec(t, g.source, "UPDATE d.t SET n = n + 1")
	testenv.Eventually(t, "the applier fails", func() bool {
		st, err := r.Replica.status(ctx)
		return err == nil && !st.SQL
	})
	must(t, r.WriteLocally(ctx, negateKey))
	r.Ledger().Sent(r.Ledger().Stream(), gtid.GTID{GNO: 1}, time.Now())
	r.Batches.lockWaits.Store(math.MaxUint64)
}

// restartBehindFlush blocks a worker with a query that keeps a flushed table open.
func (g *lockRig) restartBehindFlush(t *testing.T) {
	ctx := sqltest.Context(t)
	holder, flusher := g.client(t, "DO 1"), g.client(t, "DO 1")
	var running sync.WaitGroup
	running.Go(func() { _ = table.Exec(ctx, holder, "SELECT SLEEP(1000) FROM d.t") })
	testenv.Eventually(t, "the query runs", func() bool { return g.hasSession(t, "state = 'User sleep'") })
	running.Go(func() { _ = table.Exec(ctx, flusher, "FLUSH LOCAL TABLES") })
	const flushing = "state = '" + sqladmin.StateFlush + "'"
	testenv.Eventually(t, "the flush waits", func() bool { return g.hasSession(t, flushing) })
	sqltest.Exec(t, g.source, "UPDATE d.t SET n = n + 1")
	testenv.Eventually(t, "a worker waits", func() bool { return g.hasSession(t, flushing+" AND "+sqladmin.IsApplierSession) })
	must(t, g.replica.Variables.Restart(ctx, ""))
	running.Wait()
	g.checkSessions(t, holder, flusher, true)
}

func (g *lockRig) stopWithHiddenIndex(t *testing.T) {
	ctx, r := sqltest.Context(t), g.replica
	g.replicate(t, "CREATE TABLE d.places (g POINT NOT NULL SRID 0, SPATIAL (g))")
	holder, bystander := g.client(t, "SELECT * FROM d.places"), g.client(t, "DO 1")
	// Like the node's source, provide the awaited GTID only after the index is hidden.
	const awaited = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1"
	caughtUp := make(chan error, 1)
	go func() { caughtUp <- r.Replica.WaitForExecutedKillingClients(ctx, awaited) }()
	must(t, r.Spatial.Hide(ctx, "", []table.Name{{Schema: "d", Name: "places"}}))
	sqltest.Exec(t, r, "SET GLOBAL gtid_purged = ?", "+"+awaited)
	must(t, <-caughtUp)
	g.checkSessions(t, holder, bystander, true)

	holder, bystander = g.client(t, "SELECT * FROM d.places"), g.client(t, rowLock)
	must(t, r.Replica.Stop(ctx, false))
	g.checkSessions(t, holder, bystander, true)
}
