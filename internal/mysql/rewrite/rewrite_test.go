package rewrite

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// step is a test case: a command, and the text that the server should receive for it. The expected
// text "=" means that the command is unchanged. "warn x" means that the command is skipped with a
// warning that contains x.
type step struct{ in, out string }

const (
	header  = "/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */"
	footer  = "/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */"
	fixed   = "warn keeps its configured value"
	ignored = "warn a dump does not change"
)

// play checks how the steps are rewritten when a session sends them one by one. It then checks that
// a single multi-statement text with all steps gives the same result.
func play(t *testing.T, steps []step) {
	t.Helper()
	var s Session
	var ins, outs []string
	c := Context{MultiStatements: true}
	for _, x := range steps {
		got, warnings := checkedRewrite(t, &s, x.in, c)
		warning, skipped := strings.CutPrefix(x.out, "warn ")
		switch {
		case x.out == "=" && got == x.in, got == x.out:
		case skipped && (strings.HasPrefix(got, "SIGNAL") || strings.HasPrefix(got, "COMMIT")) && strings.Contains(fmt.Sprint(got, warnings), warning):
		default:
			t.Errorf("%s\nbecomes %s %q\nwant    %s", x.in, got, warnings, x.out)
		}
		if schema, ok := strings.CutPrefix(x.in, "USE "); ok {
			c.Schema = strings.Trim(schema, "`")
		}
		ins, outs = append(ins, x.in), append(outs, got)
	}
	var whole Session
	if got, _ := whole.Rewrite(strings.Join(ins, ";"), Context{MultiStatements: true}); got != strings.Join(outs, ";") || whole != s {
		t.Errorf("as one text: %s\nwant %s", got, strings.Join(outs, ";"))
	}
}

// checkedRewrite calls Rewrite. It also checks that only changed texts cause warnings, and that
// rewriting is idempotent.
func checkedRewrite(t *testing.T, s *Session, text string, c Context) (string, []string) {
	t.Helper()
	again := *s
	got, warnings := s.Rewrite(text, c)
	if (got == text && len(warnings) > 0) || (got != text && len(warnings) == 0 && !strings.Contains(got, "SIGNAL SQLSTATE")) {
		t.Errorf("%q becomes %q with warnings %q", text, got, warnings)
	}
	if twice, _ := again.Rewrite(got, c); twice != got {
		t.Errorf("%q becomes %q, and then %q", text, got, twice)
	}
	return got, warnings
}

func TestDumpFromClusterIsRewritten(t *testing.T) {
	play(t, []step{
		{"/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */", "="},
		{"/*!50503 SET NAMES utf8mb4 */", "="},
		{"SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN", "="},
		{"SET @@SESSION.SQL_LOG_BIN= 0", ignored},
		{"--\n-- GTID state at the beginning of the backup\n--\n\nSET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'd7:1-5,\nd8:1-33'", ignored},
		{"DROP TABLE IF EXISTS `t`", "="},
		{"CREATE TABLE `t` (\n  `id` int NOT NULL,\n  PRIMARY KEY (`id`)\n) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci", "="},
		{"/*!50001 CREATE ALGORITHM=UNDEFINED */\n/*!50013 DEFINER=`root`@`localhost` SQL SECURITY DEFINER */\n/*!50001 VIEW `v` AS select 1 AS `1` */", "="},
		{"SET @@SESSION.SQL_LOG_BIN = @MYSQLDUMP_TEMP_LOG_BIN", ignored},
		{"SET GLOBAL offline_mode = 1", "="},
		{"SET sql_log_bin = f()", "="},
		{footer, "="},
		{"SET sql_log_bin = 0", "="},
	})
}

