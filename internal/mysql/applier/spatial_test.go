package applier

import (
	"errors"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestHiddenSpatialIndexesBecomeVisibleAgain(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	name := table.Name{Schema: "d", Name: "it's `é`"}
	sqltest.Exec(t, source, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE TABLE "+name.Quoted()+` (g POINT NOT NULL SRID 0, h POINT NOT NULL SRID 0, n INT,
		SPATIAL off (h) INVISIBLE, SPATIAL `+"`a\"\\'`"+` (g), KEY (n), SPATIAL later (h)) SECONDARY_ENGINE_ATTRIBUTE = '{"a": "\\""}'`)
	sqltest.Exec(t, source, `CREATE TABLE d.dumped (n INT) SECONDARY_ENGINE_ATTRIBUTE = '{"phxsql_hidden_indexes": ["dropped"], "original": "?"}'`)
	definition := func(s *Server) string {
		rows, err := table.Records[map[string]string](sqltest.Context(t), s.DB(), "SHOW CREATE TABLE "+name.Quoted())
		if err != nil {
			t.Fatal(err)
		}
		return rows[0]["create table"]
	}
	hide := func() error {
		return replica.Spatial.Hide(sqltest.Context(t), sqltest.Executed(t, source), []table.Name{name})
	}
	for _, c := range []struct {
		name string
		show func() error
	}{
		{"Show", func() error { return replica.Spatial.Show(sqltest.Context(t), sqltest.Executed(t, source)) }},
		{"a crash", func() error { return errors.Join(replica.Kill(), replica.Start(sqltest.Context(t))) }},
		{"the end of replication", func() error { return replica.Replica.Stop(sqltest.Context(t), false) }},
	} {
		if err := errors.Join(replica.Replica.Start(sqltest.Context(t), forward(t, source)), hide(), hide()); err != nil {
			t.Fatal(err)
		}
		if record, err := replica.Spatial.record(sqltest.Context(t), name); err != nil || !slices.Equal(record.Indexes, []string{`a"\'`}) ||
			!replica.Spatial.Hidden() {
			t.Fatalf("hidden: %+v, %v", record, err)
		}
		if got, want := Unhidden(definition(replica)), definition(source); got != want || Unhidden(want) != want {
			t.Errorf("the definition for a dump:\n%s\nwant\n%s", got, want)
		}
		if err := c.show(); err != nil {
			t.Fatal(err)
		}
		if got, want := definition(replica), definition(source); got != want || replica.Spatial.Hidden() {
			t.Errorf("after %s:\n%s\nwant\n%s", c.name, got, want)
		}
		if readOnly, err := replica.ReadOnly(sqltest.Context(t)); !readOnly || sqltest.Executed(t, replica) != sqltest.Executed(t, source) {
			t.Errorf("after %s: read-only %v, %v; executed %s", c.name, readOnly, err, sqltest.Executed(t, replica))
		}
	}
	if err := hide(); err != nil || definition(replica) != definition(source) {
		t.Errorf("a server that may become the master: %v\n%s", err, definition(replica))
	}
}
