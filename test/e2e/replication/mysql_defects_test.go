package replication

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/verify/determinism"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// deadlocksInCascades causes a deadlock inside a foreign key cascade. An autocommit statement
// cascades to two child rows: it locks the first, and waits for the second, which another
// transaction has locked. That transaction then requests the first row. It is the larger
// transaction, so InnoDB chooses the statement as the victim. The statement must fail, and leave no
// change on any member.
func deadlocksInCascades(t *testing.T, c *drill.Cluster) {
	for _, test := range []struct {
		name, statement string
		restarts        bool // mysqld must restart: in this case it changes more rows after the deadlock, and only a restart rolls those changes back
	}{
		{"delete", "DELETE FROM parent WHERE k < 3", false},
		{"update", "UPDATE parent SET k = 9 WHERE k = 2", false},
		{"procedure", "CALL prune()", false},
		{"tree", "DELETE FROM child WHERE id = 0", false},
		{"continued", "UPDATE parent SET k = k + 1000 WHERE k < 4", true},
		{"large", "DELETE FROM parent WHERE k < 5", true},
	} {
		ctx, schema := fixture.Timeout(t, time.Minute), "deadlock_"+test.name
		m := fixture.Master(t, c, ctx)
		db, err := c.Open(c.Nodes[len(test.name)%len(c.Nodes)].RW, "", multiStatements)
		victim, other := sessionOn(t, ctx, db, err, schema), sessionOn(t, ctx, db, err, schema)
		execAll(t, ctx, other, "CREATE TABLE parent (k INT PRIMARY KEY, pad MEDIUMTEXT)",
			`CREATE TABLE child (id INT PRIMARY KEY, k INT, above INT, FOREIGN KEY (k) REFERENCES parent (k) ON UPDATE CASCADE ON DELETE CASCADE,
				FOREIGN KEY (above) REFERENCES child (id) ON DELETE CASCADE)`,
			"CREATE PROCEDURE prune() BEGIN DELETE FROM parent WHERE k = 2; DELETE FROM parent WHERE k = 3; END",
			"INSERT INTO parent VALUES (1, ''), (2, ''), (3, ''), (4, REPEAT('x', 3000000))",
			"INSERT INTO child VALUES (0, NULL, NULL), (1, 2, 0), (2, 2, 0), (3, 3, NULL)",
			"BEGIN", "INSERT INTO first "+series(200)+" TABLE s", "DO (SELECT k FROM child WHERE id = 2 FOR UPDATE)")
		result := make(chan error, 1)
		go func() {
			_, err := victim.ExecContext(ctx, test.statement)
			result <- err
		}()
		testenv.Eventually(t, "the cascade waits", func() (waits bool) {
			return other.QueryRowContext(ctx,
				"SELECT count > 0 FROM information_schema.innodb_metrics WHERE name = 'lock_row_lock_current_waits'").Scan(&waits) == nil && waits
		})
		if _, err := other.ExecContext(ctx, "DO (SELECT k FROM child WHERE id = 1 FOR UPDATE); ROLLBACK"); err != nil && !test.restarts {
			t.Fatal(err)
		}
		if err := <-result; !wire.HasCode(err, 1213) {
			t.Errorf("%s: got %v, want a deadlock", test.name, err)
		}
		checkResultOnMembers(t, ctx, c, schema,
			"SELECT SUM(k), (SELECT GROUP_CONCAT(id, ':', k ORDER BY id) FROM child) FROM parent", "{10 true}{1:2,2:2,3:3 true}")
		if !test.restarts && fixture.Master(t, c, ctx) != m {
			t.Errorf("%s: the master has changed\n%s", test.name, m.LogTail())
		}
	}
}

// omittedFullTextRows checks that the master logs a warning if, and only if, InnoDB omits a row
// from a FULLTEXT index.
func omittedFullTextRows(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, time.Minute)
	m := fixture.Master(t, c, ctx)
	db, err := c.Open(m.RW, "", multiStatements)
	conn := sessionOn(t, ctx, db, err, "omitted")
	warned := func(name string) bool { return slices.Contains(unindexedTables(t, m), "omitted."+name) }
	var complete []string
	for name, script := range map[string]string{
		"inserted": "INSERT INTO @ VALUES (7, 0, 'wanted'); UPDATE @ SET id = -1 WHERE id = 7",
		"updated":  "UPDATE @ SET body = 'wanted'; UPDATE @ SET id = 1",
		"large":    "INSERT INTO @ VALUES (7, 0, CONCAT('wanted', SPACE(2000000))); UPDATE @ SET id = -1 WHERE id = 7",
		"reversed": "ALTER TABLE @ DROP PRIMARY KEY, ADD PRIMARY KEY (id DESC); BEGIN; UPDATE @ SET body = 'wanted'; UPDATE @ SET id = 256",
		"raised":   "UPDATE @ SET body = 'wanted'; UPDATE @ SET id = 256",
		"together": "UPDATE @ SET n = 1; UPDATE @ SET body = 'wanted', id = 1",
		"earlier":  "UPDATE @ SET body = 'wanted'; COMMIT; BEGIN; UPDATE @ SET n = 1; UPDATE @ SET id = 1",
	} {
		execAll(t, ctx, conn, strings.ReplaceAll("CREATE TABLE @ (id INT PRIMARY KEY, n INT, body MEDIUMTEXT, FULLTEXT (body)); "+
			"INSERT INTO @ VALUES (5, 0, 'other'); BEGIN; "+script+"; COMMIT", "@", name))
		var found bool
		if err := conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+name+" WHERE MATCH (body) AGAINST ('wanted')").Scan(&found); err != nil {
			t.Fatal(err)
		}
		if found {
			complete = append(complete, name)
		} else { // the master may read the table's definition after the commit
			testenv.Eventually(t, "the master has warned about "+name, func() bool { return warned(name) })
		}
	}
	if i := slices.IndexFunc(complete, warned); i >= 0 {
		t.Errorf("%s: the master has warned about a complete index", complete[i])
	}
}

// unindexedTables lists the tables for which a node has logged determinism.UnindexedWarning.
func unindexedTables(t *testing.T, n *drill.Node) (tables []string) {
	text, err := os.ReadFile(n.Log())
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if _, name, ok := strings.Cut(line, " name="); ok && strings.Contains(line, determinism.UnindexedWarning) {
			tables = append(tables, strings.Fields(name)[0])
		}
	}
	return tables
}
