package statements

import "fmt"

// evaluated generates ALTER TABLE statements that add generated columns or columns with expression
// defaults. The binary log holds only the statement, so each server computes the values for the
// existing rows itself. The values depend on session variables that the binary log does not record,
// such as default_week_format.
func evaluated(d *Generator) {
	t := d.table(Evaluated)
	for range 1 + d.intN(3) {
		d.add("SET " + d.expressionSetting())
	}
	for i := range 1 + d.intN(4) {
		c := fmt.Sprintf("c%d", i)
		d.addf("ALTER TABLE %s ADD %s %s", t, c, d.pick(
			"INT DEFAULT (WEEK(day))", "DOUBLE DEFAULT (price / 3)", "VARCHAR(40) DEFAULT (DAYNAME(day))", "BLOB DEFAULT (AES_ENCRYPT(b, 'key'))",
			"DOUBLE AS (price / 7) STORED", "INT AS (WEEK(day)) STORED", "INT AS (WEEK(day)) VIRTUAL", "VARCHAR(80) AS (DATE_FORMAT(day, '%W %M')) STORED",
			"DATETIME AS (FROM_UNIXTIME(a)) STORED", "VARCHAR(80) AS (UPPER(b)) STORED", "TIMESTAMP NULL DEFAULT '2026-03-29 02:30:00'",
			"JSON DEFAULT (JSON_OBJECT('at', price / 3))", "VARCHAR(99) DEFAULT (CONCAT(a / 9, b))", "INT AS (a + 1) STORED"))
	}
	d.fill(t)
	d.addf("UPDATE %s SET a = a + 1 WHERE a %% 3 = 0", t)
	if d.oneIn(3) {
		d.addf("CREATE INDEX by_c0 ON %s (c0)", t)
	}
	d.drop(t)
}

// autoIncrementAdded adds an AUTO_INCREMENT key to a table without a key. Each server numbers the
// rows in its own storage order.
func autoIncrementAdded(d *Generator) {
	t := d.name(Evaluated)
	d.add("DROP TABLE IF EXISTS "+t, "CREATE TABLE "+t+" (a INT, b VARCHAR(60), day DATE, price DECIMAL(10,2), doc JSON)")
	d.fill(t)
	d.addf("DELETE FROM %s WHERE a < %d LIMIT 5", t, d.intN(30))
	d.fill(t)
	d.addf("ALTER TABLE %s ADD id %s", t, d.pick("INT NOT NULL AUTO_INCREMENT PRIMARY KEY", "BIGINT AUTO_INCREMENT UNIQUE FIRST", "SERIAL"))
	d.addf("UPDATE %s SET b = 'changed' WHERE id = 3", t)
	d.drop(t)
}

// altered runs ALTER TABLE with a variety of operations and algorithms.
func altered(d *Generator) {
	t := d.table("t")
	for i := range 2 + d.intN(4) {
		how := d.pick("", "", ", ALGORITHM=INSTANT", ", ALGORITHM=INPLACE", ", ALGORITHM=INPLACE, LOCK=NONE", ", ALGORITHM=COPY",
			", ALGORITHM=COPY, LOCK=SHARED")
		d.addf("ALTER TABLE %s %s%s", t, d.pick(
			fmt.Sprintf("ADD n%d INT NOT NULL DEFAULT 7", i), fmt.Sprintf("ADD n%d VARCHAR(20) FIRST", i), "DROP COLUMN price",
			"ADD INDEX (b)", "ADD UNIQUE (id, a)",
			"MODIFY b TEXT", "MODIFY b VARCHAR(60) CHARACTER SET latin1", "CHANGE a aa BIGINT", "RENAME COLUMN day TO date", "ENGINE=InnoDB", "FORCE",
			"CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", "ROW_FORMAT=DYNAMIC", "ROW_FORMAT=COMPRESSED", "AUTO_INCREMENT = 1000",
			"COMMENT 'it''s a \\ table'",
			"DROP PRIMARY KEY", "ALTER a SET DEFAULT 5", "ALTER INDEX a INVISIBLE", "ADD CHECK (a > -1000000)", "ENGINE=MyISAM",
			"ORDER BY a", "DISABLE KEYS", "STATS_PERSISTENT=0"), how)
	}
	d.fill(t)
	d.drop(t)
}

