package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/internal/proxy/outcome"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// fakeOutcomes reports a fixed number of committed transactions for every lookup.
type fakeOutcomes struct {
	chosen    atomic.Uint64
	has       atomic.Int64
	undecided atomic.Bool // the epoch does not end
	asked     atomic.Pointer[outcome.Lost]
}

func (b *fakeOutcomes) Chosen() uint64 { return b.chosen.Add(1) }

func (b *fakeOutcomes) Find(ctx context.Context, l outcome.Lost, _ *outcome.Statement) (outcome.Done, error) {
	b.asked.Store(&l)
	if b.undecided.Load() {
		<-ctx.Done()
		return outcome.Done{}, ctx.Err()
	}
	return outcome.Done{Transactions: int(b.has.Load())}, nil
}

// failoverFixture is a cluster of two members for failover tests. The first member is the master
// until loseMaster is called.
type failoverFixture struct {
	*realServer
	outcomes      fakeOutcomes
	guard         countingGuard
	master, other *node
	conn          *sql.Conn // a client that is connected to the other member
	// since is a connection ID that is higher than all IDs of earlier tests. It is used to ignore
	// the statements of those tests, which may still be running.
	since int64
	// crashedBy is the connection that is reported as the cause of the master's loss.
	crashedBy atomic.Uint32
}

func startFailoverFixture(t *testing.T) *failoverFixture {
	t.Helper()
	l := &failoverFixture{realServer: realMysqld(t)}
	passwords := authcache.New()
	start := func() *node {
		opt := testOptions(l.socket)
		opt.Key = l.key
		l.withAccounts(&opt)
		l.withTracking(t, &opt)
		opt.Passwords = passwords
		opt.Outcomes = &l.outcomes
		opt.Guard = &l.guard
		opt.ExplainLoss = func(c ServerConnection) Loss {
			if c.ID == l.crashedBy.Load() {
				return LossByCommand
			}
			return LossOfServer
		}
		return startNode(t, opt)
	}
	l.master, l.other = start(), start()
	l.master.SetRoute(Local())
	l.other.SetRoute(Remote(l.master.rw))
	l.flushAuthCache(t)
	root, err := sql.Open("mysql", "root@unix("+l.socket+")/")
	if err == nil {
		defer root.Close()
		err = root.QueryRow("SELECT CONNECTION_ID()").Scan(&l.since)
	}
	if err != nil {
		t.Fatal(err)
	}
	conn, err := openDB(t, l.other.rw, "sha2", func(c *mysql.Config) { c.TLSConfig = "skip-verify" }).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	l.conn = conn
	l.run(t, "SET @a = 7")
	return l
}

