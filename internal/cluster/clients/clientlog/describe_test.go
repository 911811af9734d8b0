package clientlog

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func query(text string, code uint16, results int) *proxy.CommandEvent {
	return &proxy.CommandEvent{
		Code: wire.ComQuery, Text: text, Syntax: rewrite.Syntax{MultiStatements: true},
		Answered: true, Response: protocol.Summary{Code: code, Results: results},
	}
}

func TestEachStatementHasItsOwnOutcome(t *testing.T) {
	for _, c := range []struct {
		event *proxy.CommandEvent
		want  string
	}{
		{query("CREATE USER 'a'@'%' IDENTIFIED BY 'x', 'b' /* c */ ACCOUNT LOCK", 0, 1), "account ok CREATE USER 'a'@'%' IDENTIFIED BY ?, 'b' ACCOUNT LOCK"},
		{query("CREATE USER 'a'@'%' IDENTIFIED BY 'x'", 1227, 0), "account denied CREATE USER 'a'@'%' IDENTIFIED ..."},
		{query("CREATE TABLE t (a CHAR(5) DEFAULT 'x')", 0, 1), "ddl ok CREATE TABLE t (a CHAR(5) DEFAULT ?)"},
		{query("DROP TABLE a; DO 1; DROP TABLE b; DROP TABLE c", 1051, 2), "ddl ok DROP TABLE a|ddl error DROP TABLE b"},
		{query("DROP TABLE a; CALL p(); DROP TABLE b", 1051, 3), "ddl ok DROP TABLE a|ddl unknown DROP TABLE b"},
		{query("DO 1; SELECT password FROM u WHERE id = 5; DO 2", 1142, 1), "other denied SELECT password FROM u WHERE id = ?"},
		{query("PREPARE s FROM @q; EXECUTE s; DROP PREPARE s", 0, 3), "unknown ok EXECUTE s"},
		{query("INSERT INTO t VALUES (1)", 0, 1), ""},
		{query("CREATE TABLE t (a CHAR(5)) SELECT a FROM u WHERE b = 7", 0, 1), "ddl ok CREATE TABLE t (a CHAR(5)) SELECT a FROM u WHERE b = ?"},
		{query("SELECT a FROM u WHERE b = x AND c IN (SELECT d FROM v)", 1142, 0), "other denied SELECT a FROM u WHERE b = ? AND c IN (SELECT ? FROM v)"},
		{query("INSERT INTO u (a, value) VALUES (x, NOW())", 1142, 0), "write denied INSERT INTO u (a, value) VALUES (?, NOW())"},
		{query("ALTER TABLE u ENGINE = InnoDB", 1142, 0), "ddl denied ALTER TABLE u ENGINE = InnoDB"},
		{query("", 1044, 0), "other denied "},
	} {
		var got []string
		for _, r := range new(describer).access(c.event) {
			got = append(got, fmt.Sprint(r.Event, " ", r.Outcome, " ", r.Statement))
		}
		if strings.Join(got, "|") != c.want {
			t.Errorf("%s: %q, want %q", c.event.Text, got, c.want)
		}
	}
}

// No log has a password, however it is spelled, and whatever becomes of the statement.
func TestPasswordsAreNeverLogged(t *testing.T) {
	statements := []string{
		"CREATE USER a IDENTIFIED BY %s", "CREATE USER a, 'b'@'%%' IDENTIFIED WITH 'p' AS %s", "/*!50000 ALTER USER a IDENTIFIED BY %s */",
		"ALTER USER USER() IDENTIFIED BY %[1]s REPLACE %[1]s", "SET PASSWORD FOR 'a' = %s", "set password=password(%s)",
		"GRANT ALL ON *.* TO a IDENTIFIED BY PASSWORD %s", "CREATE SERVER s FOREIGN DATA WRAPPER mysql OPTIONS (PASSWORD %s)",
		"CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD = %s", "START REPLICA USER = 'a' PASSWORD = %s", "CLONE INSTANCE FROM a@h:1 IDENTIFIED BY %s",
		"CREATE PROCEDURE p() BEGIN DO 1; CREATE USER a IDENTIFIED BY %s; END", "DO 1; CREATE USER a IDENTIFIED BY %s; DROP TABLE t",
	}
	valid := []string{"'s3cret'", `"s3cret"`, `'a\'s3cret'`, "'a''s3cret'", "_utf8mb4's3cret'", "0x533c4e7", "X'533c4e70'", "'a' /* s3cret */"}
	invalid := []string{"s3cret", "`s3cret`", "'it's s3cret'", "'a';drop s3cret'", "'s3cret", "5334"}
	check := func(text string, codes ...uint16) {
		for _, code := range codes {
			for _, doubts := range []sqltext.Doubts{0, sqltext.DoubtQuotes | sqltext.DoubtEscapes} {
				e := query(text, code, 1)
				e.Writes, e.Syntax.Doubts = true, doubts
				e.Syntax.Mode = sqltext.Mode{ANSIQuotes: doubts != 0, NoBackslashEscapes: doubts != 0} // the wrong mode
				b, _ := json.Marshal(append(new(describer).access(e), new(describer).slow(e)...))
				if strings.Contains(string(b), "s3cret") || strings.Contains(string(b), "533") {
					t.Errorf("%s with error %d: %s", text, code, b)
				}
			}
		}
	}
	for _, statement := range statements {
		for _, password := range valid {
			check(fmt.Sprintf(statement, password), 0, 1227, 1396, wire.CodeSyntax)
		}
		for _, password := range invalid {
			check(fmt.Sprintf(statement, password), 1227, wire.CodeSyntax)
		}
	}
	for _, text := range []string{
		"SET @p = 's3cret'", "PREPARE s FROM 'CREATE USER a IDENTIFIED BY ''s3cret'''", "UPDATE u SET password = SHA2('s3cret', 256)",
		"CREATE TABLE t (a INT) CONNECTION 'mysql://a:s3cret@h/d/t'", "SELECT name FROM u WHERE hash = SHA2('s3cret', 256)", "CALL set_pw('s3cret')",
		"SELECT 's3cret' INTO @pw", "SELECT 1 /* s3cret */",
	} {
		check(text, 0, 1142)
	}
	check("CRATE USER a IDENTIFED BY s3cret", wire.CodeSyntax)
}

