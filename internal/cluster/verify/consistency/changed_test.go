package consistency

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// changesAreInScope checks subjectsOf against the server: whatever a statement changes according to
// an unlimited comparison must also be seen by the comparison of the statement's subjects.
func changesAreInScope(t *testing.T, conn *sql.Conn) {
	version, err := serverVersion(t.Context(), conn)
	if err != nil {
		t.Fatal(err)
	}
	lines := func(subjects []subject) (all []string) {
		for _, s := range slices.Compact(subjects) {
			var scope Scope
			scope.add(s)
			for _, chunk := range changedChunks(s.kind, scope, version) {
				found, err := readObjects(t.Context(), conn, chunk)
				if err != nil {
					t.Fatal(err)
				}
				for _, o := range found {
					for _, l := range o.lines {
						all = append(all, l.Name+" "+l.Text)
					}
				}
			}
		}
		return all
	}
	run(t, conn, "CREATE DATABASE scoped")
	run(t, conn, "USE scoped")
	before := lines(everything)
	for _, statement := range []string{
		"CREATE TABLE t (id INT PRIMARY KEY, n INT AS (id + 1), CHECK (id > 0)) PARTITION BY HASH (id) PARTITIONS 2",
		"CREATE UNIQUE INDEX k ON scoped.t (id DESC)", "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET @a = 1", "CREATE VIEW v AS SELECT 1",
		"RENAME TABLE t TO `größe`, v TO `w?`", "ALTER TABLE `größe` COMMENT 'c', RENAME TO u", "CREATE PROCEDURE P(n INT) SELECT 1",
		"ALTER PROCEDURE p COMMENT 'c'", "CREATE FUNCTION f() RETURNS INT NO SQL RETURN 1", "CREATE EVENT e ON SCHEDULE AT '2036-01-01' DO SELECT 1",
		"ALTER EVENT E RENAME TO e2", "CREATE USER 'a b'@localhost COMMENT 'c'", "CREATE ROLE `rôle`", "GRANT `rôle` TO 'a b'@localhost",
		"SET DEFAULT ROLE ALL TO 'a b'@localhost", "GRANT UPDATE (id) ON u TO `a b`@localhost", "GRANT EXECUTE ON PROCEDURE p TO `rôle`",
		"RENAME USER 'a b'@localhost TO plain", "SET PASSWORD FOR plain = 'x'", "ALTER DATABASE COLLATE latin1_bin", "CREATE DATABASE `déjà`",
		"CREATE TABLESPACE space", "ALTER TABLESPACE space RENAME TO `other space`",
		"CREATE SPATIAL REFERENCE SYSTEM 99001 NAME 'mine' DEFINITION 'GEOGCS[\"g\",DATUM[\"d\",SPHEROID[\"s\",6378137,298]]," +
			"PRIMEM[\"p\",0],UNIT[\"degree\",0.0174],AXIS[\"Lat\",NORTH],AXIS[\"Lon\",EAST]]'",
	} {
		run(t, conn, statement)
		after, covered := lines(everything), lines(subjectsOf(queryevent.Query{Text: statement, Schema: "scoped"}))
		known := map[string]bool{}
		for _, l := range before {
			known[l] = true
		}
		added := slices.DeleteFunc(slices.Clone(after), func(l string) bool { return known[l] })
		if len(added) == 0 {
			t.Errorf("%s: no comparison sees a change", statement)
		}
		for _, l := range added {
			// A renamed table keeps its expressions, and they were verified when they were defined.
			isKept := strings.Contains(l, "column_expression=") && strings.Contains(statement, "RENAME")
			if !slices.Contains(covered, l) && !isKept {
				t.Errorf("%s: its subjects lack %s", statement, l)
			}
		}
		if len(covered) > 100 {
			t.Errorf("%s: its subjects have %d of %d lines", statement, len(covered), len(after))
		}
		before = after
	}
}

func TestStatementThatIsNotUnderstoodChangesEverything(t *testing.T) {
	for _, text := range []string{"", "CREATE CONTRAPTION c", "DROP TABLE a, ", "IMPORT TABLE FROM 'f'"} {
		if got := subjectsOf(queryevent.Query{Text: text}); !slices.Equal(got, everything) {
			t.Errorf("%q: got %v", text, got)
		}
	}
	for _, src := range changedSources {
		if !slices.Contains(everything, subject{kind: src.subject}) {
			t.Errorf("%v is left out", src.Table)
		}
	}
}

func TestChangeIsPendingUntilItsLatestStatementIsVerified(t *testing.T) {
	var executed gtid.Set
	first, second := gtid.GTID{GNO: 1}, gtid.GTID{GNO: 2}
	l, one := newChangeList(), []subject{{kind: "view", name: "v"}}
	l.add(one, first, time.Now())
	if got := l.batches(&executed); got != nil {
		t.Fatalf("before the statement is executed: got %v", got)
	}
	executed.Add(first)
	batch := l.batches(&executed)[0]
	l.add(one, second, time.Now())
	l.remove(batch)
	executed.Add(second)
	l.remove(l.batches(&executed)[0])
	if !l.empty() {
		t.Error("the change is still pending")
	}
	for i := range maxChanged + 1 {
		l.add([]subject{{kind: "view", name: fmt.Sprint(i)}}, second, time.Now())
	}
	if got := l.batches(&executed); len(got) != len(everything) {
		t.Errorf("beyond the limit: got %d batches", len(got))
	}
}
