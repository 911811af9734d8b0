package source

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// session runs statements in a new session and closes it, so that other sessions can commit or roll
// back the XA transactions that it prepared.
func (s *server) session(queries ...string) error {
	db, err := sql.Open("mysql", "root@unix("+s.Socket+")/?maxAllowedPacket=0")
	if err != nil {
		return err
	}
	defer db.Close()
	c, err := db.Conn(context.Background())
	if err != nil {
		return err
	}
	defer c.Close()
	for _, q := range queries {
		if _, err := c.ExecContext(context.Background(), q); err != nil {
			return fmt.Errorf("%s: %w", q, err)
		}
	}
	return nil
}

func (s *server) mustSession(queries ...string) {
	s.t.Helper()
	if err := s.session(queries...); err != nil {
		s.t.Fatal(err)
	}
}

// prepare prepares an XA transaction that inserts a row.
func (s *server) prepare(id, value string, before ...string) {
	s.t.Helper()
	s.mustSession(append(before, "XA START "+id, "INSERT INTO t.a (v) VALUES ("+value+")", "XA END "+id, "XA PREPARE "+id)...)
}

// prepared lists the prepared XA transactions.
func (s *server) prepared() []string {
	s.t.Helper()
	rows, err := s.DB.Query("XA RECOVER")
	if err != nil {
		s.t.Fatal(err)
	}
	defer rows.Close()
	var ids []string
	for rows.Next() {
		var format, g, b int
		var data string
		if err := rows.Scan(&format, &g, &b, &data); err != nil {
			s.t.Fatal(err)
		}
		ids = append(ids, fmt.Sprintf("%d:%s|%s", format, data[:g], data[g:]))
	}
	if err := rows.Err(); err != nil {
		s.t.Fatal(err)
	}
	slices.Sort(ids)
	return ids
}

// crashAndRejoin kills a replica, restarts it with a fresh binary log and configures replication
// again.
func (s *server) crashAndRejoin(addr net.Addr) {
	s.t.Helper()
	s.Kill()
	s.start()
	s.exec("STOP REPLICA")
	s.exec("RESET REPLICA ALL")
	s.replicate(addr)
}

// sameXA waits until the replica has caught up, and compares its rows and prepared XA transactions
// with the master's.
func (r *rig) sameXA(f *server) {
	r.t.Helper()
	r.drain()
	f.waitFor(r.journal.Executed())
	sameTables(r.t, r.master, f, "t.a")
	if x, y := r.master.prepared(), f.prepared(); !slices.Equal(x, y) {
		r.t.Errorf("prepared on the master %q, on the replica %q", x, y)
	}
}

func xaServers(t *testing.T) (r *rig, f *server, addr net.Addr) {
	r = newRig(t)
	addr, _ = r.serve(nil)
	f = newServer(t, 102, "--replica-parallel-workers=4", "--replica-preserve-commit-order=ON")
	f.replicate(addr)
	r.schema()
	return r, f, addr
}

