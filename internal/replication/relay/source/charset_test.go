package source

import (
	"strings"
	"testing"
)

// nonUTF8Statements are run by a client whose character set is not UTF-8. Each @ stands for a
// non-ASCII character.
var nonUTF8Statements = []string{
	"CREATE DATABASE `d@`",
	"CREATE TABLE `d@`.`t@` (`c@` INT COMMENT '@', e ENUM('@', 'x') DEFAULT '@') COMMENT '@'",
	"CREATE TABLE `d@`.`k@` (`c@` INT PRIMARY KEY COMMENT '@')",
	"CREATE TABLE `d@`.`s@` AS SELECT 1 AS `a@`",
	"CREATE TABLE `d@`.`r@` (`i@` INT PRIMARY KEY COMMENT '@') AS SELECT 1 AS `i@`",
	"CREATE TABLE `d@`.`l@` LIKE `d@`.`t@`",
	"CREATE USER 'n@' IDENTIFIED BY 'p'",
	"ALTER USER 'n@' IDENTIFIED BY 'q' RETAIN CURRENT PASSWORD",
	"SET PASSWORD FOR 'n@' = 'r'",
	"ALTER USER 'n@' WITH MAX_USER_CONNECTIONS 3",
	"CREATE ROLE 'r@'",
	"GRANT 'r@' TO 'n@' WITH ADMIN OPTION",
	"ALTER USER 'n@' DEFAULT ROLE 'r@'",
	"GRANT SELECT (`c@`) ON `d@`.`t@` TO 'n@'",
	"GRANT UPDATE, DELETE ON *.* TO 'n@'",
	"REVOKE UPDATE ON *.* FROM 'n@'",
	"GRANT INSERT ON `d@`.* TO 'n@'",
	"CREATE USER 'g@' DEFAULT ROLE 'r@'",
	"RENAME USER 'g@' TO 'h@'",
	"CREATE USER 'g@'",
	"DROP USER 'h@'",
	"DROP ROLE 'r@'",
	"ALTER TABLE `d@`.`t@` ADD `n@` INT",
	"CREATE DEFINER = 'g@' VIEW `d@`.`v@` (`a@`, b) AS SELECT '@' AS c, 1",
	"CREATE VIEW `d@`.`w@` AS SELECT 1 AS c",
	"ALTER DEFINER = 'g@' VIEW `d@`.`v@` AS SELECT '@' AS `c@`",
	"CREATE DEFINER = 'g@' PROCEDURE `d@`.`p@`(`i@` INT, OUT o ENUM('@)', '(')) COMMENT '@''@' SQL SECURITY INVOKER SELECT '@'",
	"CREATE FUNCTION `d@`.`f@`() RETURNS VARCHAR(9) DETERMINISTIC COMMENT '@' RETURN '@'",
	"CREATE DEFINER = 'g@' EVENT `d@`.`e@` ON SCHEDULE EVERY 1 DAY COMMENT '@' DO SELECT '@'",
	"CREATE DEFINER = 'g@' TRIGGER `d@`.`x@` BEFORE INSERT ON `d@`.`t@` FOR EACH ROW SET NEW.`n@` = LENGTH('@')",
}

// clientCharacterSets checks that statements from non-UTF-8 clients have the same effect on a
// follower.
func clientCharacterSets(t *testing.T, r *rig, follower *server) {
	db := r.master.conns(1)
	do := func(q string) {
		t.Helper()
		if _, err := db.Exec(q); err != nil {
			t.Fatalf("%q: %v", q, err)
		}
	}
	do("SET sql_generate_invisible_primary_key = ON")
	do("SET NAMES latin1")
	for _, c := range []string{"\xe9", "é"} { // the second value is UTF-8 text from a client that declares the wrong character set
		for _, q := range nonUTF8Statements {
			do(strings.ReplaceAll(q, "@", c))
		}
	}
	r.drain()
	follower.waitFor(r.journal.Executed())
	const odd = " WHERE LENGTH(user) <> CHAR_LENGTH(user)"
	for _, q := range []string{
		"SELECT GROUP_CONCAT(HEX(user), authentication_string, update_priv, delete_priv, max_user_connections ORDER BY user) FROM mysql.user" + odd,
		"SELECT GROUP_CONCAT(HEX(user), HEX(db), insert_priv ORDER BY user) FROM mysql.db" + odd,
		"SELECT GROUP_CONCAT(HEX(user), HEX(db), HEX(table_name), HEX(column_name) ORDER BY user) FROM mysql.columns_priv" + odd,
		"SELECT GROUP_CONCAT(HEX(table_schema), HEX(table_name), HEX(table_comment) ORDER BY table_schema, table_name) " +
			"FROM information_schema.tables WHERE table_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(table_name), HEX(view_definition), definer, character_set_client ORDER BY table_name) " +
			"FROM information_schema.views WHERE table_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(routine_name), HEX(routine_definition), HEX(routine_comment), definer, character_set_client ORDER BY routine_name) " +
			"FROM information_schema.routines WHERE routine_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(parameter_name), HEX(dtd_identifier) ORDER BY specific_name, ordinal_position) " +
			"FROM information_schema.parameters WHERE specific_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(event_name), HEX(event_definition), HEX(event_comment), definer, character_set_client ORDER BY event_name) " +
			"FROM information_schema.events WHERE event_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(trigger_name), HEX(action_statement), definer, character_set_client ORDER BY trigger_name) " +
			"FROM information_schema.triggers WHERE trigger_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(column_name), HEX(column_comment), HEX(column_type), HEX(column_default) ORDER BY table_schema, table_name, column_name) " +
			"FROM information_schema.columns WHERE table_schema LIKE 'd_%'",
	} {
		if a, b := r.master.one(q), follower.one(q); a != b || a == "" {
			t.Errorf("%s:\nmaster   %s\nfollower %s", q, a, b)
		}
	}
}
