package undo

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

func TestFindCascades(t *testing.T) {
	name := func(n string) table.Name { return table.Name{Schema: "s", Name: n} }
	// Each key has the form "CHILD.COLUMN PARENT.COLUMN ON-DELETE ON-UPDATE".
	parse := func(keys []string) (all []schema.ForeignKey) {
		rules := map[string]schema.Rule{"cascade": "CASCADE", "null": "SET NULL", "restrict": "RESTRICT", "-": "NO ACTION"}
		for _, key := range keys {
			f := strings.Fields(strings.ReplaceAll(key, ".", " "))
			all = append(all, schema.ForeignKey{Child: name(f[0]), ChildColumns: f[1:2], Parent: name(f[2]), ParentColumns: f[3:4],
				OnDelete: rules[f[4]], OnUpdate: rules[f[5]]})
		}
		return all
	}
	deleted, updated := parentChange{table: name("a"), deleted: true}, parentChange{table: name("a"), updated: []string{"ID"}}
	for _, c := range []struct {
		name       string
		change     parentChange
		keys       []string
		children   string
		keyUpdated bool
	}{
		{"no action", deleted, []string{"b.a a.id - cascade", "c.a a.id restrict null"}, "", false},
		{"insert", parentChange{table: name("a")}, []string{"b.a a.id cascade cascade"}, "", false},
		{"other table", deleted, []string{"a.b b.id cascade cascade"}, "", false},
		{"chain", deleted, []string{"d.c c.id cascade -", "c.b b.id cascade -", "b.a a.id cascade -"}, "s.b, s.c, s.d", false},
		{"SET NULL ends a chain", deleted, []string{"b.a a.id null -", "c.b b.id cascade cascade"}, "s.b", false},
		{"SET NULL of a referenced column", deleted, []string{"b.a a.id null -", "c.b b.a - cascade"}, "s.b, s.c", false},
		{"cycle", deleted, []string{"b.a a.id cascade -", "a.b b.id cascade -"}, "s.b, s.a", false},
		{"key update", updated, []string{"b.a a.id - cascade", "c.b b.id cascade cascade"}, "s.b", true},
		{"update of another column", updated, []string{"b.a a.code cascade cascade"}, "", false},
		{"update without an action", updated, []string{"b.a a.id cascade -"}, "", false},
	} {
		got := findCascades(parse(c.keys), []parentChange{c.change})
		if listNames(got.children) != c.children || got.keyUpdated != c.keyUpdated || (got.parents == nil) != (c.children == "") {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
}

func TestSearchNotesOnlyPossibleCascades(t *testing.T) {
	key := schema.ForeignKey{Child: table.Name{Schema: "s", Name: "c"}, ChildColumns: []string{"t"}, Parent: testTable, ParentColumns: []string{"id"},
		OnDelete: "RESTRICT", OnUpdate: "CASCADE"}
	find := newCascadeFinder(func() ([]schema.ForeignKey, error) { return []schema.ForeignKey{key}, nil })
	_, encoding := parseColumns("id title")
	for _, c := range []struct{ after, want string }{{"1:2", ""}, {"", ""}, {"2:1", "s.c"}} {
		got := must(find(&rowevent.RawChange{Table: encoding, Before: parseImage("1:1"), After: parseImage(c.after)}))
		if strings.Join(got, " ") != c.want {
			t.Errorf("1:1>%s: got %q, want %q", c.after, got, c.want)
		}
	}
}

const (
	withChain = withParent + " ON DELETE CASCADE; CREATE TABLE g (t INT, FOREIGN KEY (t) REFERENCES t (id) ON DELETE CASCADE); INSERT g VALUES (1)"
	counts    = "SELECT CONCAT_WS(' ', (SELECT COUNT(*) FROM p), (SELECT COUNT(*) FROM t))"

	withGrandparent = withParent + ` ON UPDATE CASCADE ON DELETE CASCADE; CREATE TABLE top (id INT PRIMARY KEY, n INT);
		INSERT top (id) VALUES (10), (20), (30); ALTER TABLE p ADD FOREIGN KEY (id) REFERENCES top (id) ON UPDATE CASCADE ON DELETE CASCADE`
	topThereAndBack = "UPDATE top SET id = 5 WHERE id = 10; UPDATE top SET id = 10 WHERE id = 5"
	setB            = "UPDATE t SET b = 1"
)

// unloggedCascadeScenarios need a server that does not log cascades.
var unloggedCascadeScenarios = []scenario{
	{name: "distant key restored", setup: withGrandparent, mistake: setB, later: topThereAndBack, failure: "cannot tell"},
	{name: "distant key restored, keyless", setup: withGrandparent + "; ALTER TABLE t DROP PRIMARY KEY", mistake: setB, later: topThereAndBack,
		failure: "cannot tell"},
	{name: "distant key restored, merged", setup: withGrandparent, mistake: setB, later: topThereAndBack, merge: true, want: original},
	{name: "distant key restored, overwritten", setup: withGrandparent, mistake: deleteAll, later: topThereAndBack, overwrite: true, want: original},
	{name: "distant statement", setup: withGrandparent, mistake: setB, later: "SET binlog_format = STATEMENT; " + topThereAndBack, failure: "cannot tell"},
	{name: "distant keys swapped", setup: withGrandparent, mistake: deleteAll, later: "UPDATE top SET id = -id; UPDATE top SET id = 30 + id",
		merge: true, failure: "cannot tell"},
	{name: "distant unrelated changes", setup: withGrandparent, mistake: deleteAll, want: original,
		later: "UPDATE top SET n = 1; DELETE FROM top WHERE id = 30; INSERT top VALUES (40, 0); INSERT p VALUES (40)"},
	{name: "parent replaced after a cascade", setup: withGrandparent, mistake: deleteAll, partial: true, want: "2:20:0",
		later: "DELETE FROM top WHERE id = 10; INSERT top VALUES (10, 0); INSERT p VALUES (10)"},
	{name: "chain", setup: withChain, mistake: "DELETE FROM p", overwrite: true,
		failure: "test.p may have cascaded to test.t, test.g", hint: "--table test.g --into test.g_before_"},
	{name: "chain accepted", setup: withChain, mistake: "DELETE FROM p WHERE id = 10", withoutCascades: true,
		omitted: "test.t test.g", query: counts, want: "2 1"},
	{name: "SET NULL accepted", setup: withParent + " ON DELETE SET NULL", mistake: "DELETE FROM p", withoutCascades: true,
		omitted: "test.t", query: counts, want: "2 2"},
	{name: "accepted row needs a cascaded parent", setup: withChain, mistake: "DELETE FROM g; DELETE FROM p", withoutCascades: true,
		failure: "does not exist"},
	{name: "swapped keys are never accepted", setup: withParent + " ON UPDATE CASCADE", withoutCascades: true,
		mistake: "UPDATE p SET id = -id; UPDATE p SET id = 30 + id", failure: "did not log cascades", hint: "change the key back"},
	{name: "key dropped since", setup: withParent + " ON DELETE CASCADE", mistake: "DELETE FROM p", later: "ALTER TABLE t DROP FOREIGN KEY t_ibfk_1",
		failure: "a foreign key of test.t that has since been dropped", hint: "--without-cascades"},
	{name: "dropped key accepted", setup: withParent + " ON DELETE CASCADE", mistake: "DELETE FROM p", later: "ALTER TABLE t DROP FOREIGN KEY t_ibfk_1",
		withoutCascades: true, omitted: "test.t", query: counts, want: "2 0"},
	{name: "no cascade without foreign key checks", setup: withChain, mistake: "SET foreign_key_checks = OFF; DELETE FROM p", query: counts, want: "2 2"},
	{name: "update of another column", setup: withChain + "; ALTER TABLE p ADD n INT", mistake: "UPDATE p SET n = 1",
		query: "SELECT COUNT(n) FROM p", want: "0"},
}

// testRefusedBeforeLocking checks that the refusal does not wait for the rows of another table in
// the same transaction.
func testRefusedBeforeLocking(f *fixture) {
	f.exec(withChain, "CREATE TABLE first (id INT PRIMARY KEY)")
	gtids := f.exec("BEGIN; INSERT first VALUES (1); DELETE FROM p; COMMIT")
	other := connect(f.T, f.source)
	tablegen.Exec(f, other, "BEGIN", "DELETE FROM test.first")
	defer tablegen.Exec(f, other, "ROLLBACK")
	if _, _, err := f.undo(api.UndoRequest{GTIDs: gtids}); err == nil || !strings.Contains(err.Error(), "did not log cascades") {
		f.Errorf("got %v", err)
	}
}

// TestUndoJudgesTransactionsByHowTheyWereLogged changes innodb_native_foreign_keys twice, and undoes
// each DELETE under the other setting.
func TestUndoJudgesTransactionsByHowTheyWereLogged(t *testing.T) {
	args := []string{loggedCascades, "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--binlog-row-metadata=FULL"}
	s := servers{source: mysqltest.Start(t, mysqltest.Options{Params: "multiStatements=true&interpolateParams=true", Args: args})}
	f := s.fixture(t)
	if !f.logsCascades() {
		t.Skip("the server cannot log cascades")
	}
	restart := func(option string) {
		f.exec("FLUSH ENGINE LOGS")
		args[0] = option // the server keeps this slice
		if err := s.source.Restart(context.WithoutCancel(t.Context())); err != nil {
			t.Fatal(err)
		}
		f.conn = connect(t, s.source)
		f.exec("USE test")
	}
	f.exec(withChain)
	logged := f.exec("DELETE FROM p WHERE id = 10")
	restart(nativeForeignKeys)
	unlogged := f.exec("DELETE FROM p WHERE id = 20")
	f.revert(logged)
	restart(loggedCascades)
	_, _, err := f.undo(api.UndoRequest{GTIDs: logged + "," + unlogged, Commit: true})
	if got := f.value(counts); got != "1 1" || !strings.Contains(fmt.Sprint(err), "did not log cascades") {
		t.Errorf("the tables have %s rows; error: %v", got, err)
	}
}
