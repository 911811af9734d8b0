package state_test

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const derivedColumns = "(id BIGINT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE, v TEXT, d INT DEFAULT 7 INVISIBLE)"

// derivedSchema has the objects on which the ID in a response and LAST_INSERT_ID() can disagree.
var derivedSchema = []string{
	"CREATE TABLE plain " + derivedColumns,
	"CREATE TABLE audited " + derivedColumns,
	"CREATE TABLE chosen " + derivedColumns,
	"CREATE TABLE setting " + derivedColumns,
	"CREATE TABLE changing " + derivedColumns,
	"CREATE TABLE computed (id BIGINT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE, v TEXT, d INT INVISIBLE, w TEXT AS (CONCAT(v, 'w')) INVISIBLE)",
	"CREATE TABLE second (id BIGINT, u BIGINT AUTO_INCREMENT UNIQUE, v TEXT, d INT INVISIBLE)",
	"CREATE TABLE manual (id BIGINT, u INT UNIQUE, v TEXT, d INT INVISIBLE)",
	"CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 500000",
	"CREATE TABLE counter (n INT)",
	"INSERT INTO counter VALUES (900000)",
	"CREATE VIEW viewed AS SELECT id, u, v FROM plain",
	"CREATE VIEW zeroing AS SELECT LAST_INSERT_ID(0) AS n",
	"CREATE TRIGGER audit AFTER INSERT ON audited FOR EACH ROW INSERT INTO log VALUES ()",
	"CREATE TRIGGER audit_update AFTER UPDATE ON audited FOR EACH ROW INSERT INTO log VALUES ()",
	"CREATE TRIGGER revert BEFORE UPDATE ON computed FOR EACH ROW SET NEW.v = OLD.v",
	"CREATE TRIGGER choose BEFORE INSERT ON chosen FOR EACH ROW SET NEW.id = IF(NEW.u % 2, 100000000 + 1000 * NEW.u, NULL)",
	"CREATE TRIGGER set_id BEFORE INSERT ON setting FOR EACH ROW SET NEW.v = LAST_INSERT_ID(77)",
	"CREATE TRIGGER set_id_again BEFORE UPDATE ON setting FOR EACH ROW SET NEW.v = LAST_INSERT_ID(78)",
	"CREATE FUNCTION logged() RETURNS INT DETERMINISTIC BEGIN INSERT INTO log VALUES (); RETURN LAST_INSERT_ID(79); END",
	"CREATE PROCEDURE add_row() INSERT INTO plain () VALUES ()",
	"CREATE PROCEDURE reads_both(a INT, IN b INT) SET a = a + 1, b = b + 1",
	"CREATE PROCEDURE writes_second(a INT, OUT b INT) SET b = a + 1",
	"CREATE PROCEDURE writes_first(INOUT a INT, b INT) SET a = a + 1",
	"CREATE PROCEDURE assigns_by_name(a INT, b INT) SET @a = a + 1",
	"CREATE PROCEDURE changing_modes(a INT, b INT) DO 0",
}

var insertTables = []string{"plain", "audited", "chosen", "setting", "changing", "computed", "second", "manual"}

// redefinitions alternate between two definitions, which give the same statement different effects.
var redefinitions = [2][]string{
	{
		"CREATE TRIGGER change_id BEFORE INSERT ON changing FOR EACH ROW SET NEW.id = 200000000 + 1000 * NEW.u",
		"DROP PROCEDURE changing_modes",
		"CREATE PROCEDURE changing_modes(INOUT a INT, b INT) SET a = a + 1",
	},
	{"DROP TRIGGER change_id", "DROP PROCEDURE changing_modes", "CREATE PROCEDURE changing_modes(a INT, b INT) DO 0"},
}

// generatedWrite is a statement that may change LAST_INSERT_ID(), ROW_COUNT(), @a or @b.
type generatedWrite struct {
	text       string
	parameters []*int64 // nil stands for NULL
	prepared   bool
	// derivable lists the queries that a failover must not fail if the statement is the last one, and changes a row.
	derivable []string
}

const (
	readID       = "SELECT LAST_INSERT_ID()"
	readRowCount = "SELECT ROW_COUNT()"
)

type writeGenerator struct {
	*rand.Rand
	file   string // a file with one row for LOAD DATA
	unique int
	next   generatedWrite
	// conflicts is set while an INSERT is generated that may have duplicate keys.
	conflicts bool
}

func (g *writeGenerator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *writeGenerator) write() generatedWrite {
	g.next = generatedWrite{prepared: g.IntN(4) == 0}
	switch n := g.IntN(20); {
	case n < 3:
		g.upsert()
	case n < 14:
		g.insert()
	case n < 16:
		g.call()
	default:
		g.other()
	}
	return g.next
}

func (g *writeGenerator) other() {
	const sequence = "UPDATE counter SET n = LAST_INSERT_ID(n + 1)"
	g.next.prepared = false
	g.next.text = g.pick(sequence, sequence, sequence+" WHERE n < 0", "UPDATE counter SET n = n + 1",
		"UPDATE audited SET v = LAST_INSERT_ID(id + 5) ORDER BY id LIMIT 2", "UPDATE setting SET v = CONCAT(v, '') ORDER BY id LIMIT 1",
		"UPDATE setting SET u = u + 0 * LAST_INSERT_ID(id) ORDER BY id LIMIT 1", "DELETE FROM plain ORDER BY id LIMIT 2",
		"DO LAST_INSERT_ID(0)", "DO LAST_INSERT_ID(5)", "SET last_insert_id = 0", "SET identity = 6", "DO logged()", "SELECT n FROM zeroing",
		"CALL add_row()", "LOAD DATA INFILE '"+g.file+"' INTO TABLE plain (v)", "INSERT INTO plain (v) SELECT n FROM counter",
		"INSERT INTO plain (id) SELECT MAX(id) + 1 FROM plain", "INSERT INTO plain (v) VALUES ('a'); INSERT INTO log VALUES ()",
		"INSERT INTO log VALUES (); DO 0", "USE mysql_absent", "SELECT 1")
	if g.next.text == sequence {
		g.next.derivable = []string{readID, readRowCount}
	}
}

