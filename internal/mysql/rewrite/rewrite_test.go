package rewrite

import (
	"encoding/hex"
	"strings"
	"testing"
)

// A case is a session: each statement, and what the server gets. "=" is the statement
// itself, "warn" a warning whose text holds what follows.
type step struct{ in, out string }

func play(t *testing.T, steps []step) {
	t.Helper()
	var s Session
	for _, x := range steps {
		if !s.Wants([]byte(x.in)[:min(len(x.in), 24)]) {
			if x.out != "=" {
				t.Errorf("%s\nis not wanted", x.in)
			}
			continue
		}
		got := string(s.Statement([]byte(x.in)))
		warn, isWarning := strings.CutPrefix(x.out, "warn ")
		switch {
		case x.out == "=" && got == x.in, !isWarning && got == x.out:
		case isWarning && strings.HasPrefix(got, "SIGNAL SQLSTATE '01000'") && strings.Contains(got, warn):
		default:
			t.Errorf("%s\nbecomes %s\nwanted  %s", x.in, got, x.out)
		}
	}
}

func TestDumpOfACluster(t *testing.T) {
	play(t, []step{
		{"/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */", "="},
		{"/*!50503 SET NAMES utf8mb4 */", "="},
		{"SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN", "="},
		{"SET @@SESSION.SQL_LOG_BIN= 0", "warn sql_log_bin"},
		{"--\n-- GTID state at the beginning of the backup\n--\n\nSET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'd7:1-5,\nd8:1-33'", "warn gtid_purged"},
		{"DROP TABLE IF EXISTS `t`", "="},
		{"CREATE TABLE `t` (\n  `id` int NOT NULL,\n  PRIMARY KEY (`id`)\n) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci", "="},
		{"/*!50001 CREATE ALGORITHM=UNDEFINED */\n/*!50013 DEFINER=`root`@`localhost` SQL SECURITY DEFINER */\n/*!50001 VIEW `v` AS select 1 AS `1` */", "="},
		{"SET @@SESSION.SQL_LOG_BIN = @MYSQLDUMP_TEMP_LOG_BIN", "warn sql_log_bin"},
		{"SET GLOBAL x = 1", "warn x is not changed"},
		{"/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */", "="},
		{"SET GLOBAL x = 1", "="},
	})
}

// A dump of all schemas comes to the server's own, and goes on to the next.
func TestDumpOfAllSchemas(t *testing.T) {
	const left = "warn the schema mysql is not loaded"
	play(t, []step{
		{"/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE */", "="},
		{"CREATE DATABASE /*!32312 IF NOT EXISTS*/ `mysql` /*!40100 DEFAULT CHARACTER SET latin1 */", left},
		{"USE `mysql`", "="},
		{"DROP TABLE IF EXISTS `user`", left},
		{"CREATE TABLE `user` (`Host` char(60))", left},
		{"/*!40000 ALTER TABLE `user` DISABLE KEYS */", left},
		{"LOCK TABLES `user` WRITE", left},
		{"INSERT INTO `user` VALUES ('%','a;b','it\\'s'),('``','','')", left},
		{"UNLOCK TABLES", "="},
		{"INSERT INTO `shop`.`t` VALUES (1)", "="},
		{"/*!50606 SET GLOBAL INNODB_STATS_AUTO_RECALC=OFF */", "warn innodb_stats_auto_recalc"},
		{"CREATE DEFINER=`x`@`y` PROCEDURE `p`()\nBEGIN SELECT 1; SELECT 2; END", left},
		{"CREATE USER a@b", "CREATE USER IF NOT EXISTS a@b"},
		{"USE `shop`", "="},
		{"DROP TABLE IF EXISTS `user`", "="},
		{"INSERT INTO `user` VALUES (1)", "="},
	})
}

