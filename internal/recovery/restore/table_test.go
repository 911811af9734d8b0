package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// realServer starts a mysqld that acts as both the restored server and the cluster.
func realServer(t *testing.T) *mysqld.Server {
	t.Helper()
	return managed.StartWritable(t, mysqld.Config{})
}

func run(t *testing.T, conn *sql.Conn, queries ...string) {
	t.Helper()
	for _, q := range queries {
		if _, err := conn.ExecContext(t.Context(), q); err != nil {
			t.Fatalf("%.200s: %v", q, err)
		}
	}
}

func sum(t *testing.T, conn *sql.Conn, name table.Name) consistency.Sum {
	t.Helper()
	got, err := consistency.ChunkChecksum(t.Context(), conn, consistency.Chunk{Table: consistency.Table(name), Checksum: table.LatestChecksum})
	if err != nil || got.Unknown != "" || got.Missing {
		t.Fatalf("%v: %+v, %v", name, got, err)
	}
	return got
}

// failingConn is a connection that fails after a given number of writes. If its "late" field is
// true, the server still receives the last write, and only the response is lost.
type failingConn struct {
	net.Conn
	left int
	late bool
}

func (m *failingConn) Write(b []byte) (int, error) {
	if m.left--; m.left != 0 {
		return m.Conn.Write(b)
	}
	if m.late {
		_, _ = m.Conn.Write(b)
		_ = m.SetReadDeadline(time.Now().Add(100 * time.Millisecond)) // some commands have no response
		one := make([]byte, 1)
		_, _ = m.Conn.Read(one) // wait until the server has executed the command
	}
	_ = m.Conn.Close()
	return 0, net.ErrClosed
}

// dialer returns a client configuration whose first few connections fail at a randomly chosen
// write. The last argument seeds that random choice.
func dialer(t *testing.T, s *mysqld.Server, failures int, stream uint64) *mysql.Config {
	c := mysql.NewConfig()
	c.User, c.Passwd = s.Agent()
	c.Net, c.Addr = "unix", s.Socket()
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), stream))
	var dialed atomic.Int64
	c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
		if n := dialed.Add(1); err != nil || int(n) > failures {
			return conn, err
		}
		return &failingConn{Conn: conn, left: 3 + rng.IntN(40), late: rng.IntN(2) == 0}, nil
	}
	return c
}

// edgeCaseTables are test tables with values and definitions that other tools fail to preserve.
// Most entries include an INSERT of one row.
var edgeCaseTables = []struct{ create, insert string }{
	{"texts (id INT PRIMARY KEY AUTO_INCREMENT, g VARCHAR(9) CHARACTER SET gbk, s CHAR(9) CHARACTER SET sjis, u VARCHAR(9) CHARACTER SET ucs2, " +
		"l TEXT CHARACTER SET latin1, b VARBINARY(9), e ENUM('é','ß') CHARACTER SET latin1, m SET('a','b','c'))",
		`(0, _gbk 0x815C, _sjis 0x835C, _ucs2 0x0041, _latin1 0x8127, 0x00FF5C27, 'ß', 'a,c')`},
	{"numbers (f FLOAT, d DOUBLE, x DECIMAL(60,30), y YEAR, b BIT(64), u BIGINT UNSIGNED, PRIMARY KEY (u))",
		"(16777217, 1e0/3, 123456789012345678901234567890.123456789012345678901234567891, 0, " +
			"b'1000000000000000000000000000000000000000000000000000000000000001', 18446744073709551615)"},
	{"times (t TIMESTAMP(6) NULL, d DATETIME, z DATE, h TIME(3), PRIMARY KEY (d))",
		"('2026-10-25 00:30:00.000001', '0000-00-00 00:00:00', '2026-02-31', '-838:59:59.000')"},
	{"others (j JSON, g GEOMETRY SRID 4326, n LONGBLOB, v VECTOR(3), i INT INVISIBLE) COMMENT 'it''s \\\\ größer'",
		`('{"é": [1.0, null]}', ST_GeomFromText('POINT(1 2)', 4326), REPEAT(UNHEX('FF005C27'), 700000), STRING_TO_VECTOR('[1,2.5,-3]'))`},
	{"computed (a INT PRIMARY KEY, v INT AS (a + 1) VIRTUAL, s INT AS (a * 2) STORED, KEY (s), d VARCHAR(40) DEFAULT (UUID()), " +
		"CONSTRAINT positive CHECK (a > 0)) PARTITION BY HASH (a) PARTITIONS 3", ""},
	{"`größe ``x y` (`a``b` INT PRIMARY KEY, parent INT, KEY (parent), FOREIGN KEY (parent) REFERENCES `größe ``x y` (`a``b`))", "(1, 1)"},
	{"`empty` (id INT PRIMARY KEY)", ""},
}