func (l *failoverFixture) run(t *testing.T, query string) {
	t.Helper()
	if _, err := l.conn.ExecContext(t.Context(), query); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

// loseMaster stops the master's node, and makes the other node the master.
func (l *failoverFixture) loseMaster() {
	_ = l.master.Close()
	l.other.SetRoute(Local())
}

func (l *failoverFixture) checkVariable(t *testing.T, when, want string) {
	t.Helper()
	var got string
	if err := l.conn.QueryRowContext(t.Context(), "SELECT @a").Scan(&got); err != nil || got != want {
		t.Errorf("%s: %q, %v, want %s", when, got, err, want)
	}
}

// A failover rolls back the client's open transaction. The client's next statement, such as INSERT
// or COMMIT, gets a deadlock error, as does a ping before it. ROLLBACK succeeds, and the session
// continues.
func TestFailoverRollsBackOpenTransaction(t *testing.T) {
	for _, next := range []string{"INSERT INTO k (v) VALUES ('gone')", "COMMIT", "ROLLBACK"} {
		l := startFailoverFixture(t)
		l.run(t, "START TRANSACTION")
		l.run(t, "INSERT INTO k (v) VALUES ('gone')")
		l.loseMaster()
		if err := l.conn.PingContext(t.Context()); !wire.HasCode(err, state.RolledBack.Code) {
			t.Errorf("ping: %v, want error %d", err, state.RolledBack.Code)
		}
		_, err := l.conn.ExecContext(t.Context(), next)
		var serverErr *mysql.MySQLError
		if next == "ROLLBACK" {
			if err != nil {
				t.Errorf("ROLLBACK of the lost transaction: %v", err)
			}
		} else if !errors.As(err, &serverErr) || serverErr.Number != state.RolledBack.Code {
			t.Errorf("%s: %v, want error %d", next, err, state.RolledBack.Code)
		}
		l.checkVariable(t, "after "+next, "7")
	}
}

// A RENAME TABLE that swaps tables relies on being ahead of the writers in the metadata lock queue.
// That place in the queue is lost with the master, so the proxy must not retry the statement. The
// same applies to a CALL, because the procedure may contain such a RENAME TABLE.
func TestBlockedRenameOrCallIsNotRetriedAfterFailover(t *testing.T) {
	const swap = "RENAME TABLE k TO swapped, swapped TO k"
	s := realMysqld(t)
	s.exec(t, "CREATE PROCEDURE t.swap() "+swap)
	defer s.exec(t, "DROP PROCEDURE t.swap")
	for _, c := range []struct{ name, prepared, command string }{
		{"RENAME", "DO 0", swap},
		{"prepared RENAME", swap, "EXECUTE s"},
		{"prepared CALL", "CALL swap()", "EXECUTE s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := startFailoverFixture(t)
			l.run(t, "PREPARE s FROM '"+c.prepared+"'")
			lock, err := openDB(t, l.master.rw, "sha2", func(c *mysql.Config) { c.TLSConfig = "skip-verify" }).Begin()
			if err != nil {
				t.Fatal(err)
			}
			defer lock.Rollback()
			if _, err := lock.Exec("SELECT 1 FROM k LIMIT 0"); err != nil {
				t.Fatal(err)
			}
			done := make(chan error)
			go func() {
				_, err := l.conn.ExecContext(t.Context(), c.command)
				done <- err
			}()
			l.awaitRunning(t, swap)
			l.loseMaster()
			if err := <-done; !wire.HasCode(err, state.RolledBack.Code) {
				t.Errorf("got %v, want error %d", err, state.RolledBack.Code)
			}
			l.guard.checkIdle(t)
		})
	}
}

// The log determines the outcome of a command that was running when the master was lost.
func TestOutcomeOfInterruptedCommandComesFromLog(t *testing.T) {
	testenv.OnlyFull(t)
	for _, c := range []struct {
		begin, query string
		found        int64
		want         string // substring of the error; "" for no error
	}{
		{"", "SELECT SLEEP(5)", 0, ""},
		{"START TRANSACTION WITH CONSISTENT SNAPSHOT", "SELECT SLEEP(5) FROM k LIMIT 1", 0, "1213"},
		{"", "DO SLEEP(5)", 2, "1053"},
		{"", "INSERT INTO k (v) SELECT SLEEP(5)", 1, "1105"},
		// A MySQL replica begins its connection with these statements, and its session cannot
		// migrate. The proxy must report a lost connection, because any other error would make the
		// replica stop replicating.
		{"SET @source_binlog_checksum = @@global.binlog_checksum", "SET @replica_uuid = SLEEP(5)", 0, "1053"},
	} {
		l := startFailoverFixture(t)
		l.outcomes.has.Store(c.found)
		if c.begin != "" {
			l.run(t, c.begin)
		}
		done := make(chan error)
		go func() {
			_, err := l.conn.ExecContext(t.Context(), c.query)
			done <- err
		}()
		l.awaitRunning(t, c.query)
		l.loseMaster()
		err := <-done
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s %s, of which the log has %d: %v, want %q", c.begin, c.query, c.found, err, c.want)
		}
		if asked := l.outcomes.asked.Load(); asked == nil || asked.Epoch == 0 || asked.After < asked.Epoch || asked.Connection == 0 {
			t.Errorf("%s: looked for %+v", c.query, asked)
		}
		if c.want != "1053" {
			l.checkVariable(t, "after "+c.query, "7")
		}
	}
}

