package consistency

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// localMaster implements Master with the schema "one" of the same server.
type localMaster struct {
	conn   *sql.Conn
	chunks []Chunk
}

func (m localMaster) chunk(n int) Chunk {
	p := m.chunks[n]
	p.Schema = "one"
	return p
}

func (m localMaster) Sums(ctx context.Context, n int) (sums RowSums, err error) {
	if sums, err = RowChecksums(ctx, m.conn, m.chunk(n)); err == nil {
		sums.Columns, err = definitionsOf(ctx, m.conn, m.chunk(n).Table)
	}
	return sums, err
}

func (m localMaster) Rows(ctx context.Context, n int, sums []uint64) ([]byte, error) {
	return Rows(ctx, m.conn, m.chunk(n), sums)
}

// allTypes has a column of each type that a table can have, and values at their limits.
const allTypes = `(id INT, t1 TINYINT, t2 SMALLINT UNSIGNED, t3 MEDIUMINT, t4 BIGINT UNSIGNED, f FLOAT, d DOUBLE, n DECIMAL(65,30), b BIT(64), y YEAR,
	da DATE, dt DATETIME(6), ts TIMESTAMP(6) NULL, ti TIME(6), ` +
	`c CHAR(9) CHARACTER SET latin1, v VARCHAR(99) CHARACTER SET utf16, g VARCHAR(99) CHARACTER SET gbk,
	bi BINARY(9), vb VARBINARY(99), tx TEXT CHARACTER SET latin1, bl LONGBLOB, e ENUM('a','2','1'), s SET('x','y','z'), ` +
	`j JSON, p GEOMETRY, ve VECTOR(3), h INT INVISIBLE DEFAULT 7)`

var typeRows = []string{
	`(1, -128, 65535, -8388608, 18446744073709551615, 1.1, 0.1 + 2e-17, -12345678901234567890123456789012345.678901234567890123456789012345, b'1', 1901,
		'1000-01-01', '9999-12-31 23:59:59.999999', '2038-01-19 03:14:07.999999', '-838:59:59', ` +
		`'é', 'ж\0x', '中文', 'a\0 ', X'00FF80', 'ü''"\\', X'00FFC3', '1', 'x,z',
		'{"b": [1, 2.5, null, "é\\""], "a": {"c": true}}', ST_GeomFromText('POLYGON((0 0,0 1,1 1,0 0))', 4326), TO_VECTOR('[1,2.5,-3e9]'))`,
	`(2, 127, 0, 8388607, 0, -3.4e38, 1.7976931348623157e308, 0, 18446744073709551615, 0, ` +
		`'0000-00-00', '0000-00-00 00:00:00', '0000-00-00 00:00:00', '838:59:59.000000',
		'', ' ', '', '', '', '  ', '', 0, '', '[]', ST_GeomFromText('POINT(1 2)'), TO_VECTOR('[0]'))`,
	"(3" + strings.Repeat(", NULL", 25) + ")",
	"(3" + strings.Repeat(", NULL", 25) + ")", // a duplicate row, which is allowed because the table has no key
	`(4, 1, 1, 1, 1, 16777216, 5e-324, 1, 0, 2155, '2026-02-31', '2026-02-30 00:00:00', '1970-01-01 00:00:01', '00:00:00.000001', ` +
		`'x', 'x', 'x', 'x', 'x', 'x', REPEAT('y', 5000000), 3, 'y',
		'"text"', ST_GeomFromText('LINESTRING(0 0,1 1)'), TO_VECTOR('[1,2]'))`,
}

