package operations

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// tableShape is a kind of generated table. Each has the columns id and v.
type tableShape struct {
	name    string
	columns string // after id and v
	suffix  string
	session string // the settings under which the table is created and written
	maxID   int
	queries []string // besides the one for all rows; %s is the table
}

var (
	flatShape        = &tableShape{name: "flat", columns: "KEY (v)", maxID: 100, queries: []string{"SELECT v FROM %s FORCE INDEX (v) ORDER BY v"}}
	partitionedShape = &tableShape{
		name: "parts", columns: "KEY (v)", maxID: 200,
		suffix:  "PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (100), PARTITION high VALUES LESS THAN MAXVALUE)",
		queries: []string{"SELECT id FROM %s PARTITION (low) ORDER BY id"},
	}
	tableShapes = []*tableShape{
		flatShape, partitionedShape,
		{
			name: "words", columns: "FULLTEXT (v)", maxID: 100,
			queries: []string{"SELECT id FROM %s WHERE MATCH (v) AGAINST ('+even' IN BOOLEAN MODE) ORDER BY id"},
		},
		{
			name: "days", maxID: 100, session: "time_zone = '+08:00'",
			columns: "at TIMESTAMP NOT NULL DEFAULT '2020-01-01 03:00:00', day DATE AS (DATE(at)) STORED, KEY (day)",
			queries: []string{"SELECT COUNT(*) FROM %s WHERE day = '2020-01-01'"},
		},
	}
)

type generatedTable struct {
	name  string
	shape *tableShape
}

// generatedSchema generates statements for the schema shop, which a server accepts with and without a keyring.
type generatedSchema struct {
	random *rand.Rand
	tables []generatedTable
	names  int
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func (s *generatedSchema) newName(shape *tableShape) string {
	s.names++
	return fmt.Sprintf("shop.`%s%s%d`", shape.name, oneOf(s.random, "_", "-é"), s.names)
}

func (t generatedTable) inSession(statements ...string) []string {
	if t.shape.session == "" {
		return statements
	}
	return append([]string{"SET " + t.shape.session}, statements...)
}

// create adds a table with rows. Without an option, it inherits the schema's encryption.
func (s *generatedSchema) create(shape *tableShape, option string) (generatedTable, []string) {
	t := generatedTable{s.newName(shape), shape}
	s.tables = append(s.tables, t)
	definition := fmt.Sprintf("CREATE TABLE %s (id INT PRIMARY KEY, v VARCHAR(100), %s) %s %s", t.name, shape.columns, option, shape.suffix)
	return t, t.inSession(definition, s.write(t), s.write(t), s.write(t))
}

func (s *generatedSchema) write(t generatedTable) string {
	low, other := s.random.IntN(flatShape.maxID), s.random.IntN(t.shape.maxID)
	return fmt.Sprintf("REPLACE INTO %s (id, v) VALUES (%d, '%s even'), (%d, '%[3]s odd')", t.name, low, marker, other)
}

const plainOption = "ENCRYPTION = 'N'"

// createEach adds a table of each shape, and gives it a histogram.
func (s *generatedSchema) createEach() (statements []string) {
	for _, shape := range tableShapes {
		t, created := s.create(shape, "")
		statements = append(statements, created...)
		statements = append(statements, "ANALYZE TABLE "+t.name+" UPDATE HISTOGRAM ON v", "SET time_zone = DEFAULT")
	}
	return statements
}

// ofShape returns an existing table, or creates one.
func (s *generatedSchema) ofShape(shape *tableShape) (generatedTable, []string) {
	existing := slices.DeleteFunc(slices.Clone(s.tables), func(t generatedTable) bool { return t.shape != shape })
	if len(existing) == 0 {
		return s.create(shape, "")
	}
	return oneOf(s.random, existing...), nil
}

// exchange swaps a partition with a table. One of the two is new, so that their encryption often differs.
func (s *generatedSchema) exchange() []string {
	fresh, other := flatShape, partitionedShape
	if s.random.IntN(2) == 0 {
		fresh, other = other, fresh
	}
	a, first := s.ofShape(other)
	b, second := s.create(fresh, oneOf(s.random, "", plainOption))
	if a.shape == flatShape {
		a, b = b, a
	}
	return slices.Concat(first, second, []string{"ALTER TABLE " + a.name + " EXCHANGE PARTITION low WITH TABLE " + b.name})
}

func (s *generatedSchema) drop(name string) []string {
	s.tables = slices.DeleteFunc(s.tables, func(t generatedTable) bool { return t.name == name })
	return []string{"DROP TABLE " + name}
}

// change returns the statements of a random change of rows or definitions.
func (s *generatedSchema) change() []string {
	if len(s.tables) == 0 || s.random.IntN(5) == 0 {
		_, statements := s.create(oneOf(s.random, tableShapes...), oneOf(s.random, "", plainOption))
		return statements
	}
	t := &s.tables[s.random.IntN(len(s.tables))]
	before := t.name
	switch s.random.IntN(10) {
	case 0:
		return s.drop(before)
	case 1:
		t.name = s.newName(t.shape)
		return []string{"RENAME TABLE " + before + " TO " + t.name}
	case 2:
		return t.inSession("TRUNCATE TABLE "+t.name, s.write(*t))
	case 3:
		return t.inSession("ALTER TABLE " + t.name + oneOf(s.random, " FORCE", " FORCE, ALGORITHM = COPY", " "+plainOption+", ALGORITHM = COPY"))
	case 4:
		return t.inSession("ANALYZE TABLE " + t.name + " UPDATE HISTOGRAM ON v, id")
	case 5:
		return t.inSession(fmt.Sprintf("DELETE FROM %s WHERE id %% 3 = %d", t.name, s.random.IntN(3)))
	}
	return t.inSession(s.write(*t))
}

// queries returns what must have the same result on each member as on a server that was never converted.
func (s *generatedSchema) queries() []string {
	all := []string{
		"SET time_zone = '+00:00'",
		"SELECT table_name FROM information_schema.tables WHERE table_schema = 'shop' ORDER BY 1",
		`SELECT table_name, column_name, histogram -> '$.buckets' FROM information_schema.column_statistics WHERE schema_name = 'shop' ORDER BY 1, 2`,
	}
	for _, t := range s.tables {
		all = append(all, "SELECT * FROM "+t.name+" ORDER BY id")
		for _, query := range t.shape.queries {
			all = append(all, fmt.Sprintf(query, t.name))
		}
	}
	return all
}
