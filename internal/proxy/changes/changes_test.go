package changes

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

func tableMap(name string) []byte {
	body := append(make([]byte, 8), 1, 's', 0, byte(len(name)))
	body = append(append(body, name...), 0, 1, 3, 0, 0)
	return binlog.AppendEvent(nil, binlog.Header{Type: binlog.TableMap}, body, 0)
}

func TestChangeOfParentAffectsItsDescendants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := New(func(context.Context) (map[string][]string, error) {
			return map[string][]string{
				"s.customer": {"s.orders"},
				"s.orders":   {"a.b.item"},
				"a.b.item":   {"s.orders", "s.refund"},
				"s.country":  {"s.city"},
			}, nil
		}, nil)
		x.Record(1, nil, true)
		if x.Unchanged(nil, 1) {
			t.Fatal("tables count as unchanged before the foreign keys are known")
		}
		go x.Run(t.Context())
		synctest.Wait()
		x.Record(2, tableMap("orders"), false)
		for name, want := range map[string]bool{"customer": true, "orders": false, "item": false, "refund": false, "city": true} {
			names := []statement.Name{statement.NameOf(name)}
			if got := x.Unchanged(names, 1); got != want {
				t.Errorf("%s: unchanged = %v, want %v", name, got, want)
			}
			if !x.Unchanged(names, 2) {
				t.Errorf("%s counts as changed after the last transaction", name)
			}
		}
	})
}

func TestTablesOfOtherSchemasDoNotCount(t *testing.T) {
	x := New(func(context.Context) (map[string][]string, error) {
		return map[string][]string{"s.orders": {"other.item"}, "other.orders": {"s.item"}}, nil
	}, nil)
	x.Record(1, nil, true)
	if err := x.listParents(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.Record(2, tableMap("orders"), false)
	x.Record(3, logged("DROP PROCEDURE s.p"), true)
	for table, want := range map[statement.Table]bool{
		{Schema: "s", Name: "orders"}: false, {Schema: "S", Name: "Orders"}: false, {Name: "orders"}: false, {Schema: "other", Name: "orders"}: true,
		{Schema: "other", Name: "item"}: false, {Name: "item"}: false, {Schema: "s", Name: "item"}: true,
		{Schema: "s", Name: "p"}: false, {Schema: "other", Name: "p"}: true,
	} {
		rows := statement.Rows{Object: statement.ObjectOf(table.Schema, table.Name)}
		if got := x.FirstChanged([]statement.PastRead{{Rows: rows, After: 1}}) < 0; got != want {
			t.Errorf("%v: unchanged = %t", table, got)
		}
	}
}

// logged returns the events of a statement.
func logged(text string) []byte {
	return queryevent.Append(binlog.AppendEvent(nil, binlog.Header{Type: binlog.GTID}, make([]byte, 42), 0), text, 1, time.Now(), 0)
}

func TestStatementAffectsOnlyItsObjects(t *testing.T) {
	names := []statement.Name{statement.NameOf("t"), statement.NameOf("shop")}
	for text, want := range map[string]struct{ redefined, logins bool }{
		"ALTER TABLE other ADD c INT":                      {},
		"CREATE PROCEDURE p() SELECT * FROM t":             {},
		"ALTER TABLE s.T ADD c INT":                        {redefined: true},
		"TRUNCATE t":                                       {redefined: true},
		"DROP TABLE other, t":                              {redefined: true},
		"RENAME TABLE a TO b, other TO t":                  {redefined: true},
		"ALTER TABLE other RENAME TO t":                    {redefined: true},
		"ALTER TABLE p EXCHANGE PARTITION p0 WITH TABLE t": {redefined: true},
		"DROP INDEX i ON t":                                {redefined: true},
		"CREATE OR REPLACE VIEW t AS SELECT 1":             {redefined: true},
		"DROP DATABASE shop":                               {redefined: true, logins: true},
		"DROP DATABASE other":                              {logins: true},
		"CREATE USER u":                                    {logins: true},
		"REVOKE SELECT ON *.* FROM u":                      {logins: true},
		"SET DEFAULT ROLE ALL TO u":                        {logins: true},
		"FLUSH PRIVILEGES":                                 {redefined: true, logins: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			x := New(func(context.Context) (map[string][]string, error) { return nil, nil }, nil)
			x.Record(1, nil, true)
			go x.Run(t.Context())
			synctest.Wait()
			before := x.Generation()
			x.Record(2, logged(text), true)
			if x.Redefined(names, before) != want.redefined || x.Unchanged(names, 1) == want.redefined || x.LoginsChanged(before, 2) != want.logins {
				t.Errorf("%s: redefined %v, logins %v", text, x.Redefined(names, before), x.LoginsChanged(before, 2))
			}
			if got := x.RedefinedAfter(names, 1); got != want.redefined {
				t.Errorf("%s: redefined after the previous position: %v", text, got)
			}
			if x.LoginsChanged(before, 1) || x.RedefinedAfter(names, 2) || x.Redefined(names, x.Generation()) {
				t.Errorf("%s counts outside its position", text)
			}
			for range maxDefinitions {
				x.Record(3, logged("TRUNCATE other"), true)
			}
			if !x.Redefined(names, before) || !x.RedefinedAfter(names, 1) || !x.LoginsChanged(before, 2) {
				t.Errorf("%s is forgotten", text)
			}
		})
	}
}

func TestDroppedTriggerMayBelongToAnyTable(t *testing.T) {
	x := New(nil, nil)
	x.Record(1, logged("DROP TABLE other"), true)
	x.Record(2, logged("DROP TRIGGER g"), true)
	x.Record(3, logged("DROP TABLE other"), true)
	names := []statement.Name{statement.AnyTrigger}
	if !x.RedefinedAfter(names, 1) || x.RedefinedAfter(names, 2) {
		t.Error("only DROP TRIGGER must count")
	}
}
