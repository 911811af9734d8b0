package replication

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// If a blocked ALTER TABLE keeps a consistency check from reading a table, the check must report
// the table as not compared. The check must neither wait for the statement nor rebuild a member.
func TestAuditSkipsTableLockedByConcurrentAlter(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	rig := newAlterRig(t, c, testenv.Seed(t, 1))
	for _, writes := range []bool{false, true} {
		rig.until(false, func(a alterCase) bool { return !a.fails }, writes, phaseHeld, func(r *alterRound) error {
			res, err := fixture.AuditNow(t, c, r.ctx)
			if err != nil {
				return err
			}
			if !res.Incomplete || len(res.Diverged) > 0 || !strings.Contains(strings.ToLower(fmt.Sprint(res.Skipped)), "lock") {
				return fmt.Errorf("the check returned %+v", res)
			}
			t.Log(res.Skipped)
			return nil
		})
	}
	rig.checkNoRepairs()
}

// Some ALTER TABLE statements can compute different values on different members, so the members
// compare the altered table afterward. While a long comparison is running, a switchover must be
// refused. An ALTER TABLE that needs no comparison must not delay a switchover. Neither must a
// member that is down and cannot take part; that member is repaired when it returns.
func TestSwitchoverIsRefusedWhileAlteredTableIsCompared(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + "[audit]\nrate = 100\nprove_rate = 100\n"})
	ctx := fixture.Timeout(t, 5*time.Minute)
	command := func(args ...string) {
		t.Helper()
		if _, err := c.Run(ctx, args...); err != nil {
			t.Fatal(err)
		}
	}
	execAll(t, ctx, weekSession(t, ctx, c, fixture.Master(t, c, ctx)), "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY) WITH RECURSIVE n AS "+
		"(SELECT 0 i UNION ALL SELECT i + 1 FROM n WHERE i < 199) SELECT a.i * 200 + b.i id, DATE '2026-07-01' + INTERVAL a.i DAY day FROM n a, n b",
		"ALTER TABLE shop.t ADD INDEX (day), ADD n INT DEFAULT 7, FORCE")
	command("switchover")

	m := fixture.Master(t, c, ctx)
	down := c.Nodes[m.ID%len(c.Nodes)]
	if err := errors.Join(c.WaitHealthy(ctx), down.Stop(ctx)); err != nil {
		t.Fatal(err)
	}
	execAll(t, ctx, weekSession(t, ctx, c, m), "ALTER TABLE shop.t ADD w INT DEFAULT (WEEK(day))")
	if out, err := c.Run(ctx, "switchover", "--addr", m.Admin); !strings.Contains(fmt.Sprint(out, err), "altered table shop.t") {
		t.Fatalf("got %s, %v", out, err)
	} else {
		t.Log(out, err)
	}
	command("config", "set", "audit.prove_rate", "50000", "--addr", m.Admin)
	command("config", "set", "audit.rate", "50000", "--addr", m.Admin)
	command("switchover", "--addr", m.Admin)
	if err := down.Start(); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitEqualData(t, c, ctx)
	checkWeekValues(t, ctx, c, "t")
}
