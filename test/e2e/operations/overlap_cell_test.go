package operations

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	overlapConnections = 24 // engine.max_connections
	overlapUsers       = 3 * overlapConnections
	overlapPassword    = "Overlap-12345"
)

// overlapUser returns the account of a cell's nth session. It identifies the session in reports.
func overlapUser(n int) string { return fmt.Sprintf("user%02d", n) }

func createOverlapSchema(t testing.TB, c *drill.Cluster) {
	var users []string
	for n := range overlapUsers {
		users = append(users, overlapUser(n))
	}
	const identified = " IDENTIFIED BY '" + overlapPassword + "'"
	statements := []string{
		"CREATE USER " + strings.Join(users, identified+", ") + identified,
		"GRANT ALL ON o.* TO " + strings.Join(users, ", "),
		"GRANT RELOAD, EXECUTE ON *.* TO " + strings.Join(users, ", "),
		"CREATE DATABASE o",
	}
	for name := range strings.FieldsSeq("orders source read_locked write_locked exported opened row_locked flushed") {
		statements = append(statements, "CREATE TABLE o."+name+" (id INT PRIMARY KEY, v INT) SELECT -1 id, 0 v")
	}
	statements = append(statements, "INSERT INTO o.source SELECT i, i FROM ("+fixture.Sequence(30)+") s")
	if err := c.Exec(fixture.Timeout(t, 2*time.Minute), statements...); err != nil {
		t.Fatal(err)
	}
}

// cell is one run of a pairing.
type cell struct {
	*testing.T
	operation operation
	ctx       context.Context
	cluster   *drill.Cluster
	// master is the one before the operation. Writers connect to the follower, which stays in service.
	master, follower, other *drill.Node
	// sessions holds a function for each overlapUser, which ends its work and returns how it was interrupted.
	sessions []func() error
	// afterward holds what restores the cluster when the clients have gone.
	afterward []func()
	written   atomic.Int64
}

func runCell(t *testing.T, c *drill.Cluster, p pairing) *cellResult {
	x := &cell{T: t, operation: p.operation, ctx: fixture.Timeout(t, 3*time.Minute), cluster: c}
	fixture.NoError(t, c.WaitHealthy(x.ctx))
	x.master = fixture.Master(t, c, x.ctx)
	x.follower = fixture.OtherNode(c, x.master)
	x.other = fixture.OtherNode(c, x.master, x.follower)
	r := &cellResult{pairing: p, interrupted: map[string]error{}}
	stop := x.startWriter(r)
	defer stop()
	x.awaitWrites()
	p.activity.begin(x)
	if p.operation.preview != nil {
		var err error
		r.preview, err = p.operation.preview(x)
		fixture.NoError(t, err)
		if p.activity.brief || p.activity.blocksReplication {
			x.beginAgain(p.activity)
		}
	}
	if r.output, r.refusal = p.operation.run(x); r.refusal != nil {
		r.output += r.refusal.Error()
	}
	if !p.activity.blocksWriters {
		x.awaitWrites()
	}
	for n, end := range x.sessions {
		if err := end(); p.unexpected(err) {
			r.interrupted[overlapUser(n)] = err
		}
	}
	x.awaitWrites()
	stop()
	x.restore()
	return r
}

func (x *cell) restore() {
	for _, restore := range slices.Backward(x.afterward) {
		restore()
	}
	x.sessions, x.afterward = nil, nil
}

// beginAgain ends an activity that only a preview has seen, and repeats it.
func (x *cell) beginAgain(a activity) {
	for _, end := range x.sessions {
		err := end()
		if !a.blocksReplication {
			fixture.NoError(x.T, err)
		}
	}
	x.restore()
	a.begin(x)
}

func (p pairing) unexpected(err error) bool {
	return err != nil && (!p.operation.refusesWrites || !wire.HasCode(err, wire.CodePreventedByOption))
}

// startWriter records the waits and errors of the unrelated writer in r. A lost session is an error too.
func (x *cell) startWriter(r *cellResult) (stop func()) {
	db := fixture.OpenAs(x.T, x.follower.RW, overlapUser(overlapUsers-1), overlapPassword)
	var conn *sql.Conn
	write := func() (err error) {
		if conn == nil {
			if conn, err = db.Conn(x.ctx); err != nil {
				return err
			}
		}
		if err = table.Exec(x.ctx, conn, "UPDATE o.orders SET v = v + 1"); r.unexpected(err) {
			conn.Close()
			conn = nil
		}
		return err
	}
	running, cancel := context.WithCancel(x.ctx)
	var writer sync.WaitGroup
	writer.Go(func() {
		for range retry.Every(running, 25*time.Millisecond) {
			began := time.Now()
			err := write()
			r.wait = max(r.wait, time.Since(began))
			if r.unexpected(err) {
				r.errors = append(r.errors, err)
			} else if err == nil {
				x.written.Add(1)
			}
		}
		if conn != nil {
			conn.Close()
		}
	})
	return func() {
		cancel()
		writer.Wait()
	}
}

func (x *cell) awaitWrites() {
	x.Helper()
	before := x.written.Load()
	testenv.Eventually(x.T, "writes", func() bool { return x.written.Load() >= before+5 })
}

// open adds a session, which is interrupted if end fails.
func (x *cell) open(addr string, end func(*sql.Conn) error) *sql.Conn {
	db := fixture.OpenAs(x.T, addr, overlapUser(len(x.sessions)), overlapPassword)
	conn, err := db.Conn(x.ctx)
	fixture.NoError(x.T, err)
	x.sessions = append(x.sessions, func() error {
		defer db.Close()
		defer conn.Close()
		return end(conn)
	})
	return conn
}

// hold adds a session that executes statements, and is then idle.
func (x *cell) hold(addr string, statements ...string) {
	conn := x.open(addr, func(conn *sql.Conn) error { return table.Exec(x.ctx, conn, "COMMIT") })
	fixture.NoError(x.T, table.Exec(x.ctx, conn, statements...))
}

// start adds a session that runs a statement, and returns when its row in the process list meets the condition.
// A duplicate key is the statement's own error.
func (x *cell) start(addr, statement, condition string) {
	query := "SELECT 1 FROM information_schema.processlist WHERE user = '" + overlapUser(len(x.sessions)) + "' AND " + condition
	done := make(chan error, 1)
	conn := x.open(addr, func(conn *sql.Conn) error {
		if err := <-done; err != nil && !wire.HasCode(err, wire.CodeDuplicateEntry) {
			return err
		}
		return x.checkIdle(addr, conn)
	})
	go func() { done <- table.Exec(x.ctx, conn, statement) }()
	db := fixture.OpenAs(x.T, addr, x.cluster.User, x.cluster.Password)
	defer db.Close()
	fixture.NoError(x.T, drill.Eventually(x.ctx, func() error {
		if len(done) > 0 {
			x.Fatalf("%s has ended before the operation: %v", statement, <-done)
		}
		return db.QueryRowContext(x.ctx, query).Scan(new(int))
	}))
}

func (x *cell) command(args ...string) (string, error) { return x.cluster.Run(x.ctx, args...) }

func (x *cell) mustRun(args ...string) { fixture.MustRun(x.T, x.ctx, x.cluster, args...) }

func (x *cell) later(restore func()) { x.afterward = append(x.afterward, restore) }
