package acl

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// The server is the oracle: the accounts that succeed in writing under read_only must be named, and no others.
func TestExemptAccountsAreThoseThatCanWrite(t *testing.T) {
	t.Parallel()
	s := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, "8.0")}})
	s.Exec(t, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT)", "CREATE ROLE bypass, nested, writer, everyone",
		"GRANT CONNECTION_ADMIN ON *.* TO bypass", "GRANT bypass TO nested", "GRANT INSERT ON shop.* TO writer",
		"CREATE USER plain ACCOUNT LOCK", "GRANT ALL ON shop.* TO plain", "SET GLOBAL mandatory_roles = 'everyone'",
		"CREATE PROCEDURE shop.as_root() INSERT INTO shop.t VALUES (1)", "CREATE DEFINER = plain PROCEDURE shop.as_plain() INSERT INTO shop.t VALUES (1)")
	grants := []string{
		"SUPER ON *.*", "CONNECTION_ADMIN ON *.*", "bypass", "nested", "writer", "INSERT ON *.*", "INSERT ON shop.t", "SELECT, TRIGGER, EVENT ON *.*",
		"EXECUTE ON *.*", "EXECUTE ON `sh%`.*", "EXECUTE ON other.*", "EXECUTE ON PROCEDURE shop.as_root", "EXECUTE ON PROCEDURE shop.as_plain",
	}
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	sessions := map[Name]*sql.Conn{}
	for i := range 60 {
		name := Name{fmt.Sprint("u", i), "%"}
		s.Exec(t, "CREATE USER "+name.quoted())
		for range 1 + r.IntN(3) {
			s.Exec(t, "GRANT "+grants[r.IntN(len(grants))]+" TO "+name.quoted())
		}
		sessions[name] = logIn(t, s, name.User)
		if r.IntN(2) == 0 {
			s.Exec(t, "ALTER USER "+name.quoted()+" ACCOUNT LOCK") // the session stays
		}
	}
	s.Exec(t, "SET GLOBAL check_proxy_users = ON, GLOBAL mysql_native_password_proxy_users = ON", "CREATE USER boss", "GRANT ALL ON *.* TO boss",
		"CREATE USER deputy IDENTIFIED WITH mysql_native_password", "GRANT PROXY ON boss TO deputy")
	sessions[Name{"deputy", "%"}] = logIn(t, s, "deputy")
	s.Exec(t, "SET GLOBAL read_only = ON")
	for _, change := range []string{"DO 0", "GRANT CONNECTION_ADMIN ON *.* TO everyone"} {
		s.Exec(t, change)
		writers := readWriters(t, s)
		for name, conn := range sessions {
			attempts := []string{"INSERT INTO shop.t VALUES (1)", "CALL shop.as_root()", "CALL shop.as_plain()"}
			writes := slices.ContainsFunc(attempts, func(statement string) bool {
				return table.Exec(t.Context(), conn, "SET ROLE ALL", statement) == nil
			})
			named := slices.ContainsFunc(writers, func(w Writer) bool { return w.Name == name.String() })
			has, err := table.Values[string](t.Context(), s.DB, "SHOW GRANTS FOR "+name.quoted())
			if err != nil {
				t.Fatal(err)
			}
			// The list errs on the safe side in two cases: a more specific grant can hide a wildcard
			// grant, and a definer's role may be inactive.
			text := strings.Join(has, "; ")
			cautious := strings.Contains(text, "sh%") || (change != "DO 0" && strings.Contains(text, "as_plain"))
			if writes != named && (writes || !cautious) {
				t.Errorf("after %s, %v writes: %t, but is named: %t\n%v", change, name, writes, named, has)
			}
		}
	}
}

// A routine or an event without such privileges of its own writes by calling a routine that has them.
func TestCallersOfExemptRoutinesAreNamed(t *testing.T) {
	t.Parallel()
	s := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, "8.0")}})
	s.Exec(t, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT)", "CREATE USER plain, caller ACCOUNT LOCK", "GRANT ALL ON shop.* TO plain",
		"CREATE USER client", "CREATE PROCEDURE shop.as_root(id INT) INSERT INTO shop.t VALUES (id)",
		"CREATE DEFINER = plain PROCEDURE shop.second(id INT) CALL shop.AS_ROOT(id)", "GRANT EXECUTE ON PROCEDURE shop.second TO caller",
		"CREATE DEFINER = caller PROCEDURE shop.first() CALL shop.second(1)", "GRANT EXECUTE ON PROCEDURE shop.first TO client, caller",
		"CREATE PROCEDURE shop.as_invoker() SQL SECURITY INVOKER CALL shop.as_root(2)", "SET GLOBAL read_only = ON",
		"CREATE DEFINER = plain EVENT shop.calls ON SCHEDULE EVERY 1 SECOND DO CALL shop.as_invoker()",
		"CREATE DEFINER = plain EVENT shop.inserts ON SCHEDULE EVERY 1 SECOND DO INSERT INTO shop.t VALUES (3)")
	if err := table.Exec(t.Context(), logIn(t, s, "client"), "CALL shop.first()"); err != nil {
		t.Fatal(err)
	}
	testenv.EventuallyNil(t, "the event's write", func() error { return s.DB.QueryRow("SELECT id FROM shop.t WHERE id = 2").Scan(new(int)) })
	writers := readWriters(t, s)
	for name, want := range map[string]bool{"client@%": true, "shop.calls": true, "shop.inserts": false} {
		if slices.ContainsFunc(writers, func(w Writer) bool { return w.Name == name }) != want {
			t.Errorf("%s writes: %t, but the list is %v", name, want, writers)
		}
	}
}

func logIn(t *testing.T, s *mysqltest.Server, user string) *sql.Conn {
	t.Helper()
	db, err := sql.Open("mysql", user+"@unix("+s.Socket+")/")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = conn.Close()
		_ = db.Close()
	})
	return conn
}

func readWriters(t *testing.T, s *mysqltest.Server) []Writer {
	t.Helper()
	return readExemptions(t, s).Writers()
}

func readExemptions(t *testing.T, s *mysqltest.Server) Exemptions {
	t.Helper()
	accounts, err := Read(t.Context(), s.DB)
	if err != nil {
		t.Fatal(err)
	}
	e, err := ReadExemptions(t.Context(), s.DB, accounts)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestOnlyRevokesThatProtectDataWithholdPrivileges(t *testing.T) {
	for revoke, kept := range map[[2]string]bool{
		{"INSERT", "sys"}: true, {"SELECT", "sys"}: true, {"EXECUTE", "mysql"}: true, {"LOCK TABLES", "mysql"}: true,
		{"SELECT", "mysql"}: false, {"INSERT", "shop"}: false,
	} {
		global := Grant{Privilege: revoke[0]}
		a := &Account{Grants: sorted([]Grant{global, {Level: PartialRevoke, Privilege: revoke[0], Schema: revoke[1]}})}
		if got := slices.Contains(new(target).translate(a), global); got != kept {
			t.Errorf("after revoking %s on %s, the global privilege is kept: %t", revoke[0], revoke[1], got)
		}
	}
}
