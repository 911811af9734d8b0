package schema_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// templates are statements in which {x|y} is a random choice, $t and $u are tables or views, $o is
// the same as $t, and $r is a referential action. Many of them fail, depending on the state.
var templates = []string{
	"CREATE TABLE $t (id INT {PRIMARY KEY|NOT NULL UNIQUE} {|AUTO_INCREMENT}, {up|Up} INT {|UNIQUE}, s {TEXT|VARCHAR(20) NOT NULL COMMENT 'virtual'})",
	"CREATE TABLE $t (id INT PRIMARY KEY, up INT, s CHAR(9), FOREIGN KEY (up) REFERENCES $u (id) {|ON DELETE $r} {|ON UPDATE $r})",
	"CREATE TABLE $t {LIKE $u|SELECT * FROM $u|(id INT PRIMARY KEY, up INT, s CHAR(9)) PARTITION BY KEY () PARTITIONS 1}",
	"ALTER TABLE $t ADD FOREIGN KEY (up) REFERENCES $u (id) {|ON DELETE $r} {|ON UPDATE $r}",
	"ALTER TABLE $t {RENAME COLUMN id TO number|RENAME COLUMN number TO id|MODIFY s {JSON|CHAR(5) NULL}|DROP PRIMARY KEY|DROP g}",
	"ALTER TABLE $t ADD {g INT AS (up + 1) {VIRTUAL|STORED NOT NULL}|g POINT NOT NULL SRID 0, ADD SPATIAL (g)|CHECK (id > 0)|PRIMARY KEY (s(2), id DESC)}",
	"{CREATE {|UNIQUE} INDEX {i|`Key`} ON $t ({up DESC|s(3), id|(up * 2) DESC, id}) {|INVISIBLE}|CREATE FULLTEXT INDEX i ON $t (s)|DROP INDEX i ON $t}",
	"{RENAME TABLE $t TO $u|RENAME TABLE $t TO spare, $u TO $o, spare TO b.größe|ALTER TABLE $t RENAME $u}",
	"{TRUNCATE|OPTIMIZE TABLE|ANALYZE TABLE|REPAIR TABLE} $t",
	"ALTER TABLE $t {EXCHANGE PARTITION p0 WITH TABLE $u|CONVERT TO CHARSET latin1}",
	"{CREATE OR REPLACE|CREATE|ALTER} VIEW $t AS SELECT {*|id|MAX(up) AS id} FROM $u",
	"DROP {TABLE|TABLE|VIEW|TABLE IF EXISTS $u,} $t",
	"{CREATE TRIGGER $t {BEFORE|AFTER} {INSERT|DELETE} ON $o FOR EACH ROW DO 1|DROP TRIGGER $t}",
	"{CREATE PROCEDURE $t () DO {1|2}|DROP PROCEDURE $t|CREATE FUNCTION $t () RETURNS INT NO SQL RETURN 1|DROP FUNCTION $t}",
	"{ALTER DATABASE b CHARSET {latin1|gbk}|{DROP|CREATE|CREATE|CREATE|CREATE} DATABASE b|CREATE DATABASE b}",
}

var (
	names           = []schema.Name{in("a", "t"), in("a", "i"), in("a", "größe"), in("b", "t"), in("b", "größe")}
	innermostChoice = regexp.MustCompile(`\{[^{}]*\}`)
)

func in(database, name string) schema.Name { return schema.Name{Schema: database, Name: name} }

