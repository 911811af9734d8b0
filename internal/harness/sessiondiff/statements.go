package sessiondiff

import "regexp"

// Statement templates use this notation:
//
//	{a|b}  one of the alternatives
//	$s     the session's key       $k  a row number from 1 to 4
//	$n     a number                $q  a string literal
//	$v     a user variable         $e  an expression of any type
//	$t     the table sd.t          ~   a backtick
//
// Uppercase words may change their case, and spaces may become comments.

// topic is a group of related statement templates. Each session takes many of its statements from
// one topic, so that the statements affect each other. A session often begins with the first
// template of that topic.
type topic struct {
	weight    int
	templates []string
}

var topics = []topic{
	{20, writes}, {9, reads}, {16, transactions}, {13, userVariables}, {12, systemVariables}, {4, schemasAndRoles},
	{5, routines}, {4, previousValues}, {4, failing}, {1, locks}, {1, temporaryTables}, {1, handlers}, {2, dynamicSQL}, {3, trackers},
}

var writes = []string{
	"{INSERT|INSERT IGNORE|REPLACE} INTO $t (s, k, v) VALUES ($s, $k, $q){||, ($s, $k, 'more')}",
	"INSERT INTO $t (s, k, v) VALUES ($s, $k, 'new') ON DUPLICATE KEY UPDATE v = {'first'|$q}",
	"UPDATE $t SET v = {$q|'first'|v|CONCAT(v, '+')|LAST_INSERT_ID($n)|(@c := $n)} WHERE s = $s AND k = {1|$k}",
	"DELETE FROM $t WHERE s = $s AND k = $k",
	"INSERT INTO sd.a (s, v) VALUES ($s, $q){||, ($s, 'second')}",
	"INSERT {INTO |}{sd.|}a SET s = $s, v = {$q|$n|FROM_UNIXTIME(86400)|HEX(CAST($v AS BINARY))}",
	"INSERT INTO sd.a (id, s, v) VALUES ({NULL|DEFAULT|-$s}, $s, 'given')",
	"INSERT INTO sd.a (s, v) SELECT $s, v FROM sd.ro WHERE k < $k",
}

var reads = []string{
	"SELECT k, v FROM $t WHERE s = $s", "SELECT v FROM $t WHERE s = $s AND k = $k{| FOR UPDATE| FOR SHARE}",
	"{SELECT * FROM|TABLE} {sd.|}ro", "SELECT $q AS {diagnostics|~commit~|engine|~a;b~}", "(SELECT $n--1 AS n)",
	"WITH c AS (SELECT $n AS n) SELECT n FROM c", "SELECT CAST($v AS CHAR(60)) AS v", "DO {1|SLEEP(0.002)}",
	"SELECT SQL_CALC_FOUND_ROWS k FROM sd.ro LIMIT 1", "SELECT 1 / 0 AS warning",
}

var transactions = []string{
	"{BEGIN|BEGIN WORK|START TRANSACTION}", "START TRANSACTION {READ ONLY|READ WRITE|WITH CONSISTENT SNAPSHOT}",
	"COMMIT", "COMMIT{| WORK}{| AND CHAIN| AND NO CHAIN| NO RELEASE}", "ROLLBACK{| WORK}{|| AND CHAIN}",
	"SAVEPOINT sp", "{ROLLBACK TO|ROLLBACK WORK TO|ROLLBACK TO SAVEPOINT|RELEASE SAVEPOINT} sp",
	"SET {|@@|SESSION }autocommit = {0|1|OFF|ON}", "SET completion_type = {'chain'|0}",
	"SET {|SESSION }TRANSACTION {READ ONLY|READ WRITE|ISOLATION LEVEL {READ COMMITTED|SERIALIZABLE}}",
	"{SET @@transaction_read_only = 1|SET @@transaction_isolation = 'read-committed'|DROP TABLE {IF EXISTS |}sd.absent$s}",
}

var userVariables = []string{
	"SET $v {=|:=} $e", "SET $v = $e, $v = $e", "SET @n = COALESCE(CAST(@n AS SIGNED), 0) + 1", "SET @old_price = $n",
	"{SELECT ($v := $n) AS v|DO $v := $q|SELECT $e INTO $v|SELECT v INTO $v FROM sd.ro WHERE k = $k}",
}

