package proxy

import (
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/proxy/state"
)

const refusedAsLost = "error: Error 1213"

// A row is added to the table payments after the transaction's first statements. Its last statement must
// then count the payments as on one server, or get error 1213.
func TestReplayedTransactionSeesNoLaterCommit(t *testing.T) {
	const count = "SELECT COUNT(*) FROM payments"
	defineObject(t, "TABLE t.payments", "(id INT AUTO_INCREMENT PRIMARY KEY)")
	defineObject(t, "VIEW t.paid", "AS SELECT COUNT(*) AS n FROM t.payments")
	defineObject(t, "FUNCTION t.counted", "() RETURNS INT READS SQL DATA BEGIN DECLARE c INT; SELECT n INTO c FROM paid; RETURN c; END")
	defineObject(t, "PROCEDURE t.report", "() "+count)
	defineObject(t, "PROCEDURE t.computed", "() BEGIN SET @s = CONCAT('TABLE pa', 'id'); PREPARE q FROM @s; EXECUTE q; END")
	n := startClaimingNodes(t)
	const read, write = "BEGIN|SELECT COUNT(*) FROM r", "BEGIN|UPDATE r SET n = 1"
	const level = "SET TRANSACTION ISOLATION LEVEL "
	for i, c := range []struct{ before, after, want string }{
		{read, count, refusedAsLost},
		{read, "SELECT COUNT(*) FROM r|SELECT 1|UPDATE r SET n = 1|" + count, refusedAsLost},
		{read, "USE information_schema|SELECT COUNT(*) FROM t.payments", refusedAsLost},
		{read, count + " WHERE id > ? <- 0", refusedAsLost},
		{read, "PREPARE s FROM '" + count + "'|EXECUTE s", refusedAsLost},
		{read, "SET @s = 'TABLE paid'; PREPARE s FROM @s; EXECUTE s", refusedAsLost},
		{read, "SET @n = (" + count + ")", refusedAsLost},
		{read, "DO 1; " + count, refusedAsLost},
		{read, "TABLE paid", refusedAsLost},
		{read, "SELECT counted()", refusedAsLost},
		{read, "INSERT INTO r (n) VALUES (counted())", refusedAsLost},
		{read, "CALL report()", refusedAsLost},
		{read, "CALL computed()", refusedAsLost},
		{read, "SHOW VARIABLES WHERE EXISTS (TABLE payments)", refusedAsLost},
		{read, "SHOW VARIABLES WHERE counted()", refusedAsLost},
		{read, "HANDLER payments OPEN", refusedAsLost},
		{read, "SELECT (" + count + ") FROM k LIMIT 1 FOR UPDATE", refusedAsLost},
		{"BEGIN|DESCRIBE r", count, refusedAsLost},
		{"BEGIN|INSERT INTO sales (id) VALUES (1)", count, refusedAsLost}, // its trigger reads a table
		{"SET autocommit = 0|SELECT lowest()", count, refusedAsLost},

		{read, "DESCRIBE paid|SELECT COUNT(*) FROM r", "0"},
		{read, count + " LIMIT 1 FOR SHARE", "1"},
		{read, "INSERT INTO r (n) " + count + "|SELECT n FROM r", "1"},
		{read, "COMMIT AND CHAIN|" + count, "1"},
		{read, "BEGIN|" + count, "1"},
		{read, "COMMIT; BEGIN; DO (" + count + ")|" + count, "1"},
		{write, count, "1"},
		{"BEGIN|SELECT 1|SELECT id FROM r LIMIT 1 FOR UPDATE", count, "1"},
		{level + "READ COMMITTED|" + read, count, "1"},
		{level + "SERIALIZABLE|" + read, count, "1"},
	} {
		conn, _ := n.connect(i, strings.Split("DELETE FROM payments|"+c.before, "|")...)
		before := n.rolledBack(state.ReplaySnapshot)
		n.logChange("payments")
		n.failOver("INSERT INTO t.payments VALUES ()")
		got := ""
		for text := range strings.SplitSeq(c.after, "|") {
			if strings.HasPrefix(got, "error") {
				t.Errorf("%+v: before %s: %s", c, text, got)
			}
			got = n.ask(conn, text)
		}
		if lost := n.rolledBack(state.ReplaySnapshot) > before; !strings.HasPrefix(got, c.want) || lost != (c.want == refusedAsLost) {
			t.Errorf("%+v: got %s; counted as lost: %t", c, got, lost)
		}
		n.ask(conn, "ROLLBACK")
		conn.Close()
	}
}

