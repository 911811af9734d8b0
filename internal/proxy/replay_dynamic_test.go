package proxy

import (
	"strings"
	"testing"
)

// A replay could leave other values in the session, and no response would show that.
func TestTransactionWithDynamicSQLIsNotReplayed(t *testing.T) {
	s := realMysqld(t)
	s.exec(t, "CREATE PROCEDURE t.query(x TEXT) BEGIN SET @s = CONCAT('SELECT ', x); PREPARE q FROM @s; EXECUTE q; DEALLOCATE PREPARE q; END")
	t.Cleanup(func() { s.exec(t, "DROP PROCEDURE t.query") })
	n := startClaimingNodes(t)
	n.exec(t, "DELETE FROM t.r")
	n.exec(t, "INSERT INTO t.r (n) VALUES (10)")
	conn, _ := n.connect(n.master+1, "BEGIN", "SELECT 1", "CALL query('n INTO @price FROM r')")
	n.failOver("UPDATE t.r SET n = 99")
	if got := n.ask(conn, "SELECT @price"); !strings.Contains(got, "dynamic SQL") {
		t.Errorf("got %s, want an error that names the dynamic SQL", got)
	}
}