// The master is lost while another node is draining its own sessions. The clients of that node must
// get the outcome of their commands, not a lost connection. A command that was not executed runs on the new master.
func TestCommandOutcomeIsReportedDuringShutdownDrain(t *testing.T) {
	for _, c := range []struct {
		found int64
		want  string
	}{{0, "<nil>"}, {1, "1105"}} {
		l := startFailoverFixture(t)
		l.outcomes.has.Store(c.found)
		const query = "INSERT INTO k (v) SELECT SLEEP(5)"
		done := make(chan error)
		go func() {
			_, err := l.conn.ExecContext(t.Context(), query)
			done <- err
		}()
		l.awaitRunning(t, query)
		drained := dismiss(t, t.Context(), l.other.Proxy, Dismissal{Finish: time.Hour})
		l.loseMaster()
		if err := <-done; !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("a write of which the log has %d: %v, want %q", c.found, err, c.want)
		}
		if left := <-drained; left != 0 {
			t.Errorf("%d sessions are left", left)
		}
	}
}

// If a response is lost and no new master appears, the client must not get a "connection refused"
// error. That error would imply that nothing was executed, but the next master may find the
// client's transaction in the log and keep it. The outcome is known as soon as the next epoch has begun.
func TestOutcomeWithoutNewMasterDependsOnEpoch(t *testing.T) {
	if err := interruptWithoutNewMaster(t, true); !wire.HasCode(err, wire.CodeShutdown) || !strings.Contains(err.Error(), "its outcome is not known") {
		t.Errorf("within the epoch: %v", err)
	}
	if err := interruptWithoutNewMaster(t, false); !wire.HasCode(err, wire.CodeDeadlock) {
		t.Errorf("after the epoch: %v", err)
	}
}

func interruptWithoutNewMaster(t *testing.T, undecided bool) error {
	l := startFailoverFixture(t)
	l.outcomes.undecided.Store(undecided)
	l.other.SetLimits(10, 100*time.Millisecond)
	const query = "INSERT INTO k (v) SELECT SLEEP(5)"
	done := make(chan error)
	go func() {
		_, err := l.conn.ExecContext(t.Context(), query)
		done <- err
	}()
	l.awaitRunning(t, query)
	_ = l.master.Close()
	l.other.SetRoute(None("no master is known"))
	return <-done
}

// awaitRunning waits until the server is running the given query for this test.
func (l *failoverFixture) awaitRunning(t *testing.T, query string) {
	t.Helper()
	db, err := sql.Open("mysql", "root@unix("+l.socket+")/")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	testenv.Eventually(t, "the statement runs", func() bool {
		n := 0
		if err := db.QueryRow("SELECT COUNT(*) FROM information_schema.processlist WHERE info = ? AND id > ?", query, l.since).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n > 0
	})
}

