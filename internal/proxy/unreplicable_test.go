package proxy

import (
	"errors"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestUnreplicableStatementsAreRefused(t *testing.T) {
	master, s := masterNode(t, func(opt *Options) { realMysqld(t).withTracking(t, opt) })
	s.Exec(t, `CREATE DATABASE review; CREATE TABLE review.t (id INT PRIMARY KEY, discard INT); CREATE TABLE review.faces (e ENUM('😀'));
		CREATE USER creator@localhost IDENTIFIED BY 'creator'; GRANT SELECT ON t.* TO creator@localhost;
		GRANT SELECT, UPDATE, DELETE ON mysql.* TO creator@localhost;
		GRANT CREATE USER ON *.* TO creator@localhost; `+
		`GRANT SELECT, INSERT, UPDATE, CREATE, CREATE TEMPORARY TABLES, ALTER, DROP, CREATE ROUTINE, EVENT ON review.* TO creator@localhost;
		CREATE ROLE routines, nothing; GRANT EXECUTE, ALTER ROUTINE ON review.* TO routines; GRANT routines, nothing TO creator@localhost`)
	defer s.Exec(t, "DROP DATABASE review; DROP USER IF EXISTS creator@localhost, routines, nothing, certified")
	db := openDB(t, master.rw, "creator", func(c *mysql.Config) { c.MultiStatements, c.DBName = true, "review" })
	db.SetMaxIdleConns(0)
	var version string
	if err := db.QueryRowContext(t.Context(), "SELECT @@version").Scan(&version); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		before, statement string
		refused           bool
	}{
		{"DO 0", "ALTER TABLE t DISCARD TABLESPACE", true},
		{"DO 0", "SET sql_notes = 0, @@session.innodb_ft_ignore_stopwords = ON", true},
		{"DO 0", "ALTER TABLE review.t ALGORITHM = DEFAULT, IMPORT PARTITION p TABLESPACE", true},
		{"DO 0", "UPDATE t, mysql.user u SET u.Super_priv = 'Y'", true},
		{"USE mysql", "DELETE FROM user WHERE FALSE", true},
		{"SET @s = CONCAT('DELETE FROM mysql.db', ' LIMIT 1')", "PREPARE p FROM @s", true},
		{"SET @s = CONCAT('SELECT * FROM mysql.db', ' LIMIT 1')", "PREPARE p FROM @s", false},
		{"DO 0", "UPDATE t, mysql.user u SET id = 1 WHERE u.user = ''", false},
		{"DO 0", "ALTER TABLE t DROP discard, ADD import INT", false},
		{"DO 0", "ALTER TABLE t ADD (n INT, made_by BIGINT DEFAULT (1 + Connection_ID()))", true},
		{"ALTER TABLE t ADD connection_id BIGINT", "ALTER TABLE t ALTER connection_id SET DEFAULT (CONNECTION_ID())", false},
		{"DO 0", `CREATE USER certified REQUIRE ISSUER 'O''Hara'`, true},
		{"DO 0", `ALTER USER certified REQUIRE ISSUER 'c' AND SUBJECT 'a\\, b'`, true},
		{"DO 0", `CREATE USER certified REQUIRE SUBJECT 'a' CIPHER 'TLS_AES_128_GCM_SHA256'`, true},
		{"DO 0", `CREATE USER certified REQUIRE SUBJECT 'a' COMMENT 'O''Hara'`, false},
		{"DO 0", "ALTER USER certified IDENTIFIED BY ''", strings.HasPrefix(version, "8.")},
		{"DO 0", "CREATE USER IF NOT EXISTS certified IDENTIFIED BY ''", false},
		{"SET sql_mode = ANSI", "CREATE TABLE a (id INT) CHARSET latin1 SELECT 1", true},
		{"SET sql_mode = ANSI", "CREATE TABLE a COMMENT 'c' AS (SELECT 1)", true},
		{"SET sql_mode = ANSI", "CREATE TABLE b ENGINE = InnoDB CHARSET utf8mb4 SELECT 1", false},
		{"SET sql_mode = ANSI", "CREATE TABLE c (id INT) CHARSET latin1 PARTITION BY LIST (id) (PARTITION p VALUES IN (1))", false},
		{"SET sql_mode = ANSI_QUOTES", "CREATE TABLE d CHARSET latin1 SELECT 1", false},
		{"DO 0", "CREATE TABLE a (id INT, e ENUM('a', '\U0001F600')) SELECT 1", true},
		{"DO 0", "CREATE TABLE a SELECT * FROM review.faces", true},
		{"DO 0", "CREATE TABLE a (TABLE faces)", true},
		{"DO 0", "CREATE TABLE a (f FLOAT DEFAULT -3.1415927) SELECT 1", true},
		{"SET sql_mode = NO_BACKSLASH_ESCAPES", `CREATE TABLE a (s TEXT DEFAULT (CONCAT('\n'))) SELECT 1`, true},
		{"DO 0", "CREATE TABLE g (f FLOAT DEFAULT 0.00314159, d DOUBLE DEFAULT 3.1415927, e ENUM('?') COMMENT '\U0001F600') SELECT id FROM t", false},
		{"CREATE TEMPORARY TABLE x LIKE faces", "CREATE TABLE h LIKE x", true},
		{"DO 0", "CREATE TABLE h LIKE faces", false},
		{"CREATE TEMPORARY TABLE x LIKE faces", "CREATE TABLE a SELECT * FROM x", true},
		{"CREATE TEMPORARY TABLE x LIKE faces", "CREATE TABLE a (TABLE review.x)", true},
		{"CREATE TEMPORARY TABLE x (S SET('?', 'b', '\U0001F600') CHARSET utf16 NOT NULL)", "CREATE TABLE a SELECT id, `s` FROM t, (x)", true},
		{"CREATE TEMPORARY TABLE x LIKE faces; SET sql_mode = ANSI, sql_select_limit = 0", "CREATE TABLE a SELECT x.* FROM t JOIN x", true},
		{"CREATE TEMPORARY TABLE x (n INT, e ENUM('\U0001F600'))", "CREATE TABLE i SELECT n, n * 2 m, COUNT(*) c FROM x GROUP BY n", false},
		{"CREATE TEMPORARY TABLE x (e ENUM('a', '?'), s SET('?', 'b?'))", "CREATE TABLE j SELECT * FROM x", false},
		{"CREATE TEMPORARY TABLE x (e ENUM('a', '?'))", "CREATE TABLE k LIKE x", false},
		{"CREATE TEMPORARY TABLE x (e ENUM('\U0001F600'))", "CREATE TABLE a SELECT e FROM x", true},
		{"DO 0", "CREATE TEMPORARY TABLE t SELECT * FROM t; CREATE TABLE m SELECT * FROM t", false},
		{"SET NAMES gb18030", "CREATE TABLE a (e ENUM('\x94\x39\xfc\x36')) SELECT 1", true},
		{"DO 0", "CREATE TABLE a (e ENUM(0xF09F9880)) SELECT 1", true},
		{"DO 0", "CREATE TABLE a (e SET(X'61F09F9880')) SELECT 1", true},
		{"DO 0", "CREATE TABLE a (f FLOAT DEFAULT +3.1415927) SELECT 1", true},
		{"DO 0", "CREATE TABLE a (f FLOAT DEFAULT 0x123457) SELECT 1", true},
		{"SET sql_mode = REAL_AS_FLOAT", "CREATE TABLE a (f REAL DEFAULT 3.1415927) SELECT 1", true},
		{"DO 0", "CREATE TABLE l (e ENUM(0x61), f FLOAT DEFAULT +3.14159, r REAL DEFAULT 3.1415927, h FLOAT DEFAULT 0xF423F) SELECT 1", false},
		{"DO 0", "CREATE EVENT e ON SCHEDULE AT SYSDATE() + INTERVAL 1 DAY DO DO 1", true},
		{"DO 0", "CREATE EVENT e ON SCHEDULE AT NOW() + INTERVAL LENGTH(USER()) DAY DO DO 1", true},
		{"DO 0", "CREATE EVENT e ON SCHEDULE AT NOW() + INTERVAL `connection_id`() DAY DO DO 1", true},
		{"DO 0", "CREATE EVENT e ON SCHEDULE AT NOW() + INTERVAL 1 DAY DO DO SYSDATE()", false},
		{"DO 0", "ALTER EVENT e ON SCHEDULE EVERY CONNECTION_ID() DAY", true},
		{"SET NAMES latin1; CREATE TEMPORARY TABLE x (\xe9 INT)", "CREATE TABLE e LIKE x", true},
		{"SET sql_mode = NO_BACKSLASH_ESCAPES; CREATE TEMPORARY TABLE x (a ENUM('\\'))", "CREATE TABLE e (LIKE review.x)", true},
		{"SET NAMES latin1; CREATE TEMPORARY TABLE x (a INT)", "CREATE TABLE e LIKE x", false},
		{"SET sql_mode = ANSI; CREATE TEMPORARY TABLE x (a INT) COMMENT 'c'", "CREATE TABLE a LIKE x", true},
		{"SET sql_mode = ANSI", "CREATE TABLE f LIKE t", false},
		{"SET ROLE routines", "CREATE PROCEDURE p () DO 1", true},
		{"SET ROLE ALL", "CREATE FUNCTION review.f () RETURNS INT BEGIN RETURN 1; END", true},
		{"SET ROLE nothing", "CREATE PROCEDURE p () DO 1", false},
		{"XA START 'a', 'b', 0x80000000; XA END 'a', 'b', 0x80000000", "XA PREPARE 'a', 'b', 0x80000000", true},
		{"XA START 'a', 'b', 4294967297; XA END 'a', 'b', 4294967297", "XA PREPARE 'a', 'b', 4294967297", true},
		{"XA START 'c', '', 2147483647; XA END 'c', '', 2147483647", "XA PREPARE 'c', '', 2147483647; XA COMMIT 'c', '', 2147483647", false},
	} {
		forms := []string{"text"}
		// Also send the setup and the statement together, as one multi-statement command. Skip this
		// form if the setup changes how the statement is parsed.
		if c.refused && !strings.Contains(c.before, "SET NAMES") && !strings.Contains(c.before, "BACKSLASH") {
			forms = append(forms, "together")
		}
		// Skip the prepared forms for statements that the server cannot prepare.
		if c.refused && !strings.HasPrefix(c.before, "SET ROLE") && !strings.HasPrefix(c.before, "XA") && !strings.HasPrefix(c.statement, "PREPARE") &&
			!strings.Contains(c.statement, "EVENT") && !strings.Contains(c.statement, "ignore_stopwords") {
			forms = append(forms, "binary", "PREPARE")
		}
		for _, form := range forms {
			conn, err := db.Conn(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			text := c.statement
			if form == "together" {
				text = c.before + "; " + text
			} else if _, err := conn.ExecContext(t.Context(), c.before); err != nil {
				t.Fatal(err)
			}
			if form == "PREPARE" {
				text = "PREPARE s FROM " + sqltext.Mode{NoBackslashEscapes: strings.Contains(c.before, "BACKSLASH")}.Text(text) + "; EXECUTE s"
			}
			if form != "binary" {
				_, err = conn.ExecContext(t.Context(), text)
			} else if prepared, failed := conn.PrepareContext(t.Context(), text); failed == nil {
				_, err = prepared.Exec()
				prepared.Close()
			}
			refusal, _ := errors.AsType[*mysql.MySQLError](err)
			if (c.refused && (refusal == nil || !strings.Contains(refusal.Message, "(hint: "))) || (!c.refused && err != nil) {
				t.Errorf("%s, as %s: %v", c.statement, form, err)
			}
			if c.refused && strings.HasPrefix(c.before, "XA") { // after a disconnect, the server frees the XID asynchronously
				_, _ = conn.ExecContext(t.Context(), strings.Replace(c.statement, "PREPARE", "ROLLBACK", 1))
			}
			conn.Close()
		}
	}
}

func TestPreparedDDLIsRefusedAfterSessionVariablesChange(t *testing.T) {
	n, s := masterNode(t, func(opt *Options) { realMysqld(t).withTracking(t, opt) })
	db := openDB(t, n.rw, "sha2", func(c *mysql.Config) { c.MultiStatements = true })
	db.SetMaxIdleConns(0)
	for _, c := range []struct {
		column, change string
		refused        bool
	}{
		{"w INT DEFAULT (WEEK(d))", "default_week_format = 3", true},
		{"w INT DEFAULT (DAY(d))", "default_week_format = 3", false},
		{`w CHAR(9) DEFAULT 'a\nb'`, "sql_mode = NO_BACKSLASH_ESCAPES", true},
		{`w CHAR(9) DEFAULT "a"`, "sql_mode = ANSI_QUOTES", true},
		{`w CHAR(9) DEFAULT "a"`, "sql_mode = TRADITIONAL", false},
		{"w REAL", "sql_mode = REAL_AS_FLOAT", true},
		{"w CHAR(9) DEFAULT 'é'", "NAMES latin1", true},
	} {
		for _, binary := range []bool{false, true} {
			s.exec(t, "CREATE TABLE t.dated (d DATE)")
			conn, err := db.Conn(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			text := "ALTER TABLE dated ADD " + c.column
			prepared, err := conn.PrepareContext(t.Context(), text)
			if err := errors.Join(err, table.Exec(t.Context(), conn, "PREPARE s FROM "+sqltext.Text(text), "SET "+c.change)); err != nil {
				t.Fatal(err)
			}
			if binary {
				_, err = prepared.Exec()
			} else {
				_, err = conn.ExecContext(t.Context(), "EXECUTE s")
			}
			if wire.HasCode(err, 1235) != c.refused || (!c.refused && err != nil) {
				t.Errorf("%s after SET %s, binary %v: %v", c.column, c.change, binary, err)
			}
			prepared.Close()
			conn.Close()
			s.exec(t, "DROP TABLE t.dated")
		}
	}
}

// The server writes a FLOAT default to the binary log with only six digits. When CREATE TABLE
// copies the column from another table, the server also rounds the stored default to six digits.
// The master and the followers thus agree, and the proxy need not refuse the statement.
func TestServerRoundsFloatDefaultWhenCopyingColumn(t *testing.T) {
	s := realMysqld(t)
	conn, err := s.DB.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	defer s.exec(t, "DROP DATABASE copies")
	if _, err := conn.ExecContext(t.Context(), `CREATE DATABASE copies; CREATE TABLE copies.a (f FLOAT DEFAULT 1234567);
		CREATE TEMPORARY TABLE copies.x (f FLOAT DEFAULT 1234567)`); err != nil {
		t.Fatal(err)
	}
	for _, source := range []string{"SELECT * FROM copies.a", "SELECT * FROM (TABLE copies.a LIMIT 1) d", "TABLE copies.x", "LIKE copies.x"} {
		var stored float64
		_, err := conn.ExecContext(t.Context(), "DROP TABLE IF EXISTS copies.b; CREATE TABLE copies.b "+source+"; INSERT INTO copies.b VALUES ()")
		if err := errors.Join(err, conn.QueryRowContext(t.Context(), "SELECT f + 0 FROM copies.b").Scan(&stored)); err != nil || stored != 1234570 {
			t.Errorf("%s: the default is %v, %v", source, stored, err)
		}
	}
}

func TestDefinerIsRefusedIfClientCharacterSetCannotEncodeName(t *testing.T) {
	n, s := masterNode(t, func(opt *Options) { realMysqld(t).withTracking(t, opt) })
	s.Exec(t, "CREATE DATABASE definers; CREATE USER 张@localhost IDENTIFIED BY '张'; GRANT ALL ON definers.* TO 张@localhost")
	defer s.Exec(t, "DROP DATABASE definers; DROP USER 张@localhost")
	conn, err := openDB(t, n.rw, "张", func(c *mysql.Config) { c.DBName = "definers" }).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := table.Exec(t.Context(), conn, "CREATE TABLE t (a INT)"); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"CREATE SQL SECURITY DEFINER VIEW v AS SELECT 1", "ALTER VIEW v AS SELECT 2", "CREATE DEFINER = CURRENT_USER() PROCEDURE p() DO 1",
		"CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1", "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW DO 1",
	} {
		if err := table.Exec(t.Context(), conn, "SET NAMES latin1", text); !wire.HasCode(err, 1235) {
			t.Errorf("%s in latin1: %v", text, err)
		}
		if err := table.Exec(t.Context(), conn, "SET NAMES gbk", text); err != nil {
			t.Errorf("%s in gbk: %v", text, err)
		}
	}
}
