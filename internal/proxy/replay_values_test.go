package proxy

import (
	"fmt"
	"strings"
	"testing"
)

// defineObject creates a table, a view or a routine, and drops it when the test ends.
func defineObject(t *testing.T, object, definition string) {
	s := realMysqld(t)
	s.exec(t, "CREATE "+object+" "+definition)
	t.Cleanup(func() { s.exec(t, "DROP "+object) })
}

// Each query reads the table k, which changes afterward. Only a lock on the rows that were read makes that harmless.
func TestLockingReadProtectsOnlyTheTablesThatItLocks(t *testing.T) {
	const join = "SELECT MIN(k.id) FROM r JOIN k "
	reads := map[string]bool{
		join + "FOR UPDATE":                                                true,
		join + "FOR SHARE NOWAIT":                                          true,
		join + "LOCK IN SHARE MODE":                                        true,
		join + "FOR UPDATE OF r":                                           false,
		join + "FOR SHARE OF t.r NOWAIT":                                   false,
		"SELECT MIN(r.id) FROM r AS k JOIN k AS r FOR UPDATE OF k":         false,
		"SELECT MIN(b.id) FROM k a JOIN k b ON a.id = 0 FOR SHARE OF a":    false,
		"SELECT MIN(id) FROM k, (VALUES ROW(1) FOR UPDATE) v":              false,
		"SELECT id FROM k WHERE id = 1 INTERSECT VALUES ROW(1) FOR UPDATE": false,
		"SELECT price FROM locking":                                        false,
	}
	defineObject(t, "VIEW t.locking", "AS SELECT MIN(id) AS price FROM t.k FOR UPDATE")
	continues := map[string]bool{}
	for read, locksAll := range reads {
		name := fmt.Sprint("reads", len(continues))
		defineObject(t, "FUNCTION t."+name, "() RETURNS INT READS SQL DATA BEGIN DECLARE p INT; DECLARE c CURSOR FOR "+read+
			"; OPEN c; FETCH c INTO p; RETURN p; END")
		continues["SET @price = ("+read+")"] = locksAll
		continues["INSERT INTO composite VALUES (1, 0 <=> "+name+"()) -- "+read] = locksAll
	}
	n := startClaimingNodes(t)
	n.exec(t, "INSERT INTO t.r (id) VALUES (1)")
	for text, want := range continues {
		conn, _ := n.connect(2, "BEGIN", text)
		n.logChange("k")
		n.failOver()
		if got := n.continues(conn); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}

// The table changes after the transaction's statements. The session must then show the earlier value, or an error.
func TestReplayedReadLeavesNoLaterValueInTheSession(t *testing.T) {
	defineObject(t, "TABLE t.items", "(id INT PRIMARY KEY)")
	defineObject(t, "PROCEDURE t.count_items", "() DO LAST_INSERT_ID((SELECT COUNT(*) FROM items))")
	defineObject(t, "PROCEDURE t.first_item", "() SELECT SQL_CALC_FOUND_ROWS id FROM items ORDER BY id LIMIT 1")
	defineObject(t, "PROCEDURE t.get_count", "(OUT n INT) SELECT COUNT(*) INTO n FROM items")
	defineObject(t, "VIEW t.counted", "AS SELECT LAST_INSERT_ID(COUNT(*)) > 0 AS found FROM t.items")
	n := startClaimingNodes(t)
	const foundRows, insertID = "FOUND_ROWS()", "LAST_INSERT_ID()"
	for i, c := range []struct {
		statements, value string
		kept              bool
	}{
		{"SELECT id FROM items WHERE id < 3", foundRows, true},
		{"SELECT id FROM items WHERE id = 0", foundRows, true},
		{"SELECT id FROM items ORDER BY id LIMIT 1, 1", foundRows, true},
		{"SELECT SQL_CALC_FOUND_ROWS id FROM items WHERE id < 3 LIMIT 1|SELECT FOUND_ROWS()", foundRows, true},
		{"SELECT SQL_CALC_FOUND_ROWS id FROM items ORDER BY id LIMIT 2", foundRows, false},
		{"SELECT SQL_CALC_FOUND_ROWS id FROM items ORDER BY id LIMIT ? <- 2|SAVEPOINT s", foundRows, false},
		{"SELECT id FROM items LIMIT 1 OFFSET 9", foundRows, false},
		{"CALL first_item()", foundRows, false},
		{"SELECT id FROM items WHERE id < 3|SELECT RELEASE_LOCK('none')", foundRows, false},
		{"SELECT LAST_INSERT_ID(COUNT(*)) > 0 FROM items", insertID, false},
		{"CALL count_items()", insertID, false},
		{"SELECT found FROM counted", insertID, false},
		{"SET @n = (SELECT COUNT(*) FROM items)", "@n", false},
		{"CALL get_count(@n)", "@n", false},
	} {
		n.exec(t, "DELETE FROM t.items")
		n.exec(t, "INSERT INTO t.items VALUES (1), (2), (3)")
		statements := strings.Split("BEGIN|SELECT 1|"+c.statements, "|")
		undisturbed, want := n.connect(i, append(statements, "SELECT "+c.value)...)
		undisturbed.Close()
		conn, _ := n.connect(i, statements...)
		n.logChange("items")
		n.failOver("INSERT INTO t.items VALUES (4)")
		got := n.ask(conn, "SELECT "+c.value)
		if got != want && (c.kept || !strings.HasPrefix(got, "error")) {
			t.Errorf("%s: %s is %s, want %s", c.statements, c.value, got, want)
		}
		conn.Close()
	}
}