// A session can set its own freshness requirement. If the requirement cannot be met, the session
// gets an error instead of stale data.
func TestReadsWaitForFreshData(t *testing.T) {
	var lags []time.Duration
	fail := false
	s := realMysqld(t)
	n, _ := masterNode(t, func(o *Options) {
		s.withAccounts(o)
		o.Fresh = func(_ context.Context, lag time.Duration) error {
			lags = append(lags, lag)
			if fail {
				return errors.New("no master")
			}
			return nil
		}
	})
	conn, err := openDB(t, n.ro, "sha2", func(c *mysql.Config) {
		c.TLSConfig, c.Params = "skip-verify", map[string]string{"@phxsql_reads": "'fresh'"}
	}).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		query string
		waits int // the expected lag argument in milliseconds; -1 for no wait
		fails bool
	}{
		{"SELECT 1", 0, false}, {"SET @x = 1", -1, false}, {"SET @phxsql_reads = '20ms', @x = 2", -1, false}, {"SELECT 2", 20, false},
		{"SET @x = (SELECT 1)", 20, false}, {"SELECT 3", 20, true}, {"SELECT @@GLOBAL.SERVER_ID", -1, false}, {"SELECT @@GLOBAL.gtid_executed", 20, false},
		{"SELECT 4", 20, false}, {"SET @phxsql_reads = 'any'", -1, false}, {"SELECT 5", -1, false},
		{"/* app */ set @`PHXSQL_reads` := '30ms'", -1, false}, {"SELECT 6", 30, false},
		{"SET @phxsql_reads = CONCAT('an', 'y')", 0, false}, {"SELECT 7", 0, false}, // the variable's value cannot be read from the server, so reads wait
	} {
		lags, fail = nil, c.fails
		_, err := conn.ExecContext(t.Context(), c.query)
		if c.fails != (err != nil) || (err != nil && !strings.Contains(err.Error(), "3024")) {
			t.Errorf("%s: %v", c.query, err)
		}
		if want := []time.Duration{time.Duration(c.waits) * time.Millisecond}; (c.waits < 0 && len(lags) > 0) || (c.waits >= 0 && !slices.Equal(lags, want)) {
			t.Errorf("%s waits for %v, want %d ms", c.query, lags, c.waits)
		}
	}
	n.SetReads(Reads{Wait: true, Lag: time.Second})
	lags = nil
	if _, err := conn.ExecContext(t.Context(), "SET @phxsql_reads = NULL"); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.ExecContext(t.Context(), "SELECT * FROM k"); err != nil || !slices.Equal(lags, []time.Duration{time.Second}) {
		t.Errorf("the setting of the node: %v, %v", lags, err)
	}
}

// During a short gap in the master's lease, responses are held back and no session is closed.
func TestResponsesWaitForLease(t *testing.T) {
	var closed atomic.Bool
	var held atomic.Int64
	n, _ := masterNode(t, func(o *Options) {
		o.Gate = func() bool {
			if closed.Load() {
				held.Add(1)
			}
			return !closed.Load()
		}
	})
	conn, err := openDB(t, n.rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	closed.Store(true)
	done := make(chan error)
	go func() {
		_, err := conn.ExecContext(t.Context(), "SELECT 1")
		done <- err
	}()
	testenv.Eventually(t, "the answer waits", func() bool { return held.Load() > 2 })
	closed.Store(false)
	if err := <-done; err != nil {
		t.Errorf("the response after the gap: %v", err)
	}
}

// hookedConn calls a function before each write.
type hookedConn struct {
	net.Conn
	beforeWrite func()
}

func (c hookedConn) Write(b []byte) (int, error) {
	c.beforeWrite()
	return c.Conn.Write(b)
}

// The master closes its sessions immediately after it has refused a commit. The client must receive
// the error for its commit even if the session is closed while that error is being written.
func TestCommitErrorReachesClientBeforeDisconnect(t *testing.T) {
	const statement = "SELECT SLEEP(3), 'refused'"
	l := startFailoverFixture(t)
	id, done := connectionID(t, l.conn), make(chan error)
	go func() {
		_, err := l.conn.ExecContext(t.Context(), statement)
		done <- err
	}()
	l.awaitRunning(t, statement)
	s := l.master.Proxy.rw.ids.find(id)
	s.mu.Lock()
	s.client = hookedConn{s.client, func() { s.cut("the master is restarting") }}
	s.mu.Unlock()
	l.master.Refuse(id, errNotAdministrator)
	if err := <-done; !wire.HasCode(err, wire.CodePrivilegeNeeded) {
		t.Errorf("got %v, want the refusal", err)
	}
}