// A dump of all schemas includes the mysql schema, which is skipped. Loading continues with the
// next schema.
func TestDumpOfAllSchemasSkipsMySQLSchema(t *testing.T) {
	const skipped = "warn the schema mysql is not loaded"
	play(t, []step{
		{"/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE */", "="},
		{"CREATE DATABASE /*!32312 IF NOT EXISTS*/ `mysql` /*!40100 DEFAULT CHARACTER SET latin1 */", skipped},
		{"USE `mysql`", "="},
		{"DROP TABLE IF EXISTS `user`", skipped},
		{"CREATE TABLE `user` (`Host` char(60))", skipped},
		{"/*!40000 ALTER TABLE `user` DISABLE KEYS */", skipped},
		{"LOCK TABLES `user` WRITE", skipped},
		{"INSERT INTO `user` VALUES ('%','a;b','it\\'s'),('``','','')", skipped},
		{"UNLOCK TABLES", "="},
		{"INSERT INTO shop.user VALUES (1)", "="},
		{"INSERT INTO orders VALUES (1)", "="},
		{"DELETE FROM user", "="},
		{"UPDATE user, shop.t SET a = 1", "="},
		{"DROP TABLE user, shop.t", "="},
		{"DROP VIEW v, shop.v", "="},
		{"ALTER TABLE user RENAME shop.u", "="},
		{"LOCK TABLES user WRITE, shop.t WRITE", "="},
		{"DROP ROLE r", "="},
		{"DROP DATABASE shop", "="},
		{"CREATE DATABASE shop", "="},
		{"INSERT INTO `shop`.`t` VALUES (1)", "="},
		{"/*!50606 SET GLOBAL INNODB_STATS_AUTO_RECALC=OFF */", ignored},
		{"CREATE DEFINER=`x`@`y` PROCEDURE `p`()\nBEGIN SELECT 1; SELECT 2; END", skipped},
		{"CREATE USER a@b", "CREATE USER IF NOT EXISTS a@b"},
		{"USE `shop`", "="},
		{"DROP TABLE IF EXISTS `user`", "="},
		{"INSERT INTO `user` VALUES (1)", "="},
	})
}

func TestMysqlpumpOutputIsRecognizedAsDump(t *testing.T) {
	checks := []step{
		{"SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0", "="},
		{"SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0", "="},
	}
	play(t, slices.Concat(checks, []step{ // an ordinary script is not taken for a dump
		{"SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO'", "="},
		{"SET @@SESSION.SQL_LOG_BIN= 0", "="},
	}, checks, checks, []step{
		{"SET @OLD_SQL_MODE=@@SQL_MODE", "="},
		{`SET SQL_MODE="NO_AUTO_VALUE_ON_ZERO"`, "="},
		{"SET @@SESSION.SQL_LOG_BIN= 0", ignored},
		{"SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'd7:1-5'", ignored},
		{"SET SQL_MODE=@OLD_SQL_MODE", "="},
		{"SET @@SESSION.SQL_LOG_BIN= 0", "="},
	}))
}

func TestDumpsFromOlderServersAreRewritten(t *testing.T) {
	play(t, []step{
		{"/*!50003 SET sql_mode              = 'ONLY_FULL_GROUP_BY,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */",
			"/*!50003 SET sql_mode              = 'ONLY_FULL_GROUP_BY,NO_ENGINE_SUBSTITUTION' */"},
		{"SET NAMES utf8, sql_mode='NO_AUTO_CREATE_USER'", "SET NAMES utf8, sql_mode=''"},
		{"/*!40101 SET @saved_cs_client     = @@character_set_client */", "="},
		{"CREATE TABLE `a` (`id` int, KEY (`id`)) ENGINE=Aria DEFAULT CHARSET=utf8mb4 PAGE_CHECKSUM=1 ROW_FORMAT=PAGE COMMENT='ENGINE=Aria'",
			"CREATE TABLE `a` (`id` int, KEY (`id`)) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 ROW_FORMAT=DYNAMIC COMMENT='ENGINE=Aria'"},
		{"CREATE TABLE `b` (`n` text COLLATE utf8mb4_uca1400_ai_ci) DEFAULT COLLATE=utf8mb4_uca1400_ai_ci",
			"CREATE TABLE `b` (`n` text COLLATE utf8mb4_0900_ai_ci) DEFAULT COLLATE=utf8mb4_0900_ai_ci"},
		{"ALTER TABLE `b` `ENCRYPTED`=NO", "ALTER TABLE `b` ENCRYPTION='N'"},
		{"/*M!100616 SET @X=1 */", "="},
		{"/*!50003 SET collation_connection  = utf8mb3_uca1400_as_cs */", "/*!50003 SET collation_connection  = utf8mb3_bin */"},
		{"/*!50003 SET collation_connection  = utf8mb4_uca1400_as_cs */", "/*!50003 SET collation_connection  = utf8mb4_0900_as_cs */"},
		{"/*!100401 SET sql_log_bin=0 */", "="},
	})
}

