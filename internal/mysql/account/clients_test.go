package account

import (
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// A client account can do what applications and dumps need, but nothing that endangers the cluster.
// The test starts with the locked account that an interrupted Create leaves behind. That account
// does not count as a client account until Create has completed it.
func TestClientAccountGetsOnlySafePrivileges(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	// Simulate an interrupted call.
	if _, err := s.DB().ExecContext(sqltest.Context(t), "CREATE USER app@'%' IDENTIFIED BY 'lost' ACCOUNT LOCK"); err != nil {
		t.Fatal(err)
	}
	if has, err := s.Accounts.Any(sqltest.Context(t)); err != nil || has {
		t.Errorf("HasClients: %v, %v", has, err)
	}
	const password = `quote ' backslash \ 语`
	if err := s.Accounts.Create(sqltest.Context(t), "app", password); err != nil {
		t.Fatal(err)
	}
	if has, err := s.Accounts.Any(sqltest.Context(t)); err != nil || !has {
		t.Errorf("HasClients: %v, %v", has, err)
	}
	if err := s.Accounts.Create(sqltest.Context(t), "app", "other"); !errors.Is(err, ErrUserExists) {
		t.Errorf("second Create: %v", err)
	}
	db := sqltest.Connect(t, s, "app", password)
	for _, q := range []string{
		"CREATE DATABASE d",
		"CREATE TABLE d.t (a INT PRIMARY KEY)",
		"CREATE USER reader@'%' IDENTIFIED BY 'x'",
		"GRANT SELECT, INSERT, EXECUTE ON d.* TO reader@'%'",
		"CREATE ROLE r",
		"CREATE DEFINER = reader@'%' PROCEDURE d.p() INSERT INTO d.t VALUES (1)",
		"CREATE TRIGGER d.tr BEFORE INSERT ON d.t FOR EACH ROW SET NEW.a = NEW.a + 1",
		"CREATE EVENT d.e ON SCHEDULE EVERY 1 DAY DO CALL d.p()",
		"CALL d.p()",
		"CREATE TABLE d.defaults (a INT, b INT)",
		"INSERT INTO d.defaults VALUES (), ()", // rows without any value cannot be logged with the MINIMAL row image
		"SHOW PROCESSLIST",
		"FLUSH TABLES",
		// Clients may run the following statements, which dumps and tools need.
		"CREATE DEFINER = root@localhost VIEW d.v AS SELECT a FROM d.t",
		"SELECT * FROM d.v",
		"CREATE DEFINER = root@'%' TRIGGER d.tr2 AFTER INSERT ON d.t FOR EACH ROW SET @last = NEW.a",
		"INSERT INTO d.t VALUES (10)",
		"SHOW EVENTS IN mysql",
		"SHOW ENGINE INNODB STATUS",
		"SHOW BINARY LOG STATUS",
		"CALL mysql.phxsql_lock_instance()",
		"CALL mysql.phxsql_unlock_instance()",
	} {
		if _, err := db.ExecContext(sqltest.Context(t), q); err != nil {
			t.Errorf("%s: %v", q, err)
		}
	}
	settableVariables(t, db)
	before := sqltest.Executed(t, s)
	for _, q := range []string{
		"SHUTDOWN", "RESTART",
		"SET SESSION sql_log_bin = 0",
		"SET GLOBAL super_read_only = ON",
		"SET GLOBAL rpl_semi_sync_source_enabled = OFF",
		"SET PERSIST max_connections = 10",
		"SET SESSION gtid_next = 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1'",
		"RESET BINARY LOGS AND GTIDS",
		"PURGE BINARY LOGS BEFORE NOW()",
		"FLUSH BINARY LOGS",
		"START REPLICA",
		"CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'h'",
		"UNINSTALL PLUGIN rpl_semi_sync_source",
		"ALTER INSTANCE DISABLE INNODB REDO_LOG",
		"DROP USER phxsql_agent@localhost",
		"ALTER USER phxsql_agent@localhost IDENTIFIED BY 'mine'",
		"GRANT REPLICATION SLAVE ON *.* TO reader@'%'",
		"GRANT SYSTEM_VARIABLES_ADMIN ON *.* TO reader@'%'",
		"UPDATE mysql.user SET Super_priv = 'Y' WHERE user = 'app'",
		"DROP TABLE mysql.user",
		"INSTALL PLUGIN x SONAME 'x.so'",
		"INSTALL COMPONENT 'file://component_validate_password'",
		"CREATE FUNCTION x RETURNS INTEGER SONAME 'x.so'",
		"CLONE LOCAL DATA DIRECTORY = '/tmp/never'",
		"SELECT * FROM d.t INTO OUTFILE '/tmp/never'",
		// The following statements must fail, because they affect the agent accounts or run with
		// their privileges.
		"GRANT phxsql_copy@localhost TO reader@'%'",
		"CREATE USER thief DEFAULT ROLE phxsql_copy@localhost",
		"CREATE DEFINER = phxsql_copy@localhost PROCEDURE d.steal() CLONE LOCAL DATA DIRECTORY = '/tmp/never'",
		"ALTER USER phxsql_copy@localhost ACCOUNT LOCK",
		"REVOKE BACKUP_ADMIN ON *.* FROM phxsql_copy@localhost",
		"DROP PROCEDURE mysql.phxsql_lock_instance",
		"CREATE DEFINER = root@localhost PROCEDURE mysql.p() SELECT 1",
		"GRANT PROXY ON phxsql_agent@localhost TO reader@'%'",
	} {
		if _, err := db.ExecContext(sqltest.Context(t), q); err == nil {
			t.Errorf("%s is allowed", q)
		}
	}
	if got := sqltest.Executed(t, s); got != before {
		t.Errorf("a refused statement left a transaction: %s, before %s", got, before)
	}
}

// settableVariables checks the session variables that clients can set only through a stored
// procedure, because setting them directly requires a privilege. The new values must apply to the
// whole session, not only within the procedure.
func settableVariables(t *testing.T, db *sql.DB) {
	t.Helper()
	conn, err := db.Conn(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, x := range [][2]string{
		{"max_error_count = 64", "64"}, {"max_error_count = DEFAULT", "1024"},
		{"internal_tmp_mem_storage_engine = MEMORY", "MEMORY"}, {"internal_tmp_mem_storage_engine = 'TempTable'", "TempTable"},
	} {
		name, _, _ := strings.Cut(x[0], " ")
		set, _ := new(rewrite.Session).Rewrite("SET SESSION "+x[0], rewrite.Context{})
		var got string
		_, err := conn.ExecContext(sqltest.Context(t), set)
		if err == nil {
			err = conn.QueryRowContext(sqltest.Context(t), "SELECT @@SESSION."+name).Scan(&got)
		}
		if err != nil || got != x[1] {
			t.Errorf("SET SESSION %s: %q, %v", x[0], got, err)
		}
	}
}

// A restart recreates the agent accounts, which undoes any grants and other changes to them. This
// includes changes that arrived with data cloned from another server.
func TestStartRecreatesAgentAccounts(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	if err := s.Accounts.Create(sqltest.Context(t), "app", "secret-1"); err != nil {
		t.Fatal(err)
	}
	for _, q := range []string{
		"GRANT FILE ON *.* TO phxsql_copy@localhost",
		"GRANT phxsql_copy@localhost TO app",
		"ALTER USER phxsql_copy@localhost COMMENT 'mine'",
	} {
		sqltest.Exec(t, s, q)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	var n int
	if err := s.QueryRow(sqltest.Context(t), "count", `SELECT (SELECT COUNT(*) FROM mysql.role_edges) +
		(SELECT COUNT(*) FROM mysql.user WHERE user = 'phxsql_copy' AND (file_priv = 'Y' OR user_attributes IS NOT NULL))`, &n); err != nil || n != 0 {
		t.Errorf("%d traces are left: %v", n, err)
	}
	if err := s.Agents.accepts(sqltest.Context(t), sqladmin.CopyUser, s.Copies.Password()); err != nil {
		t.Error(err)
	}
}

// An administrator account that a build before 1.0 created gets the same privileges as a new
// administrator account.
func TestAdminsFromEarlierReleaseGetCurrentPrivileges(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	for _, q := range []string{
		"CREATE USER old@'%' IDENTIFIED BY 'secret-1'",
		"GRANT SELECT, INSERT, CREATE, CREATE USER, EVENT, TRIGGER, LOCK TABLES, ALTER ROUTINE, SHOW DATABASES ON *.* TO old@'%' WITH GRANT OPTION",
		"REVOKE INSERT, CREATE, ALTER ROUTINE, EVENT, TRIGGER, LOCK TABLES ON mysql.* FROM old@'%'",
	} {
		sqltest.Exec(t, s, q)
	}
	for range 2 { // the second call must succeed too, although no account is left to update
		if _, err := s.Accounts.Convert(sqltest.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Accounts.Create(sqltest.Context(t), "new", "secret-1"); err != nil {
		t.Fatal(err)
	}
	if a, b := grants(t, s, "old"), grants(t, s, "new"); a != b {
		t.Errorf("the old one has %s\nthe new one %s", a, b)
	}
}

// grants returns the grants of an account, with its name removed.
func grants(t *testing.T, s *Server, user string) string {
	t.Helper()
	rows, err := s.DB().QueryContext(sqltest.Context(t), "SHOW GRANTS FOR ?", user)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	var all strings.Builder
	for rows.Next() {
		var g string
		if err := rows.Scan(&g); err != nil {
			t.Fatal(err)
		}
		all.WriteString(strings.ReplaceAll(g, "`"+user+"`", "") + "\n")
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return all.String()
}

func TestSetPasswordUnlocksAccount(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	if err := s.Accounts.Create(sqltest.Context(t), "app", "secret-1"); err != nil {
		t.Fatal(err)
	}
	sqltest.Exec(t, s, "ALTER USER app ACCOUNT LOCK")
	if err := s.Accounts.SetPassword(sqltest.Context(t), "app", "%", "it's new"); err != nil {
		t.Fatal(err)
	}
	if err := s.Agents.accepts(sqltest.Context(t), "app", "it's new"); err != nil {
		t.Error(err)
	}
	got, err := s.Accounts.List(sqltest.Context(t))
	want := []Client{{"app", "%", false, true}, {"root", "%", true, false}, {"root", "localhost", true, false}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

// Not even the agent can uninstall the semi-sync plugin. Without the plugin, commits would not wait
// for an acknowledgement, and could be lost silently.
func TestSemiSyncCannotBeUnloaded(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	if _, err := s.DB().ExecContext(sqltest.Context(t), "UNINSTALL PLUGIN rpl_semi_sync_source"); err == nil {
		t.Error("the plugin was unloaded")
	}
}

func TestReservedAndInvalidUserNamesAreRejected(t *testing.T) {
	for _, name := range []string{"", "root", "phxsql_agent", "mysql.sys", strings.Repeat("x", 33)} {
		if CheckUserName(name) == nil {
			t.Errorf("%q is allowed", name)
		}
	}
	if err := CheckUserName("app"); err != nil {
		t.Error(err)
	}
}
