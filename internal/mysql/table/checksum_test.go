package table_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// BenchmarkChecksum compares the speed of the checksum versions on 100,000 rows of about 200 bytes.
func BenchmarkChecksum(b *testing.B) {
	s := mysqltest.Start(b, mysqltest.Options{})
	const rows = " WITH RECURSIVE n AS (SELECT 1 id UNION ALL SELECT id + 1 FROM n WHERE id < 100000) SELECT id, "
	s.Exec(b, "CREATE DATABASE bench", "SET cte_max_recursion_depth = 100000",
		"CREATE TABLE bench.plain"+rows+"id k, REPEAT('c', 120) c, REPEAT('p', 60) pad FROM n",
		"CREATE TABLE bench.documents"+rows+"JSON_OBJECT('k', id, 'c', REPEAT('c', 120), 'list', JSON_ARRAY(1, 2.50, 'x', NOW())) j FROM n")
	for _, name := range []string{"plain", "documents"} {
		d, err := table.Describe(b.Context(), s.DB, table.Name{Schema: "bench", Name: name})
		if err != nil {
			b.Fatal(err)
		}
		for version := range table.LatestChecksum + 1 {
			b.Run(fmt.Sprintf("%s/version=%d", name, version), func(b *testing.B) {
				for b.Loop() {
					if _, err := d.Sum(b.Context(), s.DB, version, table.Filter{}); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// Checksums must be the same on MySQL 5.7, because an import compares a 5.7 source with the
// cluster.
func TestChecksumIsTheSameOnMySQL57(t *testing.T) {
	var sums []table.Sum
	old := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, "5.7")}})
	old.Exec(t, "CREATE DATABASE target")
	oldConn, err := old.DB.Conn(t.Context())
	check(t, err)
	defer oldConn.Close()
	var d table.Definition
	for _, conn := range []*sql.Conn{oldConn, session(t)} {
		check(t, table.Exec(t.Context(), conn, table.Settings,
			`CREATE TABLE target.t (i INT, z INT(5) ZEROFILL, n DECIMAL(20,3), y YEAR, a CHAR(9) CHARSET latin1, u VARCHAR(3000) CHARSET utf16,
				b VARBINARY(9), d DATE, c TIME(2), m DATETIME(6), s TIMESTAMP(1) NULL, e ENUM('', 'x'), bits BIT(9), l TEXT CHARSET latin1, j JSON)`,
			"INSERT INTO target.t VALUES ()",
			`INSERT INTO target.t VALUES (-1, 7, -0.5, 0, '', '', '', '0000-00-00', '-1:02:03', '2020-02-31', 0, '', 0, '', '[]'),
				(1, NULL, 1e16, 2026, x'e92c20', REPEAT('é,', 1500), x'00ff', '2026-01-02', '838:00:00', NULL, '2026-01-02', 'x', `+
				`256, REPEAT('l', 9000), '{"a": 1}')`))
		if d.Version == "" {
			d, err = table.Describe(t.Context(), conn, table.Name{Schema: "target", Name: "t"})
			check(t, err)
		}
		sum, err := d.Sum(t.Context(), conn, table.LatestChecksum, table.Filter{})
		check(t, err)
		sums = append(sums, sum)
	}
	if sums[0] != sums[1] || sums[0].Rows != 3 {
		t.Errorf("got %+v", sums)
	}
}
