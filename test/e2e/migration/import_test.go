package migration

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestImportWithOneCommand migrates a server as the manual describes. Meanwhile, an application
// writes first to the source server, and later through the cluster's port. No acknowledged write
// may be lost, and the import's temporary account must be removed. A rehearsal runs until the cut-over.
func TestImportWithOneCommand(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	old := newSourceServer(t, "--gtid-mode=ON", "--enforce-gtid-consistency=ON")
	old.exec("CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY AUTO_INCREMENT, n INT, text TEXT)",
		"CREATE TABLE shop.ticks (id INT PRIMARY KEY AUTO_INCREMENT)",
		"INSERT INTO shop.orders (n) SELECT -1 FROM information_schema.columns LIMIT 900",
		"CREATE EVENT shop.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO shop.ticks VALUES ()",
		"CREATE TABLE shop.cache (id INT PRIMARY KEY) ENGINE = MEMORY",
		"CREATE USER joe IDENTIFIED BY 'secret-2'", "GRANT SELECT ON shop.* TO joe")
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease + "[audit]\ninterval = \"1s\"\n"})
	fixture.ImportPassword(c, "secret-1")
	ctx := fixture.Timeout(t, 4*time.Minute)
	from := "mover@" + old.Addr
	run := func(want string, args ...string) {
		t.Helper()
		if out, err := c.Run(ctx, args...); err != nil || !strings.Contains(out, want) || strings.Contains(out, "secret-") {
			t.Fatalf("phxsql %v: %v\n%s", args, err, out)
		}
	}
	w := startWriter(t, old.Addr)
	run(`"name": "fewer_privileges"`, "import", "--source", from, "--exclude", "shop.cache", "--check", "-o", "json")
	run("phxsql import finish", "import", "--source", from, "--exclude", "shop.cache")
	old.exec("INSERT INTO shop.cache VALUES (1)") // the import excludes this table, so the row is neither replicated nor compared
	run("following", "import", "status")
	w.end()
	before := w.acked.Load()
	w = startWriter(t, c.Nodes[0].RW)
	if err := drill.Eventually(ctx, func() error {
		if w.acked.Load() < 10 {
			return fmt.Errorf("%d rows are written through the cluster", w.acked.Load())
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	rotateSingleNodeSecret(t, c)
	run("new passwords on member 1", "account", "rotate")
	awaitSourceComparison(t, ctx, c, "")
	rehearsal := fixture.StartRehearsal(t, ctx, c)
	fixture.RepeatQuery(t, fixture.OpenAs(t, c.Nodes[0].RW, "joe", "secret-2"), "SELECT COUNT(*), SUM(n) FROM shop.orders WHERE n <> ?")
	fixture.JoinNode(t, c, 2, "1 voter, 2 voter") // a cluster has no master during an import, so the new node's rows are compared with the leader's rows
	rehearsal.AwaitCompared(ctx, "orders", 3)
	rehearsal.Await(ctx, "a report without differences", func(r api.Rehearsal) bool { return r.Report.Verdict == api.RehearsalPassed })
	fixture.ExecUnlogged(t, ctx, c.Nodes[0], "UPDATE shop.orders SET n = 4711 WHERE id = 5", "DELETE FROM shop.orders WHERE id = 7")
	const differs = "shop.orders: 2 rows: id = 5; id = 7"
	awaitSourceComparison(t, ctx, c, differs)
	run(differs, "import", "status")
	rehearsal.Await(ctx, "the difference", func(r api.Rehearsal) bool { return r.Verdict == api.RehearsalDiffers })
	if out, err := c.Run(ctx, "import", "finish"); err == nil || !strings.Contains(err.Error()+out, differs) {
		t.Fatalf("the cut-over was not refused although rows differ: %v\n%s", err, out)
	}
	fixture.ExecUnlogged(t, ctx, c.Nodes[0], "UPDATE shop.orders SET n = -1 WHERE id = 5")
	run("has taken over", "import", "finish", "--accept", "data_loss")
	if r := rehearsal.Result(4); !strings.Contains(string(r.Interrupted), "cut-over") || r.Source != old.Addr {
		t.Errorf("the rehearsal against %s has ended with %q", r.Source, r.Interrupted)
	}
	w.end()
	old.isReadOnly("after --accept data_loss")
	old.Kill()
	old.start()
	old.isReadOnly("after a restart")
	joe, err := sql.Open("mysql", "joe:secret-2@tcp("+c.Nodes[0].RW+")/shop")
	if err != nil {
		t.Fatal(err)
	}
	defer joe.Close()
	var rows int64
	if err := joe.QueryRowContext(ctx, "SELECT COUNT(*) FROM orders").Scan(&rows); err != nil || rows+1 < 900+before+w.acked.Load() {
		t.Errorf("joe sees %d rows of 900, %d and %d, %v", rows, before, w.acked.Load(), err)
	}
	t.Logf("%d rows; the longest pause was %d ms", rows, w.pause.Load())
	ticks := func() (n int) { _ = joe.QueryRowContext(ctx, "SELECT COUNT(*) FROM ticks").Scan(&n); return n }
	if first := ticks(); drill.Eventually(fixture.Timeout(t, 30*time.Second), func() error {
		if ticks() <= first {
			return fmt.Errorf("the event does not run")
		}
		return nil
	}) != nil {
		t.Error("the source server's event does not run in the cluster")
	}
	if out, err := c.Run(ctx, "account", "list"); err != nil || strings.Contains(out, "cluster-import") {
		t.Errorf("the accounts are %v\n%s", err, out)
	}
}

// awaitSourceComparison waits until all rows have been compared with the source server, and the
// import reports the expected differences.
func awaitSourceComparison(t *testing.T, ctx context.Context, c *drill.Cluster, want string) {
	t.Helper()
	if err := drill.Eventually(ctx, func() error {
		st, err := api.GetFollowStatus.Call(ctx, c.API())
		if is := st.Compared; err != nil || is == nil || is.Done.IsZero() || strings.Join(is.Differ, "\n") != want {
			return fmt.Errorf("%+v, %+v, %w", is, st.Problem, err)
		}
		return nil
	}); err != nil {
		t.Fatalf("%v; want %q", err, want)
	}
}

// rotateSingleNodeSecret rotates the secret of a one-member cluster. Data that was encrypted with
// the old secret must remain readable, even after a restart.
func rotateSingleNodeSecret(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Minute)
	file := filepath.Join(filepath.Dir(c.Nodes[0].Config()), "cluster.secret")
	old, err := identity.LoadSecret(file)
	if err != nil {
		t.Fatal(err)
	}
	fresh, err := identity.CreateSecret(file + ".new")
	if err == nil {
		err = errors.Join(os.Rename(file, file+identity.SecondSuffix), os.Rename(file+".new", file), c.Reconnect())
	}
	if err != nil {
		t.Fatal(err)
	}
	fixture.AwaitSecrets(t, ctx, c, fresh.Fingerprint(), old.Fingerprint())
	if err := errors.Join(os.Remove(file+identity.SecondSuffix), c.Reconnect()); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitSecrets(t, ctx, c, fresh.Fingerprint())
	if err := errors.Join(c.Nodes[0].KillAll(), c.Nodes[0].Start()); err != nil {
		t.Fatal(err)
	}
	importLeader(t, c)
}
