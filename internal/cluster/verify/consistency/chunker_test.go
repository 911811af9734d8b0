package consistency

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// keyShapes lists table definitions with different keys, each with the SQL expressions for row
// number i. In composite keys, many rows share the first column.
var keyShapes = []struct{ columns, values string }{
	{"w INT, d INT, o INT, PRIMARY KEY (w, d, o))", "1, i DIV 900, i % 900"},
	{"w INT, d INT, o INT, PRIMARY KEY (w, d, o)) PARTITION BY HASH (o) PARTITIONS 3", "1, i DIV 900, i % 900"},
	{"w INT, d INT, o INT, PRIMARY KEY (w, d DESC, o))", "1, i DIV 900, i % 900"},
	{"w INT, o INT, PRIMARY KEY (w DESC, o DESC))", "i DIV 1500, i"},
	{"a VARCHAR(9), b BIGINT UNSIGNED, PRIMARY KEY (a, b))", "ELT(1 + i % 3, 'ä', 'A', 'a'), 18446744073709551615 - i"},
	{"a CHAR(9) CHARSET latin1, b VARBINARY(32), PRIMARY KEY (a, b))", "'é', UNHEX(SHA2(i, 256))"},
	{"a DATE, b DATETIME(3), c TIMESTAMP, PRIMARY KEY (a, b, c))", "'2020-02-02', '2020-02-02 02:02:02.002', FROM_UNIXTIME(1000 + i)"},
	{"a DECIMAL(4,2), b DECIMAL(40,5), PRIMARY KEY (a, b))", "1.1, 100000000000000000000000000000 + i / 8"},
	{"a YEAR, b TIME(2), PRIMARY KEY (a, b))", "IF(i < 700, 0, 2000), SEC_TO_TIME((i - 1000) * 1000.25)"},
	{"a BIT(1), b BIT(64), PRIMARY KEY (a, b))", "1, 18446744073709551615 - i"},
	{"a VARCHAR(99), PRIMARY KEY (a(20)))", "SHA2(i, 256)"},
	{"a INT, b VARCHAR(99) CHARSET latin1, PRIMARY KEY (a, b(9)))", "i DIV 1000, CONCAT(IF(i % 2, 'É', 'e'), SHA2(i, 256))"},
	{"a INT, b TEXT, PRIMARY KEY (a, b(20) DESC))", "1, REPEAT(SHA2(i, 256), IF(i % 5, 1, 20))"},
	{"a BLOB, b INT, PRIMARY KEY (a(20), b))", "SHA2(i DIV 3, 256), i"},
	{"a INT, b ENUM('z', 'y'), c DOUBLE, PRIMARY KEY (a, b, c))", "i DIV 4, 1 + i % 2, i / 7"},
	{"a INT NOT NULL, b INT NOT NULL, c INT, UNIQUE KEY (a, b))", "1, i, NULL"},
	{"a INT, b INT NOT NULL, c INT NOT NULL, UNIQUE KEY (a), UNIQUE KEY (c), UNIQUE KEY (b) INVISIBLE)", "IF(i % 2, i, NULL), i, -i"},
	{"a FLOAT PRIMARY KEY, b INT NOT NULL, UNIQUE KEY `the key` (b))", "i / 7, -i"},
}

// numbers returns a derived table whose column i runs from 0 to n*1000 - 1.
func numbers(n int) string {
	return fmt.Sprintf(`(WITH RECURSIVE n AS (SELECT 0 i UNION ALL SELECT i + 1 FROM n WHERE i < 999)
		SELECT CAST(a.i * 1000 + b.i AS SIGNED) i FROM n a, n b WHERE a.i < %d) numbers`, n)
}