// Every value is restored exactly, although connections fail at random points.
func TestRestoreTablePreservesValues(t *testing.T) {
	s := realServer(t)
	conn, end, err := s.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	run(t, conn, "CREATE DATABASE shop", "CREATE DATABASE `old shop`", consistency.Settings,
		"SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', cte_max_recursion_depth = 100000", "USE shop")
	for _, x := range edgeCaseTables {
		run(t, conn, "CREATE TABLE "+x.create)
		if x.insert != "" {
			run(t, conn, "INSERT INTO "+x.create[:strings.Index(x.create, " (")]+" VALUES "+x.insert)
		}
	}
	run(t, conn, "INSERT INTO computed (a) WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 4567) SELECT i FROM n",
		"CREATE TRIGGER t BEFORE INSERT ON computed FOR EACH ROW SET NEW.a = NEW.a + 1")
	for i, x := range edgeCaseTables {
		name := x.create[:strings.Index(x.create, " (")]
		from := table.Name{Schema: "shop", Name: strings.ReplaceAll(strings.Trim(name, "`"), "``", "`")}
		into := table.Name{Schema: "old shop", Name: fmt.Sprintf("é%d", i)}
		l, err := NewTableLoader(dialer(t, s, 4, uint64(i)), into)
		if err != nil {
			t.Fatal(err)
		}
		l.session.Pause = time.Millisecond
		rows, err := l.Copy(t.Context(), s, from, ignoreProgress)
		if err != nil {
			t.Fatalf("%v: %v", from, err)
		}
		want, got := sum(t, conn, from), sum(t, conn, into)
		want.Computed, got.Computed = "", ""
		if got != want || uint64(rows) != want.Rows {
			t.Errorf("%v: %d rows, %+v, want %+v", from, rows, got, want)
		}
		var a, b string
		const comment = "SELECT table_comment FROM information_schema.tables WHERE table_schema = ? AND table_name = ?"
		if err := conn.QueryRowContext(t.Context(), comment, from.Schema, from.Name).Scan(&a); err != nil {
			t.Fatal(err)
		}
		if err := conn.QueryRowContext(t.Context(), comment, into.Schema, into.Name).Scan(&b); err != nil || a != b {
			t.Errorf("%v: comment %q, want %q, %v", from, b, a, err)
		}
		l.Close()
	}
	testTableFailures(t, s, conn)
}

// testTableFailures verifies that an invalid restore is refused and leaves nothing behind. It also
// verifies that the tables left by an interrupted restore are removed, and that no other table is
// removed.
func testTableFailures(t *testing.T, s *mysqld.Server, conn *sql.Conn) {
	t.Helper()
	into := table.Name{Schema: "old shop", Name: "new"}
	l, err := NewTableLoader(dialer(t, s, 0, 0), into)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	run(t, conn, "CREATE TABLE "+l.marker.Quoted()+" (id INT PRIMARY KEY) COMMENT = "+sqltext.Text(markerComment),
		"CREATE TABLE "+l.name(0).Quoted()+" (id INT PRIMARY KEY)", "CREATE VIEW shop.v AS SELECT 1")
	if err := l.Check(t.Context()); err != nil {
		t.Error(err)
	}
	for name, want := range map[string]string{"none": "no table shop.none", "v": "but a view"} {
		if _, err := l.Copy(t.Context(), s, table.Name{Schema: "shop", Name: name}, ignoreProgress); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.Copy(ctx, s, table.Name{Schema: "shop", Name: "computed"}, ignoreProgress); err == nil {
		t.Error("a canceled restore succeeded")
	}
	// Another client takes the name while the rows are being copied.
	taken := table.Name{Schema: "shop", Name: "texts"}
	late, err := NewTableLoader(dialer(t, s, 0, 0), taken)
	if err != nil {
		t.Fatal(err)
	}
	defer late.Close()
	if err := late.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "the cluster already has a table") {
		t.Errorf("a name that is taken: %v", err)
	}
	before := sum(t, conn, taken)
	if _, err := late.Copy(t.Context(), s, table.Name{Schema: "shop", Name: "numbers"}, ignoreProgress); err == nil ||
		(!strings.Contains(err.Error(), "it was not changed") && !strings.Contains(err.Error(), "the cluster already has a table")) {
		t.Errorf("a table was replaced: %v", err)
	}
	if after := sum(t, conn, taken); after != before {
		t.Errorf("%v has changed", taken)
	}
	var left int
	if err := conn.QueryRowContext(t.Context(),
		"SELECT COUNT(*) FROM information_schema.tables WHERE table_name LIKE 'phxsql%' AND table_schema IN ('shop', 'old shop')").
		Scan(&left); err != nil || left != 0 {
		t.Errorf("%d tables are left, %v", left, err)
	}
	run(t, conn, "CREATE TABLE "+l.marker.Quoted()+" (id INT PRIMARY KEY)")
	if err := l.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "not created by a restore") {
		t.Errorf("an unrelated table was mistaken for a marker: %v", err)
	}
}