func TestOlderServersDumps(t *testing.T) {
	play(t, []step{
		{"/*!50003 SET sql_mode              = 'ONLY_FULL_GROUP_BY,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */",
			"/*!50003 SET sql_mode              = 'ONLY_FULL_GROUP_BY,NO_ENGINE_SUBSTITUTION' */"},
		{"SET NAMES utf8, sql_mode='NO_AUTO_CREATE_USER'", "SET NAMES utf8, sql_mode=''"},
		{"/*!40101 SET @saved_cs_client     = @@character_set_client */", "="},
		{"CREATE TABLE `a` (`id` int, KEY (`id`)) ENGINE=Aria DEFAULT CHARSET=utf8mb4 PAGE_CHECKSUM=1 ROW_FORMAT=PAGE COMMENT='ENGINE=Aria'",
			"CREATE TABLE `a` (`id` int, KEY (`id`)) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4  ROW_FORMAT=DYNAMIC COMMENT='ENGINE=Aria'"},
		{"CREATE TABLE `b` (`n` text COLLATE utf8mb4_uca1400_ai_ci) DEFAULT COLLATE=utf8mb4_uca1400_ai_ci",
			"CREATE TABLE `b` (`n` text COLLATE utf8mb4_0900_ai_ci) DEFAULT COLLATE=utf8mb4_0900_ai_ci"},
		{"/*M!100616 SET @X=1 */", "="},
		{"/*!50003 SET collation_connection  = utf8mb4_uca1400_as_cs */", "/*!50003 SET collation_connection  = utf8mb4_0900_as_cs */"},
		{"/*!100401 SET sql_log_bin=0 */", "="},
	})
}

// Only a dump is understood so: who wants to keep a statement from the other members, or
// change the server, learns that it is not possible.
func TestNoDumpNoRewriting(t *testing.T) {
	play(t, []step{
		{"SET sql_log_bin = 0", "="},
		{"SET @@GLOBAL.gtid_purged = ''", "="},
		{"SET GLOBAL innodb_stats_auto_recalc = 0", "="},
		{"USE mysql", "="},
		{"DROP TABLE user", "="},
		{"SELECT 'SET @@SESSION.SQL_LOG_BIN= 0'", "="},
	})
}

func TestSettingsThatAreSoAnyhow(t *testing.T) {
	play(t, []step{
		{"SET SESSION sql_require_primary_key = 0", nothing},
		{"set session binlog_format = 'ROW'", nothing},
		{"SET sql_require_primary_key = 1", "="},
		{"SET GLOBAL binlog_format = 'ROW'", "="},
		{"SET autocommit=0", "="},
		{"SET NAMES utf8mb4", "="},
	})
}

// What mysqldump --users writes.
func TestDumpOfAccounts(t *testing.T) {
	play(t, []step{
		{"SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN", "="},
		{"DROP USER 'mysql.sys'@'localhost'", "warn the server itself"},
		{"CREATE USER `phxsql_copy`@`localhost` IDENTIFIED WITH 'x' AS '\\r\"' REQUIRE NONE", "warn the server itself"},
		{"GRANT SELECT ON `sys`.`sys_config` TO `mysql.sys`@`localhost`", "warn the server itself"},
		{"DROP USER ann@localhost", "warn stays"},
		{"CREATE USER `ann`@`%` IDENTIFIED WITH 'x' AS 'phxsql_''@'", "CREATE USER IF NOT EXISTS `ann`@`%` IDENTIFIED WITH 'x' AS 'phxsql_''@'"},
		{"CREATE USER 'old'@'%' IDENTIFIED WITH 'mysql_native_password' AS '*AB' REQUIRE NONE ACCOUNT UNLOCK",
			"CREATE USER IF NOT EXISTS 'old'@'%'  REQUIRE NONE ACCOUNT LOCK"},
		{"CREATE USER `m`@`%` IDENTIFIED BY PASSWORD '*AB'", "CREATE USER IF NOT EXISTS `m`@`%`  ACCOUNT LOCK"},
		{"GRANT USAGE ON *.* TO `m`@`%` IDENTIFIED BY PASSWORD '*AB'", "GRANT USAGE ON *.* TO `m`@`%` "},
		{"GRANT USAGE ON *.* TO `ann`@`%`", "="},
		{"GRANT ALL PRIVILEGES ON `my_app`.* TO `ann`@`%`", "="},
		{"REVOKE INSERT, UPDATE ON `mysql`.* FROM `ann`@`%`", "warn the schema mysql"},
		{"GRANT PROXY ON ``@`` TO `root`@`localhost` WITH GRANT OPTION", "warn PROXY"},
		{"GRANT `r`@`%` TO `ann`@`%`", "="},
	})
}

