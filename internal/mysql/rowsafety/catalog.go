package rowsafety

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// catalog holds the part of the data dictionary that is needed to determine which rows a trigger
// changes.
type catalog struct {
	session      Session
	logsCascades bool
	foldsNames   bool // lower_case_table_names is set
	inlineKeys   bool // whether this server creates a foreign key for a REFERENCES clause in a column definition

	triggers    []trigger
	routines    map[routine]*body
	views       map[name]view
	foreignKeys []foreignKey      // only foreign keys with CASCADE or SET NULL
	primaryKeys map[name][]string // loaded on demand; empty for a table without a primary key
	err         error             // error of the first failed query
}

type trigger struct {
	name, table name
	before      bool
	event       string
	body        *body
}

type routine struct {
	name name // see name.ofRoutine
	kind string
}

// foreignKey describes a foreign key. Its column names and actions are in lowercase.
type foreignKey struct {
	name                string
	child, parent       name
	columns, referenced []string
	onUpdate, onDelete  string
}

const (
	cascade = "cascade"
	setNull = "set null"
)

func (c *catalog) list(rest string, expressions ...string) (rows [][]string) {
	if c.err == nil {
		rows, c.err = c.session.list(rest, expressions...)
	}
	return rows
}

// table returns a table's name as the data dictionary stores it: in lowercase if
// lower_case_table_names is set.
func (c *catalog) table(n name) name {
	if c.foldsNames {
		return n.lower()
	}
	return n
}

func storedBody(text, sqlMode, schema string) *body {
	return readBody(sqltext.Tokenize(text, sqltext.Mode{}.WithSQLMode(sqlMode)), schema)
}

func (c *catalog) loadTriggers() {
	for _, r := range c.list("FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA <> 'sys'",
		"TRIGGER_SCHEMA", "TRIGGER_NAME", "EVENT_OBJECT_TABLE", "ACTION_TIMING", "EVENT_MANIPULATION", "ACTION_STATEMENT", "SQL_MODE") {
		c.triggers = append(c.triggers, trigger{name{r[0], r[1]}, name{r[0], r[2]}, r[3] == "BEFORE", strings.ToLower(r[4]), storedBody(r[5], r[6], r[0])})
	}
}

func (c *catalog) loadSettings() {
	for _, r := range c.list("", "0 /*!90600 + 1 - @@GLOBAL.innodb_native_foreign_keys */", "@@lower_case_table_names", "0 /*!90000 + 1 */") {
		c.logsCascades = r[0] != "0"
		c.foldsNames = r[1] != "0"
		c.inlineKeys = r[2] != "0"
	}
}

// load reads the server's settings, routines, views and foreign keys. It does not read triggers
// (see loadTriggers) or primary keys, which are read on demand.
func (c *catalog) load() {
	c.loadSettings()
	c.loadViews()
	c.routines, c.primaryKeys = map[routine]*body{}, map[name][]string{}
	for _, r := range c.list("FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA <> 'sys'",
		"ROUTINE_SCHEMA", "ROUTINE_NAME", "ROUTINE_TYPE", "ROUTINE_DEFINITION", "SQL_MODE") {
		c.routines[routine{name{r[0], r[1]}.ofRoutine(), strings.ToLower(r[2])}] = storedBody(r[3], r[4], r[0])
	}
	byName := map[name]*foreignKey{}
	for _, r := range c.list(
		"FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE UPDATE_RULE IN ('CASCADE', 'SET NULL') OR DELETE_RULE IN ('CASCADE', 'SET NULL')",
		"CONSTRAINT_SCHEMA", "CONSTRAINT_NAME", "TABLE_NAME", "UNIQUE_CONSTRAINT_SCHEMA", "REFERENCED_TABLE_NAME", "LOWER(UPDATE_RULE)", "LOWER(DELETE_RULE)") {
		c.foreignKeys = append(c.foreignKeys, foreignKey{name: r[1], child: name{r[0], r[2]}, parent: name{r[3], r[4]}, onUpdate: r[5], onDelete: r[6]})
	}
	if len(c.foreignKeys) == 0 {
		return
	}
	for i, k := range c.foreignKeys {
		byName[name{k.child.schema, k.name}] = &c.foreignKeys[i]
	}
	for _, r := range c.list("FROM information_schema.KEY_COLUMN_USAGE WHERE REFERENCED_TABLE_NAME IS NOT NULL",
		"CONSTRAINT_SCHEMA", "CONSTRAINT_NAME", "COLUMN_NAME", "REFERENCED_COLUMN_NAME") {
		if k := byName[name{r[0], r[1]}]; k != nil {
			k.columns, k.referenced = append(k.columns, strings.ToLower(r[2])), append(k.referenced, strings.ToLower(r[3]))
		}
	}
}

func (c *catalog) primaryKey(table name) []string {
	key, ok := c.primaryKeys[table]
	if ok || c.err != nil {
		return key
	}
	var columns []column
	columns, c.err = c.session.columns(table)
	for _, col := range columns {
		if col.key {
			key = append(key, col.name)
		}
	}
	c.primaryKeys[table] = key
	return key
}

func (c *catalog) dropTable(table name) {
	c.triggers = slices.DeleteFunc(c.triggers, func(t trigger) bool { return t.table == table })
	c.foreignKeys = slices.DeleteFunc(c.foreignKeys, func(k foreignKey) bool { return k.child == table })
	c.primaryKeys[table] = nil
}
