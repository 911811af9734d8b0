package restore

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// objectsOfB lists the views, stored programs and foreign keys of the database b.
const objectsOfB = `SELECT GROUP_CONCAT(n ORDER BY n SEPARATOR ' ') FROM (
	SELECT BINARY table_name n FROM information_schema.views WHERE table_schema = 'b' UNION ALL
	SELECT BINARY routine_name FROM information_schema.routines WHERE routine_schema = 'b' UNION ALL
	SELECT BINARY trigger_name FROM information_schema.triggers WHERE trigger_schema = 'b' UNION ALL
	SELECT BINARY event_name FROM information_schema.events WHERE event_schema = 'b' UNION ALL
	SELECT BINARY constraint_name FROM information_schema.referential_constraints WHERE constraint_schema = 'b') x`

// schemaCase changes the database a, which is then restored as b.
type schemaCase struct{ setup, objects, warning string }

var connectedSchemas = []schemaCase{
	{"ALTER TABLE t ADD CONSTRAINT k1 FOREIGN KEY (n) REFERENCES live.u (id) ON DELETE CASCADE, ADD CONSTRAINT k2 FOREIGN KEY (n) REFERENCES a.t (id), " +
		"ADD CONSTRAINT k3 FOREIGN KEY (id) REFERENCES live.u (id), ADD CONSTRAINT k4 FOREIGN KEY (n) REFERENCES live.u (id)", "k2", "CONSTRAINT `k4`"},
	{"ALTER TABLE live.u ADD FOREIGN KEY (id) REFERENCES a.t (id)", "", ""},
	{"ALTER TABLE live.u ADD FOREIGN KEY (id) REFERENCES b.t (id)", "", `from "live.u" to "b.t"`},
	{"CREATE TRIGGER live.g AFTER DELETE ON live.u FOR EACH ROW DELETE FROM b.t", "", `trigger "live.g" may use`},
	{"CREATE TRIGGER g AFTER DELETE ON t FOR EACH ROW DELETE FROM live.u", "", "ON `t` FOR EACH ROW"},
	{"CREATE PROCEDURE p() DELETE FROM live.u; CREATE TRIGGER g AFTER DELETE ON t FOR EACH ROW CALL p", "", `uses the procedure "p"`},
	{"CREATE VIEW v AS TABLE live.u; CREATE VIEW w AS TABLE v; CREATE VIEW x AS SELECT live.n FROM t live", "x", `"b.w" is not restored`},
	{"CREATE VIEW v AS TABLE live.u; CREATE PROCEDURE p() SELECT 1 FROM t, v; CREATE PROCEDURE q() SELECT v.n FROM t v", "q", `uses the view "v"`},
	{"ALTER TABLE t ADD KEY (n) INVISIBLE, ADD FOREIGN KEY (id) REFERENCES live.u (id)", "", "without a foreign key"},
	{"CREATE PROCEDURE p() SHOW TABLES FROM live; CREATE PROCEDURE q() GRANT SELECT ON live.* TO u", "", `"b.p" is not restored`},
	{"CREATE FUNCTION live.n() RETURNS INT NO SQL RETURN 1; CREATE VIEW v AS SELECT live.n() x", "", `"live"`},
	{"CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DROP DATABASE IF EXISTS live", "", `"live"`},
	{"CREATE PROCEDURE p() DELETE FROM a.t", "", `names the database "a"`},
	{"CREATE TABLE a (t INT); CREATE PROCEDURE p() DELETE FROM a.t", "", `names the database "a"`},
	{"CREATE PROCEDURE p() PREPARE s FROM 'DELETE FROM `a`.t'; CREATE PROCEDURE q() PREPARE s FROM 'DELETE FROM t'", "q", `"a"`},
	{"CREATE PROCEDURE p() PREPARE s FROM @text", "", "any database"},
	{"CREATE DATABASE é; SET NAMES latin1; CREATE PROCEDURE p() DELETE FROM `\xe9`.t; SET NAMES utf8mb4", "", "names the database"},
}

