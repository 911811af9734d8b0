package proxy

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const addKey = "ALTER TABLE t ADD id INT AUTO_INCREMENT PRIMARY KEY"

var indirectSchema = []string{
	"CREATE DATABASE deep", "CREATE DATABASE front",
	"CREATE PROCEDURE deep.add_key() " + addKey,
	"CREATE PROCEDURE deep.middle() BEGIN IF 1 THEN CALL add_key; END IF; END",
	"CREATE PROCEDURE front.migrate() CALL deep.middle()",
	"CREATE PROCEDURE deep.run(q TEXT) BEGIN SET @run = q; PREPARE run FROM @run; EXECUTE run; END",
	"CREATE PROCEDURE deep.add_column(c TEXT) CALL run(CONCAT('ALTER TABLE t ADD ', c))",
	"CREATE PROCEDURE front.in_parts() CALL deep.add_column('id INT AUTO_INCREMENT PRIMARY KEY')",
	"CREATE PROCEDURE front.rotate() FLUSH LOGS",
	"CREATE USER IF NOT EXISTS grantee", "CREATE USER plain IDENTIFIED BY 'x'", "CREATE USER passer IDENTIFIED BY 'x'",
	"GRANT RELOAD ON *.* TO passer", "GRANT USAGE ON *.* TO passer WITH GRANT OPTION",
}

// indirectNumberings add a key to the table deep.t, which has none.
var indirectNumberings = map[string][]string{
	"nested call":           {"CALL front.migrate()"},
	"parts in procedures":   {"CALL front.in_parts()"},
	"call in an argument":   {"CALL deep.run('CALL front.migrate()')"},
	"text in a variable":    {"SET @q = '" + addKey + "'", "CALL deep.run(@q)"},
	"prepared call":         {"PREPARE s FROM 'CALL deep.add_key()'", "EXECUTE s"},
	"defined and called":    {"CREATE PROCEDURE front.late() BEGIN CALL deep.add_key(); END; CALL front.late()"},
	"computed call":         {"SET @q = CONCAT('CA', 'LL front.migrate()'); PREPARE s FROM @q; EXECUTE s"},
	"procedure of sys":      {"SET @q = 'CALL front.migrate()'", "CALL sys.execute_prepared_stmt(@q)"},
	"computed from a table": {"SELECT CONCAT('ALTER TABLE deep.t ADD id', MIN(a) * 0, ' SERIAL') INTO @q FROM deep.t; PREPARE s FROM @q; EXECUTE s"},
}

// indirectOutcome has the statements of one session. They must fail with the given text, or succeed if that
// is empty.
type indirectOutcome struct {
	user       string
	statements []string
	want       string
}

func indirectOutcomes() []indirectOutcome {
	return []indirectOutcome{
		{"", []string{"SET @q = CONCAT('UPDATE my', 'sql.user SET max_questions = 1'); PREPARE s FROM @q; EXECUTE s"}, "cannot change the mysql schema"},
		{"", []string{"SET @q = 'DELETE FROM mysql.db'", "DO 1; PREPARE s FROM @q; EXECUTE s"}, "cannot change the mysql schema"},
		{"", []string{"USE mysql; SET @q = REPLACE('DROP TABLE ?', '?', 'db'); PREPARE s FROM @q; EXECUTE s"}, "cannot change the mysql schema"},
		{"", []string{
			"SET @d = 'mysql'; SELECT CONCAT('UPDATE ', @d, '.user SET max_questions = ', COUNT(*)) INTO @q FROM deep.t; PREPARE s FROM @q; EXECUTE s",
		}, "cannot change the mysql schema"},
		{"", []string{"SET @q = 'DELETE FROM mysql.db'", "SET @q = (SELECT 'DO 1' FROM deep.t LIMIT 1); PREPARE s FROM @q; EXECUTE s"}, ""},
		{"", []string{packetComment() + "UPDATE mysql.user SET max_questions = 1"}, "(hint: send it as a shorter query"},
		{"", []string{"INSERT INTO spelled.kept SELECT LENGTH('" + packetComment() + "') LIMIT 0"}, ""},
		{"", []string{"CALL deep.run('GRANT RELOAD ON *.* TO grantee')"}, "(hint: dynamic SQL cannot"},
		{"", []string{"CALL deep.run('REVOKE SUPER ON *.* FROM grantee')"}, "(hint: dynamic SQL cannot"},
		{"", []string{"SET @q = (SELECT 'GRANT RELOAD ON *.* TO grantee')", "SET @q = (SELECT @q); PREPARE s FROM @q", "EXECUTE s"},
			"(hint: dynamic SQL cannot"},
		{"", []string{"SET @q = 'SET GLOBAL max_connect_errors = 7'", "PREPARE s FROM @q"}, "send SET GLOBAL as a statement of its own"},
		{"", []string{"DO 1; KILL 1073741999"}, "(hint: only the proxy knows this ID"},
		{"", []string{"CALL front.rotate()"}, ""},
		{"", []string{"TRUNCATE TABLE mysql.general_log"}, ""},
		{"plain", []string{"FLUSH LOGS"}, "RELOAD"},
		{"plain", []string{"TRUNCATE TABLE mysql.general_log"}, "denied"},
		{"passer", []string{"GRANT RELOAD ON *.* TO plain"}, "(hint: RELOAD and REPLICATION SLAVE have their own grant option"},
	}
}

// checkIndirectStatements sends statements whose text the proxy does not get directly. None may cause a
// failover. The cluster has the accounts and the schema of TestSpellingDoesNotChangeOutcome.
func checkIndirectStatements(t *testing.T, ctx context.Context, c *drill.Cluster, n *drill.Node) {
	r := spellingRun{t: t, ctx: ctx, admin: fixture.OpenAs(t, n.RW, c.User, c.Password)}
	fixture.NoError(t, table.Exec(ctx, r.admin, indirectSchema...))
	run := func(name string, db *sql.DB, statements []string) error {
		uuid := r.serverUUID()
		conn, err := db.Conn(ctx)
		fixture.NoError(t, err)
		defer reconnect.Discard(conn)
		for i := 0; i < len(statements) && err == nil; i++ {
			_, err = r.query(conn, statements[i], false)
		}
		if r.serverUUID() != uuid {
			t.Errorf("%s has caused a failover: %v", name, err)
		}
		return err
	}
	for name, statements := range indirectNumberings {
		fixture.NoError(t, table.Exec(ctx, r.admin, "DROP TABLE IF EXISTS deep.t", "CREATE TABLE deep.t (a INT)", "INSERT INTO deep.t VALUES (3), (1), (2)"))
		if err := run(name, r.admin, statements); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, o := range indirectOutcomes() {
		db := r.admin
		if o.user != "" {
			db = fixture.OpenAs(t, n.RW, o.user, "x")
		}
		name := fmt.Sprintf("%.200q", o.statements)
		if err := run(name, db, o.statements); (err == nil) != (o.want == "") || !strings.Contains(fmt.Sprint(err), o.want) {
			t.Errorf("%s: got %v, want %q", name, err, o.want)
		}
	}
}