// No log has a row's value, even if it lacks its quotes.
func TestRowValuesAreHidden(t *testing.T) {
	check := func(text string, code uint16) {
		e := query(text, code, 0)
		e.Writes = true
		shown := fmt.Sprint(new(describer).access(e), new(describer).slow(e))
		if strings.Contains(shown, "s3cret") || strings.Contains(shown, "4111") {
			t.Errorf("%s with error %d: %s", text, code, shown)
		}
	}
	for _, statement := range []string{
		"CREATE TEMPORARY TABLE t SELECT * FROM u WHERE card = %s", "CREATE TABLE t (a INT) AS (SELECT %s AS a)", "CREATE TABLE t VALUES ROW(1, %s)",
		"CREATE TABLE t WITH c AS (SELECT %s) TABLE c", "CREATE TABLE t TABLE u ORDER BY a = %s", "ALTER VIEW v AS SELECT a FROM u WHERE a > %s",
		"CREATE DEFINER = 'a'@'b' EVENT e ON SCHEDULE EVERY 1 DAY DO DELETE FROM u WHERE a = %s", "CREATE PROCEDURE p() INSERT u VALUES (%s)",
		"UPDATE u SET password=%s", "UPDATE u SET a = 1, pw = SHA2(%s, 256)", "UPDATE u SET pw = LEFT(%s, 8)", "CALL p(a, %s)", "SET @a = %s",
		"INSERT u (a, password) VALUE (1, 2), (3, %s)", "REPLACE u VALUES ((SELECT a FROM v), %s)", "INSERT u SELECT 1, %s",
		"INSERT u VALUES (1) ON DUPLICATE KEY UPDATE a = %s", "DELETE FROM u WHERE a IN (1, %s)", "SELECT 1 FROM u WHERE a BETWEEN 1 AND %s",
		"SELECT AES_ENCRYPT(a, %s)", "SELECT 1 FROM u WHERE (a = 1 OR password LIKE %s)",
	} {
		check(fmt.Sprintf(statement, "4111"), 0)
		for _, value := range []string{"4111", "s3cret", "`s3cret`", "my.s3cret", "my-s3cret", "4111x"} {
			check(fmt.Sprintf(statement, value), 1054)
			check(fmt.Sprintf(statement, value), 1142)
		}
	}
	check("UPDATE u SET password = s3cret", wire.CodeLockWaitTimeout)
	check("SELECT 1 FROM u WHERE s3cret = password", 1054)
	const join = "SELECT SUM(a) FROM t JOIN u ON t.a = u.a"
	if got := new(describer).slow(query(join, wire.CodeQueryTimeout, 0))[0].Normalized; got != join {
		t.Errorf("a query that has timed out is shown as %s", got)
	}
}

func FuzzRecords(f *testing.F) {
	f.Add("CREATE DEFINER = 'a'@'b' VIEW v AS SELECT f(a), 1 FROM t WHERE a IN (SELECT b FROM u); CALL p(x)", uint16(1054), uint8(1))
	f.Add("ALTER USER a IDENTIFIED BY 'x'; WITH c AS (TABLE t) UPDATE t SET a = 1, b = 2 WHERE c", uint16(0), uint8(2))
	f.Fuzz(func(t *testing.T, text string, code uint16, results uint8) {
		e := query(text, code, int(results))
		e.Writes = true
		for _, r := range append(new(describer).access(e), new(describer).slow(e)...) {
			r.Digest = digestOf(r.Normalized)
			if line, err := json.Marshal(r); err != nil || len(line) >= maxLine {
				t.Errorf("a line of %d bytes: %v", len(line), err)
			}
		}
	})
}
