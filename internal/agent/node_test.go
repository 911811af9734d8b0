package agent

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// realTimeout is the timeout for each wait in tests that use a real mysqld.
const realTimeout = 90 * time.Second

// realConfig returns the configuration of a node on free loopback ports.
func realConfig(t *testing.T) config.Config {
	t.Helper()
	mysqltest.Engine(t)
	dir := t.TempDir()
	c := config.Default()
	c.Node.ID = 1
	c.Node.DataDir = filepath.Join(dir, "n")
	c.Cluster.SecretFile = filepath.Join(dir, "secret")
	c.Engine.BufferPoolSize, c.Engine.MaxConnections = 32<<20, 50
	ports, err := netlab.FreePorts(netlab.Loopback(), 4)
	if err != nil {
		t.Fatal(err)
	}
	for i, addr := range []*string{&c.Listen.RW, &c.Listen.RO, &c.Listen.Peer, &c.Listen.Admin} {
		*addr = net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[i]))
	}
	if _, err := identity.CreateSecret(c.Cluster.SecretFile); err != nil {
		t.Fatal(err)
	}
	return c
}

// node is a node that runs in this process.
type node struct {
	cfg    config.Config
	agent  *Agent
	client *api.Client
	stop   context.CancelFunc
	ended  chan error
}

func startNode(t *testing.T, cfg config.Config) *node {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	n := &node{cfg: cfg, stop: cancel, ended: make(chan error, 1)}
	started := make(chan *Agent)
	go func() {
		n.ended <- Run(ctx, cfg, Options{Logger: slog.New(slog.DiscardHandler), started: started})
	}()
	select {
	case n.agent = <-started:
	case err := <-n.ended:
		t.Fatal(err)
	}
	secret, err := identity.LoadSecret(cfg.Cluster.SecretFile)
	if err != nil {
		t.Fatal(err)
	}
	creds, err := secret.Credentials(cfg.Node.ID)
	if err != nil {
		t.Fatal(err)
	}
	n.client = api.NewClient([]string{cfg.Listen.Admin}, api.ClientTLS(creds))
	t.Cleanup(func() { cancel(); <-n.ended })
	return n
}

// end stops the node and returns the result of Run.
func (n *node) end() error {
	n.stop()
	err := <-n.ended
	n.ended <- nil
	return err
}

// waitMaster waits until the node is the master in an epoch later than the given epoch, and returns
// the node's own status.
func (n *node) waitMaster(t *testing.T, beyond uint64) api.MemberStatus {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), realTimeout)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		st, err := n.client.Status(ctx)
		if err == nil && st.Members[0].Master && st.Members[0].Epoch > beyond {
			return st.Members[0]
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("no master: %+v, %v", st, err)
		}
	}
}

