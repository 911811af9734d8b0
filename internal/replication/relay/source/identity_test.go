package source

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
)

// similarRows checks that the follower updates the right row when several different rows look
// equal. The rows have the same checksum, or compare as equal, such as 'k' and 'K', or 0 and -0.
func (k *keylessRig) similarRows(t *testing.T) {
	defer k.run(t, "SET binlog_row_image = FULL")
	for _, image := range []string{"FULL", "MINIMAL"} {
		k.run(t, "SET binlog_row_image = "+image, "DROP TABLE IF EXISTS alike",
			"CREATE TABLE alike (k VARCHAR(9), a VARCHAR(9), b TEXT, c CHAR(3), d DOUBLE, j JSON, v INT, KEY (k))",
			`INSERT INTO alike (k, a, b, c, d) VALUES ('k', 'ab', 'c', 'c', 0), ('k', 'a', 'bc', 'c', 0), ('K', 'ab', 'c', 'c', 0),
				('k ', 'ab', 'c', 'c', 0), ('k', 'ab', 'c ', 'c', 0), ('k', 'ab', 'c', 'C', 0), ('k', 'ab', 'c', 'c', -0e0)`,
			`INSERT INTO alike (k, j) VALUES ('date', JSON_ARRAY('2026-01-02')), ('date', JSON_ARRAY(DATE'2026-01-02')),
				('number', JSON_ARRAY(1.5)), ('number', JSON_ARRAY(1.5e0)), ('number', JSON_ARRAY(1)), ('number', JSON_ARRAY(CAST(1 AS UNSIGNED)))`,
			"UPDATE alike SET v = 1 WHERE a = 'a'", "UPDATE alike SET v = 2 WHERE HEX(k) = '4B'", "UPDATE alike SET v = 3 WHERE k = 'k '",
			"UPDATE alike SET v = 4 WHERE b = 'c '", "UPDATE alike SET v = 5 WHERE HEX(c) = '43'", "UPDATE alike SET v = 6 WHERE CONCAT(d) = '-0'",
			"UPDATE alike SET v = 7 WHERE JSON_TYPE(j->'$[0]') = 'DATE'",
			"UPDATE alike SET v = LENGTH(JSON_TYPE(j->'$[0]')) WHERE k = 'number' ORDER BY JSON_TYPE(j->'$[0]') DESC")
		k.compare(t, "alike", "t.alike")
	}
}

// collidingResults checks that the follower does not confuse two rows that have the same checksum.
// It runs an UPDATE of several rows, in which one row's new value has the same checksum as the next
// row's old value.
func (k *keylessRig) collidingResults(t *testing.T) {
	k.run(t, "CREATE TABLE words (a TEXT, j JSON)",
		`INSERT INTO words VALUES ('plumless', NULL), ('plumless', NULL), (NULL, '"x"'), (NULL, '"buckeroo"')`,
		"UPDATE words SET a = 'buckeroo' WHERE j IS NULL", `UPDATE words SET j = IF(j = 'x', '"plumless"', '1') WHERE a IS NULL`)
	k.compare(t, "words", "t.words")
}

// chainedJSONTypes checks that the follower does not confuse two rows that differ only in the type
// of a JSON value. It runs an UPDATE of several rows, in which one row's new value differs from the
// next row's old value only in that way.
func (k *keylessRig) chainedJSONTypes(t *testing.T) {
	const rows = "INSERT INTO chained VALUES (0, JSON_ARRAY(1.5)), (1, JSON_ARRAY(1.5e0))"
	k.run(t, "CREATE TABLE chained (v INT, j JSON)", "CREATE TABLE chained_log (v INT)", rows, "UPDATE chained SET v = 3 * v + 1")
	k.compare(t, "chained", "t.chained")
	k.run(t, "TRUNCATE chained", rows, "CREATE TRIGGER chain AFTER UPDATE ON chained FOR EACH ROW INSERT INTO chained_log VALUES (NEW.v)",
		"UPDATE chained SET v = 3 * v + 1")
	k.compare(t, "chained", "t.chained")
}

// shiftedParentKeys runs an UPDATE that violates a unique key unless the follower updates the rows
// in the same order as the master.
func (k *keylessRig) shiftedParentKeys(t *testing.T) {
	k.run(t, "CREATE TABLE shifted (id INT UNIQUE)", "CREATE TABLE follows (p INT, FOREIGN KEY (p) REFERENCES shifted (id) ON UPDATE CASCADE)",
		"INSERT INTO shifted SELECT i FROM n WHERE i <= 20", "INSERT INTO follows TABLE shifted", "UPDATE shifted SET id = id + 1 ORDER BY id DESC")
	k.compare(t, "shifted", "t.shifted")
	k.compare(t, "follows", "t.follows")
}

