package drill

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	mysql "github.com/go-sql-driver/mysql"
)

// Target is the system that workloads run against: a cluster, or a stock MySQL server for
// comparison.
type Target interface {
	// Ports returns the client ports of each node.
	Ports() []Ports
	Open(addr, database string, with ...Setting) (*sql.DB, error)
	// Exec runs statements through some read-write port.
	Exec(ctx context.Context, statements ...string) error
}

// Setting changes how a client connects.
type Setting func(*mysql.Config)

// Ports are a node's client ports.
type Ports struct {
	Node   int
	RW, RO string
	Split  string // the splitting port; empty if the node has none
}

// Ports returns the client ports of the nodes that have a server.
func (c *Cluster) Ports() []Ports {
	var ps []Ports
	for _, n := range c.Nodes.withData() {
		ps = append(ps, Ports{n.ID, n.RW, n.RO, n.Split})
	}
	return ps
}

// Env is the environment in which a workload runs.
type Env struct {
	Target Target
	Rec    *Recorder
	Dir    string // output directory for reports
	Pace   *pacer // rate limit shared by all clients; nil for none
	// StaleReads is true if stale reads do not count as violations. This is the case if the drill
	// injects a fault that the cluster is not designed to tolerate; see Kind.ViolatedAssumption.
	StaleReads bool
	Large      int64 // size of the largest transactions in bytes; 0 means DefaultLarge
	Sessions   int   // number of idle sessions of the workload "pool"; 0 means DefaultSessions
	Seed       uint64
}

// Load is a workload. It writes and reads until it is stopped, and then checks the responses that
// it received.
type Load interface {
	// Stop ends the clients and waits for them.
	Stop()
	// Check checks the recorded responses against the stored data. The workload must be stopped and
	// the cluster healthy. An error means that the check could not be completed.
	Check(ctx context.Context) (Finding, error)
}

// Finding is the result of checking one workload.
type Finding struct {
	Load       string   `json:"load"`
	Summary    string   `json:"facts"`           // statistics of the checked operations
	Acked      int      `json:"acknowledged"`    // operations that succeeded
	Violations []string `json:"wrong,omitempty"` // violated guarantees
	Notes      []string `json:"noted,omitempty"` // anomalies that are allowed
}

// LoadKind is a workload that can be selected by name.
type LoadKind struct {
	Name        string
	Description string
	// Start starts the clients, which run until Stop or until the context ends.
	Start func(ctx context.Context, s Env) (Load, error)
}

// Loads lists all workloads in start order.
var Loads = []LoadKind{
	{"set", "single-row inserts: acknowledged rows exist, refused rows do not", startSet},
	{"bank", "transfers: the total never changes, on any port", startBank},
	{"lists", "list-append transactions at REPEATABLE READ, checked for dependency cycles", startListsAt(repeatableRead)},
	{"serializable", "the same at SERIALIZABLE", startListsAt(serializable)},
	{"registers", "single-row reads and writes, checked for linearizability", startRegisters},
	{"xa", "XA transactions, prepared by one session and finished by another, possibly on another master: checked for atomicity", startXA},
	{"large", "transactions of tens of megabytes: checked for atomicity on any port", startLarge},
	{"ddl", "tables, routines, views, triggers, accounts and grants are created, altered and dropped", startDDL},
	{"sql", "varied SQL generated from the seed, on every port: statements may fail, but must do no harm", startSQL},
	{"pool", "idle sessions that keep their state, and all reconnect at once when their node is lost", startPool},
}

// FindLoads returns the named workloads, or all of them if names is empty.
func FindLoads(names []string) ([]LoadKind, error) {
	if len(names) == 0 {
		return Loads, nil
	}
	var out []LoadKind
	for _, n := range names {
		at := len(out)
		for _, l := range Loads {
			if l.Name == n {
				out = append(out, l)
			}
		}
		if len(out) == at {
			return nil, fmt.Errorf("find workload %q: unknown workload", n)
		}
	}
	return out, nil
}

