package consistency

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// orphanKeys gives each kind of key the columns of both tables, and the expressions that turn the
// number # into a key of the parent and into an equal key of the child.
var orphanKeys = []struct{ definition, columns, parent, child string }{
	{"k BIGINT UNSIGNED", "k", "18446744073709551615 - #", "18446744073709551615 - #"},
	{"k VARCHAR(20) COLLATE utf8mb4_0900_ai_ci", "k", "CONCAT('É', #)", "CONCAT('e', #)"},
	{"k VARCHAR(20) CHARACTER SET latin1", "k", "CONCAT('é', #)", "CONCAT('é', #, ' ')"},
	{"k BINARY(4)", "k", "UNHEX(HEX(# + 0xff000000))", "UNHEX(HEX(# + 0xff000000))"},
	{"k TIMESTAMP(3) NULL", "k", "FROM_UNIXTIME(1698540000 + # * 600)", "FROM_UNIXTIME(1698540000 + # * 600)"},
	{"`a b` INT, k DECIMAL(6,2)", "`a b`, k", "IFNULL(#, 1) % 3, # / 4", "IFNULL(#, 1) % 3, # / 4"},
}

// childKeys are the ways in which a child table can be divided into chunks.
var childKeys = []string{", PRIMARY KEY (id)", ", PRIMARY KEY (id DESC)", ", UNIQUE (id)", ""}

func TestOrphansAreFound(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := managed.Start(t, mysqld.Config{})
	writer, end, err := s.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	exec := func(statements ...string) {
		t.Helper()
		for _, q := range statements {
			run(t, writer, q)
		}
	}
	exec("SET sql_log_bin = 0", "SET GLOBAL read_only = OFF", "SET foreign_key_checks = 0", "CREATE DATABASE o", "USE o")
	want := plantOrphans(rand.New(rand.NewPCG(testenv.Seed(t, 1), 0)), exec)

	session, end, err := openReader(t.Context(), testDatabase{s})
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	search := orphanSearch{session: session, lockWait: time.Second, pace: func(context.Context, time.Time, uint64) error { return nil }}
	find := func() map[string]api.ForeignKeyCheck {
		t.Helper()
		found := map[string]api.ForeignKeyCheck{}
		if err := search.run(t.Context(), "o", func(c api.ForeignKeyCheck) error {
			found[c.Child.Table] = c
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return found
	}

	// Uncommitted changes neither block the search nor count.
	exec("BEGIN", "DELETE FROM p0", "DELETE FROM c1")
	found := find()
	exec("ROLLBACK")
	if len(found) != len(want) {
		t.Errorf("%d foreign keys were checked, want %d", len(found), len(want))
	}
	for name, orphans := range want {
		c := found[name]
		if c.Orphans != orphans || c.Incomplete != "" || (len(c.Missing) > 0) != (orphans > 0) {
			t.Errorf("%s: want %d orphans, got %+v", name, orphans, c)
		}
		if orphans == 0 {
			continue
		}
		if rows, err := table.Strings(t.Context(), writer, c.Query); err != nil || uint64(len(rows)) != orphans {
			t.Errorf("%s: %d rows, %v", c.Query, len(rows), err)
		}
	}

	exec("LOCK TABLES p0 WRITE")
	if found = find(); found["c0"].Incomplete == "" || found["c1"].Incomplete != "" {
		t.Errorf("with a locked parent: %+v and %+v", found["c0"], found["c1"])
	}
	exec("UNLOCK TABLES")
	if err := search.run(t.Context(), "O'", nil); err == nil || !strings.Contains(err.Error(), "no database") {
		t.Errorf("for an unknown database: %v", err)
	}
}

// plantOrphans creates tables with foreign keys, and returns the number of orphans in each child table.
func plantOrphans(rng *rand.Rand, exec func(...string)) map[string]uint64 {
	const keys = 50
	want := map[string]uint64{}
	for i, k := range orphanKeys {
		child := fmt.Sprint("c", i)
		exec(fmt.Sprintf("CREATE TABLE p%d (%s, UNIQUE (%s))", i, k.definition, k.columns),
			fmt.Sprintf("CREATE TABLE %s (id INT NOT NULL, %s, FOREIGN KEY (%s) REFERENCES p%d (%[3]s)%[5]s)",
				child, k.definition, k.columns, i, childKeys[i%len(childKeys)]))
		exists := map[int]bool{}
		var parents, children []string
		for n := range keys {
			if exists[n] = rng.IntN(10) > 0; exists[n] {
				parents = append(parents, "("+strings.ReplaceAll(k.parent, "#", fmt.Sprint(n))+")")
			}
		}
		want[child] = 0
		for id := range 2*ChunkRows + rng.IntN(2) {
			n := rng.IntN(keys + 5)
			value := fmt.Sprint(n)
			if n >= keys {
				value = "NULL"
			} else if !exists[n] {
				want[child]++
			}
			children = append(children, fmt.Sprintf("(%d, %s)", id, strings.ReplaceAll(k.child, "#", value)))
		}
		exec(fmt.Sprintf("INSERT INTO p%d VALUES %s", i, strings.Join(parents, ", ")), "INSERT INTO "+child+" VALUES "+strings.Join(children, ", "))
	}
	exec("CREATE TABLE parent (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES parent (id))",
		"INSERT INTO parent VALUES (1, NULL), (2, 1), (3, 3), (4, 9)",
		"CREATE TABLE lost (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES dropped (id))", "INSERT INTO lost VALUES (1, 1), (2, NULL)",
		"CREATE TABLE size (k ENUM('s', 'm') PRIMARY KEY)", "INSERT INTO size VALUES ('s')",
		"CREATE TABLE shirt (k ENUM('small', 'medium'), FOREIGN KEY (k) REFERENCES size (k))", "INSERT INTO shirt VALUES ('small')")
	want["parent"], want["lost"] = 1, 1
	want["shirt"] = 0
	for _, charset := range []string{"utf8mb4", "latin1", "utf16"} {
		for child, parent := range map[string]string{"char": "varchar", "varchar": "char"} {
			name := child + "_" + charset
			exec(fmt.Sprintf("CREATE TABLE p%s (k %s(4) PRIMARY KEY) CHARSET %s", name, parent, charset),
				fmt.Sprintf("CREATE TABLE %s (k %s(4), FOREIGN KEY (k) REFERENCES p%[1]s (k)) CHARSET %[3]s", name, child, charset),
				"INSERT INTO p"+name+" VALUES ('a   '), ('b c')", "INSERT INTO "+name+" VALUES ('a   '), ('b   ')")
			want[name] = 1
		}
	}
	return want
}
