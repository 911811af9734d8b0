package importer

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
)

// Right after a copy, the comparison finds no difference, whatever the tables contain. A later
// change is reported once it has been seen in two pairs of snapshots. A chunk that matches in the
// second pair is not reported.
func TestOnlyConfirmedDifferencesAreReported(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startEdgeCaseSource(t)
	run(t, old.db, "CREATE TABLE shop.many (a INT, b VARCHAR(10), v DOUBLE, PRIMARY KEY (a, b))", "INSERT INTO shop.many VALUES (1, 'x', 1 / 7)")
	for n := 1; n < 12000; n *= 2 {
		run(t, old.db, fmt.Sprintf("INSERT INTO shop.many SELECT a + %d, 'x', (a + %[1]d) / 7 FROM shop.many WHERE a + %[1]d <= 12000", n))
	}
	config, _ := newCluster(t)
	from, to := openBoth(t, old, config)
	if _, err := Copy(testContext(t), from, to, testOptions(t)); err != nil {
		t.Fatal(err)
	}
	view := func() (v View) {
		t.Helper()
		there, at, end, err := from.StartSnapshot(testContext(t))
		if err != nil || at.File == "" {
			t.Fatalf("%+v, %v", at, err)
		}
		t.Cleanup(end)
		here, err := to.db.Conn(testContext(t))
		if err == nil {
			t.Cleanup(func() { reconnect.Discard(here) })
			err = StartReplicaSnapshot(testContext(t), here)
		}
		if err != nil {
			t.Fatal(err)
		}
		return View{There: there, Here: here, Source: from}
	}
	compareAll := func(c *Comparison, v View) {
		t.Helper()
		for more := true; more; {
			var err error
			if _, more, err = c.Next(testContext(t), v); err != nil {
				t.Fatal(err)
			}
		}
	}
	var c Comparison
	compareAll(&c, view())
	if len(c.Differ) > 0 || len(c.Skipped) > 0 || c.Tables != 13 || c.Rows < 12000 {
		t.Errorf("after a copy: %+v", c)
	}
	run(t, to.db, "UPDATE shop.many SET v = v + 1 WHERE a = 10987", "DELETE FROM shop.many WHERE a = 17", "INSERT INTO shop.many VALUES (0, 'it''s', 1)",
		"UPDATE shop.types SET j = '[1]' WHERE id = 1", "DELETE FROM shop.keyless LIMIT 1", "DROP TABLE shop.a_child",
		"ALTER TABLE shop.texts ADD extra INT", "ALTER TABLE shop.zero CHANGE v w INT")
	c = Comparison{}
	compareAll(&c, view())
	if len(c.Confirmed()) > 0 || !c.HasUnconfirmed() {
		t.Errorf("after one pass: %+v", c.Confirmed())
	}
	run(t, to.db, "UPDATE shop.many SET v = 10987 / 7 WHERE a = 10987") // simulates a replicated change that arrives late
	if err := c.Recheck(testContext(t), view()); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, d := range c.Confirmed() {
		got = append(got, d.String())
	}
	want := []string{"shop.a_child: the cluster has no such table", "shop.keyless: 1 row", `shop.many: 2 rows: a = 0, b = "it's"; a = 17, b = "x"`,
		"shop.types: 1 row: id = 1", "shop.zero: the cluster's table has no column v"}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("differing:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	run(t, old.db, "DROP TABLE shop.a_child", "ALTER TABLE shop.zero CHANGE v w INT")
	if err := c.Recheck(testContext(t), view()); err != nil || len(c.Confirmed()) != 3 {
		t.Errorf("after dropping one table and making another match: %+v, %v", c.Confirmed(), err)
	}
	v := view() // open snapshots must not block DDL on a table that has already been compared
	compareAll(&Comparison{}, v)
	for _, db := range []*sql.DB{old.db, to.db} {
		run(t, db, "SET SESSION lock_wait_timeout = 5", "ALTER TABLE shop.many ADD w INT")
	}
}
