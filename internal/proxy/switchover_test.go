package proxy

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

func execEach(t *testing.T, conn *sql.Conn, statements ...string) {
	t.Helper()
	for _, text := range statements {
		if _, err := conn.ExecContext(t.Context(), text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// prepareSwitchover runs the first phase of a switchover, and returns the function that runs the rest.
func (n *nodes) prepareSwitchover(t *testing.T, wait time.Duration) (finish func()) {
	ctx, cancel := context.WithTimeout(t.Context(), testLimit)
	old := n.all[n.master]
	old.PrepareSwitchover(ctx, wait)
	return func() {
		defer cancel()
		if left, err := old.DrainForSwitchover(ctx); left != 0 || err != nil {
			t.Errorf("the drain still waits for %d sessions: %v", left, err)
		}
		n.loseMaster()
		n.route()
	}
}

// Clients repeat a transaction that needs a second connection. The drain must end, and fail no statement.
func TestSwitchoverAdmitsSecondConnection(t *testing.T) {
	testenv.OnlyFull(t)
	const insert = "INSERT INTO k (v) VALUES ('nested')"
	for name, inner := range map[string][]string{
		"lookups":     {"SELECT 1", "SELECT 2", "SELECT 3"},
		"transaction": {"SET autocommit = 0", insert, "COMMIT", "SET autocommit = 1"},
		"login":       nil,
	} {
		t.Run(name, func(t *testing.T) {
			n := startNodes(t)
			finish := n.prepareSwitchover(t, testLimit/2)
			var clients sync.WaitGroup
			var over atomic.Bool
			draining := make(chan struct{})
			for _, node := range slices.Repeat(n.all, 2) {
				pool := openPool(t, node, 2)
				fresh := openDB(t, node.rw, "sha2", nil)
				fresh.SetMaxIdleConns(0)
				execEach(t, pool[0], "BEGIN", insert)
				clients.Go(func() {
					for <-draining; !over.Load() && !t.Failed(); {
						execEach(t, pool[1], inner...)
						if inner == nil && fresh.Ping() != nil {
							t.Error("a new connection has failed")
						}
						execEach(t, pool[0], "COMMIT", "BEGIN", insert)
					}
					execEach(t, pool[0], "COMMIT")
				})
			}
			clients.Go(func() {
				finish()
				over.Store(true)
			})
			testenv.Eventually(t, "the drain has begun", func() bool { return n.all[0].Proxy.rw.drain.Load() != nil })
			close(draining)
			clients.Wait()
		})
	}
}

// A transaction pauses once, which admits a waiting session, and then stays busy until the drain is ended.
func TestAdmittedSessionLeavesBeforeTheDrainEnds(t *testing.T) {
	testenv.OnlyFull(t)
	n := startNodes(t)
	pool := openPool(t, n.all[0], 2)
	finish := n.prepareSwitchover(t, 2*time.Second)
	execEach(t, pool[0], "BEGIN", "SELECT v FROM k LIMIT 1")
	var switchover sync.WaitGroup
	switchover.Go(finish)
	port := n.all[0].Proxy.rw
	testenv.Eventually(t, "the drain has begun", func() bool { return port.drain.Load() != nil })
	execEach(t, pool[1], "DO 1")
	for began := time.Now(); port.countLocal() > 1 && !t.Failed(); {
		execEach(t, pool[0], "DO SLEEP(0.02)")
		if time.Since(began) > testLimit/3 {
			t.Error("the admitted session has not left")
		}
	}
	execEach(t, pool[0], "COMMIT")
	switchover.Wait()
}

func TestSwitchoverWaitsWhileOthersWork(t *testing.T) {
	testenv.OnlyFull(t)
	n := startNodes(t)
	pool := openPool(t, n.all[1], 2)
	execEach(t, pool[0], "BEGIN", "INSERT INTO k (v) VALUES ('long')")
	var switchover sync.WaitGroup
	switchover.Go(func() { n.prepareSwitchover(t, testLimit/2)() })
	testenv.Eventually(t, "the switchover waits", func() bool { return n.all[0].Proxy.plan.Load() != nil })
	execEach(t, pool[1], "BEGIN", "INSERT INTO k (v) VALUES ('short')", "COMMIT")
	if n.all[0].Proxy.rw.drain.Load() != nil {
		t.Error("the drain has begun")
	}
	execEach(t, pool[0], "COMMIT")
	switchover.Wait()
	if list, _ := n.all[1].Harmed(time.Time{}); len(list) > 0 {
		t.Errorf("harmed: %+v", list)
	}
}

func TestSwitchoverNamesHarmedSessions(t *testing.T) {
	testenv.OnlyFull(t)
	n := startNodes(t)
	began := time.Now()
	var pools [][]*sql.Conn
	for _, node := range n.all {
		pool := openPool(t, node, 3)
		execEach(t, pool[0], "BEGIN", "SELECT v FROM k LIMIT 1")
		execEach(t, pool[1], "BEGIN", "CREATE TEMPORARY TABLE scratch (id INT)")
		pools = append(pools, pool)
	}
	n.prepareSwitchover(t, 200*time.Millisecond)()
	for i, node := range n.all {
		testenv.Eventually(t, "the sessions have migrated", func() bool { return node.Migrating() == 0 })
		list, complete := node.Harmed(began)
		closed := slices.IndexFunc(list, func(h Harm) bool { return h.Closed && strings.Contains(h.Reason, "temporary table") })
		if !complete || len(list) != 2 || closed < 0 || list[1-closed].Closed {
			t.Errorf("node %d reports %+v", i+1, list)
		}
		if _, err := pools[i][0].ExecContext(t.Context(), "COMMIT"); !wire.HasCode(err, 1213) {
			t.Errorf("COMMIT: %v", err)
		}
		checkNumber(t, pools[i], 2)
	}
}

func TestDetachedSessionsKeepTheirPlaces(t *testing.T) {
	testenv.OnlyFull(t)
	const size = 3
	for code, limit := range map[uint16]func(*Options){
		wire.CodeTooManyConnections: func(o *Options) { o.ServerSessions = func() int { return 2*size + 1 } },
		wire.CodeUserLimit:          func(o *Options) { o.UserSessions = func(context.Context, string) int { return 2*size + 1 } },
	} {
		n := startNodes(t, limit)
		var pools [][]*sql.Conn
		for _, node := range n.all[1:] {
			pools = append(pools, openPool(t, node, size))
			defer stopBackgroundMigrations(node)()
		}
		n.switchOver(t)
		openPool(t, n.all[0], 1) // one place is free
		for _, node := range n.all {
			if err := openDB(t, node.rw, "sha2", nil).Ping(); !wire.HasCode(err, code) {
				t.Errorf("a new client got %v, want error %d", err, code)
			}
		}
		for _, pool := range pools {
			for i := range pool {
				checkNumber(t, pool, i)
			}
		}
	}
}

func TestPoolCheckOfPythonDriverGetsNoError(t *testing.T) {
	testenv.OnlyFull(t)
	n := startNodes(t)
	for _, c := range []struct {
		driver, last string
		silent       bool
	}{{"pymysql", "ROLLBACK", true}, {"pymysql", "DO 1", false}, {"other", "ROLLBACK", false}} {
		db := openDB(t, n.all[0].rw, "sha2", func(cfg *mysql.Config) { cfg.ConnectionAttributes = "_client_name:" + c.driver })
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		execEach(t, conn, "CREATE TEMPORARY TABLE scratch (id INT)", c.last)
		n.loseMaster()
		n.route()
		testenv.Eventually(t, "the session has ended", func() bool { return len(n.all[0].Proxy.rw.all()) == 0 })
		err = conn.PingContext(t.Context())
		if _, reported := errors.AsType[*mysql.MySQLError](err); err == nil || reported == c.silent {
			t.Errorf("%+v: %v", c, err)
		}
		conn.Close()
	}
}

// slowInspector passes each result to a function, which can delay or alter it.
type slowInspector struct {
	Inspector
	inspect func(result map[uint32]*state.Inventory)
}

func (i slowInspector) Inspect(ctx context.Context) (map[uint32]*state.Inventory, error) {
	result, err := i.Inspector.Inspect(ctx)
	i.inspect(result)
	return result, err
}

// startSlowNodes returns nodes whose inspections call the function that the second result holds.
func startSlowNodes(t *testing.T) (*nodes, *atomic.Pointer[func(map[uint32]*state.Inventory)]) {
	hook := new(atomic.Pointer[func(map[uint32]*state.Inventory)])
	return startNodes(t, func(o *Options) {
		o.Inspector = slowInspector{o.Inspector, func(result map[uint32]*state.Inventory) {
			if f := hook.Load(); f != nil {
				(*f)(result)
			}
		}}
	}), hook
}

// The server still lists a connection that it is closing, but without its resources.
func TestInventoryOfClosingConnectionIsNotBelieved(t *testing.T) {
	n, hook := startSlowNodes(t)
	old, conn := n.all[0], openPool(t, n.all[0], 1)[0]
	execEach(t, conn, "CREATE TEMPORARY TABLE k (id INT)")
	inspected := make(chan struct{})
	hook.Store(new(func(result map[uint32]*state.Inventory) {
		hook.Store(nil)
		old.SetRoute(None("no master is known"))
		old.Cut("planned switchover")
		for id := range result {
			result[id] = new(state.Inventory)
		}
		close(inspected)
	}))
	go old.Drain(t.Context())
	<-inspected
	n.master = 1
	n.route()
	if _, err := conn.ExecContext(t.Context(), "DELETE FROM k WHERE FALSE"); err == nil {
		t.Error("the session has continued without its temporary table, and has used the permanent one")
	}
}

func TestSwitchoverCanWaitForSessionsThatSaveTheirState(t *testing.T) {
	n, hook := startSlowNodes(t)
	for _, node := range n.all[:2] {
		pool := openPool(t, node, 3)
		execEach(t, pool[0], "SET @random = RAND()")
		execEach(t, pool[1], "BEGIN", "SELECT v FROM k LIMIT 1")
		execEach(t, pool[2], "DO GET_LOCK(CONNECTION_ID(), 0)")
	}
	answer := make(chan struct{})
	hook.Store(new(func(map[uint32]*state.Inventory) { <-answer }))
	go n.all[0].Drain(t.Context())
	for _, node := range n.all[:2] {
		testenv.Eventually(t, "a session that is still leaving", func() bool {
			brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			return !node.AwaitDepartures(brief)
		})
	}
	close(answer)
	ctx, cancel := context.WithTimeout(t.Context(), testLimit)
	defer cancel()
	for _, node := range n.all[:2] {
		if !node.AwaitDepartures(ctx) || node.Migrating() != 1 {
			t.Errorf("%d sessions have left, want only the one without a transaction or lock", node.Migrating())
		}
	}
}

func TestForecastDoesNotCountTheProxysOwnQueries(t *testing.T) {
	n, hook := startSlowNodes(t)
	node := n.all[0]
	execEach(t, openPool(t, node, 1)[0], "CREATE TEMPORARY TABLE scratch (id INT)")
	began, answer := make(chan struct{}), make(chan struct{})
	hook.Store(new(func(map[uint32]*state.Inventory) {
		hook.Store(nil)
		close(began)
		<-answer
	}))
	go node.Drain(t.Context())
	<-began
	brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if list, err := node.Foresee(brief, Forecast{Target: 2, Final: true}); err == nil || len(list) > 0 {
		t.Errorf("the forecast has not waited for the inspection: %+v, %v", list, err)
	}
	close(answer)
	list, err := node.Foresee(t.Context(), Forecast{Target: 2, Final: true})
	if err != nil || len(list) != 1 || !strings.Contains(list[0].Reason, "temporary table") {
		t.Errorf("got %+v, %v", list, err)
	}
}
