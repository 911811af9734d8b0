package migration

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// sourceServer is a MySQL server from which a cluster replicates. PHXSQL_OLD_MYSQLD selects the
// mysqld of another release; the default is the cluster's own release.
type sourceServer struct {
	*mysqltest.Server
	t    *testing.T
	port int
}

func (o *sourceServer) exec(statements ...string) {
	o.t.Helper()
	o.Exec(o.t, statements...)
}

func (o *sourceServer) start() {
	o.t.Helper()
	if err := o.Restart(o.t.Context()); err != nil {
		o.t.Fatal(err)
	}
}

func newSourceServer(t *testing.T, args ...string) *sourceServer {
	t.Helper()
	return newSource(t, mysqltest.Template{Program: os.Getenv("PHXSQL_OLD_MYSQLD")}, args...)
}

// newSource starts a server with a binary log and the account mover.
func newSource(t *testing.T, template mysqltest.Template, args ...string) *sourceServer {
	t.Helper()
	s := mysqltest.Start(t, mysqltest.Options{
		Template: template, TCP: true,
		Args: append([]string{
			"--server-id=77", "--log-bin=old", "--binlog-format=ROW", "--max-allowed-packet=1G", "--sync-binlog=1", "--innodb-flush-log-at-trx-commit=1",
		}, args...),
	})
	o := &sourceServer{Server: s, t: t, port: int(netip.MustParseAddrPort(s.Addr).Port())}
	o.exec("CREATE USER mover IDENTIFIED BY 'secret-1'", "GRANT ALL ON *.* TO mover")
	return o
}

func (o *sourceServer) isReadOnly(when string) {
	o.t.Helper()
	var is bool
	if err := o.DB.QueryRowContext(fixture.Timeout(o.t, time.Minute), "SELECT @@GLOBAL.super_read_only").Scan(&is); err != nil || !is {
		o.t.Errorf("the source server is writable %s: %v", when, err)
	}
}

// follow makes the source server replicate from the cluster after the cut-over. It supports the
// older syntax of releases before 8.0.23. For MySQL 5.x, it does nothing and returns false.
func (o *sourceServer) follow(port string, from api.FollowResult) bool {
	o.t.Helper()
	var version string
	if err := o.DB.QueryRow("SELECT VERSION()").Scan(&version); err != nil {
		o.t.Fatal(err)
	}
	if strings.HasPrefix(version, "5.") {
		return false
	}
	host, number, err := net.SplitHostPort(port)
	if err != nil {
		o.t.Fatal(err)
	}
	o.exec("SET GLOBAL gtid_mode = OFF_PERMISSIVE",
		fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST='%s', SOURCE_PORT=%s, SOURCE_USER='mover', SOURCE_PASSWORD='secret-1', "+
			"GET_SOURCE_PUBLIC_KEY=1, SOURCE_LOG_FILE='%s', SOURCE_LOG_POS=%d",
			host, number, from.File, from.Position), "START REPLICA")
	return true
}

// startRequest returns the request that makes a cluster replicate from the start of the server's
// first binary log file.
func (o *sourceServer) startRequest() api.FollowStart {
	return api.FollowStart{Host: netlab.Loopback(), Port: o.port, User: "mover", Password: "secret-1", File: "old.000001", Position: 4}
}

// writer writes through an address like an application, and reconnects when necessary. It counts
// the acknowledged writes.
type writer struct {
	acked atomic.Int64
	last  atomic.Int64 // the time of the last acknowledgement, in Unix milliseconds
	pause atomic.Int64 // the longest time without an acknowledgement
	stop  context.CancelFunc
	done  chan struct{}
}

func startWriter(t *testing.T, addr string) *writer {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	w := &writer{stop: stop, done: make(chan struct{})}
	db, err := sql.Open("mysql", "mover:secret-1@tcp("+addr+")/shop?timeout=10s")
	if err != nil {
		t.Fatal(err)
	}
	w.last.Store(time.Now().UnixMilli())
	go func() {
		defer close(w.done)
		defer db.Close()
		// Limit the write rate. A single server accepts writes faster than three members that share
		// the same cores can apply them.
		for range retry.Every(ctx, 2*time.Millisecond) {
			n := w.acked.Load() + 1
			_, err := db.ExecContext(ctx, "INSERT INTO orders (n, text) VALUES (?, REPEAT('x', 100))", n)
			var refused *mysql.MySQLError
			if err != nil && !(errors.As(err, &refused) && refused.Number == 1062) { // a duplicate key means that the write committed but its response was lost
				continue
			}
			now := time.Now().UnixMilli()
			w.pause.Store(max(w.pause.Load(), now-w.last.Swap(now)))
			w.acked.Store(n)
		}
	}()
	t.Cleanup(func() { stop(); <-w.done })
	return w
}

