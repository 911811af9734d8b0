package table_test

import (
	"database/sql"
	"fmt"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// session starts a server with two schemas, "source" and "target".
func session(t *testing.T) *sql.Conn {
	t.Helper()
	conn, err := mysqltest.Start(t, mysqltest.Options{}).DB.Conn(t.Context())
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	tablegen.Exec(t, conn, table.Settings+", foreign_key_checks = OFF", "CREATE DATABASE source", "CREATE DATABASE target", "USE target")
	return conn
}

// copyTable copies a table from the schema "source" to the schema "target", and returns the
// definitions of both tables.
func copyTable(t *testing.T, conn *sql.Conn, name string) (source, target table.Definition) {
	t.Helper()
	ctx := t.Context()
	source, err := table.Describe(ctx, conn, table.Name{Schema: "source", Name: name})
	check(t, err)
	target = source.As(table.Name{Schema: "target", Name: name})
	create, err := source.CreateStatement(ctx, conn)
	check(t, err)
	tablegen.Exec(t, conn, create)
	groups, err := table.NewPlanner(source).Plan(ctx, conn, readAll(t, conn, source))
	check(t, err)
	for _, g := range groups {
		check(t, g.Reopen(ctx, conn, target, "FLUSH TABLES "+target.Name.Quoted()))
		check(t, g.Write(ctx, conn, target, table.Insert))
	}
	return source, target
}

func readAll(t *testing.T, conn *sql.Conn, d table.Definition) (rows []table.Row) {
	t.Helper()
	check(t, d.Read(t.Context(), conn, table.Filter{}, func(row table.Row) error {
		rows = append(rows, row.Clone())
		return nil
	}))
	return rows
}

// fingerprint holds a table's results for both comparison methods: the server's checksum and the
// client's digests.
type fingerprint struct {
	sum     table.Sum
	digests uint64
}

func fingerprintOf(t *testing.T, conn *sql.Conn, d table.Definition) (f fingerprint) {
	t.Helper()
	var err error
	f.sum, err = d.Sum(t.Context(), conn, table.LatestChecksum, table.Filter{})
	check(t, err)
	check(t, d.Digests(t.Context(), conn, table.Filter{}, func(_ table.Row, d table.Digest) { f.digests += uint64(d) }))
	return f
}

// A copy of a randomly generated table has the same row images as the original. A checksum changes
// if and only if the row images change.
func TestRandomTablesAreCopiedAndChecksummedExactly(t *testing.T) {
	testenv.OnlyFull(t)
	conn := session(t)
	t.Run("time zones", func(t *testing.T) { checkPlannedZones(t, conn) })
	tablegen.Run(t, 40, func(t *testing.T, g *tablegen.Table) {
		g.Load(t, conn, "source")
		defer g.Drop(t, conn, "source", "target")
		source, target := copyTable(t, conn, g.Name)
		images := tablegen.Images(t, conn, "target", g.Name)
		tablegen.RequireEqual(t, tablegen.Images(t, conn, "source", g.Name), images)
		before := fingerprintOf(t, conn, target)
		if want := fingerprintOf(t, conn, source); before != want {
			t.Fatalf("the copy has %v, want %v", before, want)
		}
		for _, change := range g.Changes("target") {
			tablegen.Exec(t, conn, change)
			changed, after := tablegen.Images(t, conn, "target", g.Name), fingerprintOf(t, conn, target)
			if same := slices.Equal(images, changed); same != (before.sum == after.sum) || same != (before.digests == after.digests) {
				t.Fatalf("%.300s: equal row images: %v, but %v became %v", change, same, before, after)
			}
			images, before = changed, after
		}
	})
}

// checkPlannedZones checks that PlanZones finds the time zone that reproduces each row's generated
// values. This must work even if another generated column uses division, and even if no zone
// reproduces one of the rows.
func checkPlannedZones(t *testing.T, conn *sql.Conn) {
	tablegen.Exec(t, conn, "SET GLOBAL time_zone = '+00:00'",
		"CREATE TABLE source.zoned (id INT PRIMARY KEY, ts TIMESTAMP, d DATETIME AS (ts) STORED, q DECIMAL(9,4) AS (id / 3) STORED)")
	defer tablegen.Exec(t, conn, "SET GLOBAL time_zone = DEFAULT", "DROP TABLE source.zoned")
	for i, zone := range []string{"+09:00", "+00:00", "-03:30", "+00:07"} { // the planner does not try the last one
		tablegen.Exec(t, conn, "SET time_zone = '"+zone+"'", fmt.Sprintf("INSERT INTO source.zoned (id, ts) VALUES (%d, '2020-01-01')", i))
	}
	tablegen.Exec(t, conn, table.Settings)
	d, err := table.Describe(t.Context(), conn, table.Name{Schema: "source", Name: "zoned"})
	check(t, err)
	planner, rows := table.NewPlanner(d), readAll(t, conn, d)
	if _, err := planner.PlanEvents(t.Context(), conn, rows[:3]); err != nil {
		t.Errorf("PlanEvents: %v", err)
	}
	for range 2 { // the second call begins with another zone
		zones, err := planner.PlanZones(t.Context(), conn, rows)
		if want := []string{"+09:00", "", "-03:30", ""}; err != nil || !slices.Equal(zones, want) {
			t.Errorf("got the zones %q, %v; want %q", zones, err, want)
		}
	}
}