// unusualTables creates tables with less common column types, indexes and CREATE TABLE forms.
func unusualTables(d *Generator) {
	t := d.name("t")
	d.addf("DROP TABLE IF EXISTS %s", t)
	switch d.intN(5) {
	case 0:
		d.addf("CREATE TABLE %s (id INT PRIMARY KEY, place POINT NOT NULL SRID 4326, SPATIAL INDEX (place))", t)
		d.addf("INSERT INTO %s VALUES (1, ST_GeomFromText('POINT(52.5 13.4)', 4326)), (2, ST_SRID(POINT(8, 9), 4326))", t)
		d.addf("ALTER TABLE %s ADD area GEOMETRY", t)
	case 1:
		d.addf("CREATE TABLE %s (id INT AUTO_INCREMENT PRIMARY KEY, said TEXT, FULLTEXT INDEX words (said)%s)", t,
			d.pick("", ", FULLTEXT INDEX (said) WITH PARSER ngram"))
		d.addf("INSERT INTO %s (said) VALUES ('the quick brown fox'), ('jumps over'), (NULL)", t)
		d.addf("SELECT * FROM %s WHERE MATCH (said) AGAINST ('fox' IN BOOLEAN MODE)", t)
		d.add(d.pick("OPTIMIZE TABLE "+t, "ALTER TABLE "+t+" DROP INDEX words"))
	case 2:
		d.addf("CREATE TABLE %s (id INT PRIMARY KEY, doc JSON, tag INT AS (doc->'$.tag') VIRTUAL, "+
			"KEY (tag), KEY many ((CAST(doc->'$.list' AS UNSIGNED ARRAY))))", t)
		d.addf(`INSERT INTO %s (id, doc) VALUES (1, '{"tag": 3, "list": [1, 2, 3]}'), (2, '{"tag": 4, "text": "%s"}')`, t,
			d.pick("a", "it''s", "\\\\u00e4", "long text of some words"))
		d.addf(`UPDATE %s SET doc = JSON_SET(doc, '$.tag', %d)`, t, d.intN(100))
		d.addf("SELECT id FROM %s WHERE 3 MEMBER OF (doc->'$.list')", t)
	case 3:
		d.addf("CREATE TABLE %s (e ENUM('a','b','%s'), s SET('x','y'), b BIT(5), y YEAR, t TIME(3), f FLOAT, "+
			"v VECTOR(3), u BINARY(16) DEFAULT (UUID_TO_BIN(UUID())))", t, d.pick("c", "d e"))
		d.addf("INSERT INTO %s (e, s, b, y, t, f) VALUES (1, 3, b'101', 2026, '-11:22:33.444', 1e-7), ('b', 'x,y', 1, 70, NOW(3), 1.1)", t)
		d.addf("DELETE FROM %s LIMIT 1", t)
	default:
		d.addf("CREATE TABLE %s %s", t, d.pick("LIKE shared", "AS SELECT * FROM shared",
			"(PRIMARY KEY (id)) SELECT id, b FROM shared LIMIT 9", "AS TABLE keyless",
			"(k INT, UNIQUE (id)) IGNORE SELECT id, a FROM keyless", "SELECT NOW(6) AS at, RAND() AS r, UUID() AS u, CONNECTION_ID() AS c"))
		d.addf("INSERT INTO %s SELECT * FROM %s LIMIT 5", t, t)
	}
	d.drop(t)
}

