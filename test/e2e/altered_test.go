package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/drill"
)

// altered are statements that each server evaluates by itself, with its own settings. MySQL
// refuses those with UUID(), RAND() and their kind.
var altered = []string{
	"ADD w INT DEFAULT (WEEK(day))", "ADD q DOUBLE DEFAULT (price / 3)", "ADD d DOUBLE AS (price / 3) STORED", "ADD z DATETIME AS (FROM_UNIXTIME(v)) STORED",
	"ADD wk INT AS (WEEK('2027-01-01')) STORED",
}

// TestEachServerEvaluatesDDL: an ALTER TABLE under each of three masters fills columns with
// other values on every member. What clients were shown on the master stays, on all of
// them, and after the loss of each master; nobody gets all data anew for it, and there is
// always a master. Members once waited for each other's data for good after that.
func TestEachServerEvaluatesDDL(t *testing.T) {
	t.Parallel()
	c := start(t, drill.Options{Extra: steady})
	ctx := limit(t, 8*time.Minute)
	shown := map[string]string{}
	for _, n := range c.Nodes {
		if master(t, c, ctx) != n {
			if _, err := c.Run(ctx, "switchover", "--to", fmt.Sprint(n.ID)); err != nil {
				t.Fatal(err)
			}
		}
		table := fmt.Sprintf("shop.t%d", n.ID)
		alter(t, ctx, c, table)
		shown[table] = content(t, ctx, c, n.RW, table)
	}
	agreed(t, c, ctx)
	for range c.Nodes {
		m := master(t, c, ctx)
		if err := m.KillAll(); err != nil {
			t.Fatal(err)
		}
		if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, m) }); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(m.Start(), c.WaitHealthy(ctx)); err != nil {
			t.Fatal(err)
		}
		for table, want := range shown {
			if got := content(t, ctx, c, m.RW, table); got != want {
				t.Errorf("%s was shown as\n%sand is now\n%s", table, want, got)
			}
		}
	}
	list, err := history(ctx, c, c.Nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	repaired := 0
	for _, e := range list {
		switch e.Kind {
		case events.Repaired:
			repaired++
		case events.Diverged, events.Rebuilt:
			t.Errorf("a node gets all data anew: %s", e.Line())
		}
	}
	if repaired == 0 {
		t.Error("nobody says that rows were repaired")
	}
}

// alter makes a table and changes it in one session with settings of its own.
func alter(t *testing.T, ctx context.Context, c *drill.Cluster, table string) {
	t.Helper()
	statements := []string{
		"CREATE DATABASE IF NOT EXISTS shop", "CREATE TABLE " + table + " (id INT PRIMARY KEY, v INT, price DECIMAL(10,2), day DATE)",
		"INSERT INTO " + table + " WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT i, i, i, '2026-07-01' + INTERVAL i DAY FROM n",
		"SET default_week_format = 3, div_precision_increment = 12, time_zone = '+05:00'",
	}
	for _, a := range altered {
		statements = append(statements, "ALTER TABLE "+table+" "+a)
	}
	db, err := c.Open(c.Nodes[0].RW, "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range statements {
		if _, err := conn.ExecContext(ctx, s); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
}

// content is all that a port shows of a table.
func content(t *testing.T, ctx context.Context, c *drill.Cluster, addr, table string) string {
	t.Helper()
	return mysqlClient(t, ctx, c, addr, "SELECT * FROM "+table+" ORDER BY 1, 2")
}

// agreed waits until all members hold the same: after an ALTER TABLE the master has a look
// at the table soon.
func agreed(t *testing.T, c *drill.Cluster, ctx context.Context) {
	t.Helper()
	began := time.Now()
	if err := drill.Eventually(ctx, func() error { return errors.Join(c.WaitHealthy(ctx), c.Compare(ctx)) }); err != nil {
		text, _ := c.Run(context.WithoutCancel(ctx), "why")
		t.Fatalf("%v\n%s", err, text)
	}
	t.Logf("all members agree after %v", time.Since(began).Round(time.Millisecond))
}