// The rules for dumps must apply only while a session loads a dump. At other times, a client that
// tries to bypass the binary log or reconfigure the server must get an error.
func TestDumpRulesDoNotApplyOutsideDumps(t *testing.T) {
	play(t, []step{
		{"SET @old_price = 5", "="},
		{"SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0", "="},
		{"SET @OLD_SQL_MODE=@@SQL_MODE", "="},
		{"/*!40101 SET @OLD_SQL_MODE=1 */", "="},
		{"CREATE PROCEDURE p() BEGIN DO 1; " + header + "; END", "="},
		{"SET sql_log_bin = 0", "="},
		{"SET @@GLOBAL.gtid_purged = ''", "="},
		{"SET GLOBAL innodb_stats_auto_recalc = 0", "="},
		{"USE mysql", "="},
		{"DROP TABLE user", "="},
		{"SELECT 'SET @@SESSION.SQL_LOG_BIN= 0'", "="},
	})
}

func TestSetStatementIsSkippedIfItAssignsDefaultToRestrictedVariable(t *testing.T) {
	play(t, []step{
		{"SET SESSION sql_require_primary_key = 0", fixed},
		{"set session binlog_format = 'ROW'", fixed},
		{"SET sql_require_primary_key = 1", "="},
		{"SET GLOBAL binlog_format = 'ROW'", "="},
		{"SET autocommit=0", "="},
		{"SET NAMES utf8mb4", "="},
	})
}

// The inputs are statements that mysqldump --users writes.
func TestAccountStatementsInDumpAreRewritten(t *testing.T) {
	play(t, []step{
		{"SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN", "="},
		{"DROP USER 'mysql.sys'@'localhost'", "warn reserved accounts"},
		{"CREATE USER `phxsql_copy`@`localhost` IDENTIFIED WITH 'x' AS '\\r\"' REQUIRE NONE", "warn reserved accounts"},
		{"GRANT SELECT ON `sys`.`sys_config` TO `mysql.sys`@`localhost`", "warn reserved accounts"},
		{"DROP USER ann@localhost", "="},
		{"DROP USER 'ann'@'%'", "CALL mysql.phxsql_drop_user('ann', '%')"},
		{"DROP USER 'mysql.sys'@'localhost', 'ann'@'%'", "="},
		{"ALTER USER 'phxsql_app'@'localhost' ACCOUNT LOCK", "="},
		{"REVOKE PROXY ON a@b FROM ann", "="},
		{"REVOKE GRANT OPTION, TYPO ON *.* FROM ann", "="},
		{"REVOKE SELECT ON mysql.user FROM ann", "="},
		{"REVOKE SELECT, INSERT ON mysql.* FROM ann", "REVOKE SELECT ON mysql.* FROM ann"},
		{"CREATE USER e IDENTIFIED WITH mysql_native_password REQUIRE SSL COMMENT 'c'", "CREATE USER IF NOT EXISTS e REQUIRE SSL ACCOUNT LOCK COMMENT 'c'"},
		{"CREATE USER `ann`@`%` IDENTIFIED WITH 'x' AS 'phxsql_''@'", "CREATE USER IF NOT EXISTS `ann`@`%` IDENTIFIED WITH 'x' AS 'phxsql_''@'"},
		{"CREATE USER 'old'@'%' IDENTIFIED WITH 'mysql_native_password' AS '*AB' REQUIRE NONE ACCOUNT UNLOCK",
			"CREATE USER IF NOT EXISTS 'old'@'%' REQUIRE NONE ACCOUNT UNLOCK ACCOUNT LOCK"},
		{"CREATE USER `m`@`%` IDENTIFIED BY PASSWORD '*AB'", "CREATE USER IF NOT EXISTS `m`@`%` ACCOUNT LOCK"},
		{"GRANT USAGE ON *.* TO `m`@`%` IDENTIFIED BY PASSWORD '*AB'", "GRANT USAGE ON *.* TO `m`@`%`"},
		{"GRANT USAGE ON *.* TO `ann`@`%`", "="},
		{"GRANT ALL PRIVILEGES ON `my_app`.* TO `ann`@`%`", "="},
		{"REVOKE INSERT, UPDATE ON `mysql`.* FROM `ann`@`%`", "warn the schema mysql"},
		{"GRANT PROXY ON ``@`` TO `root`@`localhost` WITH GRANT OPTION", "warn not granted"},
		{"GRANT `r`@`%` TO `ann`@`%`", "="},
	})
}

