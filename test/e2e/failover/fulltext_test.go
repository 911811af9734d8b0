package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// unrebuildable creates a schema with a table t, which a rebuild would change: no single time zone
// gives both of its generated values.
func unrebuildable(schema string) []string {
	insert := "INSERT INTO " + schema + ".t (a, at) VALUES ('word', FROM_UNIXTIME(86400 * 9))"
	return []string{
		"CREATE DATABASE " + schema, "CREATE TABLE " + schema + ".t (a TEXT, at TIMESTAMP, d DATE AS (DATE(at)) STORED, FULLTEXT (a))",
		"SET time_zone = '-10:00'", insert, "SET time_zone = '+10:00'", insert, "SET time_zone = DEFAULT",
	}
}

// All servers crash after a deletion, so that InnoDB would reuse the IDs of deleted documents. Each
// search then finds all rows, or is refused.
func TestNoSuspectFullTextIndexIsSearched(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: "fulltext_rebuild_limit = \"1MiB\"\n" + fixture.LongLease}) // as in a file of 1.4
	ctx := fixture.Timeout(t, 5*time.Minute)
	const search = " WHERE MATCH (a) AGAINST ('word' IN BOOLEAN MODE)"
	fixture.NoError(t, c.Exec(ctx, unrebuildable("d")...))
	fixture.NoError(t, c.Exec(ctx, "CREATE TABLE d.large (a TEXT, pad LONGBLOB, FULLTEXT (a))", "CREATE TABLE d.runs (n INT)",
		"CREATE VIEW d.found AS SELECT a FROM d.t"+search, "CREATE FUNCTION d.hits() RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM d.found)",
		"CREATE EVENT d.e ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO INSERT INTO d.runs VALUES (d.hits())",
		"INSERT INTO d.large VALUES ('word', REPEAT('x', 3 << 20)), ('deleted', ''), ('deleted', '')", "DELETE FROM d.large WHERE a = 'deleted'"))
	fixture.RequireConverged(t, c)
	for _, n := range c.Nodes {
		fixture.NoError(t, n.KillServer())
	}
	fixture.NoError(t, drill.Eventually(ctx, func() error { return c.Exec(ctx, "DELETE FROM d.runs") }))
	fixture.RequireConverged(t, c)
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO d.large VALUES ('word', '')"))
	fixture.RequireConverged(t, c)
	suspect := []string{"SELECT COUNT(*) FROM d.t" + search, "SELECT COUNT(*) FROM d.found", "SELECT d.hits()"}
	for _, n := range c.Nodes {
		for _, port := range []string{n.RW, n.RO} {
			if rows, err := count(ctx, c, port, "SELECT COUNT(*) FROM d.large"+search); err != nil || rows != 2 {
				t.Errorf("%s finds %d of 2 rows: %v", port, rows, err)
			}
			session := holdSession(t, ctx, c, port, "SELECT * FROM d.t")
			for _, query := range suspect {
				_, prepared := session.ExecContext(ctx, query+" LIMIT ?", 1)
				for _, err := range []error{table.Exec(ctx, session, query), prepared, table.Exec(ctx, session, "PREPARE s FROM \""+query+"\"", "EXECUTE s")} {
					if err == nil || !strings.Contains(err.Error(), "fulltext_not_rebuilt") {
						t.Errorf("%s answers %s with %v", port, query, err)
					}
				}
			}
		}
	}
	master := fixture.Master(t, c, ctx)
	if on, err := count(ctx, c, master.RW, "SELECT @@event_scheduler = 'ON'"); err != nil || on != 0 {
		t.Errorf("an event can search the table: %v", err)
	}

	fixture.NoError(t, c.Exec(ctx, "ALTER TABLE d.t FORCE"))
	fixture.RequireConverged(t, c)
	for _, n := range c.Nodes {
		if rows, err := count(ctx, c, n.RO, "SELECT d.hits()"); err != nil || rows != 2 {
			t.Errorf("after ALTER TABLE, %s finds %d of 2 rows: %v", n.RO, rows, err)
		}
	}
	awaitRows(t, ctx, c, master.RW, "(SELECT 1) t WHERE @@event_scheduler = 'ON'", "the events stay off")
	if now := fixture.Master(t, c, ctx); now != master {
		t.Errorf("the ALTER TABLE has made node %d the master", now.ID)
	}
}
