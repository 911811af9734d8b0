package inventory_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

var fixture = []string{
	"CREATE DATABASE d CHARSET latin1", "USE d",
	`CREATE TABLE t (id INT PRIMARY KEY, f FLOAT, x DOUBLE, s VARCHAR(9) CHARSET utf8mb4 COLLATE utf8mb4_general_ci DEFAULT '👍', raw BINARY(2) DEFAULT x'fffe',
		e ENUM('', 'a'), kind ENUM('page', 'file') CHARSET binary DEFAULT 'page', doc JSON, at TIMESTAMP(6) NULL, g INT AS (id + 1), KEY k (s(3)))`,
	"INSERT INTO t (id, f, x, s, e, doc, at) VALUES (1, 2026026, 0, 'a', 1, JSON_OBJECT('a', JSON_ARRAY(1.5, DATE'2026-01-02', 1e0)), '2026-01-01')",
	"CREATE TABLE child (id INT, CONSTRAINT fk FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE)", "INSERT INTO child VALUES (1), (1)",
	"CREATE TABLE parts (id INT) PARTITION BY HASH (id) PARTITIONS 2",
	"CREATE VIEW v AS SELECT id FROM t", "CREATE PROCEDURE p(a INT) DO 1", "CREATE TRIGGER g BEFORE INSERT ON child FOR EACH ROW SET @a = 1",
	"CREATE EVENT e ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01' DO DO 1",
	"CREATE USER app IDENTIFIED BY 'one'", "GRANT SELECT ON d.* TO app",
}

// planted lists statements that deliberately change a database. Each is paired with the name of the
// inventory entry that must differ afterward. Some JSON changes need an intermediate value, because
// the server ignores an UPDATE if the old and new JSON values compare equal.
var planted = [][2]string{
	{"UPDATE t SET f = 2026027", "rows of d.t"},
	{"UPDATE t SET x = 5e-324", "rows of d.t"},
	{"UPDATE t SET s = 'A'", "rows of d.t"},
	{"UPDATE t SET s = 'A '", "rows of d.t"},
	{"UPDATE t SET s = NULL", "rows of d.t"},
	{"UPDATE IGNORE t SET e = 'invalid'", "rows of d.t"},
	{"UPDATE t SET doc = JSON_SET(doc, '$.a[0]', 0); UPDATE t SET doc = JSON_SET(doc, '$.a[0]', 1.5e0)", "rows of d.t"},
	{"UPDATE t SET doc = JSON_SET(doc, '$.a[1]', '2026-01-02')", "rows of d.t"},
	{"UPDATE t SET doc = JSON_SET(doc, '$.a[2]', 0); UPDATE t SET doc = JSON_SET(doc, '$.a[2]', 1)", "rows of d.t"},
	{"UPDATE t SET at = at + INTERVAL 1 MICROSECOND", "rows of d.t"},
	{"DELETE FROM child LIMIT 1", "rows of d.child"},
	{"ALTER TABLE t ALTER s SET DEFAULT '👎'", "rows of d.t"},
	{"ALTER TABLE t ALTER raw SET DEFAULT x'fffd'", "rows of d.t"},
	{"ALTER TABLE t MODIFY s VARCHAR(9) CHARSET utf8mb4 COLLATE utf8mb4_bin", "column d.t.s"},
	{"ALTER TABLE t MODIFY g INT AS (id + 2)", "column d.t.g"},
	{"ALTER TABLE parts MODIFY id INT UNSIGNED", "column d.parts.id"},
	{"ALTER TABLE t DROP KEY k, ADD KEY k (s(4))", "index d.t.k"},
	{"ALTER TABLE child DROP FOREIGN KEY fk", "foreign key d.child.fk"},
	{"ALTER TABLE parts ADD PARTITION PARTITIONS 1", "partition d.parts"},
	{"ALTER DATABASE d CHARSET ascii", "schema d"},
	{"ALTER VIEW v AS SELECT id + 1 AS id FROM t", "view d.v"},
	{"ALTER PROCEDURE p SQL SECURITY INVOKER", "routine d.PROCEDURE.p"},
	{"DROP TRIGGER g", "trigger d.g"},
	{"ALTER EVENT e DISABLE", "event d.e"},
	{"SET GLOBAL event_scheduler = ON", "event scheduler"},
	{"GRANT INSERT ON `d%`.* TO app", "grant insert on d.*"},
	{"GRANT UPDATE (f) ON d.t TO app", "grant update on d.t.f"},
	{"GRANT PROCESS ON *.* TO app", "grant process on *.*"},
	{"ALTER USER app IDENTIFIED BY 'two'", "login of app"},
	{"ALTER USER app ACCOUNT LOCK", "account app@%"},
}

// The same statements must give the same inventory on MySQL 5.7 and on the default MySQL release.
// On both releases, the inventory must reveal every deliberate change.
func TestInventoryDetectsInjectedDifferences(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	var first inventory.Inventory
	for _, template := range []mysqltest.Template{{}, {Engine: mysqltest.Series(t, "5.7")}} {
		s := mysqltest.Start(t, mysqltest.Options{Template: template, TCP: true, Args: []string{"--event-scheduler=OFF", "--sql-mode=STRICT_ALL_TABLES"}})
		take := func() inventory.Inventory {
			facts, err := inventory.Take(t.Context(), s.DB, inventory.Options{Legacy: true, AccountPrefix: "app"},
				inventory.Definitions, inventory.Rows, inventory.Events, inventory.Accounts, inventory.Logins(s.Addr, []string{"one", "two"}))
			if err != nil {
				t.Fatal(err)
			}
			return facts
		}
		s.Exec(t, append([]string{"SET NAMES utf8mb4 COLLATE utf8mb4_general_ci"}, fixture...)...)
		before := take()
		if first == nil {
			first = before
		}
		if differences := inventory.Diff(first, before); differences != nil {
			t.Errorf("the releases differ:\n%s", strings.Join(differences, "\n"))
		}
		for _, p := range planted {
			s.Exec(t, strings.Split("USE d; "+p[0], "; ")...)
			after := take()
			if found := inventory.Diff(before, after); !slices.ContainsFunc(found, func(d string) bool { return strings.HasPrefix(d, p[1]) }) {
				t.Errorf("%s: got %q, want a difference in %s", p[0], found, p[1])
			}
			before = after
		}
	}
}
