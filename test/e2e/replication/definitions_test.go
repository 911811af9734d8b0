package replication

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// gap simulates a statement that gives the followers another result than the master.
type gap struct {
	create    []string // run on all members
	unlogged  []string // then run on the followers only
	statement string   // leaves the followers different from the master
	show      []string // queries whose results must then become those of the master
}

var gaps = []gap{
	{[]string{"CREATE VIEW gap.v0 AS SELECT id, 'größe' c FROM gap.t WHERE id > 1 AND NOT id = 7"},
		[]string{"ALTER VIEW gap.v0 AS SELECT id, '?' c FROM gap.t"}, "RENAME TABLE gap.v0 TO gap.v", []string{"SHOW CREATE VIEW gap.v"}},
	{nil, []string{"CREATE VIEW gap.`è®¢` AS SELECT 1"}, "CREATE VIEW gap.`订` AS SELECT 1", []string{"SHOW TABLES FROM gap"}},
	{[]string{"CREATE PROCEDURE gap.p(n INT) SELECT n", "CREATE USER caller", "GRANT EXECUTE ON PROCEDURE gap.p TO caller"},
		[]string{"DROP PROCEDURE gap.p", "CREATE PROCEDURE gap.p(n BIGINT) SELECT -n"}, "ALTER PROCEDURE gap.p COMMENT '注释'",
		[]string{"SHOW CREATE PROCEDURE gap.p", "SHOW GRANTS FOR caller"}},
	{nil, []string{"CREATE FUNCTION gap.f() RETURNS INT DETERMINISTIC RETURN 2"},
		"CREATE FUNCTION IF NOT EXISTS gap.f() RETURNS INT DETERMINISTIC RETURN 1", []string{"SHOW CREATE FUNCTION gap.f"}},
	{[]string{"CREATE TRIGGER gap.later BEFORE INSERT ON gap.t FOR EACH ROW SET NEW.id = NEW.id + 1"},
		[]string{"CREATE TRIGGER gap.earlier BEFORE INSERT ON gap.t FOR EACH ROW SET NEW.id = 0"},
		"CREATE TRIGGER IF NOT EXISTS gap.earlier BEFORE INSERT ON gap.t FOR EACH ROW PRECEDES later SET NEW.id = NEW.id * 2",
		[]string{"SELECT trigger_name, action_order, action_statement FROM information_schema.triggers WHERE event_object_table = 't' ORDER BY 1"}},
	{[]string{"CREATE EVENT gap.once ON SCHEDULE AT '2036-01-01' DO SELECT 1"},
		[]string{"ALTER EVENT gap.once ON SCHEDULE AT '2035-01-01'"}, "ALTER EVENT gap.once COMMENT 'c'",
		[]string{"SELECT execute_at, definer, status <> 'DISABLED' FROM information_schema.events WHERE event_name = 'once'"}},
	{[]string{"CREATE TABLE gap.e (id INT PRIMARY KEY, c CHAR(5) DEFAULT 'größe', CONSTRAINT positive CHECK (id > 0))",
		"CREATE TRIGGER gap.of_e BEFORE INSERT ON gap.e FOR EACH ROW SET NEW.id = 1"},
		[]string{"ALTER TABLE gap.e ALTER c SET DEFAULT 'gr??e'"}, "CREATE INDEX c ON gap.e (c)",
		[]string{"SHOW CREATE TABLE gap.e", "SELECT action_statement FROM information_schema.triggers WHERE trigger_name = 'of_e'"}},
	{[]string{"CREATE TABLE gap.k (id INT PRIMARY KEY, CONSTRAINT small CHECK (id < 9))"},
		[]string{"ALTER TABLE gap.k DROP CHECK small", "ALTER TABLE gap.k ADD CONSTRAINT small CHECK (id < 8)"}, "ALTER TABLE gap.k COMMENT 'c'",
		[]string{"SHOW CREATE TABLE gap.k"}},
	{[]string{"CREATE DATABASE gap_copy"}, []string{"ALTER DATABASE gap_copy CHARSET latin1"},
		"CREATE TABLE gap_copy.c (id INT PRIMARY KEY) SELECT id FROM gap.t WHERE FALSE", []string{"SHOW CREATE TABLE gap_copy.c"}},
	{nil, nil, "ALTER DATABASE gap_copy READ ONLY = 0", []string{"SHOW CREATE DATABASE gap_copy"}},
	{nil, []string{"CREATE TABLE gap.g (id INT PRIMARY KEY, n INT AS (id + 2) STORED)"},
		"CREATE TABLE IF NOT EXISTS gap.g (id INT PRIMARY KEY, n INT AS (id + 1) STORED)", []string{"SHOW CREATE TABLE gap.g"}},
	{[]string{"CREATE USER team IDENTIFIED BY 'x' COMMENT '财务'"}, []string{"ALTER USER team COMMENT '??'"}, "ALTER USER team ACCOUNT LOCK",
		[]string{"SHOW CREATE USER team"}},
	{[]string{"CREATE USER reader"}, []string{"GRANT DROP ON gap.* TO reader"}, "GRANT SELECT ON gap.* TO reader", []string{"SHOW GRANTS FOR reader"}},
	// MySQL logs this statement without the column.
	{[]string{"CREATE USER both_levels"}, nil, "GRANT SELECT, SELECT (id) ON gap.t TO both_levels", []string{"SHOW GRANTS FOR both_levels"}},
}

