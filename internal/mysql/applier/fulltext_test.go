package applier

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// TestFullTextFindsAllRowsAfterACrash covers two cases in which InnoDB recovers a FULLTEXT index
// incorrectly. In the first, the newest row was deleted before the crash. In the second, a row was
// committed after the index cache had been written to disk.
func TestFullTextFindsAllRowsAfterACrash(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	session := func(statements ...string) func(...string) {
		conn, err := s.DB().Conn(sqltest.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { reconnect.Discard(conn) })
		exec := func(statements ...string) {
			t.Helper()
			if err := table.Exec(sqltest.Context(t), conn, statements...); err != nil {
				t.Fatal(err)
			}
		}
		exec(append([]string{"USE d"}, statements...)...)
		return exec
	}
	restart := func(stop error) {
		t.Helper()
		if err := errors.Join(stop, s.Start(sqltest.Context(t))); err != nil {
			t.Fatal(err)
		}
		sqltest.SetWritable(t, s, true)
	}
	shutDown := func() error {
		sqltest.Exec(t, s, "SET GLOBAL super_read_only = ON") // a writable server is killed after a few seconds
		return s.Shutdown(sqltest.Context(t))
	}
	space := func(name string) string {
		return sqltest.Scan[string](t, s, "SELECT space FROM information_schema.innodb_tablespaces_brief WHERE name = ?", "d/"+name)
	}
	definition := func() (text string) {
		if err := s.DB().QueryRow("SHOW CREATE TABLE d.overtaken").Scan(new(string), &text); err != nil {
			t.Fatal(err)
		}
		return text
	}
	sqltest.Exec(t, s, "CREATE DATABASE d")
	session("CREATE TABLE idle (a TEXT, FULLTEXT (a))", "INSERT INTO idle VALUES ('word')",
		"CREATE TABLE `reused 表` (a TEXT, FULLTEXT (a))",
		"CREATE TABLE `shared 表-é` (a TEXT, FULLTEXT (a)) TABLESPACE innodb_system",
		"CREATE TABLE zoned (a TEXT, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED, FULLTEXT (a))", "CREATE TABLE zones LIKE zoned",
		"CREATE TABLE stop (value VARCHAR(9))", "INSERT INTO stop VALUES ('stopped')", "SET innodb_ft_user_stopword_table = 'd/stop'",
		"CREATE TABLE shared (a TEXT, FULLTEXT (a)) TABLESPACE innodb_system", "SET innodb_ft_enable_stopword = OFF",
		`CREATE TABLE overtaken (id SERIAL, a TEXT, j JSON, g CHAR(9) AS (j->>'$.a') STORED, at TIMESTAMP DEFAULT '2020-01-01', b INT DEFAULT (1 + 1),
			CHECK (a NOT LIKE 'x%'), KEY ((CONCAT(g, 'x'))), FULLTEXT (a), FULLTEXT (g) WITH PARSER ngram)`,
		"CREATE TABLE mixed (a TEXT, CHECK (a NOT LIKE _latin1'x%'), FULLTEXT (a))")
	idle := space("idle")
	restart(shutDown())

	first := session("BEGIN", "INSERT INTO overtaken (a) VALUES ('word about')")
	var words strings.Builder // enough distinct words to fill the FULLTEXT index cache
	for i := range 9000 {
		fmt.Fprintf(&words, " w%d", i)
	}
	session("SET GLOBAL innodb_ft_aux_table = 'd/overtaken'", "INSERT INTO overtaken (a) VALUES ('word'), ('word"+words.String()+"')")
	testenv.Eventually(t, "the cache is written", func() bool {
		return sqltest.Scan[bool](t, s, "SELECT value > 2 FROM information_schema.innodb_ft_config c WHERE c.key = 'synced_doc_id'")
	})
	first("COMMIT", "INSERT INTO mixed VALUES ('word')",
		"SET time_zone = '-10:00'", "INSERT INTO zones (at) VALUES (FROM_UNIXTIME(86400 * 9))",
		"SET time_zone = '+10:00'", "INSERT INTO zones (at) VALUES (FROM_UNIXTIME(86400 * 9))", "INSERT INTO zoned (at) VALUES ('2020-01-01 01:00')")
	for _, name := range []string{"`reused 表`", "shared", "`shared 表-é`", "zoned"} {
		first("INSERT INTO "+name+" (a) VALUES ('word about stopped'), ('deleted'), ('deleted'), ('deleted')", "DELETE FROM "+name+" WHERE a = 'deleted'")
	}
	before, gtids := definition(), sqltest.Executed(t, s)
	first("FLUSH LOCAL ENGINE LOGS")
	restart(s.Kill())
	if after := definition(); after != before || sqltest.Executed(t, s) != gtids {
		t.Errorf("the rebuild has changed the GTIDs, or the definition from\n%s\nto\n%s", before, after)
	}
	session("INSERT INTO `reused 表` VALUES ('word')", "INSERT INTO shared VALUES ('word')", "INSERT INTO `shared 表-é` VALUES ('word')",
		"INSERT INTO zoned (a) VALUES ('word')")
	if day := sqltest.Scan[string](t, s, "SELECT CAST(MAX(day) AS CHAR) FROM d.zoned"); day != "2020-01-01" {
		t.Errorf("the rebuild has changed a generated value to %s", day)
	}
	for _, c := range []struct {
		table, word string
		rows        int
	}{
		{"idle", "word", 1}, {"overtaken", "word", 3}, {"overtaken", "about", 1}, {"`reused 表`", "word", 2}, {"`reused 表`", "about", 0},
		{"shared", "word", 2}, {"shared", "about", 1}, {"shared", "stopped", 0}, {"`shared 表-é`", "word", 2}, {"zoned", "word", 2},
	} {
		if n := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d."+c.table+" WHERE MATCH (a) AGAINST (? IN BOOLEAN MODE)", c.word); n != c.rows {
			t.Errorf("%s: %q is found in %d rows, want %d", c.table, c.word, n, c.rows)
		}
	}
	if space("idle") != idle {
		t.Error("a table was rebuilt after a clean shutdown, or without changes")
	}

	requireSuspects := func(want ...string) {
		t.Helper()
		list, err := s.FullText.Refresh(sqltest.Context(t))
		var got []string
		for _, suspect := range list {
			got = append(got, suspect.Table.Name)
		}
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("the suspects are %v, want %v: %v", list, want, err)
		}
	}
	session("RENAME TABLE zones TO renamed")
	requireSuspects("mixed", "renamed")
	restart(shutDown())
	requireSuspects("mixed", "renamed")
	session("ALTER TABLE renamed FORCE", "DROP TABLE mixed")
	requireSuspects()

	// The restart for a prepared transaction affects only the table that the transaction has changed.
	session("XA START 'x'", "INSERT INTO zoned (a) VALUES ('word')", "XA END 'x'", "XA PREPARE 'x'", "INSERT INTO idle VALUES ('word')")
	sqltest.Exec(t, s, "SET GLOBAL super_read_only = ON")
	if _, err := s.AdoptPrepared(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	requireSuspects("zoned")
	if space("idle") != idle {
		t.Error("the restart has rebuilt another table")
	}
}
