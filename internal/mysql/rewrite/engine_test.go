package rewrite_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// foreignTables generates statements that define the table x with another engine than InnoDB.
type foreignTables struct {
	*rand.Rand
	names int
}

func (g *foreignTables) of(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *foreignTables) name() string {
	g.names++
	return g.of("", fmt.Sprintf("n%d ", g.names), fmt.Sprintf("`n %d` ", g.names))
}

func (g *foreignTables) references(columns string) string {
	return " REFERENCES " + g.of("p", "d.p") + " (" + columns + ")" + g.of("", " MATCH FULL") +
		g.of("", " ON DELETE CASCADE", " ON UPDATE NO ACTION ON DELETE SET NULL", " ON UPDATE RESTRICT")
}

func (g *foreignTables) key() string {
	columns := g.of("a", "`A`", "b", "a, b", "b, a")
	switch g.IntN(8) {
	case 0:
		return "UNIQUE " + g.name() + "(" + columns + ")"
	case 1:
		return "KEY " + g.name() + "(" + columns + g.of("", " ASC", ", s", ", s(3)") + ")" + g.of("", " KEY_BLOCK_SIZE = 2048", " USING BTREE")
	case 2:
		return "INDEX " + g.name() + "(s)"
	}
	parent := "id" + strings.Repeat(", n", strings.Count(columns, ","))
	return g.of("", "CONSTRAINT "+g.name()) + "FOREIGN KEY " + g.name() + "(" + columns + ")" + g.references(parent)
}

func (g *foreignTables) options() []string {
	options := []string{
		"ENGINE = " + g.of("MyISAM", "MyISAM", "MyISAM", "MEMORY", "ARCHIVE", "CSV"),
		"ROW_FORMAT = " + g.of("Compact", "REDUNDANT", "COMPRESSED", "FIXED", "DYNAMIC", "DEFAULT"), "KEY_BLOCK_SIZE " + g.of("0", "8", "1024"),
	}
	return options[:1+g.IntN(len(options))]
}

func (g *foreignTables) shuffled(list []string) string {
	g.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return strings.Join(list, ", ")
}

func (g *foreignTables) script() string {
	columns := []string{"a INT NOT NULL" + g.of("", "", " PRIMARY KEY", " UNIQUE"), "b INT NOT NULL", "s VARCHAR(200) NOT NULL"}
	added := "c INT NOT NULL" + g.of("", g.references("id"))
	var keys []string
	for range g.IntN(5) {
		keys = append(keys, g.key())
	}
	text := "CREATE TABLE x (" + g.shuffled(append(append(keys, columns...), added)) + ") " + g.shuffled(g.options())
	switch g.IntN(4) {
	case 0:
		return "DROP PROCEDURE IF EXISTS q; CREATE PROCEDURE q() BEGIN " + text + "; END; CALL q()"
	case 1:
		clauses := append(g.options(), "ADD "+g.of(added, "COLUMN "+added+" FIRST", added+" AFTER a", "("+added+")"))
		for range g.IntN(4) {
			clauses = append(clauses, "ADD "+g.key())
		}
		return "CREATE TABLE x (a INT NOT NULL, b INT NOT NULL, s VARCHAR(200) NOT NULL); ALTER TABLE x " + g.shuffled(clauses)
	}
	return text
}

// convertedTablesEqualOriginals requires that each table that the server accepts with its own
// engine also loads as an InnoDB table, with the same columns, indexes and constraints.
func convertedTablesEqualOriginals(t *testing.T, server *mysqltest.Server) {
	server.Exec(t, "USE d; SET NAMES utf8mb4, sql_mode = DEFAULT; CREATE TABLE p (id INT PRIMARY KEY, n INT, UNIQUE (id, n))")
	version, err := table.Values[string](t.Context(), server.DB, "SELECT VERSION()")
	if err != nil {
		t.Fatal(err)
	}
	c := rewrite.Context{Schema: "d", MultiStatements: true, Mode: sqltext.Mode{Version: sqltext.ParseVersion(version[0])}}
	load := func(script string) (string, error) {
		if _, err := server.DB.ExecContext(t.Context(), "DROP TABLE IF EXISTS x; "+script); err != nil {
			return "", err
		}
		rows, err := table.Strings(t.Context(), server.DB, `
			SELECT index_name, seq_in_index, column_name FROM information_schema.statistics WHERE table_schema = 'd' AND table_name = 'x'
			UNION ALL SELECT constraint_name, 0, constraint_type FROM information_schema.table_constraints WHERE table_schema = 'd' AND table_name = 'x'
			UNION ALL SELECT '', ordinal_position, column_name FROM information_schema.columns WHERE table_schema = 'd' AND table_name = 'x' ORDER BY 1, 2`)
		return fmt.Sprint(rows), err
	}
	g := &foreignTables{Rand: rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))}
	scripts, accepted := 100, 0
	if testenv.Long() {
		scripts = 2000
	}
	for range scripts {
		script := g.script()
		want, err := load(script)
		if err != nil {
			continue
		}
		accepted++
		text, warnings := new(rewrite.Session).Rewrite(script, c)
		warned := strings.Contains(fmt.Sprint(warnings), "foreign key")
		if got, err := load(text); got != want || warned != strings.Contains(script, "REFERENCES") {
			t.Fatalf("%s\nbecomes %s\nwith %q: %v\ngot  %s\nwant %s", script, text, warnings, err, got, want)
		}
	}
	t.Logf("the server accepts %d of %d scripts", accepted, scripts)
	if accepted < scripts/3 {
		t.Error("the generator produces too few valid scripts")
	}
}