// Followers that agree against the master right after a statement get the master's definitions
// without a consistency check. Only a table with rows needs a rebuild.
func TestEachStatementIsVerifiedOnAllMembers(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 8*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE gap", "CREATE TABLE gap.t (id INT PRIMARY KEY)", "INSERT INTO gap.t VALUES (1), (2)"))
	for _, g := range gaps {
		fixture.NoError(t, c.Exec(ctx, g.create...))
	}

	runRivalStatements(t, ctx, c)
	settleFollowers(t, ctx, c)
	requireNoEvents(t, ctx, c, events.Ineligible, events.Repaired, events.Diverged, events.Rebuilt)

	openGaps(t, ctx, c, gaps)
	awaitMastersDefinitions(t, ctx, c, gaps)

	// A switchover that directly follows the statement does not promote the wrong definition.
	settleFollowers(t, ctx, c)
	last := gap{nil, []string{"CREATE PROCEDURE gap.q() SELECT 'wrong'"}, "CREATE PROCEDURE IF NOT EXISTS gap.q() SELECT 'right'", nil}
	openGaps(t, ctx, c, []gap{last})
	fixture.MustRun(t, ctx, c, "switchover")
	if got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "CALL gap.q()"); strings.TrimSpace(got) != "right" {
		t.Errorf("after the switchover, the procedure returns %q", got)
	}
	settleFollowers(t, ctx, c)
	requireNoEvents(t, ctx, c, events.Diverged, events.Rebuilt, events.Outvoted)

	victim := fixture.SomeFollower(t, c)
	fixture.ExecUnlogged(t, ctx, victim, "ALTER TABLE gap.t ALTER id SET DEFAULT 7")
	fixture.NoError(t, c.Exec(ctx, "ALTER TABLE gap.t COMMENT 'has rows'"))
	awaitAuditEvent(t, c, fixture.Master(t, c, ctx), events.Diverged, victim, true)
	fixture.RequireConverged(t, c)
}

