package restore

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

var shopObjects = []string{
	"CREATE DATABASE shop COLLATE latin1_german1_ci", "USE shop", "SET GLOBAL event_scheduler = OFF",
	"CREATE PROCEDURE early(s VARCHAR(9)) SELECT s", "ALTER DATABASE shop COLLATE utf8mb4_bin",
	"CREATE TABLE users (id INT AUTO_INCREMENT PRIMARY KEY, boss INT, best INT, FOREIGN KEY (boss) REFERENCES users (id) ON DELETE SET NULL, CHECK (best > 0))",
	"CREATE TABLE orders (id INT PRIMARY KEY, buyer INT, n INT, CONSTRAINT bought FOREIGN KEY (buyer) REFERENCES users (id) ON DELETE CASCADE)",
	"ALTER TABLE users ADD FOREIGN KEY (best) REFERENCES orders (id)",
	"INSERT INTO users (boss) VALUES (NULL), (1), (1)", "DELETE FROM users WHERE id = 3", "INSERT INTO orders VALUES (1, 1, 1)",
	"CREATE FUNCTION twice(n INT) RETURNS INT DETERMINISTIC COMMENT 'é' RETURN n * 2 + LENGTH('👍') - 4",
	"CREATE TRIGGER a BEFORE INSERT ON orders FOR EACH ROW SET NEW.n = twice(NEW.n)",
	"CREATE TRIGGER shop.b BEFORE INSERT ON shop.orders FOR EACH ROW PRECEDES a SET NEW.n = NEW.n + 1",
	"CREATE TABLE shop (id INT PRIMARY KEY)", "CREATE VIEW namesake AS SELECT id FROM shop",
	"CREATE VIEW z AS SELECT twice(n) AS n, 'é👍' AS s FROM orders", "CREATE SQL SECURITY INVOKER VIEW y AS SELECT * FROM z",
	"/*!90200 CREATE LIBRARY prices LANGUAGE JAVASCRIPT AS 'export const vat = 19' */",
	"/*!90200 CREATE FUNCTION gross() RETURNS INT NO SQL LANGUAGE JAVASCRIPT USING (prices) AS 'return prices.vat' */",
	"SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES', time_zone = '+08:00'", "SET NAMES latin1",
	"CREATE FUNCTION \"on\"() RETURNS TEXT DETERMINISTIC RETURN '\xe9\\'", "CREATE VIEW latin AS SELECT '\xe9' AS s",
	"CREATE TRIGGER \"on\" AFTER UPDATE ON \"users\" FOR EACH ROW SET @s = '\xe9\\'",
	"CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS '2026-01-01' COMMENT 'ENABLE' DO DELETE FROM orders",
	"CREATE TABLE `\xe9` (n INT)", "CREATE TRIGGER `t\xe9` BEFORE INSERT ON `\xe9` FOR EACH ROW SET @s = '\xe9'",
	"CREATE FUNCTION `f\xe9`(`\xe9` CHAR(1)) RETURNS ENUM('\xe9') DETERMINISTIC COMMENT '\xe9' RETURN `\xe9`",
	"CREATE EVENT `e\xe9` ON SCHEDULE EVERY 1 DAY STARTS '2026-01-01' COMMENT '\xe9' DO SET @s = '\xe9'",
	`CREATE PROCEDURE slash() COMMENT 'C:\new' DO 1`,
	"SET sql_mode = 'HIGH_NOT_PRECEDENCE'", "CREATE EVENT high ON SCHEDULE EVERY 1 DAY STARTS '2026-01-01' DO DO 1",
	"SET NAMES gbk, sql_mode = ''", "CREATE PROCEDURE `\xd6\xd0`(s ENUM('\x95\x5c')) COMMENT '\xd6\xd0\n)' SELECT '\x95\x5c'",
	"SET NAMES utf8mb4", tablegen.Settings,
}