func ignoreProgress(Progress) {}

func serverWithSession(t *testing.T) (*mysqld.Server, *sql.Conn) {
	t.Helper()
	s := realServer(t)
	conn, end, err := s.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(end)
	run(t, conn, "SET information_schema_stats_expiry = 0, sql_generate_invisible_primary_key = OFF", "SET GLOBAL sql_generate_invisible_primary_key = OFF")
	return s, conn
}

func queryText(t *testing.T, conn *sql.Conn, query string, args ...any) string {
	t.Helper()
	var text sql.NullString
	if err := conn.QueryRowContext(t.Context(), query, args...).Scan(&text); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return text.String
}

func restoreTable(t *testing.T, s *mysqld.Server, from, into table.Name) error {
	t.Helper()
	l, err := NewTableLoader(dialer(t, s, 0, 0), into)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, err = l.Copy(t.Context(), s, from, ignoreProgress)
	return err
}

// A restored table has the same row images and AUTO_INCREMENT counter as the original table.
func TestRandomTablesAreRestoredExactly(t *testing.T) {
	testenv.OnlyFull(t)
	s, conn := serverWithSession(t)
	run(t, conn, "CREATE DATABASE source", "CREATE DATABASE target")
	into := table.Name{Schema: "target", Name: "copy"}
	tablegen.Run(t, 30, func(t *testing.T, g *tablegen.Table) {
		g.Load(t, conn, "source")
		defer g.Drop(t, conn, "source")
		run(t, conn, "DROP TABLE IF EXISTS target.copy", "ALTER TABLE "+g.Quoted("source")+" AUTO_INCREMENT = 5000000000")
		if err := restoreTable(t, s, table.Name{Schema: "source", Name: g.Name}, into); err != nil {
			t.Fatal(err)
		}
		tablegen.RequireEqual(t, tablegen.Images(t, conn, "source", g.Name), tablegen.Images(t, conn, into.Schema, into.Name))
		const counter = `SELECT MAX(auto_increment) FROM information_schema.tables JOIN information_schema.columns USING (table_schema, table_name)
			WHERE table_schema = ? AND extra LIKE '%auto_increment%'`
		if got, want := queryText(t, conn, counter, "target"), queryText(t, conn, counter, "source"); got != want {
			t.Errorf("AUTO_INCREMENT is %s, want %s", got, want)
		}
	})
	t.Run("irreproducible value", func(t *testing.T) {
		run(t, conn, "DROP TABLE target.copy", "CREATE TABLE source.t (at TIMESTAMP PRIMARY KEY, wall DATETIME AS (at) STORED)",
			"SET time_zone = '+00:07'", "INSERT INTO source.t (at) VALUES ('2026-01-01')")
		err := restoreTable(t, s, table.Name{Schema: "source", Name: "t"}, into)
		left := queryText(t, conn, "SELECT GROUP_CONCAT(table_name) FROM information_schema.tables WHERE table_schema = 'target'")
		if !errors.Is(err, table.ErrInexact) || !strings.Contains(err.Error(), "`wall`") || left != "" {
			t.Errorf("got %v, with the tables %q left", err, left)
		}
	})
}