// Engines whose changes cannot be taken back are refused by the servers. Applications that
// ask for one get InnoDB, also for the temporary tables of their routines.
func TestOtherEngines(t *testing.T) {
	play(t, []step{
		{"CREATE TEMPORARY TABLE t (a INT) ENGINE = MEMORY", "CREATE TEMPORARY TABLE t (a INT) ENGINE = InnoDB"},
		{"ALTER TABLE t ENGINE=MyISAM ROW_FORMAT=FIXED", "ALTER TABLE t ENGINE=InnoDB ROW_FORMAT=DYNAMIC"},
		{"create procedure p() begin create temporary table t (a int) engine=heap; select engine from t where engine = 'memory'; end",
			"create procedure p() begin create temporary table t (a int) engine=InnoDB; select engine from t where engine = 'memory'; end"},
		{"CREATE TABLE t (engine TEXT, transactional INT) ENGINE=BLACKHOLE", "="},
		{"CREATE VIEW v AS SELECT encrypted FROM t", "="},
	})
}

func TestVariablesThatAProcedureSets(t *testing.T) {
	play(t, []step{
		{"SET max_error_count = 64", "CALL mysql.phxsql_set_max_error_count(64)"},
		{"set @@session.max_error_count:=@old + 1;", "CALL mysql.phxsql_set_max_error_count(@old + 1);"},
		{"SET SESSION internal_tmp_mem_storage_engine = MEMORY", "CALL mysql.phxsql_set_internal_tmp_mem_storage_engine('memory')"},
		{"SET internal_tmp_mem_storage_engine = 'MEMORY'", "CALL mysql.phxsql_set_internal_tmp_mem_storage_engine('MEMORY')"},
		{"SET max_error_count = DEFAULT", "CALL mysql.phxsql_set_max_error_count(NULL)"},
		{"SET GLOBAL max_error_count = 64", "="},
		{"SET sql_log_bin = DEFAULT", "DO 0"},
	})
}

