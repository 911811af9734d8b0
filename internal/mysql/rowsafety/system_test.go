package rowsafety

import (
	"strings"
	"testing"
)

func TestChangesToTheSystemSchemaAreRecognized(t *testing.T) {
	s := Session{Schema: "d", Query: func(text string) ([][]string, error) {
		if strings.Contains(text, "@@lower_case_table_names") {
			return [][]string{{"0"}}, nil
		}
		return [][]string{{"Super_priv", "enum", "", "NO", "", "enum('N','Y')", "utf8mb3_general_ci", "", "", "9.7.4"}}, nil
	}}
	for code, texts := range map[uint16][]string{
		1142: {
			"UPDATE mysql.user SET Super_priv = 'Y'", "USE mysql; DELETE FROM user", "/*!80000 REPLACE `mysql` . db VALUES () */",
			"INSERT IGNORE INTO mysql.gtid_executed SELECT * FROM t", "LOAD DATA LOCAL INFILE 'f' REPLACE INTO TABLE mysql.db",
			"UPDATE t JOIN mysql.user u ON u.user = t.a SET super_priv = 'Y'", "DELETE u FROM t, mysql.user AS u",
			"WITH c AS (SELECT 1) DELETE FROM mysql.user", "DELETE FROM u.* USING mysql.user u",
			"TRUNCATE mysql.slow_log", "DROP TABLE IF EXISTS t, mysql.x", "RENAME TABLE t TO mysql.t", "ALTER TABLE t RENAME mysql.t",
			"ALTER TABLE t EXCHANGE PARTITION p WITH TABLE mysql.db", "CREATE INDEX i ON mysql.user (host)", "CREATE VIEW mysql.v AS SELECT 1",
			"CREATE TABLE c (a INT, FOREIGN KEY (a) REFERENCES mysql.time_zone (Time_zone_id))", "CREATE TEMPORARY TABLE mysql.user (a INT)",
			"INSTALL PLUGIN p SONAME 'p.so'", "UNINSTALL COMPONENT 'file://c'",
			"PREPARE s FROM @statement", "USE mysql; PREPARE s FROM 'DELETE FROM user'",
			"SET @s = CONCAT('DELETE FROM mysql.user WHERE ', @w); PREPARE s FROM @s",
			"CREATE PROCEDURE p() BEGIN IF 1 THEN DROP TABLE mysql.db; END IF; END", "CREATE PROCEDURE p() INSTALL COMPONENT 'c'",
			"CREATE PROCEDURE p() BEGIN SET @s = CONCAT('DELETE FROM mysql.db', @w); PREPARE s FROM @s; END",
			"CREATE TRIGGER g BEFORE DELETE ON t FOR EACH ROW DELETE FROM mysql.user WHERE user = OLD.a",
			"ALTER EVENT e DO TRUNCATE mysql.general_log", "CREATE EVENT mysql.e ON SCHEDULE EVERY 1 DAY DO DELETE FROM user",
			"CREATE VIEW v AS SELECT user, (SELECT COUNT(*) FROM t) FROM mysql.user", "ALTER VIEW v (a) AS (SELECT 1 FROM (t JOIN mysql.db))",
			"CREATE VIEW v AS TABLE mysql.gtid_executed", "UPDATE {OJ mysql.user LEFT JOIN t ON 1} SET super_priv = 'Y'",
			"DELETE u FROM mysql.user PARTITION (p) u", "CREATE VIEW v AS SELECT user FROM {OJ mysql.user LEFT JOIN t ON 1}",
			"FROBNICATE mysql.user", "UPDATE t FOR PORTION, mysql.db SET a = 1", "CREATE PROCEDURE p() BEGIN FROBNICATE mysql.user; END",
			"CREATE TABLE c (a INT REFERENCES mysql.db (db), ",
			"CREATE VIEW v AS SELECT user, (WITH c AS (SELECT 1) SELECT COUNT(*) FROM c) n FROM mysql.user",
			"CREATE VIEW v AS SELECT user, ((SELECT 1) INTERSECT SELECT COUNT(*) FROM t) n FROM mysql.user",
			"CREATE PROCEDURE p() BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION DROP TABLE mysql.time_zone; END",
			"CREATE PROCEDURE p() BEGIN DECLARE EXIT HANDLER FOR NOT FOUND, SQLSTATE '45000' TRUNCATE mysql.db; END",
		},
		1044: {
			"DROP DATABASE mysql", "USE mysql; ALTER DATABASE CHARACTER SET latin1", "CREATE PROCEDURE mysql.p() DO 1",
			"USE mysql; DROP FUNCTION IF EXISTS f", "CREATE AGGREGATE FUNCTION f RETURNS INT SONAME 'f.so'",
		},
		1227: {
			"GRANT SYSTEM_USER ON *.* TO u", "grant select, `system_user` on table * . * to u", "GRANT 'Binlog_Admin' ON *.* TO u",
			`GRANT "CLONE_ADMIN" ON *.* TO u`, "GRANT /* ON d.* */ USAGE /*!80000 , SYSTEM_USER */ ON *.* TO u", "GRANT SYSTEM_USER (a) ON *.* TO u",
			"GRANT FUTURE_ADMIN ON *.* TO u", "DO 1; GRANT SYSTEM_USER ON *.* TO u", "PREPARE s FROM 'GRANT SYSTEM_USER ON * TO u'",
			"CREATE PROCEDURE p() BEGIN DECLARE EXIT HANDLER FOR NOT FOUND GRANT SYSTEM_USER ON *.* TO u; END",
			"SET @s = CONCAT('GRANT SYSTEM_USER ON *.* TO ', @u); PREPARE s FROM @s",
		},
		0: {
			"GRANT USAGE, GRANT OPTION, show databases, `role_admin` ON *.* TO system_user", "GRANT SUPER, SYSTEM_USER ON *.* TO u",
			"GRANT system_user TO u", "GRANT ALL ON * TO u", "GRANT PROXY ON a TO u", "REVOKE SYSTEM_USER ON *.* FROM u", "GRANT", "GRANT ON *.*",
			"CREATE PROCEDURE p() REVOKE GRANT OPTION, SYSTEM_USER ON *.* FROM u",
			"SELECT * FROM mysql.user FOR UPDATE", "INSERT INTO t SELECT user FROM mysql.user ON DUPLICATE KEY UPDATE a = 1",
			"UPDATE t JOIN mysql.user u ON u.user = t.a SET b = u.host", "DELETE t FROM t JOIN mysql.user u", "UPDATE t SET mysql = 1",
			"DELETE FROM t WHERE a IN (SELECT user FROM mysql.user)", "INSERT INTO t VALUES ('DELETE FROM mysql.user')", "DELETE FROM MySQL.user",
			"CREATE TABLE t LIKE mysql.user", "CREATE TABLE mysql AS SELECT * FROM mysql.user", "CREATE DATABASE IF NOT EXISTS mysql",
			"USE mysql; CREATE INDEX i ON d.t (a); CREATE USER u; RENAME USER u TO v; DROP ROLE r; CREATE DATABASE e; USE d; DROP TABLE t",
			"GRANT INSERT, UPDATE, DELETE, DROP ON mysql.* TO u", "ANALYZE TABLE mysql.user", "OPTIMIZE TABLE mysql.db", "LOCK TABLES mysql.user READ",
			"CREATE PROCEDURE p() BEGIN SHOW CREATE TABLE mysql.user; GRANT DELETE, DROP ON mysql.db TO u; DROP TABLE t; END",
			"CREATE FUNCTION f() RETURNS INT RETURN (SELECT IF(1, TRUNCATE(max_updates, 0), REPLACE(user, 1, 2)) FROM mysql.user)",
			"USE mysql; SET @s = CONCAT('DROP TABLE ', @t); PREPARE s FROM @s", "USE mysql; CREATE PROCEDURE d.p() DELETE FROM t",
			"CREATE ALGORITHM = TEMPTABLE VIEW v AS SELECT user FROM mysql.user", "CREATE VIEW v AS SELECT COUNT(*) FROM mysql.user",
			"CREATE VIEW v AS SELECT DISTINCT user FROM mysql.user", "CREATE VIEW v AS SELECT a FROM t WHERE a IN (SELECT user FROM mysql.user)",
			"CREATE VIEW v AS SELECT ((SELECT 1) + COUNT(*)) FROM mysql.user",
			"CREATE VIEW v AS (", "PREPARE s FROM @", "CREATE TEMPORARY TABLE", "CREATE VIEW", "FROBNICATE t",
			"USE mysql; LOAD INDEX INTO CACHE db", "USE mysql; CREATE VIEW d.v AS SELECT 1 FROM DUAL", "INSERT INTO t SELECT * FROM mysql.user WHERE",
			"CREATE VIEW v AS SELECT RANK() OVER () FROM mysql.user", "CREATE VIEW v AS SELECT user FROM mysql.user GROUP BY user",
			"SET @a = 'please update mysql.user', @s = 'UPDATE t JOIN mysql.user SET t.a = 1 WHERE '; PREPARE s FROM @s",
		},
	} {
		for _, text := range texts {
			s.Prepared = nil
			if strings.Contains(text, "@statement") {
				s.Prepared = []PreparedText{{Text: "DELETE FROM mysql.db"}}
			} else if strings.Contains(text, "'DROP TABLE ', @t") {
				s.Prepared = []PreparedText{{Text: "DROP TABLE " + UnknownPart, Approximate: true}}
			}
			refusal, err := s.CheckSystemSchema(outlines(text)...)
			if err != nil || (refusal == nil) != (code == 0) || (refusal != nil && refusal.Code != code) {
				t.Errorf("%s: %v, %v; want error %d", text, refusal, err, code)
			}
		}
	}
}