// A cluster's servers reject nontransactional storage engines, so these engines are replaced with
// InnoDB. This also applies to temporary tables in stored routines.
func TestOtherEnginesAreReplacedWithInnoDB(t *testing.T) {
	play(t, []step{
		{"CREATE TEMPORARY TABLE t (a INT) ENGINE = MEMORY", "CREATE TEMPORARY TABLE t (a INT) ENGINE = InnoDB"},
		{"ALTER TABLE t ENGINE=MyISAM ROW_FORMAT=FIXED", "ALTER TABLE t ENGINE=InnoDB ROW_FORMAT=DYNAMIC"},
		{"create procedure p() begin do t.grant; if a then grant replication slave on *.* to u; end if; revoke all on *.* from u; end",
			"create procedure p() begin do t.grant; if a then grant GROUP_REPLICATION_STREAM on *.* to u; end if; revoke ALL, GRANT OPTION from u; end"},
		{"create procedure p() begin create temporary table t (a int) engine=heap; select engine from t where engine = 'memory'; end",
			"create procedure p() begin create temporary table t (a int) engine=InnoDB; select engine from t where engine = 'memory'; end"},
		{"CREATE TABLE t (engine TEXT, transactional INT) ENGINE=BLACKHOLE", "="},
		{"CREATE VIEW v AS SELECT encrypted FROM t", "="},
	})
}

func TestHarmlessVariablesAreSetThroughStoredProcedures(t *testing.T) {
	play(t, []step{
		{"SET max_error_count = 64", "CALL mysql.phxsql_set_max_error_count(64)"},
		{"set @@session.max_error_count:=@old + 1;", "CALL mysql.phxsql_set_max_error_count(@old + 1);"},
		{"SET SESSION internal_tmp_mem_storage_engine = MEMORY", "CALL mysql.phxsql_set_internal_tmp_mem_storage_engine('MEMORY')"},
		{"SET internal_tmp_mem_storage_engine = 'MEMORY'", "CALL mysql.phxsql_set_internal_tmp_mem_storage_engine('MEMORY')"},
		{"SET max_error_count = DEFAULT", "CALL mysql.phxsql_set_max_error_count(NULL)"},
		{"SET GLOBAL max_error_count = 64", "="},
		{"SET sql_log_bin = DEFAULT", fixed},
	})
}

func TestGrantsAreRewrittenToPermittedPrivileges(t *testing.T) {
	play(t, []step{
		{"GRANT ALL ON `my\\_app`.* TO u", "="},
		{"REVOKE ALL PRIVILEGES ON `my%`.* FROM u", "="},
		{"REVOKE IF EXISTS ALL PRIVILEGES ON *.* FROM u, v", "REVOKE IF EXISTS ALL, GRANT OPTION FROM u, v"},
		{"GRANT SELECT ON `my_app`.* TO u", "="},
		{"GRANT SELECT (a, b) ON `my\\_app`.t TO u", "="},
		{"GRANT SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO cdc WITH GRANT OPTION",
			"GRANT FLUSH_OPTIMIZER_COSTS, FLUSH_STATUS, FLUSH_TABLES, FLUSH_USER_RESOURCES, GROUP_REPLICATION_STREAM, " +
				"REPLICATION CLIENT, SELECT, SHOW DATABASES ON *.* TO cdc WITH GRANT OPTION"},
		{"GRANT BACKUP_ADMIN ON *.* TO b", "GRANT USAGE ON *.* TO b"},
		{"GRANT SUPER, SELECT ON *.* TO b", "="},
		{"GRANT r TO u", "="},
		{"GRANT PROXY ON ''@'' TO u", "="},
		{"LOCK INSTANCE FOR BACKUP", "CALL mysql.phxsql_lock_instance()"},
		{"ALTER INSTANCE ROTATE BINLOG MASTER KEY", "CALL mysql.phxsql_rotate_binlog_key()"},
		{"UNLOCK INSTANCE;", "CALL mysql.phxsql_unlock_instance();"},
		{"LOCK TABLES t READ", "="},
		{"FLUSH LOCAL BINARY LOGS", "FLUSH LOCAL OPTIMIZER_COSTS"},
		{"FLUSH SLOW LOGS, GENERAL LOGS", "FLUSH LOCAL OPTIMIZER_COSTS"},
		{"CREATE PROCEDURE p() BEGIN FLUSH LOGS; SELECT flush logs; END", "CREATE PROCEDURE p() BEGIN FLUSH LOCAL OPTIMIZER_COSTS; SELECT flush logs; END"},
		{"CREATE PROCEDURE p() BEGIN DO 1; FLUSH LOGS; END", "CREATE PROCEDURE p() BEGIN DO 1; FLUSH LOCAL OPTIMIZER_COSTS; END"},
		{"TRUNCATE TABLE mysql.slow_log", "CALL mysql.phxsql_truncate_slow_log()"},
		{"TRUNCATE mysql.db", "="},
		{"SET low_priority_updates = ON", fixed},
		{"FLUSH SLOW LOGS, PRIVILEGES", "="},
		{"FLUSH TABLES logs", "="},
		{"FLUSH TABLES WITH READ LOCK", "="},
		// In a dump, privileges that clients may not hold are removed from a GRANT.
		{header, "="},
		{"GRANT SELECT, SUPER, FILE ON *.* TO `a`@`%`", "GRANT SELECT ON *.* TO `a`@`%`"},
		{"GRANT BINLOG_ADMIN,ROLE_ADMIN ON *.* TO `a`@`%`", "GRANT ROLE_ADMIN ON *.* TO `a`@`%`"},
	})
}

