package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// slowChecks is a configuration that slows down consistency checks. A check then cannot compare the
// table that fillItems creates in a single step.
const slowChecks = "[audit]\nrate = 1000\nprove_rate = 1000\n"

const sumOfItems = "SELECT SUM(v) FROM shop.items"

// fillItems creates a table of 8,000 rows whose values are all 1, and waits until every node has
// it.
func fillItems(t *testing.T, c *drill.Cluster, ctx context.Context) {
	t.Helper()
	if err := c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.items (id INT PRIMARY KEY, v INT)",
		"INSERT INTO shop.items WITH RECURSIVE n AS (SELECT 0 i UNION ALL SELECT i + 1 FROM n WHERE i < 99) "+
			"SELECT a.i * 100 + b.i, 1 FROM n a, n b WHERE a.i < 80"); err != nil {
		t.Fatal(err)
	}
	allRead(t, c, ctx, "8000")
}

// allRead waits until a read on every node returns the given sum of the values in shop.items.
func allRead(t *testing.T, c *drill.Cluster, ctx context.Context, sum string) {
	t.Helper()
	for _, n := range c.Nodes {
		if err := drill.Eventually(ctx, func() error { return fixture.CheckValue(c, n, sumOfItems, sum) }); err != nil {
			t.Fatalf("%v\n%s", err, n.LogTail())
		}
	}
}

// statusReports waits until 'phxsql status' on a node exits with an error, and its output contains
// all texts.
func statusReports(t *testing.T, c *drill.Cluster, ctx context.Context, n *drill.Node, texts ...string) {
	t.Helper()
	err := drill.Eventually(fixture.Timeout(t, time.Minute), func() error {
		out, err := c.Run(ctx, "status", "--exit-code", "--addr", n.Admin)
		words := strings.Join(strings.Fields(out), " ")
		if err == nil || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(words, s) }) {
			return errors.Join(err, fmt.Errorf("want a failure with %q:\n%s", texts, out))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// latestEvent returns the latest event of the given kind in a node's event history.
func latestEvent(t *testing.T, c *drill.Cluster, ctx context.Context, n *drill.Node, kind events.Kind) (found events.Event) {
	t.Helper()
	err := drill.Eventually(ctx, func() error {
		list, err := fixture.Events(ctx, c, n)
		for _, found = range slices.Backward(list) {
			if found.Kind == kind {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("there is no event %s", kind))
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// savedRows counts the rows of shop.items that a repair has overwritten on the node. It counts only
// rows whose column v had the given value before the repair. It reads them from the node's
// directory "repaired", where a repair saves the rows that it overwrites.
func savedRows(t *testing.T, n *drill.Node, value int) int {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(n.Dir(), "repaired", "*.sql"))
	rows := map[string]bool{}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			if strings.HasSuffix(line, fmt.Sprintf(", %d);\n", value)) {
				rows[line] = true
			}
		}
	}
	return len(rows)
}

// killDuringRepair starts a consistency check, and kills the master once the given nodes have
// repaired some rows.
func killDuringRepair(t *testing.T, c *drill.Cluster, ctx context.Context, m *drill.Node, repaired ...*drill.Node) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = c.Run(ctx, "check-consistency", "--addr", m.Admin) // the command ends when the master is killed
	}()
	for _, n := range repaired {
		awaitLogLine(t, n, "rows copied from the master")
	}
	if err := m.KillAll(); err != nil {
		t.Fatal(err)
	}
	<-done
}

// The master is killed while a consistency check is repairing the rows of one follower. That
// follower is ineligible, so the other follower must become the master, although it was down and
// has fewer log entries. The new master must then finish the repair automatically.
func TestRepairContinuesAfterFailover(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + slowChecks})
	ctx := fixture.Timeout(t, 6*time.Minute)
	fillItems(t, c, ctx)
	m := fixture.Master(t, c, ctx)
	bad := fixture.OtherNode(c, m)
	good := fixture.OtherNode(c, m, bad)
	if err := good.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := c.Exec(ctx, "INSERT INTO shop.items VALUES (9000, 1)"); err != nil {
		t.Fatal(err)
	}
	fixture.ExecUnlogged(t, ctx, bad, "UPDATE shop.items SET v = 2 WHERE id < 8000")
	killDuringRepair(t, c, ctx, m, bad)
	if err := fixture.CheckValue(c, bad, "SELECT 1", "1"); err == nil {
		t.Error("a half-repaired member serves reads")
	}
	if err := good.Start(); err != nil {
		t.Fatal(err)
	}
	expectState(t, good, api.StateMaster)
	expectState(t, bad, api.StateFollower)
	if err := errors.Join(fixture.CheckValue(c, good, sumOfItems, "8001"), fixture.CheckValue(c, bad, sumOfItems, "8001")); err != nil {
		t.Error(err)
	}
	if n := savedRows(t, bad, 2); n != 8000 {
		t.Errorf("%d of 8000 overwritten rows were kept", n)
	}
	if e := latestEvent(t, c, ctx, good, events.Eligible); !strings.Contains(e.Reason, filepath.Join(bad.Dir(), "repaired")) {
		t.Errorf("the event does not name the file: %+v", e)
	}
}

