package consistency

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// server starts a real server and returns two sessions. Binary logging is disabled in both, because
// the test has no semi-sync replica to acknowledge commits.
func server(t *testing.T) (one, two *sql.Conn) {
	t.Helper()
	s := managed.Start(t, mysqld.Config{})
	session := func() *sql.Conn {
		conn, end, err := s.Session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(end)
		for _, q := range []string{"SET sql_log_bin = 0", "SET GLOBAL read_only = OFF", "SET cte_max_recursion_depth = 100000", Settings} {
			run(t, conn, q)
		}
		return conn
	}
	return session(), session()
}

func run(t *testing.T, conn *sql.Conn, query string) {
	t.Helper()
	if _, err := conn.ExecContext(t.Context(), query); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

// tables lists the test tables, which are created identically in two schemas. Each entry has the
// definition, the query that fills the table, and a statement that changes one row of the second
// copy.
var tables = []struct{ create, insert, change string }{
	{"t1 (id BIGINT PRIMARY KEY, v VARCHAR(20))", "SELECT i * 1000003 - 9000000000000000000, i FROM n", "UPDATE t1 SET v = NULL ORDER BY id LIMIT 1"},
	{"t2 (id BIGINT UNSIGNED PRIMARY KEY, f FLOAT, d DOUBLE)", "SELECT 18446744073709551615 - i, i / 3, i / 7 FROM n",
		"UPDATE t2 SET d = d + 1e-9 ORDER BY id DESC LIMIT 1"},
	{"t3 (a VARCHAR(30) COLLATE utf8mb4_0900_ai_ci, b INT, c ENUM('x','y') NULL, PRIMARY KEY (a, b))",
		"SELECT CONCAT('Ä\\'\"', i % 7), i, IF(i % 2, 'x', NULL) FROM n", "UPDATE t3 SET c = 'y' WHERE b = 5000"},
	{"t4 (h VARBINARY(16) PRIMARY KEY, t TEXT, j JSON, b BIT(9), g POINT)",
		"SELECT UNHEX(LPAD(HEX(i * 7919), 32, 'A0')), REPEAT('z', i % 99), JSON_OBJECT('i', i), i % 512, ST_SRID(POINT(i, 1), 0) FROM n",
		"UPDATE t4 SET j = JSON_OBJECT('i', 0) LIMIT 1"},
	{"t5 (at TIMESTAMP(6), n DECIMAL(20,5), v INT, PRIMARY KEY (at, n DESC))", "SELECT FROM_UNIXTIME(1700000000 + i DIV 10), -i / 3, i FROM n",
		"DELETE FROM t5 LIMIT 1"},
	{"t6 (c CHAR(10) CHARACTER SET latin1 PRIMARY KEY, v INT, w INT AS (v + 1) VIRTUAL, s INT AS (v + 2) STORED)", "SELECT CONCAT('é', i), i FROM n",
		"UPDATE t6 SET v = v + 1 LIMIT 1"},
}

// Each row of a table is in exactly one chunk. Tables with equal rows have equal checksums, and a
// single changed row is detected.
func TestChunkChecksumsDetectSingleChangedRow(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	conn, other := server(t)
	const rows = 5003
	for _, schema := range []string{"one", "two"} {
		run(t, conn, "CREATE DATABASE "+schema)
		run(t, conn, "USE "+schema)
		for _, x := range tables {
			run(t, conn, "CREATE TABLE "+x.create)
			cols := ""
			if x.create[:2] == "t6" {
				cols = " (c, v)"
			}
			run(t, conn, "INSERT INTO "+x.create[:2]+cols+
				" WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < "+fmt.Sprint(rows)+") "+x.insert)
		}
		run(t, conn, "CREATE TABLE few (v INT)")
		run(t, conn, "SET sql_generate_invisible_primary_key = OFF")
		run(t, conn, "CREATE TABLE bare (v INT)")
		run(t, conn, "INSERT INTO bare VALUES (1), (1), (NULL)")
		run(t, conn, "SET sql_generate_invisible_primary_key = ON")
	}
	list, err := Tables(t.Context(), conn)
	if err != nil || len(list) != 2*(len(tables)+2) {
		t.Fatalf("%v, %v", list, err)
	}
	for n, x := range tables {
		name := x.create[:2]
		one, chunks := total(t, conn, Table{"one", name})
		two, _ := total(t, conn, Table{"two", name})
		if one.Rows != rows || chunks != 3 || one != two {
			t.Errorf("%s: %d chunks with %+v and %+v", name, chunks, one, two)
		}
		run(t, conn, "USE two")
		run(t, conn, x.change)
		if two, _ = total(t, conn, Table{"two", name}); one == two {
			t.Errorf("%s: %s is not found", name, tables[n].change)
		}
	}
	for name, want := range map[string]uint64{"few": 0, "bare": 3} {
		if s, chunks := total(t, conn, Table{"one", name}); s.Rows != want || chunks != 1 {
			t.Errorf("%s: %d chunks with %+v", name, chunks, s)
		}
	}
	if s, err := ChunkChecksum(t.Context(), conn, Chunk{Table: Table{"one", "none"}}); err != nil || !s.Missing {
		t.Errorf("a table that is not there: %+v, %v", s, err)
	}
	gone := Chunk{Table: Table{"one", "t1"}, Range: table.Range{Key: []string{"gone"}, After: ints("1")}}
	if s, err := ChunkChecksum(t.Context(), conn, gone); err != nil || s.Unknown == "" {
		t.Errorf("a key that is not there: %+v, %v", s, err)
	}
	t.Run("Rules", func(t *testing.T) { rulesDetectChanges(t, conn) })
	t.Run("ChangesAreInScope", func(t *testing.T) { changesAreInScope(t, conn) })
	t.Run("RulesInASnapshot", func(t *testing.T) { rulesUseSnapshot(t, conn, other) })
}

// changes lists test statements, each with the system tables that it changes and the objects that
// the comparison must report.
var changes = []struct{ sql, table, who string }{
	{"CREATE USER u@'10.%' IDENTIFIED BY 'x'", "user", "'u'@'10.%'"},
	{"ALTER USER u@'10.%' IDENTIFIED BY 'y' RETAIN CURRENT PASSWORD", "user", "'u'@'10.%'"},
	{"ALTER USER u@'10.%' ACCOUNT LOCK", "user", "'u'@'10.%'"},
	{"ALTER USER u@'10.%' REQUIRE SUBJECT '/CN=u'", "user", "'u'@'10.%'"},
	{"ALTER USER u@'10.%' WITH MAX_USER_CONNECTIONS 7", "user", "'u'@'10.%'"},
	{"ALTER USER u@'10.%' PASSWORD EXPIRE INTERVAL 9 DAY", "user", "'u'@'10.%'"},
	{"ALTER USER u@'10.%' COMMENT 'mine'", "", ""},
	{"CREATE USER 'größe'", "user", "'größe'@'%'"},
	{"GRANT SELECT ON `größe`.* TO u@'10.%'", "db", "'u'@'10.%'"},
	{"GRANT SELECT ON *.* TO u@'10.%'", "user", "'u'@'10.%'"},
	{"REVOKE SELECT ON one.* FROM u@'10.%'", "user", "'u'@'10.%'"}, // a partial revoke
	{"GRANT INSERT ON two.* TO u@'10.%' WITH GRANT OPTION", "db", "'u'@'10.%'"},
	{"GRANT UPDATE ON two.few TO u@'10.%'", "tables_priv", "'u'@'10.%' on two.few"},
	{"GRANT DELETE, UPDATE (v) ON two.few TO u@'10.%'", "columns_priv tables_priv", "'u'@'10.%' on two.few"},
	{"GRANT UPDATE (v) ON one.few TO u@'10.%'", "columns_priv", "'u'@'10.%' on one.few"},
	{"GRANT ROLE_ADMIN ON *.* TO u@'10.%'", "global_grants", "'u'@'10.%'"},
	{"GRANT ROLE_ADMIN ON *.* TO u@'10.%' WITH GRANT OPTION", "global_grants", "'u'@'10.%'"},
	{"CREATE ROLE 'it''s'", "user", "'it''s'@'%'"},
	{"GRANT 'it''s' TO u@'10.%'", "role_edges", "'u'@'10.%'"},
	{"SET DEFAULT ROLE 'it''s' TO u@'10.%'", "default_roles", "'u'@'10.%'"},
	{"INSERT INTO mysql.proxies_priv (host, user, proxied_host, proxied_user) VALUES ('10.%', 'u', '%', 'it''s')", "proxies_priv", "'u'@'10.%'"},
	{"CREATE PROCEDURE two.p() SELECT 1", "ROUTINES", "procedure two.p"},
	{"ALTER PROCEDURE two.p SQL SECURITY INVOKER", "ROUTINES", "procedure two.p"},
	{"CREATE FUNCTION two.p() RETURNS INT DETERMINISTIC RETURN 1", "ROUTINES", "function two.p"},
	{"CREATE TRIGGER two.g BEFORE INSERT ON two.few FOR EACH ROW SET NEW.v = 1", "TRIGGERS", "trigger two.g"},
	{"CREATE TRIGGER two.h BEFORE INSERT ON two.few FOR EACH ROW SET NEW.v = 2", "TRIGGERS", "trigger two.h"},
	{"DROP TRIGGER two.h", "TRIGGERS", "trigger two.h"},
	{"SET NAMES latin1", "", ""},
	{"CREATE PROCEDURE two.`\xe9`() SELECT 1", "ROUTINES", "procedure two.é"},
	{"CREATE DEFINER = `\xe9`@`%` FUNCTION two.d() RETURNS INT DETERMINISTIC RETURN 1", "ROUTINES", "function two.d"},
	{"CREATE DEFINER = `\xe9`@`%` TRIGGER two.d BEFORE UPDATE ON two.few FOR EACH ROW SET NEW.v = 1", "TRIGGERS", "trigger two.d"},
	{"CREATE PROCEDURE two.l() COMMENT '\xe9' SELECT '\xe9'", "ROUTINES", "procedure two.l"},
	{"ALTER PROCEDURE two.l COMMENT 'e'", "ROUTINES", "procedure two.l"},
	{"ALTER PROCEDURE two.l SQL SECURITY INVOKER", "ROUTINES", "procedure two.l"},
	{"SET NAMES utf8mb4 COLLATE utf8mb4_bin", "", ""},
	{"CREATE PROCEDURE two.u() COMMENT 'é' SELECT 1", "ROUTINES", "procedure two.u"},
	{"ALTER PROCEDURE two.u COMMENT 'e'", "ROUTINES", "procedure two.u"},
	{"CREATE PROCEDURE two.a(n INT) SELECT 1", "PARAMETERS ROUTINES", "procedure two.a"},
	{"CREATE VIEW two.w AS SELECT v FROM two.few", "VIEWS", "view two.w"},
	{"SET sql_quote_show_create = OFF", "", ""},
	{"ALTER VIEW two.w AS SELECT v FROM two.few", "", ""},
	{"SET sql_quote_show_create = ON", "", ""},
	{"ALTER VIEW two.w AS SELECT v FROM two.few WHERE v > 0", "VIEWS", "view two.w"},
	{"CREATE EVENT two.e ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1", "EVENTS", "event two.e"},
	{"ALTER EVENT two.e DISABLE ON REPLICA", "", ""},
	{"SET sql_mode = CONCAT(@@sql_mode, ',NO_DIR_IN_CREATE')", "", ""},
	{"ALTER EVENT two.e DO SELECT 1", "", ""},
	{"ALTER EVENT two.e ON SCHEDULE EVERY 2 DAY", "EVENTS", "event two.e"},
	{"CREATE DATABASE four", "SCHEMATA", "schema four"},
	{"ALTER DATABASE four CHARSET latin1", "SCHEMATA", "schema four"},
	{"CREATE TABLE four.t (id INT PRIMARY KEY AUTO_INCREMENT, n INT, ts TIMESTAMP DEFAULT '2026-01-01')", "COLUMNS STATISTICS TABLES", "table four.t"},
	{"ALTER TABLE four.t AUTO_INCREMENT = 9", "", ""},
	{"SET time_zone = '+08:00'", "", ""},
	{"ALTER TABLE four.t FORCE", "", ""},
	{"SET time_zone = '+00:00'", "", ""},
	{"ALTER TABLE four.t ALTER n SET DEFAULT 1", "COLUMNS", "table four.t"},
	{"ALTER TABLE four.t ADD v INT AS (n + 1)", "COLUMNS", "table four.t"},
	{"ALTER TABLE four.t MODIFY v INT AS (n + 2)", "", ""}, // not reported, because row repair fixes column expressions
	{"ALTER TABLE four.t ADD KEY k (n)", "STATISTICS", "table four.t"},
	{"ALTER TABLE four.t ALTER INDEX k INVISIBLE", "STATISTICS", "table four.t"},
	{"ALTER TABLE four.t STATS_PERSISTENT = 0", "TABLES", "table four.t"},
	{"ALTER TABLE four.t ADD CONSTRAINT c CHECK (n > 0)", "CHECK_CONSTRAINTS TABLE_CONSTRAINTS", "constraint four.c, table four.t"},
	{"ALTER TABLE four.t ALTER CHECK c NOT ENFORCED", "TABLE_CONSTRAINTS", "table four.t"},
	{"ALTER TABLE four.t PARTITION BY HASH (id) PARTITIONS 2", "PARTITIONS TABLES", "table four.t"},
	{"CREATE TABLE four.g (id INT, p INT, g POINT NOT NULL SRID 0, SPATIAL s (g), UNIQUE (id), KEY (p))", "COLUMNS STATISTICS TABLES", "table four.g"},
	{"ALTER TABLE four.g ADD FOREIGN KEY (p) REFERENCES four.g (id)", "KEY_COLUMN_USAGE REFERENTIAL_CONSTRAINTS", "table four.g"},
	{`ALTER TABLE four.g SECONDARY_ENGINE_ATTRIBUTE = '{"phxsql_hidden_indexes": ["s"]}'`, "", ""},
	{"ALTER TABLE four.g ALTER INDEX s INVISIBLE", "", ""},
	{"ALTER TABLE four.g SECONDARY_ENGINE_ATTRIBUTE = ''", "STATISTICS", "table four.g"},
	{"ALTER DATABASE four READ ONLY = 1", "SCHEMATA_EXTENSIONS", "schema four"},
	{"INSERT INTO mysql.db (host, db, user) WITH RECURSIVE n AS (SELECT 0 i UNION ALL SELECT i + 1 FROM n WHERE i < 10000) SELECT '%', i, 'many' FROM n",
		"db", "'many'@'%'"},
	{"DELETE FROM mysql.db WHERE user = 'many'", "db", "'many'@'%'"},
	{"GRANT EXECUTE ON PROCEDURE two.p TO u@'10.%'", "procs_priv", "'u'@'10.%' on procedure two.p"},
	{"REVOKE EXECUTE ON PROCEDURE two.p FROM u@'10.%'", "procs_priv", "'u'@'10.%' on procedure two.p"},
	{"DROP PROCEDURE two.p", "ROUTINES", "procedure two.p"},
	{"INSERT INTO mysql.procs_priv (host, db, user, routine_name, routine_type, proc_priv) VALUES ('10.%', 'two', 'u', 'p', 'PROCEDURE', 'Execute')", "", ""},
	{"CREATE USER phxsql_agent", "user", "'phxsql_agent'@'%'"}, // compared, because the host is not localhost
	{"GRANT phxsql_agent@localhost TO u@'10.%'", "role_edges", "'u'@'10.%'"},
	{"ALTER USER 'mysql.sys'@localhost ACCOUNT UNLOCK", "user", "'mysql.sys'@'localhost'"},
	// Locally managed accounts and version-dependent reserved accounts are not compared.
	{"ALTER USER phxsql_agent@localhost IDENTIFIED BY 'other' RETAIN CURRENT PASSWORD", "", ""},
	{"ALTER USER phxsql_copy@localhost IDENTIFIED BY 'other'", "", ""},
	{"GRANT SELECT, ROLE_ADMIN ON *.* TO phxsql_copy@localhost", "", ""},
	{"GRANT SELECT ON two.few TO 'mysql.session'@localhost", "", ""},
	{"ALTER USER root@localhost IDENTIFIED BY 'other' ACCOUNT UNLOCK", "", ""},
}

// Every kind of change to an account, grant, routine or trigger is detected and named. Changes that
// members make locally are ignored.
func rulesDetectChanges(t *testing.T, conn *sql.Conn) {
	for _, u := range []string{sqladmin.AgentUser, sqladmin.CopyUser} {
		if !(account{u, ownHost}).own() {
			t.Errorf("%s is compared", u)
		}
	}
	chunks, err := RuleChunks(t.Context(), conn)
	if err != nil {
		t.Fatal(err)
	}
	sum := func() Result {
		t.Helper()
		res, err := (&reader{Session: conn}).sumAll(t.Context(), chunks, 1e6, true)
		if err != nil {
			t.Fatal(err)
		}
		for i, s := range res.Sums {
			if s.Unknown != "" {
				t.Fatalf("%v is unknown: %s", chunks[i].Table, s.Unknown)
			}
		}
		return res
	}
	before := sum()
	before.Node = 1
	for _, c := range changes {
		run(t, conn, c.sql)
		after := sum()
		after.Node = 2
		var tables, who []string
		for _, d := range Judge(len(chunks), []Result{before, after}, 1) {
			tables = append(tables, chunks[d.Chunk].Name)
			who = append(who, d.Names...)
			if want := slices.Contains([]string{"procs_priv", "columns_priv"}, chunks[d.Chunk].Name) ||
				strings.HasSuffix(chunks[d.Chunk].Rule, revokeRule); chunks[d.Chunk].Advisory() != want {
				t.Errorf("%v: advisory is not %v", chunks[d.Chunk].Table, want)
			}
		}
		slices.Sort(tables)
		slices.Sort(who)
		if got := strings.Join(slices.Compact(tables), " "); got != c.table || strings.Join(slices.Compact(who), ", ") != c.who {
			t.Errorf("%s: %q of %q differ, want %q of %q", c.sql, got, who, c.table, c.who)
		}
		before = after
		before.Node = 1
	}
	unknownToOthers(t, conn, chunks)
}

// rulesUseSnapshot checks that accounts and definitions are read from the snapshot, unaffected by
// later statements, and that reading them does not block those statements.
func rulesUseSnapshot(t *testing.T, conn, other *sql.Conn) {
	for _, q := range []string{"CREATE DATABASE three", "CREATE TABLE three.t (v INT)",
		"CREATE TRIGGER three.g BEFORE INSERT ON three.t FOR EACH ROW SET NEW.v = 1",
		"CREATE PROCEDURE three.p() SELECT 1", "CREATE USER x", "GRANT EXECUTE ON PROCEDURE three.p TO x"} {
		run(t, conn, q)
	}
	chunks, err := RuleChunks(t.Context(), other)
	if err != nil {
		t.Fatal(err)
	}
	sum := func() Result {
		t.Helper()
		res, err := (&reader{Session: other}).sumAll(t.Context(), chunks, 1e6, true)
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	run(t, other, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
	before := sum()
	run(t, conn, "SET lock_wait_timeout = 1")
	for _, q := range []string{
		"CREATE USER y", "GRANT SELECT ON three.t TO x", "CREATE ROLE z", "GRANT z TO x", "SET DEFAULT ROLE z TO x", "GRANT EXECUTE ON PROCEDURE three.p TO y",
		"CREATE PROCEDURE three.q() SELECT 1", "DROP PROCEDURE three.p", "CREATE TRIGGER three.h BEFORE INSERT ON three.t FOR EACH ROW SET NEW.v = 2",
		"ALTER TABLE three.t ADD w INT, ADD KEY (v)", "CREATE VIEW three.v AS SELECT 1", "RENAME TABLE three.t TO three.u",
		"DROP TRIGGER three.g", "DROP USER x", "DROP DATABASE three",
	} {
		run(t, conn, q)
		if diff := cmp.Diff(before, sum()); diff != "" {
			t.Errorf("%s: %s", q, diff)
		}
	}
	run(t, other, "COMMIT")
	before.Node = 1
	if len(Judge(len(chunks), []Result{before, sum()}, 1)) == 0 {
		t.Error("no change is visible after the snapshot ends")
	}
}

// unknownToOthers checks the cases in which a member cannot compare accounts or object definitions:
// it does not know the requested kind of comparison, or has a different MySQL version.
// In each case, the member must report an unknown checksum.
func unknownToOthers(t *testing.T, conn *sql.Conn, chunks []Chunk) {
	for _, p := range chunks {
		for _, change := range []func(*Chunk){
			func(p *Chunk) { p.Rule = "accounts/0" },
			func(p *Chunk) { p.Engine = "8.4.0" },
			func(p *Chunk) { p.Name = "password_history" },
		} {
			other := p
			change(&other)
			if s, _, err := sumRule(t.Context(), &reader{Session: conn}, other); err != nil || s.Unknown == "" {
				t.Errorf("%+v: %+v, %v", other, s, err)
			}
		}
	}
}

// total combines the checksums of all chunks of a table.
func total(t *testing.T, conn *sql.Conn, table Table) (sum Sum, chunks int) {
	t.Helper()
	from := Cursor{Table: table}
	for add := ""; ; chunks++ {
		p := nextChunk(t, conn, from, ChunkRows)
		s, err := ChunkChecksum(t.Context(), conn, p)
		if err != nil || s.Unknown != "" {
			t.Fatalf("%v %v: %+v %v", table, p, s, err)
		}
		add += s.Add + " "
		sum.Rows = sum.Rows + s.Rows
		sum.Xor = sum.Xor ^ s.Xor
		sum.Add = add
		sum.Shape = s.Shape
		if from = (Cursor{Table: table, Key: p.Key, After: p.Through}); from.After == nil {
			return sum, chunks + 1
		}
	}
}
