package account

import (
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// An interrupted Create can leave an incomplete account that could write to the mysql schema. Such
// an account stays locked, and does not count as a client account, until it is complete.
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

// A restart removes all grants and changes to the agent accounts, whether they were made on this
// server or on the server from which its data was cloned.
func TestStartRecreatesAgentAccounts(t *testing.T) {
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

// An administrator account that the previous release created gets the same privileges as a new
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
		if err := s.Accounts.RenewAdmins(sqltest.Context(t)); err != nil {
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

// A pattern applies both to schemas that exist at the time of the GRANT and to those created later.
func TestWildcardGrantAppliesToExistingAndFutureSchemas(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	if err := s.Accounts.Create(sqltest.Context(t), "app", "secret-1"); err != nil {
		t.Fatal(err)
	}
	db := sqltest.Connect(t, s, "app", "secret-1")
	do := func(q string) {
		t.Helper()
		if _, err := db.ExecContext(sqltest.Context(t), q); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
	reads := func(schema string) error {
		_, err := sqltest.Connect(t, s, "joe", "secret-2").ExecContext(sqltest.Context(t), "SELECT * FROM "+schema+".t")
		return err
	}
	do("CREATE DATABASE joe_1")
	do("CREATE DATABASE joex")
	do("CREATE TABLE joe_1.t (a INT PRIMARY KEY)")
	do("CREATE TABLE joex.t (a INT PRIMARY KEY)")
	do("CREATE USER joe IDENTIFIED BY 'secret-2'")
	do(rewrite.Dumped("GRANT SELECT, INSERT ON `joe\\_%`.* TO joe WITH GRANT OPTION", sqltext.Mode{}))
	if err := reads("joe_1"); err != nil {
		t.Error(err)
	}
	if err := reads("joex"); err == nil {
		t.Error("a schema that does not match is accessible")
	}
	do("CREATE DATABASE joe_2")
	do("CREATE TABLE joe_2.t (a INT PRIMARY KEY)")
	if err := s.Accounts.GrantPatterns(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := reads("joe_2"); err != nil {
		t.Error(err)
	}
	do(rewrite.Dumped("REVOKE ALL ON `joe\\_%`.* FROM joe", sqltext.Mode{}))
	if err := s.Accounts.GrantPatterns(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := reads("joe_2"); err == nil {
		t.Error("the revoked privilege remains")
	}
	// Simulate a grant from a release without pattern support.
	do("DROP USER joe")
	do("CREATE USER joe IDENTIFIED BY 'secret-2'")
	do("GRANT SELECT ON `joe\\_1`.* TO joe")
	if err := s.Accounts.GrantPatterns(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := reads("joe_1"); err != nil {
		t.Error(err)
	}
	revokesHold(t, s, db)
}

// revokesHold checks that revoked privileges stay revoked. It runs SQL scripts for the account u
// and the schemas joe_1 and joe_2, rewritten as the proxy would rewrite them. In a script, the word
// "agent" stands for a call of GrantPatterns. Where a case has two scripts, both must leave u with
// the same privileges.
func revokesHold(t *testing.T, s *Server, db *sql.DB) {
	const pattern = "GRANT SELECT ON `joe\\_%`.* TO u; "
	const unpattern = "REVOKE SELECT ON `joe\\_%`.* FROM u"
	state := func(script string) string {
		for q := range strings.SplitSeq("DROP USER IF EXISTS u; CREATE USER u; "+script+"; agent", "; ") {
			var err error
			if q == "agent" {
				err = s.Accounts.GrantPatterns(sqltest.Context(t))
			} else if q != "" {
				text, _ := new(rewrite.Session).Rewrite(q, rewrite.Context{})
				_, err = db.ExecContext(sqltest.Context(t), text)
			}
			if err != nil {
				t.Errorf("%s: %s: %v", script, q, err)
			}
		}
		return grants(t, s, "u")
	}
	for _, script := range []string{
		pattern + "REVOKE SELECT ON joe_1.* FROM u",
		pattern + "REVOKE ALL ON `joe\\_1`.* FROM u; agent",
		"CREATE DATABASE joe_3; " + pattern + "REVOKE SELECT ON joe_1.* FROM u; DROP DATABASE joe_3; REVOKE SELECT ON joe_3.* FROM u",
	} {
		if got := state(script); strings.Contains(got, "joe_1") || !strings.Contains(got, "joe_2") {
			t.Errorf("%s leaves\n%s", script, got)
		}
	}
	for _, c := range [][2]string{
		{pattern + "CREATE DATABASE joe_4; agent; REVOKE SELECT ON joe_4.* FROM u; agent; DROP DATABASE joe_4", pattern},
		{pattern + "REVOKE SELECT ON joe_1.* FROM u; " + pattern, pattern},
		{pattern + "REVOKE SELECT ON joe_1.* FROM u; " + unpattern, ""},
		{"CREATE DATABASE joe_5; " + pattern + "DROP DATABASE joe_5; " + unpattern, ""},
		{"CREATE DATABASE joe_Z; CREATE DATABASE joe_a; " + pattern + "agent; " + unpattern, ""},
		{"CREATE DATABASE joe_6; " + pattern + unpattern + "; DROP DATABASE joe_6; " + pattern + "CREATE DATABASE joe_6", pattern},
		{"GRANT SELECT, INSERT ON `joe\\_%`.* TO u; REVOKE INSERT ON joe_1.* FROM u; revoke insert, select on `joe\\_%`.* from u", ""},
		{pattern + "GRANT RELOAD, INSERT ON *.* TO u WITH GRANT OPTION; REVOKE ALL PRIVILEGES, GRANT OPTION FROM u", ""},
		{"GRANT SELECT ON mysql.* TO u; GRANT SELECT (user) ON mysql.user TO u WITH GRANT OPTION; REVOKE ALL, GRANT OPTION FROM u", ""},
		{"GRANT RELOAD, DROP ROLE ON *.* TO u; REVOKE RELOAD ON *.* FROM u", "GRANT DROP ROLE ON *.* TO u"},
		{"GRANT RELOAD, REPLICATION SLAVE ON *.* TO u; REVOKE REPLICATION SLAVE ON *.* FROM 'u'@'%'", "GRANT RELOAD ON *.* TO u"},
		{"GRANT RELOAD ON *.* TO u WITH GRANT OPTION; REVOKE RELOAD, GRANT OPTION ON *.* FROM u", ""},
		{"GRANT BACKUP_ADMIN, ROLE_ADMIN ON *.* TO u; REVOKE IF EXISTS BACKUP_ADMIN ON *.* FROM u; REVOKE ROLE_ADMIN ON *.* FROM u", ""},
		{"GRANT ALL ON *.* TO u; REVOKE RELOAD ON *.* FROM u; GRANT RELOAD ON *.* TO u", "GRANT ALL ON *.* TO u"},
		{"GRANT SELECT, INSERT, UPDATE ON *.* TO u; REVOKE INSERT ON *.* FROM u", "GRANT SELECT, UPDATE ON *.* TO u"},
	} {
		if got, want := state(c[0]), state(c[1]); got != want {
			t.Errorf("%s leaves\n%swant\n%s", c[0], got, want)
		}
	}
	partial := pattern + "GRANT SELECT ON *.* TO u; REVOKE SELECT ON joe_7.* FROM u; CREATE DATABASE joe_7"
	if got := state(partial); !strings.Contains(got, "REVOKE SELECT ON `joe_7`") {
		t.Errorf("the partial revoke is gone:\n%s", got)
	}
	// The pattern is revoked while the agent expands it.
	state("")
	if err := s.Accounts.expand(sqltest.Context(t), patternMatch{"u", "%", "joe%", "joe_1", "k0", "SELECT,INSERT"}); err != nil {
		t.Error(err)
	}
	if got := grants(t, s, "u"); strings.Contains(got, "joe_1") {
		t.Errorf("a revoked pattern was expanded:\n%s", got)
	}
	for _, q := range []string{"REVOKE ALL, GRANT OPTION FROM phxsql_copy@localhost", "REVOKE RELOAD ON *.* FROM phxsql_agent@localhost"} {
		text, _ := new(rewrite.Session).Rewrite(q, rewrite.Context{})
		if _, err := db.ExecContext(sqltest.Context(t), text); err == nil {
			t.Errorf("%s is allowed", q)
		}
	}
}

func TestSetPasswordUnlocksAccount(t *testing.T) {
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
