package applier

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// An index keeps the default stopword list if it is rebuilt after a stopword table was configured.
func TestRebuildKeepsDefaultStopwords(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.stop (value VARCHAR(9))")
	sqltest.Exec(t, s, "CREATE TABLE d.t (a TEXT, FULLTEXT (a))")
	sqltest.Exec(t, s, "INSERT INTO d.t VALUES ('about')")
	for _, variable := range []string{userStopwords, ServerStopwords} {
		ctx := sqltest.Context(t)
		sqltest.Exec(t, s, "SET GLOBAL "+variable+" = 'd/stop'")
		conn, end, err := s.FullText.Session(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := table.Exec(ctx, conn, "SET SESSION "+userStopwords+" = DEFAULT"); err != nil { // as in a new session
			t.Fatal(err)
		}
		if err := s.FullText.rebuildOn(ctx, conn, fullTextTable{name: table.Name{Schema: "d", Name: "t"}}); err != nil {
			t.Errorf("%s: %v", variable, err)
		}
		if got := sqltest.Scan[string](t, s, "SELECT @@GLOBAL."+variable); got != "d/stop" {
			t.Errorf("the rebuild has changed %s to %q", variable, got)
		}
		end()
		if sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t WHERE MATCH (a) AGAINST ('about' IN BOOLEAN MODE)") != 0 {
			t.Errorf("%s: the rebuild has indexed a stopword", variable)
		}
		sqltest.Exec(t, s, "SET GLOBAL "+variable+" = NULL")
	}
}
