package undo

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// The tests in this file need no server. They write a row of INT columns as "1:10:0", and a row
// change as "BEFORE>AFTER". In a row, N is NULL, ? is a partial JSON update, and _ is a column that
// the image omits.

const testSource = "6e3b1a5e-7c1d-11f0-8a52-0242ac120002"

var testTable = table.Name{Schema: "s", Name: "t"}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func testGTID(n int) gtid.GTID { return must(gtid.Parse(testSource + ":" + strconv.Itoa(n))) }

func testSet(intervals string) *gtid.Set { return must(gtid.ParseSet(testSource + ":" + intervals)) }

// parseColumns parses column definitions such as "id a at/onupdate". The text after the slash lists
// attributes. A column is a NOT NULL INT unless an attribute says otherwise.
func parseColumns(text string) (columns []table.Storage, encoding *rowevent.Table) {
	encoding = &rowevent.Table{Schema: testTable.Schema, Name: testTable.Name, Named: true, Signature: text}
	for field := range strings.FieldsSeq(text) {
		name, attributes, _ := strings.Cut(field, "/")
		has := func(attribute string) bool { return strings.Contains(attributes, attribute) }
		c := table.Storage{HasDefault: has("default"), OnUpdate: has("onupdate")}
		c.Column = table.Column{Name: name, DataType: "int", Type: "int", Nullable: has("null"),
			AutoIncrement: has("auto"), Generated: has("stored") || has("virtual"), Virtual: has("virtual")}
		if has("tiny") {
			c.DataType, c.Type = "tinyint", "tinyint"
		}
		columns = append(columns, c)
		encoding.Columns = append(encoding.Columns, must(rowevent.NewColumn(c, nil)))
	}
	return columns, encoding
}

func parseImage(text string) (image rowevent.Image) {
	if text == "" {
		return nil
	}
	for value := range strings.SplitSeq(text, ":") {
		switch value {
		case "N":
			image = append(image, rowevent.Cell{State: rowevent.Null})
		case "?":
			image = append(image, rowevent.Cell{State: rowevent.Diff, Bytes: []byte{1}})
		default:
			image = append(image, rowevent.Cell{State: rowevent.Present, Bytes: binary.LittleEndian.AppendUint32(nil, uint32(must(strconv.Atoi(value))))})
		}
	}
	return image
}

func formatImage(t *target, image rowevent.Image) string {
	var values []string
	for i, cell := range image {
		switch cell.State {
		case rowevent.Absent:
			values = append(values, "_")
		case rowevent.Null:
			values = append(values, "N")
		default:
			values = append(values, string(t.encoding.Columns[i].RowValue(cell)))
		}
	}
	return strings.Join(values, ":")
}

// logged describes row changes of one table, and the table's definition at the time of the undo.
type logged struct {
	columns string // default "id a b"
	changes string // a semicolon ends a transaction
	ddl     string // a later statement
	now     string // the columns after that statement; default: unchanged
	keyless bool   // otherwise id is the primary key
}

func newCollector() *collector { return &collector{byName: map[table.Name]*target{}} }

// target passes the changes through a collector. They are too few to reach the spool file.
func (l logged) target(t *testing.T) *target {
	t.Helper()
	if l.columns == "" {
		l.columns = "id a b"
	}
	columns, encoding := parseColumns(l.columns)
	c := newCollector()
	var err error
	for n, transaction := range strings.Split(l.changes, ";") {
		c.current = testGTID(n + 1)
		for change := range strings.FieldsSeq(transaction) {
			before, after, _ := strings.Cut(change, ">")
			err = errors.Join(err, c.Row(&rowevent.RawChange{Table: encoding, Before: parseImage(before), After: parseImage(after), Whole: true}))
		}
	}
	if l.ddl != "" {
		err = errors.Join(err, c.Statement(testTable.Schema, l.ddl))
	}
	if err != nil {
		t.Fatal(err)
	}
	if l.now != "" {
		columns, encoding = parseColumns(l.now)
	}
	target := c.targets[0]
	target.columns, target.encoding = columns, encoding
	for _, column := range columns {
		target.definition.Columns = append(target.definition.Columns, column.Column)
	}
	target.resolve([]schema.Index{{Name: "PRIMARY", Visible: !l.keyless, Parts: []schema.KeyPart{{Column: "id"}}}})
	return target
}