// partitions creates and alters partitioned tables.
func partitions(d *Generator) {
	t := d.name("t")
	d.add("DROP TABLE IF EXISTS "+t,
		"CREATE TABLE "+t+" (id INT, a INT, b VARCHAR(60), day DATE NOT NULL, price DECIMAL(10,2), doc JSON"+d.pick("", ", KEY (a)")+") "+d.pick(
			"PARTITION BY RANGE COLUMNS (day) (PARTITION p0 VALUES LESS THAN ('2026-02-01'), PARTITION p1 VALUES LESS THAN (MAXVALUE))",
			"PARTITION BY HASH (MONTH(day)) PARTITIONS 4", "PARTITION BY KEY (day) PARTITIONS 3",
			"PARTITION BY RANGE (YEAR(day)) SUBPARTITION BY HASH (DAY(day)) SUBPARTITIONS 2 "+
				"(PARTITION p0 VALUES LESS THAN (2026), PARTITION p1 VALUES LESS THAN MAXVALUE)"))
	d.fill(t)
	d.addSome(1+d.intN(4),
		"ALTER TABLE "+t+" REORGANIZE PARTITION p1 INTO (PARTITION p1 VALUES LESS THAN ('2026-03-01'), PARTITION p2 VALUES LESS THAN (MAXVALUE))",
		"ALTER TABLE "+t+" TRUNCATE PARTITION p0", "ALTER TABLE "+t+" DROP PARTITION p0", "ALTER TABLE "+t+" ADD PARTITION PARTITIONS 2",
		"ALTER TABLE "+t+" COALESCE PARTITION 1",
		"ALTER TABLE "+t+" REMOVE PARTITIONING", "ALTER TABLE "+t+" ANALYZE PARTITION ALL", "ALTER TABLE "+t+" REBUILD PARTITION ALL",
		"ALTER TABLE "+t+" CHECK PARTITION p0",
		"ALTER TABLE "+t+" OPTIMIZE PARTITION p1", "ALTER TABLE "+t+" REPAIR PARTITION p0")
	if d.oneIn(2) {
		d.add("DROP TABLE IF EXISTS x"+t, "CREATE TABLE x"+t+" LIKE "+t, "ALTER TABLE x"+t+" REMOVE PARTITIONING",
			"ALTER TABLE "+t+" EXCHANGE PARTITION p1 WITH TABLE x"+t+d.pick("", " WITHOUT VALIDATION"), "DROP TABLE x"+t)
	}
	d.drop(t)
}

// foreignKeys creates tables with foreign keys. As in a dump, a child table may be created before
// its parent table.
func foreignKeys(d *Generator) {
	parent, child := d.name("p"), d.name("k")
	d.addf("SET foreign_key_checks = %d", d.intN(2))
	d.add("DROP TABLE IF EXISTS "+child+", "+parent,
		"CREATE TABLE "+child+" (id INT PRIMARY KEY, p INT, CONSTRAINT f"+child+" FOREIGN KEY (p) REFERENCES "+parent+" (id) "+d.pick("",
			"ON DELETE CASCADE", "ON DELETE SET NULL ON UPDATE CASCADE")+")",
		"CREATE TABLE "+parent+" (id INT PRIMARY KEY, a INT)", "INSERT INTO "+child+" VALUES (1, 1), (2, 7)",
		"CREATE TABLE IF NOT EXISTS "+child+" (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES "+parent+" (id) ON DELETE CASCADE)",
		"INSERT INTO "+parent+" VALUES (1, 1), (2, 2)", "INSERT INTO "+child+" VALUES (3, 2), (4, 1)", "SET foreign_key_checks = 1")
	d.addSome(2+d.intN(3), "DELETE FROM "+parent+" WHERE id = 1", "UPDATE "+parent+" SET id = 9 WHERE id = 2", "TRUNCATE "+parent, "DROP TABLE "+parent,
		"ALTER TABLE "+child+" DROP FOREIGN KEY f"+child, "RENAME TABLE "+parent+" TO x"+parent+", x"+parent+" TO "+parent,
		"ALTER TABLE "+parent+" MODIFY id BIGINT")
	if d.oneIn(2) {
		d.add("DROP TABLE IF EXISTS " + parent + ", " + child)
	}
}

// renamed renames tables within and across schemas, as online schema change tools and deployments
// do.
func renamed(d *Generator) {
	t, s := d.table("t"), d.name("plain")
	d.addf("CREATE TABLE _%s_new LIKE %s", t, t)
	d.addf("INSERT INTO _%s_new SELECT * FROM %s", t, t)
	d.addf("RENAME TABLE %s TO _%s_old, _%s_new TO %s", t, t, t, t)
	d.addf("DROP TABLE %s _%s_old", d.pick("", "IF EXISTS"), t)
	d.addf("CREATE DATABASE %s %s", s, d.pick("", "CHARACTER SET latin1", "COLLATE utf8mb4_bin", "DEFAULT ENCRYPTION 'N'"))
	d.addf("RENAME TABLE %s TO %s.%s", t, s, t)
	if d.oneIn(2) {
		d.addf("ALTER DATABASE %s %s", s, d.pick("READ ONLY = 1", "CHARACTER SET gbk"))
		d.addf("INSERT INTO %s.%s (a) VALUES (1)", s, t)
		d.addf("ALTER DATABASE %s READ ONLY = 0", s)
	}
	d.addf("DROP DATABASE %s", s)
}
