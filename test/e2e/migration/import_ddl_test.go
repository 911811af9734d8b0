package migration

import (
	"context"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// 'import finish' first runs its checks, and then sets super_read_only on the source server. The
// test changes tables on the source server between these two steps, with ALTER TABLE and with
// sql_log_bin = 0. The cut-over must still compare the rows of these tables.
func TestCutOverComparesTablesAlteredAfterInitialChecks(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	source := newSource(t, mysqltest.Template{Engine: mysqltest.Series(t, "5.7")}, "--skip-ssl", "--performance-schema=ON")
	source.exec("CREATE DATABASE shop", importedTable, "INSERT INTO shop.t VALUES (1, 'a')")
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	if err != nil {
		t.Fatal(err)
	}
	addr := net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[0]))
	link := newFaultProxy(t, nil, addr, source.Addr)
	m := importFixture{t, fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease}), source}
	fixture.ImportPassword(m.c, "secret-1")
	m.run("import", "--source", "mover@"+addr, withoutTLS)

	// After RESET MASTER on the source server, the cut-over must be refused, even if the operator
	// skips the comparison of rows.
	source.exec("RESET MASTER", "INSERT INTO shop.t VALUES (2, 'b')")
	m.refused("binary log was reset", "import", "finish", "--accept", "not_compared")
	m.sourceIsWritable()
	m.run("import", "abort")
	source.exec("DELETE FROM shop.t WHERE id = 2")
	m.run("import", "--source", "mover@"+addr, withoutTLS)

	// finishAfter runs the cut-over. It delays the given requests to the source, one after the other,
	// and executes the statements before the last request.
	finishAfter := func(requests []string, late ...string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		done := make(chan error, 1)
		proceed := func() { go func() { _, err := m.c.Run(ctx, "import", "finish"); done <- err }() }
		for _, request := range requests {
			reached, release := link.hold(request)
			proceed()
			select {
			case <-reached:
			case err := <-done:
				t.Fatalf("the cut-over has not sent %s: %v", request, err)
			}
			proceed = release
		}
		source.exec(late...)
		proceed()
		return <-done
	}
	const stopWrites = "SET GLOBAL super_read_only = ON"
	finish := func(late ...string) error { return finishAfter([]string{stopWrites}, late...) }

	// A source that is read-only at every check can still commit, as a member of a group does. The
	// cut-over reads the accounts when it has applied the last transaction.
	err = finishAfter([]string{stopWrites, "mysql.user"},
		"SET GLOBAL super_read_only = OFF", "UPDATE shop.t SET note = 'late'", stopWrites)
	if err == nil || !strings.Contains(err.Error(), "although it is read-only") {
		t.Fatalf("the late transaction is not reported: %v", err)
	}
	m.sourceIsWritable()

	// The cut-over must report the row that the unlogged UPDATE changes. It must not take the
	// difference for a side effect of the ALTER TABLE, because the new column has a constant
	// default, which is the same on the cluster.
	err = finish("ALTER TABLE shop.t ADD c INT DEFAULT 1", "SET sql_log_bin = 0",
		"UPDATE shop.t SET c = 2", "SET sql_log_bin = 1", "RENAME TABLE shop.t TO shop.u")
	if err == nil || !strings.Contains(err.Error(), "shop.u: 1 row: id = 1") {
		t.Fatalf("the difference is not reported: %v", err)
	}
	m.sourceIsWritable()

	// The cut-over must detect an unlogged change that is made after the rows were compared, even
	// if the same table also has logged changes.
	source.exec("UPDATE shop.u SET c = 3")
	err = finish("INSERT INTO shop.u VALUES (2, 'b', 3)", "SET sql_log_bin = 0", "UPDATE shop.u SET c = 5 WHERE id = 1", "SET sql_log_bin = 1")
	if err == nil || !strings.Contains(err.Error(), "shop.u: 1 row: id = 1") {
		t.Fatalf("the unlogged change is not reported: %v", err)
	}
	m.sourceIsWritable()

	// The cut-over must detect unlogged DDL that changes the definition of an object, even if both
	// servers still have the same list of object names.
	source.exec("UPDATE shop.u SET c = 4", "UPDATE shop.u SET c = 3", "CREATE PROCEDURE shop.p() DO 1",
		"SET sql_log_bin = 0", "ALTER TABLE shop.u ALTER c SET DEFAULT 9", "DROP PROCEDURE shop.p", "CREATE PROCEDURE shop.p() DO 2", "SET sql_log_bin = 1")
	m.refused("column shop.u.c has a different default, procedure shop.p has a different body", "import", "finish")

	source.exec("CREATE TABLE shop.s (id INT PRIMARY KEY, v INT, at DATETIME, KEY k (v))",
		"CREATE TRIGGER shop.g BEFORE INSERT ON shop.s FOR EACH ROW DO 1", "CREATE EVENT shop.e ON SCHEDULE EVERY 1 DAY DO DO 1",
		"CREATE TABLE shop.parts (id INT) PARTITION BY HASH (id) PARTITIONS 2", "SET sql_log_bin = 0", "DROP TABLE shop.s",
		"CREATE TABLE shop.s (id INT PRIMARY KEY AUTO_INCREMENT, v INT, at DATETIME ON UPDATE NOW(), KEY k (v, at), FOREIGN KEY (v) REFERENCES shop.u (id))",
		"CREATE TRIGGER shop.g BEFORE UPDATE ON shop.s FOR EACH ROW DO 1", "ALTER EVENT shop.e ON SCHEDULE EVERY 1 HOUR",
		"ALTER TABLE shop.parts ADD PARTITION PARTITIONS 1", "ALTER DATABASE shop COLLATE latin1_bin", "SET sql_log_bin = 1")
	m.has("SELECT COUNT(*) FROM shop.parts", "0")
	m.refused("--accept shop,shop.e,shop.parts,shop.s'", "import", "finish", "--accept", "not_compared,shop.p,shop.u")
	m.refused("column shop.s.at has a different ON UPDATE clause, column shop.s.id has a different AUTO_INCREMENT attribute, "+
		"index shop.s.k has a different list of columns, table shop.s has a different set of foreign keys, "+
		"table shop.s has a different set of referential actions, trigger shop.s.g has a different trigger event",
		"import", "finish", "--accept", "not_compared,shop,shop.e,shop.p,shop.parts,shop.u")
	source.exec("SET GLOBAL time_zone = '+08:17'")
	m.refused("time zone has changed", "import", "finish", "--accept", "not_compared,shop,shop.e,shop.p,shop.parts,shop.s,shop.u")
	source.exec("SET GLOBAL time_zone = SYSTEM", "DROP TABLE shop.s, shop.parts", "DROP EVENT shop.e", "ALTER DATABASE shop COLLATE latin1_bin")

	// Add generated columns whose values differ between the servers, because the source session
	// uses another default_week_format than the cluster. The table shop.days has no key, so the
	// replicated UPDATE looks for its row by all column values, and finds none. The import must
	// recover by copying shop.days and shop.u again.
	source.exec("ALTER TABLE shop.u ALTER c SET DEFAULT 9", "DROP PROCEDURE shop.p",
		"CREATE TABLE shop.days (day DATE, n INT)", "INSERT INTO shop.days VALUES ('2027-01-01', 1)", "SET default_week_format = 3",
		"ALTER TABLE shop.days ADD w INT AS (WEEK(day)) STORED", "UPDATE shop.days SET n = 2",
		"ALTER TABLE shop.u ADD d INT AS (WEEK('2027-01-01' + INTERVAL id DAY)) STORED", "SET default_week_format = DEFAULT")
	if err := finish("ALTER TABLE shop.u ADD e INT DEFAULT 4"); err != nil {
		t.Fatal(err)
	}
	m.has("SELECT CONCAT_WS(' ', c, d, e, n, w) FROM shop.u, shop.days WHERE id = 1", "3 53 4 2 53")

	// The completed cut-over can be repeated, but it does not count for a later import.
	m.run("import", "finish")
	source.exec("SET GLOBAL read_only = OFF", "CREATE DATABASE blog", "CREATE TABLE blog.t (id INT PRIMARY KEY)")
	m.refusesReplicationBesideLiveData(addr)
	m.run("import", "--source", "mover@"+addr, withoutTLS, "--include", "blog")
	m.run("import", "abort")
	m.refused("has not taken over", "import", "finish")
	m.refused("earlier_copy", "import", "--source", "mover@"+addr, withoutTLS, "--copy-only", "--include", "shop")
	m.run("import", "abort", "--remove")
	m.has("SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'blog'", "0")

	// A log rotation after the last transaction is harmless. So is a write to a table that is not
	// imported, such as a hosted service's heartbeat table.
	m.run("import", "--source", "mover@"+addr, withoutTLS, "--include", "blog")
	err = finishAfter([]string{stopWrites, "mysql.user"},
		"FLUSH BINARY LOGS", "SET GLOBAL super_read_only = OFF", "UPDATE shop.u SET c = c + 1", "FLUSH BINARY LOGS", stopWrites)
	if err != nil {
		t.Fatal(err)
	}
}
