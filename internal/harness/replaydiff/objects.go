package replaydiff

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Each table has its own range of IDs, and all other numbers are below the first range. The generator chooses only
// the first IDs of a range, so a value alone tells whether the server has generated it.
const (
	idRange      = 1_000_000
	lastChosenID = 9
)

// initialRows holds the keys of the rows that each table begins with.
var initialRows = []int{3, 6, lastChosenID}

// tableOptions avoid statistics that change in the background, and the cost of a file for each table.
const tableOptions = " STATS_PERSISTENT = 0 TABLESPACE innodb_system"

// A schedule can keep its source in a second schema, under the name of its target.
const (
	secondSchema = "$_second"
	namesake     = secondSchema + ".$_a"
)

// table has the columns id, k (a secondary key), v (a value), tag (which identifies the inserting statement),
// parent (an ID of the source table), ref (a LAST_INSERT_ID()) and at (a time).
type table struct {
	name            string
	base            int
	auto, composite bool
	index           string
}

// bareName returns the name without a schema, as an optimizer hint needs it.
func (t *table) bareName() string { return strings.TrimPrefix(t.name, secondSchema+".") }

func (g *generator) chooseTables() {
	g.target = g.newTable("$_a", idRange)
	g.source = g.target
	if g.chance(45) || (g.divided && g.chance(70)) {
		g.source = g.newTable(pick(g, "$_b", "$_b", namesake), 2*idRange)
	}
}

func (g *generator) newTable(name string, base int) *table {
	auto := g.chance(80)
	return &table{name: name, base: base, auto: auto, composite: auto && g.chance(15), index: pick(g, "", ", KEY (k)", ", UNIQUE KEY (k)")}
}

func (g *generator) define(format string, args ...any) {
	g.setup = append(g.setup, fmt.Sprintf(format, args...))
}

func (g *generator) uses(name string) bool {
	return slices.ContainsFunc(g.steps, func(s step) bool { return strings.Contains(s.sql, name) })
}

func (g *generator) defineObjects() {
	constraint := ""
	if g.source.name == namesake {
		g.define("CREATE DATABASE " + secondSchema)
	}
	if g.source != g.target {
		g.defineTable(g.source, "")
		if !g.source.composite && g.chance(35) {
			actions := pick(g, "", " ON DELETE CASCADE ON UPDATE CASCADE", " ON DELETE SET NULL")
			constraint = ", FOREIGN KEY (parent) REFERENCES " + g.source.name + " (id)" + actions
		}
	}
	g.defineTable(g.target, constraint)
	if g.batches {
		g.define("CREATE TABLE $_counts (id INT PRIMARY KEY, v INT)%s", tableOptions)
		g.define("INSERT INTO $_counts VALUES (0, 0), (1, 0), (2, 0), (3, 0)")
		g.tables = append(g.tables, "$_counts")
	}
	g.defineLedger()
	g.defineTriggers()
	g.defineRoutines()
}

func (g *generator) defineLedger() {
	if len(g.transfers) == 0 {
		return
	}
	var rows []string
	for _, t := range g.transfers {
		rows = append(rows, fmt.Sprintf("(%d, 0), (%d, 0)", t.debitRow(), t.creditRow()))
	}
	g.define("CREATE TABLE %s (id INT PRIMARY KEY, v INT)%s", ledger, tableOptions)
	g.define("INSERT INTO %s VALUES %s", ledger, strings.Join(rows, ", "))
	g.tables = append(g.tables, ledger)
}

func (g *generator) defineTable(t *table, constraint string) {
	var auto, stamp string
	if t.auto {
		auto = " AUTO_INCREMENT"
	}
	key := "id"
	if t.composite {
		key = "id, tag"
	}
	if g.times {
		stamp = pick(g, "", " DEFAULT NOW(6)", " DEFAULT NOW(6) ON UPDATE NOW(6)")
	}
	g.define("CREATE TABLE %s (id INT%s, k INT, v INT, tag INT, parent INT, ref INT, at DATETIME(6)%s, PRIMARY KEY (%s)%s%s)%s",
		t.name, auto, stamp, key, t.index, constraint, tableOptions)
	var rows []string
	for _, n := range initialRows {
		rows = append(rows, fmt.Sprintf("(%d, %d, %d, %d, %d, NULL, NULL)", t.base+n, n, 10*n, -n, g.source.base+n))
	}
	g.define("INSERT INTO %s VALUES %s", t.name, strings.Join(rows, ", "))
	g.tables = append(g.tables, t.name)
}

