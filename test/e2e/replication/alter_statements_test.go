package replication

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// alterCase is a generated ALTER TABLE statement, together with the table and the session settings
// that it needs.
type alterCase struct {
	inPlace  bool
	table    string   // quoted name of the table, which is in the schema alt
	create   []string // statements that create and fill the table
	session  []string // statements that run in the session before the ALTER TABLE
	text     string
	tag      string // text that appears in the table's definition if and only if the ALTER TABLE has succeeded
	commutes bool   // a follower may commit the ALTER TABLE before the row changes that precede it in the log
	fails    bool
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// generateAlter generates an ALTER TABLE for a table with the given number of rows. The values of
// column c have long common prefixes, which makes them slow to sort. An in-place ALTER therefore
// takes a while even on a small table.
func generateAlter(r *rand.Rand, round int, inPlace bool, rows int) alterCase {
	a := alterCase{inPlace: inPlace, table: pick(r, "t", "`order items`", "`订单`", "`a``b`"), tag: fmt.Sprint("tag", round)}
	key, partitions := pick(r, ", PRIMARY KEY (id)", ", PRIMARY KEY (id)", ", UNIQUE KEY (id)"), ""
	if r.IntN(5) == 0 {
		partitions = " PARTITION BY HASH (id) PARTITIONS 2"
	}
	id := []string{"id INT NOT NULL", "id INT NOT NULL AUTO_INCREMENT"}[round%2] // copying a table with AUTO_INCREMENT changes the session's sql_mode
	child := "CREATE TABLE alt.child (id INT PRIMARY KEY AUTO_INCREMENT, parent INT)"
	if partitions == "" && r.IntN(4) > 0 {
		child = "CREATE TABLE alt.child (id INT PRIMARY KEY AUTO_INCREMENT, parent INT, FOREIGN KEY (parent) REFERENCES alt." + a.table + " (id))"
	}
	a.create = []string{
		"DROP DATABASE IF EXISTS alt", "CREATE DATABASE alt",
		"CREATE TABLE alt." + a.table + " (" + id + ", k INT, at TIMESTAMP NULL, c VARCHAR(600) COLLATE utf8mb4_unicode_ci" + key + ")" + partitions, child,
		"SET cte_max_recursion_depth = 10000000",
		fmt.Sprintf("INSERT INTO alt.%s WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) "+
			"SELECT i, i %% 7, FROM_UNIXTIME(1000000000 + i), CONCAT(REPEAT('x', 560), CRC32(i)) FROM n", a.table, rows),
	}
	type choice struct {
		clauses         string
		commutes, fails bool
	}
	c := pick(r,
		choice{clauses: "MODIFY k BIGINT COMMENT '$'", commutes: true},
		choice{clauses: "MODIFY at DATETIME COMMENT '$ é'", commutes: true}, // depends on the time zone
		choice{clauses: "ADD $ DATETIME(6) DEFAULT NOW(6), ALGORITHM = COPY", commutes: true},
		choice{clauses: "ADD $ INT AS (k * 2) STORED FIRST", commutes: true},
		choice{clauses: "CONVERT TO CHARACTER SET latin1, COMMENT '$'", commutes: true},
		choice{clauses: "DROP at, CHANGE k $ VARCHAR(12) /*!99999 never */", commutes: true},
		choice{clauses: "ADD CONSTRAINT $ CHECK (k < 100)"},
	)
	if inPlace {
		c = pick(r,
			choice{clauses: "ADD INDEX $ (c)", commutes: true},
			choice{clauses: "ADD KEY $ (c, k) COMMENT 'é', ALGORITHM = INPLACE, LOCK = NONE", commutes: true},
			choice{clauses: "ADD INDEX $ (c DESC), FORCE", commutes: true},
			choice{clauses: "ADD INDEX $ (c), LOCK = SHARED", commutes: true},
			choice{clauses: "create", commutes: true},
			choice{clauses: "ADD UNIQUE $ (c, id)"},
			choice{clauses: "ADD n TIMESTAMP(3) DEFAULT NOW(3) AFTER id, ADD INDEX $ (c)"},
			choice{clauses: "DROP at, ADD INDEX $ (c)"},
		)
		if partitions == "" && r.IntN(10) == 0 {
			c = choice{clauses: "ADD INDEX (c), ADD INDEX (c, k), ADD UNIQUE $ (c)", fails: true}
			a.create = append(a.create, fmt.Sprintf("UPDATE alt.%s SET c = REPEAT('y', 560) WHERE id IN (1, %d)", a.table, rows))
		}
	}
	a.commutes, a.fails = c.commutes, c.fails
	name := pick(r, a.table, "alt."+a.table)
	a.text = pick(r, "ALTER TABLE ", "/* migration */ alter table ", "-- step\nAlter Table\n") + name + " " + c.clauses + pick(r, "", " ;")
	if c.clauses == "create" {
		a.text = "CREATE INDEX $ ON " + name + " (c)"
	}
	a.text = strings.ReplaceAll(a.text, "$", a.tag)
	a.session = []string{
		"USE alt",
		pick(r, "DO 0", "SET time_zone = '+08:00'", "SET time_zone = '-03:30', explicit_defaults_for_timestamp = 0"),
		pick(r, "DO 0", "SET sql_mode = ''", "SET sql_mode = 'ANSI,TRADITIONAL'", "SET unique_checks = 0, auto_increment_increment = 3"),
		pick(r, "DO 0", "SET NAMES utf8mb4 COLLATE utf8mb4_bin", "SET autocommit = 0"),
	}
	switch r.IntN(5) {
	case 0:
		a.session = append(a.session, "PREPARE s FROM '"+strings.ReplaceAll(a.text, "'", "''")+"'")
		a.text = "EXECUTE s"
	case 1:
		a.session = append(a.session, "CREATE PROCEDURE p() "+a.text)
		a.text = "CALL p()"
	}
	return a
}