func TestTextIsUnchangedIfStatementBoundariesAreUncertain(t *testing.T) {
	for text, c := range map[string]Context{
		"FLUSH LOGS; DELETE FROM t":                                    {},
		"FLUSH LOGS /* x":                                              {},
		`SET sql_mode = @m; DO '\', '; FLUSH LOGS; '`:                  {MultiStatements: true},
		`EXECUTE s; DO '\', '; FLUSH LOGS; '`:                          {MultiStatements: true},
		"SET character_set_client = @c; DO '\xbf\\', '; FLUSH LOGS; '": {MultiStatements: true},
	} {
		if got, _ := new(Session).Rewrite(text, c); got != text {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}

var ordinary = map[string]string{
	"select": "SELECT c FROM sbtest1 WHERE id = 5",
	"two":    "/* app */ UPDATE t SET a = 1; -- next\nSELECT 1;",
	"insert": "INSERT INTO t VALUES " + strings.Repeat("(1,'a text; of some length'),", 1<<15) + "(0,'')",
}

func TestOrdinaryStatementsDoNotAllocate(t *testing.T) {
	for name, text := range ordinary {
		for _, s := range []Session{{}, {saved: 1}} {
			if n := testing.AllocsPerRun(3, func() { s.Rewrite(text, Context{MultiStatements: true}) }); n > 0 {
				t.Errorf("%s in session %+v: %v allocations", name, s, n)
			}
		}
	}
}

func BenchmarkRewrite(b *testing.B) {
	for name, text := range ordinary {
		b.Run(name, func(b *testing.B) {
			var s Session
			for b.Loop() {
				s.Rewrite(text, Context{MultiStatements: true})
			}
		})
	}
}

// docs/reference/statement-rewrites.md must have one table row for each rule. The example in each
// row must trigger that rule in the documented context.
func TestEveryRuleIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/statement-rewrites.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `+ ?(.*?) ?`+ \\| (always|dump|encrypted) \\| .* \\|$").FindAllStringSubmatch(string(page), -1)
	if len(rows) != int(numRules) {
		t.Fatalf("the table has %d rows for %d rules", len(rows), numRules)
	}
	for r := range numRules {
		example := rows[r][1]
		when := rows[r][2]
		for _, s := range []Session{{}, {saved: 1}} {
			want := when != "dump" || s.inDump()
			got := fmt.Sprint(checkedRewrite(t, &s, example, Context{Encrypted: when == "encrypted"}))
			if strings.Contains(got, r.warning()) != want {
				t.Errorf("%s\ndoes not describe %q: the result in session %+v is %s", rows[r][0], messages[r], s, got)
			}
		}
	}
}

// FuzzRewrite checks that no input causes a panic, and that every change comes with a warning.
func FuzzRewrite(f *testing.F) {
	for _, text := range []string{
		"SET @@", "GRANT ON *.*", "REVOKE IF EXISTS ALL ON *.* FROM x", "/*!40101 SET NAMES gbk, sql_mode=@old_sql_mode */",
		"GRANT a ON `%`.* TO a@b IDENTIFIED BY PASSWORD 'x'", "CREATE USER a IDENTIFIED WITH mysql_native_password AS 'x' COMMENT ''",
		"DROP USER 'a'@b; INSERT user VALUES (1)", "ALTER TABLE t encrypted=1, engine heap (PARTITION p ENGINE csv)",
		"CREATE TRIGGER t FOR EACH ROW a: BEGIN DECLARE EXIT HANDLER FOR 1, 2 IF a THEN DO 1; END IF; END",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range []Session{{}, {saved: 1}} {
			got, warnings := s.Rewrite(text, Context{Schema: systemSchema, MultiStatements: true})
			if got != text && len(warnings) == 0 && !strings.Contains(got, "SIGNAL SQLSTATE") {
				t.Errorf("%q becomes %q without a warning", text, got)
			}
		}
		FromExternalSource("", text, sqltext.Mode{})
	})
}
