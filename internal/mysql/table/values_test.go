package table_test

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Unusual values, which the random table generator does not produce, are also copied exactly.
func TestUnusualValuesAreCopiedExactly(t *testing.T) {
	testenv.OnlyFull(t)
	conn := session(t)
	deep := strings.Repeat("JSON_ARRAY(", 99) + "1.50" + strings.Repeat(")", 99)
	for name, statements := range map[string][]string{
		"deep":    {"CREATE TABLE %s (j JSON)", "INSERT INTO %s VALUES (" + deep + ")"},
		"wide":    {"CREATE TABLE %s (j JSON)", "INSERT INTO %s VALUES (JSON_ARRAY(" + strings.Repeat("1.50, 'a', ", 20000) + "1))"},
		"updated": {"CREATE TABLE %s (j JSON)", `INSERT INTO %s VALUES ('["a long string", 1]')`, "UPDATE %s SET j = JSON_SET(j, '$[0]', 1.5)"},
		"large":   {"CREATE TABLE %s (b LONGTEXT CHARSET latin1)", "INSERT INTO %s VALUES (REPEAT(x'ff5c', 17000000))"},
		"implicit": {"CREATE TABLE %s (id INT)", "INSERT INTO %s VALUES (1)",
			"ALTER TABLE %s ADD j JSON NOT NULL, ADD d DATE NOT NULL, ADD e ENUM('a') NOT NULL, ALGORITHM = COPY"},
		"emptyvector": {"CREATE TABLE %s (id INT, v VECTOR(2) NOT NULL)", "INSERT INTO %s (id) VALUES (1)"},
		"emptyjson":   {"CREATE TABLE %s (id INT, v JSON NOT NULL)", "INSERT INTO %s (id) VALUES (1)"},
		"ascii":       {"CREATE TABLE %s (s VARBINARY(9))", "INSERT INTO %s VALUES (x'41ff')", "ALTER TABLE %s MODIFY s VARCHAR(9) CHARSET ascii"},
		"constant":    {"CREATE TABLE %s (n INT AS (7) STORED)", "INSERT INTO %s VALUES (), ()"},
		"week": {"CREATE TABLE %s (d DATE, w INT AS (EXTRACT(WEEK FROM d)) STORED)", "SET default_week_format = 3",
			"INSERT INTO %s (d) VALUES ('2027-01-01')"},
		"introducer": {"CREATE TABLE %s (n INT, s VARCHAR(9) AS (CONCAT(n, _latin1'\xe9')) STORED)", "INSERT INTO %s (n) VALUES (1)"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, statement := range statements {
				tablegen.Exec(t, conn, strings.ReplaceAll(statement, "%s", "source."+name))
			}
			source, target := copyTable(t, conn, name)
			tablegen.RequireEqual(t, tablegen.Images(t, conn, "source", name), tablegen.Images(t, conn, "target", name))
			if got, want := fingerprintOf(t, conn, target), fingerprintOf(t, conn, source); got != want {
				t.Errorf("the copy has %v, want %v", got, want)
			}
		})
	}
}

// Cluster members that run different PhxSQL releases compare checksums, so the bytes that each
// checksum version hashes must never change.
func TestChecksumVersionsAreStable(t *testing.T) {
	conn := session(t)
	tablegen.Exec(t, conn, "CREATE TABLE t (a CHAR(9), b CHAR(9), f FLOAT, n INT, e ENUM('x'), bits BIT(9), j JSON, s TEXT, d DATE, v INT AS (1))",
		"INSERT INTO t VALUES ('a#', 'b', 2026027, NULL, 'x', 255, JSON_ARRAY(1.50), 's', '2026-01-02', DEFAULT)")
	d, err := table.Describe(t.Context(), conn, table.Name{Schema: "target", Name: "t"})
	check(t, err)
	crc := func(s string) uint64 { return uint64(crc32.ChecksumIEEE([]byte(s))) }
	sha := func(s string) []byte { sum := sha256.Sum256([]byte(s)); return sum[:] }
	for version, want := range map[table.Checksum]uint64{
		table.ChecksumCRC32: crc(fmt.Sprintf("a##b#%X#x#FF#%d#%d#2026-01-02#000100000", "2026030", crc("[1.50]"), crc("s"))),
		table.ChecksumSHA256: binary.BigEndian.Uint64(sha(fmt.Sprintf("6123,62,2026027.0,N,1,78,255,%x,%x,%x,2026-01-02,",
			sha("[1.50]"), sha("02"), sha("s")))),
		table.ChecksumSHA256Raw: binary.BigEndian.Uint64(sha(fmt.Sprintf("2,a#,1,b,2026027.0,,1,78,255,%x,%x,%x,2026-01-02,",
			sha("[1.50]"), sha("02"), sha("s")))),
	} {
		if sum, err := d.Sum(t.Context(), conn, version, table.Filter{}); err != nil || sum.Xor != want {
			t.Errorf("version %d: got %d, %v, want %d", version, sum.Xor, err, want)
		}
	}
	before := fingerprintOf(t, conn, d)
	tablegen.Exec(t, conn, "UPDATE t SET a = 'a', b = '#b'")
	if after := fingerprintOf(t, conn, d); after.sum == before.sum || after.digests == before.digests {
		t.Error("text moved to the next column is not detected")
	}
}

// The queries for MySQL 5.7 read the same values as the queries for later versions.
func TestQueriesForMySQL57AndLaterVersionsReturnSameValues(t *testing.T) {
	conn := session(t)
	tablegen.Exec(t, conn, "CREATE TABLE t (j JSON)", `INSERT INTO t VALUES (NULL), ('{"a": [1, "b"]}'), (JSON_ARRAY(12345.67)), (CAST(NOW() AS JSON)),
		(JSON_ARRAY(12345.60, REPEAT('x', 3000))),
		(JSON_OBJECT('a', JSON_ARRAY(`+strings.Repeat("1.5e0, 1.50, x'ff', NULL, ", 10)+"JSON_OBJECT('b', CURDATE()))))")
	d, err := table.Describe(t.Context(), conn, table.Name{Schema: "target", Name: "t"})
	check(t, err)
	want := fingerprintOf(t, conn, d).digests
	for _, d.Version = range []string{"5.7.20", "5.7.44"} {
		if fingerprintOf(t, conn, d).digests != want {
			t.Errorf("%s reads other values: %q", d.Version, readAll(t, conn, d))
		}
	}
	tablegen.Exec(t, conn, "INSERT INTO t VALUES (JSON_ARRAY("+strings.Repeat("1.50, ", 4096)+"1))")
	if err := d.Write(t.Context(), conn, table.Insert, readAll(t, conn, d)); !errors.Is(err, table.ErrInexact) {
		t.Errorf("a document with too many values: %v", err)
	}
}
