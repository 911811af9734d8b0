package failover

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// spatialTables are the index definitions of test tables that have no primary key. In the tables at
// the start of the list, MySQL's applier would use the SPATIAL index to find rows.
var spatialTables = []string{
	"SPATIAL (g)",
	"h POINT NOT NULL SRID 0 DEFAULT (POINT(1, 1)), SPATIAL (h), SPATIAL (g), KEY (n)",
	"KEY (n) INVISIBLE, KEY (n, (n + 1)), KEY multi ((CAST(j->'$' AS UNSIGNED ARRAY))), FULLTEXT (c), SPATIAL (g)",
	"h POINT NOT NULL DEFAULT (POINT(1, 1)), SPATIAL (h), SPATIAL (g)",
	"KEY (c(2)), SPATIAL (g)",
	"v INT AS (n + 1), KEY (v), SPATIAL (g)",
	"SPATIAL (g), u INT UNIQUE",
	"SPATIAL (g) INVISIBLE",
}

// changeSpatialTables runs each kind of transaction on rows that differ only in their geometry
// column.
func changeSpatialTables(t *testing.T, c *drill.Cluster) {
	t.Helper()
	const points = "WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 100) SELECT POINT(i DIV 2, 0)"
	statements := []string{"CREATE DATABASE gis", "USE gis"}
	var changes []string
	for i, keys := range spatialTables {
		name := fmt.Sprint("t", i)
		statements = append(statements, "CREATE TABLE "+name+" (g GEOMETRY NOT NULL SRID 0, n INT, c TEXT, j JSON, "+keys+")",
			"INSERT INTO "+name+" (g, n, c, j) "+points+", 0, 'text', '[1]' FROM s")
		changes = append(changes, "UPDATE "+name+" SET n = n + 1 WHERE ST_X(g) > 10", "DELETE FROM "+name+" ORDER BY ST_X(g) DESC LIMIT 3")
	}
	statements = append(append(statements, changes...), "BEGIN")
	statements = append(append(statements, changes...), "COMMIT",
		"CREATE TABLE bare (g GEOMETRY NOT NULL SRID 0, SPATIAL (g))", "INSERT INTO bare "+points+" FROM s",
		"UPDATE bare SET g = POINT(ST_X(g) + 1, 0)",
		"CREATE TABLE copy LIKE bare", "RENAME TABLE bare TO renamed", "DELETE FROM renamed WHERE ST_X(g) = 7 LIMIT 1",
		"XA START 'x'", "DELETE FROM renamed WHERE ST_X(g) = 8", "XA END 'x'", "XA COMMIT 'x' ONE PHASE",
		"DELETE FROM renamed WHERE ST_X(g) = 9", "XA START 'y'", "INSERT INTO renamed VALUES (POINT(9, 9))", "XA END 'y'", "XA PREPARE 'y'", "XA COMMIT 'y'",
		"ALTER TABLE t4 DROP KEY c", "UPDATE t4 SET n = 7 WHERE ST_X(g) = 3",
		"BEGIN", "UPDATE t5 SET c = REPEAT('large', 13000)", "UPDATE t0 SET n = 8 WHERE ST_X(g) = 4", "COMMIT")
	fixture.MySQLClient(t, fixture.Timeout(t, time.Minute), c, c.Nodes[0].RW, strings.Join(statements, ";"))
}

// replicationStops counts how often an applier has failed.
func replicationStops(t *testing.T, c *drill.Cluster) (n int) {
	t.Helper()
	for _, node := range c.Nodes {
		log, err := os.ReadFile(node.Log())
		if err != nil {
			t.Fatal(err)
		}
		n += strings.Count(string(log), "error 1032")
	}
	return n
}

func spatialIndexWithoutKey(t *testing.T, c *drill.Cluster) {
	changeSpatialTables(t, c)
	ctx := fixture.Timeout(t, 2*time.Minute)
	if err := errors.Join(c.WaitHealthy(ctx), c.Compare(ctx)); err != nil {
		t.Fatal(err)
	}
	if n := replicationStops(t, c); n > 0 {
		t.Errorf("replication has stopped %d times", n)
	}
	followerShowsHiddenIndex(t, c)
}