var systemVariables = []string{
	"SET {|SESSION |LOCAL |@@|@@session.}time_zone = {'+01:00'|'-09:30'|DEFAULT|CONCAT('+0', $k, ':00')}",
	"SET sql_mode = {''|'ansi'|'ansi_quotes'|'no_backslash_escapes'|'traditional'|'ignore_space'|DEFAULT|CONCAT(@@sql_mode, ',no_backslash_escapes')}",
	"SET {NAMES {latin1|gbk|sjis|binary|utf8mb4|'utf8mb4' COLLATE 'utf8mb4_unicode_ci'}|" +
		"CHARACTER SET latin1|character_set_results = NULL|collation_connection = utf8mb4_bin}",
	"SET {group_concat_max_len = $n|foreign_key_checks = 0|sql_select_limit = {0|2|DEFAULT}|" +
		"lc_time_names = 'de_de'|sql_notes = 0|innodb_lock_wait_timeout = 77}{|, $v = $n}",
	"SET {timestamp = {1000000000.5|DEFAULT}|last_insert_id = $n|sql_safe_updates = 1|long_query_time = 99.5|optimizer_switch = 'mrr=off'}",
	"SET {resultset_metadata = NONE|resultset_metadata = NONE|resultset_metadata = NONE|max_error_count = 64|" +
		"resultset_metadata = FULL|resultset_metadata = FULL}",
	"SELECT /*+set_var(group_concat_max_len=7)*/ @@group_concat_max_len AS n",
}

var schemasAndRoles = []string{
	"USE {sd|~sd~|Sd_Other|Sd_Other|mysql|absent}", "SET ROLE {sd_reader|ALL|NONE|DEFAULT}", "SELECT * FROM {sd_role.|}ro",
}

var routines = []string{
	"CALL {sd.|}{two_results|two_results()|set_variable($n)|select_into($n)|output($v)}",
	"CALL sd.{set_zone|set_and_fail|begin_work}()", "CALL sd.commits($s, 2)",
	"{SET $v =|DO|SELECT} sd.{draw|~draw~}($s)", "INSERT INTO sd.g (s, k) VALUES ($s, $n)",
	"SELECT {sd.hidden_direct($n) AS n|n FROM sd.hidden_direct_view}",
}

var previousValues = []string{
	"SELECT CONCAT({LAST_INSERT_ID()|@@last_insert_id|@@session.identity}) AS id", "SELECT {ROW_COUNT()|FOUND_ROWS()} AS n",
	"{SHOW WARNINGS|SHOW ERRORS|SHOW COUNT(*) WARNINGS|SELECT @@warning_count|GET DIAGNOSTICS @c = NUMBER}",
	"{INSERT INTO sd.a (s, v) VALUES ($s, LAST_INSERT_ID())|SET @id = LAST_INSERT_ID()|CALL sd.newest()|DO LAST_INSERT_ID($n)}",
}

var failing = []string{
	"{SELEC 1|SELECT * FROM sd.absent|SET $v = 1, time_zone = 'nowhere'|SET absent = 1|COMMIT NOW}",
	"SIGNAL SQLSTATE {'45000'|'01000'|'40001' SET MYSQL_ERRNO = 1213}", "SELECT k INTO $v FROM sd.ro",
	"INSERT INTO $t (s, k, v) VALUES ($s, 4, {'a'|@c := 9}), ($s, 4, 'duplicate')",
	"SELECT k, (SELECT i.k FROM sd.ro i WHERE i.k <= o.k) AS n FROM sd.ro o",
}

var locks = []string{
	"{SELECT|DO|SET @c =} {GET_LOCK('sd$s', 0)|sd.hidden_lock($s)}", "{CALL sd.take_lock($s)|LOCK {TABLE|TABLES} sd.ro READ}",
	"SELECT {RELEASE_LOCK('sd$s')|RELEASE_ALL_LOCKS()} AS n", "UNLOCK TABLES",
}

var temporaryTables = []string{
	"CREATE TEMPORARY TABLE sd.t (s INT, k INT, v VARCHAR(2000), marker INT, PRIMARY KEY (s, k))",
	"{CALL sd.make_temporary()|SELECT * FROM sd.scratch|DROP TABLE IF EXISTS Sd_Other.t}",
	"DROP TEMPORARY TABLE {IF EXISTS sd.t, sd.scratch|sd.t}",
}

var handlers = []string{"HANDLER sd.ro OPEN AS h", "HANDLER h READ ~primary~ NEXT", "HANDLER h CLOSE"}

var dynamicSQL = []string{
	"PREPARE p FROM {'select*from~ro~'|'set@a=$n'|'do@c:=$n'|'insert~sd~.a(s)values($s)'|'commit'|'wrong'}",
	"{EXECUTE|EXECUTE|EXECUTE|DEALLOCATE PREPARE} p",
}

