package failoverdiff

import (
	"fmt"
	"strings"
)

// numbering generates a scene (a test scenario) that adds an AUTO_INCREMENT column to an existing
// table. The values that the existing rows receive depend on the order of the rows and on the
// table's AUTO_INCREMENT counter. Both depend on the earlier writes to the table.
func (g *generator) numbering(s *Scene) {
	t := table{columns: []column{pick(g, jsonColumn, jsonColumn, nameColumn, largeColumn)}, keys: 6}
	clause := "ADD id INT AUTO_INCREMENT " + pick(g, "PRIMARY KEY", "PRIMARY KEY FIRST", "UNIQUE")
	if g.oneIn(3) {
		t = g.withKey(t)
		clause = "ADD id INT AUTO_INCREMENT UNIQUE"
		if strings.Contains(t.rest, "serial_no") {
			clause = "DROP serial_no, ADD id INT AUTO_INCREMENT PRIMARY KEY"
		}
	} else {
		t = g.withoutKey(t)
	}
	t.options = pick(g, "", "", "AUTO_INCREMENT = 500")
	name := s.add("rows", t).name
	if g.oneIn(2) {
		s.alters = append(s.alters, g.rebuild(name))
	}
	s.alters = append(s.alters, g.ddl(name, "ALTER TABLE "+name+" "+clause, "`id`"))
}

// altered generates a scene whose DDL statements compute column values or index entries.
func (g *generator) altered(s *Scene) {
	s.pinned = g.oneIn(2)
	name := s.add("rows", g.withAnyKey(table{columns: []column{dateColumn, timeColumn}})).name
	for range 3 {
		s.alters = append(s.alters, g.alter(s, name))
	}
}

func (g *generator) alter(s *Scene, table string) transaction {
	e, name := pick(g, expressions...), fmt.Sprintf("added%d_", g.next())
	clauses := []string{
		fmt.Sprintf("ADD %s %s DEFAULT (%s)", name, e.sqlType, e.text),
		fmt.Sprintf("ADD %s %s AS (%s) STORED", name, e.sqlType, e.text),
		fmt.Sprintf("ADD %s %s", name, pick(g, "DATETIME(6) DEFAULT NOW(6)", "TIMESTAMP DEFAULT '2026-01-01 00:00:00'",
			"INT DEFAULT 7", "CHAR(36) DEFAULT (UUID())",
			"VARBINARY(32) DEFAULT (AES_ENCRYPT(v, 'key'))")),
		fmt.Sprintf("ADD KEY %s (%s)", name, pick(g, "v", "d, v", "ts", "(v % 5)")),
	}
	if s.pinned {
		clauses = append(clauses,
			fmt.Sprintf("ADD KEY %s ((%s))", name, e.text),
			fmt.Sprintf("ADD %s %s AS (%s) VIRTUAL, ADD KEY (%[1]s)", name, e.sqlType, e.text))
	}
	switch g.IntN(8) {
	case 0:
		return g.rebuild(table)
	case 1:
		return g.ddl(table, "ALTER TABLE "+table+" MODIFY "+pick(g, "ts DATETIME(1)", "ts TIMESTAMP NULL", "v BIGINT NOT NULL"), "")
	case 2:
		copied := s.Name + "_" + name
		return g.ddl(copied, fmt.Sprintf("CREATE TABLE %s AS SELECT k, v, %s AS %s FROM %s", copied, e.text, name, table), name)
	}
	return g.ddl(table, "ALTER TABLE "+table+" "+pick(g, clauses...)+pick(g, "", "", "", ", ALGORITHM = COPY"), name)
}

func (g *generator) rebuild(table string) transaction {
	return g.ddl(table, fmt.Sprintf(pick(g, "ALTER TABLE %s FORCE", "ALTER TABLE %s ENGINE = InnoDB, ALGORITHM = COPY",
		"OPTIMIZE TABLE %s", "ALTER TABLE %s ORDER BY v"), table), "")
}

// ddl returns a transaction that sends a DDL statement. The proxy must recognize DDL in any form,
// so ddl picks a form at random: sent directly, prepared, after another statement, or in a
// procedure.
//
// The argument named adds is text that appears in SHOW CREATE TABLE only after this statement, such
// as the name of a new column. The test looks for that text to tell whether the statement has
// committed. The argument may be empty.
func (g *generator) ddl(table, statement, adds string) transaction {
	last := step{sql: statement}
	var before []step
	switch g.IntN(7) {
	case 0:
		last.prepared = true
	case 1:
		last.sql = "DO 1; " + statement
	case 2:
		before = []step{{sql: "PREPARE migration FROM '" + strings.ReplaceAll(statement, "'", "''") + "'"}}
		last.sql = "EXECUTE migration"
	case 3:
		name := fmt.Sprintf("migrate_%d", g.next())
		before = []step{{sql: "CREATE PROCEDURE " + name + "() " + statement}}
		last.sql = "CALL " + name + "()"
	}
	return transaction{steps: append(before, last), ddl: &definitionChange{table, adds}}
}