// startLoads starts the given workloads. If a workload fails to start, startLoads stops the
// workloads that are already running.
func startLoads(ctx context.Context, kinds []LoadKind, s Env) ([]Load, error) {
	var loads []Load
	for _, k := range kinds {
		l, err := k.Start(ctx, s)
		if err != nil {
			stopLoads(loads)
			return nil, fmt.Errorf("start workload %s: %w", k.Name, err)
		}
		loads = append(loads, l)
	}
	return loads, nil
}

// stopLoads stops the clients of all workloads and waits for them. It is idempotent.
func stopLoads(loads []Load) {
	for _, l := range loads {
		l.Stop()
	}
}

// prepare runs statements, retrying each until it succeeds or startTimeout has passed. The
// statements must be idempotent.
func prepare(ctx context.Context, t Target, statements ...string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, q := range statements {
		if err := Eventually(ctx, func() error { return t.Exec(ctx, q) }); err != nil {
			return err
		}
	}
	return nil
}

// clientGroup manages the client goroutines of one workload.
type clientGroup struct {
	cancel context.CancelFunc
	ctx    context.Context
	wg     sync.WaitGroup
	// keepSessions makes a client keep its connection after its step function has failed, unless
	// the connection is broken. By default, the client reconnects. Set keepSessions only if the
	// step function leaves no state in the session.
	keepSessions bool
}

func newClientGroup(ctx context.Context) *clientGroup {
	ctx, cancel := context.WithCancel(ctx)
	return &clientGroup{cancel: cancel, ctx: ctx}
}

// Stop ends the clients and waits for them.
func (c *clientGroup) Stop() {
	c.cancel()
	c.wg.Wait()
}

// client starts a client goroutine that connects to a port and calls the step function repeatedly.
// Between two calls, the client waits for a random time up to the given pause. It reconnects when a
// step fails, unless keepSessions is set.
func (c *clientGroup) client(s Env, addr, database string, pause time.Duration, step func(*sql.Conn) error, with ...Setting) error {
	db, err := s.Target.Open(addr, database, with...)
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(1)
	c.wg.Go(func() {
		defer db.Close()
		for c.ctx.Err() == nil {
			begin := s.Rec.Now()
			conn, err := connect(c.ctx, db)
			if err != nil {
				s.Rec.NoConnection(addr, begin, err)
			}
			for err == nil && c.ctx.Err() == nil {
				wait(c.ctx, rand.N(pause))
				s.Pace.wait(c.ctx)
				if c.ctx.Err() == nil {
					err = step(conn)
				}
			}
			if conn != nil {
				if !c.keepSessions {
					discard(conn)
				}
				_ = conn.Close()
			}
			wait(c.ctx, retryPause)
			s.Pace.wait(c.ctx)
		}
	})
	return nil
}

// connect returns an established connection.
func connect(ctx context.Context, db *sql.DB) (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return db.Conn(ctx)
}

// discard closes a connection to the server, and so ends its session. Conn.Close would only return
// the connection to its pool, where the session would keep its variables, locks and open
// transaction.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return driver.ErrBadConn })
}

// transaction calls the callback do between START TRANSACTION and COMMIT, and returns the outcome.
// If anything fails before COMMIT is sent, the outcome is Refused, because the transaction cannot
// have committed. The error result tells the client to reconnect. It is therefore nil if the
// callback fails but the ROLLBACK succeeds, because the connection is then still usable.
func transaction(conn *sql.Conn, do func(ctx context.Context) error) (Outcome, error) {
	return transactionWithin(writeTimeout, conn, do)
}

// transactionWithin is like the function transaction, but takes a timeout.
func transactionWithin(limit time.Duration, conn *sql.Conn, do func(ctx context.Context) error) (Outcome, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if _, err := conn.ExecContext(ctx, "START TRANSACTION"); err != nil {
		return Refused, err
	}
	if err := do(ctx); err != nil {
		if _, undo := conn.ExecContext(ctx, "ROLLBACK"); undo != nil {
			return Refused, errors.Join(err, undo)
		}
		return Refused, nil
	}
	_, err := conn.ExecContext(ctx, "COMMIT")
	return Classify(err), err
}