var trackers = []string{
	"SET session_track_{state_change = {0|1}|schema = {0|1}}", "SET session_track_transaction_info = {OFF|STATE|CHARACTERISTICS}",
	"SET session_track_system_variables = {''|'*'|'sql_mode,time_zone'}",
}

// parameterized lists the templates for prepared statements with a parameter. They are written so
// that the result of an execution does not depend on the parameter types of earlier executions.
var parameterized = []string{
	"INSERT INTO sd.a (s, v) VALUES ($s, ?)", "UPDATE $t SET v = ? WHERE s = $s AND k = 1",
	"SELECT k, CAST(? AS CHAR(40)) AS p FROM {sd.|}ro", "{SET $v = CAST(? AS CHAR(40))|CALL sd.set_variable(LENGTH(?))}",
}

var macros = []string{
	"$t", "{sd.t|sd.t|t|~sd~.~t~}", "$k", "{1|2|3|4}", "$n", "{1|2|3|4|5|6|7|8|9}{1|2|3|4|5|6|8|9}",
	"$v", "{@a|@a|@A|@b|@c|@app.user|@~x-y~|@'x-y'}",
	"$e", "{12|-7|18446744073709551615|1.50|0.1e0|1e0 / 3|NULL|''|$q|$q|x'00ff27'|" +
		"_latin1 x'e9'|_utf16'ab'|_utf8mb4'x' COLLATE utf8mb4_bin|DATE '2020-02-29'|JSON_ARRAY(1)|@@time_zone}",
}

// literals are SQL string literals. Some contain a quote that may or may not end the literal,
// depending on sql_mode or on the character set.
var literals = []string{
	`'plain'`, `'text'`, `'other'`, `'it''s'`, `'it\'s'`, `"double"`, `'C:\'`, `'C:\\'`, `'a' 'b'`, `N'n'`, `0x6869`, `'é€'`, "'\x95\x5c'",
	`'; COMMIT; -- '`, `'/* @a := 1'`, `'a@example.com'`, `'GET_LOCK(1) #'`, `'ROW_COUNT()'`, `'ENGINE=MyISAM'`,
}

var separators = []string{"\n", "\t", "  ", "/**/", " /* it's; BEGIN */ ", " -- don't; SET @a = 1\n", " # \"USE x\n", " /*!99999 ROLLBACK */ "}

// stateProbe is the query that reads a session's state. Its LIMIT clause overrides
// sql_select_limit.
const stateProbe = "SELECT @a, @b, @c, @app.user, @`x-y`, CONCAT_WS('/', @n + 0, @id + 0, @old_price + 0, " +
	"IF(@a IS NULL, '', COLLATION(@a)), IF(@b IS NULL, '', COLLATION(@b)), " + probedSettings

// separateProbes read the state in parts, because one lost variable fails the whole stateProbe. The last one
// counts the levels of the named locks.
var separateProbes = []string{
	"SELECT CONCAT_WS('/', " + probedSettings, "SELECT @a LIMIT 1", "SELECT @b LIMIT 1", "SELECT @c LIMIT 1", "SELECT @app.user, @`x-y` LIMIT 1",
	"SELECT RELEASE_ALL_LOCKS() AS n LIMIT 1",
}

const probedSettings = "DATABASE(), CURRENT_USER(), CURRENT_ROLE(), IS_USED_LOCK('sd$s') = CONNECTION_ID(), @@autocommit, @@completion_type, " +
	"@@transaction_isolation, @@transaction_read_only, @@time_zone, @@sql_mode, @@character_set_client, @@character_set_results, " +
	"@@collation_connection, @@collation_database, @@group_concat_max_len, @@foreign_key_checks, @@sql_select_limit, @@lc_time_names, @@sql_notes, " +
	"@@innodb_lock_wait_timeout, LEAST(@@timestamp, 1000000001), @@sql_safe_updates, @@long_query_time, CRC32(@@optimizer_switch)) AS state LIMIT 1"

// These patterns classify a generated statement. They are matched before string literals and
// comments are inserted into its text.
var (
	readsValue = regexp.MustCompile(`(LAST_INSERT_ID|ROW_COUNT|FOUND_ROWS|newest)\(\)|@@(last_insert_id|session.identity|warning_count)|^SHOW|^GET|` +
		`id IS NULL|identity_view`)
	commitsImplicitly = regexp.MustCompile(`^(DROP TABLE|LOCK)`)
)
