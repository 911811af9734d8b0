package applier

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
)

// CompleteDrops removes only the grants that an interrupted DROP left behind, and the server stays
// read-only.
func TestLeftoverGrantsOnDroppedRoutinesAreRemoved(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	for _, q := range []string{
		"CREATE DATABASE d", "CREATE USER u", "CREATE USER v", "CREATE USER w",
		"CREATE PROCEDURE d.stays() SELECT 1", "GRANT EXECUTE ON PROCEDURE d.stays TO u",
		"INSERT INTO mysql.procs_priv (host, db, user, routine_name, routine_type, proc_priv) VALUES ('%', 'd', 'u', 'Gone', 'PROCEDURE', 'Execute')," +
			"('%', 'd', 'v', 'gone', 'PROCEDURE', 'Execute'), ('%', 'd', 'u', 'gone', 'FUNCTION', 'Execute'), " +
			"('%', 'D', 'u', 'gone', 'PROCEDURE', 'Execute')," +
			"('%', 'd', 'w', 'göne', 'PROCEDURE', 'Execute'), ('%', 'd', 'u', 'other', 'PROCEDURE', 'Execute')",
		"FLUSH PRIVILEGES",
	} {
		sqltest.Exec(t, s, q)
	}
	libraries, err := s.Repairs.hasLibraries(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	if libraries {
		sqltest.Exec(t, s, "CREATE LIBRARY d.stays LANGUAGE JAVASCRIPT AS 'export function f() {}'")
		sqltest.Exec(t, s, "INSERT INTO mysql.procs_priv (host, db, user, routine_name, routine_type, proc_priv) VALUES "+
			"('%', 'd', 'u', 'stays', 'LIBRARY', 'Execute'), ('%', 'd', 'u', 'gone', 'LIBRARY', 'Execute'), ('%', 'd', 'u', 'kept', 'LIBRARY', 'Execute')")
	}
	if err := s.Binlog.SetReadOnly(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	set := sqltest.Executed(t, s)
	if err := s.Repairs.CompleteDrops(sqltest.Context(t), []Routine{{"PROCEDURE", "d", "stays"}, {"PROCEDURE", "d", "GONE"}, {"FUNCTION", "d", "other"},
		{"LIBRARY", "d", "stays"}, {"LIBRARY", "d", "gone"}}); err != nil {
		t.Fatal(err)
	}
	left, err := s.Repairs.OrphanedGrants(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, r := range left {
		names = append(names, r.String())
	}
	want := []string{"function d.gone", "procedure D.gone", "procedure d.göne", "procedure d.other"}
	stay := 1
	if libraries {
		want, stay = append(want, "library d.kept"), 2
	}
	slices.Sort(names)
	slices.Sort(want)
	if !slices.Equal(names, want) {
		t.Errorf("got %q, want %q", names, want)
	}
	var n int
	if err := s.QueryRow(sqltest.Context(t), "count", "SELECT COUNT(*) FROM mysql.procs_priv WHERE routine_name = 'stays'", &n); err != nil || n != stay {
		t.Errorf("%d grants on routines that exist, %v", n, err)
	}
	if ro, err := s.ReadOnly(sqltest.Context(t)); err != nil || !ro || sqltest.Executed(t, s) != set {
		t.Errorf("read-only %v, executed %s, was %s, %v", ro, sqltest.Executed(t, s), set, err)
	}
	sqltest.Exec(t, s, "SET GLOBAL automatic_sp_privileges = OFF")
	if left, err := s.Repairs.OrphanedGrants(sqltest.Context(t)); err != nil || len(left) != 0 {
		t.Errorf("%v of a server that keeps grants, %v", left, err)
	}
}
