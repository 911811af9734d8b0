package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestClientsLearnOutcomeOfWritesAfterMasterFails checks that clients of the surviving nodes learn
// the outcome of every write when the master dies.
func TestClientsLearnOutcomeOfWritesAfterMasterFails(t *testing.T) {
	fixture.Parallel(t)
	knownOutcomes(t, fixture.Start(t, drill.Options{}), fixture.Size(2, 20))
}

// These errors tell the client that its write had no effect: the transaction was rolled back, or
// the client got no connection.
const (
	errDeadlock = 1213
	errNoServer = 1040
)

// raiseConnectTimeout increases the connect timeout, so that clients wait out a failover even on a
// busy machine.
func raiseConnectTimeout(ctx context.Context, t *testing.T, c *drill.Cluster) {
	t.Helper()
	if out, err := c.Run(ctx, "config", "set", "proxy.connect_timeout", "1m"); err != nil {
		t.Fatal(err, out)
	}
	t.Cleanup(func() {
		if out, err := c.Run(fixture.Timeout(t, time.Minute), "config", "unset", "proxy.connect_timeout"); err != nil {
			t.Error(err, out)
		}
	})
}

// writers insert rows with unique IDs through the ports of some nodes, and record the results.
type writers struct {
	t       *testing.T
	random  *rand.Rand
	next    atomic.Int64
	stop    chan struct{}
	running sync.WaitGroup

	mu            sync.Mutex
	done, refused []int64
	unknown       []error
}

// knownOutcomes repeatedly kills the master while connection pools write through the other nodes.
func knownOutcomes(t *testing.T, c *drill.Cluster, kills int) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Duration(kills+3)*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE IF NOT EXISTS known",
		"CREATE TABLE IF NOT EXISTS known.rows (n BIGINT AUTO_INCREMENT PRIMARY KEY, id BIGINT, part INT, changed INT DEFAULT 0, KEY (id))"); err != nil {
		t.Fatal(err)
	}
	raiseConnectTimeout(ctx, t, c)
	w := &writers{t: t, random: rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))}
	for range kills {
		if err := c.WaitHealthy(ctx); err != nil {
			t.Fatal(err)
		}
		master, err := c.Master(ctx)
		if err != nil {
			t.Fatal(err)
		}
		w.survive(ctx, c, master)
	}
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	w.verify(ctx, c)
}

// survive kills the master while clients write through the other nodes.
func (w *writers) survive(ctx context.Context, c *drill.Cluster, master *drill.Node) {
	w.stop = make(chan struct{})
	var idle []*idleSession
	for _, n := range c.Nodes {
		if n == master {
			continue
		}
		// Use protocol compression for the clients of one surviving node, but not for those of the
		// other.
		compressed := func(cfg *mysql.Config) { _ = cfg.Apply(mysql.EnableCompression(len(idle) == 0)) }
		db, err := c.Open(n.RW, "known", compressed)
		if err != nil {
			w.t.Fatal(err)
		}
		defer db.Close()
		idle = append(idle, beginIdle(ctx, w.t, c, fmt.Sprint("idle", len(idle)), n, fixture.OtherNode(c, master, n), compressed))
		for range 8 {
			w.running.Go(func() { w.write(ctx, db) })
		}
	}
	written := func(more int) {
		if err := drill.Eventually(ctx, func() error {
			w.mu.Lock()
			defer w.mu.Unlock()
			if len(w.done) < more {
				return errors.New("too few writes")
			}
			return nil
		}); err != nil {
			w.t.Fatal(err)
		}
	}
	written(w.acknowledged() + 100 + w.random.IntN(100))
	if err := master.KillAll(); err != nil {
		w.t.Fatal(err)
	}
	written(w.acknowledged() + 200)
	close(w.stop)
	w.running.Wait()
	for _, s := range idle {
		s.checkSurvived(ctx, w.t)
	}
	if err := master.Start(); err != nil {
		w.t.Fatal(err)
	}
}

// idleSession is a session that is idle while the master dies.
type idleSession struct {
	pool   *sql.DB // a pool whose only connection is conn
	conn   *sql.Conn
	login  int     // the connection ID at login
	cancel *sql.DB // a pool on another node, for canceling statements
}

// beginIdle opens a session that stays idle during a failover. The test later sends a KILL with the
// session's connection ID. Each session gets its own account, because two sessions can have the
// same connection ID. If they also had the same account, the KILL would be ambiguous and would
// affect neither session.
func beginIdle(ctx context.Context, t *testing.T, c *drill.Cluster, user string, at, cancel *drill.Node, with drill.Setting) *idleSession {
	t.Helper()
	if err := c.Exec(ctx, fmt.Sprintf("CREATE USER IF NOT EXISTS %s IDENTIFIED BY '%s'", user, c.Password)); err != nil {
		t.Fatal(err)
	}
	open := func(n *drill.Node, with ...drill.Setting) *sql.DB {
		db, err := c.Open(n.RW, "", append(with, func(cfg *mysql.Config) { cfg.User = user })...)
		if err != nil {
			t.Fatal(err)
		}
		return db
	}
	pool := open(at, with)
	conn, err := pool.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	s := &idleSession{pool: pool, conn: conn, cancel: open(cancel)}
	if err := conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&s.login); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.ExecContext(ctx, fmt.Sprintf("SET @mine = %d", s.login)); err != nil {
		t.Fatal(err)
	}
	return s
}

