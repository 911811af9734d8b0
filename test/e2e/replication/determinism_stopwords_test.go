package replication

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// stopwordTables builds FULLTEXT indexes right after the stopword table has been changed or dropped. The word
// "about" is in InnoDB's default list, and each stopword table holds only its own name.
func stopwordTables(t *testing.T, c *drill.Cluster) {
	const (
		server = "SET GLOBAL innodb_ft_server_stopword_table = "
		global = "SET GLOBAL innodb_ft_user_stopword_table = "
		own    = "SET innodb_ft_user_stopword_table = "
	)
	ctx := fixture.Timeout(t, 2*time.Minute)
	db, err := c.Open(fixture.Master(t, c, ctx).RW, "")
	conn := sessionOn(t, ctx, db, err, "stop")
	create := func(name string) string {
		return "CREATE TABLE " + name + " (value VARCHAR(9)) SELECT '" + name + "' value"
	}
	execAll(t, ctx, conn, create("zebra"), create("horse"))
	for i, step := range []struct {
		statements []string
		stopword   string
	}{
		{[]string{server + "'stop/zebra'"}, "zebra"},
		{[]string{server + "DEFAULT"}, "about"},
		{[]string{server + "'stop/horse'"}, "horse"},
		{[]string{own + "'stop/zebra'"}, "zebra"},
		{[]string{own + "'stop/zebra'", "ALTER TABLE first COMMENT 'a'", "INSERT INTO first VALUES (1)", "DROP TABLE zebra"}, "about"},
		{[]string{create("zebra")}, "zebra"},
		{[]string{own + "NULL", server + "'stop/zebra'", "DROP TABLE zebra"}, "about"},
		{[]string{create("zebra")}, "zebra"},
		{[]string{server + "DEFAULT", global + "'stop/zebra'", "DO SLEEP(1.5)", "DROP TABLE zebra", own + "'stop/horse'"}, "horse"},
		{[]string{own + "NULL"}, "about"},
	} {
		name := fmt.Sprint("t", i)
		execAll(t, ctx, conn, "CREATE TABLE "+name+" (a VARCHAR(9) PRIMARY KEY)", "INSERT INTO "+name+" VALUES ('about'), ('horse'), ('zebra')")
		execAll(t, ctx, conn, step.statements...)
		execAll(t, ctx, conn, "CREATE FULLTEXT INDEX words ON "+name+" (a)")
		t.Logf("step %d: %q", i, step.statements)
		checkResultOnMembers(t, ctx, c, "stop",
			"SELECT GROUP_CONCAT(a) FROM "+name+" WHERE NOT MATCH (a) AGAINST ('about horse zebra' IN BOOLEAN MODE)", "{"+step.stopword+" true}")
	}
	execAll(t, ctx, conn, global+"DEFAULT", "DROP DATABASE stop")
}
