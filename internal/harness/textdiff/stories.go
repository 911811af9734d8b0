package textdiff

// phases is the number of times that the servers are compared during a story.
const phases = 3

// story is the life of a few objects. No statement hides the effect of another in the same phase,
// so one comparison after each phase judges them all.
//
// In a statement, {n} stands for generated text within backticks, {s} for text within single
// quotes, {j} for text that needs no escapes, and {user} for the administrator. The names of
// objects outside the script's schema begin with {p}. A statement that begins with "!" is always
// sent directly.
type story struct {
	name   string
	phases [phases][]string
}

const (
	columns = "`c{n}` VARCHAR(40) DEFAULT '{s}' COMMENT '{s}', e ENUM('a{s}', 'b'), f SET('a{j}', 'b') DEFAULT 'a{j}'"
	// expressions are stored with the character set of the connection.
	expressions = "g VARCHAR(40) AS ('{j}'), d VARCHAR(40) DEFAULT ('{j}'), h VARCHAR(9), CHECK (h <> '{j}')"
	program     = "(`a{n}` INT, b ENUM('a{s})', '('))"
)

var stories = []story{
	{"schema", [phases][]string{
		{"CREATE DATABASE `{p}{n}`"},
		{"ALTER DATABASE `{p}{n}` CHARACTER SET latin2"},
		{"DROP DATABASE `{p}{n}`"},
	}},
	{"table", [phases][]string{
		{"CREATE TABLE `t{n}` (id INT PRIMARY KEY, " + columns + ", " + expressions + ") COMMENT '{s}'", "CREATE TABLE `tl{n}` LIKE `t{n}`"},
		{"ALTER TABLE `t{n}` ADD `x{n}` INT COMMENT '{s}'", "RENAME TABLE `tl{n}` TO `tr{n}`"},
		{"DROP TABLE `t{n}`, `tr{n}`"},
	}},
	{"index", [phases][]string{
		{"CREATE TABLE `i{n}` (id INT PRIMARY KEY, `c{n}` INT)", "CREATE INDEX `i{n}` ON `i{n}` (`c{n}`) COMMENT '{s}'"},
		{"DROP INDEX `i{n}` ON `i{n}`", "ALTER TABLE `i{n}` ADD CONSTRAINT `f{n}` FOREIGN KEY `k{n}` (`c{n}`) REFERENCES `i{n}` (id)"},
		{"DROP TABLE IF EXISTS `i{n}`, `missing{n}`"},
	}},
	{"maintenance", [phases][]string{
		{"CREATE TABLE `m{n}` (id INT PRIMARY KEY, `c{n}` INT)", "INSERT INTO `m{n}` VALUES (1, 1)", "ANALYZE TABLE `m{n}` UPDATE HISTOGRAM ON `c{n}`"},
		{"OPTIMIZE TABLE `m{n}`", "REPAIR TABLE `m{n}`", "FLUSH TABLES `m{n}`", "ANALYZE TABLE `m{n}` DROP HISTOGRAM ON `c{n}`"},
		{"TRUNCATE TABLE `m{n}`"},
	}},
	{"partitions", [phases][]string{
		{"CREATE TABLE `p{n}` (c VARCHAR(40) PRIMARY KEY) PARTITION BY LIST COLUMNS (c) (PARTITION `p{n}` VALUES IN ('a{j}') COMMENT '{s}')"},
		{"ALTER TABLE `p{n}` ADD PARTITION (PARTITION `q{n}` VALUES IN ('b{j}'))"},
		{"ALTER TABLE `p{n}` DROP PARTITION `p{n}`"},
	}},
	{"copy", [phases][]string{
		{"CREATE TABLE `c{n}` (id INT PRIMARY KEY, " + columns + ") COMMENT '{s}' SELECT 1 AS id, '{s}' AS `s{n}`"},
		{"CREATE TABLE `ce{n}` (id INT PRIMARY KEY, " + expressions + ") SELECT 1 AS id"},
		{"CREATE TABLE `cc{n}` (PRIMARY KEY (id)) SELECT * FROM `c{n}`"},
	}},
	{"generated key", [phases][]string{ // needs sql_generate_invisible_primary_key
		{"CREATE TABLE `g{n}` (" + columns + ") COMMENT '{s}'"},
		{"CREATE TABLE `ge{n}` (" + expressions + ")"},
		{"CREATE TABLE `gd{n}` (\n  `my_row_id` bigint unsigned NOT NULL AUTO_INCREMENT /*!80023 INVISIBLE */,\n" +
			"  `a` int COMMENT '{s}',\n  PRIMARY KEY (`my_row_id`)\n)"},
	}},
	{"view", [phases][]string{
		{"CREATE VIEW `v{n}` (`c{n}`, b) AS SELECT '{s}' AS c, 1", "CREATE VIEW `{schema}`.`vs{n}` AS SELECT 1 AS `c{n}`"},
		{"ALTER VIEW `v{n}` (`d{n}`) AS SELECT '{s}' AS c", "CREATE OR REPLACE SQL SECURITY INVOKER VIEW `vs{n}` AS SELECT 2 AS `c{n}`"},
		{"DROP VIEW `v{n}`, `vs{n}`"},
	}},
	{"duality view", [phases][]string{
		{"CREATE TABLE dt (id INT PRIMARY KEY, c INT)", "CREATE JSON DUALITY VIEW `d{n}` AS SELECT JSON_DUALITY_OBJECT('_id': id, 'a{j}': c) FROM dt"},
		{"ALTER JSON DUALITY VIEW `d{n}` AS SELECT JSON_DUALITY_OBJECT('_id': id, 'b{j}': c) FROM dt"},
		{"DROP VIEW `d{n}`"},
	}},
	{"procedure", [phases][]string{
		{"CREATE PROCEDURE `p{n}`" + program + " COMMENT '{s}' SQL SECURITY INVOKER SELECT '{s}'"},
		{"ALTER PROCEDURE `p{n}` COMMENT 'x{s}'"},
		{"DROP PROCEDURE `p{n}`"},
	}},
	{"function", [phases][]string{
		{
			"CREATE FUNCTION `f{n}`" + program + " RETURNS ENUM('a{s}', 'b') DETERMINISTIC COMMENT '{s}' RETURN 'a{s}'",
			"CREATE FUNCTION `{schema}`.fh() RETURNS SET(0xE9, 'b') CHARSET latin1 DETERMINISTIC RETURN 'b'",
		},
		{"ALTER FUNCTION `f{n}` COMMENT 'x{s}'"},
		{"DROP FUNCTION `f{n}`"},
	}},
	{"library", [phases][]string{
		{
			"CREATE LIBRARY `l{n}` COMMENT '{s}' LANGUAGE JAVASCRIPT AS '// {s}'",
			"CREATE FUNCTION `lf{n}`() RETURNS INT DETERMINISTIC LANGUAGE JAVASCRIPT USING (`l{n}` AS `a{n}`) COMMENT '{s}' AS '// {s}'",
		},
		{"ALTER LIBRARY `l{n}` COMMENT 'x{s}'", "ALTER FUNCTION `lf{n}` USING (`l{n}` AS `b{n}`)"},
		{"DROP LIBRARY `l{n}`"},
	}},
	{"trigger", [phases][]string{
		{"CREATE TABLE `r{n}` (id INT PRIMARY KEY)", "CREATE TRIGGER `r{n}` BEFORE INSERT ON `r{n}` FOR EACH ROW SET @a = '{s}'"},
		{"CREATE TRIGGER `s{n}` BEFORE INSERT ON `r{n}` FOR EACH ROW PRECEDES `r{n}` SET @b = '{s}'"},
		{"DROP TRIGGER `r{n}`"},
	}},
	{"event", [phases][]string{
		{"CREATE EVENT `e{n}` ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' COMMENT '{s}' DO SET @a = '{s}'"},
		{"ALTER EVENT `e{n}` RENAME TO `er{n}` COMMENT 'x{s}' DO SET @b = '{s}'"},
		{"DROP EVENT IF EXISTS `{schema}`.`er{n}`"},
	}},
	{"expiring event", [phases][]string{
		{"CREATE EVENT `x{n}` ON SCHEDULE AT '2037-01-01' DO SET @a = '{s}'"},
		{"!ALTER EVENT `x{n}` ON SCHEDULE AT CURRENT_TIMESTAMP + INTERVAL 2 SECOND"},
	}},
	{"definer", [phases][]string{
		{"CREATE USER '{p}d{s}'", "CREATE DEFINER = '{p}d{s}' VIEW dv AS SELECT 1", "CREATE DEFINER = '{p}d{s}' PROCEDURE dp() DO 1"},
		{"ALTER VIEW dv AS SELECT 2", "CREATE DEFINER = '{p}d{s}' EVENT de ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DO 1"},
		{"CREATE TABLE dr (id INT PRIMARY KEY)", "CREATE DEFINER = '{p}d{s}' TRIGGER dr BEFORE INSERT ON dr FOR EACH ROW SET @a = 1"},
	}},
	{"account", [phases][]string{
		{"CREATE USER '{p}a{s}' IDENTIFIED BY '{s}' REQUIRE SUBJECT '{j}' COMMENT '{s}'", `CREATE USER '{p}b{s}' ATTRIBUTE '{"a": "{j}"}'`},
		{`ALTER USER '{p}a{s}' ACCOUNT LOCK ATTRIBUTE '{"b{j}": 1}'`, "SET PASSWORD FOR '{p}b{s}' = 'x{s}'", "RENAME USER '{p}b{s}' TO '{p}c{s}'"},
		{"ALTER USER '{p}c{s}' IDENTIFIED BY 'y{s}' RETAIN CURRENT PASSWORD COMMENT '{s}'", "DROP USER '{p}a{s}'"},
	}},
	{"role", [phases][]string{
		{"CREATE ROLE '{p}r{s}'", "CREATE USER '{p}s{s}' DEFAULT ROLE '{p}r{s}'", "CREATE USER '{p}t{s}'", "GRANT '{p}r{s}' TO '{p}t{s}' WITH ADMIN OPTION"},
		{"ALTER USER '{p}s{s}' DEFAULT ROLE NONE", "SET DEFAULT ROLE '{p}r{s}' TO '{p}t{s}'", "REVOKE '{p}r{s}' FROM '{p}s{s}'"},
		{"DROP ROLE '{p}r{s}'"},
	}},
	{"privileges", [phases][]string{
		{
			"CREATE USER '{p}g{s}', '{p}h{s}'", "CREATE TABLE `a{n}` (`c{n}` INT PRIMARY KEY)", "CREATE PROCEDURE `a{n}`() DO 1",
			"GRANT SELECT (`c{n}`), INSERT ON `a{n}` TO '{p}g{s}'", "GRANT EXECUTE ON PROCEDURE `a{n}` TO '{p}g{s}'",
			"GRANT UPDATE ON `{p}{n}`.* TO '{p}h{s}'", "GRANT DELETE, XA_RECOVER_ADMIN ON *.* TO '{p}h{s}'",
			"GRANT PROXY ON CURRENT_USER TO '{p}g{s}'", "GRANT PROXY ON {user} TO '{p}h{s}'",
		},
		{"REVOKE SELECT (`c{n}`) ON `a{n}` FROM '{p}g{s}'", "REVOKE ALL, GRANT OPTION FROM '{p}h{s}'"},
	}},
	{"savepoint", [phases][]string{
		{
			"!CREATE TABLE rows_s (id INT PRIMARY KEY, c VARCHAR(40))", "!BEGIN", "INSERT INTO rows_s VALUES (1, '{s}')", "SAVEPOINT `s{n}`",
			"INSERT INTO rows_s VALUES (2, '{s}')", "ROLLBACK TO `s{n}`", "SAVEPOINT `sx{n}`", "RELEASE SAVEPOINT `s{n}`", "!COMMIT",
		},
		{ // a temporary table makes the server log ROLLBACK TO
			"!BEGIN", "INSERT INTO rows_s VALUES (3, '{s}')", "SAVEPOINT `s{n}`", "!CREATE TEMPORARY TABLE `tmp{n}` (id INT)",
			"INSERT INTO rows_s VALUES (4, '{s}')", "ROLLBACK TO `s{n}`", "!COMMIT", "!DROP TEMPORARY TABLE `tmp{n}`",
		},
		{"!BEGIN", "INSERT INTO rows_s VALUES (5, '{s}')", "!ROLLBACK"},
	}},
	{"xa", [phases][]string{
		{
			"!CREATE TABLE rows_x (id INT PRIMARY KEY, c VARCHAR(40))", "!XA START '{p}{s}'", "INSERT INTO rows_x VALUES (1, '{s}')", "SAVEPOINT `s{n}`",
			"!XA END '{p}{s}'", "!XA PREPARE '{p}{s}'", "!XA COMMIT '{p}{s}'",
		},
		{"!XA START '{p}{s}'", "INSERT INTO rows_x VALUES (2, '{s}')", "!XA END '{p}{s}'", "!XA PREPARE '{p}{s}'", "!XA ROLLBACK '{p}{s}'"},
	}},
}
