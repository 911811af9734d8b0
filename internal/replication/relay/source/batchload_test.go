package source

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// batchTables are the test tables. They cover every table property that could make a replica treat
// merged statements differently from separate statements.
var batchTables = []struct{ name, definition string }{
	{"marks", "(id BIGINT PRIMARY KEY AUTO_INCREMENT)"},
	{"plain", "(id INT PRIMARY KEY, k INT, v VARCHAR(200), KEY (k))"},
	{"uniq", "(id INT PRIMARY KEY AUTO_INCREMENT, u INT NOT NULL UNIQUE, v INT)"},
	{"parent", "(id INT PRIMARY KEY, v INT)"},
	{"child", "(id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE)"},
	{"history", "(id INT PRIMARY KEY AUTO_INCREMENT, old INT)"},
	{"keyless", "(k INT, v INT)"},
	{"parts", "(id INT PRIMARY KEY, k INT, v INT AS (k * 2) VIRTUAL, KEY (v)) PARTITION BY HASH (id) PARTITIONS 3"},
	{"docs", "(id INT PRIMARY KEY, j JSON, b LONGBLOB, n INT AS (LENGTH(b)), KEY (n))"},
	{"words", "(id INT PRIMARY KEY, s TEXT, n INT DEFAULT 0, FULLTEXT (s))"},
	{"typed", "(id VARCHAR(9) PRIMARY KEY, n INT AUTO_INCREMENT, u INT UNIQUE, s TEXT, j JSON, d DECIMAL(9, 2), bits BIT(5), e ENUM('a', 'b'), " +
		"at TIMESTAMP(6) DEFAULT NOW(6) ON UPDATE NOW(6), hidden INT INVISIBLE DEFAULT 7, KEY (n), KEY (s(4)), CHECK (d >= 0))"},
	{"numbered", "(FTS_DOC_ID BIGINT UNSIGNED NOT NULL PRIMARY KEY, s TEXT, FULLTEXT (s))"},
	{"renewed", "(id VARCHAR(9) PRIMARY KEY, n INT AUTO_INCREMENT, u INT UNIQUE, g INT AS (u + 1) STORED, h INT AS (u * 3) VIRTUAL, " +
		"at TIMESTAMP(6) DEFAULT NOW(6) ON UPDATE NOW(6), hidden INT INVISIBLE DEFAULT 7, KEY (n), KEY (h), KEY twice ((u * 2)))"},
	{"zoned", "(id INT PRIMARY KEY, ts TIMESTAMP, KEY day ((DATE(ts))))"},
}

// taggedTable is compared by indexQueries, because CHECKSUM TABLE returns random values for a table
// with a multi-valued index.
const taggedTable = "tagged (id INT PRIMARY KEY, j JSON, KEY tags ((CAST(j AS UNSIGNED ARRAY))))"

// indexQueries read the secondary indexes, which CHECKSUM TABLE does not cover.
var indexQueries = []string{
	"SELECT SUM(CRC32(CONCAT(id, '/', k))) FROM b.plain FORCE INDEX (k)",
	"SELECT SUM(CRC32(CONCAT(id, '/', u))) FROM b.uniq FORCE INDEX (u)",
	"SELECT SUM(CRC32(CONCAT(id, '/', v))) FROM b.parts FORCE INDEX (v) WHERE v >= 0",
	"SELECT SUM(CRC32(CONCAT(id, '/', h))) FROM b.renewed FORCE INDEX (h) WHERE h >= 0",
	"SELECT SUM(CRC32(CONCAT(id, '/', n))) FROM b.docs FORCE INDEX (n) WHERE n >= 0",
	"SELECT COUNT(*) FROM b.words WHERE MATCH (s) AGAINST ('word*' IN BOOLEAN MODE)", // counts index entries without reading rows
	"SELECT SUM(CRC32(CONCAT(id, '/', n))) FROM b.typed FORCE INDEX (n)",
	"SELECT SUM(CRC32(id)) FROM b.typed FORCE INDEX (s) WHERE s >= ''",
	"SELECT SUM(CRC32(CONCAT(id, '/', j))) FROM b.tagged",
	"SELECT SUM(CRC32(id)) FROM b.tagged FORCE INDEX (tags) WHERE JSON_OVERLAPS(j, '[0, 1, 2]')",
	"SELECT SUM(CRC32(id)) FROM b.renewed FORCE INDEX (twice) WHERE u * 2 >= 0",
	"SELECT SUM(CRC32(CONCAT(id, '/', s))) FROM b.words WHERE MATCH (s) AGAINST ('word1*' IN BOOLEAN MODE)",
	"SELECT SUM(CRC32(id)) FROM b.zoned FORCE INDEX (day) WHERE DATE(ts) = '2020-01-01'",
}

