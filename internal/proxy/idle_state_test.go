package proxy

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// savesVariables matches the proxy's query for the values of user variables.
const savesVariables = `NULLIF\(@`

// countStatements returns a function that counts the server's statements that match a regular expression.
func countStatements(t *testing.T, pattern string) func() int {
	s := realMysqld(t)
	s.exec(t, "SET GLOBAL log_output = 'TABLE', GLOBAL general_log = ON")
	t.Cleanup(func() { s.exec(t, "SET GLOBAL general_log = OFF") })
	return func() (count int) {
		const query = "SELECT COUNT(*) FROM mysql.general_log WHERE command_type = 'Query' AND CONVERT(argument USING latin1) RLIKE ?"
		if err := s.DB.QueryRow(query, pattern).Scan(&count); err != nil {
			t.Fatal(err)
		}
		return count
	}
}

// awaitIdleQuestion returns when a session's count has grown, and its node has finished the question.
func awaitIdleQuestion(t *testing.T, n *claimingNodes, member int, count func() int, before int) {
	testenv.Eventually(t, "the proxy's question", func() bool { return count() > before })
	for _, s := range n.all[member].Proxy.rw.all() {
		s.dispatcher.whileAcquired(func() {})
	}
}

// MariaDB's driver sends this statement after its login, and gets a warning. A pool then keeps the connection.
func TestUnusedSessionThatHasChangedItsTrackersSurvivesFailover(t *testing.T) {
	n := startClaimingNodes(t)
	reads := countStatements(t, "@@SESSION[.]character_set_client")
	before := reads()
	conn, _ := n.connect(2, "SET session_track_system_variables = 'autocommit,last_gtid', session_track_schema = 1, NAMES latin1")
	awaitIdleQuestion(t, n, 2, reads, before)
	n.failOver()
	if got := n.ask(conn, "SELECT @@character_set_client"); got != "latin1" {
		t.Errorf("got %s", got)
	}
}

func TestOutputOfCommittedCallSurvivesFailover(t *testing.T) {
	defineObject(t, "PROCEDURE t.place", "(OUT id INT) BEGIN INSERT INTO r (id) VALUES (7); SET id = 7; END")
	n := startClaimingNodes(t)
	saves := countStatements(t, savesVariables)
	before := saves()
	conn, _ := n.connect(2, "CALL place(@id)")
	awaitIdleQuestion(t, n, 2, saves, before)
	n.failOver()
	if got := n.ask(conn, "SELECT @id"); got != "7" {
		t.Errorf("got %s", got)
	}
}

// A driver reads the outputs within its call, whose caller repeats the transaction only after error 1213.
func TestOutputOfCallInLostTransactionReportsTheLoss(t *testing.T) {
	defineObject(t, "PROCEDURE t.count_keys", "(OUT n INT) SELECT COUNT(*) INTO n FROM k")
	n := startClaimingNodes(t)
	conn, _ := n.connect(2, "BEGIN", "CALL count_keys(@n)")
	n.logChange("k")
	n.failOver()
	if got := n.ask(conn, "SELECT @n"); !strings.HasPrefix(got, "error: Error 1213") {
		t.Errorf("got %s", got)
	}
}

func TestReadingOutputsKeepsTheValuesOfTheCall(t *testing.T) {
	const many = "JSON_TABLE(CONCAT('[0', REPEAT(',0', 20000), ']'), '$[*]' COLUMNS (i FOR ORDINALITY)) j"
	defineObject(t, "PROCEDURE t.find_many", "(OUT n INT) SELECT SQL_CALC_FOUND_ROWS i INTO n FROM "+many+" LIMIT 1")
	defineObject(t, "PROCEDURE t.add_one", "(OUT n INT) INSERT INTO r () VALUES ()")
	n := startClaimingNodes(t)
	questions := countStatements(t, `IF\(FOUND_ROWS`)
	for _, call := range []string{"CALL find_many(@n)", "CALL add_one(@n)"} {
		for _, query := range []string{"SELECT FOUND_ROWS()", "SELECT ROW_COUNT() + 0", "SELECT @@warning_count"} {
			statements := []string{"SELECT 1 FROM k WHERE FALSE", call}
			busy, want := n.connect(2, append(statements, query)...)
			busy.Close()
			before := questions()
			conn, _ := n.connect(2, statements...)
			awaitIdleQuestion(t, n, 2, questions, before)
			if got := n.ask(conn, query); got != want {
				t.Errorf("%s; %s: got %s, want %s", call, query, got, want)
			}
			conn.Close()
		}
	}
}

// The procedure also assigns its argument by name, to a value that is too long to be saved.
func TestArgumentDoesNotReturnToItsEarlierValue(t *testing.T) {
	defineObject(t, "PROCEDURE t.grow", "(a INT) SET @x = CONCAT(@x, REPEAT('a', 5000))")
	n := startClaimingNodes(t)
	saves := countStatements(t, savesVariables)
	before := saves()
	conn, _ := n.connect(2, "SET @x = 1", "CALL grow(@x)")
	awaitIdleQuestion(t, n, 2, saves, before)
	n.failOver()
	if got := n.ask(conn, "SELECT LENGTH(@x)"); got != "5001" && !strings.Contains(got, "[lost_value]") {
		t.Errorf("got %s", got)
	}
}
