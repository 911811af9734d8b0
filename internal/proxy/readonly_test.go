package proxy

import (
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// readOnlyScripts each hold the commands of one session, separated by "|". A leading "?" sends a
// command as a prepared statement.
var readOnlyScripts = []string{
	"DELETE FROM w|?DELETE FROM w|INSERT INTO w VALUES (9)|REPLACE w VALUES (9)|UPDATE IGNORE ro.w SET a = a + 5|TRUNCATE w|DELETE FROM missing",
	"/*!50000 DELETE FROM w */|SELECT 1; DELETE FROM w|WITH x AS (SELECT 1) DELETE FROM w|DELETE x FROM w x JOIN t.k|UPDATE t.k, w SET a = a + id + 5",
	"CREATE TABLE n (a INT)|ALTER TABLE w ADD b INT|DROP TABLE w|RENAME TABLE w TO n|CREATE INDEX i ON w (a)|CREATE VIEW n AS SELECT 1|DROP DATABASE ro",
	"CREATE PROCEDURE n() DO 1|DROP FUNCTION adds|SET PASSWORD = 'x'|CREATE USER n|GRANT SELECT ON ro.* TO blank@localhost",
	"SET TRANSACTION READ WRITE|CALL wipe(1)|SET SESSION transaction_read_only = OFF|DELETE FROM w|" +
		"START TRANSACTION READ WRITE|DELETE FROM w|CALL wipe(1)|COMMIT",
	"CALL wipe(0)|SHOW WARNINGS|CALL wipe(1)|?CALL nested()|CALL insists()|SELECT adds()|?DO adds()|SET @a = adds()|SELECT * FROM adding|CALL shadows(0)",
	"CALL wipé(1)|SELECT ädds()|CALL vider()|CALL VIDÉR()",
	"CALL dynamic('SELECT 1')|CALL dynamic('DELETE FROM w')|CALL dynamic('DROP TABLE w')|" +
		"CREATE TEMPORARY TABLE x (a INT)|SET TRANSACTION READ WRITE; CALL wipe(1)",
	"PREPARE s FROM 'DELETE FROM w'|EXECUTE s|SET @s = 'SELECT 1'|PREPARE s FROM @s|EXECUTE s|DROP PREPARE s|PREPARE s FROM 'DELETE FROM w'; EXECUTE s",
	"SET autocommit = 0|SELECT a AS adds, 1 AS wipe FROM w|CALL report()|CREATE TEMPORARY TABLE x SELECT * FROM w|?INSERT INTO x VALUES (5)|" +
		"UPDATE x JOIN w USING (a) SET x.a = 7|DELETE y FROM x y JOIN w USING (a)|UPDATE x JOIN w SET w.a = 7|SELECT adds()|DROP TEMPORARY TABLE x|COMMIT",
	"CREATE TEMPORARY TABLE w (a INT)|DELETE FROM w|DROP TEMPORARY TABLE w; DELETE FROM w|CREATE TEMPORARY TABLE x (a INT); INSERT INTO x VALUES (1)",
	"SELECT * FROM w FOR UPDATE|SELECT * FROM w FOR SHARE|LOCK TABLES w WRITE|LOCK TABLES w READ|UNLOCK TABLES|" +
		"DO GET_LOCK('a', 0)|FLUSH TABLES WITH READ LOCK|UNLOCK TABLES",
	"START TRANSACTION WITH CONSISTENT SNAPSHOT|SAVEPOINT s|SHOW CREATE TABLE w|SELECT INSERT('a', 1, 1, 'b') FROM w|ROLLBACK TO s|COMMIT",
	"START TRANSACTION READ ONLY|CALL dynamic('SELECT 1')|COMMIT|XA START 'x'|SELECT * FROM w|XA END 'x'|XA ROLLBACK 'x'",
}

// The master's server is writable, but its read-only port must refuse writes with the same errors
// as a server with super_read_only.
func TestReadOnlyPortRefusesSameStatementsOnMasterAsOnFollower(t *testing.T) {
	s := realMysqld(t)
	s.exec(t, "CREATE DATABASE ro")
	t.Cleanup(func() {
		for _, q := range []string{"SET GLOBAL read_only = OFF", "DROP DATABASE ro", "DROP USER IF EXISTS ro@localhost"} {
			s.exec(t, q)
		}
	})
	if _, err := s.DB.Exec(`USE ro; CREATE TABLE w (a INT PRIMARY KEY); INSERT INTO w VALUES (1);
		CREATE USER ro@localhost IDENTIFIED BY 'ro'; GRANT ALL ON *.* TO ro@localhost WITH GRANT OPTION;
		CREATE PROCEDURE wipe(really INT) IF really THEN DELETE FROM w; END IF;
		CREATE PROCEDURE nested() CALL wipe(1);
		CREATE PROCEDURE vidèr() DELETE FROM w;
		CREATE PROCEDURE insists() BEGIN START TRANSACTION READ WRITE; DELETE FROM w; COMMIT; END;
		CREATE PROCEDURE dynamic(q TEXT) BEGIN SET @q = q; PREPARE q FROM @q; EXECUTE q; END;
		CREATE PROCEDURE shadows(really INT) BEGIN IF really THEN CREATE TEMPORARY TABLE w (a INT); END IF; DELETE FROM w; END;
		CREATE PROCEDURE report() BEGIN DROP TEMPORARY TABLE IF EXISTS r; CREATE TEMPORARY TABLE r (a INT);
			IF 1 THEN INSERT INTO r SELECT a FROM w; ELSE DELETE FROM r; END IF; UPDATE r SET a = 2; DROP TABLE r; END;
		CREATE FUNCTION adds() RETURNS INT BEGIN INSERT INTO w VALUES (RAND() * 1e9); RETURN 1; END;
		CREATE VIEW adding AS SELECT adds()`); err != nil {
		t.Fatal(err)
	}
	follower, _ := masterNode(t, nil)
	master, _ := masterNode(t, func(opt *Options) {
		s.withTracking(t, opt)
		opt.Writable, opt.Guard = func() bool { return true }, new(countingGuard)
		if _, err := opt.Programs.EffectsSince(t.Context(), new(statement.NameSet), past); err != nil {
			t.Fatal(err)
		}
	})
	for _, script := range readOnlyScripts {
		s.exec(t, "SET GLOBAL super_read_only = ON")
		want := errorCodes(t, follower.ro, script)
		s.exec(t, "SET GLOBAL read_only = OFF")
		got := errorCodes(t, master.ro, script)
		for i, command := range strings.Split(script, "|") {
			if got[i] != want[i] {
				t.Errorf("%s: error %d, but %d on a follower", command, got[i], want[i])
			}
		}
	}
	// A follower is also writable while its node makes changes of its own (Options.WritesLocally).
	// The port then refuses writes too, and also statements that the server would write to its
	// binary log, such as FLUSH STATUS.
	changing, _ := masterNode(t, func(opt *Options) {
		s.withTracking(t, opt)
		opt.WritesLocally = func() bool { return true }
	})
	const script = "DELETE FROM w|FLUSH STATUS|FLUSH LOCAL STATUS|SELECT a FROM w"
	if got := errorCodes(t, changing.ro, script); !slices.Equal(got, []uint16{1290, 1290, 0, 0}) {
		t.Errorf("%s: errors %v during a local write", script, got)
	}
	var rows string
	if err := s.DB.QueryRow("SELECT GROUP_CONCAT(a) FROM ro.w").Scan(&rows); err != nil || rows != "1" {
		t.Errorf("the table has the rows %q: %v", rows, err)
	}
}

// errorCodes runs a script in a new session, and returns the error code of each command, or 0.
func errorCodes(t *testing.T, addr, script string) (codes []uint16) {
	t.Helper()
	db := openDB(t, addr, "ro", func(c *mysql.Config) { c.DBName, c.MultiStatements = "ro", true })
	defer db.Close()
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for command := range strings.SplitSeq(script, "|") {
		if text, prepares := strings.CutPrefix(command, "?"); prepares {
			var stmt *sql.Stmt
			if stmt, err = conn.PrepareContext(t.Context(), text); err == nil {
				_, err = stmt.Exec()
				stmt.Close()
			}
		} else {
			_, err = conn.ExecContext(t.Context(), text)
		}
		code := uint16(0)
		if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
			code = e.Number
		} else if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		codes = append(codes, code)
	}
	return codes
}