// steps returns the inverse changes, the last one first.
func (t *target) steps() (steps []*step, err error) {
	err = t.changes.each(func(record []byte) error {
		s, err := t.step(record)
		steps = append(steps, s)
		return err
	})
	return steps, err
}

// decideBatch decides a batch against the given current rows.
func (r rowRules) decideBatch(batch []*step, current []string) ([]action, []edit, error) {
	actions, columns := r.actions(batch)
	rows := map[string]row{}
	for _, text := range current {
		stored := r.rowOf(parseImage(text), columns)
		rows[r.keyOf(stored)] = stored
	}
	edits, err := r.decideAll(actions, rows)
	return actions, edits, err
}

// describeRefusal returns "REASON => REMEDY", or "" for nil. The remedy "restore" stands for restore
// commands.
func describeRefusal(err error) string {
	r, refused := errors.AsType[*refusal](err)
	switch {
	case err == nil:
		return ""
	case !refused:
		return "not a refusal"
	case r.restore:
		return r.Error() + " => restore"
	}
	return strings.ReplaceAll(r.Error()+" => "+r.remedy, testSource, "")
}

func TestKeyedChangesAreRevertedOrSkipped(t *testing.T) {
	const (
		update  = "1:10:0>1:11:0"
		moved   = "1:10:0>2:10:0"
		changed = "skip: the row was changed later, in column "
		gone    = "skip: the row was deleted or has another key"
		taken   = "skip: another row has this key"
		stamped = "id a at/onupdate"
	)
	for _, c := range []struct {
		name string
		logged
		rows      string
		overwrite bool
		want      string // the edits, and then the reasons for skipped changes
	}{
		{"update", logged{changes: update}, "1:11:0", false, "1:_:_>1:10:_"},
		{"insert", logged{changes: ">1:10:0"}, "1:10:0", false, "1:_:_>"},
		{"delete", logged{changes: "1:10:0>"}, "", false, ">1:10:0"},
		{"key change", logged{changes: moved}, "2:10:0", false, "2:_:_>1:_:_"},
		{"last change first", logged{changes: ">1:10:0 " + update + "; 1:11:0>"}, "", false, ">1:11:0, 1:_:_>1:10:_, 1:_:_>"},
		{"swapped keys", logged{changes: "1:10:0>3:10:0 2:20:0>1:20:0 3:10:0>2:10:0"}, "1:20:0 2:10:0", false, "2:_:_>3:_:_, 1:_:_>2:_:_, 3:_:_>1:_:_"},
		{"NULL differs from 0", logged{columns: "id a/null", changes: "1:5>1:N"}, "1:0", false, changed + "a"},

		{"later change of another column", logged{changes: update}, "1:11:7", false, "1:_:_>1:10:_"},
		{"later change of the column", logged{changes: update}, "1:12:0", false, changed + "a"},
		{"later change to the old value", logged{changes: update}, "1:10:0", false, changed + "a"},
		{"later change of an inserted row", logged{changes: ">1:10:0"}, "1:11:1", false, changed + "a, column b"},
		{"later deletion", logged{changes: update}, "", false, gone},
		{"later insertion", logged{changes: "1:10:0>"}, "1:10:0", false, taken},
		{"old key reused", logged{changes: moved}, "1:5:5 2:10:0", false, taken},
		{"conflict skips earlier changes of the row", logged{changes: "1:10:5>1:10:0 " + update}, "1:12:0", false, changed + "a, " + changed + "a"},
		{"conflict follows a changed key", logged{changes: "1:9:0>1:10:0 " + moved}, "1:10:0 2:10:0", false, taken + ", " + taken},
		{"partial JSON update", logged{changes: "1:10:0>1:?:0"}, "1:11:0", false, "skip: column a cannot be compared: the log has only a partial JSON update"},

		{"overwrite a later change", logged{changes: update}, "1:12:7", true, "1:_:_>1:10:_"},
		{"overwrite a later deletion", logged{changes: update}, "", true, ">1:10:0"},
		{"overwrite a later insertion", logged{changes: "1:10:0>"}, "1:5:5", true, "1:_:_>1:10:0"},
		{"overwrite an insert that is gone", logged{changes: ">1:10:0"}, "", true, ""},
		{"overwrite spares an unrelated row", logged{changes: moved}, "1:5:5", true, gone},

		{"timestamp is restored", logged{columns: stamped, changes: "1:10:100>1:11:200"}, "1:11:200", false, "1:_:_>1:10:100"},
		{"later timestamp is kept", logged{columns: stamped, changes: "1:10:100>1:11:200"}, "1:11:300", false, "1:_:_>1:10:_"},
		{"assigned timestamp conflicts", logged{columns: stamped, changes: "1:10:100>1:10:200"}, "1:10:300", false, changed + "at"},
		{"overwrite restores the timestamp", logged{columns: stamped, changes: "1:10:100>1:11:200"}, "1:12:300", true, "1:_:_>1:10:100"},
		{"generated column is not compared", logged{columns: "id a b s/stored", changes: "1:10:0:10>1:11:0:11"}, "1:11:7:18", false, "1:_:_:_>1:10:_:10"},
		{"generated key", logged{columns: "id/stored a b", changes: update}, "1:11:7", true,
			"skip: the row has changed since, and the key column id is generated"},
	} {
		rules := rowRules{target: c.target(t), overwrite: c.overwrite, excluded: exclusions{}}
		actions, edits, err := rules.decideBatch(must(rules.steps()), strings.Fields(c.rows))
		var got []string
		for _, e := range edits {
			got = append(got, formatImage(rules.target, e.before)+">"+formatImage(rules.target, e.after))
		}
		for _, a := range actions {
			if a.skipped {
				got = append(got, "skip: "+a.conflict)
			}
		}
		if err != nil || strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}

func TestLaterDDLIsFollowedOrRefused(t *testing.T) {
	const (
		update, deletion = "1:10:0>1:11:0", "1:300:0>"
		dropB, addC      = "ALTER TABLE t DROP b", "ALTER TABLE t ADD c INT"
	)
	for _, c := range []struct {
		name string
		logged
		rows string
		want string // the restored image, or the end of the refusal's reason
	}{
		{"moved column", logged{changes: deletion, ddl: "ALTER TABLE t MODIFY b INT FIRST", now: "b id a"}, "", "0:1:300"},
		{"unchanged column dropped", logged{changes: update, ddl: dropB, now: "id a"}, "1:11", "1:10"},
		{"changed column dropped", logged{changes: update, ddl: "ALTER TABLE t DROP a", now: "id b"}, "", "`a` was dropped or renamed"},
		{"column of a deleted row dropped", logged{changes: deletion, ddl: dropB, now: "id a"}, "", "`b` was dropped or renamed"},
		{"overwritten row lacks a column", logged{changes: update, ddl: dropB, now: "id a"}, "", "`b` was dropped or renamed"},
		{"name reused", logged{changes: update, ddl: "ALTER TABLE t DROP a, ADD a INT", now: "id b a"}, "", "`a` was dropped or renamed"},
		{"DDL on another table", logged{changes: update, ddl: "ALTER TABLE u DROP a"}, "1:11:0", "1:10:_"},
		{"value fits", logged{changes: "1:100:0>", ddl: "ALTER TABLE t MODIFY a TINYINT", now: "id a/tiny b"}, "", "1:100:0"},
		{"value does not fit", logged{changes: deletion, ddl: "ALTER TABLE t MODIFY a TINYINT", now: "id a/tiny b"}, "", "too small"},
		{"added with a default", logged{changes: deletion, ddl: addC, now: "id a b c/default"}, "", "1:300:0:_"},
		{"added as nullable", logged{changes: deletion, ddl: addC, now: "id a b c/null"}, "", "1:300:0:_"},
		{"added without a default", logged{changes: deletion, ddl: addC, now: "id a b c"}, "", "`c` was added and has no constant default"},
		{"added with AUTO_INCREMENT", logged{changes: deletion, ddl: addC, now: "id a b c/auto,null"}, "", "`c` was added and has no constant default"},
		{"keyless, column dropped", logged{changes: update, ddl: dropB, now: "id a", keyless: true}, "", "`b` was dropped or renamed"},
		{"keyless, column added", logged{changes: update, ddl: addC, now: "id a b c/null", keyless: true}, "", "the logged rows have no primary key"},
		{"keyless, virtual column added", logged{changes: update, ddl: addC, now: "id a b c/virtual", keyless: true}, "", "1:10:0:_"},
		{"keyless, partial JSON update", logged{changes: "1:10:0>1:?:0", keyless: true}, "", "only partial JSON updates of column a"},
		{"a nullable key is no key", logged{columns: "id/null a b", changes: update, ddl: dropB, now: "id/null a"}, "1:11", "`b` was dropped or renamed"},
	} {
		target := c.target(t)
		image, err := restoredImage(target, strings.Fields(c.rows))
		switch refusal := describeRefusal(err); {
		case err == nil && formatImage(target, image) != c.want:
			t.Errorf("%s: restores %s, want %q", c.name, formatImage(target, image), c.want)
		case err != nil && (!strings.Contains(refusal, c.want) || !strings.HasSuffix(refusal, "=> restore")):
			t.Errorf("%s: got %q, want %q", c.name, refusal, c.want)
		}
	}
}

// restoredImage returns the image that an undo with --overwrite writes for a table's only change.
func restoredImage(t *target, current []string) (rowevent.Image, error) {
	if t.key == nil {
		pairs, err := t.pairs()
		return unpack(pairs[0].to), err
	}
	steps, err := t.steps()
	if err != nil {
		return nil, err
	}
	_, edits, err := rowRules{target: t, overwrite: true, excluded: exclusions{}}.decideBatch(steps, current)
	if err != nil {
		return nil, err
	}
	return edits[0].after, nil
}

func (t *target) pairs() (pairs []pair, err error) {
	err = t.changes.each(func(record []byte) error {
		p, err := t.pair(record)
		pairs = append(pairs, p)
		return err
	})
	return pairs, err
}

func TestCollectorRefusesWhatCannotBeReverted(t *testing.T) {
	_, named := parseColumns("id")
	for want, change := range map[string]rowevent.RawChange{
		"system table mysql.user, and cannot be undone => restore": {Table: &rowevent.Table{Schema: "mysql", Name: "user", Named: true}, Whole: true},
		"binlog_row_image or binlog_row_metadata was not FULL":     {Table: named},
		"binlog_row_metadata was not FULL => restore":              {Table: &rowevent.Table{Schema: "s", Name: "t"}, Whole: true},
	} {
		if got := describeRefusal(newCollector().Row(&change)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	c := newCollector()
	c.targets, c.described = []*target{{name: testTable}}, true
	if got := describeRefusal(c.Statement("s", "ALTER TABLE t ADD c INT")); got != "s.t was altered during the undo => repeat the command" {
		t.Errorf("DDL during the undo: %q", got)
	}
}

func TestStaleImageOfCascadeIsNoConflict(t *testing.T) {
	// ON DELETE SET NULL changes a row that refers to itself. MySQL logs its deletion with the old image.
	const cascade, deletion = "1:1>1:N", "1:1>"
	for changes, conflict := range map[string]bool{
		cascade + " " + deletion:         false,
		cascade + "; " + deletion:        true, // another transaction can have changed the row in between
		cascade + " 2:1>1:1 " + deletion: true, // the deletion concerns another row
	} {
		rules := rowRules{target: logged{columns: "id parent/null", changes: changes}.target(t), excluded: exclusions{}}
		steps := must(rules.steps())
		var deleted deletions
		for _, s := range steps {
			deleted.mark(s, rules.key)
		}
		actions, _, err := rules.decideBatch(steps, nil)
		last := actions[len(actions)-1]
		if err != nil || last.skipped != conflict || last.superseded == last.skipped {
			t.Errorf("%s: superseded %v, conflict %q, %v", changes, last.superseded, last.conflict, err)
		}
	}
}

func TestForeignKeyValuesToCheck(t *testing.T) {
	other := table.Name{Schema: "s", Name: "other"}
	asChild := schema.ForeignKey{Child: testTable, ChildColumns: []string{"A"}, Parent: other, ParentColumns: []string{"id"}}
	asParent := schema.ForeignKey{Child: other, ChildColumns: []string{"t"}, Parent: testTable, ParentColumns: []string{"id"}}
	for _, c := range []struct {
		name, changes, rows string
		want                string // values written to the child table, values removed from the parent table
		displaced           bool
	}{
		{"delete", "1:10:0>", "", "[10] []", false},
		{"insert", ">1:10:0", "1:10:0", "[] [1]", false},
		{"update of both keys", "1:10:0>2:20:0", "2:20:0", "[10] [2]", false},
		{"update of another column", "1:10:0>1:10:1", "1:10:1", "[] []", false},
		{"NULL needs no parent", "1:N:0>", "", "[] []", false},
		{"skipped update", "1:10:0>1:11:0", "1:12:0", "[] []", false},
		{"parent's key is taken", "1:10:0>", "1:5:5", "[] []", true},
	} {
		changed := logged{columns: "id a/null b", changes: c.changes}.target(t)
		keys := must(linkForeignKeys([]schema.ForeignKey{{Child: other, Parent: other}, asChild, asParent}, map[table.Name]*target{testTable: changed}))
		actions, _, err := rowRules{target: changed, excluded: exclusions{}}.decideBatch(must(changed.steps()), strings.Fields(c.rows))
		err = errors.Join(err, (&pass{undo: &undo{}}).recordAction(changed, &actions[0]))
		got := fmt.Sprint(records(&keys[0].child.tuples), records(&keys[1].parent.tuples))
		displaced := len(keys[1].child.blocked) > 0
		if err != nil || got != c.want || displaced != c.displaced {
			t.Errorf("%s: got %s, displaced %v, %v", c.name, got, displaced, err)
		}
	}
}

func records(s *stack) (list []string) {
	s.each(func(record []byte) error {
		list = append(list, string(record))
		return nil
	})
	return list
}

func TestUnloggedCascadesAreRefusedOrAccepted(t *testing.T) {
	names := func(n string) []table.Name { return []table.Name{{Schema: "s", Name: n}} }
	deleted := unloggedCascades{parents: names("p"), children: names("c")}
	updated := unloggedCascades{parents: names("p"), children: names("c"), keyUpdated: true}
	const (
		cascaded = "the change of s.p may have cascaded to s.c, "
		dropped  = "a foreign key of s.f that has since been dropped may have cascaded, "
		unlogged = "and the server did not log cascades => "
		flag     = "--without-cascades reverts the logged changes, but not those that foreign keys made; for these, "
		keyBack  = "change the key back with an UPDATE, which cascades again; otherwise, restore s.p, s.c"
	)
	for _, c := range []struct {
		name             string
		found            unloggedCascades
		former           []table.Name
		accept           bool
		refusal, omitted string
	}{
		{name: "none"},
		{name: "none to accept", accept: true},
		{name: "deletion", found: deleted, refusal: cascaded + unlogged + flag + "restore s.c"},
		{name: "accepted deletion", found: deleted, accept: true, omitted: "s.c restore s.c"},
		{name: "key update", found: updated, refusal: cascaded + unlogged + keyBack},
		{name: "key update cannot be accepted", found: updated, accept: true, refusal: cascaded + unlogged + keyBack},
		{name: "dropped key", former: names("f"), refusal: dropped + unlogged + flag + "restore s.f"},
		{name: "both accepted", found: deleted, former: names("f"), accept: true, omitted: "s.c s.f restore s.c, s.f"},
	} {
		rules := cascadeRules{accept: c.accept, scope: scope{tables: names("p")}, advise: func(s scope) string { return "restore " + listNames(s.tables) }}
		omitted, advice, err := rules.decide(c.found, c.former)
		if got := strings.Join(append(omitted, advice), " "); got != c.omitted || describeRefusal(err) != c.refusal {
			t.Errorf("%s: omitted %q, refusal %q", c.name, got, describeRefusal(err))
		}
	}
}

func TestOnlyTransactionsInEffectAreReverted(t *testing.T) {
	const xa = "XA START X'7a',X'',1|XA END X'7a',X'',1"
	const commit, rollback = "XA COMMIT X'7a',X'',1", "XA ROLLBACK X'7a',X'',1"
	for _, c := range []struct {
		name     string
		log      []string // transactions 1, 2 and so on; see replay
		selected string
		want     string
	}{
		{"no undo", []string{"", ""}, "1:2", "pending :1-2, reverted "},
		{"repeated", []string{"", "undo 1"}, "1", "pending , reverted :1"},
		{"one of two is reverted", []string{"", "", "undo 1"}, "1:2", "pending :2, reverted :1"},
		{"undo was reverted", []string{"", "undo 1", "undo 2"}, "1", "pending :1, reverted "},
		{"undo was restored", []string{"", "undo 1", "undo 2", "undo 3"}, "1", "pending , reverted :1"},
		{"undo is selected too", []string{"", "undo 1"}, "1:2", "pending :1-2, reverted "},
		{"partial", []string{"", "partial 1"}, "1", ":1 was already partially reverted by :2 => to revert the rest, add :2 to the command"},
		{"one of the markers is partial", []string{"", "undo 1|partial 1|undo 1"}, "1", "partially reverted by :2"},
		{"partial undo is selected too", []string{"", "partial 1"}, "1:2", "pending :1-2, reverted "},
		{"partial undo was completed", []string{"", "partial 1", "undo 1:2"}, "1", "pending , reverted :1"},
		{"partial undo of another transaction", []string{"", "", "partial 2"}, "1", "pending :1, reverted "},
		{"undo was partially reverted", []string{"", "undo 1", "partial 2"}, "1", "partially reverted by :2"},
		{"XA committed", []string{xa, commit}, "1:2", "pending :1-2, reverted "},
		{"XA rolled back", []string{xa, rollback, ""}, "1-3", "pending :3, reverted "},
		{"XID reused", []string{xa, commit, xa, rollback}, "1", "pending :1, reverted "},
		{"XA prepared", []string{xa}, "1", ":1 is an XA transaction that is prepared but not committed => run XA ROLLBACK x'7a',x'',1"},
		{"only XA COMMIT", []string{xa, commit}, "2", ":2 is only the XA COMMIT of a transaction => add the GTID"},
		{"DDL", []string{"", "TRUNCATE t"}, "1:2", `:2 contains more than row changes, and cannot be undone: "TRUNCATE t" => restore`},
		{"DDL is not selected", []string{"", "TRUNCATE t"}, "1", "pending :1, reverted "},
	} {
		pending, reverted, err := replay(c.log, testSet(c.selected))
		got := describeRefusal(err)
		if err == nil {
			got = strings.ReplaceAll(fmt.Sprintf("pending %s, reverted %s", pending, reverted), testSource, "")
		}
		if got != c.want && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// replay passes transactions to a history. Each transaction is a list of statements and markers,
// separated by |. A marker is written as "undo INTERVALS" or "partial INTERVALS".
func replay(log []string, selected *gtid.Set) (pending, reverted *gtid.Set, err error) {
	markers := map[string]string{"undo": completeMarker, "partial": partialMarker}
	h := newHistory(selected, &scope{})
	for n, transaction := range log {
		h.current = testGTID(n + 1)
		for event := range strings.SplitSeq(transaction, "|") {
			if word, intervals, _ := strings.Cut(event, " "); markers[word] != "" {
				err = h.Annotation(markers[word] + testSet(intervals).String())
			} else if event != "" {
				err = h.Statement("s", event)
			}
			if err != nil {
				return nil, nil, err
			}
		}
	}
	s, err := h.decide()
	return s.pending, s.reverted, err
}

func sorted(list []string) []string { return slices.Sorted(slices.Values(list)) }