func (g *writeGenerator) call() {
	procedure := g.pick("reads_both", "writes_second", "writes_first", "assigns_by_name", "changing_modes")
	arguments := g.pick("@a, @b", "@a, @b", "@a, @b", "@b, @a", "@a, @a", "@a := @a + 1, @b")
	g.next = generatedWrite{text: fmt.Sprintf("SET @a = %d, @b = 7; CALL %s(%s)", g.IntN(100), procedure, arguments)}
	if arguments == "@a, @b" && procedure == "writes_first" {
		g.next.derivable = []string{"SELECT @b"}
	}
}

func (g *writeGenerator) insert() {
	table := g.pick(append([]string{"plain", "plain", "viewed"}, insertTables...)...)
	verb := g.pick("INSERT", "INSERT", "INSERT", "INSERT IGNORE", "REPLACE")
	columns := g.pick("(u, v)", "(id, u, v)", "")
	ids := [][]string{{"NULL"}, {"NULL", "DEFAULT", "0"}, {"explicit"}, {"NULL", "0", "explicit", "'0'", "1 - 1", "0.4", "-3"}}[g.IntN(4)]
	value := g.pick("'a'", "'a'", "'a'", "'b'", "'b'", "logged()", "LAST_INSERT_ID(80)", "'"+strings.Repeat("long", 5000)+"'")
	upserts := verb != "REPLACE" && g.IntN(3) == 0
	g.conflicts = upserts || verb != "INSERT" || g.IntN(10) == 0
	rows := make([]string, 1+g.IntN(2)*g.IntN(3))
	for i := range rows {
		id := ""
		if columns != "(u, v)" {
			id = g.id(g.pick(ids...)) + ", "
		}
		rows[i] = fmt.Sprintf("(%s%d, %s)", id, g.key(), value)
	}
	g.next.text = fmt.Sprintf("%s INTO %s %s VALUES %s", verb, table, columns, strings.Join(rows, ", "))
	if upserts {
		g.next.text += " ON DUPLICATE KEY UPDATE " + g.pick("v = 'a'", "v = UUID_SHORT()", "v = UUID_SHORT(), id = LAST_INSERT_ID(id)",
			"id = LAST_INSERT_ID(id)", "v = LAST_INSERT_ID(81)", "v = IF(id % 2, LAST_INSERT_ID(id + 1), UUID_SHORT())")
		return
	}
	g.next.derivable = []string{readRowCount}
	generates := columns == "(u, v)" || (len(ids) == 1 && ids[0] == "NULL" && len(value) < 10 && verb != "INSERT IGNORE")
	if generates && (table == "plain" || table == "audited") && !strings.HasPrefix(value, "LAST") {
		g.next.derivable = append(g.next.derivable, readID)
	}
}

// upsert generates the usual form, with one row.
func (g *writeGenerator) upsert() {
	g.conflicts = false
	key := []int{1, 1, g.key()}[g.IntN(3)]
	g.next.text = fmt.Sprintf("INSERT INTO %s (u, v, d) VALUES (%d, 'a', NULL) ON DUPLICATE KEY UPDATE %s",
		g.pick("plain", "audited", "computed", "setting"), key,
		g.pick("d = NULL", "d = NULL", "v = 'c'", "d = NULL, id = LAST_INSERT_ID(id)"))
}

// key returns a value for a unique key. For a statement with conflicts, it is often one that exists.
func (g *writeGenerator) key() int {
	if g.conflicts && g.IntN(2) == 0 {
		return 1 + g.IntN(6)
	}
	g.unique++
	return 10 + g.unique
}

// id returns an expression for the column id. A prepared statement gets a parameter where that is possible.
func (g *writeGenerator) id(kind string) string {
	if kind == "explicit" {
		kind = strconv.Itoa(g.key() * 1009)
	}
	n, err := strconv.ParseInt(kind, 10, 64)
	switch {
	case !g.next.prepared, err != nil && kind != "NULL":
		return kind
	case err != nil:
		g.next.parameters = append(g.next.parameters, nil)
	default:
		g.next.parameters = append(g.next.parameters, &n)
	}
	return "?"
}

// execution returns COM_STMT_EXECUTE with at most eight parameters.
func (w *generatedWrite) execution(id uint32) []byte {
	payload := append(binary.LittleEndian.AppendUint32([]byte{wire.ComStmtExecute}, id), 0, 1, 0, 0, 0)
	if len(w.parameters) == 0 {
		return payload
	}
	var nulls byte
	var types, values []byte
	for i, p := range w.parameters {
		types = append(types, wire.TypeLongLong, 0)
		if p == nil {
			nulls |= 1 << i
		} else {
			values = binary.LittleEndian.AppendUint64(values, uint64(*p))
		}
	}
	return append(append(append(payload, nulls, 1), types...), values...)
}
