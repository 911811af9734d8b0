package sessiondiff

import "regexp"

// This file generates sessions for the splitting port, which may send read-only queries to
// followers. These sessions mix the usual statements with queries that a follower may run, and with
// settings that change the results of those queries.

// GenerateReader returns a session for the splitting port. It works like Generate, but about half
// of the statements are queries on tables.
func GenerateReader(seed uint64, skip *regexp.Regexp) Session {
	return generate(seed, skip, splittingPort)
}

// readerStep adds a query to the session. It often adds related statements too, such as a write
// before the query. Those statements reveal whether a follower returns a different result than the
// master would.
func (g *generator) readerStep() {
	var templates []string
	switch n := g.IntN(100); {
	case n < 14:
		templates = []string{pick(g, writes...), pick(g, ownRows...)}
	case n < 32:
		templates = []string{pick(g, querySettings...), pick(g, settingDependent...)}
	case n < 46:
		templates = []string{g.tableQuery(), pick(g, previousValues...)}
	case n < 58:
		templates = []string{pick(g, readOnlyTransactions...), g.tableQuery(), g.tableQuery(), "{COMMIT|COMMIT|ROLLBACK|COMMIT AND CHAIN|DO 0}"}
	case n < 72:
		g.prepareTemplate(pick(g, g.tableQuery(), pick(g, parameterizedQueries...)))
		g.use(g.prepared[len(g.prepared)-1])
	default:
		templates = []string{g.tableQuery()}
	}
	for _, t := range templates {
		g.add(g.statement(t))
	}
}

// lastResultStep adds a query whose warnings or row count the master must reproduce, and reads them.
func (g *generator) lastResultStep() {
	if g.percent(30) {
		g.add(g.statement(pick(g, readOnlyTransactions...)))
	}
	g.add(g.statement(pick(g, pick(g, deprecatedQueries, sharedRows)...)))
	if g.percent(25) {
		g.add(command{op: comPing})
	}
	for range 1 + g.IntN(2) {
		g.add(g.statement(pick(g, previousValues[1], previousValues[2])))
	}
}

// deprecatedQueries lists queries whose text raises a warning.
var deprecatedQueries = []string{
	"SELECT k FROM sd.ro WHERE v {LIKE|=} BINARY 'one' ORDER BY v", "SELECT k FROM sd.ro WHERE k > 0 && k < 3 ORDER BY v",
	"SELECT {SQL_NO_CACHE|SQL_CALC_FOUND_ROWS} k FROM sd.ro ORDER BY v LIMIT {0|1|9}",
	"SELECT CONVERT(v USING utf8) AS n{|, k / 0 AS warned} FROM sd.ro ORDER BY k",
}

func (g *generator) tableQuery() string {
	return pick(g, pick(g, ownRows, ownRows, settingDependent, sharedRows, sharedRows, masterQueries)...)
}

// ownRows lists queries on the rows that the session itself writes.
var ownRows = []string{
	"SELECT k, v FROM $t WHERE s = $s ORDER BY {k|v, k|k DESC LIMIT 1|k LIMIT 1, 2|k LIMIT 2 OFFSET 1}",
	"SELECT COUNT(*) AS n, MAX(v) AS v FROM {$t|sd.t_view} WHERE s = $s",
	"SELECT CONCAT(id) AS n, v FROM sd.a FORCE INDEX (s) WHERE s = $s ORDER BY v, id",
	"SELECT k FROM $t WHERE s = $s UNION {|ALL }SELECT k FROM sd.g WHERE s = $s ORDER BY k{| LIMIT 2}",
}

var sharedRows = []string{
	"SELECT * FROM {sd.|||Sd_Other.|sd_role.}ro ORDER BY v DESC", "TABLE {sd.|}ro ORDER BY v", "(SELECT k FROM sd.ro ORDER BY v LIMIT 1)",
	"WITH c AS (SELECT k, v FROM {sd.|}ro) SELECT a.k, b.v FROM c a JOIN c b ON a.k < b.k ORDER BY 2, 1",
	"SELECT k, RANK() OVER (ORDER BY v) AS n FROM sd.ro ORDER BY k", "SELECT * FROM {sd.|}typed ORDER BY d",
	"SELECT k FROM sd.ro WHERE k > 9 ORDER BY v", "SELECT * FROM sd.{invoker|definer}_view ORDER BY v",
	"SELECT /*+set_var(div_precision_increment=2)*/ k / 7 AS n FROM sd.ro ORDER BY v",
}

