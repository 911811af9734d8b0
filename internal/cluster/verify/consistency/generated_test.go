package consistency

import (
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// loggingServer starts a server that writes row images to its binary log, and returns two sessions.
// The server has schemas named "one" and "two".
func loggingServer(t *testing.T) (conn, master *sql.Conn) {
	t.Helper()
	s := mysqltest.Start(t, mysqltest.Options{Params: "interpolateParams=true"})
	s.Exec(t, "CREATE DATABASE one", "CREATE DATABASE two")
	open := func() *sql.Conn {
		conn, err := s.DB.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		tablegen.Exec(t, conn, Settings)
		return conn
	}
	return open(), open()
}

// smallChunks divides a table into chunks of two rows, and checks that they cover each row once.
func smallChunks(t *testing.T, conn *sql.Conn, of Table, rows int) (chunks []Chunk) {
	t.Helper()
	covered := 0
	for at := (Cursor{Table: of}); len(chunks) <= rows; {
		p := nextChunk(t, conn, at, 2)
		sum, err := ChunkChecksum(t.Context(), conn, p)
		if err != nil || sum.Unknown != "" {
			t.Fatalf("%v: %+v, %v", p, sum, err)
		}
		chunks, covered = append(chunks, p), covered+int(sum.Rows)
		at.Key, at.After = p.Key, p.Through
		if p.Through == nil {
			break
		}
	}
	if covered != rows || chunks[len(chunks)-1].Through != nil {
		t.Fatalf("the chunks cover %d of %d rows: %v", covered, rows, chunks)
	}
	return chunks
}

// repairChunks repairs chunks of the schema "two", and reports whether any row differed.
func repairChunks(t *testing.T, conn, master *sql.Conn, chunks []Chunk) bool {
	t.Helper()
	for i := range chunks {
		chunks[i].Schema = "two"
	}
	tablegen.Exec(t, conn, Settings, RepairSettings)
	res, err := Repair(t.Context(), conn, chunks, localMaster{master, chunks}, time.Now().Add(time.Hour), unguarded)
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range res.Repaired {
		if r.Failed+r.Later != "" {
			t.Fatalf("%v: %+v", chunks[i], r)
		}
	}
	return len(res.Repaired) > 0
}

// For each random table, a repair must copy all rows into an empty copy of the table. After a value
// in the copy has been changed, another repair must find and correct that value.
func TestRepairOfRandomlyGeneratedTables(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	conn, master := loggingServer(t)
	tablegen.Run(t, 40, func(t *testing.T, g *tablegen.Table) {
		g.Load(t, conn, "one")
		g.Create(t, conn, "two")
		defer g.Drop(t, conn, "one", "two")
		want := tablegen.Images(t, conn, "one", g.Name)
		chunks := smallChunks(t, master, Table{"one", g.Name}, len(want))
		changes := g.Changes("two")
		trigger := "CREATE TRIGGER two.reject BEFORE INSERT ON " + g.Quoted("two") + " FOR EACH ROW SIGNAL SQLSTATE '45000'"
		for _, statements := range [][]string{nil, {changes[0]}, {changes[len(changes)/2], trigger}} {
			tablegen.Exec(t, conn, statements...)
			differs := !slices.Equal(want, tablegen.Images(t, conn, "two", g.Name))
			if repaired := repairChunks(t, conn, master, chunks); repaired != differs {
				t.Fatalf("%.300s: the row images differ: %v, repaired: %v", statements, differs, repaired)
			}
			tablegen.RequireEqual(t, want, tablegen.Images(t, conn, "two", g.Name))
		}
	}, 85, 142, 449)
}

// With both checksum versions, a repair removes extra rows and preserves the types of JSON values.
func TestRepairWithEachChecksumVersion(t *testing.T) {
	t.Parallel()
	conn, master := loggingServer(t)
	tablegen.Exec(t, conn, "CREATE TABLE one.t (j JSON)", "CREATE TABLE two.t LIKE one.t", "INSERT INTO one.t VALUES (JSON_ARRAY(1.50))")
	for version := range table.LatestChecksum + 1 {
		for _, damage := range []string{"DELETE FROM two.t", "INSERT INTO two.t VALUES ('1')"} {
			tablegen.Exec(t, conn, damage)
			repairChunks(t, conn, master, []Chunk{{Table: Table{"two", "t"}, Checksum: version}})
			tablegen.RequireEqual(t, tablegen.Images(t, conn, "one", "t"), tablegen.Images(t, conn, "two", "t"))
		}
	}
	if sum, err := ChunkChecksum(t.Context(), master, Chunk{Table: Table{"one", "t"}, Checksum: table.LatestChecksum + 1}); err != nil || sum.Unknown == "" {
		t.Errorf("a future version gives %+v, %v", sum, err)
	}
}
