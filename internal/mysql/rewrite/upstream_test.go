package rewrite

import (
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestStatementsFromSourceServerAreRewritten(t *testing.T) {
	for _, c := range []struct {
		schema, text, want string
		skipped            bool
	}{
		{"shop", "CREATE TABLE t (id INT) ENGINE=MyISAM", "CREATE TABLE t (id INT) ENGINE=InnoDB", false},
		{"shop", "ALTER TABLE `t` ADD c INT", "ALTER TABLE `t` ADD c INT", false},
		{"", "DROP DATABASE `shop`", "DROP DATABASE `shop`", false},
		{"mysql", "CREATE DATABASE shop", "CREATE DATABASE shop", false},
		{"shop", "XA COMMIT X'61',X'',1", "XA COMMIT X'61',X'',1", false},
		{"shop", "CREATE DEFINER=`a`@`%` PROCEDURE p() BEGIN DROP TEMPORARY TABLE x; END",
			"CREATE DEFINER=`a`@`%` PROCEDURE p() BEGIN DROP TEMPORARY TABLE x; END", false},
		{"shop", "DROP /*!40005 TEMPORARY */ TABLE IF EXISTS `x`", "", true},
		{"shop", "GRANT SELECT ON *.* TO 'a'@'%'", "", true},
		{"shop", "CREATE USER 'a'@'%' IDENTIFIED WITH 'mysql_native_password' AS '*00'", "", true},
		{"shop", "CREATE FUNCTION f RETURNS INTEGER SONAME 'f.so'", "", true},
		{"shop", "CREATE TABLE t LIKE mysql.user", "CREATE TABLE t LIKE mysql.user", false},
		{"shop", "CREATE TABLE soname (a INT)", "CREATE TABLE soname (a INT)", false},
		{"mysql", "CREATE INDEX i ON shop.t (a)", "CREATE INDEX i ON shop.t (a)", false},
		{"shop", "ALTER TABLE t CHANGE engine memory INT", "ALTER TABLE t CHANGE engine memory INT", false},
		{"mysql", "TRUNCATE shop.t", "TRUNCATE shop.t", false},
		{"shop", "CREATE TABLESPACE cold ADD DATAFILE '/disk/cold.ibd'", "", true},
		{"shop", "DROP UNDO TABLESPACE u", "", true},
		{"shop", "ALTER TABLE t TABLESPACE cold, FORCE", "ALTER TABLE t TABLESPACE innodb_file_per_table, FORCE", false},
		{"shop", "FLUSH TABLES", "", true},
	} {
		got, why := FromExternalSource(c.schema, c.text, sqltext.Mode{})
		if got != c.want || (why != "") != c.skipped {
			t.Errorf("%q in %q: %q, %q", c.text, c.schema, got, why)
		}
	}
}

func TestStandbySkipsStatementsOnReservedAccounts(t *testing.T) {
	for text, skipped := range map[string]bool{
		"ALTER USER 'phxsql_agent'@'localhost' IDENTIFIED WITH 'caching_sha2_password' AS 'x'": true,
		"GRANT SELECT ON *.* TO 'app'@'%'":                                                 false,
		`ALTER USER 'mysql.session'@'localhost' ATTRIBUTE '{\"phxsql_grants\": \"done\"}'`: false,
		"CREATE USER 'app'@'%'":                                                            false,
		"DROP USER 'phxsql_app'@'%'":                                                       false,
		"CREATE TABLE phxsql_notes (id INT)":                                               false,
	} {
		if why := StandbySkipReason(text, sqltext.Mode{}); (why != "") != skipped {
			t.Errorf("%q: %q", text, why)
		}
	}
}