// The master is killed while a consistency check is repairing the rows of both followers. Neither
// follower may become the master, even after a restart, until an operator runs 'phxsql promote'.
// The other members are then repaired to match the promoted follower. Each must save a copy of the
// rows that the repair overwrites.
func TestOperatorPromotesAnIneligibleMember(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + slowChecks})
	ctx := fixture.Timeout(t, 8*time.Minute)
	fillItems(t, c, ctx)
	m := fixture.Master(t, c, ctx)
	a := fixture.OtherNode(c, m)
	b := fixture.OtherNode(c, m, a)
	promote := func(flags ...string) (string, error) {
		return c.Run(ctx, append([]string{"promote", fmt.Sprint(a.ID), "--addr", b.Admin}, flags...)...)
	}
	if out, err := promote("--accept", "data_loss"); err == nil {
		t.Fatalf("a member was promoted although there is a master: %s", out)
	}
	fixture.ExecUnlogged(t, ctx, a, "UPDATE shop.items SET v = 2")
	fixture.ExecUnlogged(t, ctx, b, "UPDATE shop.items SET v = 3")
	killDuringRepair(t, c, ctx, m, a, b)
	if err := errors.Join(a.KillAll(), a.Start()); err != nil {
		t.Fatal(err)
	}
	expectState(t, a, api.StateVerifying)
	statusReports(t, c, ctx, b, "no running member is promoted", "shop.items", "phxsql promote MEMBER --accept data_loss")
	if fixture.CheckValue(c, a, "SELECT 1", "1") == nil || fixture.CheckValue(c, b, "SELECT 1", "1") == nil {
		t.Error("a half-repaired member serves reads")
	}
	if out, err := promote(); err == nil || !strings.Contains(out+err.Error(), "shop.items") {
		t.Fatalf("without confirmation: %s, %v", out, err)
	}
	if out, err := promote("--accept", "data_loss"); err != nil {
		t.Fatalf("%s, %v", out, err)
	}
	if e := latestEvent(t, c, ctx, b, events.Promoted); !strings.Contains(e.Reason, "shop.items") {
		t.Errorf("the event does not name the affected table: %+v", e)
	}
	expectState(t, b, api.StateFollower)
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	awaitLogLine(t, m, "member is back in service")
	if err := errors.Join(c.WaitHealthy(ctx), c.Compare(ctx)); err != nil {
		t.Error(err)
	}
	if savedRows(t, m, 1) == 0 {
		t.Error("the old master has not kept its rows")
	}
}

// Both followers agree with each other but differ from the master. Nothing may be repaired until an
// operator decides which data is right. The test tries both decisions: a switchover keeps the
// followers' data, and 'phxsql check-consistency --trust-master' keeps the master's data.
func TestOperatorDecidesWhenMasterDiffersFromBothFollowers(t *testing.T) {
	testenv.OnlyLong(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 6*time.Minute)
	fillItems(t, c, ctx)
	outvote := func(m *drill.Node, value int) {
		t.Helper()
		for _, n := range c.Nodes {
			if n != m {
				fixture.ExecUnlogged(t, ctx, n, fmt.Sprintf("UPDATE shop.items SET v = %d WHERE id = 7", value))
			}
		}
		for range 2 {
			res, err := fixture.AuditNow(t, c, ctx)
			if err != nil || len(res.Diverged) != 2 || !res.Diverged[0].Outvoted || res.Diverged[0].Repaired != 0 {
				t.Fatalf("%+v, %v", res, err)
			}
		}
		statusReports(t, c, ctx, m, "followers agree with each other", "--trust-master shop.items", "phxsql switchover")
		if err := fixture.CheckValue(c, fixture.OtherNode(c, m), sumOfItems, fmt.Sprint(7999+value)); err != nil {
			t.Fatal(err)
		}
	}
	old := fixture.Master(t, c, ctx)
	next := fixture.OtherNode(c, old)
	outvote(old, 2)
	latestEvent(t, c, ctx, next, events.Outvoted)
	if out, err := c.Run(ctx, "switchover", "--to", fmt.Sprint(next.ID)); err != nil {
		t.Fatalf("%s, %v", out, err)
	}
	allRead(t, c, ctx, "8001")
	if err := c.WaitHealthy(ctx); err != nil || savedRows(t, old, 1) != 1 {
		t.Fatalf("the old master has kept %d rows: %v", savedRows(t, old, 1), err)
	}

	outvote(next, 3)
	if out, _ := c.Run(ctx, "check-consistency", "--trust-master", "shop.items"); strings.Count(out, "its previous rows are in") != 2 ||
		!strings.Contains(out, api.RepairHint) {
		t.Errorf("want two repairs:\n%s", out)
	}
	allRead(t, c, ctx, "8001")
	if err := c.WaitHealthy(ctx); err != nil || savedRows(t, old, 3) != 1 {
		t.Errorf("a follower has kept %d rows: %v", savedRows(t, old, 3), err)
	}
}