// dictionary returns a description of a database from information_schema, without the database's
// name.
func dictionary(t *testing.T, conn *sql.Conn, schema string) string {
	t.Helper()
	run(t, conn, "SET group_concat_max_len = 10000000")
	const session = "definer, sql_mode, character_set_client, collation_connection, database_collation"
	var text strings.Builder
	for _, q := range [][3]string{
		{"schemata", "schema_name", "default_collation_name"},
		{"tables", "table_schema", "table_name, auto_increment, table_collation, table_comment, row_format"},
		{"columns", "table_schema", "table_name, column_name, column_type, collation_name, column_default, extra"},
		{"statistics", "table_schema", "table_name, index_name, seq_in_index, column_name"},
		{"table_constraints", "table_schema", "table_name, constraint_name, constraint_type"},
		{"referential_constraints", "unique_constraint_schema", "table_name, constraint_name, referenced_table_name, unique_constraint_name, delete_rule"},
		{"triggers", "trigger_schema", "trigger_name, event_object_table, action_order, action_statement, " + session},
		{"routines", "routine_schema", "routine_name, routine_definition, routine_comment, " + session},
		{"parameters", "specific_schema", "specific_name, parameter_name, dtd_identifier, collation_name"},
		{"views", "table_schema", "table_name, definer, security_type, collation_connection"},
		{"events", "event_schema", "event_name, event_definition, time_zone, starts, event_comment, " + session},
	} {
		text.WriteString(queryText(t, conn, fmt.Sprintf(`SELECT GROUP_CONCAT(line, '\n' ORDER BY line)
			FROM (SELECT CONCAT(JSON_ARRAY(%[3]s)) line FROM information_schema.%[1]s WHERE %[2]s = ?) x`, q[0], q[1], q[2]), schema))
	}
	return text.String()
}

func restoreDatabase(t *testing.T, source *mysqld.Server, cluster *mysql.Config, from, into string) error {
	t.Helper()
	l, err := NewDatabaseLoader(cluster, into)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.session.Pause = time.Millisecond
	_, err = l.Copy(t.Context(), source, from, ignoreProgress)
	return err
}

