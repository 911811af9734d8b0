package ddl_test

import (
	"cmp"
	"database/sql"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// object identifies an object that information_schema lists. Views have the kind "table", because
// tables and views share one namespace.
type object struct{ kind, schema, name, column string }

// catalog maps each object to a description that changes whenever the object changes. The
// description of a trigger is the name of the trigger's table.
type catalog map[object]string

var schemas = []string{"a", "b c", "encryption"}

var catalogQuery = strings.ReplaceAll(`
	SELECT 'database', schema_name, '', '', default_collation_name FROM information_schema.schemata WHERE schema_name OURS
	UNION ALL SELECT 'table', table_schema, table_name, '', table_comment FROM information_schema.tables WHERE table_schema OURS
	UNION ALL SELECT 'table', table_schema, table_name, '', view_definition FROM information_schema.views WHERE table_schema OURS
	UNION ALL SELECT 'table', table_schema, table_name, '', index_name FROM information_schema.statistics WHERE table_schema OURS
	UNION ALL SELECT 'table', table_schema, table_name, column_name, column_type FROM information_schema.columns WHERE table_schema OURS
	UNION ALL SELECT 'trigger', trigger_schema, trigger_name, '', event_object_table FROM information_schema.triggers WHERE trigger_schema OURS
	UNION ALL SELECT LOWER(routine_type), routine_schema, routine_name, '', routine_comment FROM information_schema.routines WHERE routine_schema OURS
	UNION ALL SELECT 'event', event_schema, event_name, '', event_comment FROM information_schema.events WHERE event_schema OURS`,
	"OURS", "IN ('"+strings.Join(schemas, "', '")+"')")

// scenarios are sequences of statement templates. In a template, {x|y} is a random choice, $t to $w
// are the scenario's objects, $c and $d are columns, $s is a database and $n is a new number. Each
// statement must change the catalog or the rows of a table.
var scenarios = [][]string{
	{
		createTable("$t", ""), createTable("$u", ""),
		"RENAME {TABLE|TABLES} $t TO $v , $u TO $t , $v TO $u",
		"ALTER TABLE $t {|FORCE ,|COMMENT 'x, RENAME y' ,} RENAME {|TO|AS|=} $v {|, ADD $d INT}",
		"TRUNCATE {|TABLE} $u",
		"DROP {TABLE|TABLES} {IF EXISTS $w ,|} $u , $v {|RESTRICT|CASCADE}",
	},
	{
		createTable("$t", "PARTITION BY KEY ( id ) PARTITIONS 1"), createTable("$u", ""),
		"ALTER TABLE $t EXCHANGE PARTITION p0 WITH TABLE $u {|WITHOUT VALIDATION}",
		"ALTER TABLE $t {|ALGORITHM = DEFAULT ,} TRUNCATE PARTITION {p0|ALL}",
		"DROP TABLE $t , $u",
	},
	{
		createTable("$t", ""),
		"CREATE {|UNIQUE} INDEX i {|USING BTREE} ON $t ( id )",
		"{DROP INDEX i ON $t|ALTER TABLE $t DROP {INDEX|KEY} i|ALTER TABLE $t RENAME {INDEX|KEY} i TO j}",
		"ALTER TABLE $t {MODIFY {|COLUMN} $c BIGINT|CHANGE {|COLUMN} $c $c TEXT}",
		"ALTER TABLE $t {RENAME COLUMN $c TO $d|CHANGE {|COLUMN} $c $d INT|DROP {|COLUMN} $c , ADD {|COLUMN} $d INT}",
		"ALTER TABLE $t ADD {|COLUMN} ( $c INT , KEY k ( $c ) , e DECIMAL ( 5 , 2 ) )",
		"CREATE TABLE $u {LIKE $t|( LIKE $t )}",
		"DROP TABLE $t , $u",
	},
	{
		"CREATE {|OR REPLACE} {|ALGORITHM = MERGE} " + definer + " {|SQL SECURITY INVOKER} VIEW $t AS SELECT $n AS x",
		"ALTER " + definer + " VIEW $t AS SELECT $n AS x",
		"CREATE VIEW $u ( x , y ) AS SELECT 1 , 2",
		"DROP VIEW {|IF EXISTS} $t , $u",
	},
	{
		createTable("$t", ""),
		"CREATE " + definer + " TRIGGER {|IF NOT EXISTS} $g {BEFORE|AFTER} UPDATE ON $o FOR EACH ROW DO 1",
		"{DROP TRIGGER {|IF EXISTS} $g|DROP TABLE $t}",
		"CREATE " + definer + " EVENT {|IF NOT EXISTS} $u ON SCHEDULE EVERY 1 DAY DISABLE DO RENAME TABLE x TO y",
		"ALTER " + definer + " EVENT $u {|ON SCHEDULE EVERY 2 DAY} RENAME TO $v {|DO DROP TABLE x}",
		"DROP EVENT {|IF EXISTS} $v",
	},
	{
		"CREATE " + definer + " PROCEDURE {|IF NOT EXISTS} $t ( ) DROP TABLE x , y",
		"CREATE " + definer + " FUNCTION {|IF NOT EXISTS} $u ( ) RETURNS INT NO SQL RETURN 1",
		"ALTER {PROCEDURE $t|FUNCTION $u} COMMENT '$n'",
		"DROP {PROCEDURE {|IF EXISTS} $t|FUNCTION {|IF EXISTS} $u}",
		"ALTER {DATABASE|SCHEMA} {$s|} {DEFAULT CHARSET|CHARACTER SET|CHAR SET} latin1",
		"DROP {DATABASE|SCHEMA} {|IF EXISTS} $s",
		"CREATE {DATABASE|SCHEMA} {|IF NOT EXISTS} $s",
	},
}

const definer = "{|DEFINER = CURRENT_USER|DEFINER = CURRENT_USER ( )|DEFINER = root@localhost|DEFINER = 'table'@'%'|DEFINER = event@10.0.0.1}"

func createTable(name, options string) string {
	return "CREATE TABLE {|IF NOT EXISTS} " + name + " ( id INT PRIMARY KEY , $c INT ) " + options + " SELECT $n AS id"
}

// These are sample object names. The first list needs quoting, and the second does not.
var (
	quotedNames = []string{"rename", "to", "if", "on", "table", "column", "x.y", "x, y", "b`t", `q"t`, "/* c */", "as"}
	plainNames  = []string{"t", "1st", "größe", "exchange", "modify", "tables", "temporary", "definer", "view", "truncate", "algorithm", "enable"}
)

// generator expands the templates of one scenario.
type generator struct {
	rng     *rand.Rand
	mode    sqltext.Mode
	current string // the default schema
	objects map[string]object
	number  int
}

var innermostChoice = regexp.MustCompile(`\{[^{}]*\}`)

func (g *generator) pick(choices ...string) string { return choices[g.rng.IntN(len(choices))] }

// begin chooses the session's settings and the objects for a scenario.
func (g *generator) begin() {
	g.mode.ANSIQuotes = g.rng.IntN(2) == 0
	g.current = g.pick(schemas...)
	g.objects = map[string]object{}
	names := slices.Concat(quotedNames, plainNames)
	g.rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for i, variable := range []string{"$t", "$u", "$v", "$w", "$c", "$d", "$g"} {
		g.objects[variable] = object{schema: g.pick(g.current, g.pick(schemas...)), name: names[i]}
	}
	// Put the trigger $g in the same schema as its table $t, as MySQL requires. $o is another
	// symbol for that table, whose name can be unqualified in CREATE TRIGGER.
	g.objects["$g"] = object{schema: g.objects["$t"].schema, name: g.objects["$g"].name}
	g.objects["$o"], g.objects["$s"] = g.objects["$t"], object{schema: g.pick(schemas...)}
}

func (g *generator) identifier(name string) string {
	quote := "`"
	switch {
	case !slices.Contains(quotedNames, name) && !strings.Contains(name, " ") && g.rng.IntN(3) > 0:
		return name
	case g.mode.ANSIQuotes:
		quote = g.pick("`", `"`)
	}
	return quote + strings.ReplaceAll(name, quote, quote+quote) + quote
}

func (g *generator) word(w string) string {
	o, isVariable := g.objects[w]
	switch {
	case strings.Contains(w, "$n"):
		g.number++
		return strings.ReplaceAll(w, "$n", strconv.Itoa(g.number))
	case !isVariable && w != strings.ToUpper(w):
		return w
	case !isVariable:
		return g.pick(w, strings.ToLower(w))
	case w == "$s":
		return g.identifier(o.schema)
	case w == "$c", w == "$d", (w == "$o" || o.schema == g.current) && g.rng.IntN(3) > 0:
		return g.identifier(o.name)
	}
	schema := g.identifier(o.schema)
	dot := g.pick(".", " . ")
	name := g.identifier(o.name)
	if schema != o.schema && name == "1st" { // after a quoted schema, the server would read ".1" as a number
		dot = ". "
	}
	return schema + dot + name
}

var templateWord = regexp.MustCompile(`'[^']*'\S*|\S+`)

func (g *generator) expand(template string) string {
	for innermostChoice.MatchString(template) {
		template = innermostChoice.ReplaceAllStringFunc(template, func(c string) string { return g.pick(strings.Split(c[1:len(c)-1], "|")...) })
	}
	var b strings.Builder
	for _, w := range templateWord.FindAllString(template, -1) {
		b.WriteString(g.pick(" ", " ", " ", "\n", "\t", " /* RENAME x, */ ", " -- ON y\n", " # '\n"))
		switch g.rng.IntN(12) {
		case 0:
			b.WriteString("/*!50100 " + g.word(w) + " */")
		case 1:
			b.WriteString("/*!999999 , z */ " + g.word(w))
		default:
			b.WriteString(g.word(w))
		}
	}
	return b.String()
}

// The test runs generated DDL statements on a real server, and compares the server's objects before
// and after each statement. The parser must report every object that has changed. It must not
// report any name that the generator has not used.
func TestParserFindsEveryObjectChangedByDDL(t *testing.T) {
	server := mysqltest.Start(t, mysqltest.Options{})
	server.DB.SetMaxOpenConns(1)
	g := generator{rng: rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))}
	g.mode.Version = sqltext.ParseVersion(query(t, server.DB, "SELECT VERSION()")[0][0])
	rounds := 3
	if testenv.Long() {
		rounds = 60
	}
	for i := range rounds * len(scenarios) {
		g.begin()
		for _, schema := range schemas {
			server.Exec(t, "DROP DATABASE IF EXISTS `"+schema+"`", "CREATE DATABASE `"+schema+"`")
		}
		server.Exec(t, "USE `"+g.current+"`", fmt.Sprintf("SET sql_mode = IF(%v, 'ANSI_QUOTES', '')", g.mode.ANSIQuotes))
		before := readCatalog(t, server.DB)
		for _, template := range scenarios[i%len(scenarios)] {
			text := g.expand(template)
			server.Exec(t, text)
			after := readCatalog(t, server.DB)
			d := ddl.ParseText(text, g.mode)
			d.Resolve(g.current, nil)
			if problem := g.check(d, before, after); problem != "" {
				t.Fatalf("%s\nin the schema %q: %s\n%+v", text, g.current, problem, slices.Concat(d.Objects, d.Tables()))
			}
			before = after
		}
	}
}