// runRivalStatements lets several sessions change the same few objects, so that a follower and the
// master rarely read them in the same state. Statements that do not fit the current state fail.
func runRivalStatements(t *testing.T, ctx context.Context, c *drill.Cluster) {
	forms := []string{
		"CREATE TABLE rival.t# (id INT PRIMARY KEY, n INT AS (id + $), CHECK (id > $))", "ALTER TABLE rival.t# COMMENT '$'", "DROP TABLE rival.t#",
		"RENAME TABLE rival.t# TO rival.swap, rival.swap TO rival.t0", "CREATE OR REPLACE VIEW rival.`ü#` AS SELECT $", "DROP VIEW rival.`ü#`",
		"CREATE TRIGGER rival.g# BEFORE INSERT ON rival.t# FOR EACH ROW SET @n = $", "CREATE PROCEDURE rival.p#() SELECT $", "DROP PROCEDURE rival.p#",
		"CREATE USER rival#", "ALTER USER rival# COMMENT '$'", "GRANT EXECUTE ON PROCEDURE rival.p# TO rival#", "DROP USER rival#",
		"CREATE EVENT rival.e# ON SCHEDULE EVERY $ DAY DISABLE DO SELECT 1", "DROP EVENT rival.e#",
	}
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE rival"))
	db, err := c.Open(fixture.Master(t, c, ctx).RW, "")
	fixture.NoError(t, err)
	defer db.Close()
	// MySQL can accept a GRANT on a routine that another session has dropped, which stops the
	// followers; see docs/limitations.md. All statements on routines therefore share one session.
	routines, err := c.Open(fixture.Master(t, c, ctx).RW, "")
	fixture.NoError(t, err)
	defer routines.Close()
	routines.SetMaxOpenConns(1)
	exec := func(statement string) error {
		pool := db
		if strings.Contains(statement, "PROCEDURE") {
			pool = routines
		}
		_, err := pool.ExecContext(ctx, statement)
		return err
	}
	var wg sync.WaitGroup
	for session := range uint64(3) {
		random := rand.New(rand.NewPCG(testenv.Seed(t, 1), session))
		wg.Go(func() {
			succeeded := 0
			for i := range fixture.Size(300, 5000) {
				fill := strings.NewReplacer("#", fmt.Sprint(random.IntN(2)), "$", fmt.Sprint(i+1))
				if exec(fill.Replace(forms[random.IntN(len(forms))])) == nil {
					succeeded++
				}
			}
			if succeeded < 50 {
				t.Errorf("only %d statements have succeeded", succeeded)
			}
		})
	}
	wg.Wait()
}

// settleFollowers waits until a check of all members finds nothing.
func settleFollowers(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	fixture.NoError(t, c.WaitHealthy(ctx))
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		res, err := fixture.AuditNow(t, c, ctx)
		if len(res.Diverged)+len(res.Advice) > 0 {
			t.Fatalf("the check has found a difference: %+v", res)
		}
		if err == nil && res.Incomplete {
			err = fmt.Errorf("the check is incomplete: %v", res.Skipped)
		}
		return err
	}))
}

func openGaps(t *testing.T, ctx context.Context, c *drill.Cluster, list []gap) {
	t.Helper()
	var unlogged, statements []string
	for _, g := range list {
		unlogged, statements = append(unlogged, g.unlogged...), append(statements, g.statement)
	}
	fixture.NoError(t, fixture.ForOtherNodes(c, fixture.Master(t, c, ctx), func(n *drill.Node) error {
		fixture.ExecUnlogged(t, ctx, n, unlogged...)
		return nil
	}))
	fixture.NoError(t, c.Exec(ctx, statements...))
}

func awaitMastersDefinitions(t *testing.T, ctx context.Context, c *drill.Cluster, list []gap) {
	t.Helper()
	m := fixture.Master(t, c, ctx)
	master := fixture.OpenSocket(t, m)
	fixture.NoError(t, fixture.ForOtherNodes(c, m, func(n *drill.Node) error {
		follower := fixture.OpenSocket(t, n)
		for _, g := range list {
			for _, query := range g.show {
				want, err := table.Strings(ctx, master, query)
				fixture.NoError(t, err)
				testenv.EventuallyNil(t, query, func() error {
					got, err := table.Strings(ctx, follower, query)
					if err == nil && !slices.EqualFunc(got, want, slices.Equal) {
						err = fmt.Errorf("node %d has %q, want %q", n.ID, got, want)
					}
					return err
				})
			}
		}
		return nil
	}))
}

func requireNoEvents(t *testing.T, ctx context.Context, c *drill.Cluster, kinds ...events.Kind) {
	t.Helper()
	list, err := fixture.Events(ctx, c, fixture.Master(t, c, ctx))
	fixture.NoError(t, err)
	for _, e := range list {
		if slices.Contains(kinds, e.Kind) {
			t.Fatalf("unexpected event: %s", e.Line())
		}
	}
}