// followerShowsHiddenIndex checks that SHOW CREATE TABLE on a follower shows a table's original
// definition. While a follower applies row changes, its agent can make a SPATIAL index invisible,
// and clients must not see that change. This state normally lasts only briefly. The test therefore
// simulates it, by creating a table with an invisible index and with the table attribute that the
// agent would set.
func followerShowsHiddenIndex(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, time.Minute)
	if err := c.Exec(ctx, `CREATE TABLE gis.hidden (g POINT NOT NULL SRID 0, SPATIAL (g) INVISIBLE)
		SECONDARY_ENGINE_ATTRIBUTE = '{"phxsql_hidden_indexes": ["g"], "original": ""}'`); err != nil {
		t.Fatal(err)
	}
	follower := c.Nodes[0]
	if follower == fixture.Master(t, c, ctx) {
		follower = c.Nodes[1]
	}
	db := fixture.OpenAs(t, follower.RO, c.User, c.Password)
	defer db.Close()
	var name, create string
	show := func() error { return db.QueryRowContext(ctx, "SHOW CREATE TABLE gis.hidden").Scan(&name, &create) }
	testenv.EventuallyNil(t, "the table on a follower", show)
	check := func(spelling string, err error) {
		if err != nil || !strings.Contains(create, "SPATIAL KEY `g` (`g`)\n") || strings.Contains(create, "phxsql") {
			t.Errorf("%s on a follower gives %s, %v", spelling, create, err)
		}
	}
	check("SHOW CREATE TABLE", nil)
	prepared, err := db.PrepareContext(ctx, "SHOW CREATE TABLE gis.hidden")
	fixture.NoError(t, err)
	defer prepared.Close()
	check("a prepared statement", prepared.QueryRowContext(ctx).Scan(&name, &create))
	for _, text := range []string{
		"SET @q = CONCAT('SHOW CREATE TABLE ', 'gis.hidden'); PREPARE s FROM @q; EXECUTE s",
		"DELIMITER //\nUSE gis//\nSELECT 1; SHOW CREATE TABLE hidden; DO 1//",
	} {
		create = strings.ReplaceAll(fixture.MySQLClient(t, ctx, c, follower.RO, text), `\n`, "\n")
		check(text, nil)
	}
	if err := c.Exec(ctx, "DROP TABLE gis.hidden"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the error for a missing table", func() bool { return wire.HasCode(show(), 1146) })
}

// TestKeylessTableWithSpatialIndexSurvivesFaults covers tables that have a SPATIAL index but no
// primary key. A follower temporarily makes that index invisible, so that MySQL's applier does not
// use it to find rows. The test kills masters and followers while rows are being changed. It also
// fails over while readers lock a table, and finally restores the data from a backup.
func TestKeylessTableWithSpatialIndexSurvivesFaults(t *testing.T) {
	testenv.OnlyLong(t)
	c, ctx := fixture.Start(t, drill.Options{Extra: fixture.LongLease}), fixture.Timeout(t, 10*time.Minute)
	s := fixture.EnableBackups(t, c, t.TempDir())
	s.Await(t)
	changeSpatialTables(t, c)
	const update = "UPDATE gis.t0 SET n = n + 1 WHERE ST_X(g) = 5 LIMIT 1"
	kill := func(t *testing.T, n *drill.Node) {
		err := n.KillAll()
		if err == nil {
			err = drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, n) })
		}
		if err := errors.Join(err, n.Start()); err != nil {
			t.Fatal(err)
		}
	}
	for _, victim := range c.Nodes {
		var wg sync.WaitGroup
		begun := make(chan struct{})
		wg.Go(func() {
			for i := range 100 {
				_ = c.Exec(ctx, update)
				if i == 30 { // ignore errors, because a failover interrupts some updates
					close(begun)
				}
			}
		})
		<-begun
		kill(t, victim)
		wg.Wait()
		if err := c.WaitHealthy(ctx); err != nil {
			t.Fatal(err)
		}
	}
	t.Run("readers", func(t *testing.T) {
		if err := c.Exec(ctx, "CREATE DATABASE big"); err != nil { // the reading sessions use this database as their default schema
			t.Fatal(err)
		}
		blockFollowers(t, c, "SELECT COUNT(*) FROM gis.t0", update)
		kill(t, fixture.Master(t, c, ctx))
	})
	fixture.AwaitEqualData(t, c, ctx)
	if n := replicationStops(t, c); n > 0 {
		t.Errorf("replication has stopped %d times", n)
	}
	if err := c.Exec(ctx, update); err != nil { // no full backup includes this update, so the restore must replay it from the log
		t.Fatal(err)
	}
	s.RecordPoint(t)
	if err := c.Exec(ctx, update); err != nil {
		t.Fatal(err)
	}
	s.Await(t)
	s.Restore(t, 4, func(*testing.T, *fixture.Backup, *drill.Node) {})
}
