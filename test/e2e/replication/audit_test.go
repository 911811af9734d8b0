package replication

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

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestAudit makes two followers diverge by writing through their Unix sockets, bypassing the
// replicated log. It changes a row on one follower, and creates an account and different indexes on
// the other follower. The consistency check must find both differences under load, and report the
// tables and the nodes.
//
// The row is repaired from the master immediately. The node with the extra account is rebuilt while
// the other follower remains able to take over. Account and grant changes that clients make through
// the log are not reported as differences.
func TestAudit(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + "[audit]\nrate = 50000\n[logging]\nlevel = \"debug\""})
	ctx := fixture.Timeout(t, 8*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE shop",
		"CREATE TABLE shop.items (id INT PRIMARY KEY, name VARCHAR(40), price DECIMAL(9,2), at TIMESTAMP DEFAULT CURRENT_TIMESTAMP, t TEXT, f DOUBLE, j JSON)",
		"INSERT INTO shop.items (id, name, price, t, f, j) WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 900) "+
			"SELECT i, CONCAT('item ', i), i / 7, REPEAT('x', i), i / 3, JSON_OBJECT('a', i) FROM n",
		"INSERT INTO shop.items (id, name) SELECT id + 1000, name FROM shop.items", "INSERT INTO shop.items (id, name) SELECT id + 2000, name FROM shop.items",
		"CREATE TABLE shop.pairs (a VARCHAR(20) COLLATE utf8mb4_0900_ai_ci, b BIGINT UNSIGNED, v INT, PRIMARY KEY (a, b))",
		"INSERT INTO shop.pairs SELECT CONCAT('K', id % 5), 18446744073709551615 - id, id FROM shop.items",
		"CREATE TABLE shop.none (v INT)", "INSERT INTO shop.none VALUES (1), (1), (NULL)",
		"CREATE TABLE shop.days (id INT PRIMARY KEY, at TIMESTAMP, KEY by_day ((DATE(at))))", "INSERT INTO shop.days VALUES (1, FROM_UNIXTIME(1767297600))",
		"CREATE TABLE shop.words (id INT PRIMARY KEY, t TEXT, FULLTEXT (t))"); err != nil {
		t.Fatal(err)
	}
	if err := c.Exec(ctx, grants...); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	w := fixture.Load(t, c)
	requireCleanAudit(t, c, ctx)
	m := fixture.Master(t, c, ctx)
	var victims []*drill.Node
	for _, n := range c.Nodes {
		if n != m {
			victims = append(victims, n)
		}
	}
	rows, accounts := victims[0], victims[1]
	fixture.ExecUnlogged(t, ctx, rows, "UPDATE shop.pairs SET v = v + 1 WHERE a = 'K3' LIMIT 1")
	fixture.ExecUnlogged(t, ctx, accounts, "CREATE USER errant IDENTIFIED BY 'x'", "GRANT DROP ON shop.* TO errant", "GRANT EXECUTE ON PROCEDURE shop.p TO dev",
		"CREATE PROCEDURE shop.hidden() DELETE FROM shop.none",
		"SET time_zone = '+08:00', innodb_ft_enable_stopword = OFF", "ALTER TABLE shop.days FORCE, ALGORITHM = COPY", "TRUNCATE shop.words")
	found, advice := awaitDifferences(t, c, ctx, m, 2)
	for _, want := range []struct {
		node          *drill.Node
		tables, where string
	}{{rows, "shop.pairs", ""}, {accounts, "mysql.user mysql.db information_schema.ROUTINES shop.days shop.words", "'errant'@'%'"}} {
		if d := found[paxos.NodeID(want.node.ID)]; d.Audit == nil ||
			strings.Join(d.Audit.Differ, " ") != want.tables || !strings.Contains(string(d.Audit.Range), want.where) {
			t.Fatalf("%s differ on node %d, and the history has %+v", want.tables, want.node.ID, found)
		}
	}
	if len(advice) == 0 || !strings.Contains(advice[0], "'dev'@'%' on procedure shop.p") {
		t.Fatalf("a grant on a routine differs, and the check reports %q", advice)
	}
	if d := found[paxos.NodeID(rows.ID)]; d.Kind != events.Repaired || d.Audit.Rows != 1 {
		t.Errorf("one row differed, and the history has %+v", d)
	}
	awaitAuditEvent(t, c, m, events.Repaired, rows, false)
	awaitAuditEvent(t, c, m, events.Diverged, accounts, true)
	fixture.VerifyWorkload(t, c, w)
	requireCleanAudit(t, c, ctx)
	if _, err := os.Stat(filepath.Join(fixture.MysqldDir(rows), "data.old")); err == nil || strings.Contains(rows.LogTail(), "clone started") {
		t.Errorf("a node was rebuilt because of a single row: %v", err)
	}
}

