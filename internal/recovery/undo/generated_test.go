package undo

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func (f *fixture) images(name string) []string { return tablegen.Images(f, f.conn, "test", name) }

// testGenerated checks that undoing deletes, inserts and updates restores the stored bytes of a
// generated table. It also checks that the undo reports a conflict if a later statement has changed
// a single value.
func testGenerated(f *fixture, g *tablegen.Table) {
	g.Load(f, f.conn, "test")
	d, _ := table.Describe(f.Context(), f.conn, table.Name{Schema: "test", Name: g.Name})
	if d.UsesDivision() {
		f.Log("reloaded with the default div_precision_increment; a scenario covers the refusal of others")
		f.exec("DELETE FROM "+g.Quoted("test"), "SET time_zone = DEFAULT")
		f.exec(g.Inserts("test")...)
	}
	want := f.images(g.Name)
	inserted := f.revert(f.exec("DELETE FROM " + g.Quoted("test")))
	tablegen.RequireEqual(f, want, f.images(g.Name))
	has := func(name string) bool {
		return slices.ContainsFunc(d.Columns, func(c table.Column) bool { return c.Name == name })
	}
	if len(d.PrimaryKey()) == 0 && (has("place") || (has("derived") && !d.UsesDivision())) {
		f.Log("only DELETE is reverted: MySQL may be unable to locate these rows; scenarios cover the refusal")
		return
	}
	deleted := f.revert(inserted)
	tablegen.RequireEqual(f, nil, f.images(g.Name))
	inserted = f.revert(deleted)

	changes := g.Changes("test")
	f.revert(f.exec(slices.Concat([]string{"BEGIN"}, changes, g.Inserts("test"), []string{"COMMIT"})...))
	tablegen.RequireEqual(f, want, f.images(g.Name))
	f.checkIndexes(g.Quoted("test"))

	if has("derived") {
		return // skip the conflict test: an UPDATE might change only this generated column, which is not a conflict
	}
	f.exec(changes[len(want)%len(changes)])
	differs := !slices.Equal(want, f.images(g.Name))
	if res, _, err := f.undo(api.UndoRequest{GTIDs: inserted}); err != nil || res.Changed > 1 || differs != (res.Changed == 1) {
		f.Errorf("a row differs: %v; error: %v; conflicts: %q; after %.200s", differs, err, summarize(res.Steps), changes[len(want)%len(changes)])
	}
}

func (f *fixture) checkIndexes(name string) {
	var unused, status string
	if err := f.conn.QueryRowContext(f.Context(), "CHECK TABLE "+name).Scan(&unused, &unused, &unused, &status); err != nil || status != "OK" {
		f.Fatalf("CHECK TABLE: %s, %v", status, err)
	}
}

// testHistories runs random statements and reverts them. The statements use only a few rows and
// unique key values, so that each row changes many times.
func testHistories(t *testing.T, s servers) {
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	for _, keys := range []string{"PRIMARY KEY (id), UNIQUE (u)", "PRIMARY KEY (u, id)", "UNIQUE (id)", "UNIQUE (u)", "KEY (n)"} {
		f := s.fixture(t)
		f.exec("CREATE TABLE t (id INT NOT NULL, u CHAR(1), n INT, v INT AS (n + id), s INT AS (n * id) STORED, KEY (v), KEY ((n - id)), " + keys + ")")
		for range 4 {
			f.exec(randomStatements(r, 30)...)
			want := f.images("t")
			f.revert(f.exec(randomStatements(r, 150)...))
			tablegen.RequireEqual(t, want, f.images("t"))
			const rows = "SELECT SUM(CRC32(CONCAT_WS(':', id, u, n, v, s))) FROM t"
			f.expect(rows, f.value(rows))
			f.checkIndexes("t")
		}
	}
}

func randomStatements(r *rand.Rand, n int) []string {
	formats := []string{
		"REPLACE t (id, u, n) VALUES (%[1]d, '%[2]c', 0)",
		"INSERT IGNORE t (id, u, n) VALUES (%[1]d, '%[2]c', 1)",
		"UPDATE IGNORE t SET u = '%[2]c' WHERE id = %[1]d",
		"UPDATE IGNORE t SET id = (id + %[1]d) %% 8",
		"UPDATE t SET n = (n + 1) %% 3 WHERE id < %[1]d",
		"DELETE FROM t WHERE id = %[1]d",
	}
	statements := []string{"BEGIN"}
	for range n {
		statements = append(statements, fmt.Sprintf(formats[r.IntN(len(formats))], r.IntN(8), "abcdefgABC"[r.IntN(10)]))
		if r.IntN(20) == 0 {
			statements = append(statements, "COMMIT AND CHAIN")
		}
	}
	return append(statements, "COMMIT")
}

// testLinear verifies that the number of rows that the server reads is linear in the number of
// reverted rows. The small max_allowed_packet forces several batches.
func testLinear(f *fixture) {
	const rows = 4000
	f.exec("SET GLOBAL max_allowed_packet = 131072; SET cte_max_recursion_depth = 10000; CREATE TABLE p (id INT PRIMARY KEY); INSERT p VALUES (0), (1)")
	defer f.exec("SET GLOBAL max_allowed_packet = DEFAULT")
	for _, keys := range []string{"", ", KEY (n)", ", UNIQUE (id)", ", PRIMARY KEY (id), FOREIGN KEY (n) REFERENCES p (id)"} {
		f.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (id INT NOT NULL, n INT"+keys+")",
			fmt.Sprintf("INSERT t WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < %d) SELECT n, 0 FROM c", rows))
		gtids, before := f.exec("UPDATE t SET n = 1"), f.status("Innodb_rows_read")
		f.revert(gtids)
		if n := f.status("Innodb_rows_read") - before; n > 4*rows {
			f.Errorf("keys %q: read %d rows to revert %d", keys, n, rows)
		}
		f.expect("SELECT COUNT(DISTINCT id) - SUM(n) FROM t", strconv.Itoa(rows))
	}
}