func TestGrants(t *testing.T) {
	play(t, []step{
		{"GRANT ALL ON `my\\_app`.* TO u", "GRANT ALL ON `my_app`.* TO u"},
		{"REVOKE ALL PRIVILEGES ON `my\\_app`.* FROM u", "REVOKE ALL PRIVILEGES ON `my_app`.* FROM u"},
		{"GRANT SELECT ON `my_app`.* TO u", "="},
		{"GRANT SELECT (a, b) ON `my\\_app`.t TO u", "="},
		{"GRANT SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO cdc WITH GRANT OPTION",
			"GRANT FLUSH_OPTIMIZER_COSTS, FLUSH_STATUS, FLUSH_TABLES, FLUSH_USER_RESOURCES, GROUP_REPLICATION_STREAM, REPLICATION CLIENT, SELECT, SHOW DATABASES ON *.* TO cdc WITH GRANT OPTION"},
		{"GRANT BACKUP_ADMIN ON *.* TO b", "GRANT USAGE ON *.* TO b"},
		{"GRANT SUPER, SELECT ON *.* TO b", "="},
		{"GRANT r TO u", "="},
		{"GRANT PROXY ON ''@'' TO u", "="},
		{"LOCK INSTANCE FOR BACKUP", "CALL mysql.phxsql_lock_instance()"},
		{"UNLOCK INSTANCE;", "CALL mysql.phxsql_unlock_instance();"},
		{"LOCK TABLES t READ", "="},
		{"FLUSH LOCAL BINARY LOGS", "warn rotated"},
		{"FLUSH TABLES logs", "="},
		{"FLUSH TABLES WITH READ LOCK", "="},
		// What an account had elsewhere, it gets as far as clients can have it.
		{"SET @OLD_X=1", "="},
		{"GRANT SELECT, SUPER, FILE ON *.* TO `a`@`%`", "GRANT SELECT ON *.* TO `a`@`%`"},
		{"GRANT BINLOG_ADMIN,ROLE_ADMIN ON *.* TO `a`@`%`", "GRANT ROLE_ADMIN ON *.* TO `a`@`%`"},
	})
	var s Session
	got := string(s.Statement([]byte("GRANT ALL PRIVILEGES ON *.* TO 'a'@'%' WITH GRANT OPTION")))
	if !strings.HasPrefix(got, "GRANT ALLOW_NONEXISTENT_DEFINER, ALTER, ") || !strings.HasSuffix(got, " ON *.* TO 'a'@'%' WITH GRANT OPTION") {
		t.Error(got)
	}
}

func TestGrantOnAPattern(t *testing.T) {
	var s Session
	got := string(s.Statement([]byte("GRANT ALL ON `joe\\_%`.* TO 'joe'@'%' /* his */")))
	want := "CALL mysql.phxsql_grant(_utf8mb4 X'" + hex.EncodeToString([]byte("GRANT ALL ON ")) + "', _utf8mb4 X'" +
		hex.EncodeToString([]byte(`joe\_%`)) + "', _utf8mb4 X'" + hex.EncodeToString([]byte(".* TO 'joe'@'%'")) + "')"
	if got != want {
		t.Errorf("%s\nwanted %s", got, want)
	}
}

func TestSeveralStatementsInOneText(t *testing.T) {
	play(t, []step{{
		"SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN;SET sql_require_primary_key=0; INSERT INTO t VALUES ('; SET sql_require_primary_key=0');\n" +
			"CREATE PROCEDURE p() BEGIN SET sql_require_primary_key=0; END",
		"SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN;DO 0; INSERT INTO t VALUES ('; SET sql_require_primary_key=0');\n" +
			"CREATE PROCEDURE p() BEGIN SET sql_require_primary_key=0; END",
	}})
}

// Whatever comes in, nothing panics, and what comes out stays as it is: behind another
// member's port it is looked at once more.
func FuzzStatement(f *testing.F) {
	for _, x := range []string{"SET @@", "GRANT ON *.*", "grant a on `", "/*!", "/*!40101 SET", "SET x='", "set @old_x=1;create table (", "REVOKE IF ON *.* FROM x", "create table t() engine"} {
		f.Add(x)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range []Session{{}, {dump: true}, {dump: true, system: true}} {
			again := s
			once := s.Statement([]byte(text))
			if twice := again.Statement(once); string(twice) != string(once) {
				t.Errorf("%q becomes %q, and then %q", text, once, twice)
			}
		}
	})
}

func TestUserVariable(t *testing.T) {
	for text, want := range map[string]string{
		"SET @Phx_reads = 'fresh'": "fresh", "set names utf8, @phx_reads := \"10ms\", autocommit=1;": "10ms", "SET @phx_reads=NULL": "null",
		"SET @a = 1; SET @phx_reads = 'any'": "any", "SET @`phx_reads` = 'x'": "x",
		"SET @a = @phx_reads": "-", "SELECT @phx_reads = 1": "-", "SET @phx_reads": "-", "": "-",
	} {
		got, set := UserVariable([]byte(text), "phx_reads")
		if !set {
			got = "-"
		}
		if got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