// rowsRead calls f, and returns the number of rows that the session has read during the call,
// including rows of internal tables.
func rowsRead(t *testing.T, conn *sql.Conn, f func()) (n int) {
	t.Helper()
	for _, sign := range []int{-1, 1} {
		err := table.Each(t.Context(), conn, "SHOW SESSION STATUS LIKE 'Handler_read%'", nil, func(rows *sql.Rows) error {
			var name string
			var value int
			err := rows.Scan(&name, &value)
			n += sign * value
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if sign < 0 {
			f()
		}
	}
	return n
}

// nextChunk returns the chunk that starts at a cursor, with approximately the given number of rows.
func nextChunk(t *testing.T, conn *sql.Conn, at Cursor, size int) Chunk {
	t.Helper()
	_, r, err := table.NextChunk(t.Context(), conn, table.Name(at.Table), table.Range{Key: at.Key, After: at.After}, size)
	if err != nil {
		t.Fatalf("%v: %v", at.Table, err)
	}
	return Chunk{Table: at.Table, Range: r, Checksum: table.LatestChecksum}
}

// eachChunk divides a table and computes the checksum of each chunk.
func eachChunk(tb testing.TB, conn *sql.Conn, of Table, size int, f func(*table.Chunker, Chunk, Sum)) {
	tb.Helper()
	c, err := table.NewChunker(tb.Context(), conn, table.Name(of), table.AnyKey)
	if err != nil {
		tb.Fatal(err)
	}
	for r, p := (reader{Session: conn}), (Chunk{Table: of, Checksum: table.LatestChecksum}); ; {
		if p.Range, _, err = c.Next(tb.Context(), conn, p.Rest(), size); err != nil {
			tb.Fatal(err)
		}
		sum, err := r.sum(tb.Context(), p)
		if err != nil || sum.Unknown != "" {
			tb.Fatalf("%v: %+v, %v", p, sum, err)
		}
		f(c, p, sum)
		if p.Through == nil {
			return
		}
	}
}

func TestChunkingCoversEachRowOnceAtLinearCost(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	conn, _ := loggingServer(t)
	const rows, size = 3000, 60
	for n, shape := range keyShapes {
		of := Table{"one", fmt.Sprint("t", n)}
		tablegen.Exec(t, conn, "CREATE TABLE "+name(of)+" ("+shape.columns,
			"INSERT INTO "+name(of)+" SELECT "+shape.values+" FROM "+numbers(rows/1000), "ANALYZE TABLE "+name(of))
		var chunks []Chunk
		var covered uint64
		read := rowsRead(t, conn, func() {
			eachChunk(t, conn, of, size, func(_ *table.Chunker, p Chunk, sum Sum) { chunks, covered = append(chunks, p), covered+sum.Rows })
		})
		// Allow up to six reads per row. One read finds the chunk's bounds, one computes the
		// checksum, one comes from a derived table, and up to two count the rows.
		if covered != rows || len(chunks) < rows/size/2 || read > 6*rows {
			t.Errorf("(%s: %d chunks cover %d of %d rows, and the server has read %d", shape.columns, len(chunks), covered, rows, read)
		}
		requireSplit(t, conn, chunks[len(chunks)/2])
	}
	t.Run("StaleStatistics", func(t *testing.T) { staleStatisticsAreLinear(t, conn) })
	t.Run("SharedPrefix", func(t *testing.T) { sharedPrefixIsLinear(t, conn) })
	t.Run("Large", func(t *testing.T) { largeChunkHasItsOwnRound(t, conn) })
	t.Run("Rounds", func(t *testing.T) { roundsFollowTheRate(t, conn) })
}

// requireSplit checks that the parts of a chunk hold each of its rows once.
func requireSplit(t *testing.T, conn *sql.Conn, p Chunk) {
	t.Helper()
	parts, err := split(t.Context(), conn, p, 4)
	var xor uint64
	for _, part := range append(parts, p) {
		sum, err := ChunkChecksum(t.Context(), conn, part)
		xor ^= sum.Xor
		if err != nil || sum.Rows == 0 {
			t.Errorf("%v %v: %+v, %v", p.Table, part, sum, err)
		}
	}
	if err != nil || xor != 0 {
		t.Errorf("%v %v is split into %v: %v", p.Table, p, parts, err)
	}
}

// staleStatisticsAreLinear checks that chunking takes linear time even with stale statistics. After
// a crash, a freshly loaded table has the statistics of an empty table.
func staleStatisticsAreLinear(t *testing.T, conn *sql.Conn) {
	const rows = 2000
	for n, shape := range keyShapes {
		of := Table{"two", fmt.Sprint("stale `'? ", n)}
		tablegen.Exec(t, conn, "CREATE TABLE "+name(of)+" ("+shape.columns, "ALTER TABLE "+name(of)+" STATS_AUTO_RECALC = 0",
			"INSERT INTO "+name(of)+" SELECT "+shape.values+" FROM "+numbers(rows/1000), "FLUSH LOCAL TABLES "+name(of))
		var covered uint64
		read := rowsRead(t, conn, func() {
			eachChunk(t, conn, of, 60, func(_ *table.Chunker, _ Chunk, sum Sum) { covered += sum.Rows })
		})
		if covered != rows || read > 6*rows {
			t.Errorf("(%s: the chunks cover %d of %d rows, and the server has read %d", shape.columns, covered, rows, read)
		}
	}
	of := Table{"two", "ends */ the hint"}
	tablegen.Exec(t, conn, "CREATE TABLE "+name(of)+" (PRIMARY KEY (i)) SELECT 1 i")
	if sum, err := ChunkChecksum(t.Context(), conn, Chunk{Table: of}); err != nil || sum.Rows != 1 {
		t.Errorf("%v: %+v, %v", of, sum, err)
	}
}

func sharedPrefixIsLinear(t *testing.T, conn *sql.Conn) {
	const rows = 4000
	for n, value := range []string{"i % 2", "CONCAT(LPAD(i % 2, 9, 'x'), SHA2(i, 256))"} {
		of := Table{"two", fmt.Sprint("shared", n)}
		tablegen.Exec(t, conn, "CREATE TABLE "+name(of)+" (a VARCHAR(99), b INT, PRIMARY KEY (a(9), b)) SELECT "+value+" a, i b FROM "+numbers(rows/1000))
		var covered uint64
		read := rowsRead(t, conn, func() {
			eachChunk(t, conn, of, 60, func(_ *table.Chunker, _ Chunk, sum Sum) { covered += sum.Rows })
		})
		if covered != rows || read > 12*rows {
			t.Errorf("%s: the chunks cover %d of %d rows, and the server has read %d", value, covered, rows, read)
		}
	}
}

func largeChunkHasItsOwnRound(t *testing.T, conn *sql.Conn) {
	tablegen.Exec(t, conn, "CREATE TABLE two.large SELECT i FROM "+numbers(table.LargeRows/1000+1))
	small, large := Table{"one", "t0"}, Table{"two", "large"}
	p := &checkRun{tables: []Table{small, large, small}, session: &reader{Session: conn}, rate: 50_000}
	var got string
	for !p.done() {
		announced := p.from.Large
		chunks, err := (&roundBuilder{checkRun: p, maxWork: firstWork}).build(t.Context())
		if err != nil || anyLarge(chunks) != announced {
			t.Fatalf("got %v, %v", chunks, err)
		}
		var names []string
		for _, chunk := range chunks {
			names = append(names, chunk.Name)
		}
		got += fmt.Sprint(names)
	}
	if want := "[t0 t0][large][t0 t0]"; got != want || p.res.Incomplete {
		t.Errorf("got rounds %s and %+v, want %s", got, p.res, want)
	}
	if _, _, err := table.NextChunk(t.Context(), conn, table.Name(large), table.Range{}, ChunkRows); !errors.Is(err, table.ErrNoChunkKey) {
		t.Errorf("NextChunk: %v", err)
	}
}

// roundsFollowTheRate checks the size of a round (the chunks that are compared at one log position)
// for different rate limits. A higher limit must give larger chunks, and long rows must reduce the
// number of rows in the round. At any limit, the round must be valid for Encode and DecodeRound.
func roundsFollowTheRate(t *testing.T, conn *sql.Conn) {
	tablegen.Exec(t, conn, "CREATE TABLE two.wide (i INT PRIMARY KEY) SELECT i, REPEAT('x', 2000) v FROM "+numbers(3), "ANALYZE TABLE two.wide")
	for _, c := range []struct {
		of                Table
		rate, work, round int
	}{{Table{"one", "t0"}, 1, firstWork, 1}, {Table{"one", "t0"}, 5000, firstWork, 5},
		{Table{"one", "t0"}, 1 << 30, 1 << 30, MaxChunks}, {Table{"two", "wide"}, 1 << 30, firstWork, 13}} {
		p := &checkRun{tables: slices.Repeat([]Table{c.of}, 2*MaxChunks), session: &reader{Session: conn}, rate: c.rate}
		chunks, err := (&roundBuilder{checkRun: p, maxWork: c.work}).build(t.Context())
		text, encodeErr := (&Round{ID: "x", Chunks: chunks}).Encode()
		_, decodeErr := DecodeRound(text)
		if err := errors.Join(err, encodeErr, decodeErr); err != nil || len(chunks) == 0 || len(chunks) > c.round ||
			(p.next == len(chunks)) != (c.round == MaxChunks) {
			t.Errorf("%+v: %d chunks of %d tables, %v", c, len(chunks), p.next, err)
		}
	}
}

// BenchmarkChecksum measures the time to divide a table into chunks and compute their checksums,
// relative to the time of CHECKSUM TABLE. The table has a million rows that resemble TPC-C's order
// lines.
func BenchmarkChecksum(b *testing.B) {
	s := mysqltest.Start(b, mysqltest.Options{Params: "interpolateParams=true", Args: []string{"--innodb-buffer-pool-size=256M", "--skip-log-bin"}})
	s.Exec(b, "CREATE DATABASE s",
		"CREATE TABLE s.t (w INT, d INT, o INT, item INT, at DATETIME, quantity INT, amount DECIMAL(6,2), info CHAR(24), PRIMARY KEY (w, d, o))",
		"INSERT INTO s.t SELECT 1, i DIV 100000, i % 100000, i, NOW(), i % 7, i % 999 / 4, LEFT(SHA2(i, 256), 24) FROM "+numbers(1000)+" ORDER BY i")
	conn, err := s.DB.Conn(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	var builtin, chunked time.Duration
	for b.Loop() {
		began := time.Now()
		if err := table.Exec(b.Context(), conn, Settings, "CHECKSUM TABLE s.t"); err != nil {
			b.Fatal(err)
		}
		builtin, began = builtin+time.Since(began), time.Now()
		eachChunk(b, conn, Table{"s", "t"}, roundRows(config.Default().Audit.MaxRate)/MaxChunks, func(*table.Chunker, Chunk, Sum) {})
		chunked += time.Since(began)
	}
	b.ReportMetric(chunked.Seconds()/float64(b.N), "s/check")
	b.ReportMetric(float64(chunked)/float64(builtin), "check/CHECKSUM_TABLE")
}
