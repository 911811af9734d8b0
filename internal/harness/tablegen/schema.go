package tablegen

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// column is an assignable column.
type column struct {
	dataType
	name       string // quoted
	attributes string
	notNull    bool
}

func (c column) randomValue(r *rand.Rand) string {
	if !c.notNull && oneIn(r, 7) {
		return "NULL"
	}
	return c.value(r)
}

// Generate generates a random table. The same seed always gives the same table.
func Generate(seed uint64) *Table {
	r := rand.New(rand.NewPCG(seed, 0))
	g := &Table{seed: seed, Name: fmt.Sprintf("t%d%s", seed, pick(r, "", "", " é`'", ".表?"))}
	for i := range 1 + r.IntN(8) {
		g.addColumn(r, i)
	}
	g.options = pick(r, "", "", " ROW_FORMAT=COMPACT", " ROW_FORMAT=REDUNDANT", " CHARSET=latin1", ` COMMENT='it''s \\ é'`)
	if oneIn(r, 3) {
		g.addSessionDependent(r)
	}
	if partitioned := g.addKey(r); !partitioned {
		g.addConstraints(r)
	}
	return g
}

func (g *Table) addColumn(r *rand.Rand, i int) {
	c := column{dataType: pick(r, dataTypes...)(r), notNull: oneIn(r, 3)}
	c.name = sqltext.Name(fmt.Sprintf("c%d%s", i, pick(r, "", "", "", " `ü", "?'")))
	c.attributes = " NULL"
	if c.notNull {
		c.attributes = " NOT NULL"
	}
	if c.defaults != "" && oneIn(r, 3) {
		c.attributes += " DEFAULT " + c.defaults
	}
	if i > 0 && oneIn(r, 8) {
		c.attributes += " INVISIBLE"
	}
	g.columns = append(g.columns, c)
	if c.derived != "" && oneIn(r, 6) {
		g.clauses = append(g.clauses, fmt.Sprintf("g%d "+c.derived+" %s", i, c.name, pick(r, "STORED", "VIRTUAL", "STORED INVISIBLE")))
	}
}

// addPlain adds a column that takes one of the given values.
func (g *Table) addPlain(name, sqlType string, values ...string) {
	g.columns = append(g.columns, column{name: name, notNull: true, dataType: dataType{sqlType: sqlType, value: oneOf(values...)}})
}

// addSessionDependent adds a stored generated column whose value depends on a session variable.
func (g *Table) addSessionDependent(r *rand.Rand) {
	g.addPlain("at", "TIMESTAMP NULL", "'2026-01-02 03:00:00'", "'2026-06-30 23:30:00'", "NULL")
	choice := pick(r,
		[2]string{"DATE AS (DATE(at))", "time_zone = '+08:00'"},
		[2]string{"DATETIME AS (at)", "time_zone = '-03:30'"},
		[2]string{"DOUBLE AS (YEAR(at) / 7)", "div_precision_increment = 12"},
		[2]string{"VARCHAR(20) AS (DATE_FORMAT(at, '%M'))", "lc_time_names = 'de_DE'"},
		[2]string{"VARCHAR(20) CHARSET utf8mb4 AS (CONCAT(HOUR(at), '👍'))", "time_zone = '+01:00'"})
	g.clauses, g.sessions = append(g.clauses, "derived "+choice[0]+" STORED"), append(g.sessions, choice[1])
}

// addKey randomly adds a primary key, a unique key, an ordinary index or no key to the table.
// Sometimes it also partitions the table.
func (g *Table) addKey(r *rand.Rand) (partitioned bool) {
	kind := pick(r, "PRIMARY KEY", "PRIMARY KEY", "UNIQUE KEY", "KEY", "surrogate", "surrogate", "none")
	if kind != "surrogate" && kind != "none" {
		g.addNaturalKey(r, kind)
		return false
	}
	if kind == "surrogate" {
		g.addPlain("id", "BIGINT"+pick(r, "", " AUTO_INCREMENT", " AUTO_INCREMENT INVISIBLE")+" PRIMARY KEY",
			strings.Fields("-5 0 1 2 3 4 5 6 7 8 9 4294967296")...)
	} else {
		g.addPlain("id", "INT", "1", "7")
	}
	if !oneIn(r, 3) || slices.ContainsFunc(g.columns, func(c column) bool { return c.spatial }) {
		return false
	}
	g.options += " PARTITION BY " + pick(r, "HASH (id) PARTITIONS 2", "KEY (id) PARTITIONS 3",
		"RANGE (id) (PARTITION low VALUES LESS THAN (4), PARTITION high VALUES LESS THAN MAXVALUE)")
	return true
}

func (g *Table) addNaturalKey(r *rand.Rand, kind string) {
	var parts []string
	size := 1 + r.IntN(3)
	for _, i := range r.Perm(len(g.columns)) {
		c := &g.columns[i]
		if !c.indexable || len(parts) == size {
			continue
		}
		if kind == "PRIMARY KEY" && !c.notNull {
			c.notNull, c.attributes = true, " NOT"+c.attributes
		}
		parts = append(parts, c.name+c.prefix+pick(r, "", "", " DESC"))
	}
	if len(parts) > 0 {
		g.clauses = append(g.clauses, kind+" ("+strings.Join(parts, ", ")+")")
	}
}

func (g *Table) addConstraints(r *rand.Rand) {
	switch r.IntN(16) {
	case 0, 1, 2:
		g.Parent = fmt.Sprintf("parent%d", g.seed)
		g.addPlain("parent", "INT", "1", "2", "3", "NULL")
		g.clauses = append(g.clauses, "FOREIGN KEY (parent) REFERENCES "+g.Parent+" (id) ON DELETE "+pick(r, "CASCADE", "SET NULL", "RESTRICT"))
	case 3, 4:
		g.addPlain("amount", "INT", "1", "2", "NULL")
		g.clauses = append(g.clauses, "CHECK (amount > 0)", "KEY ((amount + 1))")
	case 5:
		g.addPlain("words", "TEXT", "'some words'", "''")
		g.clauses = append(g.clauses, "FULLTEXT KEY (words)")
	case 6:
		g.addPlain("place", "POINT NOT NULL SRID 0", "POINT(1, 2)", "POINT(0.1, -3)")
		g.clauses = append(g.clauses, "SPATIAL KEY (place)")
	}
}