// requireCleanAudit waits for a consistency check that covers all nodes. It must find no difference
// and skip no table.
func requireCleanAudit(t *testing.T, c *drill.Cluster, ctx context.Context) {
	t.Helper()
	err := drill.Eventually(ctx, func() error {
		res, err := fixture.AuditNow(t, c, ctx)
		if err != nil {
			return err
		}
		if len(res.Diverged) != 0 || len(res.Advice) != 0 {
			t.Fatalf("the data is equal, but the check reports %+v", res)
		}
		if len(res.Nodes) != 3 || res.Rows < 7000 || len(res.Skipped) != 0 {
			return fmt.Errorf("the check did not cover all tables on all nodes: %+v", res)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// awaitDifferences runs consistency checks until the events of 'phxsql why' report differences on
// the given number of nodes. Several checks might be needed, because a node can be too busy to take
// part. The function reads the events instead of the checks' results, because the cluster also
// checks new tables automatically. That automatic check might find and repair a difference first.
func awaitDifferences(t *testing.T, c *drill.Cluster, ctx context.Context, m *drill.Node, nodes int) (found map[paxos.NodeID]events.Event, advice []string) {
	t.Helper()
	found = map[paxos.NodeID]events.Event{}
	err := drill.Eventually(ctx, func() error {
		res, err := fixture.AuditNow(t, c, ctx)
		if err != nil {
			return err
		}
		advice = append(advice, res.Advice...)
		list, err := fixture.Events(ctx, c, m)
		if err != nil {
			return err
		}
		for _, e := range list {
			if e.Kind == events.Repaired || e.Kind == events.Diverged {
				found[e.Peer] = e
			}
		}
		if len(found) < nodes {
			return fmt.Errorf("audits have found %+v", found)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found, advice
}

// grants are typical client statements that change accounts and privileges.
var grants = []string{
	"CREATE USER ops IDENTIFIED BY 'x'", "CREATE USER dev IDENTIFIED BY 'x' PASSWORD HISTORY 3 FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 1 COMMENT 'it''s'",
	"CREATE USER random IDENTIFIED BY RANDOM PASSWORD", "ALTER USER dev IDENTIFIED BY 'y' RETAIN CURRENT PASSWORD",
	"GRANT SELECT, INSERT, UPDATE, CREATE ROUTINE ON *.* TO ops", "GRANT SELECT, UPDATE ON `sh%`.* TO ops",
	"REVOKE UPDATE ON `sh%`.* FROM ops",
	"REVOKE IF EXISTS INSERT ON two.* FROM ops", // with partial_revokes on, a follower would add a partial revoke
	"GRANT SELECT, DELETE ON shop.* TO dev WITH GRANT OPTION",
	"GRANT UPDATE (v), INSERT ON shop.none TO dev", "GRANT ROLE_ADMIN, XA_RECOVER_ADMIN ON *.* TO dev",
	"CREATE ROLE reader, writer", "GRANT SELECT ON shop.* TO reader", "GRANT reader TO writer",
	"GRANT reader, writer TO dev, ops WITH ADMIN OPTION", "SET DEFAULT ROLE ALL TO dev",
	"CREATE PROCEDURE shop.p() SELECT 1", "GRANT EXECUTE ON PROCEDURE shop.p TO ops", "CREATE DEFINER = ops PROCEDURE shop.q() SELECT 1",
	"CREATE USER gone", "GRANT EXECUTE, ALTER ROUTINE ON PROCEDURE shop.q TO gone", "RENAME USER gone TO renamed", "DROP PROCEDURE shop.q", "DROP USER renamed",
}

// awaitAuditEvent waits until the event history has an event of the given kind for the victim node.
// If rebuilt is set, it also waits for a later event that records the rebuild of that node.
func awaitAuditEvent(t *testing.T, c *drill.Cluster, m *drill.Node, kind events.Kind, victim *drill.Node, rebuilt bool) {
	t.Helper()
	ctx := fixture.Timeout(t, 4*time.Minute)
	err := drill.Eventually(ctx, func() error {
		list, err := fixture.Events(ctx, c, m)
		if err != nil {
			return err
		}
		named := slices.IndexFunc(list, func(e events.Event) bool { return e.Kind == kind && e.Peer == paxos.NodeID(victim.ID) })
		back := slices.IndexFunc(list, func(e events.Event) bool { return e.Kind == events.Rebuilt && e.Node == paxos.NodeID(victim.ID) })
		switch {
		case named < 0:
			return errors.New("no event reports the difference")
		case rebuilt && back < named:
			return errors.New("no event reports the rebuild")
		case !rebuilt && back >= 0:
			t.Fatalf("node %d was rebuilt", victim.ID)
		}
		return nil
	})
	if err != nil {
		list, _ := fixture.Events(context.WithoutCancel(ctx), c, m)
		t.Fatalf("%v\n%+v\n%s", err, list, victim.LogTail())
	}
}
