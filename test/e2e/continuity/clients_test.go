package continuity

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// class is a kind of transaction or lock, and a column of the report.
type class string

const (
	classOrdinary class = "ordinary"
	classTPCC     class = "TPC-C"
	classHot      class = "hot rows"
	classTraps    class = "traps"
	classLocks    class = "named locks"
	classOther    class = "" // not reported
)

var classes = []class{classOrdinary, classTPCC, classHot, classTraps, classLocks}

// span is the life of a transaction or a lock, as its client has seen it.
type span struct {
	class           class
	node            int
	began, ended    time.Time
	client, failure string
	committing      bool // the COMMIT has been sent
}

// records is a list that is safe for concurrent use.
type records[T any] struct {
	mu   sync.Mutex
	list []T
}

func (r *records[T]) add(x T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, x)
}

func (r *records[T]) all() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.list)
}

// hangLimit is the time after which a client without a response fails the test.
const hangLimit = 90 * time.Second

// application is a drill.Target for any workload. Its clients pause before each statement, so that their transactions
// stay open. It records the spans of those transactions.
type application struct {
	*run
	class class
	think time.Duration // the longest pause
}

func (a application) Open(addr, database string, with ...drill.Setting) (*sql.DB, error) {
	node := 1 + slices.IndexFunc(a.Nodes, func(n *drill.Node) bool { return n.RW == addr || n.Split == addr })
	return a.Cluster.Open(addr, database, append(with, func(c *mysql.Config) {
		c.ReadTimeout = hangLimit
		c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err != nil {
				pause(ctx, 200*time.Millisecond)
				return nil, err
			}
			return &observedConn{Conn: conn, app: a, node: node}, nil
		}
	})...)
}

// observedConn follows the transactions of a connection without TLS.
type observedConn struct {
	net.Conn
	app     application
	node    int
	command string // the command whose response has not begun
	open    *span
}

// implicitBegin is the first statement of a transaction without autocommit.
const implicitBegin = "SELECT id FROM accounts WHERE id = 0"

func (c *observedConn) Write(b []byte) (int, error) {
	if len(b) > wire.HeaderSize && b[3] == 0 {
		c.command = string(b[wire.HeaderSize+1:])
		if code := b[wire.HeaderSize]; c.app.think > 0 && (code == wire.ComQuery || code == wire.ComStmtExecute) {
			pause(c.app.running, rand.N(c.app.think))
		}
		if c.open != nil {
			c.open.committing = c.command == "COMMIT"
		}
	}
	n, err := c.Conn.Write(b)
	if err != nil {
		c.end("connection lost")
	}
	return n, err
}

func (c *observedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	command := c.command
	c.command = ""
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		c.app.violate("a client of node %d got no response to %q", c.node, command)
	}
	const message = wire.HeaderSize + len("\xff..#state")
	switch {
	case err != nil:
		c.end("connection lost")
	case command != "" && n > message && b[wire.HeaderSize] == 0xff:
		if bytes.Contains(b[:n], []byte("phxsql")) { // any other error can occur on one server too
			c.end(string(b[message:n]))
		}
	case command == "COMMIT", command == "ROLLBACK":
		c.end("")
	case c.open == nil && (command == implicitBegin || strings.HasPrefix(command, "START TRANSACTION")):
		c.open = &span{class: c.app.class, node: c.node, client: c.LocalAddr().String(), began: time.Now()}
	}
	return n, err
}

func (c *observedConn) end(failure string) {
	if s := c.open; s != nil {
		s.ended, s.failure = time.Now(), failure
		c.app.spans.add(*s)
	}
	c.open = nil
}

// pause is a client's think time, or the duration of a fault.
func pause(ctx context.Context, d time.Duration) { _ = retry.Sleep(ctx, d) }

// client is a session. After an error, it skips all statements until recover is called.
type client struct {
	*rand.Rand
	id, node int
	schema   string
	conn     *sql.Conn
	err      error
}

// start starts a client that calls step repeatedly, and reconnects after it has left an error. Every second client
// uses prepared statements, and every fifth one the splitting port.
func (a application) start(n *drill.Node, step func(*client)) {
	a.lastClient++
	c := &client{Rand: rand.New(rand.NewPCG(a.seed, uint64(a.lastClient))), id: a.lastClient, node: n.ID, schema: a.class.schema()}
	addr := n.RW
	if c.id%5 == 0 {
		addr = n.Split
	}
	db, err := a.Open(addr, c.schema, func(cfg *mysql.Config) { cfg.InterpolateParams, cfg.MultiStatements = c.id%2 == 0, true })
	fixture.NoError(a.t, err)
	a.clients.Go(func() {
		defer db.Close()
		for ; a.running.Err() == nil; pause(a.running, 50*time.Millisecond) {
			if c.conn, c.err = db.Conn(a.running); c.err != nil {
				continue
			}
			for c.err == nil && a.running.Err() == nil {
				step(c)
			}
			if e, ok := errors.AsType[*mysql.MySQLError](c.err); ok && !strings.Contains(e.Message, "phxsql") {
				a.violate("a client of node %d got an unexpected error: %v", c.node, e)
			}
			_ = c.conn.Raw(func(any) error { return driver.ErrBadConn }) // closes the connection
		}
	})
}

// exec returns the statement's insert ID.
func (c *client) exec(text string, args ...any) (id int64) {
	if c.err != nil {
		return 0
	}
	var result sql.Result
	if result, c.err = c.conn.ExecContext(context.Background(), text, args...); c.err == nil {
		id, c.err = result.LastInsertId()
	}
	return id
}

// value returns the only field of a query's result, or "".
func (c *client) value(text string, args ...any) string {
	var v sql.NullString
	if c.err == nil {
		c.err = c.conn.QueryRowContext(context.Background(), text, args...).Scan(&v)
	}
	if errors.Is(c.err, sql.ErrNoRows) {
		c.err = nil
	}
	return v.String
}

// recover keeps a session that has lost only its transaction.
func (c *client) recover() {
	if wire.HasCode(c.err, wire.CodeDeadlock) || wire.HasCode(c.err, wire.CodeLockWaitTimeout) {
		c.err = nil
		c.exec("ROLLBACK")
	}
}