func (g *generator) check(d ddl.Statement, before, after catalog) (problem string) {
	if d.Unknown || maps.Equal(before, after) {
		return "the statement is unknown or has changed nothing"
	}
	names, chosen := d.Tables(), append(slices.Collect(maps.Values(g.objects)), object{schema: g.current})
	if d.Kind != ddl.Index {
		names = append(names, d.Objects...)
	}
	for _, n := range names {
		if !slices.Contains(chosen, object{schema: n.Schema, name: n.Name}) {
			return fmt.Sprintf("the statement does not name %+v", n)
		}
	}
	for _, o := range slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		if before[o] != after[o] && !covers(d, o, cmp.Or(before[o], after[o])) {
			return fmt.Sprintf("%+v has changed from %q to %q", o, before[o], after[o])
		}
	}
	return ""
}

// covers reports whether a parsed statement explains the change of a catalog object.
func covers(d ddl.Statement, o object, description string) bool {
	in := func(names []ddl.Name, name string) bool {
		return slices.ContainsFunc(names, func(n ddl.Name) bool { return n.Schema == o.schema && n.Name == name })
	}
	switch {
	case d.Is(ddl.Drop, ddl.Database):
		return in(d.Objects, "")
	case o.column != "" && d.Is(ddl.Alter, ddl.Table) && len(d.Renames) == 0:
		return in(d.Objects, o.name) && slices.ContainsFunc(d.Clauses, func(c ddl.Clause) bool { return c.Name == o.column || c.NewName == o.column })
	case o.kind == "table":
		return in(d.Tables(), o.name)
	case o.kind == "trigger" && !d.Is(ddl.Drop, ddl.Trigger): // a trigger is created on a table, or dropped with its table
		return in(d.Tables(), strings.TrimPrefix(description, "|")) && (d.Verb == ddl.Drop || in(d.Objects, o.name))
	}
	return o.kind == string(d.Kind) && (in(d.Objects, o.name) || (len(d.Renames) > 0 && in([]ddl.Name{d.Renames[0].New}, o.name)))
}

// readCatalog returns the server's current objects. Each table's description includes a checksum of
// its rows, because TRUNCATE and EXCHANGE PARTITION change only rows.
func readCatalog(t *testing.T, db *sql.DB) catalog {
	t.Helper()
	c, rows := catalog{}, query(t, db, catalogQuery)
	slices.SortFunc(rows, slices.Compare)
	for _, r := range rows {
		o := object{r[0], r[1], r[2], r[3]}
		if c[o] == "" && o.kind == "table" && o.column == "" {
			c[o] = query(t, db, "CHECKSUM TABLE "+sqltext.Name(o.schema)+"."+sqltext.Name(o.name))[0][1]
		}
		c[o] += "|" + r[4]
	}
	return c
}

func query(t *testing.T, db *sql.DB, text string) (result [][]string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), text)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	for err == nil && rows.Next() {
		values, targets := make([]sql.NullString, len(columns)), make([]any, len(columns))
		for i := range values {
			targets[i] = &values[i]
		}
		err = rows.Scan(targets...)
		var row []string
		for _, v := range values {
			row = append(row, v.String)
		}
		result = append(result, row)
	}
	if err = cmp.Or(err, rows.Err()); err != nil {
		t.Fatal(err)
	}
	return result
}