// triggersWithCascades runs triggers on a child table that change the parent row. The foreign key
// cascade then changes the child row that fired the trigger. The test covers each binlog_row_image,
// and a transaction that is too large for its cascades to be rewritten in memory.
func (k *keylessRig) triggersWithCascades(t *testing.T) {
	if !mysqltest.Engine(t).Version.AtLeast(9, 6) {
		t.Skip("this version does not log cascades")
	}
	const reset = "SET binlog_row_image = FULL, binlog_row_value_options = '', binlog_transaction_compression = OFF"
	defer k.run(t, reset)
	k.run(t, "CREATE TABLE ballast (id INT PRIMARY KEY, b LONGBLOB)", "CREATE TABLE up (id INT PRIMARY KEY, v INT)",
		`CREATE TABLE down (id INT PRIMARY KEY, p INT, v INT, b BLOB, j JSON, g INT AS (v + 1), KEY (g),
			FOREIGN KEY (p) REFERENCES up (id) ON UPDATE CASCADE ON DELETE CASCADE)`,
		"CREATE TRIGGER rekey BEFORE UPDATE ON down FOR EACH ROW UPDATE up SET id = id + 100 WHERE id = OLD.p",
		"CREATE TRIGGER prune BEFORE DELETE ON down FOR EACH ROW DELETE FROM up WHERE id = OLD.p")
	const ballast = "REPLACE INTO ballast SELECT i, REPEAT('b', 1 << 20) FROM n WHERE i <= 17"
	for _, prepare := range [][]string{
		{}, {"SET binlog_row_image = MINIMAL"}, {"SET binlog_row_image = NOBLOB"}, {"SET binlog_row_value_options = PARTIAL_JSON"},
		{"BEGIN", ballast}, {"SET binlog_transaction_compression = ON", "BEGIN", ballast},
	} {
		t.Log(prepare)
		k.run(t, reset, "DELETE FROM ballast", "DELETE FROM up", "INSERT INTO up SELECT i, 0 FROM n WHERE i <= 4",
			"INSERT INTO down (id, p, v, b, j) SELECT i, 1 + i % 4, 0, 'b', JSON_ARRAY(0, REPEAT('j', 99)) FROM n WHERE i <= 8")
		k.run(t, append(prepare, "UPDATE down SET v = id, j = JSON_SET(j, '$[0]', id) WHERE id <= 6", "DELETE FROM down WHERE id <= 2", "COMMIT")...)
		k.run(t, reset)
		k.compare(t, "up", "t.up")
		k.compare(t, "down", "t.down")
	}
}

// joinsWithCascades changes child rows both directly and through their parent, in one statement. On
// MySQL versions that do not log cascades, the proxy refuses such statements.
func (k *keylessRig) joinsWithCascades(t *testing.T) {
	if !mysqltest.Engine(t).Version.AtLeast(9, 6) {
		t.Skip("this version does not log cascades")
	}
	for _, action := range []string{"CASCADE", "SET NULL"} {
		for _, statement := range []string{
			"DELETE jp, jc FROM jp LEFT JOIN jc ON jc.p = jp.id WHERE jp.id = 1",
			"DELETE jp, jc FROM jp STRAIGHT_JOIN jc ON jc.p = jp.id", "DELETE jp, jc FROM jc STRAIGHT_JOIN jp ON jc.p = jp.id",
			"UPDATE jp STRAIGHT_JOIN jc ON jc.p = jp.id SET jp.id = jp.id + 10, jc.v = 5",
			"UPDATE jc STRAIGHT_JOIN jp ON jc.p = jp.id SET jp.id = jp.id + 10, jc.v = 5",
		} {
			t.Log(action, statement)
			k.run(t, "DROP TABLE IF EXISTS jc, jp", "CREATE TABLE jp (id INT PRIMARY KEY)",
				"CREATE TABLE jc (id INT PRIMARY KEY, p INT, v INT, FOREIGN KEY (p) REFERENCES jp (id) ON UPDATE "+action+" ON DELETE "+action+")",
				"INSERT INTO jp VALUES (1), (2)", "INSERT INTO jc VALUES (1, 1, 0), (2, 1, 0), (3, 2, 0)", statement)
			k.compare(t, "jc", "t.jc")
		}
	}
}