// A repair makes any set of rows match the master's and changes nothing else. The test covers
// tables with and without a key, foreign keys, values that the current SQL mode rejects, and unique
// values that are swapped between rows.
func TestRepairMakesRowsMatchMaster(t *testing.T) {
	t.Parallel()
	conn, other := server(t)
	run(t, conn, "SET sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO', time_zone = '+00:00'")
	numbered := "WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT "
	for _, schema := range []string{"one", "two"} {
		run(t, conn, "CREATE DATABASE "+schema)
		run(t, conn, "USE "+schema)
		run(t, conn, "CREATE TABLE a_types "+allTypes)
		run(t, conn, "CREATE TABLE b_keys (id INT AUTO_INCREMENT PRIMARY KEY, u VARCHAR(20) COLLATE utf8mb4_0900_ai_ci UNIQUE, v INT)")
		run(t, conn, "INSERT INTO b_keys "+numbered+"i, CONCAT('u', i), i FROM n")
		run(t, conn, "CREATE TABLE c_child (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES b_keys (id) ON DELETE CASCADE ON UPDATE CASCADE)")
		run(t, conn, "INSERT INTO c_child "+numbered+"i, i FROM n")
		run(t, conn, "CREATE TABLE d_parts (y YEAR, v INT, s INT AS (v + 1) STORED, w INT AS (v + 2) VIRTUAL, KEY (w)) "+
			"PARTITION BY RANGE (y) (PARTITION a VALUES LESS THAN (2000), PARTITION b VALUES LESS THAN MAXVALUE)")
		run(t, conn, "INSERT INTO d_parts (y, v) VALUES (1999, 1), (2001, 2), (2001, 2), (2002, 3)")
		run(t, conn, "CREATE TABLE e_same (id INT PRIMARY KEY)")
		run(t, conn, "CREATE TABLE f_bare (v INT)")
		run(t, conn, "INSERT INTO f_bare SELECT a.v DIV 2 FROM b_keys a, b_keys b WHERE b.v <= 5")
	}
	for _, event := range []string{"BEFORE INSERT", "BEFORE UPDATE"} {
		run(t, conn, "CREATE TRIGGER `it's "+event+"` "+event+" ON b_keys FOR EACH ROW SET NEW.v = 'ü' = 'u'")
	}
	run(t, conn, "CREATE TRIGGER gone AFTER DELETE ON b_keys FOR EACH ROW DELETE FROM e_same")
	before := triggersOf(t, conn)
	for _, r := range typeRows {
		run(t, conn, "INSERT INTO one.a_types VALUES "+r)
	}
	run(t, conn, "INSERT INTO two.a_types VALUES "+typeRows[2])
	run(t, conn, "INSERT INTO two.a_types (id, v) VALUES (9, 'nobody has this')")
	run(t, conn, "UPDATE two.b_keys SET u = CONCAT('x', id) WHERE id < 5")
	// Create unique key conflicts: give each row the value that the previous row has on the master.
	run(t, conn, "UPDATE two.b_keys SET u = CONCAT('U', id - 1) WHERE id IN (2, 3, 4)")
	run(t, conn, "DELETE FROM two.b_keys WHERE id = 7") // also deletes the child row
	run(t, conn, "INSERT INTO two.b_keys VALUES (1000, 'U7', 1)")
	run(t, conn, "DELETE FROM two.d_parts WHERE v = 2 LIMIT 1")
	run(t, conn, "DELETE FROM two.f_bare WHERE v = 9 LIMIT 1") // one of ten identical rows
	run(t, conn, "UPDATE two.d_parts SET v = 9 WHERE v = 3")

	chunks, got := repairAll(t, conn, other)
	for i, p := range chunks {
		want := map[string]uint64{"a_types": 5, "b_keys": 5, "c_child": 1, "d_parts": 3, "f_bare": 10}[p.Name]
		if r := got.Repaired[i]; r.Failed+r.Later != "" || r.Rows != want {
			t.Errorf("%v: %+v, want %d rows", p.Table, r, want)
		}
	}
	for _, name := range []string{"a_types", "b_keys", "c_child", "d_parts", "e_same", "f_bare"} {
		if one, two := total1(t, conn, Table{"one", name}), total1(t, conn, Table{"two", name}); one != two {
			t.Errorf("%s: %+v and %+v", name, one, two)
		}
	}
	if _, again := repairAll(t, conn, other); len(again.Repaired) != 0 {
		t.Errorf("equal rows are repaired: %+v", again.Repaired)
	}
	if after := triggersOf(t, conn); after != before || promised != nil {
		t.Errorf("triggers were\n%sand are\n%swith %q promised", before, after, promised)
	}
}

