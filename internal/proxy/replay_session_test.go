package proxy

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
)

const settingsQuery = "SELECT CONCAT_WS('|', DATABASE(), @@sql_mode, @@sql_select_limit, @@div_precision_increment, @@group_concat_max_len, " +
	"@@foreign_key_checks, @@autocommit, @@character_set_client, @@collation_connection, @@character_set_results)"

// finish commits, and returns the rows and the settings that the session then sees.
func (n *claimingNodes) finish(conn *sql.Conn, statements []string) (seen string) {
	defer conn.Close()
	for _, text := range statements {
		seen += n.ask(conn, strings.TrimPrefix(text, "!")) + "\n"
	}
	return seen + n.ask(conn, "COMMIT") + n.ask(conn, strings.Replace(allRows, "FROM r", "FROM t.r", 1)) + n.ask(conn, settingsQuery)
}

var oneRow = []string{"DELETE FROM r", "INSERT INTO r (id, u, n) VALUES (1, 1, 0)"}

// The master changes after each statement in turn. The result must be that of an undisturbed session.
func TestTransactionThatChangesItsSessionContinues(t *testing.T) {
	defineObject(t, "PROCEDURE t.add_count", "(INOUT amount INT) SET amount = amount + (SELECT COUNT(*) FROM r)")
	defineObject(t, "PROCEDURE t.twice_of", "(x INT, OUT y INT) SET y = 2 * x")
	n := startClaimingNodes(t)
	const scaled = "UPDATE t.r SET n = 10 * n + LENGTH(1 / 3)"
	const temporary = "CREATE TEMPORARY TABLE IF NOT EXISTS ids (id INT, rn INT AUTO_INCREMENT PRIMARY KEY)"
	for i, statements := range [][]string{
		{"BEGIN", scaled, "SET div_precision_increment = 1", scaled, "SET div_precision_increment = DEFAULT", scaled},
		{"BEGIN", scaled + "; SET div_precision_increment = 2; " + scaled, "SET @@div_precision_increment = 5, @a = 1", scaled},
		{"SET autocommit = 0", "INSERT INTO r (id) VALUES (2)", "SET sql_select_limit = 1", "SELECT id FROM r", "SET sql_select_limit = DEFAULT"},
		{"BEGIN", scaled, "SET foreign_key_checks = 0, sql_safe_updates = 0", "SET autocommit = 0", scaled},
		{"BEGIN", `UPDATE r SET n = LENGTH('\\')`, "SET sql_mode = CONCAT(@@sql_mode, ',NO_BACKSLASH_ESCAPES')", `UPDATE r SET u = LENGTH('\\')`},
		{"BEGIN", "UPDATE r SET n = CHAR_LENGTH('é')", "SET NAMES latin1", "UPDATE r SET u = CHAR_LENGTH('é')"},
		{"BEGIN", "UPDATE r SET n = LENGTH(DATABASE())", "USE information_schema", "SELECT DATABASE()"},
		{"BEGIN", scaled, "SET @t = @@group_concat_max_len", "SET @@group_concat_max_len = 4", allRows, "SET @@group_concat_max_len = @t"},
		{"SET @t = @@div_precision_increment", "SET div_precision_increment = 9", scaled, "SET div_precision_increment = @t"},
		{"SET autocommit = 0", "SET @x = 3", "CALL add_count(@x)", "CALL add_count(@x)", "UPDATE r SET n = @x"},
		{"BEGIN", scaled, "CALL twice_of(4, @y)", "UPDATE r SET u = @y"},
		{"BEGIN", "SET @x = 1 + 1", "SET time_zone = @@GLOBAL.time_zone", "UPDATE r SET n = @x"},
		{"SET @x = 3", "BEGIN", "UPDATE r SET n = @x, u = @y IS NULL", "SET @x = @x + 1, @y = 1", "UPDATE r SET n = 10 * n + @x"},
		{"SET autocommit = 0", "DESCRIBE r", "!DESCRIBE t.missing", "DESC r id", scaled},
		{"SET autocommit = 0", "!DESCRIBE t.missing", scaled},
		{"SET autocommit = 0", temporary, "INSERT INTO ids (id) SELECT id FROM r", "UPDATE r JOIN ids USING (id) SET n = rn", "DROP TEMPORARY TABLE ids",
			temporary, "INSERT INTO ids (id) VALUES (?) <- 1", "UPDATE r JOIN ids USING (id) SET n = n + rn", "DROP TEMPORARY TABLE ids"},
		{"SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN", scaled, temporary, "DROP TEMPORARY TABLE ids", scaled},
	} {
		undisturbed, _ := n.connect(i, oneRow...)
		want := n.finish(undisturbed, statements)
		for pause := 1; pause <= len(statements); pause++ {
			conn, _ := n.connect(i+pause, append(oneRow[:2:2], statements[:pause]...)...)
			n.failOver()
			if got := n.finish(conn, statements[pause:]); !strings.HasSuffix(want, got) {
				t.Errorf("%q, after %d statements: got %q, want %q", statements, pause, got, want)
			}
		}
	}
}

