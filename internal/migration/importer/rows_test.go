package importer

import (
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func connect(t *testing.T, db *sql.DB) *sql.Conn {
	t.Helper()
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { reconnect.Discard(conn) })
	return conn
}

// The test imports randomly generated tables. Each imported row must have the same row image in the
// cluster's binary log as in the source's.
func TestImportPreservesRowsOfRandomTables(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, target := mysqltest.Start(t, mysqltest.Options{}), mysqltest.Start(t, mysqltest.Options{Args: []string{"--local-infile"}})
	there, here := connect(t, source.DB), connect(t, target.DB)
	source.Exec(t, "CREATE DATABASE shop")
	target.Exec(t, "CREATE DATABASE shop")
	m := newChunkCopier(newReader(&session{Conn: there}), (&Cluster{target.DB}).session("test"), &counter{})
	defer m.close()
	tablegen.Run(t, 30, func(t *testing.T, g *tablegen.Table) {
		g.Load(t, there, "shop")
		g.Create(t, here, "shop")
		defer g.Drop(t, there, "shop")
		defer g.Drop(t, here, "shop")
		want := tablegen.Images(t, there, "shop", g.Name)
		described, err := describe(t.Context(), there, table.Name{Schema: "shop", Name: g.Name})
		if err := errors.Join(err, table.Exec(t.Context(), there, table.Settings, startSnapshot, setSavepoint)); err != nil {
			t.Fatal(err)
		}
		for _, change := range []string{"DO 0", g.Changes("shop")[0]} { // the second copy must detect and repair a changed row
			tablegen.Exec(t, here, change)
			if err := m.copy(t.Context(), task{sourceTable: described}); err != nil {
				t.Fatal(err)
			}
			tablegen.RequireEqual(t, want, tablegen.Images(t, here, "shop", g.Name))
		}
	})
}

// Some values cannot be represented in the LOAD DATA text format. For every source version, the
// import must either copy them unchanged or fail.
func TestImportNeverSilentlyChangesValues(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startSource(t)
	run(t, old.db, "CREATE DATABASE shop CHARSET utf8mb4", "SET time_zone = '+08:00'",
		"CREATE TABLE shop.t (id INT PRIMARY KEY, j JSON, d DOUBLE, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED)",
		`INSERT INTO shop.t (id, j, d, at) VALUES (2, '{"a": [1.0, 0.5, 5000000000]}', 1, NULL), (3, NULL, NULL, NULL),
			(1, JSON_OBJECT('a', JSON_ARRAY(19.90, JSON_OBJECT('b', DATE'2026-01-02'), 1e0), 'c', x'ff'), -1.2345678901234567e-300, '2026-01-02 03:00')`)
	config, _ := newCluster(t)
	from, to := openBoth(t, old, config)
	if _, err := Copy(testContext(t), from, to, testOptions(t)); err != nil {
		t.Fatal(err)
	}
	const query = `SELECT CONCAT_WS(' ', j->'$.a[0]', JSON_TYPE(j->'$.a[1].b'), JSON_TYPE(j->'$.a[2]'), JSON_TYPE(j->'$.c'),
		d = -1.2345678901234567e-300, day) FROM shop.t WHERE id = 1`
	if got, want := scanText(t, to.db, query), scanText(t, old.db, query); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCopyComparesVirtualColumns(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startSource(t, "--lc-time-names=de_DE")
	run(t, old.db, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, day DATE, y INT AS (YEAR(day)), w TEXT AS (DAYNAME(day)))",
		"INSERT INTO shop.t (id, day) VALUES (1, '2027-01-01')")
	config, _ := newCluster(t)
	from, to := openBoth(t, old, config)
	o := testOptions(t)
	for range 2 { // the second copy finds the rows in the cluster
		if _, err := Copy(testContext(t), from, to, o); err == nil || !strings.HasSuffix(err.Error(), "the virtual column w") {
			t.Fatalf("the copy returned %v", err)
		}
	}
	o.SkipVirtual = true
	if _, err := Copy(testContext(t), from, to, o); err != nil {
		t.Fatal(err)
	}
}