// triggersOf describes the triggers of the schema "two".
func triggersOf(t *testing.T, conn *sql.Conn) string {
	t.Helper()
	text := ""
	err := table.Each(t.Context(), conn, `SELECT CONCAT_WS(' ', trigger_name, action_timing, event_manipulation, action_order, `+
		`action_statement, definer, sql_mode, character_set_client, collation_connection)
		FROM information_schema.triggers WHERE trigger_schema = 'two' ORDER BY 1`, nil, func(rows *sql.Rows) error {
		var line string
		err := rows.Scan(&line)
		text += line + "\n"
		return err
	})
	if err != nil || text == "" {
		t.Fatalf("no triggers: %v", err)
	}
	return text
}

func total1(t *testing.T, conn *sql.Conn, table Table) Sum {
	sum, _ := total(t, conn, table)
	return sum
}

// unguarded is a set of Safeguards that do nothing.
var unguarded = Safeguards{
	Begin: func(Table) error { return nil }, Keep: func([]byte) error { return nil }, StoreRecovery: func([]string) error { return nil },
}

// promised holds the recovery statements most recently passed to Safeguards.StoreRecovery.
var promised []string

// repairAll repairs the schema "two" from the schema "one".
func repairAll(t *testing.T, conn, other *sql.Conn) ([]Chunk, Result) {
	t.Helper()
	run(t, conn, "USE two")
	for _, c := range []*sql.Conn{conn, other} {
		run(t, c, Settings)
	}
	run(t, conn, RepairSettings)
	var chunks []Chunk
	list, err := Tables(t.Context(), conn)
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range list {
		for at := (Cursor{Table: table}); table.Schema == "two"; {
			p := nextChunk(t, other, at, ChunkRows)
			chunks = append(chunks, p)
			at.Key, at.After = p.Key, p.Through
			if p.Through == nil {
				break
			}
		}
	}
	guards := unguarded
	guards.StoreRecovery = func(statements []string) error {
		promised = statements
		return nil
	}
	res, err := Repair(t.Context(), conn, chunks, localMaster{other, chunks}, time.Now().Add(time.Minute), guards)
	if err != nil {
		t.Fatal(err)
	}
	return chunks, res
}

// Generated values can depend on session settings. A repair must try different settings until it
// reproduces the master's values.
func TestRepairReproducesGeneratedValuesAndExpressions(t *testing.T) {
	t.Parallel()
	conn, other := server(t)
	for _, schema := range []string{"one", "two"} {
		run(t, conn, "CREATE DATABASE "+schema)
		run(t, conn, "USE "+schema)
		run(t, conn, "CREATE TABLE t (id INT PRIMARY KEY, v INT, price DECIMAL(10,2), day DATE, at TIMESTAMP NULL)")
		run(t, conn, "INSERT INTO t WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 900) "+
			"SELECT i, i, i, '2026-07-01' + INTERVAL i DAY, FROM_UNIXTIME(1e9 + i) FROM n")
		if schema == "one" {
			run(t, conn, "SET div_precision_increment = 12, time_zone = '+05:00', default_week_format = 3")
		}
		for _, column := range []string{
			"w INT DEFAULT (WEEK(day))", "q DOUBLE DEFAULT (price / 3)", "d DOUBLE AS (price / 3) STORED",
			"z DATETIME AS (FROM_UNIXTIME(v)) STORED", "wk INT AS (WEEK('2027-01-01')) STORED",
		} {
			run(t, conn, "ALTER TABLE t ADD "+column)
		}
		run(t, conn, "SET div_precision_increment = DEFAULT, time_zone = '+00:00', default_week_format = DEFAULT")
		run(t, conn, fmt.Sprint("SET sql_quote_show_create = ", schema == "one")) // the different quoting must not count as a difference
		run(t, conn, "CREATE TABLE quoted (id INT PRIMARY KEY, next INT AS (id + 1))")
		run(t, conn, "SET sql_quote_show_create = ON")
	}
	if one, two := total1(t, conn, Table{"one", "quoted"}), total1(t, conn, Table{"two", "quoted"}); one != two {
		t.Errorf("%+v and %+v", one, two)
	}
	run(t, conn, "DROP TABLE one.quoted, two.quoted")
	_, res := repairAll(t, conn, other)
	if r := res.Repaired[0]; r.Rows != 900 || r.Failed+r.Later != "" {
		t.Errorf("%+v", r)
	}
	if one, two := total1(t, conn, Table{"one", "t"}), total1(t, conn, Table{"two", "t"}); one != two {
		t.Errorf("%+v and %+v", one, two)
	}
	one, err := definitionsOf(t.Context(), conn, Table{"one", "t"})
	two, too := definitionsOf(t.Context(), conn, Table{"two", "t"})
	// The column's expression must be repaired as well as its values, so that rows written later
	// also match.
	if err != nil || too != nil || !maps.Equal(one, two) || !strings.Contains(two["w"], ",3)") {
		t.Errorf("the columns are %q and %q: %v, %v", one, two, err, too)
	}
}

