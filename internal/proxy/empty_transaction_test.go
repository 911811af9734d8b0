package proxy

import (
	"context"
	"database/sql"
	"slices"
	"testing"
)

// behavior shows the access mode and the isolation level of the session's transaction, and whether it is open.
func (n *claimingNodes) behavior(conn, rival *sql.Conn) (answers []string) {
	defer conn.Close()
	const read = "SELECT n FROM r WHERE id = 1"
	n.ask(rival, "REPLACE INTO r (id, n) VALUES (1, 0)")
	first := n.ask(conn, read)
	n.ask(rival, "UPDATE r SET n = 1")
	for _, text := range []string{read, "UPDATE r SET n = 2", "ROLLBACK", read, "UPDATE r SET n = 3", "ROLLBACK"} {
		answers = append(answers, n.ask(conn, text))
	}
	return append(answers, first)
}

func TestEmptyTransactionMovesWithoutReplay(t *testing.T) {
	n := startClaimingNodes(t)
	for _, member := range n.all {
		member.SetReplay(false)
	}
	const read, committed = "SELECT v FROM k", "TRANSACTION ISOLATION LEVEL READ COMMITTED"
	var scripts [][]string
	for _, first := range [][]string{
		{"BEGIN"},
		{"START TRANSACTION READ ONLY"},
		{"START TRANSACTION WITH CONSISTENT SNAPSHOT"},
		{"SET " + committed + ", READ ONLY", "BEGIN"},
		{"SET autocommit = 0", "SET " + committed + ", READ ONLY"},
		{"SET SESSION " + committed + ", READ ONLY", "START TRANSACTION READ WRITE"},
	} {
		for _, next := range []string{
			"BEGIN", "COMMIT; BEGIN", "COMMIT AND CHAIN", "ROLLBACK AND CHAIN", "SET completion_type = CHAIN; COMMIT", "CALL finish()",
			"START TRANSACTION READ ONLY; SET @a = 1; USE t; DO 0", read + "; COMMIT; BEGIN; SET @a = 1",
		} {
			scripts = append(scripts, append(slices.Clone(first), read, next))
		}
	}
	want := n.behaviorsAfter(scripts, func() {})
	for name, change := range map[string]func(){"failover": func() { n.failOver() }, "switchover": n.drainAndFailOver} {
		for i, got := range n.behaviorsAfter(scripts, change) {
			if !slices.Equal(got, want[i]) {
				t.Errorf("%s after %q:\n got %q\nwant %q", name, scripts[i], got, want[i])
			}
		}
	}
}

// behaviorsAfter runs each script in a session of its own, and returns their behaviors after the event.
func (n *claimingNodes) behaviorsAfter(scripts [][]string, event func()) (all [][]string) {
	var sessions []*sql.Conn
	for i, script := range scripts {
		conn, _ := n.connect(i, script...)
		sessions = append(sessions, conn)
	}
	event()
	rival, _ := n.connect(n.master)
	defer rival.Close()
	for _, conn := range sessions {
		all = append(all, n.behavior(conn, rival))
	}
	return all
}

func (n *claimingNodes) drainAndFailOver() {
	ctx, cancel := context.WithTimeout(n.t.Context(), testLimit)
	defer cancel()
	if left, err := n.all[n.master].Drain(ctx); left != 0 || err != nil {
		n.t.Errorf("drain: %d left, %v", left, err)
	}
	n.failOver()
}

func TestUsedTransactionIsNotTakenForEmpty(t *testing.T) {
	s := realMysqld(t)
	for name, body := range map[string]string{
		"mark":    "SAVEPOINT s",
		"peek":    "DECLARE x INT DEFAULT (SELECT MIN(id) FROM k)",
		"scratch": "INSERT INTO composite VALUES (); DROP TEMPORARY TABLE IF EXISTS absent",
		"again":   "COMMIT; START TRANSACTION; INSERT INTO composite VALUES (); SELECT 1",
		"blind":   "SET session_track_transaction_info = OFF; INSERT INTO composite VALUES ()",
	} {
		s.exec(t, "CREATE PROCEDURE t."+name+"() BEGIN "+body+"; END")
		t.Cleanup(func() { s.exec(t, "DROP PROCEDURE t."+name) })
	}
	n := startClaimingNodes(t)
	n.all[2].SetReplay(false)
	sessions := map[string]*sql.Conn{}
	for _, text := range []string{
		"SAVEPOINT s", "CALL mark()", "SELECT v FROM k", "DO lowest()", "SET @p = lowest()", "CALL raise(1)", "SHOW TABLES",
		"COMMIT; BEGIN; DELETE FROM r", "CALL finish(); DO lowest()", "START TRANSACTION WITH CONSISTENT SNAPSHOT",
		"SET transaction_read_only = ON; COMMIT AND CHAIN", "!INSERT INTO k (id) VALUES (1)",
		"CALL peek()", "CALL scratch()", "CALL again()", "CALL blind()", "CALL blind(); BEGIN; DO lowest()",
	} {
		sessions[text], _ = n.connect(2, "BEGIN", text, "DO 0")
		defer sessions[text].Close()
	}
	n.failOver()
	for text, conn := range sessions {
		if n.continues(conn) {
			t.Errorf("%s: the transaction has continued", text)
		}
	}
}

func TestInterruptedChainedCommitGetsOK(t *testing.T) {
	n := startClaimingNodes(t)
	conn, _ := n.connect(2, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN", "INSERT INTO r (id) VALUES (5)")
	n.outcomes.has.Store(1)
	n.serving.Store(0) // the master withholds its responses
	answer := make(chan string)
	go func() { answer <- n.ask(conn, "COMMIT AND CHAIN") }()
	n.exec(t, "SELECT 1 FROM t.r FOR UPDATE")
	n.failOver()
	if got := <-answer; got != "" {
		t.Fatal(got)
	}
	rival, _ := n.connect(0)
	undisturbed, _ := n.connect(2, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN")
	if got, want := n.behavior(conn, rival), n.behavior(undisturbed, rival); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