// finishWhenCaughtUp requests the cut-over, and retries while the request is refused because of
// replication lag. It does not wait for the rows to be compared, because a table lock would block
// that comparison.
func finishWhenCaughtUp(ctx context.Context, c *drill.Cluster) (res api.FollowResult, err error) {
	_ = drill.Eventually(ctx, func() error {
		res, err = api.FinishFollow.Call(ctx, c.API(), api.FollowFinish{Accept: []string{api.NotCompared}})
		if refused, ok := errors.AsType[*api.Error](err); ok && refused.Name == "behind" {
			return err
		}
		return nil
	})
	return res, err
}

func (w *writer) end() { w.stop(); <-w.done }

// countOrders returns the number of rows in shop.orders, and the number of distinct values of n.
func countOrders(ctx context.Context, db *sql.DB) (rows, different int64, err error) {
	err = db.QueryRowContext(ctx, "SELECT COUNT(*), COUNT(DISTINCT n) FROM shop.orders").Scan(&rows, &different)
	return rows, different, err
}

// A cluster replicates from a source server without GTIDs and then cuts over, while an application
// writes continuously through the cluster. The leader and the source server are killed along the
// way. No acknowledged row is lost or duplicated.
func TestMigrationWithoutGTIDsSurvivesKills(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	old := newSourceServer(t, "--gtid-mode=OFF", "--enforce-gtid-consistency=OFF")
	old.exec("CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY AUTO_INCREMENT, n INT, text TEXT)",
		"CREATE TABLE shop.big (id INT PRIMARY KEY AUTO_INCREMENT, text LONGTEXT)", "CREATE TABLE shop.other (id INT PRIMARY KEY) ENGINE=MyISAM",
		"CREATE TABLE shop.child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES shop.orders (id) ON DELETE CASCADE)")
	ctx := fixture.Timeout(t, 5*time.Minute)
	// This test's import does not replicate accounts, so create them as an operator would.
	if err := c.Exec(ctx, "CREATE USER mover IDENTIFIED BY 'secret-1'", "GRANT ALL ON *.* TO mover"); err != nil {
		t.Fatal(err)
	}
	if st, err := api.StartFollow.Call(ctx, c.API(), old.startRequest()); err != nil || !st.Connected {
		t.Fatalf("%+v: %v", st, err)
	}
	var w *writer
	if err := drill.Eventually(ctx, func() error { // the read-write port forwards to the source server
		db, err := sql.Open("mysql", "mover:secret-1@tcp("+c.Nodes[1].RW+")/shop")
		if err != nil {
			return err
		}
		defer db.Close()
		var port int
		if err := db.QueryRowContext(ctx, "SELECT @@port").Scan(&port); err != nil || port != old.port {
			return fmt.Errorf("port %d: %w", port, err)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	w = startWriter(t, c.Nodes[1].RW)
	old.exec("SET GLOBAL max_allowed_packet = 1073741824",
		"INSERT INTO shop.big (text) VALUES (REPEAT('a', 30000000))", "ALTER TABLE shop.orders ADD UNIQUE KEY (n)",
		"INSERT INTO shop.orders (id, n) VALUES (1000000, -1), (1000001, -2)",
		"INSERT INTO shop.child VALUES (1, 1000000), (2, 1000001)", "DELETE FROM shop.orders WHERE id = 1000001")

	reached := func(what string) {
		t.Helper()
		want := w.acked.Load()
		if err := drill.Eventually(ctx, func() error {
			for _, n := range c.Nodes {
				db, err := c.Open(n.RO, "")
				if err != nil {
					return err
				}
				rows, _, err := countOrders(ctx, db)
				_ = db.Close()
				if err != nil || rows < want {
					return fmt.Errorf("node %d has %d rows of %d: %w", n.ID, rows, want, err)
				}
			}
			return nil
		}); err != nil {
			st, _ := api.GetFollowStatus.Call(ctx, c.API())
			t.Fatalf("%s: %v; %+v, %+v", what, err, st, st.Problem)
		}
	}
	reached("at first")
	leader := importLeader(t, c)
	if err := leader.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := leader.Start(); err != nil {
		t.Fatal(err)
	}
	old.Kill()
	old.start()
	reached("after two deaths")

	// A lock keeps the source server from becoming read-only, so the cut-over fails. The source
	// server continues to serve clients, and replication continues.
	lock, err := old.DB.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if _, err := lock.ExecContext(ctx, "LOCK TABLES shop.other WRITE"); err != nil {
		t.Fatal(err)
	}
	importLeader(t, c) // waits until replication has resumed
	if res, err := finishWhenCaughtUp(ctx, c); err == nil || !strings.Contains(err.Error(), "read-only") {
		t.Fatalf("the cut-over succeeded despite a lock: %+v, %v", res, err)
	}
	if _, err := lock.ExecContext(ctx, "UNLOCK TABLES"); err != nil {
		t.Fatal(err)
	}
	awaitProgress := func() {
		t.Helper()
		before := w.acked.Load()
		if err := drill.Eventually(ctx, func() error {
			if w.acked.Load() < before+20 {
				return errors.New("the application does not go on")
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	awaitProgress()

	res := cutOverWithKills(t, ctx, c, old)
	t.Logf("cut-over: %+v", res)
	awaitProgress()
	back := old.follow(c.Nodes[2].RO, res)
	w.end()
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.Compare(ctx); err != nil {
		t.Error(err)
	}
	db, err := c.Open(c.Nodes[0].RW, "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	rows, different, err := countOrders(ctx, db)
	if err != nil || rows < w.acked.Load() || different != rows {
		t.Errorf("%d rows, %d distinct, %d acknowledged: %v", rows, different, w.acked.Load(), err)
	}
	if back {
		if err := drill.Eventually(ctx, func() error {
			if has, _, err := countOrders(ctx, old.DB); err != nil || has != rows {
				return fmt.Errorf("the source server has %d rows of %d: %w", has, rows, err)
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	}
	var engine string
	var size, children int
	// Check that the cascading delete took effect, although older servers do not log cascading
	// deletes.
	if err := db.QueryRowContext(ctx, "SELECT COUNT(*) FROM shop.child").Scan(&children); err != nil || children != 1 {
		t.Errorf("%d rows with a foreign key, want 1: %v", children, err)
	}
	if err := db.QueryRowContext(ctx, "SELECT engine, (SELECT LENGTH(text) FROM shop.big) FROM information_schema.tables WHERE table_name = 'other'").
		Scan(&engine, &size); err != nil || !strings.EqualFold(engine, "InnoDB") || size != 30000000 {
		t.Errorf("a table of %s, a text of %d bytes: %v", engine, size, err)
	}
	t.Logf("%d rows; the longest pause was %v", rows, time.Duration(w.pause.Load())*time.Millisecond)
}

// cutOverWithKills runs the cut-over. It kills the source server and the leader while the cut-over
// is in progress and blocked by a lock.
func cutOverWithKills(t *testing.T, ctx context.Context, c *drill.Cluster, old *sourceServer) api.FollowResult {
	t.Helper()
	following := c.API()
	lock, err := old.DB.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if _, err := lock.ExecContext(ctx, "LOCK TABLES shop.other WRITE"); err != nil {
		t.Fatal(err)
	}
	leader := importLeader(t, c)
	asked := make(chan error, 1)
	go func() {
		_, err := finishWhenCaughtUp(ctx, c)
		asked <- err
	}()
	if err := drill.Eventually(ctx, func() error {
		if st, err := api.GetFollowStatus.Call(ctx, following); err != nil || st.State != api.FollowFinishing {
			return fmt.Errorf("%+v, %w", st, err)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	old.Kill()
	if err := errors.Join(leader.KillAll(), leader.Start()); err != nil {
		t.Fatal(err)
	}
	old.start()
	t.Logf("the first request returned: %v", <-asked)
	var res api.FollowResult
	if err := drill.Eventually(ctx, func() error {
		st, err := api.GetFollowStatus.Call(ctx, following)
		if err == nil && st.State == api.FollowRunning { // the cut-over timed out, so request it again
			_, err = api.FinishFollow.Call(ctx, following, api.FollowFinish{})
		}
		if err != nil || st.Ended == nil {
			return fmt.Errorf("%+v, %w", st, err)
		}
		res = *st.Ended
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return res
}

// The source server dies while the cluster replicates from it. A forced cut-over must succeed
// without the source server, and report the binary log position after which transactions may be
// missing.
func TestForcedCutOverAfterSourceLoss(t *testing.T) {
	fixture.Parallel(t)
	old := newSourceServer(t, "--gtid-mode=OFF", "--enforce-gtid-consistency=OFF")
	old.exec("CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY AUTO_INCREMENT, n INT, text TEXT)", "INSERT INTO shop.orders (n) VALUES (1)")
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.ImportPassword(c, "secret-1")
	if out, err := c.Run(ctx, "import", "--from", "mover@"+old.Addr); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	old.exec("INSERT INTO shop.orders (n) VALUES (2), (3)")
	rows := func(want int64) {
		t.Helper()
		db, err := c.Open(c.Nodes[0].RO, "")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		if err := drill.Eventually(ctx, func() error {
			if n, _, err := countOrders(ctx, db); err != nil || n != want {
				return fmt.Errorf("%d rows, want %d: %w", n, want, err)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	rows(3)
	old.Kill()
	if out, err := c.Run(ctx, "import", "finish"); err == nil || !strings.Contains(err.Error(), "--force") {
		t.Errorf("the cut-over was not refused without the source server: %v\n%s", err, out)
	}
	out, err := c.Run(ctx, "import", "finish", "--force")
	if want := "possibly missing: the source's binary log after old.000001:"; err != nil || !strings.Contains(out, want) {
		t.Errorf("%v\n%s\nwant %q", err, out, want)
	}
	if err := c.Exec(ctx, "INSERT INTO shop.orders (n) VALUES (4)"); err != nil {
		t.Fatal(err)
	}
	rows(4)
}

// importLeader waits until a node replicates from the source server, and returns it. That node is
// the leader.
func importLeader(t *testing.T, c *drill.Cluster) *drill.Node {
	t.Helper()
	var leader *drill.Node
	ctx := fixture.Timeout(t, time.Minute)
	if err := drill.Eventually(ctx, func() error {
		for _, n := range c.Nodes { // ask each node, because a partitioned node does not know the status of the other nodes
			if m, err := n.Self(ctx); err == nil && m.Follow != nil && m.Follow.Connected {
				leader = n
				return nil
			}
		}
		return errors.New("nobody reads the old server")
	}); err != nil {
		t.Fatal(err)
	}
	return leader
}

// A standby cluster replicates from a primary cluster, and takes over when the primary is lost. The
// former primary can return as the standby without copying the data again. It cannot return in this
// way if it has transactions that the new primary lacks.
func TestStandbyClusterTakesOver(t *testing.T) {
	fixture.Parallel(t)
	first, second := fixture.Start(t, drill.Options{Nodes: 1}), fixture.Start(t, drill.Options{Nodes: 1})
	ctx := fixture.Timeout(t, 5*time.Minute)
	executed := func(c *drill.Cluster) (set string) {
		t.Helper()
		db, err := c.Open(c.Nodes[0].RW, "")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		if err := db.QueryRowContext(ctx, "SELECT @@GLOBAL.gtid_executed").Scan(&set); err != nil {
			t.Fatal(err)
		}
		return set
	}
	rows := func(c *drill.Cluster, want int) {
		t.Helper()
		if err := drill.Eventually(ctx, func() error {
			db, err := c.Open(c.Nodes[0].RO, "")
			if err != nil {
				return err
			}
			defer db.Close()
			n := 0
			if err := db.QueryRowContext(ctx, "SELECT COUNT(*) FROM shop.t").Scan(&n); err != nil || n != want {
				return fmt.Errorf("%d rows, want %d: %w", n, want, err)
			}
			return nil
		}); err != nil {
			st, _ := api.GetFollowStatus.Call(ctx, c.API())
			t.Fatalf("%v; %+v, %+v", err, st, st.Problem)
		}
	}
	follow := func(c, other *drill.Cluster, gtids string, back bool) error {
		t.Helper()
		host, port, err := net.SplitHostPort(other.Nodes[0].RW)
		if err != nil {
			t.Fatal(err)
		}
		n, _ := strconv.Atoi(port)
		st, err := api.StartFollow.Call(ctx, c.API(), api.FollowStart{Host: host, Port: n, User: "site", Password: "secret-1", GTIDs: gtids, Back: back})
		if err == nil && !st.Connected {
			t.Fatalf("not connected: %+v, %+v", st, st.Problem)
		}
		return err
	}
	takeOver := func(c, lost *drill.Cluster) api.FollowResult {
		t.Helper()
		if err := lost.Nodes[0].KillAll(); err != nil {
			t.Fatal(err)
		}
		if err := drill.Eventually(ctx, func() error { // retry, because the cluster may have only just started
			if st, err := c.Status(ctx); err != nil || st.Members[0].Lease.Holder == 0 {
				return fmt.Errorf("there is no leader: %w", err)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		res, err := api.FinishFollow.Call(ctx, c.API(), api.FollowFinish{Force: true})
		if err != nil {
			t.Fatal(err)
		}
		return res
	}

	if err := first.Exec(ctx, "CREATE USER site IDENTIFIED BY 'secret-1'",
		"GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO site",
		"CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY)", "INSERT INTO shop.t VALUES (1)"); err != nil {
		t.Fatal(err)
	}
	fixture.ImportPassword(second, "secret-1")
	if out, err := second.Run(ctx, "import", "--from", "site@"+first.Nodes[0].RW, "--tls-ca",
		filepath.Join(first.Nodes[0].Dir(), "mysqld", "data", "ca.pem")); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := first.Exec(ctx, "INSERT INTO shop.t VALUES (2)"); err != nil {
		t.Fatal(err)
	}
	rows(second, 2)
	awaitSourceComparison(t, ctx, second, "")
	res := takeOver(second, first)
	if res.Lost != "" {
		t.Errorf("it lacks %s", res.Lost)
	}
	if notices := fmt.Sprint(res.Notices); !strings.Contains(notices, "source_writable") || !strings.Contains(notices, "loss_unknown") {
		t.Errorf("a forced promotion reports only %s", notices)
	}
	if err := second.Exec(ctx, "INSERT INTO shop.t VALUES (3)"); err != nil {
		t.Fatal(err)
	}

	if err := first.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	if err := first.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	if err := follow(first, second, res.GTIDs, true); err != nil {
		t.Fatal(err)
	}
	rows(first, 3)

	// Now kill the second cluster while it has a row that the first cluster has not received.
	if err := first.Nodes[0].KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := second.Exec(ctx, "INSERT INTO shop.t VALUES (4)"); err != nil {
		t.Fatal(err)
	}
	only := executed(second)
	if err := second.Nodes[0].KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := first.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	res = takeOver(first, second)
	rows(first, 3)
	if err := second.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	if err := second.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	if err := follow(second, first, res.GTIDs, true); err == nil || !strings.Contains(err.Error(), "without these transactions") {
		t.Errorf("a cluster with %s follows one that had %s: %v", only, res.GTIDs, err)
	}

	// A standby can tell a primary that it takes over, but cannot stop the primary's writes.
	site := fixture.OpenAs(t, second.Nodes[0].RW, "site", "secret-1")
	if _, err := site.ExecContext(ctx, binlogserver.SupersedeStatement); err == nil || !strings.Contains(err.Error(), "not in read-only mode") {
		t.Errorf("superseding a writable cluster: %v", err)
	}
	fixture.MustRun(t, ctx, second, "read-only", "on")
	if _, err := site.ExecContext(ctx, binlogserver.SupersedeStatement); err != nil {
		t.Fatal(err)
	}
	if out, err := second.Run(ctx, "read-only", "off"); err == nil || !strings.Contains(err.Error(), "has taken over") {
		t.Errorf("a superseded cluster resumes writes: %v\n%s", err, out)
	}
}

// A standby cluster can replicate from any member of the primary cluster. If the member that it
// reads from is lost, the standby switches to the next member.
func TestStandbySurvivesLossOfPrimaryMember(t *testing.T) {
	fixture.Parallel(t)
	first, second := fixture.Start(t, drill.Options{}), fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 3*time.Minute)
	if err := first.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY)", "INSERT INTO shop.t VALUES (1)"); err != nil {
		t.Fatal(err)
	}
	fixture.ImportPassword(second, first.Password)
	master := fixture.Master(t, first, ctx)
	from := first.User + "@" + master.RW
	for _, n := range first.Nodes {
		if n != master {
			from += "," + n.RW
		}
	}
	if out, err := second.Run(ctx, "import", "--from", from); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := master.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := first.Exec(ctx, "INSERT INTO shop.t VALUES (2)"); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(ctx, func() error { return fixture.CheckValue(second, second.Nodes[0], "SELECT MAX(id) FROM shop.t", "2") }); err != nil {
		out, _ := second.Run(context.Background(), "import", "status")
		t.Fatalf("%v\n%s", err, out)
	}
	db, err := sql.Open("mysql", first.DSN(second.Nodes[0].RW, "shop"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := drill.Eventually(ctx, func() error { _, err := db.ExecContext(ctx, "REPLACE INTO t VALUES (3)"); return err }); err != nil {
		t.Errorf("the standby's read-write port no longer forwards to the primary: %v", err)
	}
}