// generate returns a statement for a session in the schema a, on a server that ignores case.
func generate(rng *rand.Rand) string {
	pick := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
	spell := func() string {
		n := names[rng.IntN(len(names))]
		name := pick(n.Name, n.Name, strings.NewReplacer("t", "T", "i", "İ", "ö", "Ö").Replace(n.Name))
		if n.Schema == "a" {
			return pick("", "a.", "A.") + name
		}
		return n.Schema + "." + name
	}
	first := spell()
	text := strings.NewReplacer("$t", first, "$o", first, "$u", spell(), "$r", "{CASCADE|SET NULL|RESTRICT|NO ACTION|SET DEFAULT}").Replace(pick(templates...))
	for innermostChoice.MatchString(text) {
		text = innermostChoice.ReplaceAllStringFunc(text, func(c string) string { return pick(strings.Split(c[1:len(c)-1], "|")...) })
	}
	return text
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// described is what the server says about one name.
type described struct {
	schema.Table
	references []schema.ForeignKey
}

func describe(l schema.Loader, name schema.Name) (d described) {
	t, err := l.Table(name)
	if !errors.Is(err, schema.ErrNotFound) {
		d.Table = must(t, err)
	}
	d.references = must(l.References(name))
	return d
}

// below returns the names that a view uses, directly or through other views.
func below(ctx context.Context, conn *sql.Conn, view schema.Name) []schema.Name {
	all := []schema.Name{view}
	for i := 0; i < len(all); i++ {
		for _, r := range must(table.Strings(ctx, conn,
			"SELECT table_schema, table_name FROM information_schema.view_table_usage WHERE view_schema = ? AND view_name = ?", all[i].Schema, all[i].Name)) {
			if used := (schema.Name{Schema: r[0], Name: r[1]}); !slices.Contains(all, used) {
				all = append(all, used)
			}
		}
	}
	return all
}

// Generated DDL runs on a real server. After each statement, whatever the rule has left in the
// caches must equal what the server says now, and SHOW CREATE TABLE must describe the same tables.
func TestCachesFollowServerThroughDDL(t *testing.T) {
	server := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{InitArgs: []string{"--lower-case-table-names=1"}}})
	ctx, rng := t.Context(), rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	conn := must(server.DB.Conn(ctx))
	defer conn.Close()
	t.Run("names", func(t *testing.T) { namesAreFoldedAsByServer(t, conn) })
	t.Run("rules", func(t *testing.T) { rulesActAsOnServer(t, conn) })
	must(0, table.Exec(ctx, conn, "CREATE DATABASE a", "CREATE DATABASE b", "USE a"))
	l, kinds := table.Loader(ctx, conn), []ddl.Kind{ddl.Procedure, ddl.Function, ddl.Trigger, ddl.View}
	var tables schema.Cache[schema.Table]
	var references schema.Cache[[]schema.ForeignKey]
	var programs []schema.Program
	steps, kept := 100, 0
	if testenv.Long() {
		steps = 3000
	}
	for done := 0; done < steps; {
		text := generate(rng)
		must(conn.ExecContext(ctx, fmt.Sprint("SET foreign_key_checks = ", rng.IntN(2))))
		if _, err := conn.ExecContext(ctx, text); wire.IsServerError(err) && !wire.HasCode(err, wire.CodeSyntax) {
			continue
		} else if err != nil {
			t.Fatal(text, err)
		}
		done++
		change := schema.ChangeOf(text, sqltext.Mode{}, "a", nil)
		tables.Invalidate(change)
		references.Invalidate(change)
		if change.NewParents {
			references.Clear()
		}
		for _, name := range names {
			now := describe(l, name)
			if old, found := tables.Get(name); found {
				kept++
				expectEqual(t, text, old, now.Table)
			}
			if old, found := references.Get(name); found {
				expectEqual(t, text, old, now.references)
			}
			tables.Put(name, now.Table, slices.Concat(now.Parents(), below(ctx, conn, name))...)
			var children []schema.Name
			for _, k := range now.references {
				children = append(children, k.Child)
			}
			references.Put(name, now.references, children...)
			expectShown(t, conn, text, now.Table)
		}
		now := must(l.Programs(kinds...))
		if !change.AffectsPrograms() {
			expectEqual(t, text, programs, now)
		}
		programs = now
	}
	if kept < steps*len(names)/2 {
		t.Errorf("the cache has kept only %d definitions", kept)
	}
}

func expectEqual(t *testing.T, statement string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("after %s:\n got %+v\nwant %+v", statement, got, want)
	}
}

// expectShown compares ParseTable with the loader.
func expectShown(t *testing.T, conn *sql.Conn, statement string, want schema.Table) {
	rows, _ := table.Strings(t.Context(), conn, "SHOW CREATE TABLE "+want.Name.Quoted())
	if len(rows) == 0 || len(rows[0]) > 2 { // no table
		return
	}
	want.Columns, want.ForeignKeys = slices.Clone(want.Columns), slices.Clone(want.ForeignKeys)
	for i := range want.Columns {
		c := &want.Columns[i]
		c.Type, c.Collation = "", ""
		c.Expression, c.Version = "", ""
		c.Identifies = false
	}
	for i := range want.ForeignKeys {
		want.ForeignKeys[i].ParentIndex = ""
	}
	got, complete := schema.ParseTable(want.Name, sqltext.Tokenize(rows[0][1], sqltext.Mode{}))
	expectEqual(t, statement+"\n"+rows[0][1], []any{got, complete}, []any{want, true})
}

func namesAreFoldedAsByServer(t *testing.T, conn *sql.Conn) {
	var all []rune
	for r := 'A'; r <= 0xffff; r++ {
		if r < 0xd800 || r > 0xdfff {
			all = append(all, r)
		}
	}
	lower := []rune(must(table.Strings(t.Context(), conn, "SELECT LOWER(CONVERT(? USING utf8mb3))", string(all)))[0][0])
	for i, r := range all {
		if !(schema.Pattern{Name: string(r)}).Matches(schema.Name{Name: string(lower[i])}) {
			t.Errorf("%U does not match its lowercase form %U", r, lower[i])
		}
	}
}

func rulesActAsOnServer(t *testing.T, conn *sql.Conn) {
	ctx := t.Context()
	for _, rule := range []schema.Rule{schema.NoAction, schema.Restrict, schema.SetDefault, schema.Cascade, schema.SetNull} {
		for _, event := range []string{"DELETE FROM p", "UPDATE p SET id = 3"} {
			must(0, table.Exec(ctx, conn, "CREATE DATABASE r", "USE r", "CREATE TABLE p (id INT PRIMARY KEY)", "INSERT INTO p VALUES (1), (2)",
				fmt.Sprintf("CREATE TABLE c (up INT DEFAULT 2, FOREIGN KEY (up) REFERENCES p (id) ON DELETE %s ON UPDATE %[1]s)", rule),
				"INSERT INTO c VALUES (1)"))
			_, _ = conn.ExecContext(ctx, event+" WHERE id = 1") // some rules refuse it
			acted := len(must(table.Strings(ctx, conn, "SELECT 1 FROM c WHERE up = 1"))) == 0
			if keys := must(table.Loader(ctx, conn).ForeignKeys()); len(keys) != 1 || keys[0].Acts() != acted {
				t.Errorf("%s, %s: the child has changed: %v; got %+v", rule, event, acted, keys)
			}
			if acting := must(table.Loader(ctx, conn).ActingReferences()); (len(acting) > 0) != acted {
				t.Errorf("%s, %s: the child has changed: %v; the keys that act are %+v", rule, event, acted, acting)
			}
			must(conn.ExecContext(ctx, "DROP DATABASE r"))
		}
	}
}
