package replication

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// guardsReadEachCharset names the objects of guarded statements outside ASCII, in a character set
// other than UTF-8. Programs are called both by such a client and by one that uses UTF-8.
func guardsReadEachCharset(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	m := fixture.Master(t, c, ctx)
	for _, set := range []struct{ name, encoded, text string }{
		{"latin1", "\xe4", "ä"}, {"koi8r", "\xd1", "я"}, {"gbk", "\xb6\xa9", "订"}, {"sjis", "\x95\x5c", "表"},
	} {
		schema := "in_" + set.name
		db, err := c.Open(m.RW, "")
		sessionOn(t, ctx, db, err, schema)
		conn, unicode := sessionIn(t, ctx, c, m, schema), sessionIn(t, ctx, c, m, schema)
		named := func(name string, statements ...string) []string {
			return strings.Split(strings.ReplaceAll(strings.Join(statements, "\n"), "#", name), "\n")
		}
		const insert = "INSERT INTO `sales#` (at) VALUES ('2027-01-02 03:00:00')"
		const addColumn = "ALTER TABLE `log#` ADD c INT DEFAULT (CONNECTION_ID())"
		execAll(t, ctx, conn, named(set.encoded, "SET NAMES "+set.name,
			"CREATE TABLE `sales#` (id SERIAL, at TIMESTAMP, day DATE AS (DATE(at)) STORED)", "CREATE TABLE `fires#` (id SERIAL)",
			"CREATE TABLE `log#` (j JSON)", "INSERT INTO `log#` VALUES (JSON_ARRAY(1.5)), (JSON_ARRAY(1.5e0))",
			"CREATE PROCEDURE `sells#`() "+block(saveZone, eastZone, insert, restoreZone), "CREATE PROCEDURE `migrates#`() "+addColumn,
			"CREATE TRIGGER `g#` AFTER INSERT ON `fires#` FOR EACH ROW "+block(saveZone, eastZone, insert, restoreZone))...)
		for range 2 { // the catalog has the programs from the log at first, and later from the server
			for _, statement := range []string{"CALL `sells#`()", "INSERT INTO `fires#` VALUES ()", "DELETE FROM `log#` LIMIT 1", "CALL `migrates#`()"} {
				expectRefusal(t, set.name+": "+statement, tryAll(ctx, conn, named(set.encoded, "BEGIN", statement)...), "phxsql: ")
				expectRefusal(t, "UTF-8: "+statement, tryAll(ctx, unicode, named(set.text, "BEGIN", statement)...), "phxsql: ")
				execAll(t, ctx, conn, "ROLLBACK")
				execAll(t, ctx, unicode, "ROLLBACK")
			}
		}
		err = tryAll(ctx, conn, named(set.encoded, "SET @text = '"+addColumn+"'", "PREPARE s FROM @text", "EXECUTE s")...)
		expectRefusal(t, set.name+": a variable", err, "CONNECTION_ID")
		execAll(t, ctx, unicode, "DROP DATABASE "+schema)
	}
	if fixture.Master(t, c, ctx) != m {
		t.Errorf("a statement was refused only at its commit\n%s", m.LogTail())
	}
}