// checkSurvived checks that the session has kept its state, and that its driver can still cancel
// its statements.
func (s *idleSession) checkSurvived(ctx context.Context, t *testing.T) {
	t.Helper()
	defer func() { _ = errors.Join(s.conn.Close(), s.pool.Close(), s.cancel.Close()) }()
	ctx, end := context.WithCancel(ctx) // ends the statement if KILL QUERY fails
	defer end()
	var got int
	if err := s.conn.QueryRowContext(ctx, "SELECT @mine").Scan(&got); err != nil || got != s.login {
		t.Errorf("an idle session: %d, want %d, %v", got, s.login, err)
		return
	}
	ended := make(chan error, 1)
	go func() {
		var interrupted int
		err := s.conn.QueryRowContext(ctx, "SELECT SLEEP(600)").Scan(&interrupted)
		if err == nil && interrupted != 1 {
			err = errors.New("it was not interrupted")
		}
		ended <- err
	}()
	if err := drill.Eventually(ctx, func() error {
		return s.cancel.QueryRowContext(ctx, "SELECT 1 FROM information_schema.processlist WHERE info = 'SELECT SLEEP(600)'").Scan(new(int))
	}); err != nil {
		t.Error(err)
	}
	if _, err := s.cancel.ExecContext(ctx, fmt.Sprint("KILL QUERY ", s.login)); err != nil {
		t.Errorf("KILL QUERY with the original connection ID: %v", err)
		return
	}
	if err := <-ended; err != nil {
		t.Errorf("a statement that its driver has cancelled: %v", err)
	}
}

func (w *writers) acknowledged() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.done)
}

func (w *writers) write(ctx context.Context, db *sql.DB) {
	for {
		select {
		case <-w.stop:
			return
		default:
		}
		id := w.next.Add(1)
		err := w.writeOne(ctx, db, id)
		w.mu.Lock()
		var serverErr *mysql.MySQLError
		switch {
		case err == nil:
			w.done = append(w.done, id)
		case errors.As(err, &serverErr) && (serverErr.Number == errDeadlock || serverErr.Number == errNoServer):
			w.refused = append(w.refused, id)
		default:
			w.unknown = append(w.unknown, err)
		}
		w.mu.Unlock()
	}
}

// writeOne writes the rows for an ID: either two rows in a transaction, or one row with autocommit.
func (w *writers) writeOne(ctx context.Context, db *sql.DB, id int64) error {
	if id%3 != 0 {
		text, args := "INSERT INTO `rows` (id, part) VALUES (?, 1)", []any{id}
		if id%3 == 1 {
			text, args = fmt.Sprintf("INSERT INTO `rows` (id, part) VALUES (%d, 1)", id), nil
		}
		r, err := db.ExecContext(ctx, text, args...)
		if err != nil {
			return fmt.Errorf("insert: %w", err)
		}
		n, err := r.LastInsertId()
		if rows, _ := r.RowsAffected(); rows != 1 || err != nil {
			return fmt.Errorf("insert: %d rows, %w", rows, err)
		}
		u, err := db.ExecContext(ctx, "UPDATE `rows` SET changed = changed + 1 WHERE n = ? AND id = ?", n, id)
		if err != nil {
			return fmt.Errorf("update: %w", err)
		}
		if rows, _ := u.RowsAffected(); rows != 1 {
			return fmt.Errorf("update: %d rows", rows)
		}
		return nil
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	for part := range 2 {
		if _, err := tx.ExecContext(ctx, "INSERT INTO `rows` (id, part, changed) VALUES (?, ?, 1)", id, part+1); err != nil {
			_ = tx.Rollback()
			return fmt.Errorf("insert in a transaction: %w", err)
		}
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}

// verify checks the stored rows against the results that clients received.
func (w *writers) verify(ctx context.Context, c *drill.Cluster) {
	w.t.Helper()
	db, err := c.Open(c.Nodes[0].RW, "known")
	if err != nil {
		w.t.Fatal(err)
	}
	defer db.Close()
	rows, err := db.QueryContext(ctx, "SELECT id, COUNT(*), COUNT(DISTINCT part), SUM(changed) FROM `rows` GROUP BY id")
	if err != nil {
		w.t.Fatal(err)
	}
	defer rows.Close()
	stored := map[int64][3]int{}
	for rows.Next() {
		var id int64
		var n [3]int
		if err := rows.Scan(&id, &n[0], &n[1], &n[2]); err != nil {
			w.t.Fatal(err)
		}
		stored[id] = n
	}
	if err := rows.Err(); err != nil {
		w.t.Fatal(err)
	}
	for _, id := range w.done {
		want := [3]int{1, 1, 1}
		if id%3 == 0 {
			want = [3]int{2, 2, 2}
		}
		if stored[id] != want {
			w.t.Errorf("write %d was acknowledged, but is stored as %v, want %v", id, stored[id], want)
		}
	}
	for _, id := range w.refused {
		if n, is := stored[id]; is && id%3 == 0 {
			w.t.Errorf("transaction %d was reported as failed, but is stored: %v", id, n)
		}
	}
	for _, err := range w.unknown {
		w.t.Errorf("an unknown outcome: %v", err)
	}
	w.t.Logf("%d writes done, %d refused", len(w.done), len(w.refused))
}