func (g *generator) defineTriggers() {
	if g.source != g.target && g.chance(45) {
		body := pick(g,
			"BEGIN DECLARE x INT; SELECT MAX(v) INTO x FROM %s WHERE id = %d; SET NEW.v = NEW.v + COALESCE(x, 0); END",
			"BEGIN DECLARE x INT; SELECT SUM(v) INTO x FROM %s WHERE id <= %d; SET NEW.v = x; END",
			"SET NEW.v = (SELECT MAX(v) FROM %s WHERE id = %d)",
			"UPDATE %s SET v = v + 1 WHERE id = %d")
		g.define("CREATE TRIGGER $_derive BEFORE %s ON $_a FOR EACH ROW "+body, pick(g, "INSERT", "INSERT", "UPDATE"), g.source.name, g.source.base+g.hot)
	}
	if g.cache { // the client does not know this variable
		g.define("CREATE PROCEDURE $_remember(n INT) IF @cached IS NULL THEN SET @cached = n; END IF")
		g.define("CREATE TRIGGER $_cache BEFORE %s ON $_a FOR EACH ROW BEGIN CALL $_remember(500); SET NEW.v = NEW.v + @cached; END",
			pick(g, "INSERT", "UPDATE"))
	}
	if g.log {
		g.define("CREATE TABLE $_log (id INT AUTO_INCREMENT, v INT, tag INT, PRIMARY KEY (%s))%s", pick(g, "id", "id, tag"), tableOptions)
		g.define("INSERT INTO $_log VALUES (%d, 0, 0)", 3*idRange+lastChosenID)
		g.define("CREATE TRIGGER $_audit %s ON $_a FOR EACH ROW INSERT INTO $_log VALUES (NULL, NEW.v, NEW.tag)",
			pick(g, "BEFORE INSERT", "AFTER INSERT", "AFTER UPDATE", "AFTER UPDATE"))
		g.tables = append(g.tables, "$_log")
	}
}

func (g *generator) defineRoutines() {
	const function = "(n INT) RETURNS INT DETERMINISTIC"
	if g.uses("$_view") {
		g.define("CREATE VIEW $_view AS SELECT id, k, v FROM %s WHERE %s", g.source.name, pick(g, "v > 20", "v IS NOT NULL"))
	}
	if g.uses("$_read") {
		g.define("CREATE FUNCTION $_read%s READS SQL DATA "+pick(g,
			"BEGIN DECLARE x INT; SELECT MAX(v) INTO x FROM %s WHERE id = n; RETURN x; END",
			"RETURN (SELECT SUM(v) FROM %s WHERE id <= n)"), function, g.source.name)
	}
	if g.uses("$_write") {
		g.define("CREATE FUNCTION $_write%s MODIFIES SQL DATA BEGIN %s; RETURN 1; END", function, g.routineBody(g.source, g.target))
	}
	if g.uses("$_add") {
		g.define("CREATE PROCEDURE $_add(row_id INT, INOUT n INT) BEGIN UPDATE $_a SET v = v + n WHERE id = row_id; SET n = n + 1; END")
	}
	if g.uses("$_call") {
		g.define("CREATE PROCEDURE $_call(n INT) BEGIN %s; END", g.routineBody(g.target, g.source))
	}
}

func (g *generator) routineBody(written, read *table) string {
	if g.chance(50) {
		return "UPDATE " + written.name + " SET v = v + 7 WHERE id = n"
	}
	return "DECLARE x INT; SELECT SUM(v) INTO x FROM " + read.name + "; UPDATE " + written.name + " SET v = x WHERE id = n"
}

// qualified returns the name of an object with its schema.
func qualified(name string) string {
	if name == namesake {
		return name
	}
	return "$." + name
}

// objectName matches the name of an object, and the optimizer hint that may precede it.
var objectName = regexp.MustCompile(`(INDEX\()?\$_[\w.$]+`)

// inSecondSchema rewrites a text for a session whose default schema is the second one.
func inSecondSchema(text string) string {
	return objectName.ReplaceAllStringFunc(text, func(name string) string {
		switch {
		case strings.HasPrefix(name, "INDEX("):
			return name
		case name == namesake:
			return "$_a"
		}
		return qualified(name)
	})
}
