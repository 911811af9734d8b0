package migration

import (
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// refusesReplicationBesideLiveData expects a cluster that has taken over the database shop, and a
// source that also has the database blog. It ends by dropping shop in the cluster.
func (m importFixture) refusesReplicationBesideLiveData(addr string) {
	t := m.t
	second := []string{"import", "--source", "mover@" + addr, withoutTLS, "--include", "blog"}
	if out, err := m.c.Run(t.Context(), append(second, "--check")...); err == nil || !strings.Contains(out, "stops: cluster_in_use") {
		t.Fatalf("the check returned %v\n%s", err, out)
	}
	m.refused("nothing was copied: cluster_in_use", append(second, "--accept", "cluster_in_use")...)
	m.refused("has taken over", append(second, "--no-copy")...)

	m.refusesAccessToLiveData(addr)

	// The record that an interrupted 'import finish' leaves behind gives no command the right to
	// drop the tables.
	for _, command := range [][]string{second, {"import", "abort", "--remove"}} {
		fixture.NoError(t, m.c.Exec(t.Context(), append(emptyRecord, "INSERT INTO phxsql_import.objects VALUES ('table', 'shop', 'u', '')",
			"INSERT INTO phxsql_import.state VALUES (1, '{}')")...))
		out, err := m.c.Run(t.Context(), command...)
		if !strings.Contains(out, "no import to abort") && (err == nil || !strings.Contains(err.Error(), "cluster_in_use")) {
			t.Fatalf("%v: %v\n%s", command, err, out)
		}
		m.has("SELECT COUNT(*) FROM shop.u", "2")
	}

	// The leader checks again, because the first rows can arrive during the copy.
	fixture.NoError(t, m.c.Exec(t.Context(), emptyRecord...))
	start := m.source.startRequest()
	start.TLS = "false"
	if _, err := api.StartFollow.Call(t.Context(), m.c.API(), start); err == nil || !strings.Contains(err.Error(), "databases of its own") {
		t.Fatalf("the leader returned %v", err)
	}

	fixture.NoError(t, m.c.Exec(t.Context(), "DROP DATABASE phxsql_import", "DELETE FROM shop.u", "DELETE FROM shop.days"))
	m.refused("cluster_in_use", second...) // the source would accept writes to these empty tables
	fixture.NoError(t, m.c.Exec(t.Context(), "DROP DATABASE shop"))
}

// refusesAccessToLiveData checks that a copy brings no object or account that can use the database shop
// without being accepted, and that a selection of nothing is no success.
func (m importFixture) refusesAccessToLiveData(addr string) {
	copyOf := func(schema string) []string {
		return []string{"import", "--source", "mover@" + addr, withoutTLS, "--copy-only", "--include", schema}
	}
	m.refused("filter_unmatched", copyOf("nosuch")...)
	m.source.exec("CREATE VIEW blog.v AS SELECT * FROM shop.u", "CREATE USER reporter",
		"GRANT SELECT ON blog.* TO reporter", "GRANT DELETE ON *.* TO reporter")
	m.refused("live_references, live_privileges", copyOf("blog")...)
	m.source.exec("DROP VIEW blog.v", "DROP USER reporter")
}

// emptyRecord creates the tables in which an import keeps its record.
var emptyRecord = []string{
	"CREATE DATABASE phxsql_import",
	"CREATE TABLE phxsql_import.objects (kind CHAR(16), sch CHAR(64), name CHAR(64), sum CHAR(64), PRIMARY KEY (kind, sch, name))",
	"CREATE TABLE phxsql_import.state (id INT PRIMARY KEY, v TEXT)",
}
