package rowsafety

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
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
	views       map[schema.Name]view
	foreignKeys []schema.ForeignKey
	primaryKeys map[schema.Name][]string // loaded on demand; empty for a table without a primary key
	err         error                    // error of the first failed query
}

type trigger struct {
	name, table schema.Name
	before      bool
	event       string
	body        *body
}

type routine struct {
	name schema.Name // see ofRoutine
	kind string
}

// list runs a query for schema.Loader. After the first failure, it returns no rows. The callers can
// therefore ignore the loader's errors, and check c.err at the end.
func (c *catalog) list(rest string, expressions ...string) (rows [][]string, _ error) {
	if c.err == nil {
		rows, c.err = c.session.list(rest, expressions...)
	}
	return rows, c.err
}

func (c *catalog) loader() schema.Loader { return c.list }

// table returns a table's name as the data dictionary stores it: in lowercase if
// lower_case_table_names is set.
func (c *catalog) table(n schema.Name) schema.Name {
	if c.foldsNames {
		return n.Folded()
	}
	return n
}

func storedBody(p schema.Program) *body {
	return readBody(sqltext.Tokenize(p.Body, sqltext.Mode{}.WithSQLMode(p.SQLMode)), p.Name.Schema)
}

func (c *catalog) loadTriggers() {
	triggers, _ := c.loader().Programs(ddl.Trigger)
	for _, p := range triggers {
		c.triggers = append(c.triggers, trigger{p.Name, p.Table, p.Before, p.Event, storedBody(p)})
	}
}

func (c *catalog) loadSettings() {
	rows, _ := c.list("", "0 /*!90600 + 1 - @@GLOBAL.innodb_native_foreign_keys */", "@@lower_case_table_names", "0 /*!90000 + 1 */")
	for _, r := range rows {
		c.logsCascades = r[0] != "0"
		c.foldsNames = r[1] != "0"
		c.inlineKeys = r[2] != "0"
	}
}

// load reads the server's settings, routines, views and foreign keys. It does not read triggers
// (see loadTriggers) or primary keys, which are read on demand.
func (c *catalog) load() {
	c.loadSettings()
	c.routines, c.views = map[routine]*body{}, map[schema.Name]view{}
	c.primaryKeys = map[schema.Name][]string{}
	programs, _ := c.loader().Programs(ddl.Procedure, ddl.Function, ddl.View)
	for _, p := range programs {
		if p.Kind != ddl.View {
			c.routines[routine{ofRoutine(p.Name), string(p.Kind)}] = storedBody(p)
		} else if p.Updatable {
			c.views[p.Name] = viewOf(syntax.ParseText(p.Body, c.session.Mode), p.Name.Schema)
		}
	}
	if acting, _ := c.loader().ActingReferences(); len(acting) > 0 {
		c.foreignKeys, _ = c.loader().ForeignKeys()
		c.foreignKeys = slices.DeleteFunc(c.foreignKeys, func(k schema.ForeignKey) bool { return !k.Acts() })
	}
}

// primaryKey returns the columns, in lowercase, by which followers find the rows of a table.
func (c *catalog) primaryKey(table schema.Name) []string {
	key, ok := c.primaryKeys[table]
	if ok {
		return key
	}
	columns, _ := c.loader().Columns(table) // a table that does not exist yet has no key
	for _, column := range columns {
		if column.Identifies {
			key = append(key, strings.ToLower(column.Name))
		}
	}
	c.primaryKeys[table] = key
	return key
}

func (c *catalog) dropTable(table schema.Name) {
	c.triggers = slices.DeleteFunc(c.triggers, func(t trigger) bool { return t.table == table })
	c.foreignKeys = slices.DeleteFunc(c.foreignKeys, func(k schema.ForeignKey) bool { return k.Child == table })
	c.primaryKeys[table] = nil
}
