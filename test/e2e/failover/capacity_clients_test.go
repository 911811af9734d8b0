package failover

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// fate is what a change of master has done to a session, as its client sees it.
type fate string

const (
	fateContinued  fate = "continued"
	fateRolledBack fate = "rolled back"
	fateClosed     fate = "closed"
	fateInvalid    fate = "failed unexpectedly"
)

// fateOf classifies the error of a client's statement.
func fateOf(err error) fate {
	_, network := errors.AsType[*net.OpError](err)
	answer, answered := errors.AsType[*mysql.MySQLError](err)
	switch {
	case err == nil:
		return fateContinued
	case answered && answer.Number == wire.CodeDeadlock:
		return fateRolledBack
	case answered && answer.Number == wire.CodeShutdown, network, errors.Is(err, mysql.ErrInvalidConn), errors.Is(err, driver.ErrBadConn):
		return fateClosed
	}
	return fateInvalid
}

// sessionKind describes what a session holds during the change of master.
type sessionKind struct {
	name      string
	lock      bool
	begin     string // opens the transaction, if the session has one
	temporary bool   // the session has a temporary table
	best      fate   // the fate if the change of master has enough time
}

var (
	idleKinds = []sessionKind{
		{name: "lock", lock: true, best: fateContinued},
		{name: "transaction", begin: "BEGIN", best: fateContinued},
		{name: "both", lock: true, begin: "BEGIN", best: fateContinued},
		{name: "snapshot", begin: "START TRANSACTION WITH CONSISTENT SNAPSHOT", best: fateRolledBack},
		{name: "temporary", temporary: true, best: fateClosed},
	}
	writerKind = sessionKind{name: "writer", best: fateContinued}
)

// drawKinds returns the kinds of n sessions in a seeded order. The mix gives their proportions, as
// in "lock=3,snapshot=1".
func drawKinds(t *testing.T, mix string, n int, seed uint64) []sessionKind {
	var weighted []sessionKind
	for part := range strings.SplitSeq(mix, ",") {
		name, number, _ := strings.Cut(part, "=")
		i := slices.IndexFunc(idleKinds, func(k sessionKind) bool { return k.name == name })
		weight, err := strconv.Atoi(number)
		if i < 0 || err != nil || weight < 1 {
			t.Fatalf("the mix has %q, want a kind with a positive weight, as in %q", part, defaultMix)
		}
		weighted = append(weighted, slices.Repeat(idleKinds[i:i+1], weight)...)
	}
	kinds := make([]sessionKind, n)
	for i, position := range rand.New(rand.NewPCG(seed, 0)).Perm(n) {
		kinds[i] = weighted[position*len(weighted)/n]
	}
	return kinds
}

// clientAddress identifies a session in a report. It includes the node, because connections to
// different nodes can have the same local port.
type clientAddress struct {
	via   paxos.NodeID
	local string
}

// capacityClient is one pinned connection. It owns the rows with its ID.
type capacityClient struct {
	sessionKind
	id      int
	address clientAddress
	db      *sql.DB
	conn    *sql.Conn
	commits int   // acknowledged transactions, each of which has incremented the client's counter
	err     error // the error that has decided the client's fate
}

func (s *capacityClient) fate() fate { return fateOf(s.err) }

func (s *capacityClient) idle() bool { return s.sessionKind != writerKind }

func (s *capacityClient) exec(ctx context.Context, statements ...string) error {
	for _, text := range statements {
		if _, err := s.conn.ExecContext(ctx, text); err != nil {
			return fmt.Errorf("%s: %w", text, err)
		}
	}
	return nil
}

func (s *capacityClient) increment() string {
	return fmt.Sprint("UPDATE counters SET n = n + 1 WHERE id = ", s.id)
}

// open connects to a node, and acquires what the client's kind holds.
func (s *capacityClient) open(ctx context.Context, c *drill.Cluster, n *drill.Node) (err error) {
	s.db, err = c.Open(n.RW, "capacity", func(cfg *mysql.Config) {
		cfg.User, cfg.Passwd = "capacity", "secret"
		cfg.ReadTimeout = 0
		cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err == nil {
				s.address = clientAddress{paxos.NodeID(n.ID), conn.LocalAddr().String()}
			}
			return conn, err
		}
	})
	if err != nil {
		return err
	}
	if s.conn, err = s.db.Conn(ctx); err != nil {
		return err
	}
	var statements []string
	if s.lock {
		statements = append(statements, fmt.Sprintf("SELECT GET_LOCK('capacity-%d', 60)", s.id))
	}
	if s.temporary {
		statements = append(statements, "CREATE TEMPORARY TABLE scratch (id INT PRIMARY KEY)")
	}
	if s.begin != "" {
		statements = append(statements, s.begin, fmt.Sprint("INSERT INTO entries SET client = ", s.id), s.increment())
	}
	return s.exec(ctx, statements...)
}

