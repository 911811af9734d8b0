package acl

import (
	"database/sql"
	"errors"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// The operator has followed the hints: read_only is on, the named accounts are locked or have lost their privileges, the
// scheduler is off, and admin is accepted. Each of three sessions still writes, so each must be named.
func TestSessionsThatOutliveTheRemediesAreNamed(t *testing.T) {
	for _, series := range []string{"5.7", "8.0"} {
		t.Run(series, func(t *testing.T) {
			t.Parallel()
			testSessionsThatOutliveRemedies(t, mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, series)}}))
		})
	}
}

func testSessionsThatOutliveRemedies(t *testing.T, s *mysqltest.Server) {
	ctx := t.Context()
	s.Exec(t, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT)", "CREATE USER admin, caller, revoked", "GRANT ALL ON *.* TO admin",
		"GRANT EXECUTE ON shop.* TO caller", "GRANT SUPER, INSERT ON *.* TO revoked",
		"CREATE DEFINER = admin PROCEDURE shop.slow() BEGIN DO GET_LOCK('routine', 600); INSERT INTO shop.t VALUES (1); END",
		"SET GLOBAL event_scheduler = ON")
	gate := logIn(t, s, "admin")
	caller, revoked := logIn(t, s, "caller"), logIn(t, s, "revoked")
	if err := table.Exec(ctx, gate, "DO GET_LOCK('routine', 0), GET_LOCK('event', 0)",
		"CREATE EVENT shop.nightly ON SCHEDULE EVERY 1 DAY DO BEGIN DO GET_LOCK('event', 600); INSERT INTO shop.t VALUES (2); END"); err != nil {
		t.Fatal(err)
	}
	var watch Watch
	watch.Observe(readExemptions(t, s))
	s.Exec(t, "REVOKE SUPER ON *.* FROM revoked")
	watch.Observe(readExemptions(t, s))
	logIn(t, s, "revoked") // a later session does not have the privilege
	s.Exec(t, "SET GLOBAL read_only = ON")
	called := make(chan error, 1)
	go func() { called <- table.Exec(ctx, caller, "CALL shop.slow()") }()
	var want []string
	testenv.Eventually(t, "the routine and the event", func() bool {
		want, _ = table.Values[string](ctx, s.DB, "SELECT CONCAT('session:', id) FROM information_schema.processlist WHERE state = 'User lock'")
		return len(want) == 2
	})
	s.Exec(t, "SET GLOBAL event_scheduler = OFF", "ALTER USER caller ACCOUNT LOCK")
	named := func() (names []string) {
		for _, w := range watch.Writers(readExemptions(t, s)) {
			if !w.LocalRoot && w.Name != "admin@%" {
				names = append(names, w.Name)
			}
		}
		return slices.Sorted(slices.Values(names))
	}
	want = append([]string{"revoked@%"}, slices.Sorted(slices.Values(want))...)
	if got := named(); !slices.Equal(got, want) {
		t.Errorf("the writers are %v, want %v", got, want)
	}

	if err := table.Exec(ctx, gate, "DO RELEASE_ALL_LOCKS()"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(<-called, table.Exec(ctx, revoked, "INSERT INTO shop.t VALUES (3)")); err != nil {
		t.Fatalf("read_only has stopped a session: %v", err)
	}
	testenv.EventuallyNil(t, "the event's write", func() error { return s.DB.QueryRow("SELECT id FROM shop.t WHERE id = 2").Scan(new(int)) })
	for _, conn := range []*sql.Conn{caller, revoked} {
		reconnect.Discard(conn)
	}
	testenv.Eventually(t, "no further writers", func() bool { return len(named()) == 0 })
}