func TestRefusedReadRollsBackReplayedTransaction(t *testing.T) {
	n := startClaimingNodes(t)
	conn, _ := n.connect(2, "BEGIN", "SELECT COUNT(*) FROM r", "INSERT INTO r (id) VALUES (1)")
	defer conn.Close()
	n.logChange("k")
	n.failOver()
	for _, step := range [][2]string{{"TABLE k", refusedAsLost}, {"SELECT COUNT(*) FROM r", "0"}, {"COMMIT", refusedAsLost}} {
		if got := n.ask(conn, step[0]); !strings.HasPrefix(got, step[1]) {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
}

func TestCheckFailsIfLostTransactionHeldLock(t *testing.T) {
	n := startClaimingNodes(t)
	n.exec(t, "INSERT INTO t.r (id) VALUES (1)")
	for i, c := range []struct {
		first  string
		locked bool
	}{
		{"BEGIN|SELECT id FROM r FOR UPDATE", true},
		{"SET autocommit = 0|SELECT id FROM r FOR SHARE", true},
		{"BEGIN|DELETE FROM r", true},
		{"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE|BEGIN|SELECT id FROM r", true},
		{"BEGIN|SELECT id FROM r", false},
	} {
		conn, _ := n.connect(i, strings.Split(c.first+"|SELECT UUID()", "|")...)
		n.failOver()
		for range 2 {
			got, err := n.ask(conn, "SELECT 1"), conn.PingContext(t.Context())
			if strings.HasPrefix(got, refusedAsLost) != c.locked || (err != nil) != c.locked {
				t.Errorf("%s: the query has got %s, and the ping %v", c.first, got, err)
			}
		}
		if n.continues(conn) {
			t.Errorf("%s: the checks have settled the loss", c.first)
		}
	}
}

// A prepared statement and a routine keep the type that a variable had at first, and store 2 instead of 1.75.
func TestReplayStoresVariableWithTheSameType(t *testing.T) {
	const insert = "INSERT INTO rates VALUES (@rate * 1)"
	defineObject(t, "TABLE t.rates", "(rate DECIMAL(8, 2), id INT AUTO_INCREMENT PRIMARY KEY INVISIBLE)")
	defineObject(t, "PROCEDURE t.add_rate", "() "+insert)
	n := startClaimingNodes(t)
	for i, c := range []struct {
		statements string
		continues  bool
	}{
		{"prepare|SET @rate = 1.75|BEGIN|execute", false},
		{"BEGIN|prepare|SET @rate = 1.75|execute", false},
		{"BEGIN|prepare|execute|SET @rate = 1.75|execute|close", false},
		{"CALL add_rate()|DELETE FROM rates|SET @rate = 1.75|BEGIN|CALL add_rate()", false},
		{"SET @rate = 1.75|BEGIN|prepare|execute|execute", true},
		{"BEGIN|prepare|execute|close|SET @rate = 1.75|prepare|execute|close", true},
		{"SET @rate = 1.75|BEGIN|" + insert, true},
	} {
		conn, _ := n.connect(i, "DELETE FROM rates", "SET @rate = 1")
		var prepared *sql.Stmt
		for text := range strings.SplitSeq(c.statements, "|") {
			var err error
			switch text {
			case "prepare":
				prepared, err = conn.PrepareContext(t.Context(), insert)
			case "execute":
				_, err = prepared.Exec()
			case "close":
				err = prepared.Close()
			default:
				_, err = conn.ExecContext(t.Context(), text)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		const sum = "SELECT SUM(rate) FROM t.rates"
		var stored string // a read in the transaction would be compared
		tx, err := n.DB.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelReadUncommitted})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(tx.QueryRow(sum).Scan(&stored), tx.Rollback()); err != nil {
			t.Fatal(err)
		}
		n.failOver()
		if got := n.ask(conn, "COMMIT"); (got == "") != c.continues {
			t.Errorf("%s: COMMIT has returned %q", c.statements, got)
		}
		if got := n.ask(conn, sum); got != "" && got != stored {
			t.Errorf("%s: the replay has stored %s instead of %s", c.statements, got, stored)
		}
		conn.Close()
	}
}