// The replay fails before it has repeated all changes. A named lock ties the session to its new connection.
func TestLostTransactionKeepsItsChangesOfSettings(t *testing.T) {
	n := startClaimingNodes(t)
	changes := []string{"SET div_precision_increment = 1", "SELECT n FROM t.r", "SET sql_mode = 'ANSI', div_precision_increment = 2", "USE information_schema"}
	for i := range changes {
		statements := append([]string{oneRow[0], oneRow[1], "SELECT GET_LOCK('kept', 9)", "BEGIN", "SELECT n FROM r"}, changes[:i+1]...)
		conn, want := n.connect(i, append(statements, settingsQuery)...)
		n.failOver("UPDATE t.r SET n = 1")
		if got := n.ask(conn, "COMMIT"); !strings.HasPrefix(got, "error: Error 1213") {
			t.Errorf("%q: COMMIT has returned %q", statements, got)
		}
		if got := n.ask(conn, settingsQuery) + n.ask(conn, "SELECT RELEASE_ALL_LOCKS()"); got != want+"1" {
			t.Errorf("%q: got %s, want %s and one lock", statements, got, want)
		}
		conn.Close()
	}
}

func TestSessionEndsIfNoReplayRecreatesItsTemporaryTable(t *testing.T) {
	n := startClaimingNodes(t)
	const create = "CREATE TEMPORARY TABLE ids (id INT PRIMARY KEY)"
	for i, statements := range [][]string{
		{create, "BEGIN", "SELECT 1 FROM k", "SET sql_mode = ''"},
		{create, "BEGIN", "CREATE TEMPORARY TABLE other (id INT PRIMARY KEY)"},
		{"BEGIN", create, "COMMIT"},
		{"BEGIN", create, "COMMIT AND CHAIN"},
		{"SET default_tmp_storage_engine = MyISAM", "BEGIN", create},
		{"BEGIN", "CREATE TEMPORARY TABLE ids LIKE r"},
		{"BEGIN", create, "SELECT UUID()"},
		{"BEGIN", create, "UPDATE r SET n = @@server_id"},
	} {
		conn, _ := n.connect(i, statements...)
		n.failOver()
		if got := n.ask(conn, "ROLLBACK"); !strings.Contains(got, "[temporary_table]") {
			t.Errorf("%q: got %q", statements, got)
		}
		conn.Close()
	}
}

func TestReplayNeedsTheEarlierValueOfVariable(t *testing.T) {
	defineObject(t, "PROCEDURE t.overwrite", "() SET @x = 9")
	n := startClaimingNodes(t)
	for i, before := range [][]string{{"SET @x = RAND()"}, {"SET @x = 1", "CALL overwrite()"}, {"SELECT 1 INTO @x"}} {
		conn, _ := n.connect(i, append(before, "BEGIN", "INSERT INTO r (n) VALUES (@x)", "SET @x = 2")...)
		n.failOver()
		if n.continues(conn) {
			t.Errorf("%q: the transaction has continued", before)
		}
	}
}

// The server is the oracle for the type and the value that each variable's copy has.
func TestCopyOfSystemVariableSurvivesFailover(t *testing.T) {
	n := startClaimingNodes(t)
	rows, err := n.DB.Query("SELECT variable_name FROM performance_schema.session_variables")
	if err != nil {
		t.Fatal(err)
	}
	conns, want := map[string]*sql.Conn{}, map[string]string{}
	const describe = "SELECT CONCAT_WS('|', @c, COLLATION(@c), JSON_TYPE(JSON_EXTRACT(JSON_ARRAY(@c), '$[0]')))"
	var kept []string
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			t.Fatal(err)
		}
		conns[name], _ = n.connect(len(conns))
		n.ask(conns[name], "SET @c = @@"+name)
		want[name] = n.ask(conns[name], describe)
		if len(conns) < 60 {
			continue
		}
		kept = append(kept, n.keptValues(conns, describe, want)...)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	kept = append(kept, n.keptValues(conns, describe, want)...)
	for _, name := range []string{"group_concat_max_len", "sql_mode", "foreign_key_checks", "time_zone"} {
		if !strings.Contains(fmt.Sprint(kept), name) {
			t.Errorf("the copy of %s was lost", name)
		}
	}
}

// keptValues changes the master, and returns the keys of the sessions whose query still has its result. Any other
// session must have lost the value. It closes and removes all sessions.
func (n *claimingNodes) keptValues(conns map[string]*sql.Conn, query string, want map[string]string) (kept []string) {
	n.failOver()
	for name, conn := range conns {
		if got := n.ask(conn, query); got == want[name] {
			kept = append(kept, name)
		} else if !strings.Contains(got, "[lost_value]") {
			n.t.Errorf("%s: got %s, want %s", name, got, want[name])
		}
		conn.Close()
	}
	clear(conns)
	return kept
}

// With this limit, the driver sends a long parameter with several COM_STMT_SEND_LONG_DATA commands.
func TestLongDataIsReplayed(t *testing.T) {
	n := startClaimingNodes(t)
	db := openDB(t, n.all[2].rw, "sha2", func(c *mysql.Config) { c.TLSConfig, c.MaxAllowedPacket = "skip-verify", 1024 })
	tx, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	const insert = "INSERT INTO r (id, n, u) VALUES (?, LENGTH(?), LENGTH(?))"
	open, err := tx.Prepare(insert)
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	record := func(result sql.Result, err error) {
		if err != nil {
			t.Fatal(err)
		}
		id, _ := result.LastInsertId()
		want = append(want, fmt.Sprintf("%d %d %d", id, len(want)+1, 3000+len(want)))
	}
	arguments := func() []any { return []any{nil, strings.Repeat("x", 3000+len(want)), strings.Repeat("y", len(want)+1)} }
	record(open.Exec(arguments()...))
	record(tx.Exec(insert, arguments()...))
	record(open.Exec(arguments()...))
	n.failOver()
	record(open.Exec(arguments()...))
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	if _, got := n.connect(0, allRows); got != strings.Join(want, ",") {
		t.Errorf("got %s, want %s", got, want)
	}
}