// A database is restored with all its objects, although connections fail at random points.
func TestDatabaseIsRestoredWithAllObjects(t *testing.T) {
	s, conn := serverWithSession(t)
	run(t, conn, shopObjects...)
	names := []string{"users", "orders"}
	for i := range uint64(6) {
		g := tablegen.Generate(testenv.Seed(t, 1) + i)
		g.Load(t, conn, "shop")
		names = append(names, g.Name)
	}
	if err := restoreDatabase(t, s, dialer(t, s, 60, 0), "shop", "new shop"); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(dictionary(t, conn, "shop"), dictionary(t, conn, "new shop")); diff != "" {
		t.Error(diff)
	}
	for _, name := range names {
		tablegen.RequireEqual(t, tablegen.Images(t, conn, "shop", name), tablegen.Images(t, conn, "new shop", name))
	}
	run(t, conn, "DROP DATABASE shop", "USE `new shop`", "INSERT INTO users () VALUES ()",
		"INSERT INTO orders VALUES (2, 4, 10)", "DELETE FROM users WHERE id = 1")
	for query, want := range map[string]string{
		"SELECT GROUP_CONCAT(n, s) FROM y": "44é👍", "SELECT COUNT(boss) FROM users": "0", "SELECT CONCAT(s, `on`()) FROM latin": `éé\`,
		"SELECT status FROM information_schema.events": "DISABLED",
	} {
		if got := queryText(t, conn, query); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}

func TestRestoreDatabaseReportsWhyItFails(t *testing.T) {
	s, conn := serverWithSession(t)
	for _, c := range []struct{ setup, message, remaining string }{
		{"DROP DATABASE a", "there was no database a", ""},
		{"CREATE DATABASE b; CREATE TABLE b.mine (id INT)", "not empty", "b mine"},
		{"SET NAMES latin1; CREATE PROCEDURE a.p() DO 1; SET NAMES utf8mb4; ALTER PROCEDURE a.p COMMENT '中'", "latin1 cannot represent", "b t"},
		{"SET time_zone = '+00:07'; INSERT INTO a.t (at) VALUES ('2026-01-01')", "cannot be copied exactly", ""},
		{"CREATE EVENT a.e ON SCHEDULE EVERY 1 DAY DISABLE DO TRUNCATE mysql.slow_log", "can change the mysql schema", "b t"},
	} {
		run(t, conn, "DROP DATABASE IF EXISTS a", "DROP DATABASE IF EXISTS b", "CREATE DATABASE a",
			"CREATE TABLE a.t (at TIMESTAMP PRIMARY KEY, wall DATETIME AS (at) STORED)")
		run(t, conn, strings.Split(c.setup, "; ")...)
		err := restoreDatabase(t, s, dialer(t, s, 0, 0), "a", "b")
		remaining := queryText(t, conn, `SELECT GROUP_CONCAT(CONCAT_WS(' ', schema_name, table_name)) FROM information_schema.schemata
			LEFT JOIN information_schema.tables ON table_schema = schema_name WHERE schema_name = 'b'`)
		if err == nil || !strings.Contains(err.Error(), c.message) || remaining != c.remaining {
			t.Errorf("%s: got %v with %q remaining", c.setup, err, remaining)
		}
	}
	checkWarnings(t, s, conn)
}

// checkWarnings restores a database that causes three warnings. A scheduled event has expired, a
// row refers to a missing parent row in another database, and a foreign key refers to a missing
// table.
func checkWarnings(t *testing.T, s *mysqld.Server, conn *sql.Conn) {
	t.Helper()
	run(t, conn, "DROP DATABASE a", "DROP DATABASE b", "CREATE DATABASE a", "CREATE DATABASE crm", "SET GLOBAL event_scheduler = OFF",
		"CREATE TABLE crm.users (id INT PRIMARY KEY)", "INSERT INTO crm.users VALUES (1)", "SET foreign_key_checks = OFF",
		`CREATE TABLE a.t (id INT PRIMARY KEY, u INT, g INT, f FLOAT DEFAULT 16777215,
			FOREIGN KEY (u) REFERENCES crm.users (id), FOREIGN KEY (g) REFERENCES crm.gone (id))`,
		"INSERT INTO a.t (id, u) VALUES (1, 1), (2, 2), (3, NULL)",
		"SET timestamp = 1000000000", "CREATE EVENT a.once ON SCHEDULE AT '2002-01-01' DO DO 1", "SET timestamp = DEFAULT",
		"CREATE EVENT a.daily ON SCHEDULE EVERY 1 DAY DO DO 1")
	l, err := NewDatabaseLoader(dialer(t, s, 0, 0), "b")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.KeepReferences = true
	res, err := l.Copy(t.Context(), s, "a", ignoreProgress)
	if err != nil || len(res.Events) != 1 || len(res.Warnings) != 3 {
		t.Fatalf("%+v, %v", res, err)
	}
	for _, want := range []string{`"b.once" is not restored`, `1 rows of "b.t" refer to rows that "crm.users" lacks`, `"crm.gone" is not verified`} {
		if !strings.Contains(strings.Join(res.Warnings, "\n"), want) {
			t.Errorf("no warning %s in %q", want, res.Warnings)
		}
	}
	if got := queryText(t, conn, "SELECT DEFAULT(f) + 0e0 FROM b.t LIMIT 1"); got != "16777215" && got != "1.6777215e+07" {
		t.Errorf("the FLOAT default is %s", got)
	}
}

// A server starts even if a table's file or encryption key is missing, so the restore must find such
// tables itself.
func TestUnreadableTablesAreReported(t *testing.T) {
	testenv.OnlyFull(t)
	s, conn := serverWithSession(t)
	run(t, conn, "CREATE DATABASE a", "CREATE TABLE a.lost (id INT PRIMARY KEY)", "CREATE TABLE a.discarded (id INT PRIMARY KEY)",
		"ALTER TABLE a.discarded DISCARD TABLESPACE")
	if err := checkReadable(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(queryText(t, conn, "SELECT @@datadir"), "a", "lost.ibd")
	if err := errors.Join(s.Shutdown(t.Context()), os.Remove(file), s.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := checkReadable(t.Context(), s); !errors.Is(err, errUnreadable) || !strings.Contains(err.Error(), ": a.lost: ") {
		t.Errorf("got %v", err)
	}
}