// settingDependent lists queries whose results depend on the session's settings.
var settingDependent = []string{
	"SELECT at, DATE_FORMAT(at, '%W') AS day, WEEK(at) AS week, FROM_UNIXTIME(k) AS epoch FROM sd.typed ORDER BY d",
	"SELECT d / 7 AS n, $q AS text, COLLATION($q) AS c, 'a' = 'A' AS same FROM sd.typed ORDER BY d",
	"SELECT GROUP_CONCAT(v, REPEAT('-', 20) ORDER BY k) AS v FROM {sd.|}ro",
	`SELECT "v" AS quoted, name, CAST(k - 2 AS SIGNED) AS n FROM sd.ro STRAIGHT_JOIN sd.typed USING (k) ORDER BY d`, // the plan affects the column flags
	"SELECT v, COUNT(*) AS n FROM sd.ro GROUP BY k > 0", "SELECT CONCAT(id) AS n FROM sd.a WHERE id IS NULL",
	"WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 9) SELECT MAX(n) AS n FROM c",
}

var querySettings = []string{
	systemVariables[0], systemVariables[1], systemVariables[2], systemVariables[3], schemasAndRoles[0], schemasAndRoles[1],
	"SET {div_precision_increment = $k|default_week_format = $k|lc_time_names = 'fr_fr'|cte_max_recursion_depth = $k|sql_auto_is_null = 1}",
	"SET {div_precision_increment|default_week_format|lc_time_names|group_concat_max_len} = DEFAULT",
	"SET {max_sort_length = 4|sql_big_selects = 0, max_join_size = 1000000000|sql_buffer_result = 1|max_execution_time = 900000}",
	"CALL sd.{set_zone|set_and_fail}()", "{SELECT|DO} sd.time_setting()",
}

// masterQueries lists queries that look like plain reads, but need the master's result. They have
// side effects, raise warnings or errors, or depend on the session's state.
var masterQueries = []string{
	"SELECT {k / 0|CAST(v AS SIGNED)|absent|JSON_EXTRACT(v, '$')} AS n FROM sd.ro ORDER BY k",
	"SELECT {CURRENT_USER|CURRENT_ROLE()|DATABASE()|@@time_zone|CAST($v AS CHAR(60))|LAST_INSERT_ID(k)|(@c := k)} AS n FROM sd.ro ORDER BY k",
	"SELECT {CONCAT(LAST_INSERT_ID())|ROW_COUNT()|FOUND_ROWS()} AS n FROM sd.ro WHERE k = 1",
	"SELECT {sd.|}{hidden_direct(k)|draw($s)|time_setting()} AS n FROM sd.ro WHERE k = 2", "SELECT * FROM sd.{hidden_direct|identity}_view",
	"SELECT SQL_CALC_FOUND_ROWS k FROM sd.ro ORDER BY k LIMIT 1", "SELECT * FROM sd.scratch",
	"SELECT 1 AS n FROM {DUAL|(SELECT 2) d}", "SELECT k FROM sd.ro WHERE FALSE", "SELECT * FROM sd.constant_view",
}

var readOnlyTransactions = []string{
	"START TRANSACTION READ ONLY", "START TRANSACTION READ ONLY{|, WITH CONSISTENT SNAPSHOT}",
	"SET transaction_read_only = 1, autocommit = 0{|, transaction_isolation = 'read-committed'}",
	"SET TRANSACTION READ ONLY{|, ISOLATION LEVEL READ COMMITTED}",
}

var parameterizedQueries = []string{
	"SELECT k, v FROM $t WHERE s = $s AND k <= CAST(? AS SIGNED) ORDER BY v, k",
	"SELECT at, CAST(? AS CHAR(40)) AS p FROM {sd.|}typed ORDER BY d",
}

// readerSchema creates the objects that only the queries in this file use.
var readerSchema = []string{
	"CREATE TABLE sd.typed (k INT PRIMARY KEY, at TIMESTAMP(3), d DECIMAL(8, 2), name CHAR(8) CHARACTER SET latin1, j JSON, b BIT(9), f FLOAT)",
	`INSERT INTO sd.typed VALUES (1, FROM_UNIXTIME(1609459200.5), 10.25, 'été', '{"a": [1]}', 257, 0.1), (2, FROM_UNIXTIME(86400), -3, '', NULL, 0, 1e20)`,
	"CREATE VIEW sd.t_view AS SELECT * FROM sd.t",
	"CREATE VIEW sd.constant_view AS SELECT 1 AS n",
	"CREATE VIEW sd.definer_view AS SELECT * FROM sd_role.ro",
	"CREATE SQL SECURITY INVOKER VIEW sd.invoker_view AS SELECT * FROM sd_role.ro",
	"CREATE SQL SECURITY INVOKER VIEW sd.identity_view AS SELECT k, CONCAT(LAST_INSERT_ID() > 0, CURRENT_ROLE()) AS n FROM sd.ro WHERE k = 1",
	"CREATE FUNCTION sd.time_setting() RETURNS INT DETERMINISTIC BEGIN SET time_zone = '+05:45'; RETURN 1; END",
}