func (s *capacityClient) close() {
	if s.conn != nil {
		_ = s.conn.Close()
	}
	if s.db != nil {
		_ = s.db.Close()
	}
}

// resume completes the client's fate after the change of master. It commits the open transaction,
// and then checks the session, which must have kept its lock even after error 1213.
func (s *capacityClient) resume(ctx context.Context) {
	if s.begin != "" {
		if s.err = s.exec(ctx, "COMMIT"); s.err == nil {
			s.commits++
		}
	}
	if f := s.fate(); f == fateClosed || f == fateInvalid {
		return
	}
	if err := s.checkSession(ctx); err != nil && s.err != nil {
		s.err = fmt.Errorf("%w, after %s", err, s.err.Error()) // only the later error decides the fate
	} else if err != nil {
		s.err = err
	}
}

func (s *capacityClient) checkSession(ctx context.Context) error {
	if err := s.exec(ctx, "ROLLBACK"); err != nil {
		return err
	}
	var held bool
	if err := s.conn.QueryRowContext(ctx, fmt.Sprintf("SELECT IS_USED_LOCK('capacity-%d') <=> CONNECTION_ID()", s.id)).Scan(&held); err != nil {
		return fmt.Errorf("check the lock: %w", err)
	}
	if s.lock && !held {
		return errors.New("the session is open, but has lost its lock")
	}
	return nil
}

// write commits until the client gets an error, or one statement after stop has ended. That last
// statement therefore begins after the change of master.
func (s *capacityClient) write(ctx, stop context.Context, meter *pauseMeter) {
	for last := false; !last; {
		last = retry.Sleep(stop, 20*time.Millisecond) != nil
		if s.err = s.exec(ctx, s.increment()); s.err != nil {
			return
		}
		s.commits++
		meter.observe()
	}
}

// openClients creates empty tables, and opens one session of each given kind, on the nodes in turn.
func openClients(ctx context.Context, t *testing.T, c *drill.Cluster, kinds []sessionKind) []*capacityClient {
	fixture.NoError(t, c.Exec(ctx, "DROP DATABASE IF EXISTS capacity", "CREATE DATABASE capacity",
		"CREATE USER IF NOT EXISTS capacity IDENTIFIED BY 'secret'", "GRANT ALL ON capacity.* TO capacity",
		"CREATE TABLE capacity.counters (id INT PRIMARY KEY, n INT DEFAULT 0)",
		"CREATE TABLE capacity.entries (id INT AUTO_INCREMENT PRIMARY KEY, client INT, KEY (client))",
		"INSERT INTO capacity.counters (id) "+fixture.Sequence(len(kinds)/1000+1)))
	fixture.NoError(t, c.WaitHealthy(ctx))
	clients := make([]*capacityClient, len(kinds))
	for id, kind := range kinds {
		clients[id] = &capacityClient{sessionKind: kind, id: id}
		t.Cleanup(clients[id].close)
	}
	forClients(clients, func(s *capacityClient) { s.err = s.open(ctx, c, c.Nodes[s.id%len(c.Nodes)]) })
	for _, s := range clients {
		fixture.NoError(t, s.err)
	}
	return clients
}

// forClients calls do for each client, for a few of them at a time.
func forClients(clients []*capacityClient, do func(*capacityClient)) {
	var group sync.WaitGroup
	for part := range slices.Chunk(clients, len(clients)/8+1) {
		group.Go(func() {
			for _, s := range part {
				do(s)
			}
		})
	}
	group.Wait()
}

// pauseMeter finds the longest gap between acknowledged commits, and the CPU time that the agents
// and servers have used in that gap. It omits a server that has restarted in the meantime.
type pauseMeter struct {
	mu         sync.Mutex
	last       time.Time
	busy       map[int]time.Duration // CPU time at the last commit, by process ID
	pause, cpu time.Duration
}

func newPauseMeter(t *testing.T, c *drill.Cluster) *pauseMeter {
	m := &pauseMeter{busy: map[int]time.Duration{}}
	for _, n := range c.Nodes {
		server, err := n.ServerPID()
		fixture.NoError(t, err)
		m.busy[n.PID()], m.busy[server] = 0, 0
	}
	m.lap()
	return m
}

// lap returns the time and the CPU time since its previous call.
func (m *pauseMeter) lap() (elapsed, cpu time.Duration) {
	elapsed, m.last = time.Since(m.last), time.Now()
	for pid, before := range m.busy {
		if stat, err := proc.StatOf(pid); err == nil {
			cpu += stat.Busy - before
			m.busy[pid] = stat.Busy
		}
	}
	return elapsed, cpu
}

// observe records an acknowledged commit.
func (m *pauseMeter) observe() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if gap, cpu := m.lap(); gap > m.pause {
		m.pause, m.cpu = gap, cpu
	}
}
