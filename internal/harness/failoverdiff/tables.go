package failoverdiff

import (
	"fmt"
	"strings"
)

// table describes a generated table. Every table has the integer columns k and v, which the model
// tracks. The other columns are compared between servers only.
type table struct {
	name    string
	columns []column // the columns that clients write, besides k and v
	rest    string   // SQL text that defines the remaining columns and the indexes
	options string

	keyless bool
	unique  bool // k is unique
	upserts bool // k is the only unique key that an insert can violate
	derived bool // triggers or cascades change the table, so the model does not know its rows
	keys    int  // how many values of k each writer owns
	copies  int  // maximum number of rows that an insert writes for each value of k
}

type column struct {
	name, definition string
	value            func(*generator) string // returns a random SQL expression
}

// add names a table, fills in its default settings, and adds it to the scene.
func (s *Scene) add(name string, t table) *table {
	t.name = s.Name + "_" + name
	if t.keys == 0 {
		t.keys = 8
	}
	if t.copies == 0 {
		t.copies = 3
	}
	if t.unique {
		t.copies = 1
	}
	s.tables = append(s.tables, &t)
	return &t
}

func (t *table) create() string {
	parts := []string{"k INT NOT NULL", "v INT NOT NULL"}
	for _, c := range t.columns {
		parts = append(parts, c.name+" "+c.definition)
	}
	if t.rest != "" {
		parts = append(parts, t.rest)
	}
	return strings.TrimSpace(fmt.Sprintf("CREATE TABLE %s (%s) %s", t.name, strings.Join(parts, ", "), t.options))
}

func oneOf(values ...string) func(*generator) string {
	return func(g *generator) string { return pick(g, values...) }
}

// words is the vocabulary of full-text columns. The first three words are stopwords. In addition,
// the ngram parser drops each token that contains the stopword "a" or "i".
var words = []string{"about", "where", "from", "java", "cobol", "pascal", "lisp"}

// tokens are the search terms for ngram indexes. Each has two characters, because MySQL turns a
// longer term into a phrase search. Phrase searches cannot be compared between servers: even on a
// single server, they can miss rows, depending on which documents have been deleted.
var tokens = []string{"ab", "ou", "wh", "ja", "co", "is", "sp"}

// Each column has only a few possible values, so that rows and index entries repeat.
var (
	tagColumn  = column{"tag", "INT", oneOf("1", "2")}
	nameColumn = column{"name", "VARCHAR(20)", oneOf("'ab'", "'AB'", "'ab '", "_utf8mb4'áb'", "'cd'", "''", "NULL")}
	dateColumn = column{"d", "DATE", oneOf("'2023-01-01'", "'2024-12-30'", "'2026-01-04'", "'2026-05-17'", "'2026-10-05'", "NULL")}
	timeColumn = column{"ts", "TIMESTAMP(1) NULL", func(g *generator) string {
		return fmt.Sprintf("'2026-01-0%d %02d:30:00.26'", 1+g.IntN(3), g.IntN(24))
	}}
	floatColumn    = column{"f", "DOUBLE", oneOf("0e0", "-0e0", "0.1", "1e300", "NULL")}
	nullableColumn = column{"u", "INT", func(g *generator) string { return pick(g, "NULL", "NULL", fmt.Sprint(g.IntN(1000))) }}
	jsonColumn     = column{"j", "JSON", func(g *generator) string {
		return fmt.Sprintf("JSON_OBJECT('n', %s, 'tags', JSON_ARRAY(%s))", pick(g, "1.5", "1.5e0", "1", "'1'"), pick(g, "", "1", "1, 2", "2, 3, 3"))
	}}
	// The values of largeColumn differ only after a long common prefix.
	largeColumn = column{"body", "MEDIUMTEXT", func(g *generator) string {
		return fmt.Sprintf("CONCAT(REPEAT('x', %d), %d)", pick(g, 10, 1100, 1100, 9000, 70000), g.IntN(3))
	}}
	textColumn = column{"title", "VARCHAR(100)", func(g *generator) string {
		return "'" + pick(g, words...) + " " + pick(g, words...) + "'"
	}}
	pointColumn = column{"p", "POINT NOT NULL SRID 0", func(g *generator) string { return fmt.Sprintf("POINT(%d, %d)", g.IntN(4), g.IntN(4)) }}
)

// expression is a function of a row that depends on a session variable.
type expression struct{ sqlType, text string }

// expressions lists the expressions for generated columns and functional indexes. A table that uses
// them must have the columns dateColumn and timeColumn.
//
// MySQL evaluates v / 7 and MONTHNAME(d) with the settings of the session that happened to open the
// table, not those of the current session. If sessions have different settings, a virtual column
// with either expression therefore has an unpredictable value.
var expressions = []expression{
	{"DATE", "DATE(ts)"},
	{"INT", "HOUR(ts)"},
	{"INT", "WEEK(d)"},
	{"DECIMAL(30,12)", "v / 7"},
	{"VARCHAR(20)", "MONTHNAME(d)"},
}

// withKey adds a randomly chosen kind of primary or unique key to a table.
func (g *generator) withKey(t table) table {
	key := pick(g, "PRIMARY KEY (k)", "PRIMARY KEY (k DESC)", "UNIQUE KEY by_k (k)", "PRIMARY KEY (k, v)",
		"serial_no INT AUTO_INCREMENT PRIMARY KEY, UNIQUE KEY by_k (k)")
	t.unique = true
	t.upserts = key != "PRIMARY KEY (k, v)" && !strings.Contains(t.rest, "UNIQUE")
	t.rest = strings.TrimSuffix(key+", "+t.rest, ", ")
	return t
}

// withoutKey gives a table either no index, or an index that does not uniquely identify rows.
func (g *generator) withoutKey(t table) table {
	t.keyless = true
	index := pick(g, "", "KEY by_k (k)", "KEY by_v (v), KEY by_k (k)")
	if (index == "" || g.oneIn(3)) && !strings.Contains(t.options, "PARTITION") {
		t.columns = append(t.columns, nullableColumn)
		index = pick(g, index, strings.TrimSuffix("UNIQUE KEY by_u (u), "+index, ", "))
	}
	t.rest = strings.Trim(t.rest+", "+index, ", ")
	return t
}

func (g *generator) withAnyKey(t table) table {
	if g.oneIn(3) {
		return g.withoutKey(t)
	}
	return g.withKey(t)
}
