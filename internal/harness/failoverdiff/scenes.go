package failoverdiff

import (
	"fmt"
	"strings"
)

type sceneKind struct {
	name  string
	build func(*generator, *Scene)
}

var (
	ddlScenes   = []sceneKind{{"numbering", (*generator).numbering}, {"altered", (*generator).altered}}
	otherScenes = []sceneKind{
		{"join", (*generator).joinTable},
		{"keyless", (*generator).keyless},
		{"keyed", (*generator).keyed},
		{"cascade", (*generator).cascades},
		{"stored", (*generator).storedColumns},
		{"functional", (*generator).functionalIndexes},
		{"fulltext", (*generator).fullText},
	}
)

// joinTable generates a scene with a table that has no unique key and whose first index is not
// selective. A replica uses that index to find each changed row, and so scans and locks far more
// rows than the master locked.
func (g *generator) joinTable(s *Scene) {
	s.overlap, s.retags = true, !g.oneIn(3)
	s.add("tags", table{columns: []column{tagColumn}, rest: "KEY by_tag (tag), KEY by_k (k)", keyless: true, keys: pick(g, 8, 150, 400), copies: 5})
}

func (g *generator) keyless(s *Scene) {
	s.overlap = g.oneIn(2)
	s.add("plain", g.withoutKey(table{columns: []column{pick(g, nameColumn, floatColumn, jsonColumn)}, keys: 4}))
	s.add("wide", g.withoutKey(pick(g,
		table{columns: []column{jsonColumn, largeColumn}, keys: 3},
		table{columns: []column{jsonColumn}, rest: multiValuedIndex},
		table{columns: []column{pointColumn}, rest: "SPATIAL KEY by_p (p)"},
		table{columns: []column{nameColumn}, rest: "KEY by_name (name(1))", options: "PARTITION BY HASH (k) PARTITIONS 3"},
	)))
}

const multiValuedIndex = "KEY by_tags ((CAST(j->'$.tags' AS UNSIGNED ARRAY)))"

func (g *generator) keyed(s *Scene) {
	s.add("plain", g.withKey(table{columns: []column{nameColumn, nullableColumn}, rest: "UNIQUE KEY by_u (u), KEY by_name (name, v)"}))
	s.add("wide", g.withKey(pick(g,
		table{columns: []column{jsonColumn, largeColumn}, rest: multiValuedIndex, keys: 3},
		table{columns: []column{jsonColumn},
			rest: multiValuedIndex + ", changed TIMESTAMP(6) DEFAULT NOW(6) ON UPDATE NOW(6), token CHAR(36) DEFAULT (UUID())"},
		table{columns: []column{pointColumn, floatColumn}, rest: "SPATIAL KEY by_p (p), CHECK (v % 11 < 10)"},
	)))
}

func (g *generator) cascades(s *Scene) {
	parent := s.add("parent", table{columns: []column{nameColumn}, rest: "PRIMARY KEY (k)", unique: true, upserts: true})
	references := fmt.Sprintf("FOREIGN KEY (k) REFERENCES %s (k) ON DELETE CASCADE ON UPDATE CASCADE", parent.name)
	child := table{rest: references, derived: true, keyless: true}
	if g.oneIn(2) {
		child = table{rest: "serial_no INT AUTO_INCREMENT PRIMARY KEY, " + references, derived: true}
	}
	children := s.add("child", child)
	history := s.add("history", table{rest: pick(g, "at DATETIME(6) DEFAULT NOW(6)", "serial_no SERIAL"), derived: true})
	for _, event := range []string{"INSERT", "UPDATE", "DELETE"} {
		row := "NEW"
		if event == "DELETE" {
			row = "OLD"
		}
		body := fmt.Sprintf("INSERT INTO %s (k, v) VALUES (%s.k, %[2]s.v)", history.name, row)
		on := pick(g, parent, parent, children)
		if on == parent && g.oneIn(3) { // The trigger and the foreign key cascade change the same rows.
			body = fmt.Sprintf("UPDATE %s SET v = v + 1 WHERE k = %s.k", children.name, row)
		}
		s.programs = append(s.programs, fmt.Sprintf("CREATE TRIGGER %s_on_%s %s %s ON %s FOR EACH ROW %s",
			s.Name, strings.ToLower(event), pick(g, "BEFORE", "AFTER"), event, on.name, body))
	}
}

// storedColumns generates a scene with columns that store the result of an expression. The writers
// have different session settings, and so compute different results.
func (g *generator) storedColumns(s *Scene) {
	a := pick(g, expressions...)
	b := pick(g, expressions...)
	form := pick(g, "AS (%s) STORED", "DEFAULT (%s)")
	if g.oneIn(3) {
		b, form = pick(g, expressions[:3]...), "AS (%s) VIRTUAL"
	}
	s.add("rows", g.withAnyKey(table{
		columns: []column{dateColumn, timeColumn},
		rest: fmt.Sprintf("a %s AS (%s) STORED, b %s %s, doubled BIGINT AS (v * 2) VIRTUAL, KEY by_a (a), KEY by_doubled (doubled)",
			a.sqlType, a.text, b.sqlType, fmt.Sprintf(form, b.text)),
	}))
}

func (g *generator) functionalIndexes(s *Scene) {
	s.pinned = true
	a, b := pick(g, expressions[:2]...), pick(g, expressions...)
	s.add("rows", g.withAnyKey(table{
		columns: []column{dateColumn, timeColumn},
		rest:    fmt.Sprintf("b %s AS (%s) VIRTUAL, KEY by_expression ((%s)), KEY by_b (b)", b.sqlType, b.text, a.text),
	}))
}

func (g *generator) fullText(s *Scene) {
	index := "FULLTEXT KEY by_words (title)" + pick(g, "", " WITH PARSER ngram")
	t := table{columns: []column{textColumn}}
	later := g.oneIn(2)
	if !later {
		t.rest = index
	}
	name := s.add("rows", g.withAnyKey(t)).name
	if later {
		s.alters = append(s.alters, g.ddl(name, "ALTER TABLE "+name+" ADD "+index, "by_words"))
	}
	if g.oneIn(3) {
		s.alters = append(s.alters, g.rebuild(name))
	}
}

const damaged = "damaged"

// damagedScene generates the scene whose rows are deliberately damaged. It has one table, which no
// client writes. The table is large enough that a consistency check divides it into several chunks.
func (g *generator) damagedScene() *Scene {
	s := &Scene{Name: damaged, app: g.expressionSettings()}
	t := s.add("rows", table{rest: "PRIMARY KEY (k), KEY by_v (v)", unique: true, keys: 4000})
	s.clients[Setup] = []client{{script: []transaction{single(step{sql: t.create()}), single(g.fill(t))}}}
	return s
}
