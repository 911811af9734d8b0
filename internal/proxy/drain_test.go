package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// load is a workload on a connection pool: single statements, prepared statements and transactions.
type load struct {
	done     sync.WaitGroup
	stop     chan struct{}
	work     atomic.Int64
	failures atomic.Int64
	first    atomic.Pointer[error]
}

// startLoad starts the workers. Each worker pauses before every unit of work, so that sessions have
// idle periods even if a busy machine slows the work down.
func startLoad(db *sql.DB, workers int, pause time.Duration) *load {
	l := &load{stop: make(chan struct{})}
	for w := range workers {
		l.done.Go(func() {
			for i := w; ; i++ {
				select {
				case <-l.stop:
					return
				case <-time.After(pause):
				}
				if err := unit(db, i); err != nil {
					l.failures.Add(1)
					l.first.CompareAndSwap(nil, &err)
				}
				l.work.Add(1)
			}
		})
	}
	return l
}

// end stops the load and checks its failures. A command is allowed to fail only if it raced with
// the close of its connection. The function mayRace reports whether such races can explain the
// given number of failures. Each failure must be either a lost connection, or an error that says
// that the command was not executed.
func (l *load) end(t *testing.T, mayRace func(failures int64) bool) {
	t.Helper()
	close(l.stop)
	l.done.Wait()
	n := l.failures.Load()
	if n == 0 {
		return
	}
	first := *l.first.Load()
	t.Logf("%d of %d units of work failed; the first: %v", n, l.work.Load(), first)
	var serverErr *mysql.MySQLError
	lost := errors.Is(first, mysql.ErrInvalidConn) || (errors.As(first, &serverErr) && strings.Contains(serverErr.Message, "nothing was done"))
	if !mayRace(n) || !lost {
		t.Error("the clients saw errors")
	}
}

func unit(db *sql.DB, i int) error {
	switch i % 4 {
	case 0:
		_, err := db.Exec("INSERT INTO k (v) VALUES ('single')")
		return named("single statement", err)
	case 1:
		_, err := db.Exec("INSERT INTO k (v) VALUES (?)", "prepared")
		return named("prepared insert", err)
	case 2:
		var n int
		return named("prepared select", db.QueryRow("SELECT COUNT(*) FROM (SELECT * FROM k LIMIT 50) x WHERE id > ?", 0).Scan(&n))
	}
	tx, err := db.Begin()
	if err != nil {
		return named("begin", err)
	}
	for i := range 3 {
		if _, err := tx.Exec("INSERT INTO k (v) VALUES ('tx')"); err != nil {
			return errors.Join(named(fmt.Sprintf("statement %d of a transaction", i+1), err), tx.Rollback())
		}
	}
	return named("commit", tx.Commit())
}

func named(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}

// TestDrainUnderLoad repeatedly drains a master under load and counts client errors. Busy sessions
// are closed immediately after a response, so their clients see no error. Sessions that pause are
// closed while idle, and a command that races with the close fails. The test logs the number of
// these failures. That number depends on the machine, because the race is more likely when no CPU
// is free.
func TestDrainUnderLoad(t *testing.T) {
	testenv.OnlyFull(t)
	master, s := masterNode(t, nil)
	other := startNode(t, testOptions(s.socket))
	other.SetRoute(Remote(master.rw))
	for _, c := range []struct {
		name, addr string
		pause      time.Duration
		change     func(*mysql.Config)
	}{
		{"master", master.rw, 0, nil},
		{"hop", other.rw, 0, nil},
		{"master, paced", master.rw, 100 * time.Millisecond, nil},
		{"tls, paced", master.rw, 100 * time.Millisecond, withTLS},
		{"hop and tls, paced", other.rw, 100 * time.Millisecond, withTLS},
	} {
		t.Run(c.name, func(t *testing.T) { drainUnderLoad(t, master, c.addr, c.pause, c.change) })
	}
}

func drainUnderLoad(t *testing.T, master *node, addr string, pause time.Duration, change func(*mysql.Config)) {
	db := openDB(t, addr, "sha2", change)
	db.SetMaxOpenConns(16)
	db.SetMaxIdleConns(16)
	before := master.Stats().RW
	l := startLoad(db, 12, pause)
	enough := int64(200)
	if pause > 0 {
		enough = 24
	}
	var worst, sum time.Duration
	drains := 10
	if pause > 0 {
		drains = 4
	}
	for range drains {
		start := l.work.Load()
		testenv.Eventually(t, "work goes on", func() bool { return l.work.Load() > start+enough })
		ctx, cancel := context.WithTimeout(context.Background(), testLimit)
		begin := time.Now()
		left, err := master.Drain(ctx)
		cancel()
		if left != 0 || err != nil {
			t.Errorf("drain: %d left, %v", left, err)
		}
		d := time.Since(begin)
		worst, sum = max(worst, d), sum+d
		master.Resume()
	}
	// A command that races with the close of its connection is not executed. The race can occur
	// after a client has paused. It can also occur in a forwarded session, because the close must
	// pass through two proxies. A busy client that is connected directly to the master is affected
	// only if the client is starved of CPU. In that case, the master counts the command in
	// PortStats.Late.
	l.end(t, func(failures int64) bool {
		late := int64(master.Stats().RW.Late - before.Late)
		return pause > 0 || addr != master.rw || failures <= late
	})
	after := master.Stats().RW
	_ = db.Close()
	t.Logf("%d units; drain took %v on average, %v at worst; %d sessions drained, %d late",
		l.work.Load(), sum/time.Duration(drains), worst, after.Drained-before.Drained, after.Late-before.Late)
}