// Prepared XA transactions must be the same on both servers after either is killed. A killed
// replica loses the GTIDs of all XA PREPAREs, and the rows of XA transactions that are still
// prepared, so the Source must send those transactions again. A killed master loses nothing.
func TestXATransactionsSurviveKills(t *testing.T) {
	testenv.OnlyFull(t)
	r, f, addr := xaServers(t)
	m := r.master
	m.prepare("'early'", "'early'")
	m.prepare("'c'", "'committed'")
	m.mustSession("XA COMMIT 'c'")
	m.prepare("'r'", "'rolled back'")
	m.mustSession("XA ROLLBACK 'r'")
	m.prepare("'big'", "REPEAT('abcdefgh', 400000)") // large enough to be split into chunks
	m.mustSession("XA COMMIT 'big'")
	m.prepare("'zip'", "REPEAT('z', 10000)", "SET binlog_transaction_compression = 1")
	m.mustSession("XA COMMIT 'zip'")
	m.prepare("'zap'", "REPEAT('z', 10000)", "SET binlog_transaction_compression = 1")
	m.prepare("'tag'", "'tagged'", "SET gtid_next = 'AUTOMATIC:blue'")
	m.mustSession("XA COMMIT 'tag'")
	m.mustSession("XA START 'one'", "INSERT INTO t.a (v) VALUES ('one phase')", "XA END 'one'", "XA COMMIT 'one' ONE PHASE")
	m.prepare("'again','b',7", "'first'")
	m.mustSession("XA COMMIT 'again','b',7")
	m.prepare("'again','b',7", "'second'")
	m.prepare("'huge'", "REPEAT('hgfedcba', 400000)")
	m.exec("INSERT INTO t.a (v) VALUES ('after')")
	m.prepare("'late'", "'late'")
	for range 2 { // the second kill starts from the state after the first recovery
		r.sameXA(f)
		f.crashAndRejoin(addr)
	}
	r.sameXA(f)
	if n := len(m.prepared()); n != 5 {
		t.Errorf("%d transactions are prepared, want 5", n)
	}

	r.stop()
	m.Kill()
	m.start()
	<-r.ended
	r.attach()
	if n := len(m.prepared()); n != 5 {
		t.Errorf("%d transactions are prepared on the master that was killed, want 5", n)
	}
	f.Kill()
	m.mustSession("XA COMMIT 'early'", "XA ROLLBACK 'zap'", "XA COMMIT 'huge'", "XA ROLLBACK 'late'")
	f.crashAndRejoin(addr)
	r.sameXA(f)
	m.mustSession("XA COMMIT 'again','b',7")
	r.sameXA(f)
	f.crashAndRejoin(addr)
	r.sameXA(f)

	// Trim the log, and then kill the replica. The kill makes the replica lose some GTIDs, whose
	// transactions may have been trimmed. The log must still have all entries that the replica
	// needs to recover.
	m.prepare("'held'", "'held'")
	m.prepare("'x'", "REPEAT('x', 3 << 20)")
	m.mustSession("XA COMMIT 'x'", "INSERT INTO t.a (v) VALUES (REPEAT('x', 3 << 20))", "INSERT INTO t.a (v) VALUES ('end')")
	r.sameXA(f)
	r.trim(f)
	f.crashAndRejoin(addr)
	r.sameXA(f)
	m.mustSession("XA COMMIT 'held'")
	r.sameXA(f)
	r.trim(f)
	f.crashAndRejoin(addr)
	r.sameXA(f)
}

// trim removes the log entries that the replica no longer needs.
func (r *rig) trim(f *server) {
	r.t.Helper()
	b, ok := r.journal.TrimPoint(r.journal.TrimmableThrough(f.executed()), 0)
	if !ok {
		r.t.Fatal("nothing can be trimmed")
	}
	r.t.Logf("the log is trimmed to %d of %d", b.Next, r.log.Chosen())
	r.log.Trim(b.Next)
	r.journal.Forget(b.Next)
}

// A replica is killed at random times during an XA workload.
func TestXAWorkloadSurvivesRandomKills(t *testing.T) {
	testenv.OnlyFull(t)
	r, f, addr := xaServers(t)
	const writers, kills = 2, 3
	seed := testenv.Seed(t, 1)
	rng := rand.New(rand.NewPCG(writers, seed))
	var stop atomic.Bool
	done := make(chan error, writers)
	for k := range writers {
		go func() { done <- xaLoad(r.master, k, seed, &stop) }()
	}
	for range kills {
		before := r.journal.Executed().Count()
		some := uint64(20 + rng.IntN(200))
		testenv.Eventually(t, "the workload makes progress", func() bool {
			_ = r.journal.Advance(t.Context())
			return r.journal.Executed().Count() >= before+some
		})
		f.crashAndRejoin(addr)
	}
	stop.Store(true)
	for range writers {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	r.sameXA(f)
	f.crashAndRejoin(addr)
	r.sameXA(f)
	t.Logf("%d transactions, %d still prepared", r.journal.Executed().Count(), len(r.master.prepared()))
}

// xaLoad prepares XA transactions, and commits or rolls back most of them, some after a delay.
func xaLoad(m *server, k int, seed uint64, stop *atomic.Bool) error {
	rng := rand.New(rand.NewPCG(uint64(k), seed))
	var open []string
	decide := func() error {
		id := open[0]
		open = open[1:]
		return m.session([]string{"XA COMMIT ", "XA ROLLBACK "}[rng.IntN(2)] + id)
	}
	for n := 0; !stop.Load(); n++ {
		id := fmt.Sprintf("'x%d-%d'", k, n%7) // XIDs are reused
		if slices.Contains(open, id) {
			continue
		}
		value := fmt.Sprintf("'%d %s'", n, strings.Repeat("v", rng.IntN(200)))
		if err := m.session("XA START "+id, "INSERT INTO t.a (w, v) VALUES ("+fmt.Sprint(k)+", "+value+")",
			"XA END "+id, "XA PREPARE "+id); err != nil {
			return err
		}
		open = append(open, id)
		for len(open) > rng.IntN(4) {
			if err := decide(); err != nil {
				return err
			}
		}
		if err := m.session("INSERT INTO t.a (w, v) VALUES (100, 'between')"); err != nil {
			return err
		}
	}
	return nil
}
