package account

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

var convertedSchemas = []string{"joe1", "joe2", "joe_3", "my_app", "myxapp", "other"}

// expanded returns statements that reproduce how earlier releases grant SELECT on a wildcard
// pattern: they also grant it on each matching schema, and note this in the account's attribute.
// The last arguments are the matching schemas.
func expanded(user, pattern string, schemas ...string) []string {
	statements := []string{"GRANT SELECT ON `" + pattern + "`.* TO " + user}
	notes := map[string]privileges{noteKey("p", pattern): 1}
	for _, schema := range schemas {
		statements, notes[expansionKey(pattern, schema)] = append(statements, "GRANT SELECT ON "+schema+".* TO "+user), 1
	}
	return append(statements, (&grantee{name: user}).note(notes)...)
}

// access returns what each user may do in convertedSchemas.
func access(t *testing.T, s *Server, users ...string) (allowed []string) {
	t.Helper()
	for _, user := range users {
		db := sqltest.Connect(t, s, user, "")
		for _, schema := range convertedSchemas {
			for _, verb := range []string{"SELECT *", "DELETE"} {
				if _, err := db.ExecContext(sqltest.Context(t), verb+" FROM "+schema+".t"); err == nil {
					allowed = append(allowed, user+" "+verb+" "+schema)
				}
			}
		}
		_ = db.Close()
	}
	return allowed
}

// Accounts that an earlier release created have the same access after partial_revokes is turned
// off, even if that conversion is interrupted. The conversion is postponed while there is a grant
// whose effect it cannot preserve.
func TestTurningOffPartialRevokesPreservesAccess(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s, admin := withClient(t)
	exec := func(statements ...string) {
		t.Helper()
		for _, q := range statements {
			if _, err := admin.ExecContext(sqltest.Context(t), q); err != nil {
				t.Fatalf("%s: %v", q, err)
			}
		}
	}
	convert := func(want Conversion) {
		t.Helper()
		got, err := s.Accounts.Convert(sqltest.Context(t))
		var on bool
		if err == nil {
			err = s.QueryRow(sqltest.Context(t), "read", "SELECT @@partial_revokes", &on)
		}
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) || on == want.Done {
			t.Fatalf("%+v (%v), partial_revokes is %v; want %+v", got, err, on, want)
		}
	}
	for _, schema := range convertedSchemas {
		exec("CREATE DATABASE "+schema, "CREATE TABLE "+schema+".t (a INT PRIMARY KEY)")
	}
	users := []string{"plain", "pattern", "mixed", "member", "writer", "revoked", "late"}
	joe := func(user string) []string { return expanded(user, "joe%", "joe1", "joe2", "joe_3") }
	exec("CREATE USER gap, wide, "+strings.Join(users, ", "), "CREATE ROLE r", "GRANT r TO member", "SET DEFAULT ROLE r TO member",
		"GRANT SELECT, DELETE ON my_app.* TO plain, late", "GRANT DELETE ON joe1.* TO mixed, member", "GRANT DELETE ON joe_3.* TO mixed",
		"GRANT SELECT, DELETE ON *.* TO writer", "REVOKE SELECT ON other.* FROM writer")
	exec(slices.Concat(joe("pattern"), joe("mixed"), joe("r"), joe("revoked"), joe("gap"), expanded("wide", "my%", "my_app", "myxapp"))...)
	exec("REVOKE SELECT ON joe2.* FROM gap", "REVOKE SELECT ON `joe%`.* FROM revoked")

	convert(Conversion{Obstacles: []string{
		"`gap`@`%` would gain privileges on `joe2` through its grant on `joe%`",
		"`wide`@`%` would gain privileges on `mysql` through its grant on `my%`",
		"`writer`@`%` has a partial revoke on `other`",
	}})
	if got := access(t, s, "revoked"); got != nil {
		t.Errorf("a revoked pattern leaves %q", got)
	}
	exec("DROP USER gap, wide", "GRANT SELECT ON other.* TO writer")

	exec("CREATE EVENT other.e ON SCHEDULE EVERY 1 DAY DISABLE DO TRUNCATE mysql.slow_log",
		"CREATE PROCEDURE other.p() BEGIN SELECT 'it''s'; DELETE FROM mysql.db; END",
		"CREATE TRIGGER other.g AFTER INSERT ON other.t FOR EACH ROW UPDATE mysql.db SET db = ''",
		"CREATE VIEW other.v AS SELECT user FROM mysql.user",
		"CREATE ALGORITHM = TEMPTABLE VIEW other.harmless AS SELECT user FROM mysql.user",
		"CREATE PROCEDURE other.reader() INSERT INTO other.t SELECT COUNT(*) FROM mysql.user")
	var writers []string
	for _, id := range []catalog.ID{
		{Kind: catalog.Event, Name: "e"}, {Kind: catalog.Procedure, Name: "p"}, {Kind: catalog.Trigger, Name: "g"}, {Kind: catalog.View, Name: "v"},
	} {
		id.Schema = "other"
		writers = append(writers, fmt.Sprintf("%v can change the mysql schema", id))
	}
	convert(Conversion{Obstacles: writers})
	exec("DROP EVENT other.e", "DROP PROCEDURE other.p", "DROP TRIGGER other.g", "DROP VIEW other.v")

	// Simulate a master that fails during the conversion, just before it turns partial_revokes off.
	// The conversion has already copied grants to escaped schema names, such as my_app to my\_app.
	// A client then revokes one of the original grants.
	g, err := readGrantTables(sqltest.Context(t), s.DB())
	if err != nil {
		t.Fatal(err)
	}
	want := slices.DeleteFunc(access(t, s, users...), func(a string) bool { return strings.HasPrefix(a, "late") })
	for _, q := range append(g.prepare(), "REVOKE ALL ON my_app.* FROM late") {
		sqltest.Exec(t, s, q)
	}
	for range 2 {
		convert(Conversion{Done: true})
		if got := access(t, s, users...); !slices.Equal(got, want) {
			t.Errorf("allowed are\n%q, want\n%q", got, want)
		}
	}
	for user, want := range map[string]string{"plain": "GRANT SELECT, DELETE ON `my\\_app`.* TO @`%`\n", "pattern": "GRANT SELECT ON `joe%`.* TO @`%`\n"} {
		if got := grants(t, s, user); got != "GRANT USAGE ON *.* TO @`%`\n"+want {
			t.Errorf("%s has\n%s", user, got)
		}
	}

	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	sqltest.SetWritable(t, s, true) // a crash can roll back the last commits, which a node would replay from the log
	convert(Conversion{Done: true})
	var left int
	if err := s.QueryRow(sqltest.Context(t), "count",
		"SELECT COUNT(*) FROM mysql.user WHERE INSTR(user_attributes, '"+patternAttribute+"')", &left); err != nil || left > 0 {
		t.Errorf("%d accounts still have the attribute: %v", left, err)
	}
	if !rewrite.RecordsConversion(recordStage(stageDone)) {
		t.Error("replicas do not recognize the conversion")
	}
}
