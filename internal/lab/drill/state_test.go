package drill

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
)

func TestDumpedStateReflectsChangesOnServer(t *testing.T) {
	server := mysqltest.Start(t, mysqltest.Options{Args: []string{"--partial-revokes"}})
	previous := ""
	// step runs statements, and returns how they changed the state.
	step := func(statements ...string) string {
		server.Exec(t, statements...)
		state, err := dumpState(t.Context(), server.DB)
		if err != nil {
			t.Fatal(err)
		}
		diff := Difference(previous, state)
		previous = state
		return diff
	}
	step("CREATE DATABASE d", "CREATE DATABASE e", "CREATE TABLE d.t (id INT PRIMARY KEY, v INT, KEY k (v))", "CREATE USER u IDENTIFIED BY 'a'",
		"CREATE ROLE r", "GRANT SELECT ON *.* TO u", "CREATE PROCEDURE d.p() SELECT 1")
	for _, s := range []string{
		"ALTER USER u IDENTIFIED BY 'b'", "ALTER USER u FAILED_LOGIN_ATTEMPTS 3", "REVOKE SELECT ON d.* FROM u", "REVOKE SELECT ON e.* FROM u",
		"GRANT INSERT ON d.* TO u", "GRANT DELETE ON d.t TO u", "GRANT UPDATE (v) ON d.t TO u", "GRANT EXECUTE ON PROCEDURE d.p TO u",
		"GRANT XA_RECOVER_ADMIN ON *.* TO u", "GRANT r TO u", "SET DEFAULT ROLE r TO u", "ALTER USER 'mysql.sys'@localhost ACCOUNT UNLOCK",
		"ALTER TABLE d.t ALTER INDEX k INVISIBLE", "ALTER TABLE d.t ADD CHECK (v > 0)", "ALTER PROCEDURE d.p SQL SECURITY INVOKER",
		"CREATE TRIGGER d.g BEFORE INSERT ON d.t FOR EACH ROW SET NEW.v = 1", "INSERT INTO d.t VALUES (1, 1)",
	} {
		if step(s) == "" {
			t.Errorf("%s: the state did not change", s)
		}
	}
	step(`CREATE TABLE d.v (f FLOAT, e ENUM('', 'a'), at TIMESTAMP(6) NULL, s VARCHAR(9), u VARCHAR(9) CHARSET utf16, l VARCHAR(9) CHARSET latin1,
		b BIT(64), g POINT, j JSON, x LONGBLOB INVISIBLE, tags JSON AS (j->'$.tags'), KEY ((CAST(j->'$.tags' AS UNSIGNED ARRAY))))`,
		`INSERT INTO d.v (f, e, at, s, u, l, b, g, j, x) VALUES (16777216, '', '2020-01-01', 'a', 'a', 'a', 1, POINT(1, 1), '{"tags": [1, 2]}', '')`)
	for _, change := range []string{
		"f = 16777218", "e = 0", "at = '2020-01-01 00:00:00.000001'", "s = 'A'", "s = 'A '", "s = 'NULL'", "s = NULL", "s = ''", "u = 'A'", "l = x'81'",
		"b = 1 << 63", "g = POINT(1, 2)", `j = '{"tags": [1, 3]}'`, "x = x'ff'", "x = x'fe'",
	} {
		if step("UPDATE IGNORE d.v SET "+change) == "" {
			t.Errorf("%s: the state did not change", change)
		}
	}
	if step("INSERT INTO d.v (f) VALUES (1), (1)") == "" {
		t.Error("two equal rows cancel each other")
	}
	if diff := step("GRANT SELECT ON d.* TO u", "REVOKE SELECT ON d.* FROM u", "ALTER USER r COMMENT 'x'", "ANALYZE TABLE d.t", "OPTIMIZE TABLE d.v",
		"CREATE USER phxsql_agent@localhost"); diff != "" {
		t.Errorf("the state shows changes that it must ignore:\n%s", diff)
	}
}