// A drain waits for an open transaction, but not for an idle session.
func TestDrainWaitsForTheTransaction(t *testing.T) {
	master, _ := masterNode(t, nil)
	db := openDB(t, master.rw, "sha2", nil)
	tx, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tx.Exec("INSERT INTO k (v) VALUES ('slow')"); err != nil {
		t.Fatal(err)
	}
	idle := openDB(t, master.rw, "sha2", nil)
	if err := idle.Ping(); err != nil {
		t.Fatal(err)
	}
	result := make(chan int, 1)
	go func() {
		left, err := master.Drain(t.Context())
		if err != nil {
			left = -1
		}
		result <- left
	}()
	testenv.Eventually(t, "the idle session is closed", func() bool { return master.Stats().RW.Open == 1 })
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	if left := <-result; left != 0 {
		t.Errorf("%d left", left)
	}
	master.Resume()
	if err := db.Ping(); err != nil {
		t.Error(err)
	}
}

// A drain that times out returns the number of remaining sessions. Those sessions continue when the
// switchover is abandoned.
func TestDrainTimeoutKeepsRemainingSessions(t *testing.T) {
	master, _ := masterNode(t, nil)
	db := openDB(t, master.rw, "sha2", nil)
	tx, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if left, err := master.Drain(ctx); left != 1 || err != nil {
		t.Errorf("left %d, %v", left, err)
	}
	master.Resume()
	if _, err := tx.Exec("INSERT INTO k (v) VALUES ('kept')"); err != nil {
		t.Error(err)
	}
	if err := tx.Commit(); err != nil {
		t.Error(err)
	}
}

// A new connection waits until the drain ends.
func TestNewSessionsWaitForTheEndOfADrain(t *testing.T) {
	master, _ := masterNode(t, nil)
	if left, err := master.Drain(t.Context()); left != 0 || err != nil {
		t.Fatal(left, err)
	}
	db := openDB(t, master.rw, "sha2", nil)
	done := make(chan error, 1)
	go func() { done <- db.Ping() }()
	testenv.Eventually(t, "the client waits", func() bool { return master.Stats().RW.Waiting == 1 })
	master.Resume()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A node that is shutting down closes each session once the session has no open transaction. This
// includes sessions that it forwards to the master, and sessions of the read-only port.
func TestShutdownWaitsForForwardedAndReadOnlyTransactions(t *testing.T) {
	master, s := masterNode(t, nil)
	other := startNode(t, testOptions(s.socket))
	other.SetRoute(Remote(master.rw))
	other.SetLocal(true, "")
	writer := openDB(t, other.rw, "sha2", nil)
	reader := openDB(t, other.ro, "sha2", nil)
	write, err := writer.Begin()
	if err != nil {
		t.Fatal(err)
	}
	read, err := reader.Begin()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := write.Exec("INSERT INTO k (v) VALUES ('elsewhere')"); err != nil {
		t.Fatal(err)
	}
	var n int
	if err := read.QueryRow("SELECT COUNT(*) FROM k").Scan(&n); err != nil {
		t.Fatal(err)
	}
	result := dismiss(t, t.Context(), other.Proxy, Dismissal{Finish: time.Hour})
	if err := write.Commit(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the writer's session is closed", func() bool { return other.Stats().RW.Open == 0 })
	if n := other.Stats().RO.Open; n != 1 {
		t.Errorf("%d readers, want 1", n)
	}
	if err := read.Rollback(); err != nil {
		t.Fatal(err)
	}
	if left := <-result; left != 0 {
		t.Errorf("%d left", left)
	}
	if st := other.Stats(); st.RW.Drained != 1 || st.RO.Drained != 1 || st.RW.Cut+st.RO.Cut != 0 {
		t.Errorf("%+v", st)
	}
}

// A client that has just logged in or prepared a statement is about to send another command, which
// can be delayed on a busy machine. The drain must wait for that command, so that the client does
// not lose its connection.
func TestShutdownWaitsForCommandAfterLoginOrPrepare(t *testing.T) {
	master, s := masterNode(t, nil)
	other := startNode(t, testOptions(s.socket))
	other.SetRoute(Remote(master.rw))
	db := openDB(t, other.rw, "sha2", nil)
	prepares, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	statement, err := prepares.PrepareContext(t.Context(), "INSERT INTO k (v) VALUES (?)")
	if err != nil {
		t.Fatal(err)
	}
	begins, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	result := dismiss(t, t.Context(), other.Proxy, Dismissal{Finish: time.Hour})
	time.Sleep(4 * DefaultDrainGrace)
	if _, err := statement.Exec("prepared"); err != nil {
		t.Errorf("the prepared statement: %v", err)
	}
	if _, err := begins.ExecContext(t.Context(), "INSERT INTO k (v) VALUES ('begun')"); err != nil {
		t.Errorf("the first statement: %v", err)
	}
	if left := <-result; left != 0 {
		t.Errorf("%d left", left)
	}
}

// A new route must end the drain before it wakes the waiting sessions. Otherwise a woken session
// could still see the drain, and would keep waiting.
func TestRouteChangeEndsDrainBeforeWakingSessions(t *testing.T) {
	pt := startNode(t, testOptions("none")).Proxy.rw
	changed, ended := (<-chan struct{})(nil), false
	pt.startDrain(&drain{stop: func() {
		ended = true
		select {
		case <-changed:
			t.Error("the route was signaled before the drain ended")
		default:
		}
	}})
	changed = pt.routeFor(false).changed
	pt.setRoute(Remote("127.0.0.1:1"))
	<-changed
	if r := pt.routeFor(false).route; !ended || r.Kind != RouteRemote {
		t.Errorf("ended %v, the port routes to %v", ended, r)
	}
}
