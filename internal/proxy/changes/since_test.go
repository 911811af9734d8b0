package changes

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

func readsOf(text, schema string) *statement.SnapshotReads {
	var reads statement.SnapshotReads
	reads.Add(new(statement.SnapshotReadsOf(syntax.ParseText(text, sqltext.Mode{}), statement.Bindings{PlainStrings: true})), schema)
	return &reads
}

func TestSinceKeepsTheChangesUpToItsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := New(func(context.Context) (map[string][]string, error) {
			return map[string][]string{"s.orders": {"s.item"}, "s.item": {"other.refund"}}, nil
		}, nil)
		x.Record(1, nil, true)
		go x.Run(t.Context())
		synctest.Wait()
		x.Record(2, tableMap("earlier"), false)
		if x.Since(2) != nil {
			t.Error("there are changes after the last transaction")
		}
		x.Record(3, tableMap("orders"), false)
		x.Record(4, logged("CREATE TABLE defined.t (id INT PRIMARY KEY)"), true)
		shows := x.Since(2)
		x.Record(5, tableMap("later"), false)
		x.Record(6, logged("RENAME TABLE s.orders TO s.renamed"), true)
		const tables = "SELECT * FROM information_schema.tables"
		for text, want := range map[string]bool{
			"TABLE s.orders":                             true,
			"TABLE s.item":                               true,
			"TABLE other.refund":                         true,
			"TABLE s.renamed":                            true,
			"TABLE orders":                               false,
			"TABLE s.earlier":                            false,
			"TABLE s.later":                              false,
			"SELECT * FROM s.orders FOR UPDATE":          false,
			"INSERT INTO t SELECT * FROM s.orders":       false,
			"DROP TABLE s.orders":                        false,
			"DESCRIBE s.orders":                          false,
			"DESCRIBE defined.t":                         true,
			"SHOW FULL TABLES FROM defined":              true,
			"SHOW TABLES":                                false,
			"SHOW DATABASES":                             true,
			"SHOW CREATE TABLE defined.t":                false,
			tables:                                       true,
			tables + " WHERE table_schema = 'defined'":   true,
			tables + " WHERE table_schema = 's' OR TRUE": true,
			"SELECT table_schema = 's' FROM information_schema.tables":                                                           true,
			tables + " WHERE table_schema = 's' UNION " + tables:                                                                 true,
			tables + " t, information_schema.views WHERE t.table_schema = 's'":                                                   true,
			"(" + tables + " WHERE table_schema = 's') UNION (" + tables + " t WHERE t.table_schema = 's')":                      false,
			"SELECT table_schema = 'defined' OR 1 FROM INFORMATION_SCHEMA.TABLES WHERE TABLE_SCHEMA = 's' AND (1 OR 2) HAVING 1": false,
			tables + " WHERE table_schema = 's'":                                                                                 false,
			tables + " WHERE table_schema = DATABASE()":                                                                          false,
		} {
			if got := shows(readsOf(text, "tenant")); got != want {
				t.Errorf("%s: got %t", text, got)
			}
		}
		if !shows(readsOf("TABLE orders", "s")) {
			t.Error("the default schema does not count")
		}
	})
}

func TestSinceAssumesWhatItDoesNotKnow(t *testing.T) {
	x := New(func(context.Context) (map[string][]string, error) { return nil, nil }, nil)
	x.Record(1, nil, true)
	x.Record(2, tableMap("parent"), false)
	child, unrelated := readsOf("TABLE child", "s"), readsOf("TABLE unrelated", "s")
	if !x.Since(1)(unrelated) {
		t.Error("a table counts as unchanged before any foreign key is known")
	}
	if err := x.listParents(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.Record(3, logged("ALTER TABLE s.child ADD FOREIGN KEY (p) REFERENCES s.parent (id) ON DELETE CASCADE"), true)
	x.Record(4, tableMap("parent"), false)
	if shows := x.Since(3); !shows(child) || shows(unrelated) {
		t.Error("a new foreign key must affect its table, and no other")
	}
	x.Record(5, nil, false)
	if shows := x.Since(4); !shows(unrelated) || shows(readsOf("SELECT 1", "s")) {
		t.Error("a transaction with unknown tables must affect all reads, and nothing else")
	}
}
