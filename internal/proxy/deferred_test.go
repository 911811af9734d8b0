package proxy

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// openPool opens sessions through a node. Each has its own number in the variable @n.
func openPool(t *testing.T, through *node, size int) []*sql.Conn {
	t.Helper()
	db := openDB(t, through.rw, "sha2", nil)
	pool := make([]*sql.Conn, size)
	for i := range pool {
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if _, err := conn.ExecContext(t.Context(), fmt.Sprint("SET @n = ", i)); err != nil {
			t.Fatal(err)
		}
		pool[i] = conn
	}
	return pool
}

func checkNumber(t *testing.T, pool []*sql.Conn, i int) {
	t.Helper()
	var n int
	if err := pool[i].QueryRowContext(t.Context(), "SELECT @n").Scan(&n); err != nil || n != i {
		t.Fatalf("session %d: @n = %d, %v", i, n, err)
	}
}

// loseMaster leaves all nodes without a master.
func (n *nodes) loseMaster() {
	for _, node := range n.all {
		node.SetRoute(None("no master is known"))
	}
	n.all[n.master].Cut("this node is no longer the master")
	n.master = (n.master + 1) % len(n.all)
}

// stopBackgroundMigrations occupies the workers of a node's queue until the returned function is called.
func stopBackgroundMigrations(n *node) (resume func()) {
	pt := n.Proxy.rw
	change := func(by int) {
		pt.deferred.mu.Lock()
		defer pt.deferred.mu.Unlock()
		pt.deferred.workers += by
		pt.startMigrations()
	}
	change(backgroundMigrations)
	return func() { change(-backgroundMigrations) }
}

func TestIdleSessionsMigrateOnDemandOrInBackground(t *testing.T) {
	n := startNodes(t)
	const size = 30
	node := n.all[2]
	pool := openPool(t, node, size)
	killed := connectionID(t, pool[0])
	resume := stopBackgroundMigrations(node)
	n.loseMaster()
	testenv.Eventually(t, "all sessions are deferred", func() bool { return node.Stats().RW.Deferred == size })
	n.route()

	checkNumber(t, pool, size-1)
	if _, err := pool[size-1].ExecContext(t.Context(), fmt.Sprint("KILL ", killed)); err != nil {
		t.Errorf("KILL of a deferred session: %v", err)
	}
	testenv.Eventually(t, "the killed session has ended", func() bool { return node.Proxy.rw.ids.find(killed) == nil })
	if s := node.Stats().RW; s.Migrated != 2 || s.Deferred != size-2 {
		t.Errorf("%d sessions have migrated and %d are deferred, want 2 and %d", s.Migrated, s.Deferred, size-2)
	}

	resume()
	testenv.Eventually(t, "all sessions have migrated", func() bool { return node.Stats().RW.Migrated == size })
	for i := 1; i < size; i++ {
		checkNumber(t, pool, i)
	}
}

func TestDeferredSessionsAreListedAndCanBeEnded(t *testing.T) {
	n := startNodes(t)
	node := n.all[2]
	pool := openPool(t, node, 3)
	var ids []uint32
	for _, conn := range pool {
		ids = append(ids, firstSubstituteID+connectionID(t, conn))
	}
	defer stopBackgroundMigrations(node)()
	n.loseMaster()
	testenv.Eventually(t, "all sessions are deferred", func() bool { return node.Stats().RW.Deferred == 3 })
	listed := node.DetachedClients()
	if len(listed) != 3 || slices.ContainsFunc(listed, func(c Client) bool { return !slices.Contains(ids, c.Connection) || c.User != "sha2" }) {
		t.Errorf("listed %+v, want the IDs %v", listed, ids)
	}
	n.route()
	checkNumber(t, pool, 1) // this session migrates before it is ended
	for i, id := range ids[:2] {
		if _, ok := node.EndDetached(id); !ok || pool[i].PingContext(t.Context()) == nil {
			t.Errorf("session %d has not ended", i)
		}
	}
	checkNumber(t, pool, 2)
}

func TestFewIdleSessionsLookForMaster(t *testing.T) {
	n := startNodes(t)
	const size = 30
	node := n.all[2]
	openPool(t, node, size)
	n.loseMaster()
	testenv.Eventually(t, "only the background migrations wait for a master", func() bool {
		s := node.Stats().RW
		return s.Waiting == backgroundMigrations && s.Deferred == size-backgroundMigrations
	})
}

