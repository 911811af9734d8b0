package proxy

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

// When an account is granted REPLICATION SLAVE, the proxy grants a substitute privilege instead.
// SHOW GRANTS must still list REPLICATION SLAVE, even as a prepared statement.
func TestPreparedShowGrantsListsReplicationSlavePrivilege(t *testing.T) {
	n := startNodes(t)
	n.exec(t, "GRANT "+rewrite.ReadPrivilege+" ON *.* TO blank@localhost")
	defer n.exec(t, "REVOKE "+rewrite.ReadPrivilege+" ON *.* FROM blank@localhost")
	db := openDB(t, n.all[1].rw, "blank", nil)
	db.SetMaxOpenConns(1)
	stmt, err := db.Prepare("SHOW GRANTS")
	if err != nil {
		t.Fatal(err)
	}
	defer stmt.Close()
	rows, err := stmt.Query()
	if err != nil {
		t.Fatal(err)
	}
	var all, row, level, code, warning string
	for rows.Next() && rows.Scan(&row) == nil {
		all += row + "\n"
	}
	if err := rows.Err(); err != nil || !strings.Contains(all, "GRANT REPLICATION SLAVE ON") {
		t.Errorf("%s%v", all, err)
	}
	if err := db.QueryRow("SHOW WARNINGS").Scan(&level, &code, &warning); err != nil || warning != rewrite.ShownGrantWarning {
		t.Errorf("warning %q, %v", warning, err)
	}
}

// The read-only port edits the output of SHOW CREATE TABLE (see Options.ShownTables), also in
// multi-statement queries and prepared statements.
func TestShowCreateTableOutputIsEditedOnReadOnlyPort(t *testing.T) {
	editor := RowEditor{Warning: "edited", Edit: strings.NewReplacer("CREATE TABLE", "EDITED TABLE").Replace}
	guard := new(countingGuard)
	n := startNodes(t, func(o *Options) { o.ShownTables, o.Guard = editor, guard })
	n.exec(t, "CREATE TABLE t.shown (a INT PRIMARY KEY)")
	defer n.exec(t, "DROP TABLE t.shown")
	n.all[1].SetLocal(true, "")
	db := openDB(t, n.all[1].ro, "blank", func(c *mysql.Config) { c.MultiStatements = true })
	db.SetMaxOpenConns(1)
	const show = "SHOW CREATE TABLE shown"
	check := func(spelling string, row *sql.Row) {
		t.Helper()
		var create string
		if err := row.Scan(new(string), &create); err != nil || !strings.HasPrefix(create, "EDITED TABLE `shown`") {
			t.Errorf("%s: %q, %v", spelling, create, err)
		}
	}
	for _, statements := range [][]string{
		{"DO 1; " + show + "; SELECT 1"},
		{"PREPARE s FROM '" + show + "'", "EXECUTE s"},
		{"SET @q = CONCAT('" + show + "')", "PREPARE v FROM @q", "EXECUTE v"},
		{"/* " + strings.Repeat("long ", 100) + "*/ " + show},
	} {
		last := len(statements) - 1
		for _, q := range statements[:last] {
			if _, err := db.Exec(q); err != nil {
				t.Fatal(q, err)
			}
		}
		check(statements[last], db.QueryRow(statements[last]))
	}
	stmt, err := db.Prepare(show)
	if err != nil {
		t.Fatal(err)
	}
	defer stmt.Close()
	check("COM_STMT_EXECUTE", stmt.QueryRow())
	var warning string
	if err := db.QueryRow("SHOW WARNINGS").Scan(new(string), new(int), &warning); err != nil || warning != editor.Warning {
		t.Errorf("warning %q, %v", warning, err)
	}
	guard.checkIdle(t)
}