// TestSingleNodeLifecycle runs one node with a real server. It initializes the cluster, writes to
// it, kills mysqld, stops the node, and restarts the node with another cluster secret. Finally,
// it deletes the log of the running node.
func TestSingleNodeLifecycle(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := realConfig(t)
	logCascades(&cfg)
	n := startNode(t, cfg)
	if err := Run(t.Context(), cfg, Options{Logger: slog.New(slog.DiscardHandler)}); err == nil || !strings.Contains(err.Error(), "is in use by") {
		t.Errorf("a second node on the same ports: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*realTimeout) // for the whole test, on a busy machine
	defer cancel()
	req := api.InitRequest{Members: []api.InitMember{{ID: 1, Peer: cfg.Listen.Peer}}, User: "app", Password: "correct horse"}
	interrupted := req
	interrupted.User, interrupted.Password = "", "" // simulate an init that was interrupted before it created the account
	if _, err := api.InitCluster.Call(ctx, n.client, interrupted); err != nil {
		t.Fatal(err)
	}
	if _, err := api.InitCluster.Call(ctx, n.client, req); err != nil {
		t.Fatalf("an init that was interrupted cannot be repeated: %v", err)
	}
	if _, err := api.InitCluster.Call(ctx, n.client, req); err == nil || !strings.Contains(err.Error(), "belongs to cluster") {
		t.Errorf("a second init: %v", err)
	}
	db, err := sql.Open("mysql", fmt.Sprintf("app:correct horse@tcp(%s)/", cfg.Listen.RW))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for _, q := range []string{"CREATE DATABASE t", "CREATE TABLE t.x (id INT PRIMARY KEY)", "INSERT INTO t.x VALUES (1)"} {
		if _, err := db.ExecContext(ctx, q); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}

	createOrphanedGrants(t, ctx, cfg, db)
	first := n.waitMaster(t, 0)
	t.Run("EveryRouteIsServed", func(t *testing.T) { servesEveryRoute(t, cfg.Listen.Admin) })
	if err := syscall.Kill(first.Engine.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	second := n.waitMaster(t, first.Epoch)
	if second.Engine.PID == first.Engine.PID {
		t.Errorf("after the kill: %+v", second.Engine)
	}
	db.SetMaxIdleConns(0)
	checkGrants(t, ctx, db)
	if _, err := db.ExecContext(ctx, "INSERT INTO t.x VALUES (2)"); err != nil {
		t.Fatal(err)
	}
	findsRows(t, n, db)
	undoesTransactions(t, ctx, n, db)
	forgetsPasswords(t, ctx, n, db)
	// Rotate the passwords of the agent's MySQL accounts now, so that they are derived from the
	// current cluster secret. The test replaces that secret below, and the node must still start.
	if res, err := api.RotateAccounts.Call(ctx, n.client, api.RotateRequest{}); err != nil || len(res.Done) != 1 {
		t.Errorf("rotation: %+v, %v", res, err)
	}
	startupOptions := map[string]string{"engine.time_zone": "Asia/Shanghai", "mysqld.innodb_ft_min_token_size": "2"}
	if _, err := api.ChangeSettings.Call(ctx, n.client, api.SettingsRequest{Set: startupOptions}); err != nil {
		t.Fatal(err)
	}
	storeRemovedSetting(t, ctx, n)
	if err := n.end(); err != nil {
		t.Fatal(err)
	}
	got, kept, _ := strings.Cut(queryAfterSlowStart(t, ctx, cfg, "SELECT CONCAT(@@system_time_zone, ' ', @@innodb_ft_min_token_size, ';', @@server_uuid)"), ";")
	if got != "CST 2" {
		t.Errorf("the server has started without the cluster's options: %s", got)
	}
	if err := os.Remove(cfg.Cluster.SecretFile); err != nil {
		t.Fatal(err)
	}
	if _, err := identity.CreateSecret(cfg.Cluster.SecretFile); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(second.Engine.PID, 0); err == nil {
		t.Error("the server outlives its node")
	}

	checkMigrated := plantOldFiles(t, cfg.Node.DataDir)
	n = startNode(t, cfg)
	n.waitMaster(t, second.Epoch)
	checkMigrated()
	refusesClientsUntilSettingIsUnset(t, ctx, n, db)
	var rows int
	if err := db.QueryRowContext(ctx, "SELECT COUNT(*) FROM t.x").Scan(&rows); err != nil || rows != 2 {
		t.Errorf("%d rows after a restart, %v", rows, err)
	}
	kinds, uuids := map[string]int{}, []string{}
	err = api.DumpLog.Call(ctx, n.client, api.LogRange{}, func(e api.LogEntry) error {
		kinds[e.Kind]++
		if e.Kind == "epoch" {
			uuids = append(uuids, e.ServerUUID)
		}
		return nil
	})
	if err != nil || kinds["epoch"] != 4 || kinds["membership"] != 1 || kinds["transactions"] < 5 {
		t.Fatalf("the log holds %v: %v", kinds, err)
	}
	// Check the server UUID of each epoch. The second epoch begins while the killed mysqld is still
	// down, so it has the old UUID. The third epoch begins after mysqld has restarted with a new
	// UUID. The later normal shutdown must keep that new UUID.
	if uuids[1] != uuids[0] || uuids[2] == uuids[1] || uuids[2] != kept {
		t.Errorf("the epochs name the servers %v, and the server restarted as %s", uuids, kept)
	}

	// The open files of a deleted log can still be written and synced.
	if err := os.RemoveAll(datadir.LogDir(cfg.Node.DataDir)); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-n.ended:
		n.ended <- nil
		if err == nil || !strings.Contains(err.Error(), "the log was deleted") {
			t.Errorf("the node stopped with %v after its log was deleted", err)
		}
	case <-time.After(realTimeout):
		t.Error("the node keeps running after its log was deleted")
	}
}

// queryAfterSlowStart starts the mysqld of a stopped node, and returns the result of a query. It
// makes the node slow to read the cluster settings from the replicated log. The caller can then
// check that the node waits for those settings before it starts mysqld.
func queryAfterSlowStart(t *testing.T, ctx context.Context, cfg config.Config, query string) (result string) {
	t.Helper()
	const delay = 500 * time.Millisecond
	a := newAgent(ctx, cfg, Options{Logger: slog.New(slog.DiscardHandler)})
	defer a.close()
	if err := a.check(ctx); err != nil {
		t.Fatal(err)
	}
	if err := a.build(a.tasks.ctx); err != nil {
		t.Fatal(err)
	}
	a.tasks.startCritical(func(ctx context.Context) error { return errors.Join(retry.Sleep(ctx, delay), a.journal.Run(ctx)) })
	if err := a.db.Start(ctx, func(error) {}); err != nil {
		t.Fatal(err)
	}
	if err := a.db.QueryRow(ctx, "query", query, &result); err != nil {
		t.Fatal(err)
	}
	return result
}

// createOrphanedGrants simulates a server that crashed during DROP PROCEDURE or DROP FUNCTION: the
// routine is gone, but its grants remain.
//
// It also creates a grant that the node's cleanup must not remove: DROP DATABASE keeps the grants
// on the database's routines by design. That grant must remain even though an earlier DROP
// PROCEDURE named the same routine.
func createOrphanedGrants(t *testing.T, ctx context.Context, cfg config.Config, db *sql.DB) {
	t.Helper()
	for _, q := range []string{
		"CREATE USER reader", "CREATE PROCEDURE t.Gone() SELECT 1", "GRANT EXECUTE ON PROCEDURE t.Gone TO reader",
		"CREATE FUNCTION t.stays() RETURNS INT DETERMINISTIC RETURN 1", "GRANT EXECUTE ON FUNCTION t.stays TO reader",
		"CREATE DATABASE o", "CREATE PROCEDURE o.p() SELECT 1", "DROP PROCEDURE o.p",
		"CREATE PROCEDURE o.p() SELECT 1", "GRANT EXECUTE ON PROCEDURE o.p TO reader", "DROP DATABASE o",
		"CREATE DATABASE o", "DROP PROCEDURE IF EXISTS o.p", // this DROP has no effect
	} {
		if _, err := db.ExecContext(ctx, q); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
	dir := filepath.Dir(cfg.SocketPath())
	secret, err := os.ReadFile(filepath.Join(dir, "agent.secret"))
	if err != nil {
		t.Fatal(err)
	}
	own, err := sql.Open("mysql", fmt.Sprintf("%s:%s@unix(%s)/", sqladmin.AgentUser, strings.TrimSpace(string(secret)), cfg.SocketPath()))
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	own.SetMaxOpenConns(1)
	for _, q := range []string{
		"SET sql_log_bin = 0", "CREATE TEMPORARY TABLE t.kept AS SELECT * FROM mysql.procs_priv WHERE db = 't' AND routine_name = 'gone'",
	} {
		if _, err := own.ExecContext(ctx, q); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
	if _, err := db.ExecContext(ctx, "DROP PROCEDURE IF EXISTS t.gone"); err != nil {
		t.Fatal(err)
	}
	res, err := own.ExecContext(ctx, "INSERT INTO mysql.procs_priv SELECT * FROM t.kept")
	if err != nil {
		t.Fatal(err)
	}
	if n, err := res.RowsAffected(); err != nil || n != 1 {
		t.Fatalf("%d grants kept, %v", n, err)
	}
}

// checkGrants verifies which of the grants that createOrphanedGrants created remain after a restart.
func checkGrants(t *testing.T, ctx context.Context, db *sql.DB) {
	t.Helper()
	var grants string
	err := db.QueryRowContext(ctx,
		"SELECT GROUP_CONCAT(db, '.', routine_name ORDER BY db, routine_name) FROM mysql.procs_priv WHERE user = 'reader'").Scan(&grants)
	if want := "o.p,t.stays"; err != nil || grants != want {
		t.Errorf("granted on %s, %v, want %s", grants, err, want)
	}
	if _, err := db.ExecContext(ctx, "CREATE PROCEDURE t.gone() SELECT 1"); err != nil {
		t.Fatal(err)
	}
	var name, all string
	rows, err := db.QueryContext(ctx, "SHOW GRANTS FOR reader")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(&name); err != nil {
			t.Fatal(err)
		}
		all += name + "\n"
	}
	if err := rows.Err(); err != nil || strings.Contains(strings.ToLower(all), "gone") {
		t.Errorf("a new procedure of that name: %s, %v", all, err)
	}
}