var legacySchemas = []schemaCase{
	{"ALTER TABLE t ADD d DATE NOT NULL DEFAULT '0000-00-00', ADD s TIMESTAMP NOT NULL DEFAULT 0, ADD e ENUM('a', 'a')", "", ""},
	{"SET sql_mode = 'ANSI,ALLOW_INVALID_DATES'; ALTER TABLE t ADD d DATE DEFAULT '2001-02-30', ADD s TEXT AS (id || n) STORED, ADD r REAL", "", ""},
	{"ALTER TABLE t ADD s TIMESTAMP NOT NULL; SET GLOBAL explicit_defaults_for_timestamp = OFF", "", ""},
	{"ALTER TABLE t ADD KEY (n); CREATE TABLE c (n INT, CONSTRAINT k FOREIGN KEY (n) REFERENCES t (n))", "k", ""},
	{"ALTER TABLE t ADD CONSTRAINT k FOREIGN KEY (n) REFERENCES gone (n), ADD CHECK (n > 5) NOT ENFORCED", "k", ""},
	{"CREATE DEFINER = gone VIEW v AS TABLE t; CREATE DEFINER = gone TRIGGER g BEFORE INSERT ON t FOR EACH ROW DO 1; " +
		"CREATE DEFINER = gone PROCEDURE p() DO 1; CREATE DEFINER = gone EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1", "e g p v", ""},
	{"CREATE VIEW v AS TABLE t; CREATE VIEW w AS TABLE v; ALTER DEFINER = gone VIEW v AS TABLE t", "v", `"b.w" is not restored`},
	{"CREATE VIEW v AS TABLE t; CREATE VIEW w AS TABLE v; ALTER TABLE t DROP n", "", `"b.w" is not restored`},
	{"CREATE TABLE x (n INT); CREATE VIEW v AS TABLE x; DROP TABLE x", "", `"b.v" is not restored`},
	{"CREATE FUNCTION f() RETURNS INT NO SQL RETURN 1; CREATE VIEW v AS SELECT f(); DROP FUNCTION f", "", `"b.v" is not restored`},
	{"CREATE VIEW v AS SELECT id, COUNT(*) FROM t GROUP BY n", "v", ""},
	{"CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 1; ALTER TABLE t DROP n", "", `"b.g" is not restored`},
	{"ALTER TABLE t DROP PRIMARY KEY; SET GLOBAL sql_require_primary_key = ON", "", "my_row_id"},
	{"ALTER TABLE t DROP PRIMARY KEY; SET GLOBAL sql_generate_invisible_primary_key = ON", "", "my_row_id"},
	{"DROP TABLE t; CREATE TABLE t (n INT) ROW_FORMAT = COMPACT KEY_BLOCK_SIZE = 8; CREATE TABLE f (n INT) ROW_FORMAT = FIXED", "", ""},
	{"SET GLOBAL sql_quote_show_create = OFF", "", ""},
}

func TestCopyOfAnySchemaIsIndependent(t *testing.T) {
	testenv.OnlyFull(t)
	s, conn := serverWithSession(t)
	for name, cases := range map[string][]schemaCase{"connected": connectedSchemas, "legacy": legacySchemas} {
		for _, c := range cases {
			t.Run(name, func(t *testing.T) { c.check(t, s, conn) })
		}
	}
}

func (c schemaCase) check(t *testing.T, s *mysqld.Server, conn *sql.Conn) {
	t.Log(c.setup)
	run(t, conn, "SET sql_mode = '', foreign_key_checks = OFF, innodb_strict_mode = OFF, restrict_fk_on_non_standard_key = OFF",
		"SET GLOBAL sql_require_primary_key = OFF, sql_generate_invisible_primary_key = OFF, explicit_defaults_for_timestamp = ON, sql_quote_show_create = ON",
		"DROP DATABASE IF EXISTS a", "DROP DATABASE IF EXISTS b", "DROP DATABASE IF EXISTS live", "CREATE DATABASE a", "CREATE DATABASE live", "USE a",
		"CREATE TABLE t (id INT PRIMARY KEY, n INT)", "INSERT t VALUES (1, 1)", "CREATE TABLE live.u (id INT PRIMARY KEY)", "INSERT live.u VALUES (1)")
	run(t, conn, strings.Split(c.setup, "; ")...)
	l, err := NewDatabaseLoader(dialer(t, s, 0, 0), "b")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	res, err := l.Copy(t.Context(), s, "a", ignoreProgress)
	objects, warnings := queryText(t, conn, objectsOfB), strings.Join(res.Warnings, "\n")
	if err != nil || objects != c.objects || !strings.Contains(warnings, c.warning) || (c.warning == "" && warnings != "") {
		t.Fatalf("objects %q, warnings %s, error %v", objects, warnings, err)
	}
	if err := restoreTable(t, s, table.Name{Schema: "a", Name: "t"}, table.Name{Schema: "b", Name: "single"}); err != nil {
		t.Fatal(err)
	}
	const columns = `SELECT GROUP_CONCAT(JSON_ARRAY(column_name, column_type, column_default, extra) ORDER BY ordinal_position)
		FROM information_schema.columns WHERE table_schema = ? AND table_name = ? AND column_name <> 'my_row_id'`
	for _, name := range []string{"t", "single"} {
		if got, want := queryText(t, conn, columns, "b", name), queryText(t, conn, columns, "a", "t"); got != want {
			t.Errorf("%s has the columns %s, want %s", name, got, want)
		}
	}
	if c.warning == "" {
		tablegen.RequireEqual(t, tablegen.Images(t, conn, "a", "t"), tablegen.Images(t, conn, "b", "t"))
	}
}

func TestDroppedTablespaceIsOmitted(t *testing.T) {
	c := tableCopy{create: "CREATE TABLE `t` (`tablespace` int) /*!50100 TABLESPACE `a b` */ ENGINE=InnoDB"}
	missing := &mysql.MySQLError{Number: wire.CodeNoSuchTablespace}
	if !c.adapt(missing) || c.create != "CREATE TABLE `t` (`tablespace` int) /*!50100 */ ENGINE=InnoDB" || c.adapt(missing) {
		t.Error(c.create)
	}
}