var sessionChanges = []string{
	"SET time_zone = '+09:00'", "SET time_zone = '-07:00'", "SET time_zone = DEFAULT", "SET NAMES latin1", "SET NAMES utf8mb4",
	"SET sql_mode = ''", "SET sql_mode = DEFAULT", "SET unique_checks = 1", "SET binlog_rows_query_log_events = ON",
	"SET binlog_rows_query_log_events = OFF", "SET binlog_row_value_options = PARTIAL_JSON", "SET binlog_row_value_options = ''",
	"SET binlog_row_image = MINIMAL", "SET binlog_row_image = NOBLOB", "SET binlog_row_image = FULL",
}

// batchWriter is a client session that generates load. Each of its ordinary transactions inserts
// one row into the table b.marks.
type batchWriter struct {
	conn    *sql.Conn
	rng     *rand.Rand
	id      int
	steps   int
	uniform bool // all transactions of this session are eligible for batching
}

func (w *batchWriter) exec(ctx context.Context, statements ...string) error {
	for _, q := range statements {
		if _, err := w.conn.ExecContext(ctx, q); err != nil {
			return fmt.Errorf("%s: %w", q, err)
		}
	}
	return nil
}

func (w *batchWriter) change() string {
	a, b := w.rng.IntN(300), w.rng.IntN(300)
	common := []string{
		"REPLACE INTO plain VALUES (%[1]d, %[2]d, REPEAT('x', %[2]d DIV 2))", "UPDATE plain SET k = k + 1 WHERE id BETWEEN %[1]d AND %[1]d + 3",
		"DELETE FROM plain WHERE id = %[1]d", "REPLACE INTO uniq (u, v) VALUES (%[1]d, %[2]d)", "UPDATE uniq SET u = %[2]d WHERE u = %[1]d",
		"INSERT INTO parent VALUES (%[1]d DIV 5, 0) ON DUPLICATE KEY UPDATE v = v + 1", "INSERT INTO child VALUES (%[1]d, %[2]d DIV 5)",
		"DELETE FROM parent WHERE id = %[1]d", "UPDATE parent SET id = %[2]d DIV 5 WHERE id = %[1]d", "INSERT INTO keyless VALUES (%[1]d DIV 9, %[2]d)",
		"REPLACE INTO parts (id, k) VALUES (%[1]d, %[2]d)", "UPDATE parts SET id = %[2]d WHERE id = %[1]d",
		"REPLACE INTO docs (id, j, b) VALUES (%[1]d DIV 9, JSON_OBJECT('a', %[2]d, 'b', REPEAT('y', 99)), REPEAT('z', %[2]d * 30))",
		"UPDATE typed SET s = REPEAT(%[2]d, %[2]d DIV 9), u = NULL WHERE id = %[1]d DIV 10",
		"INSERT INTO keyless VALUES () /* %[1]d */",
		"UPDATE docs SET b = REPEAT('z', %[2]d), j = JSON_OBJECT('a', %[2]d) WHERE id = %[1]d DIV 99",
		"INSERT INTO tagged VALUES (%[1]d DIV 30, '[0]') ON DUPLICATE KEY UPDATE j = JSON_ARRAY(%[1]d MOD 9, %[2]d MOD 9)",
		"UPDATE renewed SET u = %[2]d WHERE id = %[1]d DIV 10",
	}
	rare := []string{
		"DELETE FROM keyless WHERE k = %[1]d DIV 9", "UPDATE docs SET j = JSON_SET(j, '$.a', %[2]d) WHERE id = %[1]d DIV 9", "SAVEPOINT s%[1]d",
		"UPDATE plain SET v = REPEAT('w', 200), k = %[2]d", "INSERT /*+ SET_VAR(foreign_key_checks = 0) */ INTO child VALUES (%[1]d, 1000)",
	}
	fullText := []string{
		"REPLACE INTO words (id, s) VALUES (%[1]d DIV 9, 'word%[2]d')", "UPDATE words SET n = n + 1 WHERE id = %[1]d DIV 9",
		"DELETE FROM words WHERE id = %[1]d DIV 6", "UPDATE words SET s = 'word%[2]d' WHERE id = %[1]d DIV 9",
	}
	switch n := w.rng.IntN(100); {
	case w.uniform:
	case n == 0:
		common = rare
	case n < 12:
		common = fullText
	}
	return fmt.Sprintf(common[w.rng.IntN(len(common))], a, b)
}

