package migration

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// A standby cluster replicates from a primary cluster, and takes over when the primary is lost. The
// former primary can then become the standby without copying the data again, unless it has
// transactions that the new primary lacks.
func TestStandbyClusterTakesOver(t *testing.T) {
	testenv.OnlyFull(t)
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
	freshRead := func(c *drill.Cluster) error {
		t.Helper()
		db, err := c.Open(c.Nodes[0].RO, "")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		db.SetMaxOpenConns(1)
		if _, err := db.ExecContext(ctx, "SET @phxsql_reads = 'fresh'"); err != nil {
			t.Fatal(err)
		}
		return db.QueryRowContext(ctx, "SELECT COUNT(*) FROM shop.t").Scan(new(int))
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
	if out, err := second.Run(ctx, "import", "--source", "site@"+first.Nodes[0].RW, "--tls-ca",
		filepath.Join(first.Nodes[0].Dir(), "mysqld", "data", "ca.pem")); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	events := fixture.PlantEvents(t, fixture.OpenAs(t, first.Nodes[0].RW, first.User, first.Password), "ev", "CURRENT_USER")
	if err := first.Exec(ctx, "INSERT INTO shop.t VALUES (2)"); err != nil {
		t.Fatal(err)
	}
	rows(second, 2)
	if err := freshRead(second); err == nil || !strings.Contains(err.Error(), "another server acknowledges") {
		t.Errorf("a fresh read on the standby returned %v, want a refusal", err)
	}
	awaitSourceComparison(t, ctx, second, "")
	res := takeOver(second, first)
	if err := freshRead(second); err != nil {
		t.Errorf("a fresh read after the promotion: %v", err)
	}
	if res.Lost != "" {
		t.Errorf("it lacks %s", res.Lost)
	}
	if notices := fmt.Sprint(res.Notices); !strings.Contains(notices, "source_writable") || !strings.Contains(notices, "loss_unknown") {
		t.Errorf("a forced promotion reports only %s", notices)
	}
	if err := second.Exec(ctx, "INSERT INTO shop.t VALUES (3)"); err != nil {
		t.Fatal(err)
	}
	events.Check(fixture.OpenAs(t, second.Nodes[0].RW, second.User, second.Password))

	if err := first.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	requireReadOnly(t, ctx, first, "INSERT INTO shop.t VALUES (3)")
	requireSuperseded(t, ctx, first)
	if err := follow(first, second, res.GTIDs, true); err != nil {
		t.Fatal(err)
	}
	rows(first, 3)

	// Test an unplanned loss of the second cluster, which is now the primary. Kill it while it has
	// a row that its standby, the first cluster, has not received.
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
	requireSuperseded(t, ctx, second)
	if err := follow(second, first, res.GTIDs, true); err == nil || !strings.Contains(err.Error(), "without these transactions") {
		t.Errorf("a cluster with %s follows one that had %s: %v", only, res.GTIDs, err)
	}

	// A standby sends SupersedeStatement to tell its primary that it is taking over. The primary
	// then refuses to leave read-only mode. A writable primary must reject the statement, because
	// any reader of the binary log could otherwise stop the primary's writes.
	fixture.MustRun(t, ctx, second, "read-only", "off", "--accept", "split_brain")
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

// requireSuperseded waits until a former primary has learned of the promotion of its standby.
func requireSuperseded(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	testenv.Eventually(t, "read-only mode", func() bool {
		st, err := c.Status(ctx)
		return err == nil && st.ReadOnly
	})
	fixture.NoError(t, c.WaitHealthy(ctx))
	if out := fixture.MustRun(t, ctx, c, "status"); !strings.Contains(out, "another server has taken over") {
		t.Errorf("the status of the former primary does not name the takeover:\n%s", out)
	}
	if out, err := c.Run(ctx, "read-only", "off"); err == nil || !strings.Contains(err.Error(), "has taken over") {
		t.Fatalf("the former primary resumes writes: %v\n%s", err, out)
	}
}

// A standby cluster can replicate from any member of the primary cluster. If the member that it
// reads from is lost, the standby switches to the next member. The primary can still enter read-only
// mode for a switch of sites, even if no running process has heard from the lost member.
func TestStandbySurvivesLossOfPrimaryMember(t *testing.T) {
	testenv.OnlyFull(t)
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
	if out, err := second.Run(ctx, "import", "--source", from); err != nil {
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
	for _, n := range first.Nodes {
		if n != master {
			fixture.NoError(t, n.KillAll())
			fixture.NoError(t, n.Start())
		}
	}
	testenv.EventuallyNil(t, "read-only mode", func() error { // a master must be elected first
		_, err := first.Run(ctx, "read-only", "on")
		return err
	})
}