// A chunk that cannot be repaired is left unchanged, and the reason is reported.
func TestFailedRepairChangesNothing(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	conn, other := server(t)
	for schema, column := range map[string]string{"one": "v INT", "two": "v BIGINT"} {
		run(t, conn, "CREATE DATABASE "+schema)
		run(t, conn, "CREATE TABLE "+schema+".shape (id INT PRIMARY KEY, "+column+")")
		run(t, conn, "CREATE TABLE "+schema+".locked (id INT PRIMARY KEY, v INT)")
		run(t, conn, fmt.Sprintf("INSERT INTO %s.locked VALUES (1, %d)", schema, len(column)))
	}
	run(t, conn, "CREATE TABLE two.alone (id INT)")
	run(t, other, "START TRANSACTION")
	run(t, other, "UPDATE two.locked SET v = v + 1")
	chunks, res := repairAll(t, conn, other)
	for i, p := range chunks {
		r := res.Repaired[i]
		failed := map[string]string{"alone": "does not exist", "shape": "columns"}[p.Name]
		if r.Rows != 0 || (r.Later != "") != (p.Name == "locked") || !strings.Contains(r.Failed, failed) || (r.Failed != "") != (failed != "") {
			t.Errorf("%v: %+v", p.Table, r)
		}
	}
	run(t, other, "ROLLBACK")
	if chunks, res = repairAll(t, conn, other); res.Repaired[1].Rows != 1 {
		t.Errorf("%v after the lock is released: %+v", chunks[1].Table, res.Repaired[1])
	}

	// The follower has missed a large DELETE, so it has too many rows to repair at once. The repair
	// must ask for the chunk to be split.
	run(t, conn, "CREATE TABLE one.emptied (id INT PRIMARY KEY)")
	run(t, conn, "CREATE TABLE two.emptied (id INT PRIMARY KEY)")
	run(t, conn, fmt.Sprint("INSERT INTO two.emptied WITH RECURSIVE n AS (SELECT 0 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 899) ",
		"SELECT a.i * 900 + b.i FROM n a, n b ORDER BY 1 LIMIT ", maxSums+1))
	chunks = []Chunk{{Table: Table{"two", "emptied"}}}
	res, err := Repair(t.Context(), conn, chunks, localMaster{other, chunks}, time.Now().Add(time.Minute), unguarded)
	if err != nil || res.Repaired[0] != (Repaired{Later: tooManyRows, Large: true}) {
		t.Errorf("a chunk with too many rows: %+v, %v", res.Repaired[0], err)
	}
}