// reinsert returns two statements that delete a row, and insert a row with the same primary key.
func (w *batchWriter) reinsert() []string {
	rows := []struct{ table, values string }{
		{"plain", "VALUES (%[1]d, %[2]d, 'again')"}, {"parent", "VALUES (%[1]d, %[2]d)"}, {"child", "VALUES (%[1]d, %[2]d DIV 5)"},
		{"uniq", "VALUES (%[1]d, %[2]d, 0)"}, {"parts", "(id, k) VALUES (%[1]d, %[2]d)"},
		{"typed", "(id, u, s, j, d, bits, e) VALUES (%[1]d, %[2]d, REPEAT(%[2]d, %[2]d), JSON_ARRAY(%[2]d), %[2]d / 7, %[2]d MOD 32, 1 + %[2]d MOD 2)"},
		{"docs", "(id, j, b) VALUES (%[1]d, JSON_OBJECT('a', %[2]d), NULL)"}, {"renewed", "(id, u) VALUES (%[1]d, NULLIF(%[2]d DIV 3, 0))"},
	}
	row, id := rows[w.rng.IntN(len(rows))], w.rng.IntN(30)
	return []string{
		fmt.Sprintf("DELETE FROM %s WHERE id = '%d'", row.table, id),
		fmt.Sprintf("INSERT INTO "+row.table+" "+row.values, id, w.rng.IntN(300)),
	}
}

// step runs one transaction or changes the session's state. A transaction that conflicts with
// another session is rolled back.
func (w *batchWriter) step(ctx context.Context) error {
	const mark = "INSERT INTO marks VALUES ()"
	var statements []string
	n := w.rng.IntN(1000)
	if w.uniform {
		n = max(n, 60)
	}
	switch {
	case n < 5 && w.id%2 == 0:
		statements = []string{sessionChanges[w.rng.IntN(len(sessionChanges))]}
	case n < 20 && w.id == 0:
		statements = []string{"SET time_zone = DEFAULT", "SET NAMES utf8mb4", "SET sql_mode = DEFAULT"}
	case n == 20:
		statements = []string{fmt.Sprintf("ALTER TABLE plain COMMENT '%d'", w.rng.Int())}
	case n == 21:
		statements = []string{"FLUSH LOCAL TABLES parent"} // assigns a new table ID
	case n == 22:
		x := fmt.Sprintf(" 'x%d'", w.id)
		statements = []string{"XA START" + x, "INSERT INTO history (old) VALUES (0)", "XA END" + x, "XA PREPARE" + x, "XA COMMIT" + x}
	case n < 60 && w.id == 1: // InnoDB rejects an FTS_DOC_ID that is 65,535 or more above the last committed ID
		statements = []string{"BEGIN", "INSERT INTO numbered SELECT COALESCE(MAX(FTS_DOC_ID), 0) + 40000, 'text' FROM numbered", mark, "COMMIT"}
	case n >= 900: // use separate rows for each time zone, because MySQL crashes if it cannot find a row in the index
		statements = []string{"BEGIN", fmt.Sprintf("REPLACE INTO zoned VALUES (%d + TIMESTAMPDIFF(MINUTE, UTC_TIMESTAMP(), NOW()), FROM_UNIXTIME(%d))",
			w.rng.IntN(100), 1577836800+w.rng.IntN(86400)), mark, "COMMIT"}
	default:
		statements = []string{"BEGIN"}
		for range 1 + w.rng.IntN(3) {
			statements = append(statements, w.change())
		}
		if w.rng.IntN(3) == 0 {
			statements = append(statements, w.reinsert()...)
		}
		statements = append(statements, mark, "COMMIT")
	}
	const (
		duplicate = 1062
		lockWait  = 1205
		deadlock  = 1213
		noParent  = 1452
	)
	err := w.exec(ctx, statements...)
	if wire.HasCode(err, duplicate, lockWait, deadlock, noParent) && !strings.HasPrefix(statements[0], "XA") {
		return w.exec(ctx, "ROLLBACK")
	}
	return err
}