func TestOnlyCommandsExpireWithoutMaster(t *testing.T) {
	var promoting atomic.Bool
	n := startNodes(t, func(o *Options) { o.Promoting = promoting.Load })
	const size = 12
	node := n.all[2]
	pool := openPool(t, node, size)
	node.SetLimits(DefaultMaxSessions, 100*time.Millisecond)
	n.loseMaster()
	testenv.Eventually(t, "the sessions are detached", func() bool { return len(node.DetachedClients()) == size })
	if _, err := pool[0].ExecContext(t.Context(), "DO 1"); err == nil || !strings.Contains(err.Error(), "[unavailable]") {
		t.Errorf("a command without an elected node: %v", err)
	}

	promoting.Store(true)
	answered := make(chan error)
	go func() { answered <- pool[1].PingContext(t.Context()) }()
	for range 3 { // each takes as long as the limit
		if openDB(t, node.rw, "sha2", nil).PingContext(t.Context()) == nil {
			t.Error("a new connection has found a master")
		}
	}
	node.SetLimits(DefaultMaxSessions, testLimit)
	n.route()
	if err := <-answered; err != nil {
		t.Errorf("a command during a promotion: %v", err)
	}
	for i := 1; i < size; i++ {
		checkNumber(t, pool, i)
	}
}

func TestFailedCallLeavesNoTransactionToRollBack(t *testing.T) {
	server := realMysqld(t)
	server.exec(t, "CREATE PROCEDURE t.gives_up() BEGIN START TRANSACTION; ROLLBACK; SIGNAL SQLSTATE '45000'; END")
	defer server.exec(t, "DROP PROCEDURE t.gives_up")
	n := startNodes(t)
	pool := openPool(t, n.all[2], 1)
	if _, err := pool[0].ExecContext(t.Context(), "CALL gives_up()"); err == nil {
		t.Fatal("the call has succeeded")
	}
	s := n.all[2].Proxy.rw.all()[0]
	testenv.Eventually(t, "the proxy has asked the server", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.dispatcher.ready() && !s.dispatcher.state.InTransaction()
	})
	n.loseMaster()
	n.route()
	testenv.Eventually(t, "the session has migrated", func() bool { return n.all[2].Stats().RW.Migrated == 1 })
	checkNumber(t, pool, 0)
}

func TestIdleSessionsLeaveBeforeDrain(t *testing.T) {
	n := startNodes(t)
	pools := [][]*sql.Conn{openPool(t, n.all[0], minIdleSessions), openPool(t, n.all[1], minIdleSessions)}
	for i, pool := range pools {
		for k, text := range []string{"BEGIN", fmt.Sprintf("DO GET_LOCK('early%d', 0)", i)} {
			if _, err := pool[k].ExecContext(t.Context(), text); err != nil {
				t.Fatal(err)
			}
		}
	}
	master := n.all[0]
	const staying = 4
	if got := master.DetachIdle(t.Context()); got == 0 || got > 2*minIdleSessions-staying {
		t.Errorf("%d sessions have left", got)
	}
	testenv.Eventually(t, "only the sessions with a transaction or a lock stay", func() bool { return master.Proxy.rw.countLocal() == staying })
	for i, pool := range pools {
		checkNumber(t, pool, 2) // returns to the same master
		var held string
		if err := pool[1].QueryRowContext(t.Context(), fmt.Sprintf("SELECT RELEASE_LOCK('early%d')", i)).Scan(&held); err != nil || held != "1" {
			t.Errorf("RELEASE_LOCK() = %s, %v", held, err)
		}
		if _, err := pool[0].ExecContext(t.Context(), "COMMIT"); err != nil {
			t.Error(err)
		}
	}
	n.switchOver(t)
	for _, pool := range pools {
		for i := range pool {
			checkNumber(t, pool, i)
		}
	}
}

// Without the header, the master would connect to its server for the wrong address, or delay all clients.
func TestHopHeaderArrivesWithConnection(t *testing.T) {
	n := startNodes(t)
	const size = 20
	openPool(t, n.all[1], size)
	if n.all[0].lateHopAt.Load() != nil {
		t.Error("a header has arrived after its connection")
	}
}
